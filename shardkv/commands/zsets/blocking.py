"""Blocking sorted set commands."""

from typing import Any

from ...declaration.flags import Flags
from ...declaration.grammar import integer, key
from ...declaration.reach import Reach
from ...declaration.spec import command
from ...state.context import Context
from ...values.zsets import ZSetValue
from ..keys.popping import BLOCKING_WRITE, COUNT, TAKE, TIMEOUT, TIMEOUT_HISTORY, pop_or_block, pop_request
from .pops import end_of_set, multi_pop, take


def _pop(ctx: Context, words: list[bytes], *, lowest: bool) -> Any:
    def pop(ctx: Context, name: bytes, held: ZSetValue) -> list[Any]:
        score, member = take(ctx, name, held, 1, lowest=lowest)[0]
        ctx.replicate(b"ZPOPMIN" if lowest else b"ZPOPMAX", name)
        return [name, member, score]

    return pop_or_block(ctx, words[1:-1], words[-1], ZSetValue, pop)


@command(
    "BZPOPMIN",
    key("key", TAKE, many=True),
    TIMEOUT,
    flags=BLOCKING_WRITE | Flags.FAST,
    group="sorted-set",
    reach=Reach.FIRST_KEY,
    since="5.0.0",
    complexity="O(log(N)) for N members",
    history=TIMEOUT_HISTORY,
    raw=True,  # the timeout has its own errors
)
def bzpopmin(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the member with the lowest score of the first sorted set that is not empty. Blocks until
    there is one."""
    return _pop(ctx, words, lowest=True)


@command(
    "BZPOPMAX",
    key("key", TAKE, many=True),
    TIMEOUT,
    flags=BLOCKING_WRITE | Flags.FAST,
    group="sorted-set",
    reach=Reach.FIRST_KEY,
    since="5.0.0",
    complexity="O(log(N)) for N members",
    history=TIMEOUT_HISTORY,
    raw=True,  # the timeout has its own errors
)
def bzpopmax(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the member with the highest score of the first sorted set that is not empty. Blocks until
    there is one."""
    return _pop(ctx, words, lowest=False)


@command(
    "BZMPOP",
    TIMEOUT,
    integer("numkeys"),
    key("key", TAKE, many=True),
    end_of_set(),
    COUNT,
    flags=BLOCKING_WRITE,
    group="sorted-set",
    reach=Reach.FIRST_KEY,
    since="7.0.0",
    complexity="O(K)+O(M*log(N)) for K keys and M of N members",
    raw=True,  # the timeout has its own errors
)
def bzmpop(ctx: Context, words: list[bytes]) -> Any:
    """Pops members from the first sorted set that is not empty. Blocks until there is one."""
    names, lowest, count = pop_request(words, 2, b"MIN", b"MAX")
    return pop_or_block(ctx, names, words[1], ZSetValue, multi_pop(count, lowest=lowest))
