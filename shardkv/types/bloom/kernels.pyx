"""Compiled versions of each type's ``loops_pure.py``, which documents them, built as a single extension.

Loaders validate every value. The kernels still derive their bounds from the sizes of the buffers that they are given.
"""

from cpython.array cimport array, clone
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.math cimport M_PI, isfinite, log, log1p, pow
from libc.stdint cimport UINT32_MAX, int64_t, uint8_t, uint32_t, uint64_t
from libc.stdlib cimport qsort
from libc.string cimport memcpy


cdef inline int require(bint consistent) except -1:
    if not consistent:
        raise ValueError("the parameters do not match the size of the buffer")
    return 0


cdef inline uint64_t murmur64(const char *data, size_t size, uint64_t seed) noexcept:
    cdef uint64_t factor = 0xC6A4A7935BD1E995ULL, word, mixed = seed ^ (size * factor)
    cdef size_t i
    for i in range(size >> 3):
        memcpy(&word, data + 8 * i, 8)
        word *= factor
        mixed = (mixed ^ (word ^ word >> 47) * factor) * factor
    if size & 7:
        for i in range(size - (size & 7), size):
            mixed ^= <uint64_t><uint8_t>data[i] << 8 * (i & 7)
        mixed *= factor
    mixed = (mixed ^ mixed >> 47) * factor
    return mixed ^ mixed >> 47


cdef inline uint32_t murmur32(const char *data, size_t size, uint32_t seed) noexcept:
    cdef uint32_t factor = 0x5BD1E995, word, mixed = seed ^ <uint32_t>size
    cdef size_t i
    for i in range(size >> 2):
        memcpy(&word, data + 4 * i, 4)
        word *= factor
        mixed = mixed * factor ^ (word ^ word >> 24) * factor
    if size & 3:
        for i in range(size - (size & 3), size):
            mixed ^= <uint32_t><uint8_t>data[i] << 8 * (i & 3)
        mixed *= factor
    mixed = (mixed ^ mixed >> 13) * factor
    return mixed ^ mixed >> 15


cdef inline size_t cell_of(const char *data, size_t size, size_t width, size_t row) noexcept:
    return row * width + murmur32(data, size, row) % width


include "buffers.pxi"
include "bf/loops.pxi"
include "cuckoo/loops.pxi"
include "cms/loops.pxi"
include "topk/loops.pxi"
include "tdigest/loops.pxi"
