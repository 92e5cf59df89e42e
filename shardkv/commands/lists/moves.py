"""Multi-key list commands: LMOVE, RPOPLPUSH and LMPOP."""

from typing import Any, Final

from ...declaration.flags import Doc, Flags, KeyUse
from ...declaration.grammar import Arg, flag, integer, key, one_of
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...errors import SyntaxFault
from ...resp.replies import NullArray
from ...state.context import Context
from ...values.lists import ListValue
from ..keys.popping import COUNT, TAKE, Pop, pop_first, pop_request
from .lists import fill_of, taken

SOURCE: Final = key("source", TAKE)
DESTINATION: Final = key("destination", KeyUse.RW | KeyUse.INSERT)


def side(name: str) -> Arg:
    """The argument that names an end of a list."""
    return one_of(name, flag("LEFT"), flag("RIGHT"))


def is_left(word: bytes) -> bool:
    """Which end a word names. Raises SyntaxFault."""
    where = word.upper()
    if where == b"LEFT":
        return True
    if where == b"RIGHT":
        return False
    raise SyntaxFault


def move(ctx: Context, source: bytes, destination: bytes, *, from_left: bool, to_left: bool) -> bytes | None:
    """Take an element from one list and add it to another, or the same; the element, or None if there was none."""
    held = ctx.lookup_write(source, ListValue)
    if held is None:
        return None
    target = ctx.lookup_write(destination, ListValue)  # check the type before popping
    fill = fill_of(ctx)
    if source == destination:
        element = held.rotate(fill, from_left=from_left, to_left=to_left)
    else:
        element = held.pop(1, fill, left=from_left)[0]
        if target is None:
            ctx.create(destination, target := ListValue())
        target.push((element,), fill, left=to_left)
    ctx.touch(destination, "lpush" if to_left else "rpush", 0)  # the move counts once, with the pop
    taken(ctx, source, held, "lpop" if from_left else "rpop")
    return element


@command(
    "LMOVE",
    SOURCE,
    DESTINATION,
    side("wherefrom"),
    side("whereto"),
    flags=Flags.WRITE | Flags.DENYOOM,
    group="list",
    reach=Reach.MOVE,
    since="6.2.0",
    raw=True,
)
def lmove(ctx: Context, words: list[bytes]) -> bytes | None:
    """Pops an element from one end of a list, pushes it to an end of another and returns it."""
    from_left, to_left = is_left(words[3]), is_left(words[4])
    return move(ctx, words[1], words[2], from_left=from_left, to_left=to_left)


@command(
    "RPOPLPUSH",
    SOURCE,
    DESTINATION,
    flags=Flags.WRITE | Flags.DENYOOM,
    group="list",
    reach=Reach.MOVE,
    since="1.2.0",
    doc_flags=Doc.DEPRECATED,
    replaced_by="`LMOVE` with the `RIGHT` and `LEFT` arguments",
    deprecated_since="6.2.0",
)
def rpoplpush(ctx: Context, source: bytes, destination: bytes) -> bytes | None:
    """Pops the last element of a list, pushes it to the head of another and returns it."""
    return move(ctx, source, destination, from_left=False, to_left=True)


def multi_pop(count: int, *, left: bool) -> Pop[ListValue]:
    """The pop of LMPOP and BLMPOP, which replies with the key and the elements."""

    def pop(ctx: Context, name: bytes, held: ListValue) -> list[Any]:
        elements = held.pop(count, fill_of(ctx), left=left)
        taken(ctx, name, held, "lpop" if left else "rpop", len(elements))
        ctx.replicate(b"LPOP" if left else b"RPOP", name, b"%d" % len(elements))
        return [name, elements]

    return pop


@command(
    "LMPOP",
    integer("numkeys"),
    key("key", TAKE, many=True),
    side("where"),
    COUNT,
    flags=Flags.WRITE,
    group="list",
    reach=Reach.FIRST_KEY,
    since="7.0.0",
    complexity="O(N+M) for N keys and M elements popped",
    raw=True,
)
def lmpop(ctx: Context, words: list[bytes]) -> Any:
    """Pops elements from the first list that is not empty."""
    names, left, count = pop_request(words, 1, b"LEFT", b"RIGHT")
    return pop_first(ctx, names, ListValue, multi_pop(count, left=left)) or NullArray
