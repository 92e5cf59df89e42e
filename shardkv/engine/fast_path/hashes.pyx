"""Handlers of the fast path for hashes. One with an expired field, or a large one with times, is left to the Python
commands."""

from libc.stdint cimport int64_t, uint8_t

from ...keyspace.table.compact cimport AS_OBJECT
from ...resp.long_doubles import sum_of
from ...values.compact_buckets cimport AS_BYTES, CompactBuckets
from ...values.fields cimport ObjectField, field_get, object_field
from ...values.hashes import RECORD_BYTES_MAX, RECORD_FIELDS_MAX, HashValue
from ...values.pack_format cimport *
from ...values.pack_kernels cimport Small
from .borrowed cimport Py_None, Py_XDECREF
from .core cimport FastPath
from .elements cimport (
    Held, Spelled, add_reply_random, add_reply_rows, are_distinct, as_text, count_of, create, edited, encode,
    find_key, hold, hold_to_edit, insert_words, is_large, remove_keys,
)
from .keyspace cimport hit, miss, used
from .long_calls cimport begin_call, end_call
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, integer, word

cdef ObjectField TIMES = object_field(HashValue, b"_times", b"Deadlines | None")
cdef long RECORD_FIELDS = RECORD_FIELDS_MAX, RECORD_BYTES = RECORD_BYTES_MAX

cdef enum:
    IMPORTED_MAX = 64  #: fields of HIMPORT SET

cdef enum Found:
    MISSING, THERE, UNKNOWN


cdef bint is_current(FastPath fast_path, Held *held) noexcept:
    """Whether no field has expired, and handlers can tell."""
    if is_large(held):
        return field_get(held.value, TIMES) == Py_None
    cdef int64_t soonest = soonest_time(held.small.start) if held.kind == AS_TIMED_HASH else 0
    return not soonest or soonest >= fast_path.now


cdef inline bint open_hash(FastPath fast_path, Request *request, Held *held) noexcept:
    return hold(request, AS_HASH, held) and is_current(fast_path, held)


# ---- reading

cdef Found find_field(FastPath fast_path, Request *request, Spelled *value) noexcept:
    """Look for the field that a request names, in a hash that may not exist."""
    cdef Held held
    if request.value == NULL:
        return MISSING
    return <Found>find_key(&held, &request.word[2], value) if open_hash(fast_path, request, &held) else UNKNOWN


cdef inline Found read_field(FastPath fast_path, Request *request, Spelled *value) except *:
    """``find_field``, with the hit or miss counted."""
    if request.value == NULL:
        return MISSING if miss(fast_path) else UNKNOWN
    cdef Found found = find_field(fast_path, request, value)
    if found != UNKNOWN:
        hit(fast_path, request)
    return found


cdef int hget(FastPath fast_path, Request *request) except -1:
    cdef Spelled value
    cdef Found found = read_field(fast_path, request, &value)
    if found == UNKNOWN:
        return FALLBACK
    return add_reply_bulk(fast_path, value.word.text, value.word.size) if found == THERE else add_reply_nil(fast_path)


cdef int hexists(FastPath fast_path, Request *request) except -1:
    cdef Found found = read_field(fast_path, request, NULL)
    return FALLBACK if found == UNKNOWN else add_reply_integer(fast_path, found == THERE)


cdef int hstrlen(FastPath fast_path, Request *request) except -1:
    cdef Spelled value
    cdef Found found = read_field(fast_path, request, &value)
    return FALLBACK if found == UNKNOWN else add_reply_integer(fast_path, value.word.size if found == THERE else 0)


