"""Paths that read a stream without a consumer group."""

from cpython.object cimport PyObject

from ..borrowed cimport Py_None, Py_XDECREF, PyDict_GET_SIZE, PyList_GET_SIZE, field_get, field_int, type_of
from ..core cimport Lane
from ..keyspace cimport miss, used
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil
from ..requests cimport Request, integer, is_word, word
from .entries cimport (
    ADDED, FIRST_ID, GROUPS, Id, LAST_ID, LENGTH, MAX_DELETED, NODES, PRODUCERS, STREAM, below, lead, next_id,
    parse_end, parse_id, read_id, read_top, add_reply_backwards, add_reply_forwards, add_reply_id,
)


cdef int xlen(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    if type_of(request.value) != STREAM:
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, field_int(request.value, LENGTH))


cdef int add_reply_range(Lane lane, Request *request, bint backwards) except -1:
    cdef size_t before = lane.size
    cdef long long most = -1
    cdef long count
    cdef Id start, end
    if request.count != 4:
        if request.count != 6 or not is_word(&request.word[4], b"COUNT", 5) or not integer(&request.word[5], &most):
            return FALLBACK
        if most <= 0:
            return FALLBACK
    if not parse_end(&request.word[3 if backwards else 2], &start, False):
        return FALLBACK
    if not parse_end(&request.word[2 if backwards else 3], &end, True):
        return FALLBACK
    if request.value == NULL:
        return add_reply(lane, b"*0\r\n", 4) if miss(lane) else FALLBACK
    if type_of(request.value) != STREAM:
        return FALLBACK
    if backwards:
        count = add_reply_backwards(lane, request.value, start, end, most)
    else:
        count = add_reply_forwards(lane, request.value, start, end, most, NULL)
    if count < 0:
        lane.size = before
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return lead(lane, before, c"*", count)


cdef int xrange(Lane lane, Request *request) except -1:
    return add_reply_range(lane, request, False)


cdef int xrevrange(Lane lane, Request *request) except -1:
    return add_reply_range(lane, request, True)


cdef bint parse_reading(Request *request, Reading *reading) noexcept:
    """Reads XREAD or XREADGROUP of one stream."""
    cdef long long number
    cdef int at = 1, end = request.count - 3
    reading.most = reading.timeout = -1
    reading.waits = reading.noack = False
    reading.group = NULL
    while at < end:
        if is_word(&request.word[at], b"COUNT", 5):
            if not integer(&request.word[at + 1], &number):
                return False
            reading.most = number if number > 0 else -1
            at += 2
        elif is_word(&request.word[at], b"BLOCK", 5):
            if not integer(&request.word[at + 1], &number) or number < 0:
                return False
            reading.waits, reading.timeout = not is_nested(request), number
            at += 2
        elif is_word(&request.word[at], b"GROUP", 5) and at + 2 < end:
            reading.group = &request.word[at + 1]
            reading.consumer = &request.word[at + 2]
            at += 3
        elif is_word(&request.word[at], b"NOACK", 5):
            reading.noack = True
            at += 1
        else:
            return False
    if at != end or not is_word(&request.word[at], b"STREAMS", 7):
        return False
    reading.key = &request.word[at + 1]
    reading.id = &request.word[at + 2]
    return True


cdef int xread(Lane lane, Request *request) except -1:
    """XREAD of one stream, unless it has to block."""
    cdef Request other = request[0]
    cdef Reading reading
    if not parse_reading(request, &reading) or reading.group != NULL or reading.noack:
        return FALLBACK
    other.key = NULL
    try:
        return read_stream(lane, &other, &reading) if lane.seek(&other, reading.key) else FALLBACK
    finally:
        Py_XDECREF(other.key)


