"""Lane paths for hashes without field TTLs."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.limits cimport LLONG_MAX, LLONG_MIN
from libc.string cimport memcmp, memcpy, memmove

from ...keyspace.table.compact cimport AS_PACKED_HASH, EMBEDDED_MAX, value_of
from ...resp.long_doubles import sum_of
from ...values.hashes import RECORD_BYTES_MAX, RECORD_FIELDS_MAX, HashValue
from ...values.packing import WIDE_MAP
from .borrowed cimport (
    Py_None, Py_True, PyBytes_CheckExact, PyDict_CheckExact, PyDict_GET_SIZE, field_get, field_offset,
    Py_XDECREF, field_set, type_of,
)
from .buckets cimport as_text, is_buckets, put_element, take_element
from .core cimport Lane
from .keyspace cimport miss, used
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number, digits
from .requests cimport Request, Word, integer, word
from .packing cimport AT_ONCE, add_collection, distinct, write_count, write_word
from .elements cimport (
    Found, MISSING, THERE, UNKNOWN, add_reply_elements, add_reply_random, count_of, find_element, next_element,
)

cdef PyObject *HASH = <PyObject *>HashValue
cdef Py_ssize_t DATA = field_offset(HashValue, b"_data")
cdef Py_ssize_t TABLE = field_offset(HashValue, b"_table")
cdef Py_ssize_t TIMES = field_offset(HashValue, b"times")
cdef long RECORD_FIELDS = RECORD_FIELDS_MAX, RECORD_BYTES = RECORD_BYTES_MAX
cdef unsigned char HASHTABLE = WIDE_MAP

cdef enum:
    MANY = 4096  #: maximum fields per reply; larger ones are left to Python
    LIVE = 990  #: from this size on, one request may turn a dict into Buckets


include "embedded_hashes.pxi"


cdef inline bytes text_of(Word *text):
    return PyBytes_FromStringAndSize(text.text, text.size)


cdef inline PyObject *fields_of(Lane lane, Request *request) except? NULL:
    """The container of a hash's fields, for reading. NULL for any other value."""
    if is_embedded(request):
        return lane.keep_alive(PyBytes_FromStringAndSize(value_of(request.entry), request.entry.value_size))
    lane.load(request)
    cdef PyObject *value = request.value
    if type_of(value) != HASH or field_get(value, TIMES) != Py_None:
        return NULL
    return field_get(value, DATA)


# ---- reading

cdef Found find_field(Lane lane, Request *request, Word *field, Word *value) except *:
    """Look for a field of a hash that may not exist. UNKNOWN for any other value."""
    if request.value == NULL:
        return MISSING
    cdef PyObject *data = fields_of(lane, request)
    return UNKNOWN if data == NULL else find_element(data, field, value, True)


cdef inline Found read_field(Lane lane, Request *request, Word *value) except *:
    """``find_field`` for the field that a read names, with the hit or miss counted."""
    if request.value == NULL:
        return MISSING if miss(lane) else UNKNOWN
    cdef Found found = find_field(lane, request, &request.word[2], value)
    if found != UNKNOWN:
        lane.hits += 1
        used(lane, request)
    return found


cdef int hget(Lane lane, Request *request) except -1:
    cdef Word value
    cdef Found found = read_field(lane, request, &value)
    if found == UNKNOWN:
        return FALLBACK
    return add_reply_bulk(lane, value.text, value.size) if found == THERE else add_reply_nil(lane)


cdef int hexists(Lane lane, Request *request) except -1:
    cdef Word value
    cdef Found found = read_field(lane, request, &value)
    return FALLBACK if found == UNKNOWN else add_reply_integer(lane, found == THERE)


cdef int hstrlen(Lane lane, Request *request) except -1:
    cdef Word value
    cdef Found found = read_field(lane, request, &value)
    return FALLBACK if found == UNKNOWN else add_reply_integer(lane, value.size if found == THERE else 0)


