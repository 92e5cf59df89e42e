"""The change feed: keys whose value may differ from what an index last saw.

It records keys, not events. A reader looks at what is stored now, so writes, expiry, eviction, renaming and deletion
are one case, and reading a key twice is harmless.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable


class ChangeFeed:
    """The changed keys of all databases of an engine. ``wake`` is called when the first key is recorded."""

    __slots__ = ("_pending", "prefixes", "types", "wake")

    def __init__(self) -> None:
        self.prefixes: tuple[bytes, ...] = ()  #: every change of a key with one of these is recorded
        self.types: frozenset[type] = frozenset()  #: keys are recorded when a value of such a type is stored
        self._pending: OrderedDict[tuple[int, bytes], None] = OrderedDict()  #: in the order of their last change
        self.wake: Callable[[], None] = lambda: None  #: called for the first pending key

    def __len__(self) -> int:
        return len(self._pending)

    def changed(self, db: int, key: bytes) -> None:
        """Record a key if its prefix is followed."""
        if key.startswith(self.prefixes):
            self.add(db, key)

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
