"""Array commands that return elements, sizes and the cursor."""

from bisect import bisect_left
from collections import Counter
from functools import reduce
from itertools import islice
from typing import Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import flag, integer, maybe
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import parse_int_or
from ...resp.replies import BigNumber
from ...state.context import Context
from ...values.arrays import MAX_INDEX, ArrayValue
from ..server.digest import digests, mix
from .indexes import KEY, RANGE, array_command, index_reply, parse_index, parse_limit, read_array

_FAST: Final = Flags.READONLY | Flags.FAST
_RETURNED: Final = "O(log N + M) for M elements returned"
_MAX_RANGE: Final = 1_000_000
#: Redis's directory has two levels once an array reaches beyond this many slices.
SLICES_PER_BLOCK: Final = 2048
INFO_FIELDS: Final = tuple(b"count len next-insert-index slices directory-size super-dir-entries slice-size".split())


@digests(ArrayValue, 7)
def _digest(digest: bytes, held: ArrayValue) -> bytes:
    return reduce(mix, held.digest_items(), digest)


@array_command("ARGET", KEY, integer("index"), flags=_FAST, complexity="O(log N)")
def arget(ctx: Context, words: list[bytes]) -> bytes | None:
    """Returns the element of an array at an index, or null."""
    return read_array(ctx, words[1]).get(parse_index(words[2]))


@array_command("ARMGET", KEY, integer("index", many=True), flags=_FAST, complexity="O(log N) for each index")
def armget(ctx: Context, words: list[bytes]) -> list[bytes | None]:
    """Returns the elements of an array at several indexes, null for empty ones."""
    held = read_array(ctx, words[1])
    return [held.get(parse_index(word)) for word in words[2:]]


@array_command("ARLEN", KEY, flags=_FAST)
def arlen(ctx: Context, words: list[bytes]) -> int | BigNumber:
    """Returns the length of an array: its highest index plus one."""
    return index_reply(read_array(ctx, words[1]).length)


@array_command("ARCOUNT", KEY, flags=_FAST)
def arcount(ctx: Context, words: list[bytes]) -> int:
    """Returns the number of elements of an array, not counting gaps."""
    return read_array(ctx, words[1]).count


@array_command("ARNEXT", KEY, flags=_FAST)
def arnext(ctx: Context, words: list[bytes]) -> int | BigNumber | None:
    """Returns the index at which ARINSERT writes next, or null if the indexes are used up."""
    cursor = read_array(ctx, words[1]).cursor
    return None if cursor > MAX_INDEX else index_reply(cursor)


@array_command("ARGETRANGE", KEY, *RANGE, flags=Flags.READONLY, complexity=_RETURNED)
def argetrange(ctx: Context, words: list[bytes]) -> list[bytes | None]:
    """Returns a range of an array with null for gaps, backwards if the start is greater than the end."""
    start, end = parse_index(words[2]), parse_index(words[3])
    held = read_array(ctx, words[1])
    count = abs(end - start) + 1
    if count > _MAX_RANGE:
        raise ReplyError(f"ERR range exceeds maximum of {_MAX_RANGE} items")
    return held.places(start, count) if start <= end else held.places(end, count)[::-1]


@array_command(
    "ARSCAN", KEY, *RANGE, maybe(integer("limit", token="LIMIT")), flags=Flags.READONLY, complexity=_RETURNED
)
def arscan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Returns the indexes and values of the elements in a range of an array, skipping gaps."""
    start, end = parse_index(words[2]), parse_index(words[3])
    if len(words) not in (4, 6):
        raise ctx.command.arity_error()
    if len(words) == 6 and words[4].upper() != b"LIMIT":
        raise SyntaxFault
    limit = parse_limit(words[5]) if len(words) == 6 else None
    held = read_array(ctx, words[1])
    return [[index_reply(index), text] for index, text in islice(held.items(start, end), limit)]


@array_command("ARLASTITEMS", KEY, integer("count"), maybe(flag("REV")), flags=Flags.READONLY, complexity=_RETURNED)
def arlastitems(ctx: Context, words: list[bytes]) -> list[bytes | None]:
    """Returns the elements before an array's cursor: those inserted last, with nulls for gaps. With REV the newest
    comes first."""
    count = parse_int_or(words[2], "ERR invalid COUNT")
    if count <= 0:
        return []
    if len(words) > 4:
        raise ctx.command.arity_error()
    if len(words) == 4 and words[3].upper() != b"REV":
        raise SyntaxFault
    held = read_array(ctx, words[1])
    count = min(count, max(held.length, held.cursor))
    if count > max(held.count, _MAX_RANGE):
        raise ReplyError(f"ERR range exceeds maximum of {_MAX_RANGE} items")
    found = held.latest(count, held.cursor)
    return found[::-1] if len(words) == 4 else found


@array_command("ARINFO", KEY, maybe(flag("FULL")), flags=Flags.READONLY, complexity="O(N) for N slices")
def arinfo(ctx: Context, words: list[bytes]) -> dict[bytes, Any]:
    """Returns an array's size and cursor, and how its elements are spread over slices of array-slice-size indexes."""
    if [word.upper() for word in words[2:]] not in ([], [b"FULL"]):
        raise SyntaxFault
    held = read_array(ctx, words[1])
    if not held:
        raise ReplyError("ERR no such key")
    config = ctx.config
    slices = _slices(held, config.array_slice_size)
    top = max(slices)
    blocks = len({number // SLICES_PER_BLOCK for number in slices}) if top >= SLICES_PER_BLOCK else 0
    cursor = 0 if held.cursor > MAX_INDEX else held.cursor
    directory = _capacity(blocks) if blocks else 1 << top.bit_length()
    figures = (held.count, held.length, cursor, len(slices), directory, blocks, config.array_slice_size)
    found = dict(zip(INFO_FIELDS, map(index_reply, figures), strict=True))
    return found | _density(list(slices.values()), config.array_sparse_kmax) if len(words) == 3 else found


def _slices(held: ArrayValue, size: int) -> Counter[int]:
    """The number of elements in each slice that has any."""
    counts: Counter[int] = Counter()
    for indexes in held.indexes:
        at = 0
        while at < len(indexes):
            number = indexes[at] // size
            end = bisect_left(indexes, (number + 1) * size)
            counts[number] += end - at
            at = end
    return counts


def _capacity(count: int) -> int:
    return max(4, 1 << (count - 1).bit_length())


def _density(counts: list[int], sparse_max: int) -> dict[bytes, Any]:
    dense = [count for count in counts if count > sparse_max]
    sparse = [count for count in counts if count <= sparse_max]
    dense_room = sum(map(_capacity, dense))
    return {
        b"dense-slices": len(dense),
        b"sparse-slices": len(sparse),
        b"avg-dense-size": dense_room / (len(dense) or 1),
        b"avg-dense-fill": sum(dense) / (dense_room or 1),
        b"avg-sparse-size": sum(min(_capacity(count), sparse_max) for count in sparse) / (len(sparse) or 1),
    }
