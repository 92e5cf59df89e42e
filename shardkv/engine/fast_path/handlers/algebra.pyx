"""Handlers for unions, intersections and differences of small sets and sorted sets.

Large operands are left to the Python commands, whose time is measured for the slow log. The exception is the size of
an intersection, which needs no table of members.
"""

from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Malloc
from libc.stdint cimport int64_t, uint32_t, uint64_t, uint8_t
from libc.stdlib cimport qsort
from libc.string cimport memcmp, memcpy, memset

from ....values.compact_buckets cimport Bucket, CompactBuckets, Element, element_at, float_of, key_of
from ....values.pack_format cimport *
from ..borrowed cimport Py_XDECREF
from ..core cimport FastPath
from ..doubles cimport add_reply_double, parse_double
from .elements cimport ElementText, OpenCollection, count_of, find_key, is_large, open_collection
from ..keyspace cimport count_hit
from .long_calls cimport begin_call, end_call
from ..output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_number
from ..requests cimport Request, Word, clear_requests, is_word, parse_integer, word

include "member_table.pxi"

cdef enum:
    FEW_KEYS = 8  #: So many keys have room on the C stack.
    MAX_MEMBERS = 2048  #: The most members that go into the table.
    MAX_LOOKUPS = 16 * 1024  #: The most members that an intersection or a difference looks up.
    MEMBERS_PER_KEY = 16  #: Each key of a request allows this many more members in a union, or this many more lookups.

cdef enum Operation:
    UNION, INTERSECTION, DIFFERENCE, INTERSECTION_SIZE

cdef enum Aggregate:
    SUM, MINIMUM, MAXIMUM, COUNT

cdef struct Operand:
    OpenCollection opened
    Py_ssize_t size  #: The number of members. It is 0 for a missing key, which is not opened.
    double weight
    int position  #: The index among the request's keys.

cdef struct Query:
    Operation operation
    int count
    Operand *operands
    Py_ssize_t total  #: The sum of the operands' sizes.
    Word *weights  #: The arguments of WEIGHTS, or NULL.
    bint scored  #: The operands are sorted sets.
    Aggregate aggregate
    bint with_scores
    long long limit  #: The argument of LIMIT, or 0.

ctypedef int (*Comparison)(const void *, const void *) noexcept nogil


cdef int combine(FastPath fast_path, Request *request, Word *names, Query *query) except -1:
    """Reply with the result for the keys with these names."""
    cdef Request[FEW_KEYS] few_keys
    cdef Operand[FEW_KEYS] few_operands
    cdef Request *keys = few_keys
    cdef Table table
    cdef double started = -1
    cdef int i
    query.operands, table.members = few_operands, NULL
    if query.count <= FEW_KEYS:
        clear_requests(few_keys, query.count)
    else:
        keys = <Request *>PyMem_Calloc(query.count, sizeof(Request) + sizeof(Operand))
        if keys == NULL:
            raise MemoryError
        query.operands = <Operand *>(keys + query.count)
    try:
        if not open_operands(fast_path, names, keys, query):
            return FALLBACK
        if query.operation != DIFFERENCE and (query.scored or query.operation != UNION):
            sort_by_size(query)
        if query.operation == INTERSECTION_SIZE and can_search_others(query):
            started = begin_call(fast_path, query.operands[0].size * query.count)
            allocate_table(&table, 0)
            add_reply_integer(fast_path, count_common(query, &table))
        elif is_slow(query):
            return FALLBACK
        else:
            allocate_table(&table, query.total if query.operation == UNION else query.operands[0].size)
            add_reply_members(fast_path, query, table.members, evaluate(query, &table))
        for i in range(query.count):
            if keys[i].value == NULL:
                fast_path.misses += 1
            else:
                count_hit(fast_path, &keys[i])
        return end_call(fast_path, request, started)
    finally:
        PyMem_Free(table.members)
        for i in range(query.count):
            Py_XDECREF(keys[i].key)
        if query.count > FEW_KEYS:
            PyMem_Free(keys)


cdef bint open_operands(FastPath fast_path, Word *names, Request *keys, Query *query) except -1:
    """Look up the keys, and fill in the operands. Return False if the Python command must take over."""
    cdef Operand *operand
    cdef int i
    for i in range(query.count):
        operand = &query.operands[i]
        operand.position, operand.size, operand.weight = i, 0, 1.0
        if query.weights != NULL and not parse_double(&query.weights[i], &operand.weight):
            return False
        if not fast_path.seek_entry(&keys[i], &names[i]) or (fast_path.clustered and keys[i].slot != keys[0].slot):
            return False
        if keys[i].value == NULL:
            if fast_path.reports_details:
                return False  # The miss may need a keyspace event.
        elif open_collection(&keys[i], AS_ZSET if query.scored else AS_SET, &operand.opened):
            operand.size = count_of(&operand.opened)
            query.total += operand.size
        else:
            return False
    return True


