"""Blocking list commands."""

from typing import Any

from ...declaration.flags import Doc, Flags
from ...declaration.grammar import integer, key
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...state.context import Context
from ...values.lists import ListValue
from ..keys.blocking import deadline_of, now_or_later
from ..keys.popping import BLOCKING_WRITE, COUNT, TAKE, TIMEOUT, TIMEOUT_HISTORY, pop_or_block, pop_request
from .lists import fill_of, taken
from .moves import DESTINATION, SOURCE, is_left, move, multi_pop, side


def _pop(ctx: Context, words: list[bytes], *, left: bool) -> Any:
    def pop(ctx: Context, name: bytes, held: ListValue) -> list[Any]:
        element = held.pop(1, fill_of(ctx), left=left)[0]
        taken(ctx, name, held, "lpop" if left else "rpop")
        ctx.replicate(b"LPOP" if left else b"RPOP", name)
        return [name, element]

    return pop_or_block(ctx, words[1:-1], words[-1], ListValue, pop)


@command(
    "BLPOP",
    key("key", TAKE, many=True),
    TIMEOUT,
    flags=BLOCKING_WRITE,
    group="list",
    reach=Reach.FIRST_KEY,
    since="2.0.0",
    complexity="O(N) for N keys",
    history=TIMEOUT_HISTORY,
    raw=True,  # the timeout has its own errors
)
def blpop(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the first element of the first list that is not empty. Blocks until there is one."""
    return _pop(ctx, words, left=True)


@command(
    "BRPOP",
    key("key", TAKE, many=True),
    TIMEOUT,
    flags=BLOCKING_WRITE,
    group="list",
    reach=Reach.FIRST_KEY,
    since="2.0.0",
    complexity="O(N) for N keys",
    history=TIMEOUT_HISTORY,
    raw=True,  # the timeout has its own errors
)
def brpop(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the last element of the first list that is not empty. Blocks until there is one."""
    return _pop(ctx, words, left=False)


def _move(ctx: Context, words: list[bytes], propagated: tuple[bytes, ...], *, from_left: bool, to_left: bool) -> Any:
    deadline = deadline_of(ctx, words[-1])
    _, source, destination, *_ = words

    def attempt(ctx: Context) -> bytes | None:
        element = move(ctx, source, destination, from_left=from_left, to_left=to_left)
        if element is not None:
            ctx.replicate(*propagated)
        return element

    if ctx.inside:
        # Inside a transaction or script the empty reply is a null; after a timeout it is a null array.
        return attempt(ctx)
    return now_or_later(ctx, (source,), ListValue, deadline, attempt)


@command(
    "BLMOVE",
    SOURCE,
    DESTINATION,
    side("wherefrom"),
    side("whereto"),
    TIMEOUT,
    flags=BLOCKING_WRITE | Flags.DENYOOM,
    group="list",
    reach=Reach.MOVE,
    since="6.2.0",
    raw=True,  # the timeout has its own errors
)
def blmove(ctx: Context, words: list[bytes]) -> Any:
    """Pops an element from one list, pushes it to another and returns it. Blocks until there is one."""
    from_left, to_left = is_left(words[3]), is_left(words[4])
    return _move(ctx, words, (b"LMOVE", *words[1:5]), from_left=from_left, to_left=to_left)


@command(
    "BRPOPLPUSH",
    SOURCE,
    DESTINATION,
    TIMEOUT,
    flags=BLOCKING_WRITE | Flags.DENYOOM,
    group="list",
    reach=Reach.MOVE,
    since="2.2.0",
    history=TIMEOUT_HISTORY,
    doc_flags=Doc.DEPRECATED,
    replaced_by="`BLMOVE` with the `RIGHT` and `LEFT` arguments",
    deprecated_since="6.2.0",
    raw=True,  # the timeout has its own errors
)
def brpoplpush(ctx: Context, words: list[bytes]) -> Any:
    """Pops the last element of a list, pushes it to the head of another and returns it. Blocks until there is one."""
    return _move(ctx, words, (b"RPOPLPUSH", *words[1:3]), from_left=False, to_left=True)


@command(
    "BLMPOP",
    TIMEOUT,
    integer("numkeys"),
    key("key", TAKE, many=True),
    side("where"),
    COUNT,
    flags=BLOCKING_WRITE,
    group="list",
    reach=Reach.FIRST_KEY,
    since="7.0.0",
    complexity="O(N+M) for N keys and M elements popped",
    raw=True,  # the timeout has its own errors
)
def blmpop(ctx: Context, words: list[bytes]) -> Any:
    """Pops elements from the first list that is not empty. Blocks until there is one."""
    names, left, count = pop_request(words, 2, b"LEFT", b"RIGHT")
    return pop_or_block(ctx, names, words[1], ListValue, multi_pop(count, left=left))