cdef int hlen(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_integer(fast_path, 0)
    return (
        open_hash(fast_path, request, &held)
        and hit(fast_path, request)
        and add_reply_integer(fast_path, count_of(&held))
    )


cdef int hmget(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef Spelled value
    cdef int i
    if not (
        miss(fast_path) if request.value == NULL else open_hash(fast_path, request, &held) and hit(fast_path, request)
    ):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        if request.value != NULL and find_key(&held, &request.word[i], &value):
            add_reply_bulk(fast_path, value.word.text, value.word.size)
        else:
            add_reply_nil(fast_path)
    return DONE


cdef int add_reply_hash(FastPath fast_path, Request *request, bint keys, bint values) except -1:
    cdef Held held
    cdef bint is_map = keys and values and fast_path.resp3
    if request.value == NULL:
        return miss(fast_path) and add_reply_number(fast_path, c"%" if is_map else c"*", 0)
    if not open_hash(fast_path, request, &held):
        return FALLBACK
    cdef double started = begin_call(fast_path, count_of(&held))
    add_reply_number(fast_path, c"%" if is_map else c"*", count_of(&held) * (keys + values - is_map))
    add_reply_rows(fast_path, &held, keys, values)
    return hit(fast_path, request) and end_call(fast_path, request, started)


cdef int hgetall(FastPath fast_path, Request *request) except -1:
    return add_reply_hash(fast_path, request, True, True)


cdef int hkeys(FastPath fast_path, Request *request) except -1:
    return add_reply_hash(fast_path, request, True, False)


cdef int hvals(FastPath fast_path, Request *request) except -1:
    return add_reply_hash(fast_path, request, False, True)


cdef int hrandfield(FastPath fast_path, Request *request) except -1:
    cdef Held held
    return (
        request.value != NULL and open_hash(fast_path, request, &held) and add_reply_random(fast_path, request, &held)
    )


# ---- writing

cdef int kind_for(FastPath fast_path, int kind, Py_ssize_t rows, Py_ssize_t size, Word *words, int count) noexcept:
    """The kind of a small hash before it takes these pairs, as in ``HashValue.update``."""
    cdef Py_ssize_t longest = 0
    cdef int i
    for i in range(count):
        longest = max(longest, words[i].size)
        size += words[i].size
    if kind != AS_RECORD and count // 2 <= fast_path.hash_most and longest <= fast_path.hash_longest:
        return kind
    return AS_RECORD if kind != AS_TIMED_HASH and rows + count // 2 <= RECORD_FIELDS and size <= RECORD_BYTES else AS_OBJECT


cdef bint make_room(FastPath fast_path, Request *request, Held *held, Word *words, int count) except -1:
    """Hold or create the hash that is to take these pairs. False, with nothing changed, if it may change its
    encoding."""
    if request.value == NULL:
        create(fast_path, request, AS_HASH, kind_for(fast_path, AS_HASH, 0, EMPTY_PACK, words, count), held)
        return True
    if not hold_to_edit(request, AS_HASH, held) or not is_current(fast_path, held):
        return False
    if is_large(held):
        return True
    cdef Py_ssize_t rows = count_of(held)
    cdef int kind = kind_for(fast_path, held.kind, rows, pack_size(held.small.start), words, count)
    if kind != AS_RECORD:
        if kind != held.kind:
            return False
        return rows + count // 2 <= fast_path.hash_most or (
            count == 2 and rows <= fast_path.hash_most and find_key(held, words, NULL)
        )
    held.kind = kind
    if held.value == NULL:
        request.entry.kind = kind
    else:
        (<Small>held.data).kind = kind
    return True


cdef bint put_field(Held *held, Word *pair, bint keep_time) except -1:
    """Returns whether the field is new."""
    cdef Encoded[3] row
    cdef Py_ssize_t before, width = width_of(held.kind)
    if is_large(held):
        before = (<CompactBuckets>held.data).count
        (<CompactBuckets>held.data).store(as_text(pair), AS_BYTES, as_text(pair + 1))
        return (<CompactBuckets>held.data).count > before
    encode(&row[0], pair)
    encode(&row[1], pair + 1)
    encode_integer(&row[2], 0)
    cdef uint8_t *at = find_row(held.small.start, width, row, &before)
    if at == NULL:
        replace_elements(&held.small, pack_end(held.small.start), 0, row, width)
    else:
        width = 1 if keep_time else width - 1
        replace_elements(&held.small, next_element(at), width, &row[1], width)
    return at == NULL


cdef int set_fields(FastPath fast_path, Request *request, Word *words, int count, bint keep_times) except -2:
    """Set field, value, ... and return how many fields are new; -1, with nothing changed, if the Python command has
    to."""
    cdef Held held
    cdef int i, created = 0
    if count & 1 or not make_room(fast_path, request, &held, words, count):
        return -1
    if request.value == NULL and not is_large(&held) and are_distinct(words, count, 2):
        insert_words(&held.small, pack_first(held.small.start), words, count, False)
        created = count // 2
    else:
        for i in range(0, count, 2):
            created += put_field(&held, words + i, keep_times)
    edited(fast_path, request, &held)
    return created


cdef inline bint set_field(FastPath fast_path, Request *request, Word value) except -1:
    """Set the field that a request names, and keep its time."""
    cdef Word[2] pair = [request.word[2], value]
    return set_fields(fast_path, request, pair, 2, True) >= 0


cdef int set_named(FastPath fast_path, Request *request) except -2:
    cdef int created = set_fields(fast_path, request, &request.word[2], request.count - 2, False)
    if created >= 0:
        fast_path.changed(request, (request.count - 2) // 2)
    return created


cdef int hset(FastPath fast_path, Request *request) except -1:
    cdef int created = set_named(fast_path, request)
    return created >= 0 and add_reply_integer(fast_path, created)


cdef int hmset(FastPath fast_path, Request *request) except -1:
    return set_named(fast_path, request) >= 0 and add_reply(fast_path, b"+OK\r\n", 5)


cdef int himport_set(FastPath fast_path, Request *request) except -1:
    """HIMPORT SET of a new key, propagated as HSET."""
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
    fast_path.writing = True  # not set automatically for a subcommand
    try:
        if not fast_path.seek_entry(&other, &rewritten[1]) or other.value != NULL:
            return FALLBACK
        set_fields(fast_path, &other, &rewritten[2], 2 * count, False)
        used(fast_path, &other)
        fast_path.add_dirty(count)
        fast_path.propagate_words(rewritten, 2 * count + 2)
    finally:
        Py_XDECREF(other.key)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int hsetnx(FastPath fast_path, Request *request) except -1:
    cdef Found found = find_field(fast_path, request, NULL)
    if found == THERE:
        used(fast_path, request)
        return add_reply_integer(fast_path, 0)
    if found == UNKNOWN or not set_field(fast_path, request, request.word[3]):
        return FALLBACK
    fast_path.changed(request, 1)
    return add_reply_integer(fast_path, 1)


cdef int hincrby(FastPath fast_path, Request *request) except -1:
    cdef Spelled value
    cdef long long by, number = 0
    if not integer(&request.word[3], &by):
        return FALLBACK
    cdef Found found = find_field(fast_path, request, &value)
    if found == UNKNOWN or (found == THERE and not integer(&value.word, &number)):
        return FALLBACK
    number += by  # both have at most 18 digits
    value.word.text = spell_integer(number, value.digits, &value.word.size)
    if not set_field(fast_path, request, value.word):
        return FALLBACK
    fast_path.changed(request, 1)
    return add_reply_integer(fast_path, number)


cdef int hincrbyfloat(FastPath fast_path, Request *request) except -1:
    """Propagated as HSET of the sum, which would clear a time."""
    cdef Word[4] rewritten
    cdef Held held
    cdef Spelled value
    value.word = word(b"0", 1)
    if request.value != NULL:
        if not open_hash(fast_path, request, &held) or held.kind == AS_TIMED_HASH:
            return FALLBACK
        find_key(&held, &request.word[2], &value)
    cdef bytes total = sum_of(value.word.text[: value.word.size], request.word[3].text[: request.word[3].size])
    if total is None or not set_field(fast_path, request, word(total, len(total))):
        return FALLBACK
    used(fast_path, request)
    fast_path.add_dirty(1)
    rewritten[0], rewritten[1] = word(b"HSET", 4), request.word[1]
    rewritten[2], rewritten[3] = request.word[2], word(total, len(total))
    fast_path.propagate_words(rewritten, 4)
    return add_reply_bulk(fast_path, total, len(total))


cdef int hdel(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    return (
        hold_to_edit(request, AS_HASH, &held)
        and is_current(fast_path, &held)
        and remove_keys(fast_path, request, &held)
    )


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
    fast_path.add_entry_handler("himport|set", himport_set)
