"""Handlers for sets."""

from libc.stdint cimport int64_t

from ....keyspace.table.compact cimport AS_OBJECT
from ....values.compact_buckets cimport AS_TRUE, CompactBuckets, Text
from ....values.pack_format cimport (
    AS_INTSET, AS_SET, AS_TIMED_SET, add_number, is_integer, pack_end, soonest_time, width_of,
)
from ..borrowed cimport Py_XDECREF
from ..core cimport FastPath
from .elements cimport (
    OpenCollection, add_reply_random, add_reply_rows, are_distinct, as_text, count_of, create_collection, delete_key,
    draw_key, end_edit, find_key, insert_words, is_large, open_collection, open_to_edit, record_changes, remove_keys,
)
from ..keyspace cimport count_hit, count_miss, record_access, record_lookup
from .long_calls cimport begin_call, end_call
from ..output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, word


cdef inline int family_of(FastPath fast_path, Request *request) noexcept:
    """The family as which to open an existing key. A set with expiry times opens only if it is compact, and none of its
    members has expired."""
    cdef OpenCollection opened
    if request.entry.kind != AS_TIMED_SET and request.entry.kind != AS_OBJECT:
        return AS_SET
    if not open_collection(request, AS_TIMED_SET, &opened) or is_large(&opened):
        return AS_SET
    return AS_SET if 0 < soonest_time(AS_TIMED_SET, opened.compact.start) < fast_path.now else AS_TIMED_SET


# ---- reading

cdef int sismember(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    if not open_collection(request, family_of(fast_path, request), &opened):
        return FALLBACK
    add_reply_integer(fast_path, find_key(&opened, &request.word[2], NULL))
    return count_hit(fast_path, request)


cdef int smismember(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef int i
    if request.value == NULL or not open_collection(request, family_of(fast_path, request), &opened):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_integer(fast_path, find_key(&opened, &request.word[i], NULL))
    return count_hit(fast_path, request)


cdef int scard(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    return (
        open_collection(request, family_of(fast_path, request), &opened)
        and count_hit(fast_path, request)
        and add_reply_integer(fast_path, count_of(&opened))
    )


cdef int smembers(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_number(fast_path, c"~" if fast_path.resp3 else c"*", 0)
    if not open_collection(request, family_of(fast_path, request), &opened):
        return FALLBACK
    cdef double started = begin_call(fast_path, count_of(&opened))
    add_reply_number(fast_path, c"~" if fast_path.resp3 else c"*", count_of(&opened))
    add_reply_rows(fast_path, &opened, True, False)
    return count_hit(fast_path, request) and end_call(fast_path, request, started)


cdef int srandmember(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    return (
        request.value != NULL
        and open_collection(request, family_of(fast_path, request), &opened)
        and add_reply_random(fast_path, request, &opened)
    )


# ---- writing

cdef bint keeps_encoding(FastPath fast_path, int kind, Py_ssize_t rows, Word *members, int count) noexcept:
    """Whether a compact set would keep its encoding if these members were new."""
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


cdef inline bint can_take(FastPath fast_path, OpenCollection *opened, Word *members, int count) noexcept:
    return (
        is_large(opened)
        or keeps_encoding(fast_path, opened.kind, count_of(opened), members, count)
        or (count == 1 and find_key(opened, members, NULL))
    )


cdef bint add_member(OpenCollection *opened, Word *member) except -1:
    """Add a member, and return whether it is new."""
    cdef int64_t number
    cdef Py_ssize_t before
    cdef Word[2] row
    if is_large(opened):
        before = (<CompactBuckets>opened.data).count
        (<CompactBuckets>opened.data).store(as_text(member), AS_TRUE, Text(b"", 0))
        return (<CompactBuckets>opened.data).count > before
    if opened.kind == AS_INTSET:
        return is_integer(member.text, member.size, &number) and add_number(&opened.compact, number)
    if find_key(opened, member, NULL):
        return False
    row[0], row[1] = member[0], word(b"0", 1)  # A row of AS_TIMED_SET has a time.
    insert_words(&opened.compact, pack_end(opened.compact.start), row, width_of(opened.kind), False)
    return True


cdef int sadd(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef Word *members = &request.word[2]
    cdef int64_t number
    cdef int i, kind, added = 0, count = request.count - 2
    if request.value != NULL:
        if not open_to_edit(request, family_of(fast_path, request), &opened) or not can_take(fast_path, &opened, members, count):
            return FALLBACK
    else:  # A new set gets its encoding as in ``SetValue.of``.
        kind = (
            AS_INTSET if count <= fast_path.intset_most and is_integer(members.text, members.size, &number) else AS_SET
        )
        if not keeps_encoding(fast_path, kind, 0, members, count):
            if kind == AS_INTSET:
                return FALLBACK
            kind = AS_OBJECT
        create_collection(fast_path, request, AS_SET, kind, &opened)
        if kind == AS_SET and are_distinct(members, count, 1):
            insert_words(&opened.compact, pack_end(opened.compact.start), members, count, False)
            added, count = count, 0
    for i in range(count):
        added += add_member(&opened, members + i)
    record_changes(fast_path, request, &opened, added)
    return add_reply_integer(fast_path, added)


cdef int srem(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    return open_to_edit(request, family_of(fast_path, request), &opened) and remove_keys(fast_path, request, &opened)


cdef int smove(FastPath fast_path, Request *request) except -1:
    """Handle SMOVE between existing sets."""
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
    cdef OpenCollection source, target
    if not open_to_edit(request, AS_SET, &source) or not open_to_edit(other, AS_SET, &target):
        return FALLBACK
    cdef bint found = find_key(&source, member, NULL)
    cdef int changes = 0
    if found and request.entry != other.entry:
        if not can_take(fast_path, &target, member, 1):
            return FALLBACK
        changes = 1 + add_member(&target, member)
        end_edit(fast_path, other, &target)
        delete_key(&source, member)
    record_changes(fast_path, request, &source, changes)
    if changes:
        record_access(fast_path, other)
    else:
        record_lookup(fast_path, other)
    return add_reply_integer(fast_path, found)


cdef int spop(FastPath fast_path, Request *request) except -1:
    """Handle SPOP without a count. It is propagated as SREM."""
    cdef OpenCollection opened
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(fast_path)
    if not open_to_edit(request, AS_SET, &opened):
        return FALLBACK
    cdef bytes member = draw_key(fast_path, &opened)
    cdef Word[3] rewritten = [word(b"SREM", 4), request.word[1], word(member, len(member))]
    delete_key(&opened, &rewritten[2])
    end_edit(fast_path, request, &opened)
    record_access(fast_path, request)
    fast_path.add_dirty(1)
    if not count_of(&opened):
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
