"""Handlers for counters: the INCR family and INCREX."""

from cpython.object cimport PyObject
from libc.limits cimport LLONG_MAX, LLONG_MIN

from ....resp.long_doubles import bounded_sum, sum_of
from ....keyspace.table.compact cimport AS_INTEGER, AS_TEXT, Entry, integer_of, value_of, value_size_of
from ..borrowed cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyLong_AsLongLong, PyLong_CheckExact
from ..core cimport FastPath
from ..keyspace cimport record_access
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer, word, write_digits

#: Numbers below this can be added without overflow.
cdef long long SAFE = LLONG_MAX // 4


cdef inline bint read_counter(Entry *entry, long long *number) noexcept:
    """Read a value into ``number``, and return whether it is an integer. A missing key counts as 0."""
    if entry == NULL or entry.kind == AS_INTEGER:
        number[0] = 0 if entry == NULL else integer_of(entry)
        return True
    cdef Word text = word(value_of(entry), value_size_of(entry))
    return entry.kind == AS_TEXT and parse_integer(&text, number)


cdef int increment_by(FastPath fast_path, Request *request, long long by) except -1:
    cdef long long number = 0
    if not read_counter(request.entry, &number):
        return FALLBACK
    if (number > LLONG_MAX - by) if by > 0 else (number < LLONG_MIN - by):
        return FALLBACK
    number += by
    fast_path.embed(request, AS_INTEGER, &number, sizeof(number), 0)
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, number)


cdef int incr(FastPath fast_path, Request *request) except -1:
    return increment_by(fast_path, request, 1)


cdef int decr(FastPath fast_path, Request *request) except -1:
    return increment_by(fast_path, request, -1)


cdef int incrby(FastPath fast_path, Request *request) except -1:
    cdef long long by
    return increment_by(fast_path, request, by) if parse_integer(&request.word[2], &by) else FALLBACK


cdef int decrby(FastPath fast_path, Request *request) except -1:
    cdef long long by
    return increment_by(fast_path, request, -by) if parse_integer(&request.word[2], &by) else FALLBACK


# ---- INCREX

cdef enum:  #: The options of INCREX, as bits.
    INCREMENT = 1
    LBOUND = 2
    UBOUND = 4
    EXPIRY = 8
    SATURATE = 16
    ENX = 32

cdef struct IncrexOptions:
    int given
    bint floats
    long long milliseconds
    Word *by
    Word *low
    Word *high


cdef inline bint parse_safe_integer(Word *given, long long *number) noexcept:
    """Parse a number unless ``given`` is NULL. Return False if it is no integer, or is large enough to overflow a
    sum."""
    return given == NULL or (parse_integer(given, number) and -SAFE < number[0] < SAFE)


cdef bint parse_increx(Request *request, IncrexOptions *options) noexcept:
    """Parse the options of INCREX. Return False if they are invalid, or have an expiry other than EX or PX."""
    cdef int at = 2, option
    cdef long long number = 0
    cdef Word *token
    cdef Word *value
    while at < request.count:
        token = &request.word[at]
        at += 1
        option = SATURATE if is_word(token, b"SATURATE", 8) else ENX if is_word(token, b"ENX", 3) else 0
        if not option and at < request.count:
            value = &request.word[at]
            at += 1
            if is_word(token, b"BYINT", 5) or is_word(token, b"BYFLOAT", 7):
                option, options.by, options.floats = INCREMENT, value, token.size == 7
            elif is_word(token, b"LBOUND", 6):
                option, options.low = LBOUND, value
            elif is_word(token, b"UBOUND", 6):
                option, options.high = UBOUND, value
            elif not parse_safe_integer(value, &number) or number <= 0:
                return False
            elif is_word(token, b"PX", 2):
                option, options.milliseconds = EXPIRY, number
            elif is_word(token, b"EX", 2) and number < SAFE // 1000:
                option, options.milliseconds = EXPIRY, 1000 * number
        if not option or options.given & option:
            return False
        options.given |= option
    return options.given & (ENX | EXPIRY) != ENX


