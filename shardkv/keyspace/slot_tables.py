"""The 16384 key tables of a database, which of them hold keys, and walks over them (SCAN, RANDOMKEY)."""

from array import array
from collections.abc import Callable, Iterable, Iterator
from itertools import filterfalse, islice, repeat
from sys import getsizeof
from typing import TYPE_CHECKING, Final

from ..extensions import SharedField
from .slots import SLOT_BITS, SLOT_COUNT, SLOT_MASK, key_slot
from .sparse_slots import sparse_tables
from .table import KeyTable, Tally, Value

if TYPE_CHECKING:
    from random import Random

    from .key_usage import Usage

#: Stands for the maps by slot of a database that has none. Nothing may write to it.
NO_SLOTS: Final = bytearray(SLOT_COUNT)
_NO_PLACES: Final = array("H")
#: A sparse database has no maps while at most this many slots hold keys. It searches ``live`` instead.
UNMAPPED_MOST: Final = 64
#: The bytes of a dense database without keys, of the maps by slot, and of one slot of a sparse database.
DENSE_BYTES: Final = getsizeof(KeyTable(Tally())) * SLOT_COUNT
_MAPS_BYTES: Final = 4 * SLOT_COUNT
_SPARSE_SLOT_BYTES: Final = DENSE_BYTES // SLOT_COUNT + 130


