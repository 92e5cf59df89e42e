# cython: boundscheck=True, cdivision=False
"""kernels_pure.py, compiled."""

from cpython cimport array
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp

import array

from ....values.hashes import HashValue

cdef extern from "Python.h":
    bint PyObject_IS_GC(object)
    void PyObject_GC_UnTrack(void*)

cdef enum:
    PAGE_BITS = 10
    PLACE_MASK = (1 << PAGE_BITS) - 1

cdef array.array IDS = array.array("I")


def gather(dict pages not None, docs):
    cdef bint packed = type(docs) is array.array and docs.typecode == "I"
    cdef array.array ids = docs if packed else array.clone(IDS, len(docs), False)
    cdef Py_ssize_t at, doc, current = -1
    cdef list found = PyList_New(len(ids))
    cdef double number
    for at in range(0 if packed else len(ids)):
        ids.data.as_uints[at] = docs[at]
    page = None
    for at in range(len(ids)):
        doc = ids.data.as_uints[at]
        if doc >> PAGE_BITS != current:
            current = doc >> PAGE_BITS
            page = pages.get(current)
        if type(page) is list:
            value = (<list>page)[doc & PLACE_MASK]
        elif type(page) is dict:
            value = (<dict>page).get(doc & PLACE_MASK)
        elif page is None:
            value = None
        else:
            number = (<array.array?>page).data.as_doubles[doc & PLACE_MASK]
            value = <object>number if number == number else None
        Py_INCREF(value)
        PyList_SET_ITEM(found, at, value)
    return found


cdef inline Py_ssize_t _size_at(const unsigned char** at) noexcept:
    """Reads the header of a msgpack map or string."""
    cdef unsigned char head = at[0][0]
    cdef Py_ssize_t size = 0
    at[0] += 1
    if head < 0xC0:
        return head & (0x0F if head < 0xA0 else 0x1F)
    for _ in range(1 if head == 0xD9 else 4 if head & 1 else 2):
        size = size << 8 | at[0][0]
        at[0] += 1
    return size


cdef object _packed_field(bytes packed, bytes name):
    cdef const unsigned char* at = packed
    cdef Py_ssize_t size
    cdef bint wanted
    for _ in range(_size_at(&at)):
        size = _size_at(&at)
        wanted = size == len(name) and not memcmp(at, <char*>name, size)
        at += size
        size = _size_at(&at)
        if wanted:
            return at[:size]
        at += size
    return None


def hash_columns(list values not None, list names not None):
    """Packed hashes are searched in place."""
    cdef list columns = [[] for _ in names]
    cdef Py_ssize_t at
    cdef bint packed
    for value in values:
        if type(value) is not HashValue or value.times is not None:
            return None
        fields = value._data
        packed = type(fields) is bytes
        if not packed and (fields := value.plain_fields()) is None:
            return None
        for at in range(len(names)):
            (<list>columns[at]).append(_packed_field(fields, names[at]) if packed else (<dict>fields).get(names[at]))
    return columns


def untracked(holder):
    if PyObject_IS_GC(holder):
        PyObject_GC_UnTrack(<void*>holder)
    return holder
