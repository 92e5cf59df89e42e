"""Handlers for keys of any type, and their expiry."""

from functools import partial

from cpython.object cimport PyObject
from libc.limits cimport LLONG_MAX
from libc.string cimport memchr

from ....keyspace.database import Database
from ....keyspace.slot_tables import NO_SLOTS
from ....keyspace.table.compact cimport (
    AS_OBJECT, CELL_EXPIRES, Bucket, Entry, KeyTable, entry_of, expiry_of, key_of, key_size_of, object_of,
    prefetch_bucket,
)
from ....persist.rdb.payload import SHORT_STRING, dump_short_string
from ....state.session import Session
from ....values import packs
from ....values.fields cimport (
    BoolField, BytearrayField, DictField, bool_field, bytearray_field, dict_field, field_bool, field_bytearray,
    field_dict_size,
)
from ....values.stored import type_name
from ...cluster.migration.restore_asking import ordinary_value
from ..core cimport FastPath
from ..keyspace cimport KEYS_MAX, is_reported, record_access, record_lookup, table_at
from .many_keys cimport drop_keys, make_keys, seek_keys
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_number
from ..requests cimport Request, Word, clear_requests, is_word, new_request, parse_integer, word, write_digits
from .streams.entries cimport insert_header

cdef Py_ssize_t FOOTER = 10  #: The bytes of the version and the checksum in a DUMP payload.
cdef long long LATEST_EXPIRY = LLONG_MAX // 4
cdef BytearrayField OCCUPIED = bytearray_field(Database, b"_occupied", b"bytearray")
cdef bytearray UNALLOCATED = NO_SLOTS
cdef DictField HIDDEN = dict_field(Database, b"hidden", b"dict[int, None]")
cdef BoolField RESTRICTED = bool_field(Session, b"restricted", b"bool")
cdef dict TYPES = {
    packs.LIST: b"+list\r\n",
    packs.ZSET: b"+zset\r\n",
    **dict.fromkeys((packs.SET, packs.INTSET, packs.TIMED_SET), b"+set\r\n"),
    **dict.fromkeys((packs.HASH, packs.RECORD, packs.TIMED_HASH), b"+hash\r\n"),
}
#: For the name of a type, a bit for each kind of embedded value that has this type.
cdef dict EMBEDDED_KINDS = {b"string": (1 << <int>AS_OBJECT) - 1}
for kind, reply in TYPES.items():
    EMBEDDED_KINDS[reply.strip(b"+\r\n")] = EMBEDDED_KINDS.get(reply.strip(b"+\r\n"), 0) | 1 << kind

cdef enum:
    SLOTS = 16384
    SCAN_COUNT_MOST = 4096  #: The largest COUNT of a SCAN that is handled here.
    SCAN_SLOTS_MOST = 4096  #: The most slots that one SCAN visits.


cdef inline int count_lookup(FastPath fast_path, Request *request) except -1:
    """Count a lookup without updating the key's access time."""
    if request.value != NULL:
        fast_path.hits += 1
    elif fast_path.reports_details:
        return FALLBACK  # The miss may need a keyspace event.
    else:
        fast_path.misses += 1
    return DONE


cdef int count_existing(FastPath fast_path, Request *request, bint touches) except -1:
    cdef Request[KEYS_MAX] few
    cdef int i, found = 0, count = request.count - 1
    cdef Request *keys = make_keys(request, few, count)
    try:
        if not seek_keys(fast_path, keys, 1, count):
            return FALLBACK
        for i in range(count):
            found += keys[i].value != NULL
        if found < count and fast_path.reports_details:
            return FALLBACK  # A miss may need a keyspace event.
        for i in range(count if touches else 0):
            if keys[i].value != NULL:
                record_access(fast_path, &keys[i])
    finally:
        drop_keys(keys, count)
    fast_path.hits += found
    fast_path.misses += count - found
    return add_reply_integer(fast_path, found)


