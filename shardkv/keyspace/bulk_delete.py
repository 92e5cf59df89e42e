"""Many keys deleted in one go, because there is no room for them."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from .compact_dict import fit
from .lazy_free import LONG
from .size_estimate import BLOCKS, ENTRY, EXPIRY, TEXT
from .slots import key_slots

if TYPE_CHECKING:
    from .database import Database
    from .memory_accounting import MemoryAccounting

#: Dicts with no more keys are not worth a look at their size.
_FEW: Final = 2


def give_up(database: Database, accounting: MemoryAccounting, keys: Iterable[bytes]) -> Sequence[bytes]:
    """Delete keys for good: those that were there. All that there is must be in the accounting."""
    database.make_dense()
    usage = database.usage
    gone, slots, values, emptied, weight = take_out(database.values, None if usage is None else usage.slots, list(keys))
    database.size -= len(gone)
    accounting.used -= weight if weight >= 0 else _closed(database, accounting, gone, values)
    if database.expiring:
        _forget_times(database, accounting, slots, gone)
    if database.size > _FEW * len(database.live):
        fit(database.values, slots, _FEW)
    database.emptied(emptied)
    return gone


def take_out(
    values: list[Any], rooms: list[Any] | None, keys: list[bytes]
) -> tuple[list[bytes], list[int], list[Any], list[int], int]:
    """Take keys out of their slots, and out of the ``rooms`` of their uses. Those that were there, their slots and
    values, the slots that are empty now, and what all weighed: -1 if there was anything but short strings."""
    gone: list[bytes] = []
    slots: list[int] = []
    found: list[Any] = []
    emptied: list[int] = []
    for key, slot in zip(keys, key_slots(keys), strict=True):
        value = values[slot].pop(key, None)
        if value is None:
            continue  # a candidate of old, or twice the same
        if not values[slot]:
            emptied.append(slot)
        gone.append(key)
        slots.append(slot)
        found.append(value)
        if rooms is not None:
            rooms[slot].pop(key, None)
    if any(type(value) is not bytes or len(value) > LONG for value in found):
        return gone, slots, found, emptied, -1
    return (
        gone,
        slots,
        found,
        emptied,
        sum(ENTRY + _size(key) + _size(value) for key, value in zip(gone, found, strict=True)),
    )


def _size(text: bytes) -> int:
    return (len(text) + TEXT) & BLOCKS


if not TYPE_CHECKING:
    with suppress(ImportError):
        from .bulk_take import fit as fit  # the same, compiled
        from .bulk_take import take_out as take_out


def _closed(database: Database, accounting: MemoryAccounting, keys: Iterable[bytes], values: list[Any]) -> int:
    """What the keys weighed; what is large is freed in the background."""
    weight = 0
    for key, value in zip(keys, values, strict=True):
        weight += accounting.closed(database, key, value)
        database.freeing.give(value)
    return weight


def _forget_times(
    database: Database, accounting: MemoryAccounting, slots: Iterable[int], keys: Iterable[bytes]
) -> None:
    """The same for the times when they would have expired."""
    expires = database.expires
    for slot, key in zip(slots, keys, strict=True):
        times = expires[slot]
        if times is not None and times.pop(key, None) is not None:
            accounting.used -= EXPIRY
            database.expiring -= 1
            expires[slot] = times or None
