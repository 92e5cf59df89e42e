"""The table of a slot with one block of memory per key (``entries.h``). ``compact_pure`` documents the methods.

The garbage collector does not traverse a table: that would touch every entry.
"""

from collections import deque

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_Check, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.long cimport PyLong_AsLongLongAndOverflow, PyLong_AsUnsignedLongLongMask
from cpython.object cimport PyObject_TypeCheck, PyTypeObject
from cpython.ref cimport Py_XDECREF, Py_XINCREF
from cpython.sequence cimport PySequence_Fast_ITEMS
from libc.math cimport INFINITY
from libc.stdint cimport INT64_MAX, uint8_t, uintptr_t
from libc.string cimport memcpy, memmove, memset

from ...values.streams import value as streams
from ...values.streams import nodes as stream_nodes
from ...values.compact_buckets cimport CompactBuckets
from ...values.fields cimport (
    DictField, IntField, ListField, ObjectField, borrow_list, dict_field, field_dict, field_get, field_int, field_list,
    field_list_size, int_field, list_field, object_field,
)
from ...values.hashes import HashValue
from ...values.lists import ListValue
from ...values.order cimport Order
from ...values.owned_block cimport OwnedBlock
from ...values.pack_format cimport AS_LIST, AS_TIMED_SET, AS_ZSET, small_size
from ...values.pack_kernels cimport CompactEncoding, copy_of, start_of
from ...values.packs import OBJECT_BYTES, Collection
from ...values.pages cimport (
    add_bytes, allocate_block, allocate_zeroed, block_room, free_block, move_block, must_move, resize_block, room_of,
)
from ...values.quicklist import Quicklist
from ...values.sets import SetValue
from ...values.timed_sets import TimedSet
from ...values.zsets import ZSetValue
from ..hash_slots cimport crc32
from .compact_pure import DUE_MAX, LARGE_SLOT, STAMP_MAX
from .tally_pure import HOLE_MAX, MAY_WAIT, TEXT, object_weight, weigh

cdef extern from *:
    """
    #define allocate_object(type, items) PyType_GenericAlloc((PyTypeObject *)(type), items)
    #define type_of(object) ((PyObject *)Py_TYPE(object))
    /* bytearray.__alloc__. From Python 3.15 on the buffer is a bytes object, whose overhead ob_alloc leaves out. */
    static inline Py_ssize_t buffer_room(PyObject *object) {
        Py_ssize_t room = ((PyByteArrayObject *)object)->ob_alloc;
        return PY_VERSION_HEX >= 0x030F0000 && room ? room + offsetof(PyBytesObject, ob_sval) + 1 : room;
    }
    """
    PyObject *type_of(PyObject *) noexcept
    Py_ssize_t buffer_room(PyObject *) noexcept
    object PyType_GenericAlloc "allocate_object"(object, Py_ssize_t)
    Py_ssize_t references_to "Py_REFCNT"(PyObject *) noexcept

cdef Py_ssize_t LARGE = LARGE_SLOT, MOST_DUE = DUE_MAX
cdef uint64_t next_seed = 0
cdef object COLLECTION = Collection, HASH = HashValue, LIST = ListValue, SET = SetValue, ZSET = ZSetValue
cdef object TIMED_SET = TimedSet
cdef object QUICKLIST = Quicklist

cdef enum:
    OUTLINE_MAX = 1024  #: bytes that ``outline`` copies
    EXAMINED_MAX = 8192  #: buckets and entries that one call of ``due`` looks at
    DRAWS_MAX = 64

include "buckets.pxi"
include "entries.pxi"
include "tally.pxi"
include "prefetching.pxi"
include "moving.pxi"


def key_weight(bytes key not None, value, bint expires, samples, /):
    cdef CompactEncoding compact = compact_encoding(value)
    if compact is not None:
        return block_room(entry_size(len(key), compact.kind, small_size(compact.kind, start_of(compact)), expires))
    if type(value) is bytes and len(value) <= EMBEDDED_MAX:
        return block_room(entry_size(len(key), AS_TEXT, len(value), expires))
    if type(value) is int and -INT64_MAX - 1 <= value <= INT64_MAX:
        return block_room(entry_size(len(key), AS_INTEGER, sizeof(int64_t), expires))
    return block_room(entry_size(len(key), AS_OBJECT, REFERENCE_SIZE, expires)) + object_weight(value, samples)