cdef int exists(FastPath fast_path, Request *request) except -1:
    if request.count != 2:
        return count_existing(fast_path, request, False)
    return count_lookup(fast_path, request) and add_reply_integer(fast_path, request.value != NULL)


cdef int touch(FastPath fast_path, Request *request) except -1:
    return count_existing(fast_path, request, True)


cdef int type_(FastPath fast_path, Request *request) except -1:
    if not count_lookup(fast_path, request):
        return FALLBACK
    if request.value == NULL:
        return add_reply(fast_path, b"+none\r\n", 7)
    if request.entry.kind < AS_OBJECT:
        return add_reply(fast_path, b"+string\r\n", 9)
    cdef bytes text = TYPES.get(request.entry.kind) or b"+%b\r\n" % type_name(<object>request.value).encode()
    return add_reply(fast_path, text, len(text))


cdef int pttl(FastPath fast_path, Request *request) except -1:
    if not fast_path.now or not count_lookup(fast_path, request):
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, -2)
    return add_reply_integer(fast_path, fast_path.read_expiry(request) - fast_path.now if request.has_expiry else -1)


cdef int ttl(FastPath fast_path, Request *request) except -1:
    if not fast_path.now or not count_lookup(fast_path, request):
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, -2)
    return add_reply_integer(
        fast_path, (fast_path.read_expiry(request) - fast_path.now + 500) // 1000 if request.has_expiry else -1
    )


cdef int pexpiretime(FastPath fast_path, Request *request) except -1:
    if not count_lookup(fast_path, request):
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, -2)
    return add_reply_integer(fast_path, fast_path.read_expiry(request) if request.has_expiry else -1)


cdef int delete_many(FastPath fast_path, Request *request) except -1:
    cdef Request[KEYS_MAX] few
    cdef int i, deleted = 0, count = request.count - 1
    if is_reported(fast_path, request):
        return FALLBACK
    cdef Request *keys = make_keys(request, few, count)
    try:
        if not seek_keys(fast_path, keys, 1, count):
            return FALLBACK
        for i in range(count):
            fast_path.locate(&keys[i])  # The same key may be given twice.
            if keys[i].value != NULL:
                fast_path.remove(&keys[i])
                deleted += 1
    finally:
        drop_keys(keys, count)
    if deleted:
        fast_path.add_dirty(deleted)
        fast_path.propagate(request.start, request.end - request.start)
    return add_reply_integer(fast_path, deleted)


cdef int delete(FastPath fast_path, Request *request) except -1:
    """Handle DEL and UNLINK."""
    if request.count != 2:
        return delete_many(fast_path, request)
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    fast_path.remove(request)
    fast_path.add_dirty(1)
    fast_path.propagate(request.start, request.end - request.start)
    return add_reply_integer(fast_path, 1)


cdef int expire_in(FastPath fast_path, Request *request, long long unit) except -1:
    cdef long long number
    cdef char[24] moment
    cdef Word[3] rewritten
    if request.count != 3 or not fast_path.now or not parse_integer(&request.word[2], &number):
        return FALLBACK
    if number <= 0 or number > LATEST_EXPIRY // unit:
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    number = fast_path.now + number * unit
    record_access(fast_path, request)
    fast_path.expire_at(request, number)
    fast_path.add_dirty(1)
    rewritten[0] = word(b"PEXPIREAT", 9)
    rewritten[1] = request.word[1]
    rewritten[2] = word(moment, write_digits(moment, number) - moment)
    fast_path.propagate_words(rewritten, 3)
    return add_reply_integer(fast_path, 1)


cdef int expire(FastPath fast_path, Request *request) except -1:
    return expire_in(fast_path, request, 1000)


cdef int pexpire(FastPath fast_path, Request *request) except -1:
    return expire_in(fast_path, request, 1)


