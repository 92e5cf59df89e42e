"""Paths of the lane for sorted sets."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.float cimport PyFloat_FromDouble
from cpython.list cimport PyList_Insert
from cpython.object cimport PyObject
from libc.math cimport INFINITY, NAN, isfinite, isnan, nextafter
from libc.string cimport memcmp

from ...values.compact_buckets cimport AS_FLOAT, CompactBuckets, Element, Text, float_of, key_of, text_of
from ...values.geohash import LATITUDES, LONGITUDES
from ...values.geohash import score_of as hash_of
from ...values.order cimport Order
from ...values import random_picks, zsets
from ...values.zsets import ZSetValue
from .borrowed cimport (
    Py_None, Py_True, PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_CheckExact, PyDict_GetItemWithError,
    PyFloat_AS_DOUBLE, PyList_CheckExact, PyList_GET_ITEM, PyList_GET_SIZE, field_get, field_offset, field_set, type_of,
)
from .buckets cimport take_element
from .core cimport Lane
from .doubles cimport add_reply_double, parse_double, parse_short_double
from .keyspace cimport miss, used
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number, digits
from .packing cimport AT_ONCE, add_collection, distinct, pack_scores
from .requests cimport Request, Word, integer, is_word, word

cdef extern from "Python.h":
    PyObject *tuple_item "PyTuple_GET_ITEM"(PyObject *, Py_ssize_t) noexcept

cdef PyObject *ZSET = <PyObject *>ZSetValue
cdef PyObject *ORDER = <PyObject *>Order
cdef Py_ssize_t SCORES = field_offset(ZSetValue, b"_scores")
cdef Py_ssize_t ORDERED = field_offset(ZSetValue, b"_order")
cdef Py_ssize_t LISTPACK = field_offset(ZSetValue, b"_listpack")
cdef Py_ssize_t PACKED = field_offset(ZSetValue, b"_packed")
cdef Py_ssize_t COUNT = field_offset(ZSetValue, b"_count")
cdef object NO_SCORES = zsets._NO_SCORES, NO_ORDER = zsets._NO_ORDER
cdef long SPARSE = random_picks._SPARSE
cdef double WEST = LONGITUDES[0], EAST = LONGITUDES[1], SOUTH = LATITUDES[0], NORTH = LATITUDES[1]

cdef enum:
    MANY = 4096  #: maximum members per reply; larger ones are left to Python
    PLAIN = 1000  #: from this size on, the list is about to become an Order
    SHORT = 64  #: maximum member length in a new sorted set


cdef object new_sorted_set():
    """``ZSetValue()``."""
    made = ZSetValue.__new__(ZSetValue)
    cdef PyObject *held = <PyObject *>made
    field_set(held, SCORES, {})
    field_set(held, ORDERED, [])
    field_set(held, PACKED, None)
    field_set(held, COUNT, 0)
    field_set(held, LISTPACK, True)
    return made


cdef inline bint wake(PyObject *held) except -1:
    """Unpack the scores and the order. False if the value is not a sorted set or has an unsupported order type."""
    if type_of(held) != ZSET:
        return False
    if field_get(held, PACKED) != Py_None:
        (<object>held)._wake()
    return PyList_CheckExact(field_get(held, ORDERED)) or type_of(field_get(held, ORDERED)) == ORDER


cdef double score_of(PyObject *held, bytes member) except? -1:
    """A member's score; NaN if it has none."""
    cdef PyObject *scores = field_get(held, SCORES)
    if PyDict_CheckExact(scores):
        score = PyDict_GetItemWithError(scores, <PyObject *>member)
        return NAN if score == NULL else PyFloat_AS_DOUBLE(score)
    cdef Element *element = (<CompactBuckets>scores).find(text_of(member))
    return NAN if element == NULL else float_of(element)


cdef inline int add_reply_score(Lane lane, double score) except -1:
    return add_reply_nil(lane) if isnan(score) else add_reply_double(lane, score)