def slots_with_objects(tables, list slots, /):
    return [slot for slot in slots if (<KeyTable?>tables[slot]).objects]


def seed_hash(uint64_t seed):
    global next_seed
    next_seed = seed


cdef inline Key as_key(object key) except *:
    if not PyBytes_Check(key):
        raise TypeError(f"a key must be bytes, not {type(key).__name__}")
    return Key(PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))


cdef inline bytes key_bytes(Entry *entry):
    return PyBytes_FromStringAndSize(key_of(entry), key_size_of(entry))


cdef inline int64_t clamped(object stamp) except -1:
    return stamp and max(1, min(stamp, STAMP_MAX))


cdef object scan_keys(KeyTable table, object start, list keys, int flags):
    cdef uint64_t cursor = PyLong_AsUnsignedLongLongMask(start)
    cdef Bucket *bucket = scan_bucket(table, &cursor)
    cdef uint32_t place
    prefetch_bucket(bucket, flags)
    for place in range(bucket.capacity):
        if has_flags(bucket.cells[place], flags):
            keys.append(key_bytes(entry_of(bucket.cells[place])))
    return cursor


cdef Entry *next_entry(KeyTable table, uint32_t *index, uint32_t *place) noexcept:
    """The next entry from a bucket and a place on, or NULL. Safe even if the table has changed since the last call."""
    cdef Bucket *bucket
    while index[0] < table.bucket_count:
        bucket = &table.buckets[index[0]]
        while place[0] < bucket.capacity:
            place[0] += 1
            if bucket.cells[place[0] - 1]:
                return entry_of(bucket.cells[place[0] - 1])
        index[0] += 1
        place[0] = 0
    return NULL


def iterate(KeyTable table, bint with_values):
    cdef uint32_t index = 0, place = 0
    cdef Py_ssize_t count = table.count
    cdef Entry *entry
    while (entry := next_entry(table, &index, &place)) != NULL:
        yield (key_bytes(entry), view_value(entry)) if with_values else key_bytes(entry)
        if table.count != count:
            raise RuntimeError("the table changed size during iteration")


cdef uint32_t draw_place(KeyTable table, object rng, bint volatile, uint32_t *index) except? 0:
    """A random bucket, weighted by its number of eligible keys through rejection, and a rank among those."""
    cdef Bucket *bucket
    cdef uint32_t rank = 0, eligible, bound = 0
    if table.bucket_count > 1:
        bound = 2 * (table.expiring if volatile else table.count) // table.bucket_count + 1
    for _ in range(DRAWS_MAX):
        index[0] = <uint32_t>(<double>rng.random() * table.bucket_count) if bound else 0
        bucket = &table.buckets[index[0]]
        eligible = bucket.expiring if volatile else bucket.count
        rank = <uint32_t>(<double>rng.random() * max(eligible, bound))
        if rank < eligible:
            break
    return rank


cdef int drop_bucket(KeyTable table, list objects) except -1:
    """Free the last bucket with its entries. Their objects are appended to ``objects``, unless that is None."""
    cdef Bucket bucket = table.buckets[table.bucket_count - 1]
    cdef uint32_t place
    table.buckets[table.bucket_count - 1] = EMPTY_BUCKET
    table.bucket_count = max(1, table.bucket_count - 1)
    table.count -= bucket.count
    table.expiring -= bucket.expiring
    prefetch_bucket(&bucket, 0)
    for place in range(bucket.capacity):
        if bucket.cells[place] & CELL_OBJECT:
            table.objects -= 1
            if objects is not None:
                objects.append(<object>object_of(entry_of(bucket.cells[place])))
        if bucket.cells[place]:
            free_entry(table, entry_of(bucket.cells[place]))
    free_bucket(table, &bucket)
    return 0


