"""What the stream handlers share; see ``entries.pyx``."""

from cpython.object cimport PyObject, PyTypeObject

from .....values.fields cimport DictField, IntField, ListField, ObjectField, OptionalIntField, TupleField
from .....values.pack_format cimport Encoded, encode_integer
from ...core cimport FastPath
from ...output cimport add_reply_bulk
from ...requests cimport Word, write_digits


cdef extern from *:
    """
    /* Ids of streams: 128 bits, as an int of Python's and as two numbers. */
    typedef struct { unsigned long long ms, seq; } Id;

    static inline int read_id(PyObject *number, Id *id) {
        unsigned char bytes[16];
        if (PyLong_AsNativeBytes(number, bytes, 16, Py_ASNATIVEBYTES_BIG_ENDIAN | Py_ASNATIVEBYTES_UNSIGNED_BUFFER) < 0)
            return -1;
        id->ms = id->seq = 0;
        for (int i = 0; i < 8; i++) id->ms = id->ms << 8 | bytes[i];
        for (int i = 8; i < 16; i++) id->seq = id->seq << 8 | bytes[i];
        return 0;
    }

    static inline PyObject *make_id(Id id) {
        unsigned char bytes[16];
        for (int i = 7; i >= 0; i--, id.ms >>= 8) bytes[i] = (unsigned char)id.ms;
        for (int i = 15; i >= 8; i--, id.seq >>= 8) bytes[i] = (unsigned char)id.seq;
        return _PyLong_FromByteArray(bytes, 16, 0, 0);
    }
    """
    ctypedef struct Id:
        unsigned long long ms
        unsigned long long seq
    int read_id(PyObject *number, Id *id) except -1
    object make_id(Id id)

cdef extern from "Python.h":
    object PyType_GenericAlloc(PyTypeObject *, Py_ssize_t)
    PyObject *PyTuple_GET_ITEM(PyObject *, Py_ssize_t) noexcept

cdef enum:
    STACK_ENTRIES = 4096  #: The number of entries whose IDs or places have room on the C stack.

cdef PyObject *STREAM  #: The class StreamValue.
#: The offsets of the fields of a StreamValue.
cdef DictField GROUPS
cdef IntField HELD, LENGTH, LAST_ID, FIRST_ID, MAX_DELETED, ADDED
cdef ListField NODES
cdef ObjectField PRODUCERS
cdef OptionalIntField TOP, RADIX

cdef struct NodeFields:
    IntField first, last, count, deleted, size
    ObjectField data
    TupleField fields
cdef NodeFields NODE

cdef enum:  #: The results of ``look_up``. UNREADABLE means that the entry's node is still a listpack, as it was loaded.
    ABSENT, PRESENT, UNREADABLE

cdef struct Found:  #: The position of an entry: the index of its node, and its range of bytes there.
    Py_ssize_t node, begin, end


cdef inline bint is_before(Id one, Id other) noexcept:
    return one.ms < other.ms or (one.ms == other.ms and one.seq < other.seq)


cdef inline Id next_id(Id id) noexcept:
    id.seq += 1
    if not id.seq:
        id.ms += 1
    return id


cdef inline bint is_later(Id id, Id than) noexcept:
    return id.ms > than.ms or (id.ms == than.ms and id.seq > than.seq)


cdef inline long integer_size(long long number) noexcept:
    """The bytes of an integer in a listpack."""
    cdef Encoded encoded
    encode_integer(&encoded, number)
    return encoded.size


cdef inline char *write_id(char *at, Id id) noexcept:
    at = write_digits(at, id.ms)
    at[0] = c"-"
    return write_digits(at + 1, id.seq)


cdef inline int add_reply_id(FastPath fast_path, Id id) except -1:
    cdef char[48] text
    return add_reply_bulk(fast_path, text, write_id(text, id) - text)


cdef inline object text_of(Word *text):
    return text.text[: text.size]


cdef object format_id(Id id)
cdef bint parse_id(Word *text, Id *id, unsigned long long sequence) noexcept
cdef bint parse_range_bound(Word *text, Id *id, bint last) noexcept
cdef long add_reply_forwards(
    FastPath fast_path, PyObject *stream, Id start, Id end, long most, Id *found, bint as_claim=*
) except -2
cdef long add_reply_backwards(FastPath fast_path, PyObject *stream, Id start, Id end, long most) except -2
cdef Py_ssize_t find_entry(PyObject *node, long index, Id *id) except -2
cdef int read_top(PyObject *stream, Id *id) except -1
cdef int look_up(PyObject *stream, Id id, Found *found) except -1
cdef int cut_entries(PyObject *stream, PyObject *node, Py_ssize_t begin, Py_ssize_t end, long count) except -1
cdef int delete_found(PyObject *stream, Id id, Found *found) except -1
cdef int insert_header(FastPath fast_path, size_t before, char sign, long count) except -1
