"""Single-key list commands. Multi-key commands are in ``moves``, blocking ones in ``blocking``."""

from typing import Any, Final

from ...declaration.flags import READ, Flags, KeyUse
from ...declaration.grammar import flag, integer, key, maybe, one_of, value
from ...declaration.spec import command
from ...errors import OutOfRange, ReplyError, SyntaxFault
from ...resp.numbers import parse_int, parse_signed_count
from ...resp.replies import OK, NullArray, Simple
from ...state.context import Context
from ...values.lists import ListValue
from ..keys.index_ranges import span
from ..keys.popping import TAKE, count_of
from ..server.digest import digests, mix

_INSERT: Final = KeyUse.RW | KeyUse.INSERT
_MANY: Final = {"2.4.0": "Accepts multiple `element` arguments."}
_POP_COUNT: Final = {"6.2.0": "Added the `count` argument."}


def fill_of(ctx: Context) -> int:
    """The current list-max-listpack-size."""
    fill: int = ctx.config.list_max_listpack_size
    return fill


def taken(ctx: Context, name: bytes, held: ListValue, event: str, count: int = 1) -> None:
    """Touch a list that elements were taken from; an empty one is deleted."""
    ctx.touch(name, event, count)
    if not len(held):
        ctx.db.remove(name)
        ctx.touch(name, "del", 0)
    elif held.rests:
        ctx.db.checked_out.append(name)  # it may just have become small


@digests(ListValue, 1)
def _digest(digest: bytes, held: ListValue) -> bytes:
    for element in held:
        digest = mix(digest, element)
    return digest


# ---- adding


@command(
    "LPUSH",
    key("key", _INSERT),
    value("element", many=True),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="list",
    since="1.0.0",
    complexity="O(1) for each element",
    history=_MANY,
)
def lpush(ctx: Context, name: bytes, *elements: bytes) -> int:
    """Prepends elements to a list (its head), one after the other. Creates the key if it does not exist."""
    held = ctx.write(name, ListValue, ListValue)
    held.push(elements, ctx.config.list_max_listpack_size, left=True)
    ctx.touch(name, "lpush", len(elements))
    return len(held)


@command(
    "RPUSH",
    key("key", _INSERT),
    value("element", many=True),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="list",
    since="1.0.0",
    complexity="O(1) for each element",
    history=_MANY,
)
def rpush(ctx: Context, name: bytes, *elements: bytes) -> int:
    """Appends elements to a list (its tail). Creates the key if it does not exist."""
    held = ctx.write(name, ListValue, ListValue)
    held.push(elements, ctx.config.list_max_listpack_size, left=False)
    ctx.touch(name, "rpush", len(elements))
    return len(held)


@command(
    "LPUSHX",
    key("key", _INSERT),
    value("element", many=True),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="list",
    since="2.2.0",
    complexity="O(1) for each element",
    history={"4.0.0": "Accepts multiple `element` arguments."},
)
def lpushx(ctx: Context, name: bytes, *elements: bytes) -> int:
    """Prepends elements to a list only if the list exists."""
    held = ctx.lookup_write(name, ListValue)
    if held is None:
        return 0
    held.push(elements, fill_of(ctx), left=True)
    ctx.touch(name, "lpush", len(elements))
    return len(held)


@command(
    "RPUSHX",
    key("key", _INSERT),
    value("element", many=True),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="list",
    since="2.2.0",
    complexity="O(1) for each element",
    history={"4.0.0": "Accepts multiple `element` arguments."},
)
def rpushx(ctx: Context, name: bytes, *elements: bytes) -> int:
    """Appends elements to a list only if the list exists."""
    held = ctx.lookup_write(name, ListValue)
    if held is None:
        return 0
    held.push(elements, fill_of(ctx), left=False)
    ctx.touch(name, "rpush", len(elements))
    return len(held)


