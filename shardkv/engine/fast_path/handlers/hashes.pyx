"""Handlers for hashes. A hash is left to the Python commands if a field has expired."""

from cpython.object cimport PyObject
from libc.math cimport isnan
from libc.stdint cimport int64_t, uint8_t
from libc.string cimport memmove

from ....commands.hashes.expiry import LATEST
from ....keyspace.table.compact cimport AS_OBJECT
from ....resp.long_doubles import sum_of
from ....values.compact_buckets cimport AS_BYTES, CompactBuckets
from ....values.deadlines import Deadlines
from ....values.fields cimport ObjectField, field_get, object_field
from ....values.hashes import RECORD_BYTES_MAX, RECORD_FIELDS_MAX, HashValue
from ....values.pack_format cimport *
from ....values.pack_kernels cimport CompactEncoding
from ..borrowed cimport Py_None, Py_XDECREF
from ..core cimport FastPath
from .effects cimport propagate_effects
from .elements cimport (
    ElementText, OpenCollection, add_reply_random, add_reply_rows, are_distinct, as_text, count_of, create_collection,
    encode, end_edit, find_key, insert_words, is_large, open_collection, open_object, open_to_edit, remove_keys,
)
from ..keyspace cimport count_hit, count_miss, record_access, record_lookup
from .long_calls cimport begin_call, end_call
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer, word, write_digits
from .zsets cimport Member, find_member, lowest_score, put, remove_member

cdef ObjectField TIMES = object_field(HashValue, b"_times", b"Deadlines | None")
cdef long RECORD_FIELDS = RECORD_FIELDS_MAX, RECORD_BYTES = RECORD_BYTES_MAX

cdef enum:
    IMPORTED_MAX = 64  #: The most fields of an HIMPORT SET that is handled here.

cdef enum Found:
    MISSING, PRESENT, UNKNOWN


include "hash_parts/deadlines.pxi"


cdef inline PyObject *times_of(OpenCollection *opened) noexcept:
    """Return the ``Deadlines`` of a large hash, or None."""
    return field_get(opened.value, TIMES)


cdef inline bint is_timed(OpenCollection *opened) noexcept:
    """Whether a field was ever given a time."""
    return times_of(opened) != Py_None if is_large(opened) else opened.kind == AS_TIMED_HASH


cdef inline int64_t next_expiry(OpenCollection *opened) noexcept:
    """Return the time at which the next field expires, or 0."""
    if not is_timed(opened):
        return 0
    return next_deadline(times_of(opened)) if is_large(opened) else soonest_time(opened.kind, opened.compact.start)


cdef inline bint has_no_expired_field(FastPath fast_path, OpenCollection *opened) noexcept:
    cdef int64_t soonest = next_expiry(opened)
    return not soonest or soonest >= fast_path.now


cdef inline bint open_hash(FastPath fast_path, Request *request, OpenCollection *opened) noexcept:
    return open_collection(request, AS_HASH, opened) and has_no_expired_field(fast_path, opened)


# ---- reading

cdef Found find_field(FastPath fast_path, Request *request, ElementText *value) noexcept:
    """Look for the field that a request names, in a hash that may not exist."""
    cdef OpenCollection opened
    if request.value == NULL:
        return MISSING
    return <Found>find_key(&opened, &request.word[2], value) if open_hash(fast_path, request, &opened) else UNKNOWN


cdef inline Found read_field(FastPath fast_path, Request *request, ElementText *value) except *:
    """Look for the field that a request names, and count the keyspace hit or miss."""
    if request.value == NULL:
        return MISSING if count_miss(fast_path) else UNKNOWN
    cdef Found found = find_field(fast_path, request, value)
    if found != UNKNOWN:
        count_hit(fast_path, request)
    return found


cdef int hget(FastPath fast_path, Request *request) except -1:
    cdef ElementText value
    cdef Found found = read_field(fast_path, request, &value)
    if found == UNKNOWN:
        return FALLBACK
    return add_reply_bulk(fast_path, value.word.text, value.word.size) if found == PRESENT else add_reply_nil(fast_path)


