"""XCLAIM and XAUTOCLAIM, and how claims are replicated."""

from itertools import islice
from typing import Any, Final

from ...declaration.flags import Flags, KeyUse
from ...declaration.grammar import flag, integer, key, maybe, unix_time, value
from ...declaration.spec import command
from ...errors import ReplyError, SyntaxFault
from ...resp.numbers import parse_int_or
from ...state.context import Context
from ...utf8 import to_text
from ...values.streams.groups import NO_CONSUMER, Consumer, Delivery, Group
from ...values.streams.ids import format_id
from .ids import group_of, notice, parse_id, parse_start, propagate_only

_UPDATE: Final = key("key", KeyUse.RW | KeyUse.UPDATE)
_DELETE: Final = key("key", KeyUse.RW | KeyUse.DELETE)

#: XAUTOCLAIM looks at this many pending entries for each that it may claim.
_ATTEMPTS: Final = 10
_CLAIMS_MAX: Final = (2**63 - 1) // 16
_CLAIMS: Final = 100
#: Entries that XAUTOCLAIM looks up at once.
_PORTION: Final = 128


def consumer_of(ctx: Context, name: bytes, group_name: bytes, group: Group, consumer_name: bytes) -> Consumer:
    """Get or create the consumer, and update its seen time. Under LRM that counts as a write, as in Redis."""
    consumer = group.consumers.get(consumer_name)
    if consumer is None:
        consumer = group.add_consumer(consumer_name, ctx.now)
        notice(ctx, name, "xgroup-createconsumer")
        ctx.replicate(b"XGROUP", b"CREATECONSUMER", name, group_name, consumer_name)
    consumer.seen = ctx.now
    ctx.db.stamp_write(name)
    return consumer


def claim_words(name: bytes, group_name: bytes, group: Group, id: bytes, delivery: Delivery) -> list[bytes]:
    """An idempotent request that reproduces the state of a pending entry."""
    return [
        b"XCLAIM",
        name,
        group_name,
        delivery.owner.name,
        b"0",
        id,
        b"TIME",
        b"%d" % delivery.time,
        b"RETRYCOUNT",
        b"%d" % delivery.count,
        b"FORCE",
        b"JUSTID",
        b"LASTID",
        format_id(group.last_id),
    ]


def position_words(name: bytes, group_name: bytes, group: Group) -> list[bytes]:
    """The request that reproduces a group's read position."""
    position = (format_id(group.last_id), b"ENTRIESREAD", b"%d" % group.entries_read)
    return [b"XGROUP", b"SETID", name, group_name, *position]


def replicate_claim(ctx: Context, name: bytes, group_name: bytes, group: Group, id: bytes, delivery: Delivery) -> None:
    """Propagate the state of a pending entry."""
    if delivery.owner is NO_CONSUMER:  # a released entry that was deleted from the stream
        ctx.replicate(b"XACK", name, group_name, id)
        replicate_position(ctx, name, group_name, group)
    else:
        ctx.replicate(*claim_words(name, group_name, group, id, delivery))


def replicate_position(ctx: Context, name: bytes, group_name: bytes, group: Group) -> None:
    """Propagate a group's read position."""
    ctx.replicate(*position_words(name, group_name, group))


# ---- XCLAIM


class _ClaimOptions:
    """The options after XCLAIM's IDs."""

    __slots__ = ("count", "force", "just_ids", "last_id", "time")

    def __init__(self, ctx: Context, words: list[bytes], at: int) -> None:
        self.time: int = -1
        self.count: int | None = None
        self.force = self.just_ids = False
        self.last_id = 0
        now = ctx.now
        end = len(words)
        while at < end:
            token = words[at].upper()
            if token == b"FORCE":
                self.force = True
            elif token == b"JUSTID":
                self.just_ids = True
            elif at + 1 == end or token not in (b"IDLE", b"TIME", b"RETRYCOUNT", b"LASTID"):
                shown = to_text(words[at])
                raise ReplyError(f"ERR Unrecognized XCLAIM option '{shown}'")
            else:
                at += 1
                self._take(token, words[at], now)
            at += 1
        # Not an error: the client's clock may be ahead of ours. A primary's time is kept as it is.
        if self.time < 0 or (self.time > now and not ctx.applying_stream):
            self.time = now

    def _take(self, token: bytes, word: bytes, now: int) -> None:
        if token == b"LASTID":
            self.last_id = parse_id(word)
            return
        number = parse_int_or(word, f"ERR Invalid {token.decode()} option argument for XCLAIM")
        if token == b"IDLE":
            self.time = now - number
        elif token == b"TIME":
            self.time = number
        else:
            self.count = number if number >= 0 else None


