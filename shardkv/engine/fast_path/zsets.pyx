"""Handlers of the fast path for sorted sets."""

from cpython.object cimport PyObject
from libc.math cimport INFINITY, NAN, isfinite, isnan, nextafter
from libc.stdint cimport uint8_t
from libc.string cimport memmove

from ...keyspace.table.compact cimport AS_OBJECT
from ...values import random_picks
from ...values.compact_buckets cimport AS_FLOAT, CompactBuckets, Element, Text, float_of, key_of
from ...values.fields cimport ObjectField, field_get, object_field
from ...values.geohash import LATITUDES, LONGITUDES
from ...values.geohash import score_of as hash_of
from ...values.order cimport ROOM, Order
from ...values.pack_format cimport *
from ...values.zsets import ZSetValue
from .core cimport FastPath
from .doubles cimport add_reply_double, parse_double
from .elements cimport (
    MANY, Held, add_reply_element, add_reply_text, as_text, count_of, create, delete_key, edited, encode, find_key, hold,
    hold_to_edit, is_large, record_changes,
)
from .keyspace cimport hit, miss, used
from .long_calls cimport begin_call, end_call
from .output cimport DONE, FALLBACK, add_reply, add_reply_integer, add_reply_nil, add_reply_number, digits
from .requests cimport Request, Word, integer, is_word, word

cdef extern from *:
    void prefetch_line "__builtin_prefetch"(const void *) noexcept

cdef ObjectField ORDER = object_field(ZSetValue, b"_order", b"Pack | Order")
cdef long SPARSE = random_picks.SPARSE
cdef double WEST = LONGITUDES[0], EAST = LONGITUDES[1], SOUTH = LATITUDES[0], NORTH = LATITUDES[1]

cdef enum:
    SCORES_KEPT = 256  #: a ZADD with more scores parses them again after it has checked them all

cdef struct Member:  #: the result of a search
    Word *name
    double score  #: NaN if it is not there
    uint8_t *row  #: in a listpack encoding
    Py_ssize_t rank  #: of that row


include "zset_encodings.pxi"


cdef inline int add_reply_score(FastPath fast_path, double score) except -1:
    return add_reply_nil(fast_path) if isnan(score) else add_reply_double(fast_path, score)


cdef int add_reply_places(
    FastPath fast_path, Request *request, Held *held, Py_ssize_t start, Py_ssize_t end, bint backwards, bint scored
) except -1:
    """Reply with a rank range, and count the keyspace hit or miss."""
    if request.value == NULL:
        return miss(fast_path) and add_reply(fast_path, b"*0\r\n", 4)
    cdef double started = begin_call(fast_path, end - start)
    add_reply_number(fast_path, c"*", (end - start) * (2 if scored and not fast_path.resp3 else 1))
    add_reply_entries(fast_path, held, start, end, backwards, scored, scored and fast_path.resp3)
    return hit(fast_path, request) and end_call(fast_path, request, started)


# ---- reading

