"""Shared by blocking commands: timeout parsing, and retrying when a key changes."""

from collections.abc import Callable, Sequence
from math import ceil
from typing import Any, Final

from ...errors import NotAFloat, ReplyError
from ...resp.numbers import DECIMAL, INT64_MAX, parse_float
from ...resp.replies import NullArray
from ...state.context import Context

_OUT_OF_RANGE: Final = "ERR timeout is out of range"


def deadline_of(ctx: Context, word: bytes) -> int | None:
    """The deadline in Unix milliseconds for a timeout in (fractional) seconds; None for 0, which never times out.

    Raises ReplyError.
    """
    try:
        seconds = parse_float(word)
    except NotAFloat:
        if DECIMAL.fullmatch(word) is None:
            raise ReplyError("ERR timeout is not a float or out of range") from None
        # Redis parses a long double, so it accepts values outside the range of a double.
        seconds = float(word) or 1e-9
    if seconds * 1000 > INT64_MAX:
        raise ReplyError(_OUT_OF_RANGE)
    if seconds <= -0.001:
        raise ReplyError("ERR timeout is negative")
    milliseconds = ceil(seconds * 1000)
    if milliseconds == 0:
        return None
    deadline = milliseconds + ctx.now
    if deadline > INT64_MAX:
        raise ReplyError(_OUT_OF_RANGE)
    return deadline


def run_again(kind: type, ctx: Context) -> Any:
    """The attempt of a client that the fast path has blocked: its command, if one of the keys holds a ``kind``."""
    blocked = ctx.session.blocked
    assert blocked is not None
    return ctx.command.run(ctx, ctx.words) if any(isinstance(ctx.peek(key), kind) for key in blocked.keys) else None


def now_or_later(
    ctx: Context, keys: Sequence[bytes], kind: type, deadline: int | None, attempt: Callable[[Context], Any]
) -> Any:
    """Return the result of ``attempt``. If it is None, block until one of ``keys`` holds a ``kind``.

    The reply on timeout is a null array.

    Each retry runs the whole command, so keys are tried in the given order, as in Redis 7.2 and later. A key that gets
    a value of another type does not wake the client.
    """
    reply = attempt(ctx)
    if reply is not None:
        return reply

    def again(ctx: Context) -> Any:
        if any(isinstance(ctx.peek(key), kind) for key in keys):
            return attempt(ctx)
        return None

    return ctx.block(keys, deadline, again, NullArray, needs_key=True)
