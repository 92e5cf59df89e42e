"""XREADGROUP's CLAIM: entries that were delivered long ago and never acknowledged come before new ones."""

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import Any, Final

from ...errors import NotAnInteger, ReplyError
from ...resp.numbers import parse_int
from ...state.context import Context
from ...values.streams import StreamValue
from ...values.streams.groups import Consumer, Group
from ...values.streams.ids import format_id
from .claims import replicate_claim
from .reply_limit import Entry, ReplyLimit

#: The most entries that are looked up at once.
_PORTION: Final = 128
#: Minimum interval at which a blocked reader checks for idle entries, in milliseconds.
_MIN_RECHECK_MS: Final = 10


def parse_least_idle(word: bytes) -> int:
    """How long an entry must have been pending. Raises ReplyError."""
    try:
        least_idle = parse_int(word)
    except NotAnInteger:
        raise ReplyError("ERR min-idle-time is not an integer or out of range") from None
    if least_idle < 0:
        raise ReplyError("ERR min-idle-time must be a positive integer")
    return least_idle


def claim_idle(
    ctx: Context,
    name: bytes,
    group_name: bytes,
    held: StreamValue,
    consumer: Consumer,
    least_idle: int,
    count: int | None,
    limit: ReplyLimit,
) -> list[Any]:
    """Claim released entries, then those that have been idle long enough, oldest first. Returns them with their idle
    times and previous delivery counts. Deleted entries are skipped.
    """
    group = held.groups[group_name]
    claimed: list[Any] = []
    taken: list[int] = []
    for id, entry in list(limit.take(_claimable(held, group, ctx.now - least_idle, taken), count)):
        delivery = group.pending[id]
        shown = format_id(id)
        claimed.append([shown, entry, ctx.now - delivery.time, delivery.count])
        group.redeliver(id, delivery, ctx.now)
        delivery.count_again()
        group.move(id, delivery, consumer)
        consumer.active = ctx.now
        replicate_claim(ctx, name, group_name, group, shown, delivery)
    group.put_back(taken)
    ctx.dirty += len(claimed)
    return claimed


def _claimable(held: StreamValue, group: Group, before: int, taken: list[int]) -> Iterator[Entry]:
    """The entries in the order in which they are claimed. The ids that must be put back are added to ``taken``."""
    for entries in _existing(held, group.released):
        yield from entries
    for entries in _existing(held, group.take_idle(before)):
        taken += (id for id, _ in entries)
        yield from entries


def _existing(held: StreamValue, ids: Iterable[int]) -> Iterator[list[Entry]]:
    """The entries that are still in the stream, in growing portions."""
    rest, size = iter(ids), 1
    while portion := list(islice(rest, size)):
        entries = held.look_up(portion)
        yield [(id, entries[id]) for id in portion if id in entries]
        size = min(2 * size, _PORTION)


def next_look(groups: list[Group], least_idle: int, now: int) -> int:
    """When a blocked reader should next check for claimable entries. An entry delivered from now on cannot be claimed
    before ``least_idle`` has passed.
    """
    since = min(now, *(group.idle_from(now) for group in groups))
    return max(since + least_idle, now + _MIN_RECHECK_MS)
