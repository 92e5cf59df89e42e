"""XNACK: consumers return pending entries to their group."""

from typing import Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import flag, integer, key, maybe, one_of, value
from ...declaration.spec import command
from ...errors import ReplyError
from ...resp.numbers import parse_int, parse_int_or
from ...state.context import Context
from ...utf8 import to_text
from ...values.streams.groups import MAX_DELIVERIES
from ...values.streams.producers import DEFAULT_LIMITS
from .deleting import IDS
from .idempotence import own_producers
from .ids import count_changes, group_of, parse_id

#: What each mode adds to the delivery count.
_MODES: Final = {b"SILENT": -1, b"FAIL": 0, b"FATAL": MAX_DELIVERIES}


@command(
    "XNACK",
    key("key", KeyUse.RW | KeyUse.UPDATE),
    value("group"),
    one_of("mode", *(flag(mode.decode()) for mode in _MODES)),
    IDS,
    maybe(integer("count", token="RETRYCOUNT")),
    maybe(flag("FORCE")),
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="8.8.0",
    complexity="O(log N) for each ID, with N pending entries",
    raw=True,  # options may come before or after the IDs
)
def xnack(ctx: Context, words: list[bytes]) -> int:
    """Releases pending entries, so that any consumer can claim them at once, and returns how many. SILENT undoes the
    last delivery's count, FAIL keeps it, FATAL sets it to the maximum."""
    name = words[1]
    held, group = group_of(ctx, name, words[2], writes=True)
    step = _MODES.get(words[3].upper())
    if step is None:
        raise ReplyError("ERR mode must be SILENT, FAIL, or FATAL")
    ids, retries, force = _read_options(words)
    forced = held.look_up(ids) if force else ()
    released = 0
    for id in ids:
        delivery = group.pending.get(id)
        if delivery is not None or id in forced:
            count = step if delivery is None else delivery.count + step
            group.release(id, min(max(count, 0), MAX_DELIVERIES) if retries is None else retries)
            released += 1
    if released:
        count_changes(ctx, name, released)
        ctx.db.note_extended(name)
        if (ctx.config.stream_idmp_duration, ctx.config.stream_idmp_maxsize) != DEFAULT_LIMITS:
            own_producers(ctx, name, held)  # the RDB type that has released entries also stores these limits
        ctx.observers.awaken(ctx.db, name)
    return released


def _read_options(words: list[bytes]) -> tuple[list[int], int | None, bool]:
    """The IDs, RETRYCOUNT and FORCE. Raises ReplyError."""
    ids: list[bytes] = []
    retries: int | None = None
    force = False
    at, end = 4, len(words)
    while at < end:
        token = words[at].upper()
        if token == b"FORCE":
            force = True
            at += 1
        elif token == b"IDS" and at + 1 < end:
            count = parse_int_or(words[at + 1], "ERR numids must be a positive integer", 1)
            at += 2 + count
            if at > end:
                raise ReplyError("ERR number of IDs doesn't match numids")
            ids = words[at - count : at]
        elif token == b"RETRYCOUNT" and at + 1 < end:
            retries = parse_int(words[at + 1])
            if retries < 0:
                raise ReplyError("ERR Invalid RETRYCOUNT value, must be >= 0")
            at += 2
        else:
            raise ReplyError(f"ERR Unrecognized XNACK option '{to_text(words[at])}'")
    if not ids:
        raise ReplyError("ERR syntax error, expected IDS keyword")
    return [parse_id(word) for word in ids], retries, force