@cython.no_gc
cdef class KeyTable:
    def __cinit__(self, Tally tally not None):
        self.tally = tally
        self.only = EMPTY_BUCKET
        self.buckets = &self.only
        self.bucket_count = 1
        self.seed = next_seed

    def __dealloc__(self):
        if self.tally is None:
            return
        for _ in range(self.bucket_count):
            drop_bucket(self, None)
        if self.buckets != &self.only:
            free_block(&self.tally.tables, self.buckets)

    # ---- values

    def __len__(self):
        return self.count

    def __contains__(self, key):
        return find_entry(self, as_key(key)) != NULL

    def get(self, key, /):
        cdef Entry *entry = find_entry(self, as_key(key))
        return None if entry == NULL else check_out(self, <bytes>key, entry)

    def view(self, key, /):
        cdef Entry *entry = find_entry(self, as_key(key))
        return None if entry == NULL else view_value(entry)

    def outline(self, key, /):
        cdef Entry *entry = find_entry(self, as_key(key))
        return None if entry == NULL else outline_value(entry)

    def put(self, key, value, /):
        old = self.outline(key)
        if store_value(self, as_key(key), value, NULL).kind == AS_OBJECT and type(value) is not bytes:
            weigh_later(self, <bytes>key)
            if compact_encoding(value) is not None:
                self.tally.checked_out.append(key)
        return old

    def pop(self, key, /):
        cdef Key name = as_key(key)
        cdef Entry *entry = find_entry(self, name)
        if entry == NULL:
            return None
        value = outline_value(entry)
        delete_entry(self, name)
        return value

    def embed(self, key, /):
        cdef Key name = as_key(key)
        cdef Entry *entry = find_entry(self, name)
        if entry == NULL or entry.kind != AS_OBJECT or compact_encoding(<object>object_of(entry)) is None:
            return
        if references_to(object_of(entry)) > 1:
            self.tally.checked_out.append(key)
        else:
            store_embedded(self, name, <object>object_of(entry), NULL)

    # ---- memory

    def embedded_weight(self, key, /):
        cdef Entry *entry = find_entry(self, as_key(key))
        return 0 if entry == NULL or entry.kind == AS_OBJECT else room_of(entry)

    def reweigh(self, key, /):
        cdef Key name = as_key(key)
        cdef Entry *entry = find_entry(self, name)
        if entry == NULL or entry.kind != AS_OBJECT or weigh_quickly(self, entry):
            return
        value = <object>object_of(entry)
        cdef int64_t weight = weigh(value)
        entry = find_entry(self, name)  # a module's code has run
        if entry != NULL and entry.kind == AS_OBJECT and object_of(entry) == <PyObject *>value:
            record_weight(self, entry, weight)

    def disown(self):
        self.tally = DISOWNED

    # ---- expiry

    def expiry(self, key, /):
        cdef Entry *entry = find_entry(self, as_key(key)) if self.expiring else NULL
        return expiry_of(entry)[0] if entry != NULL and entry.expires else None

    def expire_at(self, key, at, /):
        cdef int64_t expiry = 0 if at is None else at
        return set_expiry(self, as_key(key), NULL if at is None else &expiry)

    def some_expiry(self):
        cdef Bucket *bucket
        cdef uint32_t index, place
        for index in range(self.bucket_count):
            bucket = &self.buckets[index]
            for place in range(bucket.capacity if bucket.expiring else 0):
                if bucket.cells[place] & CELL_EXPIRES:
                    return expiry_of(entry_of(bucket.cells[place]))[0]
        return None

    def earliest_expiry(self):
        cdef int64_t earliest = INT64_MAX
        cdef uint32_t index
        for index in range(self.bucket_count):
            earliest = min(earliest, self.buckets[index].soonest)
        return earliest

    def due(self, int64_t now, /):
        cdef list keys = []
        cdef Bucket *bucket
        cdef Entry *entry
        cdef uint32_t place, examined = 0
        cdef int64_t soonest
        for _ in range(self.bucket_count):
            self.next_due %= self.bucket_count
            bucket = &self.buckets[self.next_due]
            if bucket.soonest < now:
                soonest = INT64_MAX
                prefetch_bucket(bucket, CELL_EXPIRES)
                for place in range(bucket.capacity):
                    if bucket.cells[place] & CELL_EXPIRES:
                        entry = entry_of(bucket.cells[place])
                        if expiry_of(entry)[0] >= now:
                            soonest = min(soonest, expiry_of(entry)[0])
                        elif len(keys) == MOST_DUE:
                            return keys
                        else:
                            keys.append(key_bytes(entry))
                bucket.soonest = soonest
                examined += bucket.expiring
            self.next_due += 1
            examined += 1
            if examined > EXAMINED_MAX:
                break
        return keys

    # ---- LRU and LFU

    def stamp(self, key, /):
        cdef Entry *entry = find_entry(self, as_key(key))
        return 0 if entry == NULL else entry.stamp

    def set_stamp(self, key, stamp, /):
        cdef int64_t number = clamped(stamp)
        cdef Entry *entry = find_entry(self, as_key(key))
        if entry != NULL:
            entry.stamp = number

    def fill_stamps(self, stamp, /):
        cdef int64_t number = clamped(stamp)
        cdef uint32_t index = 0, place = 0
        cdef Entry *entry
        while (entry := next_entry(self, &index, &place)) != NULL:
            if not entry.stamp:
                entry.stamp = number

    def clear_stamps(self):
        cdef uint32_t index = 0, place = 0
        cdef Entry *entry
        while (entry := next_entry(self, &index, &place)) != NULL:
            entry.stamp = 0

    # ---- many keys

    def __iter__(self):
        return iterate(self, False)

    def items(self):
        return iterate(self, True)

    def scan(self, cursor, list keys not None, /):
        return scan_keys(self, cursor, keys, 0)

    def scan_objects(self, cursor, list keys not None, /):
        return scan_keys(self, cursor, keys, CELL_OBJECT)

    def sample(self, rng, Py_ssize_t count, bint volatile):
        cdef list keys = []
        cdef Py_ssize_t eligible = self.expiring if volatile else self.count
        cdef int flags = CELL_EXPIRES if volatile else 0
        cdef uint32_t index = 0, place, skip = draw_place(self, rng, volatile, &index) if count < eligible else 0
        cdef Bucket *bucket
        count = min(count, eligible)
        while len(keys) < count:
            bucket = &self.buckets[index]
            for place in range(bucket.capacity if bucket.expiring or not volatile else 0):
                if has_flags(bucket.cells[place], flags):
                    if skip:
                        skip -= 1
                        continue
                    keys.append(key_bytes(entry_of(bucket.cells[place])))
                    if len(keys) == count:
                        break
            index = (index + 1) % self.bucket_count
        return keys

    def take_apart(self):
        cdef Py_ssize_t before
        while self.count:
            before, objects = self.count, []
            drop_bucket(self, objects)
            yield before - self.count, objects

    def check(self):
        cdef uint32_t index, place, count, expiring
        cdef Py_ssize_t total = 0, total_expiring = 0, objects = 0
        cdef Bucket *bucket
        cdef Entry *entry
        for index in range(self.bucket_count):
            bucket = &self.buckets[index]
            count = expiring = 0
            for place in range(bucket.capacity):
                entry = entry_of(bucket.cells[place])
                if entry != NULL:
                    assert find_entry(self, Key(key_of(entry), key_size_of(entry))) == entry
                    assert bucket.cells[place] == cell_for(bucket.cells[place] >> TAG_SHIFT, entry)
                    assert not entry.expires or expiry_of(entry)[0] >= bucket.soonest
                    count += 1
                    objects += entry.kind == AS_OBJECT
                    expiring += entry.expires
            assert count == bucket.count < bucket.capacity and expiring == bucket.expiring
            total += count
            total_expiring += expiring
        assert total == self.count and total_expiring == self.expiring and objects == self.objects
