"""Handlers for time series: the last sample, and new samples that close no bucket of a compaction rule."""

from cpython.mem cimport PyMem_Calloc, PyMem_Free
from cpython.object cimport PyObject
from libc.math cimport isfinite

from ...borrowed cimport PyDict_Next, Py_XDECREF, type_of
from ...core cimport FastPath
from ...doubles cimport parse_double
from ...keyspace cimport record_access
from ...output cimport DONE, FALLBACK, add_reply, add_reply_integer, add_reply_number, reserve_output
from ...requests cimport Request, Word, is_word, parse_integer, word, write_digits
from .....types.timeseries.aggregation_kernels cimport Aggregator
from .....types.timeseries.chunk_kernels cimport Chunk
from .....types.timeseries.sample_kernels cimport RENDERED_MOST, write_sample

from .....types.timeseries.options import POLICIES
from .....types.timeseries.series import Series
from .....types.timeseries.timeline import Timeline
from .....values.fields cimport (
    DictField, IntField, ObjectField, borrow_dict, dict_field, field_get, field_int, int_field, object_field,
)

cdef object SERIES = Series
cdef frozenset POLICY_WORDS = frozenset([name.encode() for name in POLICIES[1:]])
cdef ObjectField TIMELINE = object_field(Series, b"timeline", b"Timeline")
cdef DictField RULES = dict_field(Series, b"rules", b"dict[bytes, Aggregator]")
cdef IntField IGNORE_TIME = int_field(Series, b"ignore_time", b"int")
cdef ObjectField TAIL = object_field(Timeline, b"tail", b"Chunk")


cdef struct Addition:
    Request target
    long long time
    double value


cdef inline bint is_series(PyObject *value) noexcept:
    return value != NULL and type_of(value) == <PyObject *>SERIES


cdef inline PyObject *tail_of(PyObject *series) noexcept:
    return field_get(field_get(series, TIMELINE), TAIL)


cdef inline bint is_star(Word *text) noexcept:
    return text.size == 1 and text.text[0] == c"*"


cdef inline bint is_decimal(Word *text) noexcept:
    """Whether a word is a number without an exponent that ``notation.parse_value`` accepts."""
    cdef Py_ssize_t first = text.size and text.text[0] == c"-", point = text.size, i
    for i in range(first, text.size):
        if text.text[i] == c"." and point == text.size:
            point = i
        elif not c"0" <= text.text[i] <= c"9":
            return False
    return first < point != text.size - 1 and (text.text[first] != c"0" or point == first + 1)


cdef bint plan(FastPath fast_path, Addition *addition, Word *sample) noexcept:
    """Parse a timestamp and a value. Return False unless the sample can be appended after those that are already
    planned."""
    cdef PyObject *series = addition.target.value
    cdef PyObject *tail = tail_of(series)
    cdef PyObject *rule
    cdef Py_ssize_t position = 0
    if is_star(sample):
        addition.time = fast_path.now
    elif not parse_integer(sample, &addition.time):
        return False
    if addition.time <= 0 or addition.time - (<Chunk>tail).planned <= field_int(series, IGNORE_TIME):
        return False
    while PyDict_Next(borrow_dict(series, RULES), &position, NULL, &rule):
        if not (<Aggregator>rule).start <= addition.time <= (<Aggregator>rule).end:
            return False
    (<Chunk>tail).planned = addition.time
    return is_decimal(&sample[1]) and parse_double(&sample[1], &addition.value) and isfinite(addition.value)


cdef inline bint begin_plan(PyObject *value) noexcept:
    if not is_series(value):
        return False
    (<Chunk>tail_of(value)).planned = (<Chunk>tail_of(value)).last_time
    return True