cdef int compare_sizes(const Operand *one, const Operand *other) noexcept nogil:
    """Operands of equal size keep their order, because a sum of doubles depends on it."""
    return (one.size > other.size) - (one.size < other.size) or one.position - other.position


cdef void sort_by_size(Query *query) noexcept:
    if query.count > 2:
        qsort(query.operands, query.count, sizeof(Operand), <Comparison>compare_sizes)
    elif query.count == 2 and query.operands[0].size > query.operands[1].size:
        query.operands[0], query.operands[1] = query.operands[1], query.operands[0]


cdef bint is_slow(Query *query) noexcept:
    """Whether computing the result may take much longer than reading the request."""
    cdef Py_ssize_t first = query.operands[0].size, allowance = MEMBERS_PER_KEY * query.count
    if query.operation == UNION:
        return query.total > MAX_MEMBERS + allowance
    return first > MAX_MEMBERS or first * query.count > MAX_LOOKUPS + allowance


# ---- the size of an intersection

cdef bint can_search_others(Query *query) noexcept:
    """Whether the smallest operand has members, and no other one is a listpack, in which a search is slow."""
    cdef int i
    if not query.operands[0].size:
        return False
    for i in range(1, query.count):
        if has_listpack(&query.operands[i].opened):
            return False
    return True


cdef Py_ssize_t count_common(Query *query, Table *table) noexcept:
    """Count the members of the first operand that all others have, up to the limit. The table stays empty."""
    cdef Cursor cursor = cursor_of(&query.operands[0].opened)
    cdef Py_ssize_t common = 0
    cdef int i
    for _ in range(query.operands[0].size):
        member = read_next(&cursor, table, query.scored)
        for i in range(1, query.count):
            if not find_key(&query.operands[i].opened, &member.name, NULL):
                break
        else:
            common += 1
            if common == query.limit:
                break
    return common


# ---- the result

cdef int evaluate(Query *query, Table *table) noexcept:
    """Leave the result at the start of ``table.members``, and return its size."""
    cdef int i, kept = 0
    for i in range(query.count):
        if not query.operands[i].size:
            continue
        if i == 0 or query.operation == UNION:
            walk(query, i, table, adding=True)
        elif has_listpack(&query.operands[i].opened):  # Each search in a listpack would walk through it.
            walk(query, i, table, adding=False)
        else:
            search(query, i, table)
    if query.operation == UNION:
        return table.count
    for i in range(table.count):
        if table.members[i].matches == (0 if query.operation == DIFFERENCE else query.count - 1):
            table.members[kept] = table.members[i]
            kept += 1
    return kept


cdef void walk(Query *query, int operand, Table *table, bint adding) noexcept:
    """Look up each member of an operand in the table."""
    cdef Cursor cursor = cursor_of(&query.operands[operand].opened)
    for _ in range(query.operands[operand].size):
        member = read_next(&cursor, table, query.scored)
        if query.scored:
            member.score = weigh_score(query, operand, member.score)
            if adding:
                member.score = nan_to_zero(member.score)
        cell = cell_of(table, member.name)
        if cell[0]:
            add_match(query, &table.members[cell[0] - 1], member.score)
        elif adding:
            table.count += 1
            cell[0] = table.count


cdef void search(Query *query, int operand, Table *table) noexcept:
    """Look up each member of the table in an intset or a large operand."""
    cdef ElementText value
    cdef double score = 0.0
    cdef int i
    for i in range(table.count):
        if find_key(&query.operands[operand].opened, &table.members[i].name, &value):
            if query.scored:
                memcpy(&score, value.word.text, sizeof(score))
                score = weigh_score(query, operand, score)
            add_match(query, &table.members[i], score)


cdef inline void add_match(Query *query, Member *member, double score) noexcept:
    member.matches += 1
    if query.scored:
        member.score = aggregate_scores(query, member.score, score)


cdef inline double nan_to_zero(double number) noexcept:
    return number if number == number else 0.0


cdef inline double weigh_score(Query *query, int operand, double score) noexcept:
    return query.operands[operand].weight * (1.0 if query.aggregate == COUNT else score)


cdef inline double aggregate_scores(Query *query, double old, double new) noexcept:
    if query.aggregate == MINIMUM:
        return new if new < old else old
    if query.aggregate == MAXIMUM:
        return new if new > old else old
    return nan_to_zero(old + new)


