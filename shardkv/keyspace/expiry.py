"""The active expire cycle: deletes expired keys that no client asks for.

Redis samples keys at random. This cycle walks the slots that have keys with an expiry, and can stop after any of them.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from .database import Database
from .slots import SLOT_COUNT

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

    def step(self, now: int, expire: Callable[[Database, bytes], None], spent: Callable[[], bool]) -> bool:
        """Expire keys until all slots are visited or ``spent()``. True if all were.

        ``expire(database, key)`` must delete the key, with propagation and events.
        """
        database = self.database
        if not database.expiring:
            return True
        volatile = database.volatile
        visited = expired = 0
        for start, end in ((self.cursor, SLOT_COUNT), (0, self.cursor)):
            slot = start
            while (slot := volatile.find(1, slot, end)) >= 0:
                table = database.values[slot]
                self.walked += table.expiring
                due = table.due(now)
                for key in due:
                    expire(database, key)
                self.stale += len(due)
                expired += len(due)
                if not table.expiring:
                    volatile[slot] = 0
                elif visited < SLOTS_PER_CHECK or visited % SLOTS_PER_CHECK == 0:
                    self._sample_ttl((table.some_expiry() or 0) - now)
                visited += 1
                if len(due) >= KEYS_PER_CHECK and not spent():
                    continue  # a large slot may have more
                slot += 1
                if visited % SLOTS_PER_CHECK == 0 or expired >= KEYS_PER_CHECK:
                    expired = 0
                    if spent():
                        self.cursor = slot
                        return False
        return True

    def _sample_ttl(self, ttl: int) -> None:
        if ttl > 0:
            self.average_ttl = ttl if self.average_ttl == 0 else self.average_ttl * 0.98 + ttl * 0.02
