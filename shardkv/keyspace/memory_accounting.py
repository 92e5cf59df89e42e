"""Tracks the total memory of all keys incrementally.

Accounting runs only while it is needed (``maxmemory``). Otherwise ``Database.accounting`` is None, and a write only
checks that. When it starts, existing keys are counted slot by slot in steps; changes are ignored until their slot is
counted.

A string's size follows from its length. A collection's size is recorded in its ``account`` and adjusted by an estimate
on each write. It is measured again when the error could exceed an eighth, or its form has changed. The size of a small
form is always exact, and needs no record while that is embedded.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from sys import getsizeof
from typing import TYPE_CHECKING, Any, Final

from ..errors import FAULTS
from ..extensions import is_compiled
from ..values.memory_account import Account
from .size_estimate import ENTRY, EXPIRY, STRINGS, collection_weight, string_weight
from .slot_tables import SlotTables
from .slots import SLOT_COUNT
from .table import embedded_size

if TYPE_CHECKING:
    from .table import KeyTable

#: Collections up to this length are measured exactly; larger ones from a sample of this size.
EXACT: Final = 256
#: Assumed overhead per element until the next measurement.
_ELEMENT: Final = 48
#: Allowance for data that a command adds beyond its arguments (a stream's pending entries).
_IMPLICIT: Final = 64
#: Measure again when the error could exceed 1/_PARTS.
_PARTS: Final = 8
#: Slots counted between clock checks.
_SLOTS_PER_CHECK: Final = 32
#: A database with at most this many keys is counted at once, which is faster than visiting every slot.
_FEW_KEYS: Final = 256


class MemoryAccounting:
    """The accounting of all databases of an engine. ``used`` and ``limit`` are bytes.

    ``alarm()`` is called when a change has brought ``used`` above ``limit``.
    """

    __slots__ = ("_buffers", "_databases", "_uncounted", "alarm", "early_limit", "limit", "used")

    def __init__(self, databases: Sequence[SlotTables], alarm: Callable[[], None]) -> None:
        self._databases = databases
        self.alarm = alarm
        self.limit: float = inf
        self.early_limit: float = inf  #: slightly lower, for evicting ahead of a batch of writes
        self.used = 0
        self._buffers: dict[tuple[SlotTables, bytes], int] = {}  #: strings that are changed in place
        self._uncounted: dict[
            SlotTables, int
        ] = {}  #: databases that are not counted to the end, each with its next slot
        self.recount()

    # ---- counting

    @property
    def complete(self) -> bool:
        """Whether everything is counted."""
        return not self._uncounted

    def recount(self) -> None:
        """Reset the total; ``count`` starts over."""
        self.used = 0
        self._buffers.clear()
        self._uncounted = {database: 0 for database in self._databases if database.size}

    def count(self, spent: Callable[[], bool]) -> bool:
        """Count slots until done or ``spent()``. True if there are more."""
        uncounted = self._uncounted
        while uncounted:
            database, slot = next(iter(uncounted.items()))
            if not slot and database.size <= _FEW_KEYS:
                self.used += sum(self._slot(database, held) for held in database.live)
                del uncounted[database]
                continue
            while slot < SLOT_COUNT:
                for _ in range(_SLOTS_PER_CHECK):
                    if database.values[slot]:
                        self.used += self._slot(database, slot)
                    slot += 1
                uncounted[database] = slot
                if spent():
                    break
            if slot < SLOT_COUNT:
                return True
            del uncounted[database]
        return False

    def _slot(self, database: SlotTables, slot: int) -> int:
        table = database.values[slot]
        if database.usage is not None:
            database.usage.fill(slot, database.access[slot])
        total, others = weigh_embedded(table)
        total += sum(len(key) + self._open(database, key, table.view(key)) for key in others)
        return total + ENTRY * len(table) + EXPIRY * table.expiring

    def has_counted(self, database: SlotTables, slot: int) -> bool:
        """Whether a slot is part of ``used``."""
        return slot < self._uncounted.get(database, SLOT_COUNT)

    # ---- keys

    def put(self, database: SlotTables, slot: int, key: bytes, old: Any, value: Any) -> None:
        """Record that ``value`` replaced ``old`` (None for a new key)."""
        if self._uncounted and not self.has_counted(database, slot):
            return
        if old is None:
            self.used += ENTRY + len(key)
        elif old is not value:
            self.used -= self._close(database, key, old)
        else:
            self.changed(database, slot, key, 0)
            return
        self.used += self._open(database, key, value)
        if self.used > self.limit:
            self.alarm()

    def gone(self, database: SlotTables, slot: int, key: bytes, value: Any) -> None:
        """A key has been removed."""
        if not self._uncounted or self.has_counted(database, slot):
            self.used -= ENTRY + len(key) + self._close(database, key, value)

    def timed(self, database: SlotTables, slot: int, count: int) -> None:
        """Record a change in the number of expiry times."""
        if count and (not self._uncounted or self.has_counted(database, slot)):
            self.used += EXPIRY * count

    def _open(self, database: SlotTables, key: bytes, value: Any) -> int:
        """The weight of a value that is new to the accounting."""
        if type(value) not in STRINGS:
            account = Account(*_measure(value))
            object.__setattr__(value, "account", account)  # a module's class may be frozen
            return account.weight
        weight = string_weight(value)
        if type(value) is bytearray:
            self._buffers[database, key] = weight
        return weight

    def _close(self, database: SlotTables, key: bytes, value: Any) -> int:
        """The recorded size of a value that is being removed."""
        if type(value) not in STRINGS:
            account: Account | None = getattr(value, "account", None)
            return 0 if account is None else account.weight
        if type(value) is bytearray:
            return self._buffers.pop((database, key), 0)
        return string_weight(value)

    # ---- values that change in place

    def changed(self, database: SlotTables, slot: int, key: bytes, written: int | Sequence[bytes]) -> None:
        """Record that a request, given by its size or its words, may have changed a value."""
        if self._uncounted and not self.has_counted(database, slot):
            return
        value = database.values[slot].view(key)
        if type(value) not in STRINGS:
            if value is not None:
                self._settle(value, written if isinstance(written, int) else sum(map(len, written)))
        elif type(value) is bytearray:
            weight = string_weight(value)
            self.used += weight - self._buffers.get((database, key), 0)
            self._buffers[database, key] = weight
        if self.used > self.limit:
            self.alarm()

    def _settle(self, value: Any, written: int) -> None:
        account: Account | None = getattr(value, "account", None)
        if account is None:
            return  # it is about to be stored, and is counted then
        if value.weighed_each_write or embedded_size(value):
            self.reweigh(value)
            return
        length = len(value)
        more = length - account.length
        if more:
            change = written + more * _ELEMENT if more > 0 else account.weight * more // account.length
            account.loose += abs(change)
            account.weight += change
            account.length = length
            self.used += change
        account.loose += written
        if account.loose * _PARTS > account.weight or account.packed is not value.rests:
            self.reweigh(value)

    def reweigh(self, value: Any) -> None:
        """Measure a collection again."""
        account: Account | None = getattr(value, "account", None)
        if account is not None:
            before = account.weight
            account.weight, account.length, account.packed = _measure(value)
            self.used += account.weight - before
            account.loose = 0

    def looked_at(self, database: SlotTables, slot: int, value: Any, *, writes: bool) -> None:
        """Check a collection on lookup: the previous command may have changed it without reporting."""
        if self._uncounted and not self.has_counted(database, slot):
            return
        account: Account | None = getattr(value, "account", None)
        if account is not None:
            if writes:
                account.loose += _IMPLICIT
            if account.packed is not value.rests or account.loose * _PARTS > account.weight:
                self.reweigh(value)


def _measure(value: Any) -> tuple[int, int, bool]:
    """The weight and length of a value, and whether it is packed."""
    try:
        length = len(value)
        return collection_weight(value, None if length <= EXACT else EXACT), length, value.rests
    except FAULTS:
        if not value.weighed_each_write:
            raise
        return getsizeof(value), 1, True  # a module's fault must not end the background count; MEMORY USAGE reports it


def weigh_embedded(table: KeyTable) -> tuple[int, list[bytes]]:
    """The bytes of the keys whose values are embedded, with those values, and the other keys. A plain table has only
    others."""
    return 0, list(table)


if not TYPE_CHECKING and is_compiled(".eviction_kernels", __package__):
    from .eviction_kernels import weigh_embedded as weigh_embedded
