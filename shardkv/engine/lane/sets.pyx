"""Paths of the lane for sets."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject

from ...values.intset import intset_of
from ...values.sets import SetValue
from .borrowed cimport (
    Py_True, Py_XDECREF, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyDict_CheckExact,
    PyDict_GET_SIZE, field_get, field_offset, field_set, type_of,
)
from .buckets cimport as_text, is_buckets, put_element, take_element
from .core cimport Lane
from .keyspace cimport miss, used
from .output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, integer, word
from .packing cimport AT_ONCE, add_collection, distinct, pack_words
from .elements cimport Found, MISSING, THERE, UNKNOWN, add_reply_elements, add_reply_random, count_of, find_element

cdef PyObject *SET = <PyObject *>SetValue
cdef Py_ssize_t DATA = field_offset(SetValue, b"_data")
cdef Py_ssize_t TABLE = field_offset(SetValue, b"_table")

cdef enum:
    MANY = 4096  #: maximum members per reply; larger ones are left to Python
    FEW = 64  #: maximum members checked per request
    LIVE = 960  #: from this size on, one request may turn a dict into Buckets


cdef inline Found has(Request *request, Word *member) except *:
    """Whether a set has a member. Some integer cases are left to Python."""
    return find_element(field_get(request.value, DATA), member, NULL, False)


cdef int sismember(Lane lane, Request *request) except -1:
    cdef Found found
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    if type_of(request.value) != SET:
        return FALLBACK
    found = has(request, &request.word[2])
    if found == UNKNOWN:
        found = THERE if PyBytes_FromStringAndSize(request.word[2].text, request.word[2].size) in <object>request.value else MISSING
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, found == THERE)


cdef int smismember(Lane lane, Request *request) except -1:
    cdef Found found
    cdef Found[FEW] results
    cdef int i, count = request.count - 2
    if request.value == NULL or type_of(request.value) != SET or count > FEW:
        return FALLBACK
    for i in range(count):
        found = has(request, &request.word[i + 2])
        if found == UNKNOWN:
            return FALLBACK
        results[i] = found
    lane.hits += 1
    used(lane, request)
    add_reply_number(lane, c"*", count)
    for i in range(count):
        add_reply_integer(lane, results[i] == THERE)
    return DONE


cdef int scard(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    if type_of(request.value) != SET:
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, count_of(field_get(request.value, DATA)))


cdef int smembers(Lane lane, Request *request) except -1:
    cdef PyObject *data
    cdef Py_ssize_t count
    cdef size_t before = lane.size
    if request.value == NULL:
        return add_reply_number(lane, c"~" if lane.resp3 else c"*", 0) if miss(lane) else FALLBACK
    if type_of(request.value) != SET:
        return FALLBACK
    data = field_get(request.value, DATA)
    count = count_of(data)
    if count > MANY:
        return FALLBACK
    add_reply_number(lane, c"~" if lane.resp3 else c"*", count)
    if not add_reply_elements(lane, data, False, True, False):
        for number in <object>data:  # integers
            text = b"%d" % number
            add_reply_bulk(lane, PyBytes_AS_STRING(<PyObject *>text), PyBytes_GET_SIZE(<PyObject *>text))
    lane.hits += 1
    used(lane, request)
    return DONE


cdef int make(Lane lane, Request *request) except -1:
    """Create a small set: an intset, a packed set of strings, or a dict if one of them is long."""
    cdef long long[AT_ONCE] numbers
    cdef int i, count = request.count - 2
    cdef bint table = False
    if count > AT_ONCE:
        return FALLBACK
    if count <= lane.intset_most and integer(&request.word[2], &numbers[0]):
        for i in range(1, count):
            if not integer(&request.word[i + 2], &numbers[i]):
                return FALLBACK
        data = intset_of({number for number in numbers[:count]})
        count = len(data)
    else:
        if count > lane.set_most or may_be_long_integer(&request.word[2]) or not distinct(&request.word[2], count, 1):
            return FALLBACK
        for i in range(2, request.count):
            table |= request.word[i].size > lane.set_longest
        if table:
            data = {request.word[i].text[: request.word[i].size]: True for i in range(2, request.count)}
        else:
            data = pack_words(&request.word[2], count, False, False)
    made = SetValue.__new__(SetValue)
    field_set(<PyObject *>made, DATA, data)
    field_set(<PyObject *>made, TABLE, table)
    add_collection(lane, request, made)
    lane.changed(request, count)
    return add_reply_integer(lane, count)


cdef inline bint may_be_long_integer(Word *member) noexcept:
    """Whether it may be one that ``integer`` leaves to Python."""
    return 18 < member.size <= 20 and (c"0" <= member.text[0] <= c"9" or member.text[0] == c"-")


cdef int sadd(Lane lane, Request *request) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *data
    cdef int i, added = 0
    if held == NULL:
        return make(lane, request)
    if type_of(held) != SET or request.count - 2 > lane.set_most or request.count > 64:
        return FALLBACK
    data = field_get(held, DATA)
    if PyBytes_CheckExact(data):
        (<object>held)._live()
        data = field_get(held, DATA)
    if not (
        (PyDict_CheckExact(data) and PyDict_GET_SIZE(data) < LIVE)
        or (is_buckets(data) and field_get(held, TABLE) == Py_True)
    ):
        if request.count > 3:
            return FALLBACK
        if has(request, &request.word[2]) == THERE:
            used(lane, request)
            return add_reply_integer(lane, 0)
        member = PyBytes_FromStringAndSize(request.word[2].text, request.word[2].size)
        added = (<object>held).add(member, lane.engine.config)
    else:
        for i in range(2, request.count):
            if put_element(data, &request.word[i], NULL):
                added += 1
                if field_get(held, TABLE) != Py_True and (
                    request.word[i].size > lane.set_longest or PyDict_GET_SIZE(data) > lane.set_most
                ):
                    field_set(held, TABLE, True)
    if added:
        lane.changed(request, added)
    else:
        used(lane, request)
    return add_reply_integer(lane, added)


cdef int srem(Lane lane, Request *request) except -1:
    cdef PyObject *data
    cdef Found found
    cdef int i, removed = 0
    cdef bint emptied = False
    if request.value == NULL:
        return add_reply_integer(lane, 0)
    if type_of(request.value) != SET:
        return FALLBACK
    for i in range(2, request.count):
        found = has(request, &request.word[i])
        if found == MISSING:
            continue
        if found == UNKNOWN and request.word[i].text[: request.word[i].size] not in <object>request.value:
            continue
        data = field_get(request.value, DATA)
        removed += 1
        emptied = count_of(data) == 1
        if emptied:
            break
        if PyDict_CheckExact(data) or is_buckets(data):
            take_element(data, as_text(&request.word[i]))
        else:
            (<object>request.value).remove(request.word[i].text[: request.word[i].size])
    if removed:
        lane.changed(request, removed)
    else:
        used(lane, request)
    if emptied:
        lane.remove(request)
    return add_reply_integer(lane, removed)


cdef int smove(Lane lane, Request *request) except -1:
    """SMOVE between existing sets, unless it empties the source."""
    cdef Request other
    other.key = NULL
    try:
        if not lane.seek(&other, &request.word[2]) or (lane.clustered and other.slot != request.slot):
            return FALLBACK
        if request.value == NULL:
            return add_reply_integer(lane, 0)
        if type_of(request.value) != SET or other.value == NULL or type_of(other.value) != SET:
            return FALLBACK
        if lane.accounting != NULL:
            return FALLBACK
        return move(lane, request, &other)
    finally:
        Py_XDECREF(other.key)


cdef int move(Lane lane, Request *request, Request *target) except -1:
    cdef PyObject *source = field_get(request.value, DATA)
    cdef PyObject *data = field_get(target.value, DATA)
    cdef Found found = has(request, &request.word[3])
    if found == UNKNOWN:
        return FALLBACK
    if found == MISSING or request.value == target.value:
        used(lane, request)
        used(lane, target)
        return add_reply_integer(lane, found == THERE)
    if not (PyDict_CheckExact(source) and PyDict_CheckExact(data)) or PyDict_GET_SIZE(source) == 1:
        return FALLBACK
    if PyDict_GET_SIZE(data) >= min(LIVE, lane.set_most) or request.word[3].size > lane.set_longest:
        return FALLBACK
    take_element(source, as_text(&request.word[3]))
    used(lane, target)
    lane.changed(request, 1 + put_element(data, &request.word[3], NULL))
    return add_reply_integer(lane, 1)


cdef int spop(Lane lane, Request *request) except -1:
    cdef Word[3] rewritten
    cdef PyObject *data
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(lane)
    if type_of(request.value) != SET:
        return FALLBACK
    data = field_get(request.value, DATA)
    rng = lane.engine.rng
    member = (<object>data).pop_random(rng) if is_buckets(data) else (<object>request.value).pop(rng)
    used(lane, request)
    lane.add_dirty(1)
    if not count_of(field_get(request.value, DATA)):
        lane.remove(request)
    rewritten[0] = word(b"SREM", 4)
    rewritten[1] = request.word[1]
    rewritten[2] = word(PyBytes_AS_STRING(<PyObject *>member), PyBytes_GET_SIZE(<PyObject *>member))
    lane.propagate_words(rewritten, 3)
    return add_reply_bulk(lane, rewritten[2].text, rewritten[2].size)


cdef int srandmember(Lane lane, Request *request) except -1:
    if request.value == NULL or type_of(request.value) != SET or request.count > 3:
        return FALLBACK
    if not add_reply_random(lane, field_get(request.value, DATA), &request.word[2] if request.count == 3 else NULL):
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return DONE


def install(Lane lane):
    """Register the paths."""
    lane.add_path("sismember", sismember)
    lane.add_path("smismember", smismember)
    lane.add_path("scard", scard)
    lane.add_path("smembers", smembers)
    lane.add_path("sadd", sadd)
    lane.add_path("srem", srem)
    lane.add_path("spop", spop)
    lane.add_path("srandmember", srandmember)
    lane.add_path("smove", smove)
