"""Aggregators (see ``aggregation.py``) for compiled code."""

from libc.stdint cimport int64_t


cdef class Aggregator:
    cdef readonly int kind
    cdef public bint scaled
    cdef readonly int64_t duration, alignment, low, high, start, end
    cdef public int64_t count, area_from, previous_time
    cdef public double total, squares, least, most, previous_value

    cpdef void open(self, int64_t time) noexcept
    cdef void add(self, int64_t time, double value) noexcept
