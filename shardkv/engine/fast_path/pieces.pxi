# Joins the pieces that a round has collected for the replicas or the AOF; part of replication.pyx and rounds.pyx.

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.string cimport memcpy

from shardkv.engine.fast_path.borrowed cimport (
    PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyList_GET_ITEM, Py_XDECREF,
)

cdef extern from "Python.h":
    void Py_SET_SIZE(PyObject *, Py_ssize_t) noexcept

cdef enum:
    KEPT_PLACES = 64  #: A list of up to this many pieces keeps its memory for the next round.


cdef inline void end_bytes_at(bytes data, Py_ssize_t size) noexcept:
    """Set the length of new bytes, within the memory that they have."""
    Py_SET_SIZE(<PyObject *>data, size)
    PyBytes_AS_STRING(<PyObject *>data)[size] = 0


cdef bytes take_pieces(list pieces, Py_ssize_t room):
    """Empty a list of bytes, and return them joined. With ``room`` the result is new, and can grow by that much."""
    cdef Py_ssize_t i, size = 0, count = len(pieces)
    cdef PyObject *piece
    cdef bytes data
    for i in range(count):
        if not PyBytes_CheckExact(PyList_GET_ITEM(<PyObject *>pieces, i)):
            pieces[i] = b"".join((pieces[i],))
        size += PyBytes_GET_SIZE(PyList_GET_ITEM(<PyObject *>pieces, i))
    if count == 1 and not room:
        data = pieces[0]
    else:
        data, size = PyBytes_FromStringAndSize(NULL, size + room), 0
        for i in range(count):
            piece = PyList_GET_ITEM(<PyObject *>pieces, i)
            memcpy(PyBytes_AS_STRING(<PyObject *>data) + size, PyBytes_AS_STRING(piece), PyBytes_GET_SIZE(piece))
            size += PyBytes_GET_SIZE(piece)
        if room:
            end_bytes_at(data, size)
    if count > KEPT_PLACES:
        del pieces[:]
        return data
    for i in range(count):
        Py_XDECREF(PyList_GET_ITEM(<PyObject *>pieces, i))
    Py_SET_SIZE(<PyObject *>pieces, 0)
    return data