cdef inline bytes word_at(Request *request, int index):
    return PyBytes_FromStringAndSize(request.word[index].text, request.word[index].size)


# ---- the order, in both of its forms

cdef Py_ssize_t size_of(PyObject *order) noexcept:
    return PyList_GET_SIZE(order) if PyList_CheckExact(order) else (<Order>order).size


cdef Py_ssize_t rank_of(PyObject *order, double score, const char *text, Py_ssize_t length) noexcept:
    """The number of entries before this one."""
    cdef Py_ssize_t low = 0, high, middle, own
    cdef PyObject *entry
    cdef PyObject *member
    cdef double at
    cdef int way, block, place
    if not PyList_CheckExact(order):
        place = (<Order>order).find(score, text, length, &block)
        return (<Order>order).rank(block, place)
    high = PyList_GET_SIZE(order)
    while low < high:
        middle = (low + high) // 2
        entry = PyList_GET_ITEM(order, middle)
        at = PyFloat_AS_DOUBLE(tuple_item(entry, 0))
        if at == score:
            member = tuple_item(entry, 1)
            own = PyBytes_GET_SIZE(member)
            way = memcmp(PyBytes_AS_STRING(member), text, min(own, length))
            if way < 0 or (way == 0 and own < length):
                low = middle + 1
            else:
                high = middle
        elif at < score:
            low = middle + 1
        else:
            high = middle
    return low


cdef int leave_order(PyObject *order, double score, bytes member) except -1:
    if PyList_CheckExact(order):
        del (<list>order)[rank_of(order, score, member, len(member))]
    else:
        (<Order>order).take_out(score, member, len(member))
    return 0


cdef int add_reply_entries(
    Lane lane, PyObject *order, Py_ssize_t start, Py_ssize_t end, bint backwards, bint scored, bint paired
) except -1:
    """Write the entries from ``start`` to before ``end``, the last first if ``backwards``. If they are ``paired``, each
    member is in an array with its score."""
    cdef Py_ssize_t left = end - start
    cdef PyObject *entry
    cdef Text member
    cdef double score
    cdef int at = 0, place = 0
    if not PyList_CheckExact(order) and left:
        place = (<Order>order).place_of(end - 1 if backwards else start, &at)
    while left:
        left -= 1
        if PyList_CheckExact(order):
            entry = PyList_GET_ITEM(order, start + left if backwards else end - 1 - left)
            member = text_of(<bytes>tuple_item(entry, 1))
            score = PyFloat_AS_DOUBLE(tuple_item(entry, 0))
        else:
            member = key_of((<Order>order).blocks[at].member[place])
            score = (<Order>order).blocks[at].score[place]
            if left and backwards:
                place -= 1
                if place < 0:
                    at -= 1
                    place = (<Order>order).blocks[at].count - 1
            elif left:
                place += 1
                if place == (<Order>order).blocks[at].count:
                    at += 1
                    place = 0
        if paired:
            add_reply_number(lane, c"*", 2)
        add_reply_bulk(lane, member.start, member.size)
        if scored:
            add_reply_double(lane, score)
    return DONE


cdef int add_reply_places(Lane lane, Request *request, Py_ssize_t start, Py_ssize_t end, bint backwards, bint scored) except -1:
    """Reply with a rank range, and count the keyspace hit or miss."""
    if request.value == NULL:
        return add_reply(lane, b"*0\r\n", 4) if miss(lane) else FALLBACK
    if end - start > MANY:
        return FALLBACK
    add_reply_number(lane, c"*", (end - start) * (2 if scored and not lane.resp3 else 1))
    add_reply_entries(lane, field_get(request.value, ORDERED), start, end, backwards, scored, scored and lane.resp3)
    lane.hits += 1
    used(lane, request)
    return DONE


# ---- reading

cdef int zcard(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    if type_of(request.value) != ZSET:
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, len(<object>request.value))