cdef int pexpireat(FastPath fast_path, Request *request) except -1:
    """Handle PEXPIREAT without options. The other EXPIRE commands are propagated as this one."""
    cdef long long at
    cdef Word[3] rewritten
    if request.count != 3 or not parse_integer(&request.word[2], &at) or not fast_path.now < at <= LATEST_EXPIRY:
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    record_access(fast_path, request)
    fast_path.expire_at(request, at)
    fast_path.add_dirty(1)
    rewritten[0], rewritten[1], rewritten[2] = word(b"PEXPIREAT", 9), request.word[1], request.word[2]
    fast_path.propagate_words(rewritten, 3)
    return add_reply_integer(fast_path, 1)


cdef int persist(FastPath fast_path, Request *request) except -1:
    if not request.has_expiry:
        if request.value != NULL:
            record_lookup(fast_path, request)
        return add_reply_integer(fast_path, 0)
    record_access(fast_path, request)
    fast_path.persist(request)
    fast_path.add_dirty(1)
    fast_path.propagate(request.start, request.end - request.start)
    return add_reply_integer(fast_path, 1)


cdef object decode_payload(FastPath fast_path, bytes payload):
    """Decode a DUMP payload. A short string is cut out directly, if dumping it gives the same payload."""
    if len(payload) > FOOTER + 1 and payload[0] == 0 and payload[1] <= 0x40:
        text = payload[2 if payload[1] < 0x40 else 3 : len(payload) - FOOTER]
        if len(text) < SHORT_STRING and dump_short_string(text) == payload:
            return text
    return fast_path.restore(payload)


cdef int restore_asking(FastPath fast_path, Request *request) except -1:
    """Handle RESTORE-ASKING key 0 payload [REPLACE], for a new key."""
    cdef long long ttl
    if request.value != NULL or not parse_integer(&request.word[2], &ttl) or ttl:
        return FALLBACK
    if request.count > 5 or (request.count == 5 and not is_word(&request.word[4], b"REPLACE", 7)):
        return FALLBACK
    value = decode_payload(fast_path, request.word[3].text[: request.word[3].size])
    if value is None:
        return FALLBACK
    fast_path.put(request, value)
    fast_path.record_write(request, 1)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef bint has_no_expired_key(FastPath fast_path, Bucket *bucket) noexcept:
    """Whether no key of a bucket has expired."""
    cdef Py_ssize_t place
    for place in range(bucket.capacity if bucket.soonest < fast_path.now else 0):
        if bucket.cells[place] & CELL_EXPIRES and expiry_of(entry_of(bucket.cells[place]))[0] < fast_path.now:
            return False
    return True


cdef inline bint hides_keys(FastPath fast_path) except -1:
    return field_bool(fast_path.session, RESTRICTED) and not (<object>fast_path.session).sees_every_key


cdef int add_reply_keys_of_type(FastPath fast_path, Bucket **buckets, int count, bytes name) except -1:
    """Reply with the keys of these buckets whose type has this name, which is ASCII in lower case."""
    cdef size_t before = fast_path.size
    cdef unsigned int kinds = EMBEDDED_KINDS.get(name, 0)
    cdef str text = name.decode()
    cdef Entry *entry
    cdef Py_ssize_t place, found = 0
    cdef int i
    for i in range(count):
        for place in range(buckets[i].capacity):
            entry = entry_of(buckets[i].cells[place])
            if entry == NULL:
                continue
            if kinds >> entry.kind & 1 or (
                entry.kind == AS_OBJECT and type_name(<object>object_of(entry)).lower() == text
            ):
                add_reply_bulk(fast_path, key_of(entry), key_size_of(entry))
                found += 1
    return insert_header(fast_path, before, c"*", found)