class SlotTables:
    """The base of ``Database``. Code that changes a table directly must report it by ``grown`` or ``emptied``."""

    __slots__ = (
        "_occupied",
        "_volatile",
        "access",
        "checked_out",
        "filled",
        "hidden",
        "live",
        "place",
        "size",
        "tally",
        "usage",
        "values",
    )

    values: SharedField[list[KeyTable]]  #: by slot
    access: SharedField[list[int]]  #: by slot: its last use, in Unix seconds

    def __init__(self, hidden: dict[int, None], *, sparse: bool) -> None:
        #: The slots whose keys clients do not see, because they have left or are arriving. Shared by all databases.
        self.hidden: SharedField[dict[int, None]] = hidden
        self.tally: SharedField[Tally] = Tally()
        self.checked_out = self.tally.checked_out
        self.values, self.access = sparse_tables(self.tally) if sparse else (self._new_tables(), [0] * SLOT_COUNT)
        self.size: SharedField[int] = 0
        self.filled: SharedField[int] = 0  #: the most keys that a slot has had, for weighting random picks
        self.live: SharedField[list[int]] = []  #: the slots that hold keys, in no order
        self.place: SharedField[array[int]] = _NO_PLACES  #: by slot: its index in ``live``
        self._occupied: SharedField[bytearray] = NO_SLOTS
        self._volatile: SharedField[bytearray] = NO_SLOTS
        #: None outside of an engine, as in a tool that reads a snapshot
        self.usage: SharedField[Usage | None] = None

    def _new_tables(self) -> list[KeyTable]:
        return list(map(KeyTable, repeat(self.tally, SLOT_COUNT)))

    def _set_tables(self, tables: list[KeyTable]) -> None:
        self.values = tables
        if self.usage is not None:
            self.usage.tables = tables

    # ---- layout

    @property
    def is_dense(self) -> bool:
        """Whether every slot has its table. See ``sparse_slots`` for the other layout."""
        return type(self.values) is list

    @property
    def layout_bytes(self) -> int:
        """The memory that the layout takes while there are keys, without the unused tables of a sparse one."""
        return DENSE_BYTES if self.is_dense else _MAPS_BYTES * self.has_maps + _SPARSE_SLOT_BYTES * len(self.live)

    def make_dense(self) -> None:
        """Give every slot its table."""
        if not self.is_dense:
            self._move_to(self._new_tables(), [0] * SLOT_COUNT)
            self.allocate_maps()

    def make_sparse(self) -> None:
        """Free the tables of empty slots. No other code may hold one at this time."""
        self._move_to(*sparse_tables(self.tally))
        self.trim_maps()

    def _move_to(self, tables: list[KeyTable], access: list[int]) -> None:
        for slot in self.live:
            tables[slot], access[slot] = self.values[slot], self.access[slot]
        self._set_tables(tables)
        self.access = access

    # ---- maps by slot

    @property
    def has_maps(self) -> bool:
        """Whether ``place``, ``occupied`` and ``volatile`` are kept. They take 64 KB, however few keys there are."""
        return self._occupied is not NO_SLOTS

    @property
    def has_unused_maps(self) -> bool:
        """Whether it has lost most keys since it got its maps."""
        return self.has_maps and len(self.live) <= UNMAPPED_MOST // 2

    @property
    def occupied(self) -> bytearray:
        """By slot: 1 if it holds keys. It is valid until a slot gets its first key or loses its last."""
        return self._occupied if self.has_maps or not self.live else _map_of(self.live)

    @property
    def volatile(self) -> bytearray:
        """By slot: 1 if it may have keys with an expiry. A reader may reset that for a slot that has none."""
        return self._volatile if self.has_maps else _map_of(slot for slot in self.live if self.values[slot].expiring)

    def holds(self, slot: int) -> bool:
        """Whether a slot has keys."""
        return bool(self._occupied[slot]) if self.has_maps else slot in self.live

    def allocate_maps(self) -> None:
        """Keep the maps from now on."""
        if not self.has_maps:
            self._occupied, self._volatile = _map_of(self.live), self.volatile
            self.place = array("H", bytes(2 * SLOT_COUNT))
            for place, slot in enumerate(self.live):
                self.place[slot] = place

    def trim_maps(self) -> None:
        """Free the maps if a sparse database has few keys."""
        if len(self.live) <= UNMAPPED_MOST and not self.is_dense:
            self._release_maps()

    def _release_maps(self) -> None:
        self.place, self._occupied, self._volatile = _NO_PLACES, NO_SLOTS, NO_SLOTS

    # ---- changes

    def track_usage(self, usage: Usage | None) -> None:
        """Start or stop stamping keys. Existing stamps were made for another policy and are discarded."""
        self.usage = usage
        if usage is not None:
            usage.tables, usage.stale, usage.unstamped = self.values, set(self.live), self.live.copy()

    def stamp_keys(self, spent: Callable[[], bool]) -> bool:
        """Give the keys that have no stamp the access time of their slot, until ``spent()``. True if there are more."""
        usage = self.usage
        while usage is not None and usage.unstamped:
            slot = usage.unstamped.pop()
            usage.fill(slot, self.access[slot])
            if spent():
                return bool(usage.unstamped)
        return False

    def grown(self, slot: int, count: int) -> None:
        """A key was added to a slot, which now has ``count``."""
        self.size += 1
        if count > self.filled:
            self.filled = count
        if count == 1:
            self.live.append(slot)
            if self._occupied is not NO_SLOTS:
                self.place[slot] = len(self.live) - 1
                self._occupied[slot] = 1
            elif self.is_dense or len(self.live) > UNMAPPED_MOST:
                self.allocate_maps()

    def emptied(self, slots: Iterable[int]) -> None:
        """The last key of each of these slots was removed."""
        live, place, occupied = self.live, self.place, self._occupied
        for slot in slots:
            if occupied is NO_SLOTS:
                live[live.index(slot)] = live[-1]
                live.pop()
                continue
            occupied[slot] = 0
            last = live.pop()
            if last != slot:
                live[place[slot]] = last
                place[last] = place[slot]

    # ---- walks

    @property
    def shown(self) -> int:
        """The number of keys outside of hidden slots."""
        if not self.hidden:
            return self.size
        if len(self.live) < 2 * len(self.hidden):  # visit the fewer tables, since each is a cache miss
            return sum(map(len, map(self.values.__getitem__, filterfalse(self.hidden.__contains__, self.live))))
        return self.size - sum(map(len, map(self.values.__getitem__, self.hidden)))

    def keys_in_slot(self, slot: int, count: int) -> list[bytes]:
        """Up to ``count`` keys of a slot."""
        return list(islice(self.values[slot], count))

    def hides(self, key: bytes) -> bool:
        """Whether a key's slot is hidden."""
        return bool(self.hidden) and key_slot(key) in self.hidden

    def count_in_slot(self, slot: int) -> int:
        """The number of keys in a slot."""
        return len(self.values[slot])

    def __iter__(self) -> Iterator[bytes]:
        for slot in sorted(self.live):
            yield from self.values[slot]

    def items(self) -> Iterator[tuple[bytes, Value]]:
        """All keys in slot order, with their values for reading only."""
        for slot in sorted(self.live):
            yield from self.values[slot].items()

    def scan(
        self, cursor: int, count: int, end: int = SLOT_COUNT, *, with_hidden: bool = False
    ) -> tuple[int, list[bytes]]:
        """Walk from ``cursor`` (0: the start) until ``count`` keys are found or the slot ``end`` is reached. Returns
        the next cursor (0: done) and the keys.

        The low 14 bits of a cursor are the slot, the rest is the cursor inside a large slot. Small slots are returned
        whole, so a cursor means the same on any node that holds the slot.
        """
        slot, inner = cursor & SLOT_MASK, cursor >> SLOT_BITS
        found: list[bytes] = []
        tables, occupied = self.values, self.occupied
        while True:
            if not occupied[slot]:
                slot, inner = occupied.find(1, slot, end), 0
                if slot < 0:
                    return 0, found
            inner = tables[slot].scan(inner, found) if with_hidden or slot not in self.hidden else 0
            if not inner:
                slot += 1
                if slot == end:
                    return 0, found
            if len(found) >= count:
                return inner << SLOT_BITS | slot, found

    def choose(self, rng: Random) -> bytes | None:
        """A random key in O(1), or None if there is none.

        Slots are weighted by their size, through rejection against ``filled``. The draws are bounded, at the price of a
        small bias when one hash tag holds nearly all keys.
        """
        live = self.live
        if self.hidden:
            live = [slot for slot in live if slot not in self.hidden]
        if not live:
            return None
        for _ in range(64):
            table = self.values[live[int(rng.random() * len(live))]]
            if rng.random() * self.filled < len(table):
                break
        return table.sample(rng, 1, False)[0]


def _map_of(slots: Iterable[int]) -> bytearray:
    flags = bytearray(SLOT_COUNT)
    for slot in slots:
        flags[slot] = 1
    return flags