@command(
    "XCLAIM",
    _UPDATE,
    value("group"),
    value("consumer"),
    value("min-idle-time"),
    value("id", many=True),
    maybe(integer("ms", token="IDLE")),
    maybe(unix_time("unix-time-milliseconds", token="TIME")),
    maybe(integer("count", token="RETRYCOUNT")),
    maybe(flag("FORCE")),
    maybe(flag("JUSTID")),
    maybe(value("id", token="LASTID")),
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="5.0.0",
    complexity="O(log N) for N pending entries in the group",
    tips=("nondeterministic_output",),
    raw=True,  # the first argument that is not an ID starts the options
)
def xclaim(ctx: Context, words: list[bytes]) -> list[Any]:
    """Transfers the ownership of pending entries to a consumer, if they have been idle for long enough; returns the
    claimed entries.
    """
    name, group_name = words[1], words[2]
    held, group = group_of(ctx, name, group_name)
    least_idle = max(0, parse_int_or(words[4], "ERR Invalid min-idle-time argument for XCLAIM"))
    ids: list[int] = []
    for word in words[5:]:
        try:
            ids.append(parse_id(word))
        except ReplyError:
            break  # the options start here
    options = _ClaimOptions(ctx, words, 5 + len(ids))
    propagate_only(ctx)
    moved = options.last_id > group.last_id
    if moved:
        group.last_id = options.last_id
    consumer = consumer_of(ctx, name, group_name, group, words[3])
    entries = held.look_up(ids)
    claimed: list[Any] = []
    for id, word in zip(ids, words[5:], strict=False):
        delivery = group.pending.get(id)
        entry = entries.get(id)
        if entry is None:
            if delivery is None:
                continue
            group.forget(id)  # the entry was deleted from the stream
        elif delivery is None and not options.force:
            continue
        else:
            if delivery is None:
                delivery = group.deliver(id, consumer, options.time, 1)
            elif not delivery.is_idle(least_idle, ctx.now):
                continue
            _transfer(ctx, group, id, delivery, consumer, options)
            claimed.append(format_id(id) if options.just_ids else [format_id(id), entry])
        replicate_claim(ctx, name, group_name, group, word, delivery)
        moved = False  # each propagated claim includes the last ID
        ctx.dirty += 1
    if moved:
        replicate_position(ctx, name, group_name, group)
        ctx.dirty += 1
    return claimed


def _transfer(
    ctx: Context, group: Group, id: int, delivery: Delivery, consumer: Consumer, options: _ClaimOptions
) -> None:
    group.redeliver(id, delivery, options.time)
    if options.count is not None:
        delivery.count = options.count
    elif not options.just_ids:
        delivery.count_again()
    group.move(id, delivery, consumer)
    consumer.active = ctx.now


# ---- XAUTOCLAIM


@command(
    "XAUTOCLAIM",
    _DELETE,
    value("group"),
    value("consumer"),
    value("min-idle-time"),
    value("start"),
    maybe(integer("count", token="COUNT")),
    maybe(flag("JUSTID")),
    flags=Flags.WRITE | Flags.FAST,
    group="stream",
    since="6.2.0",
    complexity="O(1) if COUNT is small.",
    history={"7.0.0": "The reply also lists the deleted entries that were removed from the PEL."},
    tips=("nondeterministic_output",),
    raw=True,  # arguments are validated in order, before the key is looked up
)
def xautoclaim(ctx: Context, words: list[bytes]) -> list[Any]:
    """Scans the pending entries from a start ID and transfers a batch of those that have been idle for long enough to a
    consumer.
    """
    least_idle = max(0, parse_int_or(words[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM"))
    start = parse_start(words[5])
    count, just_ids = _read_autoclaim(words)
    name, group_name = words[1], words[2]
    held, group = group_of(ctx, name, group_name)
    propagate_only(ctx)
    consumer = consumer_of(ctx, name, group_name, group, words[3])
    claimed: list[Any] = []
    deleted: list[bytes] = []
    left = count
    attempts = count * _ATTEMPTS
    # Claiming and removing entries modifies the PEL, so iterate in batches.
    while left and attempts:
        portion = list(islice(group.pending_ids(start), min(_PORTION, attempts)))
        if not portion:
            break
        entries = held.look_up(portion)
        for id in portion:
            attempts -= 1
            start = id + 1
            delivery = group.pending[id]
            entry = entries.get(id)
            if entry is None:
                replicate_claim(ctx, name, group_name, group, format_id(id), delivery)
                group.forget(id)
                deleted.append(format_id(id))
            elif not delivery.is_idle(least_idle, ctx.now):
                continue
            else:
                delivery.time = ctx.now
                if not just_ids:
                    delivery.count_again()
                group.move(id, delivery, consumer)
                consumer.active = ctx.now
                claimed.append(format_id(id) if just_ids else [format_id(id), entry])
                replicate_claim(ctx, name, group_name, group, format_id(id), delivery)
            left -= 1
            if not left:
                break
    ctx.dirty += len(claimed) + len(deleted)
    return [format_id(next(group.pending_ids(start), 0)), claimed, deleted]


def _read_autoclaim(words: list[bytes]) -> tuple[int, bool]:
    """COUNT and JUSTID. Raises ReplyError."""
    count = _CLAIMS
    just_ids = False
    at, end = 6, len(words)
    while at < end:
        token = words[at].upper()
        if token == b"COUNT" and at + 1 < end:
            count = parse_int_or(words[at + 1], "ERR COUNT must be > 0")
            if not 1 <= count <= _CLAIMS_MAX:
                raise ReplyError("ERR COUNT must be > 0")
            at += 2
        elif token == b"JUSTID":
            just_ids = True
            at += 1
        else:
            raise SyntaxFault
    return count, just_ids
