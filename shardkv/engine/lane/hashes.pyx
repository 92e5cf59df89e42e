"""Paths of the lane for hashes. One with an expired field, or a large one with times, is left to the plain commands."""

from libc.stdint cimport int64_t, uint8_t

from ...keyspace.table.compact cimport AS_OBJECT
from ...resp.long_doubles import sum_of
from ...values.compact_buckets cimport AS_BYTES, CompactBuckets
from ...values.hashes import RECORD_BYTES_MAX, RECORD_FIELDS_MAX, HashValue
from ...values.pack_format cimport *
from ...values.pack_kernels cimport Small
from .borrowed cimport Py_None, Py_XDECREF, field_get, field_offset
from .core cimport Lane
from .elements cimport (
    MANY, Held, Spelled, add_reply_random, add_reply_rows, are_distinct, as_text, count_of, create, edited, encode,
    find_key, hold, hold_to_edit, insert_words, is_large, remove_keys,
)
from .keyspace cimport hit, miss, used
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, integer, word

cdef Py_ssize_t TIMES = field_offset(HashValue, b"_times", b"Deadlines | None")
cdef long RECORD_FIELDS = RECORD_FIELDS_MAX, RECORD_BYTES = RECORD_BYTES_MAX

cdef enum:
    IMPORTED_MAX = 64  #: fields of HIMPORT SET

cdef enum Found:
    MISSING, THERE, UNKNOWN


cdef bint is_current(Lane lane, Held *held) noexcept:
    """Whether no field has expired, and paths can tell."""
    if is_large(held):
        return field_get(held.value, TIMES) == Py_None
    cdef int64_t soonest = soonest_time(held.small.start) if held.kind == AS_TIMED_HASH else 0
    return not soonest or soonest >= lane.now


cdef inline bint open_hash(Lane lane, Request *request, Held *held) noexcept:
    return hold(request, AS_HASH, held) and is_current(lane, held)


# ---- reading

cdef Found find_field(Lane lane, Request *request, Spelled *value) noexcept:
    """Look for the field that a request names, in a hash that may not exist."""
    cdef Held held
    if request.value == NULL:
        return MISSING
    return <Found>find_key(&held, &request.word[2], value) if open_hash(lane, request, &held) else UNKNOWN


cdef inline Found read_field(Lane lane, Request *request, Spelled *value) except *:
    """``find_field``, with the hit or miss counted."""
    if request.value == NULL:
        return MISSING if miss(lane) else UNKNOWN
    cdef Found found = find_field(lane, request, value)
    if found != UNKNOWN:
        hit(lane, request)
    return found


cdef int hget(Lane lane, Request *request) except -1:
    cdef Spelled value
    cdef Found found = read_field(lane, request, &value)
    if found == UNKNOWN:
        return FALLBACK
    return add_reply_bulk(lane, value.word.text, value.word.size) if found == THERE else add_reply_nil(lane)


cdef int hexists(Lane lane, Request *request) except -1:
    cdef Found found = read_field(lane, request, NULL)
    return FALLBACK if found == UNKNOWN else add_reply_integer(lane, found == THERE)


cdef int hstrlen(Lane lane, Request *request) except -1:
    cdef Spelled value
    cdef Found found = read_field(lane, request, &value)
    return FALLBACK if found == UNKNOWN else add_reply_integer(lane, value.word.size if found == THERE else 0)


