"""A ``Request`` for each key of a request that may have any number of them."""

from cpython.mem cimport PyMem_Free, PyMem_Malloc

from ..borrowed cimport Py_XDECREF
from ..core cimport FastPath
from ..keyspace cimport KEYS_MAX
from ..requests cimport Request, clear_requests


cdef inline Request *make_keys(Request *request, Request *few, int count) except NULL:
    """Return an array of ``count`` requests, of which the first is a copy of ``request``. The array is ``few`` if that
    has room, which is up to KEYS_MAX. The caller must call ``drop_keys``."""
    cdef Request *keys = few if count <= KEYS_MAX else <Request *>PyMem_Malloc(count * sizeof(Request))
    if keys == NULL:
        raise MemoryError
    clear_requests(keys, count)
    keys[0] = request[0]
    return keys


cdef inline bint seek_keys(FastPath fast_path, Request *keys, int step, int count) except -1:
    """Find the second and later keys, which are ``step`` words apart. False if the Python command must take over."""
    cdef int i
    fast_path.prefetch_other_keys(keys, &keys[0].word[1], step, min(count, <int>KEYS_MAX))
    for i in range(1, count):
        if not fast_path.seek_entry(&keys[i], &keys[0].word[1 + i * step]) or (
            fast_path.clustered and keys[i].slot != keys[0].slot
        ):
            return False
    return True


cdef inline void drop_keys(Request *keys, int count) noexcept:
    cdef int i
    for i in range(1, count):
        Py_XDECREF(keys[i].key)
    if count > KEYS_MAX:
        PyMem_Free(keys)
