"""A list, set, sorted set or hash as a handler sees it: a listpack encoding, embedded or not, or a large one."""

from cpython.object cimport PyObject
from libc.stdint cimport uint8_t

from ...keyspace.table.compact cimport AS_OBJECT
from ...values.compact_buckets cimport Text
from ...values.pack_format cimport DIGITS_MAX, Encoded, Packed, element_text, encode_element
from .core cimport FastPath
from .output cimport add_reply_bulk
from .requests cimport Request, Word


cdef enum:
    MANY = 4096  #: maximum elements per request; more are left to Python, which is timed for the slow log


cdef struct Held:
    int kind  #: of its listpack encoding, or AS_OBJECT
    Packed small
    PyObject *value  #: NULL if it is embedded
    PyObject *data  #: ``value._data``


cdef struct Spelled:  #: an element as text
    Word word
    char[DIGITS_MAX] digits


cdef bint hold(Request *request, int family, Held *held) noexcept
cdef bint hold_to_edit(Request *request, int family, Held *held) noexcept
cdef int create(FastPath fast_path, Request *request, int family, int kind, Held *held) except -1
cdef int edited(FastPath fast_path, Request *request, Held *held) except -1
cdef int record_changes(FastPath fast_path, Request *request, Held *held, Py_ssize_t changes) except -1
cdef Py_ssize_t count_of(Held *held) noexcept
cdef bint find_key(Held *held, Word *key, Spelled *value) noexcept
cdef bint delete_key(Held *held, Word *key) except -1
cdef int remove_keys(FastPath fast_path, Request *request, Held *held) except -1
cdef bint are_distinct(Word *words, int count, int step) noexcept
cdef int insert_words(Packed *small, uint8_t *at, Word *words, int count, bint backwards) except -1
cdef bytes random_key(FastPath fast_path, Held *held)
cdef int add_reply_rows(FastPath fast_path, Held *held, bint keys, bint values) except -1
cdef int add_reply_random(FastPath fast_path, Request *request, Held *held) except -1


cdef inline bint is_large(Held *held) noexcept:
    return held.kind == AS_OBJECT


cdef inline Text as_text(Word *word) noexcept:
    return Text(word.text, word.size)


cdef inline void encode(Encoded *made, Word *word) noexcept:
    encode_element(made, word.text, word.size)


cdef inline void spell(uint8_t *at, Spelled *spelled) noexcept:
    spelled.word.text = element_text(at, spelled.digits, &spelled.word.size)


cdef inline int add_reply_element(FastPath fast_path, uint8_t *at) except -1:
    cdef Spelled spelled
    spell(at, &spelled)
    return add_reply_bulk(fast_path, spelled.word.text, spelled.word.size)


cdef inline int add_reply_text(FastPath fast_path, Text text) except -1:
    return add_reply_bulk(fast_path, text.start, text.size)
