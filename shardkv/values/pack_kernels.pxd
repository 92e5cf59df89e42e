"""Listpack encodings in blocks of their own."""

from libc.stdint cimport uint8_t, uint64_t, uintptr_t

from .pack_format cimport Packed
from .pages cimport resize_block


cdef class Small:
    cdef uint64_t address  #: of its block
    cdef readonly int kind


cdef class Pack(Small):
    pass


cdef class IntSet(Small):
    pass


cdef Small copy_of(int kind, const uint8_t *start)
cdef bint is_valid(int kind, uint8_t *start, Py_ssize_t size, Py_ssize_t most, Py_ssize_t longest) except -1


cdef inline uint8_t *start_of(Small small) noexcept:
    return <uint8_t *><uintptr_t>small.address


cdef inline Packed packed_of(Small small) noexcept:
    return Packed(start_of(small), 0, &small.address, NULL, resize_block)
