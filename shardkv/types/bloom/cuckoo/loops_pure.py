"""The inner loops of cuckoo filters; ``kernels.pyx`` has the compiled versions.

A table has a power of two of buckets, each of ``size`` slots. A slot is one byte: a fingerprint, or 0 if it is free.
"""

from collections.abc import Iterable
from typing import Final

from ....values.murmur import murmur64

_SCATTER: Final = 0x5BD1E995


def _hash(item: bytes) -> tuple[int, int]:
    hashed = murmur64(item, 0)
    return hashed, hashed % 255 + 1


def _buckets(table: bytearray, size: int, hashed: int, fingerprint: int) -> tuple[int, int]:
    """The offsets of the two buckets that may hold a fingerprint."""
    count = len(table) // size
    return hashed % count * size, (hashed ^ fingerprint * _SCATTER) % count * size


def _replace(tables: Iterable[bytearray], size: int, hashed: int, fingerprint: int, old: int, new: int) -> bool:
    """Write ``new`` over the first ``old`` in the fingerprint's buckets."""
    for table in tables:
        for start in _buckets(table, size, hashed, fingerprint):
            slot = table.find(old, start, start + size)
            if slot >= 0:
                table[slot] = new
                return True
    return False


def _displace(table: bytearray, size: int, iterations: int, hashed: int, fingerprint: int) -> bool:
    """Make room by moving fingerprints to their other buckets; undone if that reaches no free slot."""
    start, _ = _buckets(table, size, hashed, fingerprint)
    visited = []
    for turn in range(iterations):
        slot = start + turn % size
        visited.append(slot)
        table[slot], fingerprint = fingerprint, table[slot]
        _, start = _buckets(table, size, start // size, fingerprint)
        free = table.find(0, start, start + size)
        if free >= 0:
            table[free] = fingerprint
            return True
    for slot in reversed(visited):
        table[slot], fingerprint = fingerprint, table[slot]
    return False


def cuckoo_count(tables: list[bytearray], size: int, item: bytes) -> int:
    """How often the item's fingerprint occurs in its buckets."""
    hashed, fingerprint = _hash(item)
    return sum(
        table.count(fingerprint, start, start + size)
        for table in tables
        for start in _buckets(table, size, hashed, fingerprint)
    )


def cuckoo_insert(tables: list[bytearray], size: int, iterations: int, item: bytes) -> bool:
    """Store the item's fingerprint; False, with no change, if there is no room."""
    hashed, fingerprint = _hash(item)
    if _replace(reversed(tables), size, hashed, fingerprint, 0, fingerprint):
        return True
    return _displace(tables[-1], size, iterations, hashed, fingerprint)


def cuckoo_delete(tables: list[bytearray], size: int, item: bytes) -> bool:
    """Remove one occurrence of the item's fingerprint, newest table first."""
    hashed, fingerprint = _hash(item)
    return _replace(reversed(tables), size, hashed, fingerprint, fingerprint, 0)


def cuckoo_drain(table: bytearray, older: list[bytearray], size: int) -> bool:
    """Move fingerprints to free slots of older tables; whether the table is empty then."""
    for slot, fingerprint in enumerate(table):
        if fingerprint and _replace(older, size, slot // size, fingerprint, 0, fingerprint):
            table[slot] = 0
    return not any(table)
