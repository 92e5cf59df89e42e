"""Handlers for string ranges and APPEND.

A partly modified string is a ``bytearray`` and changes in place; the first change is left to Python.
"""

from cpython.bytearray cimport PyByteArray_CheckExact, PyByteArray_GET_SIZE, PyByteArray_Resize
from cpython.object cimport PyObject
from libc.string cimport memcpy

from ....keyspace.table.compact cimport AS_TEXT, EMBEDDED_MAX, value_of, value_size_of
from ....values.kernels import common_subsequence
from ..borrowed cimport PyByteArray_AS_STRING, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, Py_XDECREF
from ..core cimport FastPath
from ..keyspace cimport count_miss, record_access
from ..output cimport FALLBACK, add_reply_bulk, add_reply_integer
from ..requests cimport Request, new_request, parse_integer
cdef enum:
    MAX_LCS = 255  #: The most bytes of each string that LCS compares here.


cdef bint view_string(Request *request, char **text, Py_ssize_t *size) except -1:
    """Point ``text`` at the bytes of an existing key's string. Return False for an integer or another type."""
    cdef PyObject *value = request.value
    if request.entry.kind == AS_TEXT:
        text[0], size[0] = value_of(request.entry), value_size_of(request.entry)
        return True
    if PyBytes_CheckExact(value):
        text[0] = PyBytes_AS_STRING(value)
        size[0] = PyBytes_GET_SIZE(value)
        return True
    if PyByteArray_CheckExact(<object>value):
        text[0] = PyByteArray_AS_STRING(value)
        size[0] = PyByteArray_GET_SIZE(<object>value)
        return True
    return False


cdef int getrange(FastPath fast_path, Request *request) except -1:
    cdef long long start, end
    cdef char *text
    cdef Py_ssize_t size
    if not parse_integer(&request.word[2], &start) or not parse_integer(&request.word[3], &end):
        return FALLBACK
    if request.value == NULL:
        return add_reply_bulk(fast_path, b"", 0) if count_miss(fast_path) else FALLBACK
    if not view_string(request, &text, &size) or size > STRING_MOST:
        return FALLBACK
    if size > EMBEDDED_MAX and start == 0 and (end == -1 or end >= size - 1):
        return FALLBACK  # Python sends a whole large string without a copy.
    fast_path.hits += 1
    record_access(fast_path, request)
    if start < 0 and end < 0 and start > end:
        return add_reply_bulk(fast_path, b"", 0)
    start = max(0, start + size) if start < 0 else start
    end = max(0, end + size) if end < 0 else end
    end = min(end, size - 1)
    return (
        add_reply_bulk(fast_path, text + start, end - start + 1) if start <= end else add_reply_bulk(fast_path, b"", 0)
    )


cdef int setrange(FastPath fast_path, Request *request) except -1:
    cdef long long offset
    cdef Py_ssize_t size
    if not parse_integer(&request.word[2], &offset) or offset < 0 or request.word[3].size == 0:
        return FALLBACK
    if request.value == NULL or not PyByteArray_CheckExact(<object>request.value):
        return FALLBACK
    size = PyByteArray_GET_SIZE(<object>request.value)
    if size > STRING_MOST or offset > size - request.word[3].size:
        return FALLBACK
    memcpy(PyByteArray_AS_STRING(request.value) + offset, request.word[3].text, request.word[3].size)
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, size)


cdef int append(FastPath fast_path, Request *request) except -1:
    cdef Py_ssize_t size
    if request.value == NULL or not PyByteArray_CheckExact(<object>request.value):
        return FALLBACK
    size = PyByteArray_GET_SIZE(<object>request.value)
    if size + request.word[2].size > STRING_MOST:
        return FALLBACK
    PyByteArray_Resize(<object>request.value, size + request.word[2].size)
    memcpy(PyByteArray_AS_STRING(request.value) + size, request.word[2].text, request.word[2].size)
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, size + request.word[2].size)


cdef inline bint fits_lcs(Request *key) noexcept:
    return key.value != NULL and PyBytes_CheckExact(key.value) and PyBytes_GET_SIZE(key.value) <= MAX_LCS


cdef int lcs(FastPath fast_path, Request *request) except -1:
    """Handle LCS without options."""
    cdef Request other = new_request()
    cdef bytes common
    if request.count != 3 or not fits_lcs(request):
        return FALLBACK
    first = <object>request.value
    try:
        if not fast_path.seek(&other, &request.word[2]) or (fast_path.clustered and other.slot != request.slot):
            return FALLBACK
        if not fits_lcs(&other):
            return FALLBACK
        common = common_subsequence(first, <object>other.value, None)[0]
        fast_path.hits += 2
        record_access(fast_path, request)
        record_access(fast_path, &other)
        return add_reply_bulk(fast_path, common, len(common))
    finally:
        Py_XDECREF(other.key)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("getrange", getrange)
    fast_path.add_entry_handler("setrange", setrange)
    fast_path.add_entry_handler("append", append)
    fast_path.add_handler("lcs", lcs)
