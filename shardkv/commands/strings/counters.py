"""Counters: INCR, DECR and their variants."""

from ...declaration.flags import CHANGE, Flags
from ...declaration.grammar import double, integer, key
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.longdouble import incr_by_float
from ...resp.numbers import INT64_MAX, INT64_MIN
from ...state.context import Context
from ...values.strings import string_bytes, string_integer

_COUNTS = Flags.WRITE | Flags.DENYOOM | Flags.FAST


def _count(ctx: Context, name: bytes, by: int) -> int:
    held = ctx.find_string(name)
    total = by if held is None else string_integer(held) + by
    if not INT64_MIN <= total <= INT64_MAX:
        raise ReplyError("ERR increment or decrement would overflow")
    if held is None:
        ctx.create(name, total)
    else:
        ctx.db.put(name, total)
    ctx.touch(name, "incrby")
    return total


@command("INCR", key("key", CHANGE), flags=_COUNTS, group="string", since="1.0.0")
def incr(ctx: Context, name: bytes) -> int:
    """Increments the integer at a key by one, starting at 0 if the key does not exist."""
    return _count(ctx, name, 1)


@command("DECR", key("key", CHANGE), flags=_COUNTS, group="string", since="1.0.0")
def decr(ctx: Context, name: bytes) -> int:
    """Decrements the integer at a key by one, starting at 0 if the key does not exist."""
    return _count(ctx, name, -1)


@command("INCRBY", key("key", CHANGE), integer("increment"), flags=_COUNTS, group="string", since="1.0.0")
def incrby(ctx: Context, name: bytes, by: int) -> int:
    """Increments the integer at a key by a number, starting at 0 if the key does not exist."""
    return _count(ctx, name, by)


@command("DECRBY", key("key", CHANGE), integer("decrement"), flags=_COUNTS, group="string", since="1.0.0")
def decrby(ctx: Context, name: bytes, by: int) -> int:
    """Decrements the integer at a key by a number, starting at 0 if the key does not exist."""
    if by == INT64_MIN:
        raise ReplyError("ERR decrement would overflow")  # its negation does not fit in 64 bits
    return _count(ctx, name, -by)


@command(
    "INCRBYFLOAT",
    key("key", CHANGE),
    double("increment"),
    flags=_COUNTS,
    group="string",
    since="2.6.0",
    raw=True,  # the increment is an 80-bit number, and validated after the key's type
)
def incrbyfloat(ctx: Context, words: list[bytes]) -> bytes:
    """Increments the floating point number at a key, starting at 0 if the key does not exist."""
    _, name, by = words
    held = ctx.find_string(name)
    total = incr_by_float(b"0" if held is None else string_bytes(held), by)
    if held is None:
        ctx.create(name, total)
    else:
        ctx.db.put(name, total)
    ctx.touch(name, "incrbyfloat")
    # Replicate the result, since float arithmetic may differ on a replica.
    ctx.replicate(b"SET", name, total, b"KEEPTTL")
    return total