cdef int hlen(Lane lane, Request *request) except -1:
    cdef PyObject *data
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    data = fields_of(lane, request)
    if data == NULL:
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, count_of(data) if PyBytes_CheckExact(data) else len(<object>request.value))


cdef int hmget(Lane lane, Request *request) except -1:
    cdef PyObject *data = NULL
    cdef Word value
    cdef Found found
    cdef int i
    cdef size_t before = lane.size
    if request.value == NULL:
        if not miss(lane):
            return FALLBACK
    else:
        data = fields_of(lane, request)
        if data == NULL:
            return FALLBACK
    add_reply_number(lane, c"*", request.count - 2)
    for i in range(2, request.count):
        found = MISSING if data == NULL else find_element(data, &request.word[i], &value, True)
        if found == UNKNOWN:
            lane.size = before
            return FALLBACK
        if found == THERE:
            add_reply_bulk(lane, value.text, value.size)
        else:
            add_reply_nil(lane)
    if data != NULL:
        lane.hits += 1
        used(lane, request)
    return DONE


cdef int add_reply_hash(Lane lane, Request *request, bint keys, bint values) except -1:
    cdef PyObject *data
    cdef Py_ssize_t count
    cdef size_t before = lane.size
    cdef bint both = keys and values
    if request.value == NULL:
        if not miss(lane):
            return FALLBACK
        return add_reply_number(lane, c"%" if both and lane.resp3 else c"*", 0)
    data = fields_of(lane, request)
    if data == NULL or not (PyBytes_CheckExact(data) or PyDict_CheckExact(data) or is_buckets(data)):
        return FALLBACK
    count = count_of(data)
    if count > MANY:
        return FALLBACK
    if both and lane.resp3:
        add_reply_number(lane, c"%", count)
    else:
        add_reply_number(lane, c"*", 2 * count if both else count)
    if not add_reply_elements(lane, data, True, keys, values):
        lane.size = before
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return DONE


cdef int hgetall(Lane lane, Request *request) except -1:
    return add_reply_hash(lane, request, True, True)


cdef int hkeys(Lane lane, Request *request) except -1:
    return add_reply_hash(lane, request, True, False)


cdef int hvals(Lane lane, Request *request) except -1:
    return add_reply_hash(lane, request, False, True)


# ---- writing

cdef PyObject *unpacked_fields(Lane lane, Request *request) except? NULL:
    """``fields_of``, as an object that is not packed."""
    lane.load(request)
    cdef PyObject *data = fields_of(lane, request)
    if data == NULL or not PyBytes_CheckExact(data):
        return data
    (<object>request.value).fields  # unpacks it
    return field_get(request.value, DATA)


cdef PyObject *live_fields(Lane lane, Request *request) except? NULL:
    """The container to add fields to: a dict with room, or Buckets. NULL if Python must handle it."""
    cdef PyObject *data = unpacked_fields(lane, request)
    if data == NULL:
        return NULL
    if PyDict_CheckExact(data):
        return data if PyDict_GET_SIZE(data) < LIVE else NULL
    return data if is_buckets(data) and field_get(request.value, TABLE) == Py_True else NULL


cdef inline int put_field(Lane lane, Request *request, PyObject *data, Word *field, Word *value) except -1:
    """Set a field; whether it is new."""
    cdef int new = put_element(data, field, value)
    if field_get(request.value, TABLE) != Py_True and (
        field.size > lane.hash_longest or value.size > lane.hash_longest or PyDict_GET_SIZE(data) > lane.hash_most
    ):
        field_set(request.value, TABLE, True)
    return new


cdef bint set_field(Lane lane, Request *request, Word value) except -1:
    """Set the field that a request names. False if the plain command has to."""
    cdef Word[2] pair = [request.word[2], value]
    cdef int created
    if request.value == NULL:
        return make_of(lane, request, pair, 2)
    if set_embedded(lane, request, pair, 2, &created, False):
        return True
    cdef PyObject *data = live_fields(lane, request)
    if data != NULL:
        put_field(lane, request, data, &pair[0], &pair[1])
    return data != NULL


