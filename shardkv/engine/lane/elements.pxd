"""Elements of collections, in whichever form a collection is held: a dict, ``Buckets``, or packed by msgpack."""

from cpython.object cimport PyObject

from ...values.compact_buckets cimport Bucket
from .core cimport Lane
from .requests cimport Word


cdef enum Found:
    MISSING = 0
    THERE = 1
    UNKNOWN = 2  #: a form that only Python reads


cdef Py_ssize_t count_of(PyObject *data) except -1
cdef Found find_element(PyObject *data, Word *key, Word *value, bint pairs) except *
cdef const unsigned char *packed_elements(PyObject *data, Py_ssize_t *count) noexcept
cdef const unsigned char *next_element(const unsigned char *at, Word *element) noexcept
cdef int add_reply_bucket(Lane lane, Bucket *bucket, bint keys, bint values) except -1
cdef bint add_reply_elements(Lane lane, PyObject *data, bint pairs, bint keys, bint values) except -1
cdef int add_reply_random(Lane lane, PyObject *data, Word *wanted) except -1
