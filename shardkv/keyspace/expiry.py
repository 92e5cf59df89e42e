"""The active expire cycle: deletes expired keys that no client asks for.

Redis samples keys at random. This cycle walks the slots that have keys with an expiry, and can stop between them. A
walk that finds nothing learns the earliest expiry, and the next one waits for that unless the database changes.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from ..values.timed import TimedCollection
from .database import Database
from .slots import SLOT_COUNT, key_slot
from .table import KeyTable

#: The time budget is checked after this many slots, or expired keys.
SLOTS_PER_CHECK: Final = 64
KEYS_PER_CHECK: Final = 128
#: A database is walked at least this often, in case an expiry was set that did not count as a change.
LONGEST_REST_MS: Final = 60_000
_NEVER: Final = 2**63 - 1


@dataclass(slots=True)
class _Walk:
    """One visit of all slots."""

    volatile: bytearray  #: A database with few keys computes this each time it is asked.
    state: object  #: that of the database at the beginning
    earliest: int  #: No key that was visited expires before this.
    samples: list[int] = field(default_factory=list)  #: expiry times


class ExpireCycle:
    """The position of the walk in one database, and its statistics. Times are Unix milliseconds."""

    __slots__ = ("_average_expiry", "_last", "_walk", "cursor", "database", "stale", "walked")

    def __init__(self, database: Database) -> None:
        self.database = database
        self.cursor = 0
        self.walked = 0
        self.stale = 0
        self._average_expiry = 0
        self._walk: _Walk | None = None
        self._last: _Walk | None = None

    def average_ttl(self, now: int) -> int:
        """The estimate for INFO keyspace."""
        return max(0, self._average_expiry - now) if self.database.expiring else 0

    def _state(self) -> object:
        database = self.database
        return database.dirty, database.expiring, database.tally

    @property
    def next_due(self) -> int:
        """The time up to which ``step`` would find nothing."""
        if not self.database.expiring:
            return _NEVER
        return self._last.earliest if self._last is not None and self._last.state == self._state() else 0

    def step(self, now: int, expire: Callable[[Database, list[bytes]], None], spent: Callable[[], bool]) -> bool:
        """Expire keys until the walk has ended or ``spent()``. True if it has.

        ``expire(database, keys)`` must delete the keys, with propagation and events.
        """
        if now <= self.next_due:
            return True
        database = self.database
        walk = self._walk = self._walk or _Walk(database.volatile, self._state(), now + LONGEST_REST_MS)
        while self.cursor < SLOT_COUNT:
            slot, keys, walked, has_more, sample, earliest = find_due(
                database.values, walk.volatile, self.cursor, SLOT_COUNT, now, KEYS_PER_CHECK
            )
            walk.earliest = 0 if keys else min(walk.earliest, earliest)
            if database.in_transit and any(map(database.is_in_transit, keys)):
                keys, has_more = postpone(database, keys, database.is_in_transit), False
            if keys:
                expire(database, keys)
            self.walked += walked
            self.stale += len(keys)
            if sample is not None and (expiry := sample.some_expiry() or 0) > now:
                walk.samples.append(expiry)
            self.cursor = slot
            if (slot < SLOT_COUNT or has_more) and spent():
                return False
            self.cursor -= has_more
        self._average_expiry = sum(walk.samples) // len(walk.samples) if walk.samples else 0
        self._last, self._walk, self.cursor = walk, None, 0
        return True


def postpone(database: Database, due: list[bytes], must_stay: Callable[[bytes], bool]) -> list[bytes]:
    """Leave some of the due keys to a later cycle, and return the others. A table reports a key only once, unless its
    expiry time is set again."""
    for key in filter(must_stay, due):
        database.expire_at(key, database.expiry(key))
    return [key for key in due if not must_stay(key)]


def find_due(
    tables: list[KeyTable], volatile: bytearray, slot: int, end: int, now: int, enough: int
) -> tuple[int, list[bytes], int, bool, KeyTable | None, int]:
    """Visit some of the slots from ``slot`` to ``end``, until ``enough`` expired keys are found.

    Returns the next slot, those keys, how many keys with an expiry the slots have, whether the last one may have more
    that are due, one of the tables, and a time before which none of their other keys expires.
    """
    keys: list[bytes] = []
    walked, sample, earliest = 0, None, _NEVER
    for _ in range(SLOTS_PER_CHECK):
        if (slot := volatile.find(1, slot, end)) < 0:
            return end, keys, walked, False, sample, earliest
        table = tables[slot]
        walked += table.expiring
        if table.expiring:
            sample, earliest = table, min(earliest, table.earliest_expiry())
        else:
            volatile[slot] = 0
        due = table.due(now)
        keys += due
        slot += 1
        if len(keys) >= enough:
            break
    return slot, keys, walked, len(due) >= enough, sample, earliest


def count_timed(tables: list[KeyTable], keys: Iterable[bytes]) -> int:
    """How many of these keys hold a hash or set of which a field or member expires."""
    held = (tables[key_slot(key)].view(key) for key in keys)
    return sum(isinstance(value, TimedCollection) and value.next_expiry is not None for value in held)


if not TYPE_CHECKING and is_compiled(".eviction_kernels", __package__):
    from .eviction_kernels import count_timed as count_timed
    from .eviction_kernels import find_due as find_due
