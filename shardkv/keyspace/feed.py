"""The change feed: keys whose value may differ from what an index last saw.

It records keys, not events. A reader looks at what is stored now, so writes, expiry, eviction, renaming and deletion
are one case, and reading a key twice is harmless.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import Final

from .prefixes import Prefixes

#: About what a key of a usual length takes while it waits for a service.
WAITING_KEY_BYTES: Final = 200


class ChangeFeed:
    """The changed keys of all databases of an engine. ``wake`` is called when the first key is recorded."""

    __slots__ = ("_exact", "_pending", "_tables", "prefixes", "types", "wake")

    def __init__(self) -> None:
        self._tables: list[Prefixes] = []
        self._exact = True  #: only followed keys have one of ``prefixes``
        self.prefixes: tuple[bytes, ...] = ()  #: a key without one of these need not be passed to ``changed``
        self.types: frozenset[type] = frozenset()  #: keys are recorded when a value of such a type is stored
        self._pending: OrderedDict[tuple[int, bytes], None] = OrderedDict()  #: in the order of their last change
        self.wake: Callable[[], None] = lambda: None  #: called for the first pending key

    def __len__(self) -> int:
        return len(self._pending)

    def memory(self) -> int:
        """An estimate of the bytes held."""
        return WAITING_KEY_BYTES * len(self._pending)

    def follow(self, tables: Iterable[Prefixes]) -> None:
        """Record every change of the keys that these cover. Call it again when one of them has changed."""
        self._tables = [table for table in tables if table.sieve]
        self._exact = all(table.is_few for table in self._tables)
        self.prefixes = tuple(dict.fromkeys(prefix for table in self._tables for prefix in table.sieve))

    def changed(self, db: int, key: bytes) -> None:
        """Record a key if its prefix is followed."""
        if key.startswith(self.prefixes):
            for table in self._tables:
                if self._exact or table.covers(key):
                    self.add(db, key)
                    return

    def add(self, db: int, key: bytes) -> None:
        """Record a key."""
        pending, entry = self._pending, (db, key)
        if not pending:
            self.wake()
        pending[entry] = None
        pending.move_to_end(entry)

    def take(self, count: int) -> dict[int, list[bytes]]:
        """Remove the oldest ``count`` keys and return them by database."""
        taken: dict[int, list[bytes]] = {}
        for _ in range(min(count, len(self._pending))):
            (db, key), _ = self._pending.popitem(last=False)
            taken.setdefault(db, []).append(key)
        return taken

    def clear(self) -> None:
        """Drop all recorded keys."""
        self._pending.clear()
