"""The keys of a database that BLESS protects from eviction. A blessing lasts until its key is removed."""

from array import array
from collections.abc import Iterator
from itertools import chain
from typing import Final

from ..extensions import SharedField
from .slot_tables import SlotTables
from .slots import SLOT_COUNT, SLOT_MASK, key_slot
from .table import LARGE_SLOT

NO_EVICT: Final = b"NO-EVICT"
#: About what a key takes here beside its name, and what a slot with such keys takes.
_KEY_BYTES: Final = 90
_SLOT_BYTES: Final = 250


def bless_request(key: bytes, *, blessed: bool = True) -> list[bytes]:
    """The request that sets or clears a key's blessing."""
    return [b"BLESS", b"SET" if blessed else b"CLEAR", key, NO_EVICT]


class Blessings:
    """A set of keys, by slot."""

    __slots__ = ("_count", "_name_bytes", "by_slot", "counts")

    def __init__(self) -> None:
        self.by_slot: SharedField[dict[int, set[bytes]]] = {}  #: only the slots that have a blessed key
        #: The sizes of those sets for all slots, which eviction reads much faster. Empty while no key is blessed.
        self.counts = array("I")
        self._count = self._name_bytes = 0

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(self.by_slot.values())

    def __contains__(self, key: bytes) -> bool:
        return self._count > 0 and key in self.by_slot.get(key_slot(key), ())

    @property
    def memory(self) -> int:
        """An estimate in bytes."""
        slots = _SLOT_BYTES * len(self.by_slot) + self.counts.itemsize * len(self.counts)
        return self._name_bytes + _KEY_BYTES * self._count + slots

    def add(self, key: bytes) -> bool:
        """Bless a key that exists, and return whether that is a change."""
        if key in self:
            return False
        if not self.counts:
            self.counts = array("I", [0]) * SLOT_COUNT
        slot = key_slot(key)
        self.by_slot.setdefault(slot, set()).add(key)
        self.counts[slot] += 1
        self._count += 1
        self._name_bytes += len(key)
        return True

    def discard(self, key: bytes) -> bool:
        """Remove a key's blessing, and return whether it had one."""
        if key not in self:
            return False
        slot = key_slot(key)
        self.by_slot[slot].remove(key)
        if not self.by_slot[slot]:
            del self.by_slot[slot]
        self.counts[slot] -= 1
        if not self.by_slot:
            self.counts = array("I")
        self._count -= 1
        self._name_bytes -= len(key)
        return True

    def scan(self, tables: SlotTables, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """Visit about ``count`` keys, with the cursors of ``SlotTables.scan``. Returns the next one and the keys."""
        found: list[bytes] = []
        for slot in filter(self.by_slot.__contains__, range(cursor & SLOT_MASK, SLOT_COUNT)):
            if count <= 0:
                return slot, found
            if slot in tables.hidden:
                continue
            blessed = self.by_slot[slot]
            if len(blessed) <= LARGE_SLOT:
                after, visited = 0, sorted(blessed)
            else:
                after, visited = tables.scan(cursor if slot == cursor & SLOT_MASK else slot, count, slot + 1)
            found += filter(blessed.__contains__, visited)
            count -= len(visited)
            if after:
                return after, found
        return 0, found
