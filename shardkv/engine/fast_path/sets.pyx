"""Handlers of the fast path for sets."""

from libc.stdint cimport int64_t

from ...keyspace.table.compact cimport AS_OBJECT
from ...values.compact_buckets cimport AS_TRUE, CompactBuckets, Text
from ...values.pack_format cimport AS_INTSET, AS_SET, add_number, is_integer, pack_end
from .borrowed cimport Py_XDECREF
from .core cimport FastPath
from .elements cimport (
    Held, add_reply_random, add_reply_rows, are_distinct, as_text, count_of, create, delete_key, edited, find_key,
    hold, hold_to_edit, insert_words, is_large, random_key, record_changes, remove_keys,
)
from .keyspace cimport hit, miss, used
from .long_calls cimport begin_call, end_call
from .output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, word


# ---- reading

cdef int sismember(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_integer(fast_path, 0)
    if not hold(request, AS_SET, &held):
        return FALLBACK
    add_reply_integer(fast_path, find_key(&held, &request.word[2], NULL))
    return hit(fast_path, request)


cdef int smismember(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef int i
    if request.value == NULL or not hold(request, AS_SET, &held):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_integer(fast_path, find_key(&held, &request.word[i], NULL))
    return hit(fast_path, request)


cdef int scard(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_integer(fast_path, 0)
    return hold(request, AS_SET, &held) and hit(fast_path, request) and add_reply_integer(fast_path, count_of(&held))


cdef int smembers(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_number(fast_path, c"~" if fast_path.resp3 else c"*", 0)
    if not hold(request, AS_SET, &held):
        return FALLBACK
    cdef double started = begin_call(fast_path, count_of(&held))
    add_reply_number(fast_path, c"~" if fast_path.resp3 else c"*", count_of(&held))
    add_reply_rows(fast_path, &held, True, False)
    return hit(fast_path, request) and end_call(fast_path, request, started)


cdef int srandmember(FastPath fast_path, Request *request) except -1:
    cdef Held held
    return request.value != NULL and hold(request, AS_SET, &held) and add_reply_random(fast_path, request, &held)


# ---- writing

cdef bint stays(FastPath fast_path, int kind, Py_ssize_t rows, Word *members, int count) noexcept:
    """Whether a small set would keep its encoding if these members were new."""
    cdef int64_t number
    cdef int i
    for i in range(count):
        if not (
            is_integer(members[i].text, members[i].size, &number)
            if kind == AS_INTSET
            else members[i].size <= fast_path.set_longest
        ):
            return False
    return rows + count <= (fast_path.intset_most if kind == AS_INTSET else fast_path.set_most)


cdef inline bint can_take(FastPath fast_path, Held *held, Word *members, int count) noexcept:
    return (
        is_large(held)
        or stays(fast_path, held.kind, count_of(held), members, count)
        or (count == 1 and find_key(held, members, NULL))
    )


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


cdef int sadd(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef Word *members = &request.word[2]
    cdef int64_t number
    cdef int i, kind, added = 0, count = request.count - 2
    if request.value != NULL:
        if not hold_to_edit(request, AS_SET, &held) or not can_take(fast_path, &held, members, count):
            return FALLBACK
    else:  # as ``SetValue.of``
        kind = (
            AS_INTSET if count <= fast_path.intset_most and is_integer(members.text, members.size, &number) else AS_SET
        )
        if not stays(fast_path, kind, 0, members, count):
            if kind == AS_INTSET:
                return FALLBACK
            kind = AS_OBJECT
        create(fast_path, request, AS_SET, kind, &held)
        if kind == AS_SET and are_distinct(members, count, 1):
            insert_words(&held.small, pack_end(held.small.start), members, count, False)
            added, count = count, 0
    for i in range(count):
        added += add_member(&held, members + i)
    record_changes(fast_path, request, &held, added)
    return add_reply_integer(fast_path, added)


cdef int srem(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    return hold_to_edit(request, AS_SET, &held) and remove_keys(fast_path, request, &held)


cdef int smove(FastPath fast_path, Request *request) except -1:
    """SMOVE between existing sets."""
    cdef Request other = request[0]
    other.key = NULL
    try:
        if not fast_path.seek_entry(&other, &request.word[2]) or (fast_path.clustered and other.slot != request.slot):
            return FALLBACK
        if request.value == NULL:
            return add_reply_integer(fast_path, 0)
        return other.value != NULL and move(fast_path, request, &other, &request.word[3])
    finally:
        Py_XDECREF(other.key)


cdef int move(FastPath fast_path, Request *request, Request *other, Word *member) except -1:
    cdef Held source, target
    if not hold_to_edit(request, AS_SET, &source) or not hold_to_edit(other, AS_SET, &target):
        return FALLBACK
    cdef bint found = find_key(&source, member, NULL)
    cdef int changes = 0
    if found and request.entry != other.entry:
        if not can_take(fast_path, &target, member, 1):
            return FALLBACK
        changes = 1 + add_member(&target, member)
        edited(fast_path, other, &target)
        delete_key(&source, member)
    record_changes(fast_path, request, &source, changes)
    used(fast_path, other)
    return add_reply_integer(fast_path, found)


cdef int spop(FastPath fast_path, Request *request) except -1:
    """Propagated as SREM."""
    cdef Held held
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(fast_path)
    if not hold_to_edit(request, AS_SET, &held):
        return FALLBACK
    cdef bytes member = random_key(fast_path, &held)
    cdef Word[3] rewritten = [word(b"SREM", 4), request.word[1], word(member, len(member))]
    delete_key(&held, &rewritten[2])
    edited(fast_path, request, &held)
    used(fast_path, request)
    fast_path.add_dirty(1)
    if not count_of(&held):
        fast_path.remove(request)
    fast_path.propagate_words(rewritten, 3)
    return add_reply_bulk(fast_path, member, len(member))


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("sismember", sismember)
    fast_path.add_entry_handler("smismember", smismember)
    fast_path.add_entry_handler("scard", scard)
    fast_path.add_entry_handler("smembers", smembers)
    fast_path.add_entry_handler("sadd", sadd)
    fast_path.add_entry_handler("srem", srem)
    fast_path.add_entry_handler("spop", spop)
    fast_path.add_entry_handler("srandmember", srandmember)
    fast_path.add_entry_handler("smove", smove)
