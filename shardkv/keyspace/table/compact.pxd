"""The compact key table for other compiled modules. A change of a key invalidates pointers to its entry."""

cimport cython
from cpython.object cimport PyObject
from libc.stdint cimport int64_t, uint32_t, uint64_t

from ...values.pages cimport Count


cdef extern from "entries.h":
    enum:
        LONG_KEY, EMBEDDED_MAX, REFERENCE_SIZE, CELL_EXPIRES, CELL_OBJECT, TAG_SHIFT
        AS_TEXT, AS_INTEGER, AS_OBJECT

    ctypedef uint64_t Cell

    ctypedef struct Entry:
        int key_size, kind
        bint expires
        int64_t stamp

    ctypedef struct Bucket:
        Cell *cells
        int64_t soonest
        uint32_t capacity, count, expiring, mixer

    int64_t *expiry_of(Entry *) noexcept
    Py_ssize_t key_size_of(Entry *) noexcept
    char *key_of(Entry *) noexcept
    char *value_of(Entry *) noexcept
    Py_ssize_t value_size_of(Entry *) noexcept
    bint has_long_sizes(Py_ssize_t key_size, int kind, Py_ssize_t value_size) noexcept
    Py_ssize_t entry_size(Py_ssize_t key_size, int kind, Py_ssize_t value_size, bint expires) noexcept
    void write_sizes(Entry *, Py_ssize_t key_size, int kind, Py_ssize_t value_size) noexcept
    int64_t weight_of(Entry *) noexcept
    void set_weight(Entry *, int64_t weight) noexcept
    int64_t integer_of(Entry *) noexcept
    PyObject *object_of(Entry *) noexcept
    Entry *entry_of(Cell) noexcept
    Cell cell_for(uint32_t tag, Entry *) noexcept
    uint32_t tag_of(uint64_t seed, const char *key, Py_ssize_t size) noexcept
    uint32_t home_of(Bucket *, uint32_t tag) noexcept
    uint32_t place_after(Bucket *, uint32_t place) noexcept
    uint32_t next_match(Bucket *, uint32_t place, uint32_t tag) noexcept
    Cell *probe(Bucket *, uint32_t tag, const char *key, Py_ssize_t size) noexcept


cdef struct Key:
    const char *text
    Py_ssize_t size


cdef struct Lookup:  #: a key that will be needed soon; the caller sets the first two fields
    PyObject *table
    Key key
    Bucket *bucket
    uint32_t tag


@cython.final
cdef class Accounting:
    cdef Count keys, tables
    cdef readonly double limit, early_limit
    cdef readonly Py_ssize_t waiting
    cdef Py_ssize_t may_wait
    cdef int64_t peak


@cython.final
cdef class Tally:
    cdef Count keys, tables
    cdef readonly Accounting accounting
    cdef readonly object checked_out
    cdef readonly set unweighed


@cython.no_gc
cdef class KeyTable:
    cdef Bucket *buckets  #: points to ``only`` until the table is split
    cdef uint64_t seed
    cdef Bucket only
    cdef Py_ssize_t count
    cdef readonly uint32_t expiring, objects
    cdef uint32_t bucket_count, next_due
    cdef Tally tally


cdef Cell *find_cell(KeyTable table, Key key) noexcept
cdef Entry *find_entry(KeyTable table, Key key) noexcept
cdef Entry *store_bytes(KeyTable table, Key key, int kind, const void *value, Py_ssize_t size, int64_t *expiry) except NULL
cdef Entry *store_value(KeyTable table, Key key, object value, int64_t *expiry) except NULL
cdef Entry *store_embedded(KeyTable table, Key key, object value, int64_t *expiry) except NULL
cdef int set_expiry(KeyTable table, Key key, int64_t *expiry) except -2
cdef int delete_entry(KeyTable table, Key key) except -1
cdef object view_value(Entry *entry)
cdef object outline_value(Entry *entry)
cdef int weigh_later(KeyTable table, bytes key) except -1
cdef int note_change(KeyTable table, Entry *entry) except -1
cdef Bucket *scan_bucket(KeyTable table, uint64_t *cursor) noexcept
cdef void prefetch_bucket(Bucket *bucket, int flags) noexcept
cdef void prefetch_keys(Lookup *lookups, int count) noexcept


cdef inline int64_t counted_bytes(Accounting accounting) noexcept:
    return accounting.keys.bytes + accounting.tables.bytes


cdef inline void note_peak(Accounting accounting, int64_t unfreed) noexcept:
    accounting.peak = max(accounting.peak, counted_bytes(accounting) + unfreed)


cdef inline bint is_due(Accounting accounting) noexcept:
    return accounting.waiting > accounting.may_wait or counted_bytes(accounting) > accounting.limit


cdef inline bint is_near_limit(Accounting accounting) noexcept:
    return counted_bytes(accounting) > accounting.early_limit
