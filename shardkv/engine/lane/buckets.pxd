"""Changes of a collection's live elements, which are in a dict or in ``CompactBuckets``."""

from cpython.object cimport PyObject

from ...values.compact_buckets cimport AS_BYTES, AS_TRUE, CompactBuckets, Text
from .borrowed cimport PyDict_CheckExact, PyDict_GET_SIZE, type_of
from .requests cimport Word


cdef inline bint is_buckets(PyObject *data) noexcept:
    return type_of(data) == <PyObject *>CompactBuckets


cdef inline Text as_text(Word *word) noexcept:
    return Text(word.text, word.size)


cdef inline bint put_element(PyObject *data, Word *key, Word *value) except -1:
    """Store a field, or with ``value`` NULL a member; whether it is new."""
    cdef Py_ssize_t before
    if PyDict_CheckExact(data):
        before = PyDict_GET_SIZE(data)
        (<dict>data)[key.text[: key.size]] = <object>True if value == NULL else <object>value.text[: value.size]
        return PyDict_GET_SIZE(data) > before
    before = (<CompactBuckets>data).count
    if value == NULL:
        (<CompactBuckets>data).store(as_text(key), AS_TRUE, Text(b"", 0))
    else:
        (<CompactBuckets>data).store(as_text(key), AS_BYTES, as_text(value))
    return (<CompactBuckets>data).count > before


cdef inline int take_element(PyObject *data, Text key) except -1:
    """Delete an existing element."""
    if PyDict_CheckExact(data):
        del (<dict>data)[key.start[: key.size]]
    else:
        (<CompactBuckets>data).discard(key)
    return 0
