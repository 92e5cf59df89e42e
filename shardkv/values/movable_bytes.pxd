"""What the fast path uses of ``MovableBytes``."""

from .owned_block cimport OwnedBlock


cdef class MovableBytes(OwnedBlock):
    cdef Py_ssize_t size

    cdef char *reserve(self, Py_ssize_t more) except NULL
    cdef void cut(self, Py_ssize_t begin, Py_ssize_t end) noexcept
