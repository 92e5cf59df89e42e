"""Handlers that read a stream without a consumer group."""

from cpython.object cimport PyObject

from .....values.fields cimport borrow_int, field_dict_size, field_get, field_int, field_list_size
from ...borrowed cimport Py_None, Py_XDECREF, type_of
from ...core cimport FastPath
from ..effects cimport is_nested
from ...keyspace cimport count_miss, record_access
from ..long_calls cimport begin_call, end_call
from ...output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil
from ...requests cimport Request, is_word, parse_integer, word
from .entries cimport (
    ADDED, FIRST_ID, GROUPS, LAST_ID, LENGTH, MAX_DELETED, NODES, PRODUCERS, STREAM, Id, add_reply_backwards,
    add_reply_forwards, add_reply_id, insert_header, is_before, next_id, parse_id, parse_range_bound, read_id, read_top,
)


cdef int xlen(FastPath fast_path, Request *request) except -1:
    if request.value == NULL:
        return add_reply_integer(fast_path, 0) if count_miss(fast_path) else FALLBACK
    if type_of(request.value) != STREAM:
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return add_reply_integer(fast_path, field_int(request.value, LENGTH))


cdef int add_reply_range(FastPath fast_path, Request *request, bint backwards) except -1:
    cdef size_t before = fast_path.size
    cdef long long most = -1
    cdef long count
    cdef Id start, end
    if request.count != 4:
        if (
            request.count != 6
            or not is_word(&request.word[4], b"COUNT", 5)
            or not parse_integer(&request.word[5], &most)
        ):
            return FALLBACK
        if most <= 0:
            return FALLBACK
    if not parse_range_bound(&request.word[3 if backwards else 2], &start, False):
        return FALLBACK
    if not parse_range_bound(&request.word[2 if backwards else 3], &end, True):
        return FALLBACK
    if request.value == NULL:
        return add_reply(fast_path, b"*0\r\n", 4) if count_miss(fast_path) else FALLBACK
    if type_of(request.value) != STREAM:
        return FALLBACK
    cdef double started = begin_call(fast_path, field_int(request.value, LENGTH) if most < 0 else most)
    if backwards:
        count = add_reply_backwards(fast_path, request.value, start, end, most)
    else:
        count = add_reply_forwards(fast_path, request.value, start, end, most, NULL)
    if count < 0:
        fast_path.size = before
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    insert_header(fast_path, before, c"*", count)
    return end_call(fast_path, request, started)


cdef int xrange(FastPath fast_path, Request *request) except -1:
    return add_reply_range(fast_path, request, False)


cdef int xrevrange(FastPath fast_path, Request *request) except -1:
    return add_reply_range(fast_path, request, True)


cdef bint parse_read_options(Request *request, ReadOptions *reading) noexcept:
    """Parse an XREAD or XREADGROUP of one stream. Return False if Python must parse it."""
    cdef long long number, in_all = -1
    cdef int at = 1, end = request.count - 3
    reading.most = reading.timeout = reading.least_idle = -1
    reading.waits = reading.noack = False
    reading.group = NULL
    while at < end:
        if is_word(&request.word[at], b"COUNT", 5):
            if not parse_integer(&request.word[at + 1], &number):
                return False
            reading.most = number if number > 0 else -1
            at += 2
        elif is_word(&request.word[at], b"MAXCOUNT", 8):
            if not parse_integer(&request.word[at + 1], &in_all) or in_all <= 0:
                return False
            at += 2
        elif is_word(&request.word[at], b"CLAIM", 5):
            if not parse_integer(&request.word[at + 1], &reading.least_idle) or reading.least_idle < 0:
                return False
            at += 2
        elif is_word(&request.word[at], b"BLOCK", 5):
            if not parse_integer(&request.word[at + 1], &number) or number < 0:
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
    if at != end or not is_word(&request.word[at], b"STREAMS", 7) or 0 < in_all < reading.most:
        return False
    if reading.most < 0:
        reading.most = in_all
    reading.key = &request.word[at + 1]
    reading.id = &request.word[at + 2]
    return True


cdef int xread(FastPath fast_path, Request *request) except -1:
    """Handle XREAD of one stream, unless it has to block."""
    cdef Request other = request[0]
    cdef ReadOptions reading
    cdef double started
    if not parse_read_options(request, &reading) or reading.group != NULL or reading.noack or reading.least_idle >= 0:
        return FALLBACK
    other.key = NULL
    try:
        if not fast_path.seek(&other, reading.key) or other.value == NULL or type_of(other.value) != STREAM:
            return FALLBACK
        started = begin_call(fast_path, field_int(other.value, LENGTH) if reading.most < 0 else reading.most)
        return read_stream(fast_path, &other, &reading) and end_call(fast_path, request, started)
    finally:
        Py_XDECREF(other.key)


