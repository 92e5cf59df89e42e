"""Commands that set, remove and query the expiration of hash fields.

They are replicated with absolute times: HPEXPIREAT, or HDEL if the time is already past. The commands for set
members share the functions that take a ``Wording`` or a ``TimedCollection``.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from ...declaration.flags import READ, Flags, KeyUse
from ...declaration.grammar import Arg, block, flag, integer, key, maybe, one_of, unix_time, value
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.numbers import parse_int
from ...state.context import Context
from ...state.keys.expiration import note_expiry
from ...values.hashes import HashValue
from ...values.timed import LATEST_STORED, TimedCollection, Wording
from .expired_fields import forget_if_empty, touch_fields, unexpired, without_expired
from .field_options import read_fields

#: The latest expiration time that a client may give a field, in Unix milliseconds.
LATEST: Final = (1 << 46) - 1

_NO_FIELD: Final = -2
_NO_TIME: Final = -1
_REFUSED: Final = 0
_DONE: Final = 1
_GONE: Final = 2

#: ``FIELDS numfields field [field ...]``
FIELDS: Final[Arg] = block("fields", integer("numfields"), value("field", many=True), token="FIELDS")
_KEY: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_READ_KEY: Final = key("key", READ)
_CONDITION: Final = maybe(one_of("condition", flag("NX"), flag("XX"), flag("GT"), flag("LT")))
_CONDITIONS: Final = (b"NX", b"XX", b"GT", b"LT")
_WRITES: Final = Flags.WRITE | Flags.FAST
_READS: Final = Flags.READONLY | Flags.FAST
_MOVING: Final = ("nondeterministic_output",)
_N: Final = "O(N) for N fields"


def field_time(ctx: Context, word: bytes, *, seconds: bool, relative: bool) -> int:
    """Parse an expiration argument into Unix milliseconds. Raises ReplyError. Valkey accepts any time, so one from an
    AOF or a primary is stored as far as it can be."""
    number = parse_int(word)
    if number < 0:
        raise ReplyError("ERR invalid expire time, must be >= 0")
    base = ctx.now if relative else 0
    if seconds:
        number *= 1000
    if number > LATEST - base and not ctx.applying_stream:
        raise ReplyError(f"ERR invalid expire time in '{ctx.command.name}' command")
    return min(base + number, LATEST_STORED)


def field_names(ctx: Context, words: list[bytes], at: int, wording: Wording = HashValue.wording) -> list[bytes]:
    """The names in ``FIELDS numfields field [field ...]``, from ``at`` to the end of the request. Raises ReplyError.
    Valkey accepts any word in place of FIELDS, and passes it on."""
    if at >= len(words) or (words[at].upper() != wording.keyword and not ctx.applying_stream):
        raise ReplyError(f"ERR Mandatory argument {wording.noun.upper()} is missing or not at the right position")
    try:
        count = parse_int(words[at + 1]) if at + 1 < len(words) else 0
    except ReplyError:
        count = 0
    if count < 1:
        raise ReplyError(f"ERR Number of {wording.noun} must be a positive integer")
    names = words[at + 2 :]
    if count != len(names):
        raise ReplyError(f"ERR The `num{wording.noun}` parameter must match the number of arguments")
    return names


# ---- setting


@command(
    "HEXPIRE",
    _KEY,
    integer("seconds"),
    _CONDITION,
    FIELDS,
    flags=_WRITES,
    group="hash",
    since="7.4.0",
    complexity=_N,
    raw=True,
)
def hexpire(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time (TTL) of hash fields in seconds."""
    return _expire(ctx, words, seconds=True, relative=True)


