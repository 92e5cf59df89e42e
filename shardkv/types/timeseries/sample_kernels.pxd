"""Packed runs of samples (see ``samples.py``) for compiled code."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport int64_t


cdef enum:
    RENDERED_MOST = 80  #: bytes of one sample in a reply


cdef struct Sample:
    int64_t time
    double value


cdef inline Sample *samples_of(bytes run) noexcept:
    return <Sample *>PyBytes_AS_STRING(run)


cdef inline Py_ssize_t count_of(bytes run) except -1:
    return len(run) // sizeof(Sample)


cdef inline bytes new_run(Py_ssize_t count):
    return PyBytes_FromStringAndSize(NULL, count * sizeof(Sample))


cdef inline bytes first_of(bytes run, Py_ssize_t count):
    return run if count == count_of(run) else PyBytes_FromStringAndSize(PyBytes_AS_STRING(run), count * sizeof(Sample))


cdef inline Py_ssize_t count_up_to(const Sample *samples, Py_ssize_t high, int64_t time) noexcept:
    """How many of ``high`` ascending samples are at or before ``time``."""
    cdef Py_ssize_t low = 0, middle
    while low < high:
        middle = (low + high) // 2
        if samples[middle].time <= time:
            low = middle + 1
        else:
            high = middle
    return low


cdef char *write_header(char *at, char sign, int64_t number) noexcept
cdef char *write_sample(char *at, int64_t time, double value, bint resp3) except NULL
