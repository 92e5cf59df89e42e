"""The active expire cycle: deletes expired keys that no client asks for.

Redis samples keys at random. This cycle walks the slots that have keys with an expiry, and can stop between them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from ..extensions import is_compiled
from .database import Database
from .slots import SLOT_COUNT
from .table import KeyTable

#: The time budget is checked after this many slots, or expired keys.
SLOTS_PER_CHECK: Final = 64
KEYS_PER_CHECK: Final = 128


class ExpireCycle:
    """The position of the walk in one database, and its statistics."""

    __slots__ = ("average_ttl", "cursor", "database", "stale", "walked")

    def __init__(self, database: Database) -> None:
        self.database = database
        self.cursor = 0
        self.walked = 0
        self.stale = 0
        self.average_ttl = 0.0  #: milliseconds, a running mean for INFO keyspace

    def step(self, now: int, expire: Callable[[Database, list[bytes]], None], spent: Callable[[], bool]) -> bool:
        """Expire keys until all slots are visited or ``spent()``. True if all were.

        ``expire(database, keys)`` must delete the keys, with propagation and events.
        """
        database = self.database
        if not database.expiring:
            return True
        for slot, end in ((self.cursor, SLOT_COUNT), (0, self.cursor)):
            while slot < end:
                slot, keys, walked, has_more, sample = find_due(
                    database.values, database.volatile, slot, end, now, KEYS_PER_CHECK
                )
                if database.in_transit and any(map(database.is_in_transit, keys)):
                    keys, has_more = postpone(database, keys, database.is_in_transit), False
                if keys:
                    expire(database, keys)
                self.walked += walked
                self.stale += len(keys)
                if sample is not None and (ttl := (sample.some_expiry() or 0) - now) > 0:
                    self.average_ttl = self.average_ttl * 0.9 + ttl * 0.1 if self.average_ttl else ttl
                if (slot < end or has_more) and spent():
                    self.cursor = slot
                    return False
                slot -= has_more
        return True


def postpone(database: Database, due: list[bytes], must_stay: Callable[[bytes], bool]) -> list[bytes]:
    """Leave some of the due keys to a later cycle, and return the others. A table reports a key only once, unless its
    expiry time is set again."""
    for key in filter(must_stay, due):
        database.expire_at(key, database.expiry(key))
    return [key for key in due if not must_stay(key)]


def find_due(
    tables: list[KeyTable], volatile: bytearray, slot: int, end: int, now: int, enough: int
) -> tuple[int, list[bytes], int, bool, KeyTable | None]:
    """Visit some of the slots from ``slot`` to ``end``, until ``enough`` expired keys are found.

    Returns the next slot, those keys, how many keys with an expiry the slots have, whether the last one may have more
    that are due, and one of the tables.
    """
    keys: list[bytes] = []
    walked, sample = 0, None
    for _ in range(SLOTS_PER_CHECK):
        if (slot := volatile.find(1, slot, end)) < 0:
            return end, keys, walked, False, sample
        table = tables[slot]
        walked += table.expiring
        if table.expiring:
            sample = table
        else:
            volatile[slot] = 0
        due = table.due(now)
        keys += due
        slot += 1
        if len(keys) >= enough:
            break
    return slot, keys, walked, len(due) >= enough, sample


if not TYPE_CHECKING and is_compiled(".eviction_kernels", __package__):
    from .eviction_kernels import find_due as find_due
