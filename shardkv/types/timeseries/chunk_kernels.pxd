"""Chunks (see ``chunks.py``) for compiled code."""

from libc.stdint cimport int64_t, uint64_t


cdef class Chunk:
    cdef unsigned char *buffer
    cdef readonly Py_ssize_t size, count, bits
    cdef readonly int64_t first_time, last_time, step
    cdef readonly double first_value, last_value
    cdef readonly unsigned char leading, trailing
    cdef readonly bint compressed
    cdef int64_t planned  #: scratch space of the fast path: the latest timestamp that the request will add

    cpdef bint append(self, int64_t time, double value) noexcept
    cdef int grow(self, Py_ssize_t more) except -1