cdef int hlen(Lane lane, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(lane) and add_reply_integer(lane, 0)
    return open_hash(lane, request, &held) and hit(lane, request) and add_reply_integer(lane, count_of(&held))


cdef int hmget(Lane lane, Request *request) except -1:
    cdef Held held
    cdef Spelled value
    cdef int i
    if not (miss(lane) if request.value == NULL else open_hash(lane, request, &held) and hit(lane, request)):
        return FALLBACK
    add_reply_number(lane, c"*", request.count - 2)
    for i in range(2, request.count):
        if request.value != NULL and find_key(&held, &request.word[i], &value):
            add_reply_bulk(lane, value.word.text, value.word.size)
        else:
            add_reply_nil(lane)
    return DONE


cdef int add_reply_hash(Lane lane, Request *request, bint keys, bint values) except -1:
    cdef Held held
    cdef bint is_map = keys and values and lane.resp3
    if request.value == NULL:
        return miss(lane) and add_reply_number(lane, c"%" if is_map else c"*", 0)
    if not open_hash(lane, request, &held) or count_of(&held) > MANY:
        return FALLBACK
    add_reply_number(lane, c"%" if is_map else c"*", count_of(&held) * (keys + values - is_map))
    add_reply_rows(lane, &held, keys, values)
    return hit(lane, request)


cdef int hgetall(Lane lane, Request *request) except -1:
    return add_reply_hash(lane, request, True, True)


cdef int hkeys(Lane lane, Request *request) except -1:
    return add_reply_hash(lane, request, True, False)


cdef int hvals(Lane lane, Request *request) except -1:
    return add_reply_hash(lane, request, False, True)


cdef int hrandfield(Lane lane, Request *request) except -1:
    cdef Held held
    return request.value != NULL and open_hash(lane, request, &held) and add_reply_random(lane, request, &held)


# ---- writing

cdef int kind_for(Lane lane, int kind, Py_ssize_t rows, Py_ssize_t size, Word *words, int count) noexcept:
    """The kind of a small hash before it takes these pairs, as in ``HashValue.update``."""
    cdef Py_ssize_t longest = 0
    cdef int i
    for i in range(count):
        longest = max(longest, words[i].size)
        size += words[i].size
    if kind != AS_RECORD and count // 2 <= lane.hash_most and longest <= lane.hash_longest:
        return kind
    return AS_RECORD if kind != AS_TIMED_HASH and rows + count // 2 <= RECORD_FIELDS and size <= RECORD_BYTES else AS_OBJECT


cdef bint make_room(Lane lane, Request *request, Held *held, Word *words, int count) except -1:
    """Hold or create the hash that is to take these pairs. False, with nothing changed, if it may change its form."""
    if request.value == NULL:
        create(lane, request, AS_HASH, kind_for(lane, AS_HASH, 0, EMPTY_PACK, words, count), held)
        return True
    if not hold_to_edit(request, AS_HASH, held) or not is_current(lane, held):
        return False
    if is_large(held):
        return True
    cdef Py_ssize_t rows = count_of(held)
    cdef int kind = kind_for(lane, held.kind, rows, pack_size(held.small.start), words, count)
    if kind != AS_RECORD:
        if kind != held.kind:
            return False
        return rows + count // 2 <= lane.hash_most or (count == 2 and rows <= lane.hash_most and find_key(held, words, NULL))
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


cdef int set_fields(Lane lane, Request *request, Word *words, int count, bint keep_times) except -2:
    """Set field, value, ... and return how many fields are new; -1, with nothing changed, if the plain command has to."""
    cdef Held held
    cdef int i, created = 0
    if count & 1 or not make_room(lane, request, &held, words, count):
        return -1
    if request.value == NULL and not is_large(&held) and are_distinct(words, count, 2):
        insert_words(&held.small, pack_first(held.small.start), words, count, False)
        created = count // 2
    else:
        for i in range(0, count, 2):
            created += put_field(&held, words + i, keep_times)
    edited(lane, request, &held)
    return created


cdef inline bint set_field(Lane lane, Request *request, Word value) except -1:
    """Set the field that a request names, and keep its time."""
    cdef Word[2] pair = [request.word[2], value]
    return set_fields(lane, request, pair, 2, True) >= 0


cdef int set_named(Lane lane, Request *request) except -2:
    cdef int created = set_fields(lane, request, &request.word[2], request.count - 2, False)
    if created >= 0:
        lane.changed(request, (request.count - 2) // 2)
    return created


cdef int hset(Lane lane, Request *request) except -1:
    cdef int created = set_named(lane, request)
    return created >= 0 and add_reply_integer(lane, created)


cdef int hmset(Lane lane, Request *request) except -1:
    return set_named(lane, request) >= 0 and add_reply(lane, b"+OK\r\n", 5)


cdef int himport_set(Lane lane, Request *request) except -1:
    """HIMPORT SET of a new key, propagated as HSET."""
    cdef Request other = request[0]
    cdef Word[2 * IMPORTED_MAX + 2] rewritten
    cdef int i, count = request.count - 4
    cdef tuple fields = (<object>lane.session).fieldsets.get(request.word[3].text[: request.word[3].size])
    if lane.reports_changes or fields is None or len(fields) != count or count > IMPORTED_MAX:
        return FALLBACK
    rewritten[0] = word(b"HSET", 4)
    rewritten[1] = request.word[2]
    for i in range(count):
        rewritten[2 * i + 2] = word(<bytes>fields[i], len(<bytes>fields[i]))
        rewritten[2 * i + 3] = request.word[i + 4]
    other.key = NULL
    lane.writing = True  # not set automatically for a subcommand
    try:
        if not lane.seek_entry(&other, &rewritten[1]) or other.value != NULL:
            return FALLBACK
        set_fields(lane, &other, &rewritten[2], 2 * count, False)
        used(lane, &other)
        lane.add_dirty(count)
        lane.propagate_words(rewritten, 2 * count + 2)
    finally:
        Py_XDECREF(other.key)
    return add_reply(lane, b"+OK\r\n", 5)


cdef int hsetnx(Lane lane, Request *request) except -1:
    cdef Found found = find_field(lane, request, NULL)
    if found == THERE:
        used(lane, request)
        return add_reply_integer(lane, 0)
    if found == UNKNOWN or not set_field(lane, request, request.word[3]):
        return FALLBACK
    lane.changed(request, 1)
    return add_reply_integer(lane, 1)


cdef int hincrby(Lane lane, Request *request) except -1:
    cdef Spelled value
    cdef long long by, number = 0
    if not integer(&request.word[3], &by):
        return FALLBACK
    cdef Found found = find_field(lane, request, &value)
    if found == UNKNOWN or (found == THERE and not integer(&value.word, &number)):
        return FALLBACK
    number += by  # both have at most 18 digits
    value.word.text = spell_integer(number, value.digits, &value.word.size)
    if not set_field(lane, request, value.word):
        return FALLBACK
    lane.changed(request, 1)
    return add_reply_integer(lane, number)


cdef int hincrbyfloat(Lane lane, Request *request) except -1:
    """Propagated as HSET of the sum, which would clear a time."""
    cdef Word[4] rewritten
    cdef Held held
    cdef Spelled value
    value.word = word(b"0", 1)
    if request.value != NULL:
        if not open_hash(lane, request, &held) or held.kind == AS_TIMED_HASH:
            return FALLBACK
        find_key(&held, &request.word[2], &value)
    cdef bytes total = sum_of(value.word.text[: value.word.size], request.word[3].text[: request.word[3].size])
    if total is None or not set_field(lane, request, word(total, len(total))):
        return FALLBACK
    used(lane, request)
    lane.add_dirty(1)
    rewritten[0], rewritten[1] = word(b"HSET", 4), request.word[1]
    rewritten[2], rewritten[3] = request.word[2], word(total, len(total))
    lane.propagate_words(rewritten, 4)
    return add_reply_bulk(lane, total, len(total))


cdef int hdel(Lane lane, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return add_reply_integer(lane, 0)
    return hold_to_edit(request, AS_HASH, &held) and is_current(lane, &held) and remove_keys(lane, request, &held)


def install(Lane lane):
    """Register the paths."""
    lane.add_entry_path("hget", hget)
    lane.add_entry_path("hexists", hexists)
    lane.add_entry_path("hstrlen", hstrlen)
    lane.add_entry_path("hlen", hlen)
    lane.add_entry_path("hmget", hmget)
    lane.add_entry_path("hgetall", hgetall)
    lane.add_entry_path("hkeys", hkeys)
    lane.add_entry_path("hvals", hvals)
    lane.add_entry_path("hset", hset)
    lane.add_entry_path("hmset", hmset)
    lane.add_entry_path("hsetnx", hsetnx)
    lane.add_entry_path("hincrby", hincrby)
    lane.add_entry_path("hincrbyfloat", hincrbyfloat)
    lane.add_entry_path("hdel", hdel)
    lane.add_entry_path("hrandfield", hrandfield)
    lane.add_entry_path("himport|set", himport_set)