cdef int zcard(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_integer(fast_path, 0)
    return hold(request, AS_ZSET, &held) and hit(fast_path, request) and add_reply_integer(fast_path, count_of(&held))


cdef int zscore(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_nil(fast_path)
    if not hold(request, AS_ZSET, &held):
        return FALLBACK
    add_reply_score(fast_path, find_member(&held, &request.word[2]).score)
    return hit(fast_path, request)


cdef int zmscore(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef int i
    if request.value == NULL or not hold(request, AS_ZSET, &held):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_score(fast_path, find_member(&held, &request.word[i]).score)
    return hit(fast_path, request)


cdef int rank(FastPath fast_path, Request *request, bint backwards) except -1:
    cdef Held held
    if request.count != 3:
        return FALLBACK
    if request.value == NULL:
        return miss(fast_path) and add_reply_nil(fast_path)
    if not hold(request, AS_ZSET, &held):
        return FALLBACK
    hit(fast_path, request)
    cdef Member member = find_member(&held, &request.word[2])
    if isnan(member.score):
        return add_reply_nil(fast_path)
    if is_large(&held):
        member.rank = rank_of(&held, member.score, member.name[0])
    return add_reply_integer(fast_path, count_of(&held) - 1 - member.rank if backwards else member.rank)


cdef int zrank(FastPath fast_path, Request *request) except -1:
    return rank(fast_path, request, False)


cdef int zrevrank(FastPath fast_path, Request *request) except -1:
    return rank(fast_path, request, True)


cdef bint bound(Word *text, double *score, bint low) noexcept:
    """Reads an end of a range of scores, as the least score that is inside (``low``) or beyond it."""
    cdef Word number = text[0]
    cdef bint without = number.size > 0 and number.text[0] == c"("
    if without:
        number.text += 1
        number.size -= 1
    if is_word(&number, b"INF", 3) or (
        number.size == 4 and number.text[0] == c"+" and (number.text[1] & ~0x20) == c"I"
        and (number.text[2] & ~0x20) == c"N" and (number.text[3] & ~0x20) == c"F"
    ):
        score[0] = INFINITY
        return not without and not low
    if (
        number.size == 4 and number.text[0] == c"-" and (number.text[1] & ~0x20) == c"I"
        and (number.text[2] & ~0x20) == c"N" and (number.text[3] & ~0x20) == c"F"
    ):
        score[0] = -INFINITY
        return not without and low
    if not parse_double(&number, score):
        return False
    if without == low:
        score[0] = nextafter(score[0], INFINITY)
    return isfinite(score[0])


cdef inline bint open_zset(FastPath fast_path, Request *request, Held *held) noexcept:
    return hold_to_edit(request, AS_ZSET, held) if fast_path.writing else hold(request, AS_ZSET, held)


cdef bint score_span(
    FastPath fast_path, Request *request, Held *held, bint backwards, Py_ssize_t *start, Py_ssize_t *end
) noexcept:
    """Open the key, and find the rank range of the two scores that follow it; it is empty for a missing key. False if
    Python must handle it."""
    cdef double least, beyond
    if not bound(&request.word[2 + backwards], &least, True) or not bound(&request.word[3 - backwards], &beyond, False):
        return False
    start[0] = end[0] = 0
    if request.value == NULL:
        return True
    if not open_zset(fast_path, request, held):
        return False
    start[0] = 0 if least == -INFINITY else rank_of(held, least, word(b"", 0))
    end[0] = max(start[0], count_of(held) if beyond == INFINITY else rank_of(held, beyond, word(b"", 0)))
    return True


cdef bint rank_span(
    FastPath fast_path, Request *request, Held *held, bint backwards, Py_ssize_t *start, Py_ssize_t *end
) noexcept:
    """Like ``score_span``, for two ranks."""
    cdef long long first, last
    if not integer(&request.word[2], &first) or not integer(&request.word[3], &last):
        return False
    start[0] = end[0] = 0
    if request.value == NULL:
        return True
    if not open_zset(fast_path, request, held):
        return False
    cdef Py_ssize_t size = count_of(held)
    if first < 0:
        first = max(0, first + size)
    last = min(last + size if last < 0 else last, size - 1)
    if first <= last:
        start[0] = size - 1 - last if backwards else first
        end[0] = size - first if backwards else last + 1
    return True


cdef int zcount(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef Py_ssize_t start, end
    if not score_span(fast_path, request, &held, False, &start, &end):
        return FALLBACK
    return (miss(fast_path) if request.value == NULL else hit(fast_path, request)) and add_reply_integer(
        fast_path, end - start
    )


cdef int by_place(FastPath fast_path, Request *request, bint backwards, bint scored) except -1:
    cdef Held held
    cdef Py_ssize_t start, end
    if not rank_span(fast_path, request, &held, backwards, &start, &end):
        return FALLBACK
    return add_reply_places(fast_path, request, &held, start, end, backwards, scored)


cdef int by_score(FastPath fast_path, Request *request, bint backwards, bint scored, int limit) except -1:
    """``limit``: the word with the offset after LIMIT, 0 without."""
    cdef Held held
    cdef Py_ssize_t start, end
    cdef long long offset = 0, count = -1
    if limit and not (integer(&request.word[limit], &offset) and integer(&request.word[limit + 1], &count)):
        return FALLBACK
    if offset < 0 or not score_span(fast_path, request, &held, backwards, &start, &end):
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
    return add_reply_places(fast_path, request, &held, start, end, backwards, scored)


cdef int zrange(FastPath fast_path, Request *request) except -1:
    """ZRANGE, with BYSCORE, REV, LIMIT and WITHSCORES."""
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
        return by_score(fast_path, request, backwards, scored, limit)
    return FALLBACK if limit else by_place(fast_path, request, backwards, scored)


cdef int old_range(FastPath fast_path, Request *request, bint backwards, bint scores) except -1:
    """The legacy commands that ZRANGE replaces."""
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
        return by_score(fast_path, request, backwards, scored, limit)
    return by_place(fast_path, request, backwards, scored)


cdef int zrevrange(FastPath fast_path, Request *request) except -1:
    return old_range(fast_path, request, True, False)


cdef int zrangebyscore(FastPath fast_path, Request *request) except -1:
    return old_range(fast_path, request, False, True)


cdef int zrevrangebyscore(FastPath fast_path, Request *request) except -1:
    return old_range(fast_path, request, True, True)


# ---- writing

cdef bint make_room(FastPath fast_path, Request *request, Held *held, Word *members, int count) except -1:
    """Hold or create the sorted set that is to take these members, every second word. False, with nothing changed, if
    it may change its encoding."""
    cdef bint are_short = True
    cdef int i
    for i in range(count):
        are_short &= members[2 * i].size <= fast_path.zset_longest
    if request.value != NULL:
        if not hold_to_edit(request, AS_ZSET, held):
            return False
        if is_large(held) or (are_short and count_of(held) + count <= fast_path.zset_most):
            return True
        return count == 1 and fast_path.zset_most and find_key(held, members, NULL)
    cdef bint large = count > fast_path.zset_most or members.size > fast_path.zset_longest  # as ``ZSetValue.expect``
    if large or are_short:
        create(fast_path, request, AS_ZSET, AS_OBJECT if large else AS_ZSET, held)
    return large or are_short


cdef enum Given:
    SAME = 0
    MOVED = 1
    NEW = 2

cdef enum:  #: options of ZADD
    NX = 1
    XX = 2
    GT = 4
    LT = 8
    CH = 16


cdef Given give(Held *held, Word *name, double score, int options) except *:
    """Set a member's score if the options allow it."""
    cdef Member member = find_member(held, name)
    if isnan(member.score):
        if options & XX:
            return SAME
    elif member.score == score or options & (NX | (GT if score < member.score else LT)):
        return SAME
    put(held, &member, score)
    return NEW if isnan(member.score) else MOVED


cdef int option_of(Word *name) noexcept:
    if name.size != 2:
        return 0
    return (
        NX * is_word(name, b"NX", 2) | XX * is_word(name, b"XX", 2) | GT * is_word(name, b"GT", 2)
        | LT * is_word(name, b"LT", 2) | CH * is_word(name, b"CH", 2)
    )


cdef int zadd(FastPath fast_path, Request *request) except -1:
    """Without INCR."""
    cdef Held held
    cdef Given given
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
    if not make_room(fast_path, request, &held, &request.word[at + 1], count):
        return FALLBACK
    for i in range(count):
        if count > SCORES_KEPT:
            parse_double(&request.word[at + 2 * i], &scores[i % SCORES_KEPT])
        given = give(&held, &request.word[at + 2 * i + 1], scores[i % SCORES_KEPT], options)
        added += given == NEW
        changed += given != SAME
    record_changes(fast_path, request, &held, changed)
    return add_reply_integer(fast_path, changed if options & CH else added)


cdef int geoadd(FastPath fast_path, Request *request) except -1:
    """GEOADD of one member."""
    cdef Word[4] rewritten
    cdef char[24] text
    cdef Held held
    cdef double longitude, latitude
    if request.count != 5 or not parse_double(&request.word[2], &longitude) or not parse_double(&request.word[3], &latitude):
        return FALLBACK
    if not (WEST <= longitude <= EAST and SOUTH <= latitude <= NORTH):
        return FALLBACK
    cdef double score = hash_of(longitude, latitude)
    if not make_room(fast_path, request, &held, &request.word[4], 1):
        return FALLBACK
    cdef Given given = give(&held, &request.word[4], score, 0)
    edited(fast_path, request, &held)
    used(fast_path, request)
    if given == SAME:
        return add_reply_integer(fast_path, 0)
    fast_path.add_dirty(1)
    rewritten[0] = word(b"zadd", 4)
    rewritten[1] = request.word[1]
    rewritten[2] = word(text, digits(text, <unsigned long long>score) - text)
    rewritten[3] = request.word[4]
    fast_path.propagate_words(rewritten, 4)
    return add_reply_integer(fast_path, given == NEW)


cdef int zincrby(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef double score
    if not parse_double(&request.word[2], &score) or not make_room(fast_path, request, &held, &request.word[3], 1):
        return FALLBACK
    cdef Member member = find_member(&held, &request.word[3])
    if not isnan(member.score):
        score += member.score
        if score == member.score:
            return FALLBACK
    put(&held, &member, score)
    record_changes(fast_path, request, &held, 1)
    return add_reply_double(fast_path, score)


cdef int zrem(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef int i, removed = 0
    if request.value != NULL:
        if not hold_to_edit(request, AS_ZSET, &held):
            return FALLBACK
        for i in range(2, request.count):
            removed += remove_member(&held, &request.word[i])
        record_changes(fast_path, request, &held, removed)
    return add_reply_integer(fast_path, removed)


cdef int remove_range(FastPath fast_path, Request *request, Held *held, Py_ssize_t start, Py_ssize_t end) except -1:
    cdef double started = begin_call(fast_path, end - start)
    if request.value != NULL:
        remove_ranks(held, start, end)
        record_changes(fast_path, request, held, end - start)
    add_reply_integer(fast_path, end - start)
    return end_call(fast_path, request, started)


cdef int zremrangebyscore(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef Py_ssize_t start, end
    return score_span(fast_path, request, &held, False, &start, &end) and remove_range(
        fast_path, request, &held, start, end
    )


cdef int zremrangebyrank(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef Py_ssize_t start, end
    return rank_span(fast_path, request, &held, False, &start, &end) and remove_range(
        fast_path, request, &held, start, end
    )


cdef int pop(FastPath fast_path, Request *request, bint highest) except -1:
    cdef Held held
    cdef long long count = 1
    if request.count > 3 or (request.count == 3 and not (integer(&request.word[2], &count) and count > 0)):
        return FALLBACK
    if request.value == NULL:
        return add_reply(fast_path, b"*0\r\n", 4)
    if not hold_to_edit(request, AS_ZSET, &held):
        return FALLBACK
    count = min(count, count_of(&held))
    cdef double started = begin_call(fast_path, count)
    cdef Py_ssize_t start = count_of(&held) - count if highest else 0
    cdef bint paired = fast_path.resp3 and request.count == 3
    add_reply_number(fast_path, c"*", count if paired else 2 * count)
    add_reply_entries(fast_path, &held, start, start + count, highest, True, paired)
    remove_ranks(&held, start, start + count)
    record_changes(fast_path, request, &held, count)
    return end_call(fast_path, request, started)


cdef int zpopmin(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, False)


cdef int zpopmax(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, True)


cdef int zrandmember(FastPath fast_path, Request *request) except -1:
    """A few distinct members of many, drawn as by ``random_picks.distinct_indexes``."""
    cdef Held held
    cdef long long count
    cdef Py_ssize_t place
    cdef dict places = {}
    cdef bint scored = request.count == 4 and is_word(&request.word[3], b"WITHSCORES", 10)
    if request.count != 3 + scored or not integer(&request.word[2], &count) or not 0 < count <= MANY:
        return FALLBACK
    if request.value == NULL or not hold(request, AS_ZSET, &held) or count * SPARSE > count_of(&held):
        return FALLBACK
    random = fast_path.engine.rng.random
    while len(places) < count:
        places[<Py_ssize_t>(<double>random() * count_of(&held))] = None
    add_reply_number(fast_path, c"*", count * (2 if scored and not fast_path.resp3 else 1))
    for place in places:
        add_reply_entries(fast_path, &held, place, place + 1, False, scored, scored and fast_path.resp3)
    return hit(fast_path, request)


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
