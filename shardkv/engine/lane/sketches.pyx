"""Lane paths for HyperLogLogs: a PFADD that changes no register of a dense one, and a cached PFCOUNT."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport uint64_t
from libc.string cimport memcmp, memcpy

from ...values.hyperloglog import pattern
from .core cimport Lane
from .keyspace cimport miss, used
from .output cimport FALLBACK, add_reply_integer
from .requests cimport Request
from .parts cimport reach

cdef enum:
    HEADER = 16
    DENSE = HEADER + 12288  #: bytes; a register has six bits, the lowest first


cdef int pfadd(Lane lane, Request *request) except -1:
    cdef const unsigned char *registers
    cdef char *text
    cdef Py_ssize_t size
    cdef long index, rank
    cdef int i
    if request.value == NULL or not reach(request.value, &text, &size):
        return FALLBACK
    if size != DENSE or memcmp(text, b"HYLL\0", 5) != 0:
        return FALLBACK
    registers = <const unsigned char *>text + HEADER
    for i in range(2, request.count):
        index, rank = pattern(PyBytes_FromStringAndSize(request.word[i].text, request.word[i].size))
        index *= 6
        # The last register ends in the last byte.
        if (registers[index >> 3] | (registers[(index >> 3) + (index & 7 > 2)]) << 8) >> (index & 7) & 63 < rank:
            return FALLBACK
    used(lane, request)
    return add_reply_integer(lane, 0)


cdef int pfcount(Lane lane, Request *request) except -1:
    cdef char *text
    cdef Py_ssize_t size
    cdef uint64_t count
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    if not reach(request.value, &text, &size) or size < HEADER or memcmp(text, b"HYLL", 4) != 0:
        return FALLBACK
    if text[4] != 1 and (text[4] != 0 or size != DENSE):
        return FALLBACK
    memcpy(&count, text + 8, 8)
    if count >> 63:
        return FALLBACK  # the cached count is stale
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, count)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("pfadd", pfadd)
    lane.add_path("pfcount", pfcount)
