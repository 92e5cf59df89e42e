"""Paths for unions, intersections and differences of small sets and sorted sets.

Large operands are left to the plain commands, whose time is measured for the slow log.
"""

from cpython.object cimport PyObject
from libc.stdlib cimport qsort
from libc.string cimport memcmp

from ...values.sets import SetValue
from ...values.zsets import ZSetValue
from .borrowed cimport Py_XDECREF, PyBytes_AS_STRING, PyBytes_GET_SIZE, type_of
from .core cimport Lane
from .doubles cimport add_reply_double, parse_double
from .keyspace cimport used
from .output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_number
from .requests cimport Request, Word, clear_requests, integer, is_word

cdef enum:
    MAX_OPERANDS = 8
    MAX_MEMBERS = 2048  #: of the operands that are walked

cdef enum Operation:
    UNION, INTERSECTION, DIFFERENCE, INTERSECTION_SIZE

cdef enum Aggregate:
    SUM, MINIMUM, MAXIMUM, COUNT

cdef struct Operand:
    PyObject *value
    Py_ssize_t size
    double weight

cdef struct Query:
    Operation operation
    int count
    Operand[MAX_OPERANDS] operands
    Aggregate aggregate
    bint with_scores

cdef struct Entry:
    double score
    PyObject *member

cdef PyObject *SET = <PyObject *>SetValue
cdef PyObject *ZSET = <PyObject *>ZSetValue


cdef int combine(Lane lane, Word *names, Query *query, PyObject *kind) except -1:
    """Look up the operands, which must all exist and be of one class, and reply with the result."""
    cdef Request[MAX_OPERANDS] keys
    cdef Py_ssize_t walked = 0
    cdef PyObject *value
    cdef int i
    clear_requests(keys, query.count)
    try:
        for i in range(query.count):
            if not lane.seek(&keys[i], &names[i]) or (lane.clustered and keys[i].slot != keys[0].slot):
                return FALLBACK
            value = query.operands[i].value = keys[i].value
            if value == NULL or type_of(value) != kind:
                return FALLBACK
            query.operands[i].size = len(<object>value)
            walked += query.operands[i].size
        if query.operation != DIFFERENCE and (kind == ZSET or query.operation != UNION):
            sort_by_size(query)
        if (walked if query.operation == UNION else query.operands[0].size) > MAX_MEMBERS:
            return FALLBACK
        if kind == SET:
            add_reply_set(lane, query)
        else:
            add_reply_sorted(lane, combined_scores(query), query.with_scores)
        lane.hits += query.count
        for i in range(query.count):
            used(lane, &keys[i])
        return DONE
    finally:
        for i in range(query.count):
            Py_XDECREF(keys[i].key)


cdef void sort_by_size(Query *query) noexcept:
    """Stable, since a sum of doubles depends on its order."""
    cdef Operand moved
    cdef int i, at
    for i in range(1, query.count):
        moved, at = query.operands[i], i
        while at and query.operands[at - 1].size > moved.size:
            query.operands[at] = query.operands[at - 1]
            at -= 1
        query.operands[at] = moved


cdef bint parse_key_count(Request *request, Query *query) noexcept:
    cdef long long count
    if not integer(&request.word[1], &count) or not 0 < count <= min(<int>MAX_OPERANDS, request.count - 2):
        return False
    query.count = <int>count
    return True


# ---- sets

cdef int add_reply_set(Lane lane, Query *query) except -1:
    cdef list members = list(<object>query.operands[0].value)
    cdef bint wanted = query.operation != DIFFERENCE
    cdef PyObject *other
    cdef int i
    for i in range(1, query.count):
        other = query.operands[i].value
        if query.operation == UNION:
            members.extend(<object>other)
        else:
            probe = (<object>other).probe()
            members = [member for member in members if (member in probe) == wanted]
    if query.operation == INTERSECTION_SIZE:
        return add_reply_integer(lane, len(members))
    if query.operation == UNION:
        members = list(dict.fromkeys(members))
    add_reply_number(lane, c"~" if lane.resp3 else c"*", len(members))
    for member in members:
        add_reply_bulk(lane, <bytes>member, len(<bytes>member))
    return DONE


cdef int combine_sets(Lane lane, Request *request, Operation operation) except -1:
    cdef Query query
    query.operation, query.count = operation, request.count - 1
    return query.count <= MAX_OPERANDS and combine(lane, &request.word[1], &query, SET)


cdef int sunion(Lane lane, Request *request) except -1:
    return combine_sets(lane, request, UNION)


cdef int sinter(Lane lane, Request *request) except -1:
    return combine_sets(lane, request, INTERSECTION)


cdef int sdiff(Lane lane, Request *request) except -1:
    return combine_sets(lane, request, DIFFERENCE)


cdef int sintercard(Lane lane, Request *request) except -1:
    """Without LIMIT."""
    cdef Query query
    query.operation = INTERSECTION_SIZE
    if not parse_key_count(request, &query) or request.count != query.count + 2:
        return FALLBACK
    return combine(lane, &request.word[2], &query, SET)


