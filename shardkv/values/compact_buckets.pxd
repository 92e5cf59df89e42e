"""The elements of a large hash, set or sorted set. Changing a key invalidates pointers to its element."""

from libc.stdint cimport uint8_t, uint32_t, uint64_t, uintptr_t
from libc.string cimport memcpy

from .pages cimport Count


cdef enum:
    LONG = 255  #: in place of a key's size: both sizes follow the header
    CHECK_SHIFT = 48  #: a cell has 16 bits of its key's hash above the address of the element

cdef enum:  #: flags of an element
    AS_TRUE = 0  #: it has no value
    AS_BYTES = 1
    AS_FLOAT = 2
    SHARED = 4  #: an ``Order`` refers to it too


cdef struct Element:  #: the header of one block of memory, which goes on with the key and the value
    uint8_t key_size, value_size, flags


cdef struct Text:
    const char *start
    Py_ssize_t size


cdef struct Bucket:
    uint64_t *cells  #: ``capacity`` cells in the order of insertion, then as many tags: one byte of each key's hash
    uint32_t count, capacity


cdef struct Search:  #: a key that will be needed soon; the caller sets the first two fields
    void *buckets
    Text key
    Bucket *bucket
    uint64_t *cell
    size_t digest


cdef class CompactBuckets:
    cdef Bucket *buckets
    cdef uint32_t bucket_count
    cdef uint32_t low  #: the bits of a hash that name a bucket which is not split yet
    cdef bint keyed  #: that hash is Python's, and not CRC-32
    cdef Py_ssize_t count
    cdef Count size  #: of the object and all its blocks

    cdef Element *find(self, Text key) noexcept
    cdef Element *store(self, Text key, int kind, Text value) except NULL
    cdef bint discard(self, Text key) noexcept
    cdef Element *relocate(self, Element *element) noexcept
    cdef Element *draw(self, object rng) except NULL
    cdef Element **gather(self, uint64_t *cursor, Py_ssize_t count, Py_ssize_t *size) except NULL


cdef Element *new_element(Text key, int kind, Text value) except NULL
cdef void release(Element *element) noexcept
cdef void prefetch_elements(Bucket *bucket) noexcept
cdef void prefetch_searches(Search *searches, int count) noexcept


cdef inline Element *element_at(Bucket *bucket, uint32_t place) noexcept:
    return <Element *><uintptr_t>(bucket.cells[place] & (1ULL << CHECK_SHIFT) - 1)


cdef inline Py_ssize_t long_size(Element *element, int which) noexcept:
    cdef Py_ssize_t size
    memcpy(&size, <char *>(element + 1) + which * sizeof(size), sizeof(size))
    return size


cdef inline Text key_of(Element *element) noexcept:
    if element.key_size == LONG:
        return Text(<char *>(element + 1) + 2 * sizeof(Py_ssize_t), long_size(element, 0))
    return Text(<char *>(element + 1), element.key_size)


cdef inline Text value_of(Element *element) noexcept:
    cdef Text key = key_of(element)
    return Text(key.start + key.size, long_size(element, 1) if element.key_size == LONG else element.value_size)


cdef inline double float_of(Element *element) noexcept:
    cdef double number
    memcpy(&number, value_of(element).start, sizeof(number))
    return number


cdef inline bytes bytes_of(Text text):
    return text.start[: text.size]


cdef inline Text text_of(bytes data) except *:
    return Text(data, len(data))
