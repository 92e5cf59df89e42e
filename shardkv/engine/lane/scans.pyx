"""Paths of SSCAN, HSCAN and ZSCAN, without MATCH."""

from ...resp.numbers import format_double
from ...values.hashes import HashValue
from ...values.sets import SetValue
from ...values.zsets import ZSetValue
from .core cimport Lane
from .keyspace cimport used
from .output cimport DONE, LEFT, add_reply, add_reply_bulk, add_reply_number, digits
from .requests cimport Request, integer, is_word

cdef enum:
    DEFAULT_COUNT = 10
    MAX_COUNT = 4096  #: larger pages are timed for the slow log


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


cdef int sscan(Lane lane, Request *request) except -1:
    cdef long long cursor = 0, count = 0
    if not parse(request, SetValue, &cursor, &count):
        return LEFT
    after, members = (<object>request.value).scan(cursor, count)
    begin_page(lane, request, after, len(members))
    for member in members:
        add_reply_text(lane, member)
    return DONE


cdef int hscan(Lane lane, Request *request) except -1:
    cdef long long cursor = 0, count = 0
    if not parse(request, HashValue, &cursor, &count) or (<object>request.value).times is not None:
        return LEFT
    after, fields = (<object>request.value).scan(cursor, count)
    begin_page(lane, request, after, 2 * len(fields))
    for field, value in fields.items():
        add_reply_text(lane, field)
        add_reply_text(lane, value)
    return DONE


cdef int zscan(Lane lane, Request *request) except -1:
    cdef long long cursor = 0, count = 0
    cdef double score
    if not parse(request, ZSetValue, &cursor, &count):
        return LEFT
    after, scores = (<object>request.value).step(cursor, count)
    cdef bint skiplist = (<object>request.value).encoding == "skiplist"
    begin_page(lane, request, after, 2 * len(scores))
    for member, score in scores.items():
        add_reply_text(lane, member)
        if 0 < score < 1e15 and score == <long long>score:
            add_reply_digits(lane, <long long>score)
        else:
            add_reply_text(lane, b"%.17g" % score if skiplist else format_double(score))
    return DONE


def install(Lane lane):
    """Register the paths."""
    lane.add_path("sscan", sscan)
    lane.add_path("hscan", hscan)
    lane.add_path("zscan", zscan)
