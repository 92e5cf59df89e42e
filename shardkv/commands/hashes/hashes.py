"""Hash commands. Field expiration is in ``expiry`` and ``extended``."""

from collections.abc import Iterator
from typing import Any, Final

from ...declaration.flags import CHANGE, READ, Doc, Flags, KeyUse
from ...declaration.grammar import block, double, flag, integer, key, maybe, pattern, value
from ...declaration.spec import command
from ...errors import NotAFloat, ReplyError
from ...resp.longdouble import incr_by_float, parse_long_double
from ...resp.numbers import INT64_MAX, INT64_MIN, parse_int, parse_signed_count
from ...resp.replies import NO_REPLY, OK, Pairs, Simple
from ...state.context import Context
from ...state.random_replies import draw_many, is_many
from ...values.hashes import HashValue
from ..keys.element_scan import scan_options, scan_page
from ..keys.scan import parse_cursor
from ..server.digest import ZERO, digests, mix, xor
from .expired_fields import (
    draw_unexpired,
    find_hash,
    forget_if_empty,
    is_due,
    peek_hash,
    read_hash,
    touch_fields,
    without_expired,
)

_ADDS: Final = Flags.WRITE | Flags.DENYOOM | Flags.FAST
_READS: Final = Flags.READONLY | Flags.FAST
_UPDATED: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_READ_KEY: Final = key("key", READ)
_PAIRS: Final = block("data", value("field"), value("value"), many=True)
_ANY_ORDER: Final = ("nondeterministic_output_order",)
_HALF: Final = INT64_MAX // 2


# ---- writing


def _set(ctx: Context, name: bytes, pairs: tuple[bytes, ...]) -> int:
    if len(pairs) & 1:
        raise ctx.command.arity_error()
    held = ctx.lookup_write(name, HashValue)
    if held is not None and held.timed:
        held = without_expired(ctx, name, held, pairs[::2])
    if held is None:
        held = HashValue.of(pairs, ctx.config)
        created = len(held)
        ctx.create(name, held)
    else:
        created = held.update(pairs, ctx.config)
    touch_fields(ctx, name, "hset", pairs[::2])
    return created


@command(
    "HSET",
    _UPDATED,
    _PAIRS,
    flags=_ADDS,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields that are set",
    history={"4.0.0": "Accepts multiple `field` and `value` arguments."},
)
def hset(ctx: Context, name: bytes, *pairs: bytes) -> int:
    """Sets the values of hash fields and returns how many of them are new."""
    return _set(ctx, name, pairs)


@command(
    "HMSET",
    _UPDATED,
    _PAIRS,
    flags=_ADDS,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields that are set",
    doc_flags=Doc.DEPRECATED,
    replaced_by="`HSET` with multiple field-value pairs",
    deprecated_since="4.0.0",
)
def hmset(ctx: Context, name: bytes, *pairs: bytes) -> Simple:
    """Sets the values of hash fields."""
    _set(ctx, name, pairs)
    return OK


@command(
    "HSETNX",
    key("key", KeyUse.RW | KeyUse.INSERT),
    value("field"),
    value("value"),
    flags=_ADDS,
    group="hash",
    since="2.0.0",
)
def hsetnx(ctx: Context, name: bytes, field: bytes, text: bytes) -> int:
    """Sets a hash field only if it does not exist."""
    held = find_hash(ctx, name, (field,))
    if held is None:
        ctx.create(name, HashValue.of((field, text), ctx.config))
    elif field in held:
        return 0
    else:
        held.update((field, text), ctx.config)
    touch_fields(ctx, name, "hset", (field,))
    return 1


@command(
    "HDEL",
    key("key", KeyUse.RW | KeyUse.DELETE),
    value("field", many=True),
    flags=Flags.WRITE | Flags.FAST,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields that are deleted",
    history={"2.4.0": "Accepts multiple `field` arguments."},
)
def hdel(ctx: Context, name: bytes, *fields: bytes) -> int:
    """Deletes fields of a hash and returns how many existed; an empty hash is deleted."""
    held = find_hash(ctx, name, fields)
    if held is None:
        return 0
    deleted = list(filter(held.delete, fields))
    if deleted:
        touch_fields(ctx, name, "hdel", deleted)
        forget_if_empty(ctx, name, held)
    return len(deleted)