# ---- sorted sets

cdef inline double nan_to_zero(double number) noexcept:
    return number if number == number else 0.0


cdef inline double weighted(Query *query, int operand, double score) noexcept:
    return query.operands[operand].weight * (1.0 if query.aggregate == COUNT else score)


cdef inline double aggregated(Query *query, double old, double new) noexcept:
    if query.aggregate == MINIMUM:
        return new if new < old else old
    if query.aggregate == MAXIMUM:
        return new if new > old else old
    return nan_to_zero(old + new)


cdef dict combined_scores(Query *query):
    cdef dict found = {}, kept
    cdef double new
    cdef int i
    for i in range(query.count):
        scores = (<object>query.operands[i].value).scores()
        if i == 0 or query.operation == UNION:
            for member, score in scores.items():
                new = nan_to_zero(weighted(query, i, score))
                old = found.get(member) if i else None
                found[member] = new if old is None else aggregated(query, old, new)
        elif query.operation == DIFFERENCE:
            found = {member: old for member, old in found.items() if member not in scores}
        else:
            kept = {}
            for member, old in found.items():
                score = (<dict>scores).get(member) if type(scores) is dict else scores.get(member)
                if score is not None:
                    kept[member] = aggregated(query, old, weighted(query, i, score))
            found = kept
    return found


cdef int compare_entries(const void *left, const void *right) noexcept:
    cdef Entry *one = <Entry *>left
    cdef Entry *other = <Entry *>right
    if one.score != other.score:
        return -1 if one.score < other.score else 1
    cdef Py_ssize_t size = PyBytes_GET_SIZE(one.member), other_size = PyBytes_GET_SIZE(other.member)
    cdef int order = memcmp(PyBytes_AS_STRING(one.member), PyBytes_AS_STRING(other.member), min(size, other_size))
    return order if order else (size > other_size) - (size < other_size)


ctypedef int (*Comparison)(const void *, const void *) noexcept nogil


cdef int add_reply_sorted(Lane lane, dict scores, bint with_scores) except -1:
    cdef Entry[MAX_MEMBERS] entries
    cdef int i, count = 0
    for member, score in scores.items():
        entries[count].score = score
        entries[count].member = <PyObject *>member
        count += 1
    qsort(entries, count, sizeof(Entry), <Comparison><void *>compare_entries)
    add_reply_number(lane, c"*", count * 2 if with_scores and not lane.resp3 else count)
    for i in range(count):
        if with_scores and lane.resp3:
            add_reply_number(lane, c"*", 2)
        add_reply_bulk(lane, PyBytes_AS_STRING(entries[i].member), PyBytes_GET_SIZE(entries[i].member))
        if with_scores:
            add_reply_double(lane, entries[i].score)
    return DONE


cdef bint parse_aggregate(Word *name, Query *query) noexcept:
    if is_word(name, b"MIN", 3):
        query.aggregate = MINIMUM
    elif is_word(name, b"MAX", 3):
        query.aggregate = MAXIMUM
    elif is_word(name, b"COUNT", 5):
        query.aggregate = COUNT
    elif is_word(name, b"SUM", 3):
        query.aggregate = SUM
    else:
        return False
    return True


cdef int combine_sorted_sets(Lane lane, Request *request, Operation operation) except -1:
    cdef Query query
    cdef int i, at
    if not parse_key_count(request, &query):
        return FALLBACK
    query.operation, query.aggregate, query.with_scores = operation, SUM, False
    for i in range(query.count):
        query.operands[i].weight = 1.0
    at = query.count + 2
    while at < request.count:
        if is_word(&request.word[at], b"WITHSCORES", 10):
            query.with_scores = True
        elif operation == DIFFERENCE:
            return FALLBACK
        elif is_word(&request.word[at], b"WEIGHTS", 7) and at + query.count < request.count:
            for i in range(query.count):
                at += 1
                if not parse_double(&request.word[at], &query.operands[i].weight):
                    return FALLBACK
        elif is_word(&request.word[at], b"AGGREGATE", 9) and at + 1 < request.count:
            at += 1
            if not parse_aggregate(&request.word[at], &query):
                return FALLBACK
        else:
            return FALLBACK
        at += 1
    return combine(lane, &request.word[2], &query, ZSET)


cdef int zunion(Lane lane, Request *request) except -1:
    return combine_sorted_sets(lane, request, UNION)


cdef int zinter(Lane lane, Request *request) except -1:
    return combine_sorted_sets(lane, request, INTERSECTION)


cdef int zdiff(Lane lane, Request *request) except -1:
    return combine_sorted_sets(lane, request, DIFFERENCE)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("sunion", sunion)
    lane.add_path("sinter", sinter)
    lane.add_path("sdiff", sdiff)
    lane.add_path("sintercard", sintercard)
    lane.add_path("zunion", zunion)
    lane.add_path("zinter", zinter)
    lane.add_path("zdiff", zdiff)
