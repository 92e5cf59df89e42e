"""Blocking sorted set commands."""

from __future__ import annotations

from typing import Any, Final

from ...declaration.flags import Flags
from ...declaration.grammar import double, integer, key
from ...declaration.spec import command
from ...state.context import Context
from ...values.zsets import ZSetValue
from ..keys.blocking import deadline_of, now_or_later
from ..lists.lists import TAKE
from ..lists.moves import COUNT, pop_request
from .pops import end_of_set, pop_first, take

_TIMEOUT: Final = double("timeout")
_DOUBLE: Final = {"6.0.0": "The timeout may be fractional."}
_WAITS: Final = Flags.WRITE | Flags.BLOCKING


def _pop(ctx: Context, words: list[bytes], *, lowest: bool) -> Any:
    deadline = deadline_of(ctx, words[-1])
    names = words[1:-1]

    def attempt(ctx: Context) -> list[Any] | None:
        for name in names:
            held = ctx.find(name, ZSetValue)
            if held is not None:
                score, member = take(ctx, name, held, 1, lowest=lowest)[0]
                ctx.replicate(b"ZPOPMIN" if lowest else b"ZPOPMAX", name)
                return [name, member, score]
        return None

    return now_or_later(ctx, names, ZSetValue, deadline, attempt)


@command(
    "BZPOPMIN",
    key("key", TAKE, many=True),
    _TIMEOUT,
    flags=_WAITS | Flags.FAST,
    group="sorted-set",
    since="5.0.0",
    complexity="O(log(N)) for N members",
    history=_DOUBLE,
    raw=True,  # the timeout has its own errors
)
def bzpopmin(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the member with the lowest score of the first sorted set that is not empty. Blocks until
    there is one."""
    return _pop(ctx, words, lowest=True)


@command(
    "BZPOPMAX",
    key("key", TAKE, many=True),
    _TIMEOUT,
    flags=_WAITS | Flags.FAST,
    group="sorted-set",
    since="5.0.0",
    complexity="O(log(N)) for N members",
    history=_DOUBLE,
    raw=True,  # the timeout has its own errors
)
def bzpopmax(ctx: Context, words: list[bytes]) -> Any:
    """Removes and returns the member with the highest score of the first sorted set that is not empty. Blocks until
    there is one."""
    return _pop(ctx, words, lowest=False)


@command(
    "BZMPOP",
    _TIMEOUT,
    integer("numkeys"),
    key("key", TAKE, many=True),
    end_of_set(),
    COUNT,
    flags=_WAITS,
    group="sorted-set",
    since="7.0.0",
    complexity="O(K)+O(M*log(N)) for K keys and M of N members",
    raw=True,  # the timeout has its own errors
)
def bzmpop(ctx: Context, words: list[bytes]) -> Any:
    """Pops members from the first sorted set that is not empty. Blocks until there is one."""
    names, lowest, count = pop_request(words, 2, b"MIN", b"MAX")
    deadline = deadline_of(ctx, words[1])
    return now_or_later(ctx, names, ZSetValue, deadline, lambda ctx: pop_first(ctx, names, count, lowest=lowest))
