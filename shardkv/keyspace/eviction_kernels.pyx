"""The per-key loops of eviction and expiry. At the memory limit, writes are only as fast as keys are evicted."""

cimport cython
from cpython cimport array
from cpython.list cimport PyList_CheckExact, PyList_GET_ITEM
from cpython.object cimport PyObject
from libc.stdint cimport INT64_MAX, int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memchr

from ..values.pack_format cimport AS_TIMED_HASH, soonest_time
from ..values.timed import TimedCollection
from .hash_slots cimport slot_of
from .table.compact cimport (
    AS_OBJECT, Bucket, Entry, Key, KeyTable, delete_entry, entry_of, expiry_of, find_entry, key_of, key_size_of,
    object_of, prefetch_bucket, scan_bucket, value_of, value_size_of, weight_of,
)
from .table.compact_pure import LARGE_SLOT

cdef extern from *:
    void prefetch "__builtin_prefetch"(const void *) noexcept

cdef enum:
    SLOT_BITS = 14
    SLOTS = 1 << SLOT_BITS
    WINDOW = 32  #: buckets whose entries are fetched into the cache together
    AHEAD = 8  #: slots between the one that is examined and the one whose table is prefetched
    SLOTS_PER_CHECK = 2048

cdef array.array CHARACTERS = array.array("b"), NUMBERS = array.array("q")


cdef inline void prefetch_table(tables, Py_ssize_t slot) noexcept:
    if PyList_CheckExact(tables) and slot < SLOTS:
        prefetch(<char *>PyList_GET_ITEM(tables, slot) + sizeof(PyObject))
        prefetch(<char *>PyList_GET_ITEM(tables, slot) + sizeof(PyObject) + 56)


@cython.final
cdef class Examined:
    """A sequence of keys in one buffer. Most are not evicted, and objects for them would be most of the cost."""

    cdef array.array text, ends

    def __cinit__(self):
        self.text, self.ends = array.clone(CHARACTERS, 0, False), array.clone(NUMBERS, 0, False)

    def __len__(self):
        return len(self.ends)

    def __getitem__(self, Py_ssize_t index):
        if not 0 <= index < len(self.ends):
            raise IndexError(index)
        return self.text.data.as_chars[self.ends.data.as_longlongs[index - 1] if index else 0 : self.ends.data.as_longlongs[index]]


cdef inline int append_number(array.array numbers, long long number) except -1:
    return array.extend_buffer(numbers, <char *>&number, 1)


def gather(tables, bytearray occupied, uint64_t cursor, Py_ssize_t count):
    """See ``lru_walk``."""
    cdef Examined keys = Examined()
    cdef array.array stamps = array.clone(NUMBERS, 0, False)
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
            prefetch_table(tables, slot + AHEAD)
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
                    array.extend_buffer(keys.text, key_of(entry), key_size_of(entry))
                    append_number(keys.ends, len(keys.text))
                    append_number(stamps, entry.stamp)
    return inner << SLOT_BITS | slot, keys, stamps


def worth_between(keys, array.array worths not None, long long lowest, long long highest, Py_ssize_t count):
    """See ``lru_walk``."""
    cdef Py_ssize_t i
    cdef list chosen = []
    assert worths.typecode == "q"
    for i in range(min(len(keys), len(worths))):
        if lowest <= worths.data.as_longlongs[i] <= highest and len(chosen) < count:
            chosen.append(keys[i])
    return chosen


def count_evictable(tables, bytearray flags not None, array.array blessed not None, bint volatile):
    """See ``sampling``."""
    cdef array.array slots = array.clone(NUMBERS, 0, False), sums = array.clone(NUMBERS, 0, False)
    cdef char *first = flags
    cdef char *found
    cdef Py_ssize_t slot = -1, size, total = 0, blessed_slots = len(blessed)
    cdef KeyTable table
    assert blessed.typecode == "I"
    while (found := <char *>memchr(first + slot + 1, 1, len(flags) - slot - 1)) != NULL:
        slot = found - first
        prefetch_table(tables, slot + AHEAD)
        table = <KeyTable?>tables[slot]
        size = table.expiring if volatile else table.count
        if slot < blessed_slots and not volatile:
            size -= blessed.data.as_uints[slot]
        if size > 0:
            total += size
            append_number(slots, slot)
            append_number(sums, total)
        elif volatile:
            found[0] = 0
    return slots, sums


