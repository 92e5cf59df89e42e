"""Array commands that set and delete elements or move the cursor."""

from collections.abc import Sequence
from typing import Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import block, integer, key, value
from ...errors import ReplyError
from ...resp.numbers import parse_int_or
from ...resp.replies import BigNumber
from ...state.context import Context
from ...values.arrays import MAX_INDEX, ArrayValue
from .indexes import RANGE, array_command, index_reply, parse_index

_UPDATE: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_DELETE: Final = key("key", KeyUse.RW | KeyUse.DELETE)
_VALUES: Final = value("value", many=True)
_ADDS: Final = Flags.WRITE | Flags.DENYOOM
_EACH: Final = "O(log N) for each element"


def _writable(ctx: Context, name: bytes) -> ArrayValue:
    return ctx.write(name, ArrayValue, ArrayValue)


@array_command("ARSET", _UPDATE, integer("index"), _VALUES, flags=_ADDS | Flags.FAST, complexity=_EACH)
def arset(ctx: Context, words: list[bytes]) -> int:
    """Sets consecutive elements of an array, starting at an index. Returns how many of the indexes were empty."""
    start, values = parse_index(words[2]), words[3:]
    if start + len(values) - 1 > MAX_INDEX:
        raise ReplyError("ERR array index overflow")
    added = _writable(ctx, words[1]).set_from(start, values)
    ctx.touch(words[1], "arset", len(values))
    return added


@array_command(
    "ARMSET",
    _UPDATE,
    block("data", integer("index"), value("value"), many=True),
    flags=_ADDS | Flags.FAST,
    complexity=_EACH,
)
def armset(ctx: Context, words: list[bytes]) -> int:
    """Sets the elements of an array at several indexes. Returns how many of the indexes were empty."""
    if len(words) % 2:
        raise ctx.command.arity_error()
    indexes = [parse_index(word) for word in words[2::2]]
    added = sum(map(_writable(ctx, words[1]).set, indexes, words[3::2], strict=False))
    ctx.touch(words[1], "armset", len(indexes))
    return added


@array_command("ARINSERT", _UPDATE, _VALUES, flags=_ADDS | Flags.FAST, complexity=_EACH)
def arinsert(ctx: Context, words: list[bytes]) -> int | BigNumber:
    """Writes values at an array's cursor and advances it. Returns the index of the last value."""
    held, values = _writable(ctx, words[1]), words[2:]
    if held.cursor + len(values) - 1 > MAX_INDEX:
        raise ReplyError("ERR insert index overflow")
    held.set_from(held.cursor, values)
    held.cursor += len(values)
    ctx.touch(words[1], "arinsert", len(values))
    return index_reply(held.cursor - 1)


@array_command("ARRING", _UPDATE, integer("size"), _VALUES, flags=_ADDS, complexity=f"{_EACH}, O(N) to resize")
def arring(ctx: Context, words: list[bytes]) -> int:
    """Writes values into an array used as a ring buffer of the given size. Returns the index of the last value."""
    size = parse_int_or(words[2], "ERR invalid size")
    if size <= 0:
        raise ReplyError("ERR size must be positive")
    held = _writable(ctx, words[1])
    held.ring(size, words[3:])
    ctx.touch(words[1], "arring", len(words) - 3)
    return held.cursor - 1


@array_command("ARSEEK", _UPDATE, integer("index"), flags=Flags.WRITE | Flags.FAST)
def arseek(ctx: Context, words: list[bytes]) -> int:
    """Moves the cursor at which ARINSERT and ARRING write. Returns 0 if the key does not exist."""
    cursor = parse_index(words[2], MAX_INDEX + 1)
    held = ctx.lookup_write(words[1], ArrayValue)
    if held is None:
        return 0
    held.cursor = cursor
    ctx.touch(words[1], "arseek")
    return 1


@array_command("ARDEL", _DELETE, integer("index", many=True), flags=Flags.WRITE | Flags.FAST, complexity=_EACH)
def ardel(ctx: Context, words: list[bytes]) -> int:
    """Deletes elements of an array and returns how many existed. The others keep their indexes."""
    indexes = [parse_index(word) for word in words[2:]]
    return _delete(ctx, words[1], indexes, indexes, "ardel")


@array_command(
    "ARDELRANGE",
    _DELETE,
    block("range", *RANGE, many=True),
    flags=Flags.WRITE,
    complexity="O(log N + M) for M elements deleted",
)
def ardelrange(ctx: Context, words: list[bytes]) -> int:
    """Deletes the elements of an array in ranges of indexes and returns how many existed."""
    if len(words) % 2:
        raise ctx.command.arity_error()
    indexes = [parse_index(word) for word in words[2:]]
    return _delete(ctx, words[1], indexes[::2], indexes[1::2], "ardelrange")


def _delete(ctx: Context, name: bytes, starts: Sequence[int], ends: Sequence[int], event: str) -> int:
    held = ctx.lookup_write(name, ArrayValue)
    deleted = 0 if held is None else sum(map(held.delete, starts, ends, strict=False))
    if deleted:
        ctx.touch(name, event, deleted)
        if not held:
            ctx.delete(name)
    return deleted
