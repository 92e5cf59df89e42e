"""Consumer groups and their pending entries.

A group holds each pending entry once, under its id, with its owner; a consumer holds only the ids of its own, in order.
An entry that XNACK has released stays pending and is owned by ``NO_CONSUMER``.
"""

from collections import OrderedDict
from collections.abc import Iterable, Iterator
from heapq import heapify, heappop, heappush
from typing import Final

from sortedcontainers import SortedList

from ...extensions import SharedField
from .ids import MAX_ID

#: The value of ``entries_read`` when it is unknown.
UNKNOWN: Final = -1
#: Delivery counts stop here; XNACK FATAL sets this count.
MAX_DELIVERIES: Final = 2**63 - 1

#: Estimated bytes: a group or a consumer with no entries, and a pending entry.
GROUP_OVERHEAD: Final = 700
CONSUMER_OVERHEAD: Final = 500
PENDING_OVERHEAD: Final = 240
#: Pending entries freed per step.
_PORTION: Final = 512
_ID_BITS: Final = MAX_ID.bit_length()
#: Estimated bytes of an item of the index by time, and how many outdated ones it may always keep.
_INDEXED_OVERHEAD: Final = 64
_OUTDATED_KEPT: Final = 64


class Consumer:
    """A reader of a group. Times are Unix milliseconds."""

    __slots__ = ("active", "ids", "name", "seen")

    def __init__(self, name: bytes, seen: int) -> None:
        self.name: SharedField[bytes] = name
        self.seen: SharedField[int] = seen  #: time of its last request
        self.active: SharedField[int | None] = None  #: when it last got an entry
        self.ids: SharedField[SortedList[int]] = SortedList()  #: of its pending entries


#: The owner of released entries. Its ``ids`` stay empty: see ``Group.released``.
NO_CONSUMER: Final = Consumer(b"", 0)


class Delivery:
    """A pending entry: its owner, last delivery time (Unix milliseconds) and delivery count."""

    __slots__ = ("count", "owner", "time")

    def __init__(self, owner: Consumer, time: int, count: int) -> None:
        self.owner: SharedField[Consumer] = owner
        self.time: SharedField[int] = time
        self.count: SharedField[int] = count

    def count_again(self) -> None:
        """Count one more delivery."""
        if self.count < MAX_DELIVERIES:
            self.count += 1

    def is_idle(self, least_idle: int, now: int) -> bool:
        """Whether it has been pending for this many milliseconds. A released entry always has."""
        return not least_idle or now - self.time >= least_idle or self.owner is NO_CONSUMER


class GroupsTotal:
    """The bytes of all groups of one stream. They share this object, and each adds its own changes."""

    __slots__ = ("bytes",)

    def __init__(self, size: int) -> None:
        self.bytes: SharedField[int] = size