@command(
    "HPEXPIRE",
    _KEY,
    integer("milliseconds"),
    _CONDITION,
    FIELDS,
    flags=_WRITES,
    group="hash",
    since="7.4.0",
    complexity=_N,
    raw=True,
)
def hpexpire(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time (TTL) of hash fields in milliseconds."""
    return _expire(ctx, words, seconds=False, relative=True)


@command(
    "HEXPIREAT",
    _KEY,
    unix_time("unix-time-seconds"),
    _CONDITION,
    FIELDS,
    flags=_WRITES,
    group="hash",
    since="7.4.0",
    complexity=_N,
    raw=True,
)
def hexpireat(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time of hash fields to a Unix timestamp in seconds."""
    return _expire(ctx, words, seconds=True, relative=False)


@command(
    "HPEXPIREAT",
    _KEY,
    unix_time("unix-time-milliseconds"),
    _CONDITION,
    FIELDS,
    flags=_WRITES,
    group="hash",
    since="7.4.0",
    complexity=_N,
    raw=True,
)
def hpexpireat(ctx: Context, words: list[bytes]) -> list[int]:
    """Sets the expiration time of hash fields to a Unix timestamp in milliseconds."""
    return _expire(ctx, words, seconds=False, relative=False)


def _expire(ctx: Context, words: list[bytes], *, seconds: bool, relative: bool) -> list[int]:
    name = words[1]
    # Check the type first. Expired fields are deleted only after all arguments are validated.
    held = ctx.lookup_write(name, HashValue)
    at = field_time(ctx, words[2], seconds=seconds, relative=relative)
    fields, condition = fields_and_condition(words[3:], HashValue.wording)
    held = unexpired(ctx, name, held, fields)
    if held is None:
        return [_NO_FIELD] * len(fields)
    return set_times(ctx, name, held, fields, at, condition)


def fields_and_condition(words: list[bytes], wording: Wording) -> tuple[list[bytes], bytes]:
    """Parse the words after the time of HEXPIRE. The condition may be empty. Raises ReplyError."""
    noun = wording.noun
    conditions: set[bytes] = set()

    def take_condition(token: bytes, rest: Iterator[bytes]) -> bool:
        conditions.add(token)
        return token in _CONDITIONS

    def too_short() -> ReplyError:
        return ReplyError(f"ERR {noun.upper()} requires at least num{noun} and one {noun[:-1]} argument")

    bad_count = f"ERR Parameter `num{noun.title()}` should be greater than 0"
    fields = read_fields(words, take_condition, too_short=too_short, bad_count=bad_count, keyword=wording.keyword)
    if len(conditions) > 1:
        raise ReplyError("ERR Multiple condition flags specified")
    return fields, b"".join(conditions)


def set_times(
    ctx: Context,
    name: bytes,
    held: TimedCollection,
    fields: Sequence[bytes],
    at: int,
    condition: bytes = b"",
    *,
    just_set: bool = False,
) -> list[int]:
    """Set the expiration time of fields, and propagate and notify the change.

    Result per field: -2 no such field, 0 condition (NX, XX, GT, LT) not met, 1 set, 2 deleted because the time is past.
    ``just_set``: HSETEX sets a repeated field each time, so it is also reported as deleted each time.
    """
    held.make_room_for_times()  # as in Redis, whether a field gets one or not
    past = ctx.passed(at)
    answers: list[int] = []
    for field in fields:
        if field not in held:
            answers.append(_GONE if just_set else _NO_FIELD)
        elif not _allowed(condition, held.expiry(field), at):
            answers.append(_REFUSED)
        elif past:
            held.delete(field)
            answers.append(_GONE)
        else:
            held.expire_at(field, at)
            answers.append(_DONE)
    timed = [field for field, answer in zip(fields, answers, strict=True) if answer == _DONE]
    gone = [field for field, answer in zip(fields, answers, strict=True) if answer == _GONE]
    wording = held.wording
    if timed:
        note_expiry(ctx.db, name, held)
        touch_fields(ctx, name, f"{wording.prefix}expire", timed)
        ctx.replicate(
            wording.prefix.upper().encode() + b"PEXPIREAT",
            name,
            b"%d" % at,
            wording.keyword,
            b"%d" % len(timed),
            *timed,
        )
    if gone:
        touch_fields(ctx, name, wording.removal, gone)
        ctx.replicate(wording.removal.upper().encode(), name, *gone)
        forget_if_empty(ctx, name, held)
    return answers


def _allowed(condition: bytes, old: int | None, new: int) -> bool:
    if condition == b"NX":
        return old is None
    if condition == b"XX":
        return old is not None
    if condition == b"GT":
        return old is not None and new > old  # no TTL counts as infinite
    if condition == b"LT":
        return old is None or new < old
    return True


@command("HPERSIST", _KEY, FIELDS, flags=_WRITES, group="hash", since="7.4.0", complexity=_N, raw=True)
def hpersist(ctx: Context, words: list[bytes]) -> list[int]:
    """Removes the expiration time of hash fields."""
    name = words[1]
    held = ctx.lookup_write(name, HashValue)
    fields = field_names(ctx, words, 2)
    held = unexpired(ctx, name, held, fields)
    if held is None:
        return [_NO_FIELD] * len(fields)
    answers: list[int] = []
    for field in fields:
        if field not in held:
            answers.append(_NO_FIELD)
        else:
            answers.append(_DONE if held.persist(field) else _NO_TIME)
    changed = [field for field, answer in zip(fields, answers, strict=True) if answer == _DONE]
    if changed:
        touch_fields(ctx, name, "hpersist", changed)
    return answers


# ---- introspection


@command("HTTL", _READ_KEY, FIELDS, flags=_READS, group="hash", since="7.4.0", complexity=_N, tips=_MOVING, raw=True)
def httl(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the remaining time to live of hash fields in seconds: -1 never, -2 no such field."""
    return [at if at < 0 else (at + 999 - ctx.now) // 1000 for at in _times(ctx, words)]


@command("HPTTL", _READ_KEY, FIELDS, flags=_READS, group="hash", since="7.4.0", complexity=_N, tips=_MOVING, raw=True)
def hpttl(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the remaining time to live of hash fields in milliseconds: -1 never, -2 no such field."""
    return [at if at < 0 else at - ctx.now for at in _times(ctx, words)]


@command("HEXPIRETIME", _READ_KEY, FIELDS, flags=_READS, group="hash", since="7.4.0", complexity=_N, raw=True)
def hexpiretime(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the expiration time of hash fields as Unix timestamps in seconds: -1 never, -2 no such field."""
    return [at if at < 0 else (at + 999) // 1000 for at in _times(ctx, words)]


@command("HPEXPIRETIME", _READ_KEY, FIELDS, flags=_READS, group="hash", since="7.4.0", complexity=_N, raw=True)
def hpexpiretime(ctx: Context, words: list[bytes]) -> list[int]:
    """Returns the expiration time of hash fields as Unix timestamps in milliseconds: -1 never, -2 no such field."""
    return _times(ctx, words)


def _times(ctx: Context, words: list[bytes]) -> list[int]:
    """Unix milliseconds, or -1 or -2, of the fields of a request."""
    name = words[1]
    held = ctx.read(name, HashValue)
    fields = field_names(ctx, words, 2)
    if held is not None:
        held = without_expired(ctx, name, held, fields)
    if held is None:
        return [_NO_FIELD] * len(fields)
    answers: list[int] = []
    for field in fields:
        if field not in held:
            answers.append(_NO_FIELD)
        else:
            at = held.expiry(field)
            answers.append(_NO_TIME if at is None else at)
    return answers
