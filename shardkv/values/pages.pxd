"""The allocator of keys and elements. A function that takes a count keeps it current, unless it is NULL."""

from libc.stdint cimport int64_t


cdef extern from "blocks.h":
    enum:
        POOLED, POOLED_MAX, CLASS_COUNT

    ctypedef struct Count:
        int64_t bytes
        Count *total

    int class_of(Py_ssize_t size) noexcept
    Py_ssize_t block_room(Py_ssize_t size) noexcept
    void add_bytes(Count *count, int64_t more) noexcept


cdef void *allocate_block(Count *count, Py_ssize_t size) noexcept
cdef void *allocate_zeroed(Count *count, Py_ssize_t size) noexcept
cdef void *resize_block(Count *count, void *block, Py_ssize_t size) noexcept
cdef void free_block(Count *count, void *block) noexcept
cdef Py_ssize_t room_of(void *block) noexcept
cdef bint must_move(void *block) noexcept
cdef void *move_block(void *block) noexcept