cdef int compare_members(const Member *one, const Member *other) noexcept nogil:
    if one.score != other.score:
        return -1 if one.score < other.score else 1
    cdef int order = memcmp(one.name.text, other.name.text, min(one.name.size, other.name.size))
    return order if order else (one.name.size > other.name.size) - (one.name.size < other.name.size)


cdef int add_reply_members(FastPath fast_path, Query *query, Member *members, int count) except -1:
    cdef int i
    if query.operation == INTERSECTION_SIZE:
        return add_reply_integer(fast_path, min(count, query.limit) if query.limit else count)
    if query.scored:
        qsort(members, count, sizeof(Member), <Comparison>compare_members)
    if fast_path.resp3:
        add_reply_number(fast_path, c"*" if query.scored else c"~", count)
    else:
        add_reply_number(fast_path, c"*", 2 * count if query.with_scores else count)
    for i in range(count):
        if query.with_scores and fast_path.resp3:
            add_reply_number(fast_path, c"*", 2)
        add_reply_bulk(fast_path, members[i].name.text, members[i].name.size)
        if query.with_scores:
            add_reply_double(fast_path, members[i].score)
    return DONE


# ---- the commands

cdef inline Query new_query(Operation operation, bint scored) noexcept:
    return Query(
        operation, count=0, operands=NULL, total=0, weights=NULL, scored=scored, aggregate=SUM, with_scores=False,
        limit=0,
    )


cdef bint parse_key_count(Request *request, Query *query) noexcept:
    cdef long long count
    if not parse_integer(&request.word[1], &count) or not 0 < count <= request.count - 2:
        return False
    query.count = <int>count
    return True


cdef int combine_sets(FastPath fast_path, Request *request, Operation operation) except -1:
    cdef Query query = new_query(operation, scored=False)
    query.count = request.count - 1
    return combine(fast_path, request, &request.word[1], &query)


cdef int sunion(FastPath fast_path, Request *request) except -1:
    return combine_sets(fast_path, request, UNION)


cdef int sinter(FastPath fast_path, Request *request) except -1:
    return combine_sets(fast_path, request, INTERSECTION)


cdef int sdiff(FastPath fast_path, Request *request) except -1:
    return combine_sets(fast_path, request, DIFFERENCE)


cdef int count_intersection(FastPath fast_path, Request *request, bint scored) except -1:
    cdef Query query = new_query(INTERSECTION_SIZE, scored)
    if not parse_key_count(request, &query):
        return FALLBACK
    cdef int at = query.count + 2
    if at < request.count and not (
        at + 2 == request.count
        and is_word(&request.word[at], b"LIMIT", 5)
        and parse_integer(&request.word[at + 1], &query.limit)
        and query.limit >= 0
    ):
        return FALLBACK
    return combine(fast_path, request, &request.word[2], &query)


cdef int sintercard(FastPath fast_path, Request *request) except -1:
    return count_intersection(fast_path, request, scored=False)


cdef int zintercard(FastPath fast_path, Request *request) except -1:
    return count_intersection(fast_path, request, scored=True)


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


cdef int combine_sorted_sets(FastPath fast_path, Request *request, Operation operation) except -1:
    cdef Query query = new_query(operation, scored=True)
    if not parse_key_count(request, &query):
        return FALLBACK
    cdef int at = query.count + 2
    while at < request.count:
        if is_word(&request.word[at], b"WITHSCORES", 10):
            query.with_scores = True
        elif operation == DIFFERENCE:
            return FALLBACK
        elif is_word(&request.word[at], b"WEIGHTS", 7) and at + query.count < request.count and query.weights == NULL:
            query.weights = &request.word[at + 1]
            at += query.count
        elif is_word(&request.word[at], b"AGGREGATE", 9) and at + 1 < request.count:
            at += 1
            if not parse_aggregate(&request.word[at], &query):
                return FALLBACK
        else:
            return FALLBACK
        at += 1
    return combine(fast_path, request, &request.word[2], &query)


cdef int zunion(FastPath fast_path, Request *request) except -1:
    return combine_sorted_sets(fast_path, request, UNION)


cdef int zinter(FastPath fast_path, Request *request) except -1:
    return combine_sorted_sets(fast_path, request, INTERSECTION)


cdef int zdiff(FastPath fast_path, Request *request) except -1:
    return combine_sorted_sets(fast_path, request, DIFFERENCE)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("sunion", sunion)
    fast_path.add_handler("sinter", sinter)
    fast_path.add_handler("sdiff", sdiff)
    fast_path.add_handler("sintercard", sintercard)
    fast_path.add_handler("zunion", zunion)
    fast_path.add_handler("zinter", zinter)
    fast_path.add_handler("zintercard", zintercard)
    fast_path.add_handler("zdiff", zdiff)