cdef int increx(FastPath fast_path, Request *request) except -1:
    cdef IncrexOptions options = IncrexOptions(0, False, 0, NULL, NULL, NULL)
    if not fast_path.now or not parse_increx(request, &options):
        return FALLBACK
    if request.has_expiry and options.given & ENX:
        options.milliseconds = 0
    return add_float(fast_path, request, &options) if options.floats else add_integer(fast_path, request, &options)


cdef int add_integer(FastPath fast_path, Request *request, IncrexOptions *options) except -1:
    cdef long long old = 0, by = 1, low = LLONG_MIN, high = LLONG_MAX, total
    cdef char[24] text
    cdef char *end
    if not (
        parse_safe_integer(options.by, &by)
        and parse_safe_integer(options.low, &low)
        and parse_safe_integer(options.high, &high)
    ):
        return FALLBACK
    if low > high or not read_counter(request.entry, &old) or not -SAFE < old < SAFE:
        return FALLBACK
    total = max(low, min(old + by, high))
    if total == old + by or options.given & SATURATE:
        text[0] = c"-"
        end = write_digits(text + 1, -total) if total < 0 else write_digits(text, total)
        store(fast_path, request, total, word(text, end - text), options.milliseconds)
    else:
        total = old
        if request.value != NULL:
            record_access(fast_path, request)
    add_reply_number(fast_path, c"*", 2)
    add_reply_integer(fast_path, total)
    return add_reply_integer(fast_path, total - old)


cdef inline bytes text_or_none(Word *given):
    return None if given == NULL else given.text[: given.size]


cdef int add_float(FastPath fast_path, Request *request, IncrexOptions *options) except -1:
    cdef bytes total, applied, shown
    if request.value == NULL or not PyBytes_CheckExact(request.value):
        return FALLBACK
    low, high = text_or_none(options.low), text_or_none(options.high)
    result = bounded_sum(<bytes>request.value, text_or_none(options.by), low, high, options.given & SATURATE)
    if result is None:
        return FALLBACK
    total, applied, accepted = result
    if accepted:
        store(fast_path, request, total, word(total, len(total)), options.milliseconds)
    else:
        record_access(fast_path, request)
    add_reply_number(fast_path, c"*", 2)
    for shown in (total, applied):
        if fast_path.resp3:
            add_reply(fast_path, b",", 1)
            add_reply(fast_path, shown, len(shown))
            add_reply(fast_path, b"\r\n", 2)
        else:
            add_reply_bulk(fast_path, shown, len(shown))
    return DONE


cdef int store(FastPath fast_path, Request *request, object total, Word text, long long milliseconds) except -1:
    """Set a number and, unless ``milliseconds`` is 0, its expiry; both are propagated as a SET."""
    cdef char[24] moment
    cdef Word[5] rewritten
    fast_path.put(request, total)
    rewritten[0] = word(b"SET", 3)
    rewritten[1] = request.word[1]
    rewritten[2] = text
    rewritten[3] = word(b"KEEPTTL", 7)
    if milliseconds:
        fast_path.expire_at(request, fast_path.now + milliseconds)
        rewritten[3] = word(b"PXAT", 4)
        rewritten[4] = word(moment, write_digits(moment, fast_path.now + milliseconds) - moment)
    record_access(fast_path, request)
    fast_path.add_dirty(1)
    return fast_path.propagate_words(rewritten, 5 if milliseconds else 4)


cdef int incrbyfloat(FastPath fast_path, Request *request) except -1:
    if request.value == NULL or not PyBytes_CheckExact(request.value):
        return FALLBACK
    cdef bytes total = sum_of(<bytes>request.value, text_or_none(&request.word[2]))
    if total is None:
        return FALLBACK
    store(fast_path, request, total, word(total, len(total)), 0)
    return add_reply_bulk(fast_path, total, len(total))


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("incr", incr)
    fast_path.add_entry_handler("decr", decr)
    fast_path.add_entry_handler("incrby", incrby)
    fast_path.add_entry_handler("decrby", decrby)
    fast_path.add_handler("increx", increx)
    fast_path.add_handler("incrbyfloat", incrbyfloat)
