"""Idempotent producers: XADD's IDMP and IDMPAUTO, XCFGSET and XIDMPRECORD."""

from typing import Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import block, integer, key, maybe, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import parse_int
from ...resp.replies import OK, Simple
from ...state.context import Context
from ...values.streams import StreamValue
from ...values.streams.producers import MAX_DURATION, MAX_SIZE, Producers
from .ids import count_changes, find_stream, parse_id

#: Grammar of XADD's option.
IDMP: Final = maybe(
    one_of("idmp", value("pid", token="IDMPAUTO"), block("idmp", value("pid"), value("iid"), token="IDMP"))
)
_KEY: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_LIMITS: Final = {b"IDMP-DURATION": (MAX_DURATION, "seconds"), b"IDMP-MAXSIZE": (MAX_SIZE, "entries")}


def current_producers(ctx: Context, held: StreamValue) -> Producers:
    """The stream's producers without expired IDs; an empty stand-in with the configured limits if it has none."""
    config = ctx.config
    producers = held.producers or Producers(config.stream_idmp_duration, config.stream_idmp_maxsize)
    producers.expire(ctx.now)
    return producers


def own_producers(ctx: Context, name: bytes, held: StreamValue) -> Producers:
    """The stream's producers, to be changed. From the first call on it no longer follows ``stream-idmp-*``."""
    producers = current_producers(ctx, held)
    if held.producers is None:
        held.producers = producers
        ctx.db.note_extended(name)
    return producers


def _existing(ctx: Context, name: bytes) -> StreamValue:
    held = find_stream(ctx, name)
    if held is None:
        raise ReplyError("ERR no such key")
    return held


@command(
    "XCFGSET",
    _KEY,
    maybe(integer("idmp-duration", token="IDMP-DURATION")),
    maybe(integer("idmp-maxsize", token="IDMP-MAXSIZE")),
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="8.6.0",
    raw=True,  # the key is checked before the options
)
def xcfgset(ctx: Context, words: list[bytes]) -> Simple:
    """Sets for how many seconds a stream tracks idempotent IDs, and how many per producer. A change clears them."""
    held = _existing(ctx, words[1])
    given = _read_limits(words)
    old = current_producers(ctx, held)
    limits = given.get(b"IDMP-DURATION", old.duration), given.get(b"IDMP-MAXSIZE", old.maxsize)
    if limits != (old.duration, old.maxsize):
        own_producers(ctx, words[1], held).configure(*limits)
        count_changes(ctx, words[1])
    return OK


def _read_limits(words: list[bytes]) -> dict[bytes, int]:
    given: dict[bytes, int] = {}
    for at in range(2, len(words), 2):
        token = words[at].upper()
        if token not in _LIMITS or at + 1 == len(words):
            raise SyntaxFault
        if token in given:
            raise ReplyError(f"ERR {token.decode()} specified multiple times")
        most, unit = _LIMITS[token]
        given[token] = parse_int(words[at + 1])
        if not 1 <= given[token] <= most:
            raise ReplyError(f"ERR {token.decode()} must be between 1 and {most} {unit}")
    if not given:
        raise ReplyError("ERR At least one parameter must be specified")
    return given


@command(
    "XIDMPRECORD",
    _KEY,
    value("pid"),
    value("iid"),
    value("stream-id"),
    flags=Flags.WRITE | Flags.DENYOOM | Flags.FAST,
    group="stream",
    since="8.6.2",
)
def xidmprecord(ctx: Context, name: bytes, producer: bytes, iid: bytes, word: bytes) -> Simple:
    """Assigns a producer's idempotent ID to an existing entry. An internal command, used by AOF rewrites."""
    id = parse_id(word)
    if not producer or not iid:
        raise ReplyError(f"ERR {'idempotent' if producer else 'producer'} ID must be non-empty")
    held = _existing(ctx, name)
    known = current_producers(ctx, held).find(producer, iid)
    if not ctx.applying_stream:  # an AOF also tracks IDs of entries that were deleted since
        if not held.look_up((id,)):
            raise ReplyError("ERR No such message in stream")
        if known not in (None, id):
            raise ReplyError("ERR IID already exists for this producer with a different stream ID")
    if known != id:
        own_producers(ctx, name, held).record(producer, iid, id)
        count_changes(ctx, name)
    return OK