def _put(ctx: Context, name: bytes, held: HashValue | None, field: bytes, text: bytes) -> None:
    """Set one field, keeping its TTL."""
    if held is None:
        ctx.create(name, HashValue.of((field, text), ctx.config))
    else:
        held.update((field, text), ctx.config, keep_times=True)


@command(
    "HINCRBY",
    key("key", CHANGE),
    value("field"),
    integer("increment"),
    flags=_ADDS,
    group="hash",
    since="2.0.0",
    raw=True,  # three plain words: cheaper than the parser
)
def hincrby(ctx: Context, words: list[bytes]) -> int:
    """Increments the integer value of a hash field by a number, starting at 0 if the field does not exist."""
    _, name, field, word = words
    by = parse_int(word)
    held = find_hash(ctx, name, (field,))
    old = None if held is None else held.get(field)
    total = by
    if old is not None:
        try:
            total += parse_int(old)
        except ReplyError:
            raise ReplyError("ERR hash value is not an integer") from None
    if not INT64_MIN <= total <= INT64_MAX:
        raise ReplyError("ERR increment or decrement would overflow")
    _put(ctx, name, held, field, b"%d" % total)
    touch_fields(ctx, name, "hincrby", (field,))
    return total


@command(
    "HINCRBYFLOAT",
    key("key", CHANGE),
    value("field"),
    double("increment"),
    flags=_ADDS,
    group="hash",
    since="2.6.0",
    raw=True,  # the increment is an 80-bit number
)
def hincrbyfloat(ctx: Context, words: list[bytes]) -> bytes:
    """Increments the floating point value of a hash field by a number, starting at 0 if the field does not exist."""
    _, name, field, by = words
    if parse_long_double(by) is None:
        raise ReplyError("ERR value is NaN or Infinity")
    held = find_hash(ctx, name, (field,))
    old = None if held is None else held.get(field)
    try:
        total = incr_by_float(b"0" if old is None else old, by)
    except NotAFloat:
        raise ReplyError("ERR hash value is not a float") from None
    _put(ctx, name, held, field, total)
    touch_fields(ctx, name, "hincrbyfloat", (field,))
    # Replicate the result, since float arithmetic may differ on a replica. HSET clears the field's TTL, so that is
    # replicated next.
    ctx.replicate(b"HSET", name, field, total)
    at = None if held is None else held.expiry(field)
    if at is not None:
        ctx.replicate(b"HPEXPIREAT", name, b"%d" % at, b"FIELDS", b"1", field)
    return total


# ---- reading fields


@command("HGET", _READ_KEY, value("field"), flags=_READS, group="hash", since="2.0.0")
def hget(ctx: Context, name: bytes, field: bytes) -> bytes | None:
    """Returns the value of a field of a hash."""
    held = read_hash(ctx, name, (field,))
    return None if held is None else held.get(field)


@command(
    "HMGET",
    _READ_KEY,
    value("field", many=True),
    flags=_READS,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields",
)
def hmget(ctx: Context, name: bytes, *fields: bytes) -> list[bytes | None]:
    """Returns the values of several fields of a hash."""
    held = read_hash(ctx, name, fields)
    if held is None:
        return [None] * len(fields)
    return held.get_many(fields)


@command("HEXISTS", key("key", KeyUse.RO), value("field"), flags=_READS, group="hash", since="2.0.0")
def hexists(ctx: Context, name: bytes, field: bytes) -> int:
    """Returns whether a field exists in a hash."""
    held = read_hash(ctx, name, (field,))
    return int(held is not None and field in held)


@command("HSTRLEN", key("key", KeyUse.RO), value("field"), flags=_READS, group="hash", since="3.2.0")
def hstrlen(ctx: Context, name: bytes, field: bytes) -> int:
    """Returns the length in bytes of the value of a hash field."""
    held = read_hash(ctx, name, (field,))
    text = None if held is None else held.get(field)
    return 0 if text is None else len(text)


@command("HLEN", key("key", KeyUse.RO), flags=_READS, group="hash", since="2.0.0")
def hlen(ctx: Context, name: bytes) -> int:
    """Returns the number of fields in a hash. When many expire at once, they are counted until they are deleted."""
    held = peek_hash(ctx, name)
    return 0 if held is None else len(held)


# ---- reading the whole hash


@command(
    "HGETALL",
    _READ_KEY,
    flags=Flags.READONLY,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields of the hash",
    tips=_ANY_ORDER,
)
def hgetall(ctx: Context, name: bytes) -> dict[bytes, bytes]:
    """Returns all fields of a hash with their values."""
    held = read_hash(ctx, name)
    return {} if held is None else held.as_dict()


