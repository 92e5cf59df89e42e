"""Paths of SSCAN, HSCAN and ZSCAN, without MATCH."""

from libc.stdint cimport uint32_t, uint64_t

from ...resp.numbers import format_double
from ...values.compact_buckets cimport Bucket, CompactBuckets, Text, element_at, float_of, key_of, prefetch_elements
from ...values import random_picks
from ...values.hashes import HashValue
from ...values.sets import SetValue
from ...values.zsets import ZSetValue
from .core cimport Lane
from .elements cimport add_reply_bucket
from .keyspace cimport used
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_number, digits
from .requests cimport Request, integer, is_word

cdef enum:
    DEFAULT_COUNT = 10
    MAX_COUNT = 4096  #: larger pages are timed for the slow log

cdef long FEW = random_picks.FEW


cdef bint parse(Request *request, object kind, long long *cursor, long long *count) noexcept:
    count[0] = DEFAULT_COUNT
    if request.value == NULL or type(<object>request.value) is not kind:
        return False
    if request.count != 3:
        if request.count != 5 or not is_word(&request.word[3], b"COUNT", 5) or not integer(&request.word[4], count):
            return False
    return integer(&request.word[2], cursor) and cursor[0] >= 0 and 0 < count[0] <= MAX_COUNT


cdef inline int add_reply_text(Lane lane, bytes text) except -1:
    return add_reply_bulk(lane, text, len(text))


cdef int add_reply_digits(Lane lane, unsigned long long number) except -1:
    cdef char[24] text
    return add_reply_bulk(lane, text, digits(text, number) - text)


cdef int begin_page(Lane lane, Request *request, unsigned long long cursor, Py_ssize_t size) except -1:
    lane.hits += 1
    used(lane, request)
    add_reply(lane, b"*2\r\n", 4)
    add_reply_digits(lane, cursor)
    return add_reply_number(lane, c"*", size)


cdef int begin_buckets(
    Lane lane, Request *request, CompactBuckets held, uint64_t cursor, long long count, int width
) except -1:
    """``begin_page`` for the buckets that ``random_picks.walk`` takes, with ``width`` replies for each element. Returns
    their number."""
    cdef Py_ssize_t found = 0
    cdef int buckets = 0
    while not buckets or (cursor and found < count):
        found += held.scan(&cursor).count
        buckets += 1
    begin_page(lane, request, cursor, width * found)
    return buckets


cdef int add_reply_buckets(
    Lane lane, Request *request, CompactBuckets held, uint64_t cursor, long long count, bint values
) except -1:
    for _ in range(begin_buckets(lane, request, held, cursor, count, 1 + values)):
        add_reply_bucket(lane, held.scan(&cursor), True, values)
    return DONE


cdef int sscan(Lane lane, Request *request) except -1:
    cdef long long cursor = 0, count = 0
    if not parse(request, SetValue, &cursor, &count):
        return FALLBACK
    data = (<object>request.value)._data
    if type(data) is CompactBuckets:
        return add_reply_buckets(lane, request, data, cursor, count, False)
    after, members = (<object>request.value).scan(cursor, count)
    begin_page(lane, request, after, len(members))
    for member in members:
        add_reply_text(lane, member)
    return DONE


cdef int hscan(Lane lane, Request *request) except -1:
    cdef long long cursor = 0, count = 0
    if not parse(request, HashValue, &cursor, &count) or (<object>request.value).times is not None:
        return FALLBACK
    data = (<object>request.value)._data
    if type(data) is CompactBuckets:
        return add_reply_buckets(lane, request, data, cursor, count, True)
    after, fields = (<object>request.value).scan(cursor, count)
    begin_page(lane, request, after, 2 * len(fields))
    for field, value in fields.items():
        add_reply_text(lane, field)
        add_reply_text(lane, value)
    return DONE


cdef int add_reply_score(Lane lane, double score, bint skiplist) except -1:
    if 0 < score < 1e15 and score == <long long>score:
        return add_reply_digits(lane, <long long>score)
    return add_reply_text(lane, b"%.17g" % score if skiplist else format_double(score))


cdef int zscan(Lane lane, Request *request) except -1:
    cdef long long cursor = 0, count = 0
    cdef uint64_t after
    cdef uint32_t place
    cdef Bucket *bucket
    cdef Text key
    if not parse(request, ZSetValue, &cursor, &count):
        return FALLBACK
    cdef bint skiplist = (<object>request.value).encoding == "skiplist"
    data = (<object>request.value)._scores
    if type(data) is CompactBuckets and len(data) > FEW:
        after = cursor
        for _ in range(begin_buckets(lane, request, data, cursor, count, 2)):
            bucket = (<CompactBuckets>data).scan(&after)
            prefetch_elements(bucket)
            for place in range(bucket.count):
                key = key_of(element_at(bucket, place))
                add_reply_bulk(lane, key.start, key.size)
                add_reply_score(lane, float_of(element_at(bucket, place)), skiplist)
        return DONE
    after, scores = (<object>request.value).step(cursor, count)
    begin_page(lane, request, after, 2 * len(scores))
    for member, score in scores.items():
        add_reply_text(lane, member)
        add_reply_score(lane, score, skiplist)
    return DONE


def install(Lane lane):
    """Register the paths."""
    lane.add_path("sscan", sscan)
    lane.add_path("hscan", hscan)
    lane.add_path("zscan", zscan)
