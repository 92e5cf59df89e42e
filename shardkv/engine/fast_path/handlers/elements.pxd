"""A list, set, sorted set or hash as a handler sees it. Its encoding is compact, embedded or not, or else large."""

from cpython.object cimport PyObject
from libc.stdint cimport uint8_t

from ....keyspace.table.compact cimport AS_OBJECT
from ....values.compact_buckets cimport Text
from ....values.pack_format cimport DIGITS_MAX, Encoded, Packed, element_text, encode_element
from ..core cimport FastPath
from ..output cimport add_reply_bulk
from ..requests cimport Request, Word


cdef enum:
    ELEMENTS_MOST = 4096  #: The most elements per request. More are left to Python, which is timed for the slow log.


cdef struct OpenCollection:
    int kind  #: The compact encoding, or AS_OBJECT for a large collection.
    Packed compact
    PyObject *value  #: The Python object, or NULL if the collection is embedded.
    PyObject *data  #: The ``_data`` of the Python object.


cdef struct ElementText:  #: An element as text.
    Word word
    char[DIGITS_MAX] digits


cdef void open_object(PyObject *value, OpenCollection *opened) noexcept
cdef bint open_collection(Request *request, int family, OpenCollection *opened) noexcept
cdef bint open_to_edit(Request *request, int family, OpenCollection *opened) noexcept
cdef int create_collection(FastPath fast_path, Request *request, int family, int kind, OpenCollection *opened) except -1
cdef int end_edit(FastPath fast_path, Request *request, OpenCollection *opened) except -1
cdef int record_changes(FastPath fast_path, Request *request, OpenCollection *opened, Py_ssize_t changes) except -1
cdef Py_ssize_t count_of(OpenCollection *opened) noexcept
cdef bint find_key(OpenCollection *opened, Word *key, ElementText *value) noexcept
cdef bint delete_key(OpenCollection *opened, Word *key) except -1
cdef int remove_keys(FastPath fast_path, Request *request, OpenCollection *opened) except -1
cdef bint are_distinct(Word *words, int count, int step) noexcept
cdef int insert_words(Packed *compact, uint8_t *at, Word *words, int count, bint backwards) except -1
cdef bytes draw_key(FastPath fast_path, OpenCollection *opened)
cdef int add_reply_rows(FastPath fast_path, OpenCollection *opened, bint keys, bint values) except -1
cdef int add_reply_random(FastPath fast_path, Request *request, OpenCollection *opened) except -1


cdef inline bint is_large(OpenCollection *opened) noexcept:
    return opened.kind == AS_OBJECT


cdef inline Text as_text(Word *word) noexcept:
    return Text(word.text, word.size)


cdef inline void encode(Encoded *made, Word *word) noexcept:
    encode_element(made, word.text, word.size)


cdef inline void read_element_text(uint8_t *at, ElementText *text) noexcept:
    text.word.text = element_text(at, text.digits, &text.word.size)


cdef inline int add_reply_element(FastPath fast_path, uint8_t *at) except -1:
    cdef ElementText text
    read_element_text(at, &text)
    return add_reply_bulk(fast_path, text.word.text, text.word.size)


cdef inline int add_reply_text(FastPath fast_path, Text text) except -1:
    return add_reply_bulk(fast_path, text.start, text.size)
