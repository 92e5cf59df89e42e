"""From a key to its hash slot, and to its bucket, in C."""

from libc.stdint cimport uint32_t

cdef int slot_of(const char *text, Py_ssize_t size) noexcept nogil
cdef uint32_t crc32(const char *text, Py_ssize_t size) noexcept