class Group:
    """A consumer group. ``entries_read`` is UNKNOWN or a count."""

    __slots__ = (
        "by_time",
        "consumers",
        "counted",
        "entries_read",
        "ids",
        "last_id",
        "name_bytes",
        "pending",
        "released",
        "total",
    )

    def __init__(self, last_id: int, entries_read: int = UNKNOWN) -> None:
        self.last_id: SharedField[int] = last_id  #: delivered last
        self.entries_read: SharedField[int] = entries_read
        self.consumers: SharedField[dict[bytes, Consumer]] = {}
        self.name_bytes = 0  #: of all consumers
        self.pending: SharedField[dict[int, Delivery]] = {}
        self.ids: SharedField[SortedList[int]] = SortedList()  #: of the pending entries
        #: A heap of ``time << _ID_BITS | id``, built by the first CLAIM. Each owned entry has an item with its
        #: delivery time or an earlier one. Outdated items are corrected or dropped when they reach the top.
        self.by_time: SharedField[list[int] | None] = None
        #: pending entries without an owner, in order of release
        self.released: SharedField[OrderedDict[int, None]] = OrderedDict()
        self.counted: SharedField[int] = GROUP_OVERHEAD  #: this group's part of ``total``
        self.total: SharedField[GroupsTotal] = GroupsTotal(self.counted)

    def _recount(self) -> None:
        """Call this after a change of anything that ``memory`` counts."""
        size = self.memory()
        self.total.bytes += size - self.counted
        self.counted = size

    # ---- consumers

    def add_consumer(self, name: bytes, now: int) -> Consumer:
        """A new consumer; there must be none of this name."""
        assert name not in self.consumers
        consumer = self.consumers[name] = Consumer(name, now)
        self.name_bytes += len(name)
        self._recount()
        return consumer

    def remove_consumer(self, name: bytes) -> int | None:
        """Remove a consumer and its pending entries. Returns their number, or None if there is no such consumer."""
        consumer = self.consumers.pop(name, None)
        if consumer is None:
            return None
        self.name_bytes -= len(name)
        for id in consumer.ids:
            del self.pending[id]
            self.ids.remove(id)
        self._recount()
        return len(consumer.ids)

    def sorted_consumers(self) -> list[Consumer]:
        """All consumers by name, as Redis lists them."""
        return [self.consumers[name] for name in sorted(self.consumers)]

    # ---- pending entries

    def deliver(self, id: int, consumer: Consumer, time: int, count: int = 1) -> Delivery:
        """Make an entry pending for a consumer, replacing any previous owner."""
        delivery = self.pending.get(id)
        if delivery is None:
            delivery = self.pending[id] = Delivery(consumer, time, count)
            self._index(id, time)
            self.ids.add(id)
            consumer.ids.add(id)
            self._recount()
            return delivery
        self.move(id, delivery, consumer)
        self.redeliver(id, delivery, time)
        delivery.count = count
        return delivery

    def deliver_loaded(self, consumer: Consumer, entries: dict[int, tuple[int, int]]) -> None:
        """``deliver`` for many entries, each with its time and count. None of them may be pending yet."""
        self.pending |= {id: Delivery(consumer, time, count) for id, (time, count) in entries.items()}
        self.by_time = None
        self.ids.update(entries)
        consumer.ids.update(entries)
        self._recount()

    def redeliver(self, id: int, delivery: Delivery, time: int) -> None:
        """Set a pending entry's last delivery time."""
        if time < delivery.time:
            self._index(id, time)
        delivery.time = time

    def release(self, id: int, count: int) -> None:
        """Make an entry pending without an owner, after those that were released before."""
        delivery = self.pending.get(id)
        if delivery is None:
            self.ids.add(id)
        else:
            self._disown(id, delivery)
        self.pending[id] = Delivery(NO_CONSUMER, 0, count)
        self.released[id] = None
        self._recount()

    def _disown(self, id: int, delivery: Delivery) -> None:
        if delivery.owner is NO_CONSUMER:
            del self.released[id]
        else:
            delivery.owner.ids.remove(id)

    def move(self, id: int, delivery: Delivery, consumer: Consumer) -> None:
        """Transfer a pending entry to another consumer."""
        if delivery.owner is not consumer:
            if delivery.owner is NO_CONSUMER:
                self._index(id, delivery.time)
            self._disown(id, delivery)
            delivery.owner = consumer
            consumer.ids.add(id)

    def forget(self, id: int) -> bool:
        """Acknowledge an entry. False if it is not pending."""
        delivery = self.pending.pop(id, None)
        if delivery is None:
            return False
        self.ids.remove(id)
        self._disown(id, delivery)
        self._recount()
        return True

    def pending_ids(self, start: int = 0, end: int = MAX_ID, consumer: Consumer | None = None) -> Iterator[int]:
        """The ids of pending entries in order. The group must not change during iteration."""
        ids = self.ids if consumer is None else consumer.ids
        walk: Iterator[int] = ids.irange(start, end)
        return walk

    # ---- pending entries by delivery time

    def _index(self, id: int, time: int) -> None:
        if self.by_time is not None:
            heappush(self.by_time, time << _ID_BITS | id)
            self._drop_outdated_index()
            self._recount()

    def _drop_outdated_index(self) -> None:
        if self.by_time is not None and len(self.by_time) > 2 * len(self.pending) + _OUTDATED_KEPT:
            self.by_time = None
            self._recount()

    def take_idle(self, before: int) -> Iterator[int]:
        """The ids of the owned entries that were delivered at this time or earlier, the longest idle first. They leave
        the index; ``put_back`` those that may be claimed again."""
        self._drop_outdated_index()
        pending, heap = self.pending, self.by_time
        if heap is None:
            heap = self.by_time = [delivery.time << _ID_BITS | id for id, delivery in pending.items()]
            heapify(heap)
        taken: set[int] = set()
        while heap and heap[0] >> _ID_BITS <= before:
            item = heappop(heap)
            id = item & MAX_ID
            delivery = pending.get(id)
            if delivery is None or delivery.owner is NO_CONSUMER or id in taken:
                continue
            if delivery.time == item >> _ID_BITS:
                taken.add(id)
                self._recount()
                yield id
            else:
                heappush(heap, delivery.time << _ID_BITS | id)
        self._recount()

    def put_back(self, ids: Iterable[int]) -> None:
        """Index entries again after ``take_idle``."""
        for id in ids:
            self._index(id, self.pending[id].time)

    def has_nothing_idle(self, before: int) -> bool:
        """Whether the index shows at once that no entry is released or was delivered at this time or earlier."""
        self._drop_outdated_index()
        return self.by_time is not None and not self.released and self.idle_from(before + 1) > before

    def idle_from(self, now: int) -> int:
        """A time before which no claimable entry was delivered."""
        if self.by_time is None:
            return 0
        return self.by_time[0] >> _ID_BITS if self.by_time else now

    # ---- more

    def copy(self) -> Group:
        """An independent copy."""
        made = Group(self.last_id, self.entries_read)
        for name, consumer in self.consumers.items():
            twin = made.add_consumer(name, consumer.seen)
            twin.active = consumer.active
            twin.ids = SortedList(consumer.ids)
        for id, delivery in self.pending.items():
            owner = NO_CONSUMER if delivery.owner is NO_CONSUMER else made.consumers[delivery.owner.name]
            made.pending[id] = Delivery(owner, delivery.time, delivery.count)
        made.released = self.released.copy()
        made.ids = SortedList(self.ids)
        made._recount()
        return made

    def take_apart(self) -> Iterator[object]:
        """Free the group incrementally, one batch per iteration. It must not be used afterwards."""
        while self.by_time:
            del self.by_time[-_PORTION:]
            yield None
        for pending in (self.pending, self.released):
            while pending:
                for _ in range(min(_PORTION, len(pending))):
                    pending.popitem()
                yield None
        for ids in (self.ids, *(consumer.ids for consumer in self.consumers.values())):
            # The public API would need a full iteration. Each sublist's maximum is referenced twice.
            parts, greatest = ids._lists, ids._maxes
            while parts:
                yield parts.pop(), greatest.pop()

    def memory(self) -> int:
        """An estimate of the bytes held."""
        pending = PENDING_OVERHEAD * len(self.pending) + _INDEXED_OVERHEAD * len(self.by_time or ())
        return GROUP_OVERHEAD + CONSUMER_OVERHEAD * len(self.consumers) + self.name_bytes + pending

    def check(self) -> None:
        """Assert the invariants."""
        assert self.counted == self.memory()
        assert list(self.ids) == sorted(self.pending)
        owned = {id: consumer for consumer in self.consumers.values() for id in consumer.ids}
        assert len(owned) == sum(len(consumer.ids) for consumer in self.consumers.values())
        owned = dict.fromkeys(self.released, NO_CONSUMER) | owned
        assert owned == {id: delivery.owner for id, delivery in self.pending.items()}