cdef int append(FastPath fast_path, Addition *addition) except -1:
    """Append a sample that ``plan`` has accepted, and reply with its timestamp."""
    cdef PyObject *series = addition.target.value
    cdef PyObject *rule
    cdef Py_ssize_t position = 0
    if not (<Chunk>tail_of(series)).append(addition.time, addition.value):
        (<object>field_get(series, TIMELINE)).append(addition.time, addition.value)
    while PyDict_Next(borrow_dict(series, RULES), &position, NULL, &rule):
        (<Aggregator>rule).add(addition.time, addition.value)
    record_access(fast_path, &addition.target)
    return add_reply_integer(fast_path, addition.time)


cdef int propagate(FastPath fast_path, Request *request, Word name, int samples) except -1:
    """Propagate a request with the time in place of each ``*``."""
    cdef char[24] now
    cdef int i
    cdef Word given = request.word[0]
    for i in range(samples):
        if is_star(&request.word[2 + 3 * i]):
            request.word[2 + 3 * i] = word(now, write_digits(now, fast_path.now) - now)
    request.word[0] = name
    try:
        fast_path.propagate_words(request.word, request.count)
    finally:  # The slow log reads the words afterwards.
        request.word[0] = given
        for i in range(samples):
            if request.word[2 + 3 * i].text == <const char *>now:
                request.word[2 + 3 * i] = word(b"*", 1)
    fast_path.add_dirty(samples)
    return DONE


cdef bint options_are_valid(Request *request) except -1:
    """Whether ON_DUPLICATE is valid or absent. TS.ADD ignores its other options for an existing series."""
    cdef int i
    for i in range(4, request.count):
        if is_word(&request.word[i], b"ON_DUPLICATE", 12):
            if (
                i + 1 == request.count
                or request.word[i + 1].text[: request.word[i + 1].size].lower() not in POLICY_WORDS
            ):
                return False
    return True


cdef int add(FastPath fast_path, Request *request) except -1:
    cdef Addition addition
    addition.target = request[0]
    if not (begin_plan(request.value) and plan(fast_path, &addition, &request.word[2]) and options_are_valid(request)):
        return FALLBACK
    append(fast_path, &addition)
    return propagate(fast_path, request, word(b"TS.ADD", 6), 1)


cdef bint plan_all(FastPath fast_path, Request *request, Addition *additions, int count) except -1:
    cdef int i
    additions[0].target = request[0]
    for i in range(count):
        if i and not fast_path.seek(&additions[i].target, &request.word[1 + 3 * i]):
            return False
        if (fast_path.clustered and additions[i].target.slot != request.slot) or not begin_plan(
            additions[i].target.value
        ):
            return False
    for i in range(count):
        if not plan(fast_path, &additions[i], &request.word[2 + 3 * i]):
            return False
    return True


cdef int madd(FastPath fast_path, Request *request) except -1:
    cdef int i, count = request.count // 3
    cdef Addition *additions
    if request.count % 3 != 1:
        return FALLBACK
    additions = <Addition *>PyMem_Calloc(count, sizeof(Addition))
    if additions == NULL:
        raise MemoryError
    try:
        if not plan_all(fast_path, request, additions, count):
            return FALLBACK
        add_reply_number(fast_path, c"*", count)
        for i in range(count):
            append(fast_path, &additions[i])
        return propagate(fast_path, request, word(b"TS.MADD", 7), count)
    finally:
        for i in range(1, count):
            Py_XDECREF(additions[i].target.key)
        PyMem_Free(additions)


cdef int get(FastPath fast_path, Request *request) except -1:
    cdef Chunk tail
    cdef char *start
    if request.count != 2 or not is_series(request.value):
        return FALLBACK
    tail = <Chunk>tail_of(request.value)
    fast_path.hits += 1
    record_access(fast_path, request)
    if not tail.count:
        return add_reply(fast_path, b"*0\r\n", 4)
    start = reserve_output(fast_path, RENDERED_MOST)
    fast_path.size += write_sample(start, tail.last_time, tail.last_value, fast_path.resp3) - start
    return DONE


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("ts.add", add)
    fast_path.add_handler("ts.madd", madd)
    fast_path.add_handler("ts.get", get)
