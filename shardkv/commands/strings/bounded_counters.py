"""INCREX: an increment with bounds and an expiry, for rate limits and quotas."""

from typing import Any, Final, NamedTuple

from ...declaration.flags import CHANGE, Flags
from ...declaration.grammar import double, flag, integer, key, maybe, one_of, value
from ...declaration.spec import command
from ...errors import NotAFloat, ReplyError, SyntaxFault
from ...resp.longdouble import Exact, add_exact, format_exact, parse_exact
from ...resp.numbers import INT64_MAX, INT64_MIN, parse_int_or
from ...resp.replies import DoubleText
from ...state.context import Context
from ...values.strings import StringValue, string_bytes, string_integer
from .options import TIMES, delete_expired, expiry_time

#: For each option: the group of which only one may be given, and whether it takes a value.
_OPTIONS: Final = {
    **dict.fromkeys((b"BYINT", b"BYFLOAT"), ("Increment", True)),
    **dict.fromkeys((b"EX", b"PX", b"EXAT", b"PXAT"), ("expiry", True)),
    b"PERSIST": ("expiry", False),
    b"LBOUND": ("LBOUND", True),
    b"UBOUND": ("UBOUND", True),
    b"SATURATE": ("SATURATE", False),
    b"ENX": ("ENX", False),
}
_LARGEST_FLOAT: Final = (2**64 - 1) << (16384 - 64)


class _Request(NamedTuple):
    tokens: set[bytes]
    by: Exact
    low: Exact
    high: Exact
    expires_at: int | None


def _read(ctx: Context, words: list[bytes]) -> _Request:
    tokens: set[bytes] = set()
    given: dict[str, bytes] = {}
    by: Exact = 1
    at = None
    rest = iter(words[2:])
    for token in map(bytes.upper, rest):
        if token in (b"NX", b"XX") and ctx.applying_stream:  # Valkey passes a write on only if its condition was met.
            continue
        group, has_value = _OPTIONS.get(token, ("", False))
        word = next(rest, None) if has_value else b""
        tokens.add(token)
        if not group or group in given or word is None or {b"ENX", b"PERSIST"} <= tokens:
            raise SyntaxFault
        given[group] = word
        if group == "Increment":
            by = _number(word, group, token == b"BYFLOAT")
            if isinstance(by, float):
                raise ReplyError("ERR BYFLOAT increment cannot be Infinity")
    floats = b"BYFLOAT" in tokens
    low = _number(given["LBOUND"], "LBOUND", floats) if "LBOUND" in given else -_LARGEST_FLOAT if floats else INT64_MIN
    high = _number(given["UBOUND"], "UBOUND", floats) if "UBOUND" in given else _LARGEST_FLOAT if floats else INT64_MAX
    if low > high:
        raise ReplyError("ERR LBOUND can't be greater than UBOUND")
    if "expiry" in given and b"PERSIST" not in tokens:
        seconds, relative = bool(tokens & {b"EX", b"EXAT"}), bool(tokens & {b"EX", b"PX"})
        at = expiry_time(ctx, given["expiry"], seconds=seconds, relative=relative)
    elif b"ENX" in tokens:
        raise ReplyError("ERR ENX flag requires an expiration")
    return _Request(tokens, by, low, high, at)


def _number(word: bytes, name: str, floats: bool) -> Exact:
    if not floats:
        return parse_int_or(word, f"ERR {name} is not an integer or out of range")
    try:
        return parse_exact(word)
    except NotAFloat:
        raise ReplyError(f"ERR {name} is not a valid float") from None


def _current(held: StringValue | None, floats: bool) -> Exact:
    if held is None:
        return 0
    number = parse_exact(string_bytes(held)) if floats else string_integer(held)
    if isinstance(number, float):
        raise ReplyError("ERR value cannot be Infinity")
    return number


@command(
    "INCREX",
    key("key", CHANGE),
    maybe(one_of("increment", double("float", token="BYFLOAT"), integer("integer", token="BYINT"))),
    maybe(flag("SATURATE")),
    maybe(value("lowerbound", token="LBOUND")),
    maybe(value("upperbound", token="UBOUND")),
    maybe(one_of("expiration", *TIMES, flag("PERSIST"))),
    maybe(flag("ENX")),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="string",
    since="8.8.0",
    raw=True,  # the type of the bounds depends on another option
)
def increx(ctx: Context, words: list[bytes]) -> list[Any]:
    """Increments the number at a key and sets its expiry (with ENX only if it has none). A result beyond a bound is
    rejected, or capped with SATURATE. Returns the value and the increment that was applied."""
    request = _read(ctx, words)
    floats = b"BYFLOAT" in request.tokens
    old = _current(ctx.find_string(words[1]), floats)
    new = add_exact(old, request.by)
    if isinstance(new, float) or not request.low <= new <= request.high:
        if b"SATURATE" not in request.tokens:
            return _reply(old, 0, floats)
        new = max(request.low, min(new, request.high))
    applied = add_exact(new, -old)
    if isinstance(applied, float):
        raise ReplyError("ERR applied increment would be Infinity")
    if not floats and not INT64_MIN <= applied <= INT64_MAX:
        raise ReplyError("ERR applied increment would overflow")
    _store(ctx, words[1], format_exact(new) if floats else int(new), request)
    return _reply(new, applied, floats)


def _reply(total: Exact, applied: Exact, floats: bool) -> list[Any]:
    return [DoubleText(format_exact(number)) if floats else int(number) for number in (total, applied)]


def _store(ctx: Context, name: bytes, total: bytes | int, request: _Request) -> None:
    """Set the value and its expiry, and propagate both as a SET."""
    expires = ctx.db.expiry(name) is not None
    at = None if expires and b"ENX" in request.tokens else request.expires_at
    if at is not None and ctx.passed(at):
        delete_expired(ctx, name)
        return
    if ctx.peek(name) is None:
        ctx.create(name, total)
    else:
        ctx.db.put(name, total)
    ctx.touch(name, "incrby" if isinstance(total, int) else "incrbyfloat")
    persist = b"PERSIST" in request.tokens
    if at is not None or (persist and expires):
        ctx.expire_at(name, at)
        ctx.touch(name, "persist" if persist else "expire", changes=0)
    expiry = () if persist else (b"KEEPTTL",) if at is None else (b"PXAT", b"%d" % at)
    ctx.replicate(b"SET", name, string_bytes(total), *expiry)
