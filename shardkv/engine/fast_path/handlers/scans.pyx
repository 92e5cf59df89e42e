"""Handlers of SSCAN, HSCAN and ZSCAN, without MATCH."""

from cpython.mem cimport PyMem_Free
from libc.stdint cimport uint64_t, uint8_t

from ....resp.numbers import format_double
from ....values.compact_buckets cimport CompactBuckets, Element, float_of, key_of, value_of
from ....values.pack_format cimport (
    AS_HASH, AS_RECORD, AS_SET, AS_TIMED_HASH, AS_ZSET, PACK_END, element_score, next_element, pack_first,
    skip_elements,
)
from ..core cimport FastPath
from .elements cimport (
    ELEMENTS_MOST, OpenCollection, add_reply_element, add_reply_rows, add_reply_text, count_of, is_large,
    open_collection,
)
from ..keyspace cimport count_hit
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_number
from ..requests cimport Request, is_word, parse_integer, write_digits

cdef enum:
    DEFAULT_COUNT = 10


cdef int add_reply_digits(FastPath fast_path, unsigned long long number) except -1:
    cdef char[24] text
    return add_reply_bulk(fast_path, text, write_digits(text, number) - text)


cdef int add_reply_score(FastPath fast_path, double score, bint skiplist) except -1:
    if 0 < score < 1e15 and score == <long long>score:
        return add_reply_digits(fast_path, <long long>score)
    cdef bytes text = b"%.17g" % score if skiplist else format_double(score)
    return add_reply_bulk(fast_path, text, len(text))


cdef int begin_page(FastPath fast_path, int family, unsigned long long cursor, Py_ssize_t rows) except -1:
    add_reply(fast_path, b"*2\r\n", 4)
    add_reply_digits(fast_path, cursor)
    return add_reply_number(fast_path, c"*", rows if family == AS_SET else 2 * rows)


cdef int add_reply_page(
    FastPath fast_path, int family, CompactBuckets opened, uint64_t cursor, Py_ssize_t count
) except -1:
    cdef Py_ssize_t size, place
    cdef Element **found = opened.gather(&cursor, count, &size)
    try:
        begin_page(fast_path, family, cursor, size)
        for place in range(size):
            add_reply_text(fast_path, key_of(found[place]))
            if family == AS_HASH:
                add_reply_text(fast_path, value_of(found[place]))
            elif family == AS_ZSET:
                add_reply_score(fast_path, float_of(found[place]), True)
    finally:
        PyMem_Free(found)
    return DONE


cdef int add_reply_whole(FastPath fast_path, int family, OpenCollection *opened) except -1:
    begin_page(fast_path, family, 0, count_of(opened))
    if family != AS_ZSET:
        return add_reply_rows(fast_path, opened, True, family == AS_HASH)
    cdef uint8_t *at = pack_first(opened.compact.start)
    while at[0] != PACK_END:
        add_reply_element(fast_path, at)
        add_reply_score(fast_path, element_score(next_element(at)), False)
        at = skip_elements(at, 2)
    return DONE


cdef int scan(FastPath fast_path, Request *request, int family) except -1:
    cdef OpenCollection opened
    cdef long long cursor, count = DEFAULT_COUNT
    if request.count != 3:
        if (
            request.count != 5
            or not is_word(&request.word[3], b"COUNT", 5)
            or not parse_integer(&request.word[4], &count)
        ):
            return FALLBACK
    if not parse_integer(&request.word[2], &cursor) or cursor < 0 or not 0 < count <= ELEMENTS_MOST:
        return FALLBACK
    if request.value == NULL or not open_collection(request, family, &opened) or opened.kind == AS_TIMED_HASH:
        return FALLBACK
    if is_large(&opened):
        if family == AS_HASH and (<object>opened.value).timed:
            return FALLBACK
        add_reply_page(fast_path, family, <CompactBuckets>opened.data, cursor, count)
    elif opened.kind == AS_RECORD and (cursor or count < count_of(&opened)):
        return FALLBACK
    else:
        add_reply_whole(fast_path, family, &opened)
    return count_hit(fast_path, request)


cdef int sscan(FastPath fast_path, Request *request) except -1:
    return scan(fast_path, request, AS_SET)


cdef int hscan(FastPath fast_path, Request *request) except -1:
    return scan(fast_path, request, AS_HASH)


cdef int zscan(FastPath fast_path, Request *request) except -1:
    return scan(fast_path, request, AS_ZSET)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("sscan", sscan)
    fast_path.add_entry_handler("hscan", hscan)
    fast_path.add_entry_handler("zscan", zscan)
