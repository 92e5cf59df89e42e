# cython: boundscheck=True, cdivision=False
"""Looks up several keys together, so that their cache misses overlap."""

from cpython.object cimport PyObject

from ..hash_slots cimport slot_of
from .compact cimport Entry, Key, KeyTable, Lookup, find_entry, prefetch_keys, view_value

cdef enum:
    TOGETHER = 16


def view_many(slots, list keys not None):
    """``slots[key_slot(key)].view(key)`` for each key."""
    cdef bytes key
    cdef list tables = [slots[slot_of(key, len(key))] for key in keys], found = []
    cdef Lookup[TOGETHER] lookups
    cdef Py_ssize_t start, at, count
    cdef Entry *entry
    for table in tables:
        if not isinstance(table, KeyTable):
            return [tables[at].view(keys[at]) for at in range(len(keys))]
    while len(found) < len(keys):
        start = len(found)
        count = min(len(keys) - start, <Py_ssize_t>TOGETHER)
        for at in range(count):
            key, table = keys[start + at], tables[start + at]
            lookups[at].table, lookups[at].key = <PyObject *>table, Key(key, len(key))
        prefetch_keys(lookups, count)
        for at in range(count):
            entry = find_entry(<KeyTable>lookups[at].table, lookups[at].key)
            found.append(None if entry == NULL else view_value(entry))
    return found