cdef int scan(FastPath fast_path, Request *request) except -1:
    """Handle SCAN of whole slots, without MATCH."""
    cdef bytes wanted_type = None
    cdef bytearray flags = field_bytearray(fast_path.db, OCCUPIED)
    if flags is UNALLOCATED:
        flags = (<object>fast_path.db).occupied
    cdef char *occupied = flags
    cdef Bucket *buckets[SCAN_SLOTS_MOST]
    cdef int i, passed = 0
    cdef long long slot, wanted = 10
    cdef Py_ssize_t place, met = 0
    cdef char *next_one
    cdef KeyTable table
    cdef Entry *entry
    cdef char[24] cursor
    if fast_path.routing or field_dict_size(fast_path.db, HIDDEN) or hides_keys(fast_path):
        return FALLBACK
    if request.count & 1:
        return FALLBACK
    for i in range(2, request.count, 2):
        if is_word(&request.word[i], b"TYPE", 4):
            wanted_type = request.word[i + 1].text[: request.word[i + 1].size].lower()
            if not wanted_type.isascii():
                return FALLBACK
        elif not (
            is_word(&request.word[i], b"COUNT", 5)
            and parse_integer(&request.word[i + 1], &wanted)
            and 0 < wanted <= SCAN_COUNT_MOST
        ):
            return FALLBACK
    if not parse_integer(&request.word[1], &slot) or not 0 <= slot < SLOTS:
        return FALLBACK
    while met < wanted and passed < SCAN_SLOTS_MOST:
        next_one = <char *>memchr(occupied + slot, 1, SLOTS - slot)
        if next_one == NULL:
            slot = 0
            break
        slot = next_one - occupied
        table = <KeyTable>table_at(fast_path.values, slot)
        if table.bucket_count > 1 or not has_no_expired_key(fast_path, table.buckets):
            return FALLBACK
        met += table.count
        buckets[passed] = table.buckets
        prefetch_bucket(table.buckets, 0)
        passed += 1
        slot += 1
        if slot == SLOTS:
            slot = 0
            break
    add_reply(fast_path, b"*2\r\n", 4)
    add_reply_bulk(fast_path, cursor, write_digits(cursor, slot) - cursor)
    if wanted_type is not None:
        return add_reply_keys_of_type(fast_path, buckets, passed, wanted_type)
    add_reply_number(fast_path, c"*", met)
    for i in range(passed):
        for place in range(buckets[i].capacity):
            entry = entry_of(buckets[i].cells[place])
            if entry != NULL:
                add_reply_bulk(fast_path, key_of(entry), key_size_of(entry))
    return DONE


cdef int randomkey(FastPath fast_path, Request *request) except -1:
    """Handle RANDOMKEY, drawing as ``Database.choose`` does. If the key has expired, the Python command draws again."""
    cdef Request drawn = new_request()
    cdef KeyTable table
    cdef int attempt
    live = (<object>fast_path.db).live
    if fast_path.routing or not live or field_dict_size(fast_path.db, HIDDEN) or hides_keys(fast_path):
        return FALLBACK
    rng = fast_path.engine.rng
    random = rng.random
    for attempt in range(64):
        drawn.slot = live[<Py_ssize_t>(<double>random() * len(live))]
        table = <KeyTable>table_at(fast_path.values, drawn.slot)
        if <double>random() * fast_path.filled < table.count:
            break
    cdef bytes key = table.sample(rng, 1, False)[0]
    drawn.key = <PyObject *>key
    return fast_path.locate(&drawn) and add_reply_bulk(fast_path, key, len(key))


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("exists", exists)
    fast_path.add_entry_handler("touch", touch)
    fast_path.add_entry_handler("type", type_)
    fast_path.add_entry_handler("ttl", ttl)
    fast_path.add_entry_handler("pttl", pttl)
    fast_path.add_entry_handler("pexpiretime", pexpiretime)
    fast_path.add_entry_handler("del", delete)
    fast_path.add_entry_handler("unlink", delete)
    fast_path.add_entry_handler("expire", expire)
    fast_path.add_entry_handler("pexpire", pexpire)
    fast_path.add_entry_handler("pexpireat", pexpireat)
    fast_path.add_entry_handler("persist", persist)
    fast_path.add_entry_handler("restore-asking", restore_asking)
    fast_path.restore = partial(ordinary_value, fast_path.engine.config)
    fast_path.add_entry_handler("scan", scan)
    fast_path.add_handler("randomkey", randomkey)
