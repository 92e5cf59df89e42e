"""The per-key loops of eviction: at the memory limit, writes are only as fast as keys are evicted."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport uint32_t, uint64_t
from libc.string cimport memchr

from .hash_slots cimport slot_of
from .table.compact cimport (
    AS_OBJECT, Bucket, Entry, Key, KeyTable, delete_entry, entry_of, find_entry, key_of, key_size_of, prefetch_bucket,
    scan_bucket,
)

cdef enum:
    SLOT_BITS = 14
    SLOTS = 1 << SLOT_BITS
    WINDOW = 32  #: buckets whose entries are fetched into the cache together


def gather(tables, bytearray occupied, uint64_t cursor, Py_ssize_t count):
    """See ``lru_walk``."""
    cdef list keys = [], stamps = []
    cdef char *flags = occupied
    cdef char *found
    cdef uint64_t inner = cursor >> SLOT_BITS
    cdef uint32_t slot = cursor % SLOTS, place, fetched, i
    cdef Bucket *window[WINDOW]
    cdef Entry *entry
    while count > 0:
        fetched = 0
        while count > 0 and fetched < WINDOW:
            if not flags[slot]:
                found = <char *>memchr(flags + slot, 1, SLOTS - slot)
                slot, inner = found - flags if found != NULL else occupied.index(1), 0
            window[fetched] = scan_bucket(<KeyTable?>tables[slot], &inner)
            prefetch_bucket(window[fetched], 0)
            count -= window[fetched].count
            fetched += 1
            if not inner:
                slot = (slot + 1) % SLOTS
        for i in range(fetched):
            for place in range(window[i].capacity):
                entry = entry_of(window[i].cells[place])
                if entry != NULL:
                    keys.append(PyBytes_FromStringAndSize(key_of(entry), key_size_of(entry)))
                    stamps.append(entry.stamp)
    return inner << SLOT_BITS | slot, keys, stamps


def worth_least(list keys, list worths, long long least, Py_ssize_t count):
    """See ``lru_walk``."""
    cdef Py_ssize_t i
    return [keys[i] for i in range(min(len(keys), len(worths))) if <long long>worths[i] <= least][:count]


def delete_embedded(tables, list keys):
    """See ``bulk_delete``."""
    cdef list deleted = [], others = [], emptied = []
    cdef Py_ssize_t size = 0, expiring = 0
    cdef KeyTable table
    cdef Entry *entry
    cdef Key key
    cdef bytes name
    cdef int slot
    for name in keys:
        key = Key(name, len(name))
        slot = slot_of(key.text, key.size)
        table = tables[slot]
        entry = find_entry(table, key)
        if entry == NULL:
            continue
        if entry.kind == AS_OBJECT:
            others.append(name)
            continue
        size += key.size + entry.value_size
        expiring += entry.expires
        delete_entry(table, key)
        deleted.append(name)
        if not table.count:
            emptied.append(slot)
    return deleted, others, emptied, size, expiring
