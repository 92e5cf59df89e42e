"""The handlers of BITFIELD and BITFIELD_RO. The first change of an existing string is left to Python (see
``string_ranges.pyx``).

A handler first checks all operations, so that a request with an error changes nothing. It keeps the first operation,
which is usually the only one, and parses the others again as it runs them.
"""

from cpython.bytearray cimport PyByteArray_CheckExact, PyByteArray_Resize
from cpython.object cimport PyObject
from libc.string cimport memset

from ....values.bit_fields cimport read_field, wrap_number, write_field
from ..borrowed cimport PyByteArray_AS_STRING
from ..core cimport FastPath
from ..keyspace cimport count_hit, count_miss, record_access
from ..output cimport DONE, FALLBACK, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer, word
from .string_ranges cimport STRING_MOST, view_string

cdef enum:
    #: The widest field with SAT or FAIL. Its sum with any number from ``parse_integer`` fits into a ``long long``.
    MAX_CHECKED_WIDTH = 62

cdef enum Verb:
    GET, SET, INCRBY

cdef enum Overflow:
    WRAP, SAT, FAIL

cdef struct Operation:
    Verb verb
    Overflow overflow
    bint is_signed
    long long width, offset, number

cdef struct Summary:
    int count  #: The number of operations.
    Py_ssize_t needed  #: The bytes that the string needs for all writes, or 0 if there is none.
    Operation first
    int second_at  #: The index of the word after the first operation.


# ---- parsing

cdef bint parse_overflow(Word *name, Operation *operation) noexcept:
    if is_word(name, b"SAT", 3):
        operation.overflow = SAT
    elif is_word(name, b"FAIL", 4):
        operation.overflow = FAIL
    elif is_word(name, b"WRAP", 4):
        operation.overflow = WRAP
    else:
        return False
    return True


cdef bint parse_field(Word encoding, Word offset, Operation *operation) noexcept:
    """Parse an encoding such as ``u8``, and an offset such as ``16`` or ``#2``."""
    if encoding.size < 2 or encoding.text[0] not in (c"i", c"u") or not offset.size:
        return False
    operation.is_signed = encoding.text[0] == c"i"
    encoding = word(encoding.text + 1, encoding.size - 1)
    if not parse_integer(&encoding, &operation.width) or not 1 <= operation.width <= 63 + operation.is_signed:
        return False
    cdef bint counts_fields = offset.text[0] == c"#"
    offset = word(offset.text + counts_fields, offset.size - counts_fields)
    if not parse_integer(&offset, &operation.offset) or not 0 <= operation.offset < 8 * STRING_MOST:
        return False
    if counts_fields:
        operation.offset *= operation.width
    return operation.offset + operation.width <= 8 * STRING_MOST


cdef int parse_operation(Request *request, int at, Operation *operation) noexcept:
    """Parse the operation at a word, with the OVERFLOW in front of it. Return the index of the next word, or 0 if
    Python must parse the request. Without an OVERFLOW, ``operation`` keeps the one that it has."""
    if at + 2 < request.count and is_word(&request.word[at], b"OVERFLOW", 8):
        if not parse_overflow(&request.word[at + 1], operation):
            return 0
        at += 2
    if at + 2 >= request.count or not parse_field(request.word[at + 1], request.word[at + 2], operation):
        return 0
    if is_word(&request.word[at], b"GET", 3):
        operation.verb = GET
        return at + 3
    if is_word(&request.word[at], b"SET", 3):
        operation.verb = SET
    elif is_word(&request.word[at], b"INCRBY", 6):
        operation.verb = INCRBY
    else:
        return 0
    if at + 3 == request.count or not parse_integer(&request.word[at + 3], &operation.number):
        return 0
    return at + 4 if operation.overflow == WRAP or operation.width <= MAX_CHECKED_WIDTH else 0


