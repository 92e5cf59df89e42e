"""The compiled version of ``SyncThread._serve`` (``disk/sync_thread.py``), which runs without the GIL."""

from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from libc.errno cimport EINTR, EIO, errno
from libc.stdint cimport int64_t
from posix.time cimport CLOCK_BOOTTIME
from posix.unistd cimport fsync, pwrite, read, write

from .system cimport clock_seconds


cdef struct Job:
    int64_t descriptor, size, offset


cdef struct Result:
    int64_t error
    double seconds


cdef int run(Job *job, const void *buffer) noexcept nogil:
    """Return the error number, or 0."""
    cdef ssize_t done
    while True:
        done = pwrite(job.descriptor, buffer, job.size, job.offset) if job.size else fsync(job.descriptor)
        if done >= 0:
            return 0 if done == job.size else EIO
        if errno != EINTR:
            return errno


def serve(int jobs, int results, buffer):
    """Do the jobs that arrive in one pipe until it is closed, and write their results to the other."""
    cdef Job job
    cdef Result result
    cdef ssize_t got
    cdef double began
    cdef Py_buffer view
    PyObject_GetBuffer(buffer, &view, PyBUF_SIMPLE)
    with nogil:
        while (got := read(jobs, &job, sizeof(job))) > 0 or (got < 0 and errno == EINTR):
            if got > 0:
                began = clock_seconds(CLOCK_BOOTTIME)
                result.error = run(&job, view.buf)
                result.seconds = clock_seconds(CLOCK_BOOTTIME) - began
                write(results, &result, sizeof(result))
    PyBuffer_Release(&view)
