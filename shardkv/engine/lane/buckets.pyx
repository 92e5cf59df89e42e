"""``Buckets`` in C, for large collections."""

from cpython.object cimport PyObject
from libc.stdint cimport uint32_t

from ...keyspace.hash_slots cimport crc32
from ...values import buckets as plain
from ...values.buckets import Buckets
from .borrowed cimport (
    PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_CheckExact, PyDict_DelItem, PyDict_GET_SIZE, PyDict_Next,
    PyDict_SetItem, PyList_GET_ITEM, PyList_GET_SIZE, slot_add, slot_get, slot_int, slot_offset,
)

BUCKETS = <PyObject *>Buckets
cdef double ROOM = plain._ROOM
cdef long SPARSE = plain._SPARSE

cdef Py_ssize_t DICTS = slot_offset(Buckets, b"_dicts")
cdef Py_ssize_t LOW = slot_offset(Buckets, b"_low")
cdef Py_ssize_t SPLIT = slot_offset(Buckets, b"_split")
cdef Py_ssize_t COUNT = slot_offset(Buckets, b"_count")
cdef Py_ssize_t FULL = slot_offset(Buckets, b"_full")

cdef PyObject *bucket_of(PyObject *buckets, const char *text, Py_ssize_t size) noexcept:
    """The dict that a key is in, or would be."""
    cdef uint32_t digest = crc32(text, size)
    cdef long low = slot_int(buckets, LOW)
    cdef long index = digest & low
    if index < slot_int(buckets, SPLIT):
        index = digest & (low << 1 | 1)
    return PyList_GET_ITEM(slot_get(buckets, DICTS), index)


cdef Py_ssize_t key_count(PyObject *held) noexcept:
    """How many keys a dict or ``Buckets`` have."""
    return PyDict_GET_SIZE(held) if PyDict_CheckExact(held) else slot_int(held, COUNT)


cdef PyObject *dicts_of(PyObject *buckets) noexcept:
    """The list of all dicts."""
    return slot_get(buckets, DICTS)


cdef int put_element(PyObject *data, PyObject *key, PyObject *value) except -1:
    """Store an element in a dict or in Buckets; whether it is new."""
    cdef PyObject *held = dict_at(data, key)
    cdef Py_ssize_t before = PyDict_GET_SIZE(held)
    PyDict_SetItem(held, key, value)
    if PyDict_GET_SIZE(held) == before:
        return False
    if held != data:
        slot_add(data, COUNT, 1)
        if slot_int(data, COUNT) > slot_int(data, FULL):
            (<object>data)._grow()
    return True


cdef int take_element(PyObject *data, PyObject *key) except -1:
    """Delete an existing element."""
    cdef PyObject *held = dict_at(data, key)
    PyDict_DelItem(held, key)
    if held != data:
        one_less(data)
    return 0


cdef inline int one_less(PyObject *buckets) except -1:
    slot_add(buckets, COUNT, -1)
    if slot_int(buckets, COUNT) < slot_int(buckets, FULL) >> 1:
        (<object>buckets)._shrink()
    return 0


cdef PyObject *key_at(PyObject *held, Py_ssize_t place) noexcept:
    """The key at a position in a dict."""
    cdef PyObject *key = NULL
    cdef PyObject *value
    cdef Py_ssize_t at = 0
    while place >= 0:
        PyDict_Next(held, &at, &key, &value)
        place -= 1
    return key


cdef PyObject *draw(PyObject *buckets, object rng, PyObject **bucket) except NULL:
    """A random key and its dict. The same random numbers give the same key as in ``Buckets``."""
    cdef PyObject *dicts = slot_get(buckets, DICTS)
    cdef PyObject *held
    cdef long low = slot_int(buckets, LOW), count = slot_int(buckets, COUNT), index, place
    cdef uint32_t digest
    cdef double expected, most
    random = rng.random
    while True:
        digest = <uint32_t>(<double>random() * 4294967296.0)
        index = digest & low
        expected = <double>count / <double>(low + 1)
        if index < slot_int(buckets, SPLIT):
            index = digest & (low << 1 | 1)
            expected /= 2
        held = PyList_GET_ITEM(dicts, index)
        most = expected * ROOM + 1
        if most < PyDict_GET_SIZE(held):
            most = PyDict_GET_SIZE(held)
        place = <long>(<double>random() * most)
        if place < PyDict_GET_SIZE(held):
            break
        if count < PyList_GET_SIZE(dicts) * SPARSE:
            # The table is at its minimum size and nearly empty.
            place = <long>(<double>random() * count)
            index = 0
            held = PyList_GET_ITEM(dicts, 0)
            while place >= PyDict_GET_SIZE(held):
                place -= PyDict_GET_SIZE(held)
                index += 1
                held = PyList_GET_ITEM(dicts, index)
            break
    bucket[0] = held
    return key_at(held, place)


cdef object pop_random(PyObject *buckets, object rng):
    """Remove a random key from Buckets."""
    cdef PyObject *held
    member = <object>draw(buckets, rng, &held)
    PyDict_DelItem(held, <PyObject *>member)
    one_less(buckets)
    return member
