"""``Buckets`` in C, for large collections."""

from cpython.object cimport PyObject

from .borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_CheckExact, PyDict_GetItemWithError


cdef PyObject *BUCKETS  #: the class

cdef PyObject *bucket_of(PyObject *buckets, const char *text, Py_ssize_t size) noexcept
cdef Py_ssize_t key_count(PyObject *held) noexcept
cdef PyObject *dicts_of(PyObject *buckets) noexcept
cdef int put_element(PyObject *data, PyObject *key, PyObject *value) except -1
cdef int take_element(PyObject *data, PyObject *key) except -1
cdef PyObject *key_at(PyObject *held, Py_ssize_t place) noexcept
cdef PyObject *draw(PyObject *buckets, object rng, PyObject **bucket) except NULL
cdef object pop_random(PyObject *buckets, object rng)


cdef inline PyObject *dict_at(PyObject *held, PyObject *key) noexcept:
    """The dict that a key of a dict or of ``Buckets`` is in, or would be."""
    return held if PyDict_CheckExact(held) else bucket_of(held, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))


cdef inline PyObject *look(PyObject *held, PyObject *key) except? NULL:
    """Look up a key in a dict or ``Buckets``. The reference is borrowed."""
    return PyDict_GetItemWithError(dict_at(held, key), key)