cdef bytes pack_pairs(Word *pairs, int count, bint table):
    """A packed map of these words, none of which has 64 KB."""
    cdef Py_ssize_t size = header_size(count // 2, table)
    cdef int i
    for i in range(count):
        size += packed_size(&pairs[i])
    cdef bytes packed = PyBytes_FromStringAndSize(NULL, size)
    cdef char *at = write_header(packed, count // 2, table)
    for i in range(count):
        at = write_word(at, &pairs[i])
    return packed


cdef bint make_of(Lane lane, Request *request, Word *pairs, int count) except -1:
    """Create a hash from these words. False unless they are few and the fields distinct."""
    cdef Py_ssize_t size = 0
    cdef bint table = count > 2 * lane.hash_most
    cdef int i
    if set_embedded(lane, request, pairs, count, &i, True):
        return True
    if count & 1 or count > 2 * AT_ONCE or not distinct(pairs, count, 2):
        return False
    for i in range(count):
        table |= pairs[i].size > lane.hash_longest
        size += pairs[i].size
    made = HashValue.__new__(HashValue)
    if size <= RECORD_BYTES:
        field_set(<PyObject *>made, DATA, pack_pairs(pairs, count, table))
    else:
        field_set(<PyObject *>made, DATA, {text_of(&pairs[i]): text_of(&pairs[i + 1]) for i in range(0, count, 2)})
    field_set(<PyObject *>made, TABLE, table)
    field_set(<PyObject *>made, TIMES, None)
    add_collection(lane, request, made)
    return True


cdef int make(Lane lane, Request *request) except -1:
    cdef int count = request.count - 2
    if not make_of(lane, request, &request.word[2], count):
        return FALLBACK
    lane.changed(request, count // 2)
    return add_reply_integer(lane, count // 2)


cdef int himport_set(Lane lane, Request *request) except -1:
    """HIMPORT SET of a new key, propagated as HSET."""
    cdef Request other = request[0]
    cdef Word[2 * AT_ONCE + 2] rewritten
    cdef int i, count = request.count - 4
    cdef tuple fields = (<object>lane.session).fieldsets.get(request.word[3].text[: request.word[3].size])
    if lane.reports_changes or fields is None or len(fields) != count or count > AT_ONCE:
        return FALLBACK
    rewritten[0] = word(b"HSET", 4)
    rewritten[1] = request.word[2]
    for i in range(count):
        rewritten[2 * i + 2] = word(<bytes>fields[i], len(<bytes>fields[i]))
        rewritten[2 * i + 3] = request.word[i + 4]
    other.key = NULL
    lane.writing = True  # not set automatically for a subcommand
    try:
        if not lane.seek(&other, &rewritten[1]) or other.value != NULL or not make_of(lane, &other, &rewritten[2], 2 * count):
            return FALLBACK
        used(lane, &other)
        lane.add_dirty(count)
        lane.propagate_words(rewritten, 2 * count + 2)
        if lane.accounting != NULL:
            lane.settle(&other)
    finally:
        Py_XDECREF(other.key)
    return add_reply(lane, b"+OK\r\n", 5)


cdef int hset(Lane lane, Request *request) except -1:
    cdef PyObject *data
    cdef int i, created = 0
    cdef bint rests
    if request.value == NULL:
        return make(lane, request)
    if set_embedded(lane, request, &request.word[2], request.count - 2, &created, False):
        lane.changed(request, (request.count - 2) // 2)
        return add_reply_integer(lane, created)
    if request.count & 1 or request.count > 2 * AT_ONCE + 2 or request.count - 2 > 2 * lane.hash_most:
        return FALLBACK
    data = fields_of(lane, request)
    if data == NULL:
        return FALLBACK
    rests = PyBytes_CheckExact(data)
    data = live_fields(lane, request)
    if data == NULL:
        return FALLBACK
    if rests:
        (<object>lane.db).to_pack.append(<object>request.key)  # so that it is packed again
    for i in range(2, request.count, 2):
        created += put_field(lane, request, data, &request.word[i], &request.word[i + 1])
    lane.changed(request, (request.count - 2) // 2)
    return add_reply_integer(lane, created)


cdef int hmset(Lane lane, Request *request) except -1:
    cdef size_t before = lane.size
    if not hset(lane, request):
        return FALLBACK
    lane.size = before
    return add_reply(lane, b"+OK\r\n", 5)


cdef int hsetnx(Lane lane, Request *request) except -1:
    cdef Word value
    cdef Found found = find_field(lane, request, &request.word[2], &value)
    if found == UNKNOWN:
        return FALLBACK
    if found == THERE:
        used(lane, request)
        return add_reply_integer(lane, 0)
    if not set_field(lane, request, request.word[3]):
        return FALLBACK
    lane.changed(request, 1)
    return add_reply_integer(lane, 1)


cdef int hincrby(Lane lane, Request *request) except -1:
    cdef Word value
    cdef Found found
    cdef long long by, number = 0
    cdef char[24] text
    if not integer(&request.word[3], &by):
        return FALLBACK
    found = find_field(lane, request, &request.word[2], &value)
    if found == UNKNOWN or (found == THERE and not integer(&value, &number)):
        return FALLBACK
    number += by  # both have at most 18 digits
    if number < 0:
        text[0] = c"-"
        value = word(text, digits(text + 1, -number) - text)
    else:
        value = word(text, digits(text, number) - text)
    if not set_field(lane, request, value):
        return FALLBACK
    lane.changed(request, 1)
    return add_reply_integer(lane, number)


cdef int hincrbyfloat(Lane lane, Request *request) except -1:
    """Propagated as HSET of the sum."""
    cdef Word[4] rewritten
    cdef Word value
    cdef Found found = find_field(lane, request, &request.word[2], &value)
    if found == UNKNOWN:
        return FALLBACK
    cdef bytes total = sum_of(text_of(&value) if found == THERE else b"0", text_of(&request.word[3]))
    if total is None or not set_field(lane, request, word(total, len(total))):
        return FALLBACK
    used(lane, request)
    lane.add_dirty(1)
    rewritten[0], rewritten[1] = word(b"HSET", 4), request.word[1]
    rewritten[2], rewritten[3] = request.word[2], word(total, len(total))
    lane.propagate_words(rewritten, 4)
    return add_reply_bulk(lane, total, len(total))


cdef int hdel(Lane lane, Request *request) except -1:
    cdef Word value
    cdef Found found
    cdef int i, deleted = 0
    cdef bint emptied = False
    if request.value == NULL:
        return add_reply_integer(lane, 0)
    for i in range(2, request.count):
        found = find_field(lane, request, &request.word[i], &value)
        if found == UNKNOWN:  # for the first field or for none
            return FALLBACK
        if found == MISSING:
            continue
        deleted += 1
        emptied = count_of(fields_of(lane, request)) == 1
        if emptied:
            break
        if not delete_embedded(lane, request, &request.word[i]):
            take_element(unpacked_fields(lane, request), as_text(&request.word[i]))
    if deleted:
        lane.changed(request, deleted)
    else:
        used(lane, request)
    if emptied:
        lane.remove(request)
    return add_reply_integer(lane, deleted)


cdef int hrandfield(Lane lane, Request *request) except -1:
    cdef PyObject *data
    if request.value == NULL or request.count > 3:
        return FALLBACK
    data = fields_of(lane, request)
    if data == NULL or not add_reply_random(lane, data, &request.word[2] if request.count == 3 else NULL):
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return DONE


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