@command(
    "LINSERT",
    key("key", _INSERT),
    one_of("where", flag("BEFORE"), flag("AFTER")),
    value("pivot"),
    value("element"),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="list",
    since="2.2.0",
    complexity="O(N) for N elements up to the pivot",
    raw=True,
)
def linsert(ctx: Context, words: list[bytes]) -> int:
    """Inserts an element before or after the first that equals a pivot; returns the new length, or -1 if the pivot is
    not found.
    """
    _, name, where, pivot, element = words
    where = where.upper()
    if where not in (b"BEFORE", b"AFTER"):
        raise SyntaxFault
    held = ctx.lookup_write(name, ListValue)
    if held is None:
        return 0
    held.make_room((element,), fill_of(ctx))
    place = next(held.find(pivot), None)
    if place is None:
        return -1
    held.insert(place + (where == b"AFTER"), element, fill_of(ctx))
    ctx.touch(name, "linsert")
    return len(held)


@command(
    "LSET",
    key("key", KeyUse.RW | KeyUse.UPDATE),
    integer("index"),
    value("element"),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="list",
    since="1.0.0",
    complexity="O(N) for N elements up to the index, O(1) at the ends",
    raw=True,  # the key is looked up before the index is parsed
)
def lset(ctx: Context, words: list[bytes]) -> Simple:
    """Sets the value of the element of a list at an index."""
    _, name, index, element = words
    held = ctx.lookup_write(name, ListValue)
    if held is None:
        raise ReplyError("ERR no such key")
    place = parse_int(index)
    held.make_room((element,), fill_of(ctx))  # as in Redis, before the index is checked
    size = len(held)
    if place < 0:
        place += size
    if not 0 <= place < size:
        raise OutOfRange("ERR index out of range")
    held.replace(place, element, fill_of(ctx))
    ctx.touch(name, "lset")
    return OK


# ---- removing


def _pop(ctx: Context, words: list[bytes], *, left: bool) -> Any:
    if len(words) == 2:
        held = ctx.lookup_write(words[1], ListValue)
        if held is None:
            return None
        fill = ctx.config.list_max_listpack_size
        element = held.pop(1, fill, left=left)[0]
        taken(ctx, words[1], held, "lpop" if left else "rpop")
        return element
    if len(words) > 3:
        raise ctx.command.arity_error()
    count = count_of(words[2])
    held = ctx.lookup_write(words[1], ListValue)
    if held is None:
        return NullArray
    if not count:
        return []
    elements = held.pop(count, fill_of(ctx), left=left)
    taken(ctx, words[1], held, "lpop" if left else "rpop", len(elements))
    return elements