cdef array.array draw_slots(tables, array.array slots, array.array sums, random, Py_ssize_t count):
    """The slots that ``draw`` chooses, in ascending order and with repeats."""
    cdef array.array chosen = array.clone(NUMBERS, 0, False)
    cdef long long point, total = sums[len(sums) - 1] if len(sums) else 0
    cdef Py_ssize_t part, low = 0, high, middle
    assert slots.typecode == sums.typecode == "q" and len(slots) == len(sums)
    count = min(count, total)
    for part in range(count):
        point, high = <long long>((part + <double>random()) * total / count), len(sums) - 1
        while low < high:
            middle = (low + high) // 2
            if sums.data.as_longlongs[middle] > point:
                high = middle
            else:
                low = middle + 1
        prefetch_table(tables, slots.data.as_longlongs[low])
        append_number(chosen, slots.data.as_longlongs[low])
    return chosen


def draw(
    tables, array.array slots not None, array.array sums not None, dict blessed not None, rng, Py_ssize_t count,
    bint volatile, bint by_expiry,
):
    """See ``sampling``."""
    random = rng.random
    cdef array.array drawn = draw_slots(tables, slots, sums, random, count)
    cdef long long *chosen = drawn.data.as_longlongs
    cdef Py_ssize_t i, other, share = 0
    cdef list keys = [], numbers = []
    cdef KeyTable table
    cdef Entry *entry
    cdef bytes name
    count = len(drawn)
    for i in range(count):
        if i + AHEAD < count:
            prefetch((<KeyTable?>tables[chosen[i + AHEAD]]).buckets.cells)
        share += 1
        if i + 1 < count and chosen[i + 1] == chosen[i]:
            continue
        table = <KeyTable?>tables[chosen[i]]
        spared = blessed.get(chosen[i]) if blessed else None
        if spared is not None and not volatile:
            share += min(LARGE_SLOT, share * len(spared) // max(1, table.count - len(spared)))
        for name in table.sample(rng, share, volatile):
            if spared is None or name not in spared:
                entry = find_entry(table, Key(name, len(name)))
                keys.append(name)
                numbers.append((expiry_of(entry)[0] if entry.expires else 0) if by_expiry else entry.stamp)
        share = 0
    for i in range(1, len(keys)):
        other = <Py_ssize_t>(<double>random() * (i + 1))
        keys[i], keys[other] = keys[other], keys[i]
        numbers[i], numbers[other] = numbers[other], numbers[i]
    return keys, numbers


def enough_keys(tables, list keys not None, double size):
    """See ``bulk_delete``."""
    cdef Py_ssize_t count = 0
    cdef Entry *entry
    cdef bytes name
    while size > 0 and count < len(keys):
        name = keys[count]
        count += 1
        entry = find_entry(<KeyTable?>tables[slot_of(name, len(name))], Key(name, len(name)))
        if entry != NULL:
            size -= sizeof(Entry) + len(name) + (weight_of(entry) if entry.kind == AS_OBJECT else value_size_of(entry))
    return keys[:count]


def delete_embedded(tables, list keys):
    """See ``bulk_delete``."""
    cdef list deleted = [], others = [], emptied = []
    cdef Py_ssize_t expiring = 0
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
        if entry.kind == AS_OBJECT or entry.kind >= AS_TIMED_HASH:
            others.append(name)
            continue
        expiring += entry.expires
        delete_entry(table, key)
        deleted.append(name)
        if not table.count:
            emptied.append(slot)
    return deleted, others, emptied, expiring


def find_due(tables, bytearray volatile, Py_ssize_t slot, Py_ssize_t end, int64_t now, Py_ssize_t enough):
    """See ``expiry``."""
    cdef list keys = [], due = []
    cdef char *flags = volatile
    cdef char *found
    cdef Py_ssize_t walked = 0, visited = 0
    cdef KeyTable table, alive = None
    cdef int64_t earliest = INT64_MAX
    while slot < end and len(keys) < enough and visited < SLOTS_PER_CHECK:
        found = <char *>memchr(flags + slot, 1, end - slot)
        if found == NULL:
            slot = end
            break
        slot = found - flags
        prefetch_table(tables, slot + AHEAD)
        table = tables[slot]
        walked += table.expiring
        if not table.expiring:
            flags[slot] = 0
        elif table.bucket_count > 1 or table.only.soonest < now:
            due = table.due(now)
            keys += due
        if table.expiring:
            alive = table
            earliest = min(earliest, table.only.soonest if table.bucket_count == 1 else table.earliest_expiry())
        visited += 1
        slot += 1
    return slot, keys, walked, len(due) >= enough, alive, earliest


def count_timed(tables, keys):
    """See ``expiry``."""
    cdef Py_ssize_t count = 0
    cdef Entry *entry
    cdef bytes key
    for key in keys:
        entry = find_entry(<KeyTable?>tables[slot_of(key, len(key))], Key(key, len(key)))
        if entry == NULL:
            continue
        if entry.kind >= AS_TIMED_HASH:
            count += soonest_time(entry.kind, <uint8_t *>value_of(entry)) != 0
        elif entry.kind == AS_OBJECT:
            value = <object>object_of(entry)
            count += isinstance(value, TimedCollection) and value.next_expiry is not None
    return count