cdef int read_stream(FastPath fast_path, Request *request, ReadOptions *reading) except -1:
    cdef PyObject *stream = request.value
    cdef size_t before = fast_path.size, begin
    cdef Id id, last
    cdef long count = 0
    if reading.id.size == 1 and reading.id.text[0] == c"$":
        read_id(borrow_int(stream, LAST_ID), &id)
    elif not parse_id(reading.id, &id, 0):
        return FALLBACK
    read_top(stream, &last)
    if field_int(stream, LENGTH) and is_before(id, last):
        add_reply_stream_header(fast_path, reading.key)
        begin = fast_path.size
        count = add_reply_forwards(fast_path, stream, next_id(id), last, reading.most, NULL)
        if count < 0:
            fast_path.size = before
            return FALLBACK
        insert_header(fast_path, begin, c"*", count)
    elif reading.waits:
        return FALLBACK
    else:
        add_reply_null_array(fast_path)
    if is_retry(request):
        return DONE
    fast_path.hits += 2  # The key counts as looked up once for the position, once for the entries.
    record_access(fast_path, request)
    record_access(fast_path, request)
    return DONE


cdef int xinfo_stream(FastPath fast_path, Request *request) except -1:
    """Handle XINFO STREAM without FULL."""
    cdef Request other = request[0]
    if request.count != 3:
        return FALLBACK
    other.key = NULL
    try:
        return add_reply_stream_info(fast_path, &other) if fast_path.seek(&other, &request.word[2]) else FALLBACK
    finally:
        Py_XDECREF(other.key)


cdef int add_reply_stream_info(FastPath fast_path, Request *request) except -1:
    cdef PyObject *stream = request.value
    cdef size_t before = fast_path.size
    cdef Id first, last
    if stream == NULL or type_of(stream) != STREAM or field_get(stream, PRODUCERS) != Py_None:
        return FALLBACK
    add_reply(fast_path, b"%16\r\n" if fast_path.resp3 else b"*32\r\n", 5)
    add_reply_bulk(fast_path, b"length", 6)
    add_reply_integer(fast_path, field_int(stream, LENGTH))
    add_reply_bulk(fast_path, b"radix-tree-keys", 15)
    add_reply_integer(fast_path, field_list_size(stream, NODES))
    add_reply_bulk(fast_path, b"radix-tree-nodes", 16)
    add_reply_integer(fast_path, (<object>stream).radix_nodes)
    add_reply_bulk(fast_path, b"last-generated-id", 17)
    read_id(borrow_int(stream, LAST_ID), &last)
    add_reply_id(fast_path, last)
    add_reply_bulk(fast_path, b"max-deleted-entry-id", 20)
    read_id(borrow_int(stream, MAX_DELETED), &first)
    add_reply_id(fast_path, first)
    add_reply_bulk(fast_path, b"entries-added", 13)
    add_reply_integer(fast_path, field_int(stream, ADDED))
    add_reply_bulk(fast_path, b"recorded-first-entry-id", 23)
    read_id(borrow_int(stream, FIRST_ID), &first)
    add_reply_id(fast_path, first)
    config = fast_path.engine.config
    add_reply_bulk(fast_path, b"idmp-duration", 13)
    add_reply_integer(fast_path, config.stream_idmp_duration)
    add_reply_bulk(fast_path, b"idmp-maxsize", 12)
    add_reply_integer(fast_path, config.stream_idmp_maxsize)
    for counter in (b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates"):
        add_reply_bulk(fast_path, counter, len(counter))
        add_reply_integer(fast_path, 0)
    add_reply_bulk(fast_path, b"groups", 6)
    add_reply_integer(fast_path, field_dict_size(stream, GROUPS))
    add_reply_bulk(fast_path, b"first-entry", 11)
    if not field_int(stream, LENGTH):
        add_reply_nil(fast_path)
    elif add_reply_forwards(fast_path, stream, first, last, 1, NULL) != 1:
        fast_path.size = before
        return FALLBACK
    add_reply_bulk(fast_path, b"last-entry", 10)
    if not field_int(stream, LENGTH):
        add_reply_nil(fast_path)
    elif add_reply_backwards(fast_path, stream, first, last, 1) != 1:
        fast_path.size = before
        return FALLBACK
    fast_path.hits += 1
    record_access(fast_path, request)
    return DONE


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("xlen", xlen)
    fast_path.add_handler("xrange", xrange)
    fast_path.add_handler("xrevrange", xrevrange)
    fast_path.add_handler("xread", xread)
    fast_path.add_handler("xinfo|stream", xinfo_stream)
    fast_path.entry_of_command(fast_path.engine.commands.names.table["xread"]).nests = True