cdef int zscore(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return add_reply_nil(lane) if miss(lane) else FALLBACK
    if not wake(request.value):
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_score(lane, score_of(request.value, word_at(request, 2)))


cdef int zmscore(Lane lane, Request *request) except -1:
    cdef int i
    if request.value == NULL or not wake(request.value):
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    add_reply_number(lane, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_score(lane, score_of(request.value, word_at(request, i)))
    return DONE


cdef int rank(Lane lane, Request *request, bint backwards) except -1:
    cdef PyObject *order
    cdef Py_ssize_t found
    if request.count != 3:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(lane) if miss(lane) else FALLBACK
    if not wake(request.value):
        return FALLBACK
    cdef double score = score_of(request.value, word_at(request, 2))
    lane.hits += 1
    used(lane, request)
    if isnan(score):
        return add_reply_nil(lane)
    order = field_get(request.value, ORDERED)
    found = rank_of(order, score, request.word[2].text, request.word[2].size)
    return add_reply_integer(lane, size_of(order) - 1 - found if backwards else found)


cdef int zrank(Lane lane, Request *request) except -1:
    return rank(lane, request, False)


cdef int zrevrank(Lane lane, Request *request) except -1:
    return rank(lane, request, True)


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


cdef bint score_span(Request *request, Word *low, Word *high, Py_ssize_t *start, Py_ssize_t *end) except -1:
    """The rank range of a score range, empty for a missing key. False if Python must handle it."""
    cdef double least, beyond
    if not bound(low, &least, True) or not bound(high, &beyond, False):
        return False
    start[0] = end[0] = 0
    if request.value == NULL:
        return True
    if not wake(request.value):
        return False
    cdef PyObject *order = field_get(request.value, ORDERED)
    start[0] = rank_of(order, least, b"", 0)
    end[0] = max(start[0], size_of(order) if beyond == INFINITY else rank_of(order, beyond, b"", 0))
    return True


cdef bint rank_span(Request *request, bint backwards, Py_ssize_t *start, Py_ssize_t *end) except -1:
    """Like ``score_span``, for the two ranks that follow the key."""
    cdef long long first, last
    if not integer(&request.word[2], &first) or not integer(&request.word[3], &last):
        return False
    start[0] = end[0] = 0
    if request.value == NULL:
        return True
    if not wake(request.value):
        return False
    cdef Py_ssize_t size = size_of(field_get(request.value, ORDERED))
    if first < 0:
        first = max(0, first + size)
    last = min(last + size if last < 0 else last, size - 1)
    if first <= last:
        start[0] = size - 1 - last if backwards else first
        end[0] = size - first if backwards else last + 1
    return True


cdef int zcount(Lane lane, Request *request) except -1:
    cdef Py_ssize_t start, end
    if not score_span(request, &request.word[2], &request.word[3], &start, &end):
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, end - start)


cdef int by_place(Lane lane, Request *request, bint backwards, bint scored) except -1:
    cdef Py_ssize_t start, end
    if not rank_span(request, backwards, &start, &end):
        return FALLBACK
    return add_reply_places(lane, request, start, end, backwards, scored)


cdef int by_score(Lane lane, Request *request, bint backwards, bint scored, int limit) except -1:
    """``limit``: the word with the offset after LIMIT, 0 without."""
    cdef Py_ssize_t start, end
    cdef long long offset = 0, count = -1
    if limit and not (integer(&request.word[limit], &offset) and integer(&request.word[limit + 1], &count)):
        return FALLBACK
    if offset < 0 or not score_span(request, &request.word[2 + backwards], &request.word[3 - backwards], &start, &end):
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
    return add_reply_places(lane, request, start, end, backwards, scored)


cdef int zrange(Lane lane, Request *request) except -1:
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
        return by_score(lane, request, backwards, scored, limit)
    return FALLBACK if limit else by_place(lane, request, backwards, scored)


cdef int old_range(Lane lane, Request *request, bint backwards, bint scores) except -1:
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
        return by_score(lane, request, backwards, scored, limit)
    return by_place(lane, request, backwards, scored)


cdef int zrevrange(Lane lane, Request *request) except -1:
    return old_range(lane, request, True, False)


cdef int zrangebyscore(Lane lane, Request *request) except -1:
    return old_range(lane, request, False, True)


cdef int zrevrangebyscore(Lane lane, Request *request) except -1:
    return old_range(lane, request, True, True)


# ---- writing

cdef int put(Lane lane, PyObject *held, bytes member, double old, double score) except -1:
    """Set a member's score. ``old`` is its current score, or NaN for a new member."""
    cdef PyObject *order = field_get(held, ORDERED)
    cdef PyObject *scores = field_get(held, SCORES)
    if field_get(held, LISTPACK) == Py_True:
        if isnan(old) and (size_of(order) >= lane.zset_most or len(member) > lane.zset_longest):
            field_set(held, LISTPACK, False)
        else:
            score += 0.0  # a listpack holds -0 as the integer 0
    if not isnan(old):
        leave_order(order, old, member)
    if PyList_CheckExact(order):
        (<dict>scores)[member] = number = PyFloat_FromDouble(score)
        return PyList_Insert(<object>order, rank_of(order, score, member, len(member)), (number, member))
    element = (<CompactBuckets>scores).store(text_of(member), AS_FLOAT, Text(<char *>&score, sizeof(score)))
    return (<Order>order).insert(score, element)


cdef inline bint is_roomy(PyObject *held) noexcept:
    """Whether one more member does not change the form of the order."""
    cdef PyObject *order = field_get(held, ORDERED)
    return not PyList_CheckExact(order) or PyList_GET_SIZE(order) < PLAIN


cdef PyObject *at_hand(Lane lane, Request *request) except? NULL:
    """Get or create the sorted set to add to. NULL if Python must handle it."""
    if request.value != NULL:
        return request.value if wake(request.value) and is_roomy(request.value) else NULL
    made = new_sorted_set()
    add_collection(lane, request, made)
    return <PyObject *>made  # the keyspace keeps it alive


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


cdef Given give(Lane lane, PyObject *held, Word *name, double score, int options) except *:
    """Set a member's score if the options allow it."""
    member = PyBytes_FromStringAndSize(name.text, name.size)
    cdef double old = score_of(held, member)
    if isnan(old):
        if options & XX:
            return SAME
    elif old == score or options & (NX | (GT if score < old else LT)):
        return SAME
    put(lane, held, member, old, score)
    return NEW if isnan(old) else MOVED


cdef int zadd_many(Lane lane, Request *request) except -1:
    """Create a packed sorted set of several members."""
    cdef double[AT_ONCE] scores
    cdef Word[AT_ONCE] members
    cdef Word member
    cdef double score
    cdef int i, at, count = (request.count - 2) // 2
    if request.value != NULL or request.count & 1 or count > min(AT_ONCE, lane.zset_most):
        return FALLBACK
    if not distinct(&request.word[3], request.count - 3, 2):
        return FALLBACK
    for i in range(count):
        member = request.word[2 * i + 3]
        if not parse_double(&request.word[2 * i + 2], &score) or member.size > min(lane.zset_longest, SHORT):
            return FALLBACK
        score += 0.0  # no -0
        at = i
        while at and (scores[at - 1] > score or (scores[at - 1] == score and is_before(&member, &members[at - 1]))):
            scores[at], members[at] = scores[at - 1], members[at - 1]
            at -= 1
        scores[at], members[at] = score, member
    made = new_sorted_set()
    field_set(<PyObject *>made, PACKED, pack_scores(members, scores, count))
    field_set(<PyObject *>made, COUNT, count)
    field_set(<PyObject *>made, SCORES, NO_SCORES)
    field_set(<PyObject *>made, ORDERED, NO_ORDER)
    add_collection(lane, request, made)
    lane.changed(request, count)
    return add_reply_integer(lane, count)


cdef inline bint is_before(Word *one, Word *other) noexcept:
    cdef int way = memcmp(one.text, other.text, min(one.size, other.size))
    return way < 0 or (way == 0 and one.size < other.size)


cdef int option_of(Word *name) noexcept:
    if name.size != 2:
        return 0
    return (
        NX * is_word(name, b"NX", 2) | XX * is_word(name, b"XX", 2) | GT * is_word(name, b"GT", 2)
        | LT * is_word(name, b"LT", 2) | CH * is_word(name, b"CH", 2)
    )


cdef int zadd(Lane lane, Request *request) except -1:
    """ZADD of one member, or without options of a few to a new sorted set."""
    cdef PyObject *held
    cdef Given given
    cdef double score
    cdef int at = 2, options = 0
    while at < request.count - 2 and option_of(&request.word[at]):
        options |= option_of(&request.word[at])
        at += 1
    if at != request.count - 2:
        return FALLBACK if options else zadd_many(lane, request)
    if (options & NX and options & (XX | GT | LT)) or (options & GT and options & LT):
        return FALLBACK
    if not parse_double(&request.word[at], &score) or not lane.zset_most:
        return FALLBACK
    if options & XX and request.value == NULL:
        return add_reply_integer(lane, 0)
    held = at_hand(lane, request)
    if held == NULL:
        return FALLBACK
    given = give(lane, held, &request.word[at + 1], score, options)
    if given == SAME:
        used(lane, request)
    else:
        lane.changed(request, 1)
    return add_reply_integer(lane, given == NEW or (given == MOVED and options & CH != 0))


cdef int geoadd(Lane lane, Request *request) except -1:
    """GEOADD of one member."""
    cdef Word[4] rewritten
    cdef char[24] text
    cdef PyObject *held
    cdef Given given
    cdef double longitude, latitude, score
    if request.count != 5 or not lane.zset_most:
        return FALLBACK
    if not parse_short_double(&request.word[2], &longitude) or not parse_short_double(&request.word[3], &latitude):
        return FALLBACK
    if not (WEST <= longitude <= EAST and SOUTH <= latitude <= NORTH):
        return FALLBACK
    held = at_hand(lane, request)
    if held == NULL:
        return FALLBACK
    score = hash_of(longitude, latitude)
    given = give(lane, held, &request.word[4], score, 0)
    used(lane, request)
    if given == SAME:
        return add_reply_integer(lane, 0)
    lane.add_dirty(1)
    rewritten[0] = word(b"zadd", 4)
    rewritten[1] = request.word[1]
    rewritten[2] = word(text, digits(text, <unsigned long long>score) - text)
    rewritten[3] = request.word[4]
    lane.propagate_words(rewritten, 4)
    return add_reply_integer(lane, given == NEW)


cdef int zincrby(Lane lane, Request *request) except -1:
    cdef PyObject *held
    cdef double old, score
    if not parse_double(&request.word[2], &score):
        return FALLBACK
    held = at_hand(lane, request)
    if held == NULL:
        return FALLBACK
    member = word_at(request, 3)
    old = score_of(held, member)
    if not isnan(old):
        score += old
        if isnan(score) or score == old:
            return FALLBACK
    put(lane, held, member, old, score)
    lane.changed(request, 1)
    return add_reply_double(lane, score)


cdef int record_removal(Lane lane, Request *request, Py_ssize_t count) except -1:
    """Record that this many members were removed. An empty sorted set is deleted."""
    if not count:
        return used(lane, request)
    lane.changed(request, count)
    return 0 if size_of(field_get(request.value, ORDERED)) else lane.remove(request)


cdef int zrem(Lane lane, Request *request) except -1:
    cdef double old
    cdef int i, removed = 0
    if request.value == NULL:
        return add_reply_integer(lane, 0)
    if not wake(request.value):
        return FALLBACK
    for i in range(2, request.count):
        member = word_at(request, i)
        old = score_of(request.value, member)
        if not isnan(old):
            leave_order(field_get(request.value, ORDERED), old, member)
            take_element(field_get(request.value, SCORES), text_of(member))
            removed += 1
    record_removal(lane, request, removed)
    return add_reply_integer(lane, removed)


cdef int remove_at(PyObject *held, Py_ssize_t rank) except -1:
    cdef PyObject *order = field_get(held, ORDERED)
    cdef int at, place
    if PyList_CheckExact(order):
        del (<dict>field_get(held, SCORES))[(<list>order).pop(rank)[1]]
        return 0
    place = (<Order>order).place_of(rank, &at)
    take_element(field_get(held, SCORES), key_of((<Order>order).blocks[at].member[place]))
    return (<Order>order).delete(at, place)


cdef int remove_range(Lane lane, Request *request, Py_ssize_t start, Py_ssize_t end) except -1:
    if end - start > MANY:
        return FALLBACK
    if request.value != NULL:
        for _ in range(end - start):
            remove_at(request.value, start)
        record_removal(lane, request, end - start)
    return add_reply_integer(lane, end - start)


cdef int zremrangebyscore(Lane lane, Request *request) except -1:
    cdef Py_ssize_t start, end
    if not score_span(request, &request.word[2], &request.word[3], &start, &end):
        return FALLBACK
    return remove_range(lane, request, start, end)


cdef int zremrangebyrank(Lane lane, Request *request) except -1:
    cdef Py_ssize_t start, end
    return remove_range(lane, request, start, end) if rank_span(request, False, &start, &end) else FALLBACK


cdef int zpopmin(Lane lane, Request *request) except -1:
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply(lane, b"*0\r\n", 4)
    if not wake(request.value):
        return FALLBACK
    add_reply_number(lane, c"*", 2)
    add_reply_entries(lane, field_get(request.value, ORDERED), 0, 1, False, True, False)
    remove_at(request.value, 0)
    record_removal(lane, request, 1)
    return DONE


cdef int zrandmember(Lane lane, Request *request) except -1:
    """A few distinct members of many, drawn as by ``random_picks.distinct_indexes``."""
    cdef long long count
    cdef Py_ssize_t place
    cdef dict places = {}
    cdef bint scored = request.count == 4 and is_word(&request.word[3], b"WITHSCORES", 10)
    if request.count != 3 + scored or not integer(&request.word[2], &count) or not 0 < count <= MANY:
        return FALLBACK
    if request.value == NULL or not wake(request.value):
        return FALLBACK
    cdef PyObject *order = field_get(request.value, ORDERED)
    if count * SPARSE > size_of(order):
        return FALLBACK
    random = lane.engine.rng.random
    while len(places) < count:
        places[<Py_ssize_t>(<double>random() * size_of(order))] = None
    add_reply_number(lane, c"*", count * (2 if scored and not lane.resp3 else 1))
    for place in places:
        add_reply_entries(lane, order, place, place + 1, False, scored, scored and lane.resp3)
    lane.hits += 1
    used(lane, request)
    return DONE


def install(Lane lane):
    """Register the paths."""
    lane.add_path("zcard", zcard)
    lane.add_path("zscore", zscore)
    lane.add_path("zmscore", zmscore)
    lane.add_path("zrank", zrank)
    lane.add_path("zrevrank", zrevrank)
    lane.add_path("zcount", zcount)
    lane.add_path("zrange", zrange)
    lane.add_path("zrevrange", zrevrange)
    lane.add_path("zrangebyscore", zrangebyscore)
    lane.add_path("zrevrangebyscore", zrevrangebyscore)
    lane.add_path("zadd", zadd)
    lane.add_path("geoadd", geoadd)
    lane.add_path("zincrby", zincrby)
    lane.add_path("zrem", zrem)
    lane.add_path("zremrangebyscore", zremrangebyscore)
    lane.add_path("zremrangebyrank", zremrangebyrank)
    lane.add_path("zpopmin", zpopmin)
    lane.add_path("zrandmember", zrandmember)
