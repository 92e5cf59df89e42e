"""Handlers for sorted sets."""

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject
from libc.math cimport INFINITY, NAN, isfinite, isnan, nextafter
from libc.stdint cimport uint8_t
from libc.string cimport memmove

from ....keyspace.table.compact cimport AS_OBJECT
from ....values import random_picks
from ....values.compact_buckets cimport AS_FLOAT, CompactBuckets, Element, Text, float_of, key_of
from ....values.fields cimport ObjectField, field_get, object_field
from ....values.geohash import LATITUDES, LONGITUDES
from ....values.geohash import score_of as hash_of
from ....values.order cimport ROOM, Order
from ....values.pack_format cimport *
from ....values.zsets import ZSetValue
from ..core cimport FastPath
from ..doubles cimport add_reply_double, parse_double
from .elements cimport (
    ELEMENTS_MOST, OpenCollection, add_reply_element, add_reply_text, as_text, count_of, create_collection, delete_key,
    encode, end_edit, find_key, is_large, open_collection, open_to_edit, record_changes,
)
from ..keyspace cimport count_hit, count_miss, record_access
from .long_calls cimport begin_call, end_call
from ..output cimport DONE, FALLBACK, add_reply, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer, word, write_digits

cdef extern from *:
    void prefetch_line "__builtin_prefetch"(const void *) noexcept

cdef ObjectField ORDER = object_field(ZSetValue, b"_order", b"Pack | Order")
cdef long SPARSE = random_picks.SPARSE
cdef double WEST = LONGITUDES[0], EAST = LONGITUDES[1], SOUTH = LATITUDES[0], NORTH = LATITUDES[1]

cdef enum:
    SCORES_KEPT = 256  #: A ZADD with more scores parses them again after it has checked them all.


include "zset_encodings.pxi"


cdef inline int add_reply_score(FastPath fast_path, double score) except -1:
    return add_reply_nil(fast_path) if isnan(score) else add_reply_double(fast_path, score)


cdef int add_reply_ranks(
    FastPath fast_path, Request *request, OpenCollection *opened, Py_ssize_t start, Py_ssize_t end,
    bint backwards, bint scored
) except -1:
    """Reply with a rank range, and count the keyspace hit or miss."""
    if request.value == NULL:
        return count_miss(fast_path) and add_reply(fast_path, b"*0\r\n", 4)
    cdef double started = begin_call(fast_path, end - start)
    add_reply_number(fast_path, c"*", (end - start) * (2 if scored and not fast_path.resp3 else 1))
    add_reply_entries(fast_path, opened, start, end, backwards, scored, scored and fast_path.resp3)
    return count_hit(fast_path, request) and end_call(fast_path, request, started)


# ---- reading

