"""Compact encodings in blocks of their own."""

from libc.stdint cimport uint8_t, uint64_t, uintptr_t

from .pack_format cimport Packed
from .pages cimport resize_block


cdef class CompactEncoding:
    cdef uint64_t address  #: of its block
    cdef readonly int kind


cdef class Pack(CompactEncoding):
    pass


cdef class IntSet(CompactEncoding):
    pass


cdef CompactEncoding copy_of(int kind, const uint8_t *start)
cdef bint is_valid(int kind, uint8_t *start, Py_ssize_t size, Py_ssize_t most, Py_ssize_t longest) except -1


cdef inline uint8_t *start_of(CompactEncoding compact) noexcept:
    return <uint8_t *><uintptr_t>compact.address


cdef inline Packed packed_of(CompactEncoding compact) noexcept:
    return Packed(start_of(compact), 0, &compact.address, NULL, resize_block)