@command(
    "LPOP",
    key("key", TAKE),
    maybe(integer("count")),
    flags=Flags.WRITE | Flags.FAST,
    group="list",
    since="1.0.0",
    complexity="O(N) for N elements popped",
    history=_POP_COUNT,
    raw=True,  # the count has its own error
)
def lpop(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the first elements of a list. An empty list is deleted."""
    return _pop(ctx, words, left=True)


@command(
    "RPOP",
    key("key", TAKE),
    maybe(integer("count")),
    flags=Flags.WRITE | Flags.FAST,
    group="list",
    since="1.0.0",
    complexity="O(N) for N elements popped",
    history=_POP_COUNT,
    raw=True,  # the count has its own error
)
def rpop(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the last elements of a list. An empty list is deleted."""
    return _pop(ctx, words, left=False)


@command(
    "LREM",
    key("key", KeyUse.RW | KeyUse.DELETE),
    integer("count"),
    value("element"),
    flags=Flags.WRITE,
    group="list",
    since="1.0.0",
    complexity="O(N+M) for N elements of which M are removed",
    raw=True,
)
def lrem(ctx: Context, words: list[bytes]) -> int:
    """Removes elements that equal a value: the given number from the head, from the tail if it is negative, all if it
    is 0."""
    _, name, word, element = words
    count = parse_signed_count(word)
    held = ctx.lookup_write(name, ListValue)
    if held is None:
        return 0
    removed = held.remove(element, count, fill_of(ctx))
    if removed:
        taken(ctx, name, held, "lrem", removed)
    return removed


@command(
    "LTRIM",
    key("key", KeyUse.RW | KeyUse.DELETE),
    integer("start"),
    integer("stop"),
    flags=Flags.WRITE,
    group="list",
    since="1.0.0",
    complexity="O(N) for N elements removed",
    raw=True,
)
def ltrim(ctx: Context, words: list[bytes]) -> Simple:
    """Removes elements from both ends of a list, so that only a range is left."""
    _, name, first, last = words
    start, stop = parse_int(first), parse_int(last)
    held = ctx.lookup_write(name, ListValue)
    if held is not None:
        start, end = span(start, stop, len(held))
        # As in Redis this counts as a change even when nothing is removed.
        gone = held.trim(start, end, fill_of(ctx))
        taken(ctx, name, held, "ltrim", gone)
    return OK


# ---- reading


@command("LLEN", key("key", KeyUse.RO), flags=Flags.READONLY | Flags.FAST, group="list", since="1.0.0")
def llen(ctx: Context, name: bytes) -> int:
    """Returns the length of a list."""
    held = ctx.read(name, ListValue)
    return 0 if held is None else len(held)


@command(
    "LINDEX",
    key("key", READ),
    integer("index"),
    flags=Flags.READONLY,
    group="list",
    since="1.0.0",
    complexity="O(N) for N elements up to the index, O(1) at the ends",
    raw=True,  # the key is looked up before the index is parsed
)
def lindex(ctx: Context, words: list[bytes]) -> bytes | None:
    """Returns the element of a list at an index."""
    held = ctx.read(words[1], ListValue)
    if held is None:
        return None
    place = parse_int(words[2])
    size = len(held)
    if place < 0:
        place += size
    return held.get(place) if 0 <= place < size else None


@command(
    "LRANGE",
    key("key", READ),
    integer("start"),
    integer("stop"),
    flags=Flags.READONLY,
    group="list",
    since="1.0.0",
    complexity="O(S+N) for an offset of S from the nearer end and N elements returned",
    raw=True,
)
def lrange(ctx: Context, words: list[bytes]) -> list[bytes]:
    """Returns a range of the elements of a list."""
    _, name, first, last = words
    start, stop = parse_int(first), parse_int(last)
    held = ctx.read(name, ListValue)
    if held is None:
        return []
    start, end = span(start, stop, len(held))
    return held.slice(start, end)


@command(
    "LPOS",
    key("key", READ),
    value("element"),
    maybe(integer("rank", token="RANK")),
    maybe(integer("num-matches", token="COUNT")),
    maybe(integer("len", token="MAXLEN")),
    flags=Flags.READONLY,
    group="list",
    since="6.0.6",
    complexity="O(N) for N elements scanned",
    raw=True,  # each option has its own errors
)
def lpos(ctx: Context, words: list[bytes]) -> Any:
    """Returns the index of the elements of a list that match a value."""
    rank, count, limit = _lpos_options(words)
    held = ctx.read(words[1], ListValue)
    if held is None:
        return None if count is None else []
    found: list[int] = []
    skip = abs(rank) - 1
    for place in held.find(words[2], backwards=rank < 0, limit=limit):
        if skip:
            skip -= 1
            continue
        if count is None:
            return place
        found.append(place)
        if len(found) == count:
            break
    return None if count is None else found


def _lpos_options(words: list[bytes]) -> tuple[int, int | None, int]:
    rank, count, limit = 1, None, 0
    for at in range(3, len(words), 2):
        token = words[at].upper()
        if token not in (b"RANK", b"COUNT", b"MAXLEN") or at + 1 == len(words):
            raise SyntaxFault
        if token == b"RANK":
            rank = parse_signed_count(words[at + 1])
            if not rank:
                raise ReplyError(
                    "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... "
                    "or use negative to start from the end of the list"
                )
        elif token == b"COUNT":
            count = _at_least_zero(words[at + 1], "COUNT")
        else:
            limit = _at_least_zero(words[at + 1], "MAXLEN")
    return rank, count, limit


def _at_least_zero(word: bytes, option: str) -> int:
    """Parse a non-negative number. A non-number gets the same error as a negative one."""
    try:
        number = parse_int(word)
    except ReplyError:
        number = -1
    if number < 0:
        raise ReplyError(f"ERR {option} can't be negative")
    return number