cdef int zcard(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    return (
        open_collection(request, AS_ZSET, &opened)
        and count_hit(fast_path, request)
        and add_reply_integer(fast_path, count_of(&opened))
    )


cdef int zscore(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_nil(fast_path)
    if not open_collection(request, AS_ZSET, &opened):
        return FALLBACK
    add_reply_score(fast_path, find_member(&opened, &request.word[2]).score)
    return count_hit(fast_path, request)


cdef int zmscore(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef int i
    if request.value == NULL or not open_collection(request, AS_ZSET, &opened):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_score(fast_path, find_member(&opened, &request.word[i]).score)
    return count_hit(fast_path, request)


cdef int add_reply_rank(FastPath fast_path, Request *request, bint backwards) except -1:
    cdef OpenCollection opened
    if request.count != 3:
        return FALLBACK
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_nil(fast_path)
    if not open_collection(request, AS_ZSET, &opened):
        return FALLBACK
    count_hit(fast_path, request)
    cdef Member member = find_member(&opened, &request.word[2])
    if isnan(member.score):
        return add_reply_nil(fast_path)
    if is_large(&opened):
        member.rank = rank_of(&opened, member.score, member.name[0])
    return add_reply_integer(fast_path, count_of(&opened) - 1 - member.rank if backwards else member.rank)


cdef int zrank(FastPath fast_path, Request *request) except -1:
    return add_reply_rank(fast_path, request, False)


cdef int zrevrank(FastPath fast_path, Request *request) except -1:
    return add_reply_rank(fast_path, request, True)


cdef bint parse_score_bound(Word *text, double *score, bint low) noexcept:
    """Parse a bound of a range of scores. ``score`` gets the least score inside the range if ``low``, or else the least
    beyond it."""
    cdef Word number = text[0]
    cdef bint exclusive = number.size > 0 and number.text[0] == c"("
    if exclusive:
        number.text += 1
        number.size -= 1
    if is_word(&number, b"INF", 3) or (
        number.size == 4 and number.text[0] == c"+" and (number.text[1] & ~0x20) == c"I"
        and (number.text[2] & ~0x20) == c"N" and (number.text[3] & ~0x20) == c"F"
    ):
        score[0] = INFINITY
        return not exclusive and not low
    if (
        number.size == 4 and number.text[0] == c"-" and (number.text[1] & ~0x20) == c"I"
        and (number.text[2] & ~0x20) == c"N" and (number.text[3] & ~0x20) == c"F"
    ):
        score[0] = -INFINITY
        return not exclusive and low
    if not parse_double(&number, score):
        return False
    if exclusive == low:
        score[0] = nextafter(score[0], INFINITY)
    return isfinite(score[0])


cdef inline bint open_zset(FastPath fast_path, Request *request, OpenCollection *opened) noexcept:
    return open_to_edit(request, AS_ZSET, opened) if fast_path.writing else open_collection(request, AS_ZSET, opened)


cdef bint find_score_range(
    FastPath fast_path, Request *request, OpenCollection *opened, bint backwards, Py_ssize_t *start, Py_ssize_t *end
) noexcept:
    """Open the key, and find the rank range of the two scores that follow it; it is empty for a missing key. False if
    Python must handle it."""
    cdef double least, beyond
    if not parse_score_bound(&request.word[2 + backwards], &least, True) or not parse_score_bound(
        &request.word[3 - backwards], &beyond, False
    ):
        return False
    start[0] = end[0] = 0
    if request.value == NULL:
        return True
    if not open_zset(fast_path, request, opened):
        return False
    start[0] = 0 if least == -INFINITY else rank_of(opened, least, word(b"", 0))
    end[0] = max(start[0], count_of(opened) if beyond == INFINITY else rank_of(opened, beyond, word(b"", 0)))
    return True


cdef bint find_rank_range(
    FastPath fast_path, Request *request, OpenCollection *opened, bint backwards, Py_ssize_t *start, Py_ssize_t *end
) noexcept:
    """Open the key, and find the rank range of the two indexes that follow it. Return False if Python must handle the
    request."""
    cdef long long first, last
    if not parse_integer(&request.word[2], &first) or not parse_integer(&request.word[3], &last):
        return False
    start[0] = end[0] = 0
    if request.value == NULL:
        return True
    if not open_zset(fast_path, request, opened):
        return False
    cdef Py_ssize_t size = count_of(opened)
    if first < 0:
        first = max(0, first + size)
    last = min(last + size if last < 0 else last, size - 1)
    if first <= last:
        start[0] = size - 1 - last if backwards else first
        end[0] = size - first if backwards else last + 1
    return True


cdef int zcount(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef Py_ssize_t start, end
    if not find_score_range(fast_path, request, &opened, False, &start, &end):
        return FALLBACK
    return (count_miss(fast_path) if request.value == NULL else count_hit(fast_path, request)) and add_reply_integer(
        fast_path, end - start
    )


cdef int add_reply_by_rank(FastPath fast_path, Request *request, bint backwards, bint scored) except -1:
    cdef OpenCollection opened
    cdef Py_ssize_t start, end
    if not find_rank_range(fast_path, request, &opened, backwards, &start, &end):
        return FALLBACK
    return add_reply_ranks(fast_path, request, &opened, start, end, backwards, scored)


cdef int add_reply_by_score(FastPath fast_path, Request *request, bint backwards, bint scored, int limit) except -1:
    """Reply with a range of scores. ``limit`` is the index of the word after LIMIT, or 0."""
    cdef OpenCollection opened
    cdef Py_ssize_t start, end
    cdef long long offset = 0, count = -1
    if limit and not (parse_integer(&request.word[limit], &offset) and parse_integer(&request.word[limit + 1], &count)):
        return FALLBACK
    if offset < 0 or not find_score_range(fast_path, request, &opened, backwards, &start, &end):
        return FALLBACK
    offset = min(offset, end - start)
    if count < 0:
        count = end - start
    if backwards:
        end -= offset
        start = max(start, end - count)
    else:
        start += offset
        end = min(end, start + count)
    return add_reply_ranks(fast_path, request, &opened, start, end, backwards, scored)


cdef int zrange(FastPath fast_path, Request *request) except -1:
    """Handle ZRANGE, with BYSCORE, REV, LIMIT and WITHSCORES."""
    cdef bint scores = False, backwards = False, scored = False
    cdef int i = 4, limit = 0
    while i < request.count:
        if is_word(&request.word[i], b"WITHSCORES", 10):
            scored = True
        elif not scores and is_word(&request.word[i], b"BYSCORE", 7):
            scores = True
        elif not backwards and is_word(&request.word[i], b"REV", 3):
            backwards = True
        elif is_word(&request.word[i], b"LIMIT", 5) and i + 2 < request.count:
            limit = i + 1
            i += 2
        else:
            return FALLBACK
        i += 1
    if scores:
        return add_reply_by_score(fast_path, request, backwards, scored, limit)
    return FALLBACK if limit else add_reply_by_rank(fast_path, request, backwards, scored)


cdef int run_legacy_range(FastPath fast_path, Request *request, bint backwards, bint scores) except -1:
    """Handle ZREVRANGE, ZRANGEBYSCORE or ZREVRANGEBYSCORE."""
    cdef int i = 4, limit = 0
    cdef bint scored = False
    while i < request.count:
        if is_word(&request.word[i], b"WITHSCORES", 10):
            scored = True
        elif scores and is_word(&request.word[i], b"LIMIT", 5) and i + 2 < request.count:
            limit = i + 1
            i += 2
        else:
            return FALLBACK
        i += 1
    if scores:
        return add_reply_by_score(fast_path, request, backwards, scored, limit)
    return add_reply_by_rank(fast_path, request, backwards, scored)


cdef int zrevrange(FastPath fast_path, Request *request) except -1:
    return run_legacy_range(fast_path, request, True, False)


cdef int zrangebyscore(FastPath fast_path, Request *request) except -1:
    return run_legacy_range(fast_path, request, False, True)


cdef int zrevrangebyscore(FastPath fast_path, Request *request) except -1:
    return run_legacy_range(fast_path, request, True, True)


# ---- writing

cdef bint open_to_add(FastPath fast_path, Request *request, OpenCollection *opened, Word *members, int count) except -1:
    """Open or create the sorted set that is to take these members, which are every second word. Return False, with
    nothing changed, if its encoding may change."""
    cdef bint are_short = True
    cdef int i
    for i in range(count):
        are_short &= members[2 * i].size <= fast_path.zset_longest
    if request.value != NULL:
        if not open_to_edit(request, AS_ZSET, opened):
            return False
        if is_large(opened) or (are_short and count_of(opened) + count <= fast_path.zset_most):
            return True
        return count == 1 and fast_path.zset_most and find_key(opened, members, NULL)
    # Compare ``ZSetValue.expect``.
    cdef bint large = count > fast_path.zset_most or members.size > fast_path.zset_longest
    if large or are_short:
        create_collection(fast_path, request, AS_ZSET, AS_OBJECT if large else AS_ZSET, opened)
    return large or are_short


cdef enum Outcome:
    SAME = 0
    MOVED = 1
    NEW = 2

cdef enum:  #: Options of ZADD.
    NX = 1
    XX = 2
    GT = 4
    LT = 8
    CH = 16


cdef Outcome set_score(OpenCollection *opened, Word *name, double score, int options) except *:
    """Set a member's score if the options allow it."""
    cdef Member member = find_member(opened, name)
    if isnan(member.score):
        if options & XX:
            return SAME
    elif member.score == score or options & (NX | (GT if score < member.score else LT)):
        return SAME
    put(opened, &member, score)
    return NEW if isnan(member.score) else MOVED


cdef int option_of(Word *name) noexcept:
    if name.size != 2:
        return 0
    return (
        NX * is_word(name, b"NX", 2) | XX * is_word(name, b"XX", 2) | GT * is_word(name, b"GT", 2)
        | LT * is_word(name, b"LT", 2) | CH * is_word(name, b"CH", 2)
    )


cdef int zadd(FastPath fast_path, Request *request) except -1:
    """Handle ZADD without INCR."""
    cdef OpenCollection opened
    cdef Outcome outcome
    cdef double[SCORES_KEPT] scores
    cdef int i, at = 2, options = 0, added = 0, changed = 0
    while at < request.count - 2 and option_of(&request.word[at]):
        options |= option_of(&request.word[at])
        at += 1
    cdef int count = (request.count - at) // 2
    if (request.count - at) & 1:
        return FALLBACK
    if (options & NX and options & (XX | GT | LT)) or (options & GT and options & LT):
        return FALLBACK
    for i in range(count):
        if not parse_double(&request.word[at + 2 * i], &scores[i % SCORES_KEPT]):
            return FALLBACK
    if options & XX and request.value == NULL:
        return add_reply_integer(fast_path, 0)
    if not open_to_add(fast_path, request, &opened, &request.word[at + 1], count):
        return FALLBACK
    for i in range(count):
        if count > SCORES_KEPT:
            parse_double(&request.word[at + 2 * i], &scores[i % SCORES_KEPT])
        outcome = set_score(&opened, &request.word[at + 2 * i + 1], scores[i % SCORES_KEPT], options)
        added += outcome == NEW
        changed += outcome != SAME
    record_changes(fast_path, request, &opened, changed)
    return add_reply_integer(fast_path, changed if options & CH else added)


cdef struct GeoScore:
    double number
    char[24] text


cdef int geoadd(FastPath fast_path, Request *request) except -1:
    """Handle GEOADD without options."""
    cdef int count = (request.count - 2) // 3
    if (request.count - 2) % 3:
        return FALLBACK
    cdef GeoScore *scores = <GeoScore *>PyMem_Malloc(count * sizeof(GeoScore) + (2 + 2 * count) * sizeof(Word))
    if scores == NULL:
        return FALLBACK
    try:
        return add_places(fast_path, request, count, scores, <Word *>(scores + count))
    finally:
        PyMem_Free(scores)


cdef int add_places(FastPath fast_path, Request *request, int count, GeoScore *scores, Word *rewritten) except -1:
    """Add the ``count`` members of a GEOADD. ``rewritten`` has room for the ZADD that is propagated instead."""
    cdef OpenCollection opened
    cdef Outcome outcome
    cdef Word *place
    cdef char *text
    cdef double longitude, latitude
    cdef int i, added = 0, changed = 0
    rewritten[0] = word(b"zadd", 4)
    rewritten[1] = request.word[1]
    for i in range(count):
        place, text = &request.word[2 + 3 * i], scores[i].text
        if not parse_double(&place[0], &longitude) or not parse_double(&place[1], &latitude):
            return FALLBACK
        if not (WEST <= longitude <= EAST and SOUTH <= latitude <= NORTH):
            return FALLBACK
        scores[i].number = hash_of(longitude, latitude)
        rewritten[2 + 2 * i] = word(text, write_digits(text, <unsigned long long>scores[i].number) - text)
        rewritten[3 + 2 * i] = place[2]
    if not open_to_add(fast_path, request, &opened, &rewritten[3], count):
        return FALLBACK
    for i in range(count):
        outcome = set_score(&opened, &rewritten[3 + 2 * i], scores[i].number, 0)
        added += outcome == NEW
        changed += outcome != SAME
    end_edit(fast_path, request, &opened)
    record_access(fast_path, request)
    if changed:
        fast_path.add_dirty(changed)
        fast_path.propagate_words(rewritten, 2 + 2 * count)
    return add_reply_integer(fast_path, added)


cdef int zincrby(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef double score
    if not parse_double(&request.word[2], &score) or not open_to_add(fast_path, request, &opened, &request.word[3], 1):
        return FALLBACK
    cdef Member member = find_member(&opened, &request.word[3])
    if not isnan(member.score):
        score += member.score
        if score == member.score:
            return FALLBACK
    put(&opened, &member, score)
    record_changes(fast_path, request, &opened, 1)
    return add_reply_double(fast_path, score)


cdef int zrem(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef int i, removed = 0
    if request.value != NULL:
        if not open_to_edit(request, AS_ZSET, &opened):
            return FALLBACK
        for i in range(2, request.count):
            removed += remove_member(&opened, &request.word[i])
        record_changes(fast_path, request, &opened, removed)
    return add_reply_integer(fast_path, removed)


cdef int remove_range(
    FastPath fast_path, Request *request, OpenCollection *opened, Py_ssize_t start, Py_ssize_t end
) except -1:
    cdef double started = begin_call(fast_path, end - start)
    if request.value != NULL:
        remove_ranks(opened, start, end)
        record_changes(fast_path, request, opened, end - start)
    add_reply_integer(fast_path, end - start)
    return end_call(fast_path, request, started)


cdef int zremrangebyscore(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef Py_ssize_t start, end
    return find_score_range(fast_path, request, &opened, False, &start, &end) and remove_range(
        fast_path, request, &opened, start, end
    )


cdef int zremrangebyrank(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef Py_ssize_t start, end
    return find_rank_range(fast_path, request, &opened, False, &start, &end) and remove_range(
        fast_path, request, &opened, start, end
    )


cdef int pop(FastPath fast_path, Request *request, bint highest) except -1:
    cdef OpenCollection opened
    cdef long long count = 1
    if request.count > 3 or (request.count == 3 and not (parse_integer(&request.word[2], &count) and count > 0)):
        return FALLBACK
    if request.value == NULL:
        return add_reply(fast_path, b"*0\r\n", 4)
    if not open_to_edit(request, AS_ZSET, &opened):
        return FALLBACK
    count = min(count, count_of(&opened))
    cdef double started = begin_call(fast_path, count)
    cdef Py_ssize_t start = count_of(&opened) - count if highest else 0
    cdef bint paired = fast_path.resp3 and request.count == 3
    add_reply_number(fast_path, c"*", count if paired else 2 * count)
    add_reply_entries(fast_path, &opened, start, start + count, highest, True, paired)
    remove_ranks(&opened, start, start + count)
    record_changes(fast_path, request, &opened, count)
    return end_call(fast_path, request, started)


cdef int zpopmin(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, False)


cdef int zpopmax(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, True)


cdef int zrandmember(FastPath fast_path, Request *request) except -1:
    """Handle ZRANDMEMBER for a few distinct members of many, drawn as in ``random_picks.distinct_indexes``."""
    cdef OpenCollection opened
    cdef long long count
    cdef Py_ssize_t place
    cdef dict places = {}
    cdef bint scored = request.count == 4 and is_word(&request.word[3], b"WITHSCORES", 10)
    if request.count != 3 + scored or not parse_integer(&request.word[2], &count) or not 0 < count <= ELEMENTS_MOST:
        return FALLBACK
    if request.value == NULL or not open_collection(request, AS_ZSET, &opened) or count * SPARSE > count_of(&opened):
        return FALLBACK
    random = fast_path.engine.rng.random
    while len(places) < count:
        places[<Py_ssize_t>(<double>random() * count_of(&opened))] = None
    add_reply_number(fast_path, c"*", count * (2 if scored and not fast_path.resp3 else 1))
    for place in places:
        add_reply_entries(fast_path, &opened, place, place + 1, False, scored, scored and fast_path.resp3)
    return count_hit(fast_path, request)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("zcard", zcard)
    fast_path.add_entry_handler("zscore", zscore)
    fast_path.add_entry_handler("zmscore", zmscore)
    fast_path.add_entry_handler("zrank", zrank)
    fast_path.add_entry_handler("zrevrank", zrevrank)
    fast_path.add_entry_handler("zcount", zcount)
    fast_path.add_entry_handler("zrange", zrange)
    fast_path.add_entry_handler("zrevrange", zrevrange)
    fast_path.add_entry_handler("zrangebyscore", zrangebyscore)
    fast_path.add_entry_handler("zrevrangebyscore", zrevrangebyscore)
    fast_path.add_entry_handler("zadd", zadd)
    fast_path.add_entry_handler("geoadd", geoadd)
    fast_path.add_entry_handler("zincrby", zincrby)
    fast_path.add_entry_handler("zrem", zrem)
    fast_path.add_entry_handler("zremrangebyscore", zremrangebyscore)
    fast_path.add_entry_handler("zremrangebyrank", zremrangebyrank)
    fast_path.add_entry_handler("zpopmin", zpopmin)
    fast_path.add_entry_handler("zpopmax", zpopmax)
    fast_path.add_entry_handler("zrandmember", zrandmember)
