"""Handlers for bitmaps. The first change of a string is left to Python (see ``string_ranges.pyx``)."""

from cpython.bytearray cimport PyByteArray_CheckExact, PyByteArray_FromStringAndSize, PyByteArray_GET_SIZE
from cpython.object cimport PyObject
from libc.string cimport memcpy, memset

from ....values.kernels cimport popcount
from ..borrowed cimport PyByteArray_AS_STRING, PyLong_CheckExact, Py_XDECREF
from ..core cimport FastPath
from ..keyspace cimport count_miss, record_access, record_lookup
from ..output cimport FALLBACK, add_reply_integer
from ..requests cimport Request, Word, clear_requests, is_word, parse_integer, word
from .string_ranges cimport STRING_MOST, view_string

cdef enum:
    BITOP_BYTES_MOST = 16 * 1024  #: The most bytes of each string that BITOP combines here.
    BITOP_SOURCES_MOST = 8


cdef int getbit(FastPath fast_path, Request *request) except -1:
    cdef long long offset
    cdef char *text
    cdef Py_ssize_t size
    if not parse_integer(&request.word[2], &offset) or offset < 0 or offset >> 3 >= STRING_MOST:
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, 0) if count_miss(fast_path) else FALLBACK
    if not view_string(request, &text, &size):
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_integer(fast_path, offset >> 3 < size and text[offset >> 3] >> (7 - (offset & 7)) & 1)


cdef int setbit(FastPath fast_path, Request *request) except -1:
    cdef long long offset
    cdef char *text
    cdef char mark, wanted
    if not parse_integer(&request.word[2], &offset) or offset < 0 or request.word[3].size != 1:
        return FALLBACK
    wanted = request.word[3].text[0] - c"0"
    if request.value == NULL or not 0 <= wanted <= 1 or not PyByteArray_CheckExact(<object>request.value):
        return FALLBACK
    if offset >> 3 >= PyByteArray_GET_SIZE(<object>request.value) or fast_path.makes_bitmaps:
        return FALLBACK
    text = PyByteArray_AS_STRING(request.value) + (offset >> 3)
    mark = <char>(1 << (7 - (offset & 7)))
    if wanted == ((text[0] & mark) != 0):
        record_access(fast_path, request)
        return add_reply_integer(fast_path, wanted)
    text[0] ^= mark
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, 1 - wanted)


cdef int bitcount(FastPath fast_path, Request *request) except -1:
    """Handle BITCOUNT without a range."""
    cdef char *text
    cdef Py_ssize_t size
    if request.count != 2 or request.value == NULL or not view_string(request, &text, &size) or size > STRING_MOST:
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_integer(fast_path, popcount(text, size))


cdef int bitpos(FastPath fast_path, Request *request) except -1:
    """Handle BITPOS without a range."""
    cdef char *text
    cdef char other
    cdef Py_ssize_t size, at = 0
    cdef int bit
    if request.count != 3 or request.word[2].size != 1 or not c"0" <= request.word[2].text[0] <= c"1":
        return FALLBACK
    bit = request.word[2].text[0] - c"0"
    if request.value == NULL:
        return add_reply_integer(fast_path, -bit) if count_miss(fast_path) else FALLBACK
    if not view_string(request, &text, &size) or size > STRING_MOST:
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    other = 0 if bit else -1
    while at < size and text[at] == other:
        at += 1
    if at == size:
        return add_reply_integer(fast_path, -1 if bit or not size else size * 8)
    at *= 8
    while text[at >> 3] >> (7 - (at & 7)) & 1 != bit:
        at += 1
    return add_reply_integer(fast_path, at)


# ---- several strings

cdef int bitop(FastPath fast_path, Request *request) except -1:
    """Handle BITOP AND, OR and XOR of a few strings and NOT of one, if the destination is a string or missing."""
    cdef Request[BITOP_SOURCES_MOST + 1] keys
    cdef int i, count = request.count - 2
    cdef char operation
    if is_word(&request.word[1], b"AND", 3):
        operation = c"&"
    elif is_word(&request.word[1], b"OR", 2):
        operation = c"|"
    elif is_word(&request.word[1], b"XOR", 3):
        operation = c"^"
    elif is_word(&request.word[1], b"NOT", 3) and count == 2:
        operation = c"~"
    else:
        return FALLBACK
    if count > BITOP_SOURCES_MOST + 1 or fast_path.reports_changes or fast_path.makes_bitmaps:
        return FALLBACK
    clear_requests(keys, count)
    try:
        for i in range(count):
            if not fast_path.seek(&keys[i], &request.word[i + 2]) or (
                fast_path.clustered and keys[i].slot != keys[0].slot
            ):
                return FALLBACK
        return combine(fast_path, request, operation, keys, count)
    finally:
        for i in range(count):
            Py_XDECREF(keys[i].key)


cdef int combine(FastPath fast_path, Request *request, char operation, Request *keys, int count) except -1:
    """Combine the source strings and store the result at the first key."""
    cdef Word[BITOP_SOURCES_MOST + 1] texts
    cdef Py_ssize_t longest = 0
    cdef char *text
    cdef char *made
    cdef Py_ssize_t at
    cdef int i
    if keys[0].has_expiry or not (
        keys[0].value == NULL or view_string(&keys[0], &text, &longest) or PyLong_CheckExact(keys[0].value)
    ):
        return FALLBACK
    if longest > BITOP_BYTES_MOST:
        return FALLBACK
    longest = 0
    for i in range(1, count):
        texts[i] = word(b"", 0)
        if keys[i].value != NULL:
            if not view_string(&keys[i], &text, &texts[i].size):
                return FALLBACK
            texts[i].text = text
        longest = max(longest, texts[i].size)
    if not 0 < longest <= BITOP_BYTES_MOST:
        return FALLBACK
    result = PyByteArray_FromStringAndSize(NULL, longest)
    made = PyByteArray_AS_STRING(<PyObject *>result)
    memcpy(made, texts[1].text, texts[1].size)
    memset(made + texts[1].size, 0, longest - texts[1].size)
    if operation == c"~":
        for at in range(longest):
            made[at] = ~made[at]
    for i in range(2, count):
        merge(operation, made, longest, texts[i].text, texts[i].size)
    for i in range(1, count):
        if keys[i].value == NULL:
            fast_path.misses += 1
        else:
            fast_path.hits += 1
            record_lookup(fast_path, &keys[i])
    fast_path.put(&keys[0], result)
    record_access(fast_path, &keys[0])
    fast_path.add_dirty(1)
    fast_path.propagate(request.start, request.end - request.start)
    return add_reply_integer(fast_path, longest)


cdef void merge(char operation, char *made, Py_ssize_t longest, const char *text, Py_ssize_t size) noexcept:
    """Combine one more string with those before it."""
    cdef Py_ssize_t at
    if operation == c"&":
        for at in range(size):
            made[at] &= text[at]
        memset(made + size, 0, longest - size)
    elif operation == c"|":
        for at in range(size):
            made[at] |= text[at]
    else:
        for at in range(size):
            made[at] ^= text[at]


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("getbit", getbit)
    fast_path.add_entry_handler("setbit", setbit)
    fast_path.add_entry_handler("bitpos", bitpos)
    fast_path.add_handler("bitop", bitop)
    fast_path.add_entry_handler("bitcount", bitcount)
