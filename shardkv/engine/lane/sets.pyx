"""Paths of the lane for sets."""

from libc.stdint cimport int64_t

from ...keyspace.table.compact cimport AS_OBJECT
from ...values.compact_buckets cimport AS_TRUE, CompactBuckets, Text
from ...values.pack_format cimport AS_INTSET, AS_SET, add_number, is_integer, pack_end
from .borrowed cimport Py_XDECREF
from .core cimport Lane
from .elements cimport (
    MANY, Held, add_reply_random, add_reply_rows, are_distinct, as_text, count_of, create, delete_key, edited, find_key,
    hold, hold_to_edit, insert_words, is_large, random_key, record_changes, remove_keys,
)
from .keyspace cimport hit, miss, used
from .output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, word


# ---- reading

cdef int sismember(Lane lane, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(lane) and add_reply_integer(lane, 0)
    if not hold(request, AS_SET, &held):
        return FALLBACK
    add_reply_integer(lane, find_key(&held, &request.word[2], NULL))
    return hit(lane, request)


cdef int smismember(Lane lane, Request *request) except -1:
    cdef Held held
    cdef int i
    if request.value == NULL or not hold(request, AS_SET, &held):
        return FALLBACK
    add_reply_number(lane, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_integer(lane, find_key(&held, &request.word[i], NULL))
    return hit(lane, request)


cdef int scard(Lane lane, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(lane) and add_reply_integer(lane, 0)
    return hold(request, AS_SET, &held) and hit(lane, request) and add_reply_integer(lane, count_of(&held))


cdef int smembers(Lane lane, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(lane) and add_reply_number(lane, c"~" if lane.resp3 else c"*", 0)
    if not hold(request, AS_SET, &held) or count_of(&held) > MANY:
        return FALLBACK
    add_reply_number(lane, c"~" if lane.resp3 else c"*", count_of(&held))
    add_reply_rows(lane, &held, True, False)
    return hit(lane, request)


cdef int srandmember(Lane lane, Request *request) except -1:
    cdef Held held
    return request.value != NULL and hold(request, AS_SET, &held) and add_reply_random(lane, request, &held)


# ---- writing

cdef bint stays(Lane lane, int kind, Py_ssize_t rows, Word *members, int count) noexcept:
    """Whether a small set would keep its form if these members were new."""
    cdef int64_t number
    cdef int i
    for i in range(count):
        if not (is_integer(members[i].text, members[i].size, &number) if kind == AS_INTSET else members[i].size <= lane.set_longest):
            return False
    return rows + count <= (lane.intset_most if kind == AS_INTSET else lane.set_most)


cdef inline bint can_take(Lane lane, Held *held, Word *members, int count) noexcept:
    return is_large(held) or stays(lane, held.kind, count_of(held), members, count) or (count == 1 and find_key(held, members, NULL))


cdef bint add_member(Held *held, Word *member) except -1:
    """Returns whether it is new."""
    cdef int64_t number
    cdef Py_ssize_t before
    if is_large(held):
        before = (<CompactBuckets>held.data).count
        (<CompactBuckets>held.data).store(as_text(member), AS_TRUE, Text(b"", 0))
        return (<CompactBuckets>held.data).count > before
    if held.kind == AS_INTSET:
        return is_integer(member.text, member.size, &number) and add_number(&held.small, number)
    if find_key(held, member, NULL):
        return False
    insert_words(&held.small, pack_end(held.small.start), member, 1, False)
    return True


cdef int sadd(Lane lane, Request *request) except -1:
    cdef Held held
    cdef Word *members = &request.word[2]
    cdef int64_t number
    cdef int i, kind, added = 0, count = request.count - 2
    if request.value != NULL:
        if not hold_to_edit(request, AS_SET, &held) or not can_take(lane, &held, members, count):
            return FALLBACK
    else:  # as ``SetValue.of``
        kind = AS_INTSET if count <= lane.intset_most and is_integer(members.text, members.size, &number) else AS_SET
        if not stays(lane, kind, 0, members, count):
            if kind == AS_INTSET:
                return FALLBACK
            kind = AS_OBJECT
        create(lane, request, AS_SET, kind, &held)
        if kind == AS_SET and are_distinct(members, count, 1):
            insert_words(&held.small, pack_end(held.small.start), members, count, False)
            added, count = count, 0
    for i in range(count):
        added += add_member(&held, members + i)
    record_changes(lane, request, &held, added)
    return add_reply_integer(lane, added)


cdef int srem(Lane lane, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return add_reply_integer(lane, 0)
    return hold_to_edit(request, AS_SET, &held) and remove_keys(lane, request, &held)


cdef int smove(Lane lane, Request *request) except -1:
    """SMOVE between existing sets."""
    cdef Request other = request[0]
    other.key = NULL
    try:
        if not lane.seek_entry(&other, &request.word[2]) or (lane.clustered and other.slot != request.slot):
            return FALLBACK
        if request.value == NULL:
            return add_reply_integer(lane, 0)
        return other.value != NULL and move(lane, request, &other, &request.word[3])
    finally:
        Py_XDECREF(other.key)


cdef int move(Lane lane, Request *request, Request *other, Word *member) except -1:
    cdef Held source, target
    if not hold_to_edit(request, AS_SET, &source) or not hold_to_edit(other, AS_SET, &target):
        return FALLBACK
    cdef bint found = find_key(&source, member, NULL)
    cdef int changes = 0
    if found and request.entry != other.entry:
        if not can_take(lane, &target, member, 1):
            return FALLBACK
        changes = 1 + add_member(&target, member)
        edited(lane, other, &target)
        delete_key(&source, member)
    record_changes(lane, request, &source, changes)
    used(lane, other)
    return add_reply_integer(lane, found)


cdef int spop(Lane lane, Request *request) except -1:
    """Propagated as SREM."""
    cdef Held held
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(lane)
    if not hold_to_edit(request, AS_SET, &held):
        return FALLBACK
    cdef bytes member = random_key(lane, &held)
    cdef Word[3] rewritten = [word(b"SREM", 4), request.word[1], word(member, len(member))]
    delete_key(&held, &rewritten[2])
    edited(lane, request, &held)
    used(lane, request)
    lane.add_dirty(1)
    if not count_of(&held):
        lane.remove(request)
    lane.propagate_words(rewritten, 3)
    return add_reply_bulk(lane, member, len(member))


def install(Lane lane):
    """Register the paths."""
    lane.add_entry_path("sismember", sismember)
    lane.add_entry_path("smismember", smismember)
    lane.add_entry_path("scard", scard)
    lane.add_entry_path("smembers", smembers)
    lane.add_entry_path("sadd", sadd)
    lane.add_entry_path("srem", srem)
    lane.add_entry_path("spop", spop)
    lane.add_entry_path("srandmember", srandmember)
    lane.add_entry_path("smove", smove)