cdef int hexists(FastPath fast_path, Request *request) except -1:
    cdef Found found = read_field(fast_path, request, NULL)
    return FALLBACK if found == UNKNOWN else add_reply_integer(fast_path, found == PRESENT)


cdef int hstrlen(FastPath fast_path, Request *request) except -1:
    cdef ElementText value
    cdef Found found = read_field(fast_path, request, &value)
    return FALLBACK if found == UNKNOWN else add_reply_integer(fast_path, value.word.size if found == PRESENT else 0)


cdef int hlen(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    return (
        open_hash(fast_path, request, &opened)
        and count_hit(fast_path, request)
        and add_reply_integer(fast_path, count_of(&opened))
    )


cdef int add_reply_values(
    FastPath fast_path, Request *request, OpenCollection *opened, Word *fields, int count
) except -1:
    """Reply with the values of some fields. ``opened`` is not used if the key does not exist."""
    cdef ElementText value
    cdef int i
    add_reply_number(fast_path, c"*", count)
    for i in range(count):
        if request.value != NULL and find_key(opened, &fields[i], &value):
            add_reply_bulk(fast_path, value.word.text, value.word.size)
        else:
            add_reply_nil(fast_path)
    return DONE


cdef int hmget(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if not (
        count_miss(fast_path) if request.value == NULL else open_hash(fast_path, request, &opened) and count_hit(
            fast_path, request
        )
    ):
        return FALLBACK
    return add_reply_values(fast_path, request, &opened, &request.word[2], request.count - 2)


cdef int add_reply_hash(FastPath fast_path, Request *request, bint keys, bint values) except -1:
    cdef OpenCollection opened
    cdef bint is_map = keys and values and fast_path.resp3
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_number(fast_path, c"%" if is_map else c"*", 0)
    if not open_hash(fast_path, request, &opened):
        return FALLBACK
    cdef double started = begin_call(fast_path, count_of(&opened))
    add_reply_number(fast_path, c"%" if is_map else c"*", count_of(&opened) * (keys + values - is_map))
    add_reply_rows(fast_path, &opened, keys, values)
    return count_hit(fast_path, request) and end_call(fast_path, request, started)


cdef int hgetall(FastPath fast_path, Request *request) except -1:
    return add_reply_hash(fast_path, request, True, True)


cdef int hkeys(FastPath fast_path, Request *request) except -1:
    return add_reply_hash(fast_path, request, True, False)


cdef int hvals(FastPath fast_path, Request *request) except -1:
    return add_reply_hash(fast_path, request, False, True)


cdef int hrandfield(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    return (
        request.value != NULL and open_hash(fast_path, request, &opened) and add_reply_random(
            fast_path, request, &opened
        )
    )


# ---- writing

cdef int kind_for(FastPath fast_path, int kind, Py_ssize_t rows, Py_ssize_t size, Word *words, int count) noexcept:
    """Return the encoding that a compact hash needs before it takes these pairs, as in ``HashValue.update``."""
    cdef Py_ssize_t longest = 0
    cdef int i
    for i in range(count):
        longest = max(longest, words[i].size)
        size += words[i].size
    if kind != AS_RECORD and count // 2 <= fast_path.hash_most and longest <= fast_path.hash_longest:
        return kind
    return (
        AS_RECORD
        if kind != AS_TIMED_HASH and rows + count // 2 <= RECORD_FIELDS and size <= RECORD_BYTES
        else AS_OBJECT
    )


cdef inline void set_kind(Request *request, OpenCollection *opened, int kind) noexcept:
    """Record another compact encoding for a hash. ``request.entry`` must be current."""
    opened.kind = kind
    if opened.value == NULL:
        request.entry.kind = kind
    else:
        (<CompactEncoding>opened.data).kind = kind


cdef bint open_to_add(FastPath fast_path, Request *request, OpenCollection *opened, Word *words, int count) except -1:
    """Open or create the hash that is to take these pairs. Return False, with nothing changed, if its encoding may
    change."""
    if request.value == NULL:
        create_collection(
            fast_path, request, AS_HASH, kind_for(fast_path, AS_HASH, 0, EMPTY_PACK, words, count), opened
        )
        return True
    if not open_to_edit(request, AS_HASH, opened) or not has_no_expired_field(fast_path, opened):
        return False
    if is_large(opened):
        return True
    cdef Py_ssize_t rows = count_of(opened)
    cdef int kind = kind_for(fast_path, opened.kind, rows, pack_size(opened.compact.start), words, count)
    if kind != AS_RECORD:
        if kind != opened.kind:
            return False
        return rows + count // 2 <= fast_path.hash_most or (
            count == 2 and rows <= fast_path.hash_most and find_key(opened, words, NULL)
        )
    set_kind(request, opened, kind)
    return True


cdef bint put_field(OpenCollection *opened, Word *pair, bint keep_time) except -1:
    """Set a field, and return whether it is new."""
    cdef Encoded[3] row
    cdef Py_ssize_t before, width = width_of(opened.kind)
    if is_large(opened):
        before = (<CompactBuckets>opened.data).count
        (<CompactBuckets>opened.data).store(as_text(pair), AS_BYTES, as_text(pair + 1))
        if is_timed(opened) and not keep_time:
            drop_deadline(times_of(opened), pair)
        return (<CompactBuckets>opened.data).count > before
    encode(&row[0], pair)
    encode(&row[1], pair + 1)
    encode_integer(&row[2], 0)
    cdef uint8_t *at = find_row(opened.compact.start, width, row, &before)
    if at == NULL:
        replace_elements(&opened.compact, pack_end(opened.compact.start), 0, row, width)
    else:
        width = 1 if keep_time else width - 1
        replace_elements(&opened.compact, next_element(at), width, &row[1], width)
    return at == NULL


cdef int set_fields(FastPath fast_path, Request *request, Word *words, int count, bint keep_times) except -2:
    """Set pairs of field and value, and return how many fields are new. Return -1, with nothing changed, if the Python
    command must do it."""
    cdef OpenCollection opened
    cdef int i, created = 0
    if count & 1 or not open_to_add(fast_path, request, &opened, words, count):
        return -1
    if request.value == NULL and not is_large(&opened) and are_distinct(words, count, 2):
        insert_words(&opened.compact, pack_first(opened.compact.start), words, count, False)
        created = count // 2
    else:
        for i in range(0, count, 2):
            created += put_field(&opened, words + i, keep_times)
    end_edit(fast_path, request, &opened)
    return created


cdef inline bint set_field(FastPath fast_path, Request *request, Word value) except -1:
    """Set the field that a request names, and keep its expiry."""
    cdef Word[2] pair = [request.word[2], value]
    return set_fields(fast_path, request, pair, 2, True) >= 0


cdef int set_request_fields(FastPath fast_path, Request *request) except -2:
    cdef int created = set_fields(fast_path, request, &request.word[2], request.count - 2, False)
    if created >= 0:
        fast_path.record_write(request, (request.count - 2) // 2)
    return created


cdef int hset(FastPath fast_path, Request *request) except -1:
    cdef int created = set_request_fields(fast_path, request)
    return created >= 0 and add_reply_integer(fast_path, created)


cdef int hmset(FastPath fast_path, Request *request) except -1:
    return set_request_fields(fast_path, request) >= 0 and add_reply(fast_path, b"+OK\r\n", 5)


cdef int himport_set(FastPath fast_path, Request *request) except -1:
    """Handle HIMPORT SET of a new key, propagated as HSET."""
    cdef Request other = request[0]
    cdef Word[2 * IMPORTED_MAX + 2] rewritten
    cdef int i, count = request.count - 4
    cdef tuple fields = (<object>fast_path.session).fieldsets.get(request.word[3].text[: request.word[3].size])
    if fast_path.reports_changes or fields is None or len(fields) != count or count > IMPORTED_MAX:
        return FALLBACK
    rewritten[0] = word(b"HSET", 4)
    rewritten[1] = request.word[2]
    for i in range(count):
        rewritten[2 * i + 2] = word(<bytes>fields[i], len(<bytes>fields[i]))
        rewritten[2 * i + 3] = request.word[i + 4]
    other.key = NULL
    fast_path.writing = True  # ``seek_entry`` must know that this subcommand writes.
    try:
        if not fast_path.seek_entry(&other, &rewritten[1]) or other.value != NULL:
            return FALLBACK
        set_fields(fast_path, &other, &rewritten[2], 2 * count, False)
        record_access(fast_path, &other)
        fast_path.add_dirty(count)
        fast_path.propagate_words(rewritten, 2 * count + 2)
    finally:
        Py_XDECREF(other.key)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int hsetnx(FastPath fast_path, Request *request) except -1:
    cdef Found found = find_field(fast_path, request, NULL)
    if found == PRESENT:
        record_lookup(fast_path, request)
        return add_reply_integer(fast_path, 0)
    if found == UNKNOWN or not set_field(fast_path, request, request.word[3]):
        return FALLBACK
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, 1)


cdef int hincrby(FastPath fast_path, Request *request) except -1:
    cdef ElementText value
    cdef long long by, number = 0
    if not parse_integer(&request.word[3], &by):
        return FALLBACK
    cdef Found found = find_field(fast_path, request, &value)
    if found == UNKNOWN or (found == PRESENT and not parse_integer(&value.word, &number)):
        return FALLBACK
    number += by  # The sum cannot overflow, because both numbers have at most 18 digits.
    value.word.text = spell_integer(number, value.digits, &value.word.size)
    if not set_field(fast_path, request, value.word):
        return FALLBACK
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, number)


cdef int hincrbyfloat(FastPath fast_path, Request *request) except -1:
    """Handle HINCRBYFLOAT in a hash without expiries. It is propagated as HSET, which would clear an expiry."""
    cdef Word[4] rewritten
    cdef OpenCollection opened
    cdef ElementText value
    value.word = word(b"0", 1)
    if request.value != NULL:
        if not open_hash(fast_path, request, &opened) or is_timed(&opened):
            return FALLBACK
        find_key(&opened, &request.word[2], &value)
    cdef bytes total = sum_of(value.word.text[: value.word.size], request.word[3].text[: request.word[3].size])
    if total is None or not set_field(fast_path, request, word(total, len(total))):
        return FALLBACK
    record_access(fast_path, request)
    fast_path.add_dirty(1)
    rewritten[0], rewritten[1] = word(b"HSET", 4), request.word[1]
    rewritten[2], rewritten[3] = request.word[2], word(total, len(total))
    fast_path.propagate_words(rewritten, 4)
    return add_reply_bulk(fast_path, total, len(total))


cdef int hdel(FastPath fast_path, Request *request) except -1:
    """Handle HDEL, except in a large hash that has had times."""
    cdef OpenCollection opened
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    return (
        open_to_edit(request, AS_HASH, &opened)
        and not (is_large(&opened) and is_timed(&opened))
        and has_no_expired_field(fast_path, &opened)
        and remove_keys(fast_path, request, &opened)
    )


include "hash_parts/expiry.pxi"


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("hget", hget)
    fast_path.add_entry_handler("hexists", hexists)
    fast_path.add_entry_handler("hstrlen", hstrlen)
    fast_path.add_entry_handler("hlen", hlen)
    fast_path.add_entry_handler("hmget", hmget)
    fast_path.add_entry_handler("hgetall", hgetall)
    fast_path.add_entry_handler("hkeys", hkeys)
    fast_path.add_entry_handler("hvals", hvals)
    fast_path.add_entry_handler("hset", hset)
    fast_path.add_entry_handler("hmset", hmset)
    fast_path.add_entry_handler("hsetnx", hsetnx)
    fast_path.add_entry_handler("hincrby", hincrby)
    fast_path.add_entry_handler("hincrbyfloat", hincrbyfloat)
    fast_path.add_entry_handler("hdel", hdel)
    fast_path.add_entry_handler("hrandfield", hrandfield)
    fast_path.add_entry_handler("hexpire", hexpire)
    fast_path.add_entry_handler("hpexpire", hpexpire)
    fast_path.add_entry_handler("hexpireat", hexpireat)
    fast_path.add_entry_handler("hpexpireat", hpexpireat)
    fast_path.add_entry_handler("hgetex", hgetex)
    fast_path.add_entry_handler("hsetex", hsetex)
    fast_path.add_entry_handler("himport|set", himport_set)