cdef int read_stream(Lane lane, Request *request, Reading *reading) except -1:
    cdef PyObject *held = request.value
    cdef size_t before = lane.size, begin
    cdef Id id, last
    cdef long count = 0
    if held == NULL or type_of(held) != STREAM:
        return FALLBACK
    if reading.id.size == 1 and reading.id.text[0] == c"$":
        read_id(field_get(held, LAST_ID), &id)
    elif not parse_id(reading.id, &id, 0):
        return FALLBACK
    read_top(held, &last)
    if field_int(held, LENGTH) and below(id, last):
        add_reply_stream(lane, reading.key)
        begin = lane.size
        count = add_reply_forwards(lane, held, next_id(id), last, reading.most, NULL)
        if count < 0:
            lane.size = before
            return FALLBACK
        lead(lane, begin, c"*", count)
    elif reading.waits:
        return FALLBACK
    else:
        add_reply_nothing(lane)
    if is_retry(request):
        return DONE
    lane.hits += 2  # once for the position, once for the entries
    used(lane, request)
    return DONE


cdef int xinfo_stream(Lane lane, Request *request) except -1:
    """XINFO STREAM without FULL."""
    cdef Request other = request[0]
    if request.count != 3:
        return FALLBACK
    other.key = NULL
    try:
        return tell_stream(lane, &other) if lane.seek(&other, &request.word[2]) else FALLBACK
    finally:
        Py_XDECREF(other.key)


cdef int tell_stream(Lane lane, Request *request) except -1:
    cdef PyObject *held = request.value
    cdef size_t before = lane.size
    cdef Id first, last
    if held == NULL or type_of(held) != STREAM or field_get(held, PRODUCERS) != Py_None:
        return FALLBACK
    add_reply(lane, b"%16\r\n" if lane.resp3 else b"*32\r\n", 5)
    add_reply_bulk(lane, b"length", 6)
    add_reply_integer(lane, field_int(held, LENGTH))
    add_reply_bulk(lane, b"radix-tree-keys", 15)
    add_reply_integer(lane, PyList_GET_SIZE(field_get(held, NODES)))
    add_reply_bulk(lane, b"radix-tree-nodes", 16)
    add_reply_integer(lane, (<object>held).radix_nodes)
    add_reply_bulk(lane, b"last-generated-id", 17)
    read_id(field_get(held, LAST_ID), &last)
    add_reply_id(lane, last)
    add_reply_bulk(lane, b"max-deleted-entry-id", 20)
    read_id(field_get(held, MAX_DELETED), &first)
    add_reply_id(lane, first)
    add_reply_bulk(lane, b"entries-added", 13)
    add_reply_integer(lane, field_int(held, ADDED))
    add_reply_bulk(lane, b"recorded-first-entry-id", 23)
    read_id(field_get(held, FIRST_ID), &first)
    add_reply_id(lane, first)
    config = lane.engine.config
    add_reply_bulk(lane, b"idmp-duration", 13)
    add_reply_integer(lane, config.stream_idmp_duration)
    add_reply_bulk(lane, b"idmp-maxsize", 12)
    add_reply_integer(lane, config.stream_idmp_maxsize)
    for counter in (b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates"):
        add_reply_bulk(lane, counter, len(counter))
        add_reply_integer(lane, 0)
    add_reply_bulk(lane, b"groups", 6)
    add_reply_integer(lane, PyDict_GET_SIZE(field_get(held, GROUPS)))
    add_reply_bulk(lane, b"first-entry", 11)
    if not field_int(held, LENGTH):
        add_reply_nil(lane)
    elif add_reply_forwards(lane, held, first, last, 1, NULL) != 1:
        lane.size = before
        return FALLBACK
    add_reply_bulk(lane, b"last-entry", 10)
    if not field_int(held, LENGTH):
        add_reply_nil(lane)
    elif add_reply_backwards(lane, held, first, last, 1) != 1:
        lane.size = before
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return DONE


def install(Lane lane):
    """Register the paths."""
    lane.add_path("xlen", xlen)
    lane.add_path("xrange", xrange)
    lane.add_path("xrevrange", xrevrange)
    lane.add_path("xread", xread)
    lane.add_path("xinfo|stream", xinfo_stream)
    lane.entry_of_command(lane.engine.commands.names.table["xread"]).nests = True
