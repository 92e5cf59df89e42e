"""The slots with watched or blocking keys. The lane leaves writes to them to the plain commands."""

from __future__ import annotations

from ...keyspace.slots import SLOT_COUNT, key_slot


class ObservedSlots:
    """Counts the watched keys and those that clients wait for. Keys of all databases count alike."""

    __slots__ = ("_counts", "slots")

    def __init__(self) -> None:
        self._counts: dict[int, int] = {}
        self.slots = bytearray(SLOT_COUNT)  #: 1 for each slot that has such a key

    def add(self, key: bytes) -> None:
        """Count one more observer of a key."""
        slot = key_slot(key)
        self._counts[slot] = self._counts.get(slot, 0) + 1
        self.slots[slot] = 1

    def remove(self, key: bytes) -> None:
        """Count one observer less."""
        slot = key_slot(key)
        left = self._counts[slot] - 1
        if left:
            self._counts[slot] = left
        else:
            del self._counts[slot]
            self.slots[slot] = 0
