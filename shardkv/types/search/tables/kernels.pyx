# cython: boundscheck=True, cdivision=False
"""kernels_pure.py, compiled."""

from cpython cimport array
from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.ref cimport Py_INCREF

import array

from ....values.hashes import HashValue
from ....values.pack_format cimport AS_TIMED_HASH
from ....values.pack_kernels cimport Pack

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


def hash_columns(list values not None, list names not None):
    cdef list columns = [[] for _ in names]
    cdef Py_ssize_t at
    for value in values:
        if type(value) is not HashValue or value._times is not None:
            return None
        fields = value._data
        if type(fields) is Pack and (<Pack>fields).kind == AS_TIMED_HASH:
            return None
        for at in range(len(names)):
            (<list>columns[at]).append(fields.get(names[at]))
    return columns


def untracked(holder):
    if PyObject_IS_GC(holder):
        PyObject_GC_UnTrack(<void*>holder)
    return holder
