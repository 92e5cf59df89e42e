"""Shared by the pop commands: their arguments, and popping from the first key that exists."""

from collections.abc import Callable, Sequence
from typing import Any, Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import double, integer, maybe
from ...errors import SyntaxFault
from ...resp.numbers import parse_int_or
from ...state.context import Context
from ...values.lists import ListValue
from ...values.zsets import ZSetValue
from .blocking import deadline_of, now_or_later

#: Pops from the value at a key, propagates the pop and returns the reply.
type Pop[V] = Callable[[Context, bytes, V], list[Any]]

TAKE: Final = KeyUse.RW | KeyUse.ACCESS | KeyUse.DELETE
COUNT: Final = maybe(integer("count", token="COUNT"))
TIMEOUT: Final = double("timeout")
TIMEOUT_HISTORY: Final = {"6.0.0": "The timeout may be fractional."}
BLOCKING_WRITE: Final = Flags.WRITE | Flags.BLOCKING


def count_of(word: bytes) -> int:
    """Parse the count of a single-key pop, which may be 0. Raises ReplyError."""
    return parse_int_or(word, "ERR value is out of range, must be positive", 0)


def at_least_one(word: bytes, what: str) -> int:
    """A number that must be positive; ``what`` names it. Raises ReplyError."""
    return parse_int_or(word, f"ERR {what} should be greater than 0", 1)


def pop_request(words: list[bytes], at: int, first: bytes, last: bytes) -> tuple[list[bytes], bool, int]:
    """Parse ``numkeys key [key ...] <first | last> [COUNT count]`` from word ``at`` into (keys, is first, count).

    Raises ReplyError.
    """
    after = at + 1 + at_least_one(words[at], "numkeys")
    if after >= len(words):
        raise SyntaxFault
    where = words[after].upper()
    if where not in (first, last):
        raise SyntaxFault
    rest = words[after + 1 :]
    if not rest:
        return words[at + 1 : after], where == first, 1
    if rest[0].upper() != b"COUNT" or len(rest) == 1:
        raise SyntaxFault
    count = at_least_one(rest[1], "count")
    if len(rest) > 2:
        raise SyntaxFault
    return words[at + 1 : after], where == first, count


def pop_first[V: (ListValue, ZSetValue)](
    ctx: Context, names: Sequence[bytes], kind: type[V], pop: Pop[V]
) -> list[Any] | None:
    """Pop from the first key that exists; None if none does. Raises WrongType."""
    for name in names:
        held = ctx.lookup_write(name, kind)
        if held is not None:
            return pop(ctx, name, held)
    return None


def pop_or_block[V: (ListValue, ZSetValue)](
    ctx: Context, names: Sequence[bytes], timeout: bytes, kind: type[V], pop: Pop[V]
) -> Any:
    """Like ``pop_first``, but block until a key exists or the timeout expires. Raises ReplyError."""
    return now_or_later(ctx, names, kind, deadline_of(ctx, timeout), lambda ctx: pop_first(ctx, names, kind, pop))