cdef bint summarize(Request *request, Summary *summary) noexcept:
    """Check all operations. Return False if Python must parse the request."""
    cdef Operation operation
    cdef int at = 2
    operation.overflow, summary.count, summary.needed = WRAP, 0, 0
    while at < request.count:
        at = parse_operation(request, at, &operation)
        if not at:
            return False
        if not summary.count:
            summary.first, summary.second_at = operation, at
        summary.count += 1
        if operation.verb != GET:
            summary.needed = max(summary.needed, <Py_ssize_t>((operation.offset + operation.width + 7) >> 3))
    return summary.count > 0


# ---- fields

cdef bint compute_field(Operation *operation, long long before, long long *after) noexcept:
    """Store in ``after`` what a write leaves in its field. Return False if the write fails."""
    cdef long long wanted = <unsigned long long>operation.number + (before if operation.verb == INCRBY else 0)
    after[0] = wrap_number(wanted, operation.width, operation.is_signed)
    if after[0] == wanted or operation.overflow == WRAP:
        return True
    cdef long long highest = (1LL << (operation.width - operation.is_signed)) - 1
    if operation.is_signed:
        after[0] = highest if wanted > 0 else -highest - 1
    else:  # For an unsigned field, SET takes a negative number as a very large one.
        after[0] = highest if wanted > 0 or operation.verb == SET else 0
    return operation.overflow == SAT


cdef int run_operations(
    FastPath fast_path, Request *request, Summary *summary, char *text, Py_ssize_t size, bint has_grown
) except -1:
    """Run the checked operations, append the reply, and return the number of changes."""
    cdef Operation operation = summary.first
    cdef long long before, after
    cdef int i, at = summary.second_at, changes = 0
    add_reply_number(fast_path, c"*", summary.count)
    for i in range(summary.count):
        if i:
            at = parse_operation(request, at, &operation)
        before = read_field(text, size, operation.offset, operation.width, operation.is_signed)
        if operation.verb == GET:
            add_reply_integer(fast_path, before)
        elif compute_field(&operation, before, &after):
            write_field(text, operation.offset, operation.width, after)
            add_reply_integer(fast_path, before if operation.verb == SET else after)
            changes += has_grown or after != before
        else:
            add_reply_nil(fast_path)
    return max(changes, <int>has_grown)


# ---- the commands

cdef int read_fields(FastPath fast_path, Request *request, Summary *summary) except -1:
    cdef char *text = NULL
    cdef Py_ssize_t size = 0
    if not (count_miss(fast_path) if request.value == NULL else view_string(request, &text, &size)):
        return FALLBACK
    run_operations(fast_path, request, summary, text, size, False)
    return DONE if request.value == NULL else count_hit(fast_path, request)


cdef int write_fields(FastPath fast_path, Request *request, Summary *summary) except -1:
    cdef Py_ssize_t old_size = 0
    if request.value == NULL:
        string = bytearray(summary.needed)
        fast_path.put(request, string)
    elif PyByteArray_CheckExact(<object>request.value):
        string = <bytearray>request.value
        old_size = len(string)
        if old_size < summary.needed:
            PyByteArray_Resize(string, summary.needed)
            memset(PyByteArray_AS_STRING(request.value) + old_size, 0, summary.needed - old_size)
    else:
        return FALLBACK
    cdef char *text = PyByteArray_AS_STRING(<PyObject *>string)
    cdef int changes = run_operations(fast_path, request, summary, text, len(string), old_size < summary.needed)
    if changes:
        fast_path.record_write(request, changes)
    else:
        record_access(fast_path, request)
    return DONE


cdef int bitfield(FastPath fast_path, Request *request) except -1:
    cdef Summary summary
    if not summarize(request, &summary) or (summary.needed and fast_path.makes_bitmaps):
        return FALLBACK
    return write_fields(fast_path, request, &summary) if summary.needed else read_fields(fast_path, request, &summary)


cdef int bitfield_ro(FastPath fast_path, Request *request) except -1:
    cdef Summary summary
    if not summarize(request, &summary) or summary.needed:
        return FALLBACK
    return read_fields(fast_path, request, &summary)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("bitfield", bitfield)
    fast_path.add_entry_handler("bitfield_ro", bitfield_ro)