@command(
    "HKEYS",
    _READ_KEY,
    flags=Flags.READONLY,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields of the hash",
    tips=_ANY_ORDER,
)
def hkeys(ctx: Context, name: bytes) -> list[bytes]:
    """Returns all fields of a hash."""
    held = read_hash(ctx, name)
    return [] if held is None else [field for field, _ in held.items()]


@command(
    "HVALS",
    _READ_KEY,
    flags=Flags.READONLY,
    group="hash",
    since="2.0.0",
    complexity="O(N) for N fields of the hash",
    tips=_ANY_ORDER,
)
def hvals(ctx: Context, name: bytes) -> list[bytes]:
    """Returns all values of a hash."""
    held = read_hash(ctx, name)
    return [] if held is None else [text for _, text in held.items()]


@command(
    "HRANDFIELD",
    _READ_KEY,
    maybe(block("options", integer("count"), maybe(flag("WITHVALUES")))),
    flags=Flags.READONLY,
    group="hash",
    since="6.2.0",
    complexity="O(N) for N fields that are returned",
    tips=("nondeterministic_output",),
    raw=True,  # the count is validated before the number of arguments
)
def hrandfield(ctx: Context, words: list[bytes]) -> Any:
    """Returns distinct random fields of a hash. A negative count allows repeats and returns exactly that many."""
    if len(words) == 2:
        held = peek_hash(ctx, words[1])
        if held is not None and is_due(ctx, held):
            drawn = draw_unexpired(ctx, words[1], held, 1, different=True)
            return drawn[0] if drawn else None
        return None if held is None else held.pick(ctx.rng)
    count = parse_signed_count(words[2])
    with_values = len(words) == 4 and words[3].upper() == b"WITHVALUES"
    if len(words) > 3 and not with_values:
        raise ReplyError("ERR syntax error")
    if with_values and abs(count) > _HALF:
        raise ReplyError("ERR value is out of range")  # the reply length would overflow
    held = peek_hash(ctx, words[1])
    if held is not None and is_many(-count, len(held)):
        held = read_hash(ctx, words[1]) if is_due(ctx, held) else held
        if held is not None:
            whole = held.as_dict()
            return draw_many(ctx, -count, list(whole.items() if with_values else whole), pairs=with_values)
    if held is not None and count < 0 and not ctx.admits(-count):
        return NO_REPLY
    if held is None or not count:
        fields = []
    elif is_due(ctx, held):
        fields = draw_unexpired(ctx, words[1], held, abs(count), different=count > 0)
    elif count < 0:
        fields = [held.pick(ctx.rng) for _ in range(-count)]
    elif count >= len(held):
        fields = list(held.as_dict())
    else:
        fields = held.sample(ctx.rng, count)
    if not with_values or held is None:
        return fields
    return Pairs(list(zip(fields, held.get_many(fields), strict=True)))


@command(
    "HSCAN",
    _READ_KEY,
    value("cursor"),
    maybe(pattern("pattern", token="MATCH")),
    maybe(integer("count", token="COUNT")),
    maybe(flag("NOVALUES")),
    flags=Flags.READONLY,
    group="hash",
    since="2.8.0",
    complexity="O(1) for every call, O(N) for a full iteration over N fields",
    history={"7.4.0": "Added the `NOVALUES` option."},
    tips=("nondeterministic_output",),
    raw=True,  # the cursor is validated before the key, the options after it
)
def hscan(ctx: Context, words: list[bytes]) -> list[Any]:
    """Iterates over the fields of a hash with a cursor."""
    cursor = parse_cursor(words[2])
    held = peek_hash(ctx, words[1])
    if held is None:
        return [b"0", []]
    options = scan_options(words, of_hash=True)
    matches, some_due = options.matches, is_due(ctx, held)

    def select(found: dict[bytes, bytes]) -> Iterator[bytes]:
        for field, text in found.items():
            if (matches is None or matches(field)) and not (some_due and is_due(ctx, held, field)):
                yield field
                if not options.no_values:
                    yield text

    return scan_page(held.scan, cursor, options.count, select)


@digests(HashValue, 4)
def _digest(digest: bytes, held: HashValue) -> bytes:
    for field, text in held.items():
        pair = mix(mix(ZERO, field), text)
        digest = xor(digest, pair if held.expiry(field) is None else xor(pair, b"!!hexpire!!"))
    return digest
