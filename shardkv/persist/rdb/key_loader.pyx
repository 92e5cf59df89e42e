"""Compiled loading of keys from RDB bytes directly into a database.

``load_keys`` loads complete, valid keys of common types and stops before any other. ``reader``, which reads all keys in
a pure Python build, handles that one and makes all decisions about errors. No length is trusted.
"""

import sys

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.object cimport PyObject, PyTypeObject
from libc.stdint cimport int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy

from ...keyspace.hash_slots cimport slot_of
from ...keyspace.table.compact cimport Entry, Key, KeyTable, store_bytes, store_value
from ...values.fields cimport (
    DictField, IntField, ListField, ObjectField, OptionalIntField, TupleField, dict_field, field_set, field_set_dict,
    field_set_int, field_set_list, field_set_optional_int, field_set_tuple, int_field, list_field, object_field,
    optional_int_field, tuple_field,
)
from ...values.hashes import RECORD_BYTES_MAX, RECORD_FIELDS_MAX
from ...values.listpack import Listpack
from ...values.pack_format cimport *
from ...values.pack_kernels cimport is_valid
from ...values.packs import LONGEST_MAX, ROWS_MAX
from ...values.quicklist import node_limits
from ...values.streams.nodes import Node
from ...values.streams import StreamValue

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

cdef extern from "Python.h":
    ctypedef struct PyBytesObject:
        Py_hash_t ob_shash
    object PyType_GenericAlloc(PyTypeObject *, Py_ssize_t)
    int PyByteArray_Resize(object, Py_ssize_t) except -1

cdef PyTypeObject *STREAM = <PyTypeObject *>StreamValue
cdef PyTypeObject *NODE = <PyTypeObject *>Node
cdef PyTypeObject *LISTPACK = <PyTypeObject *>Listpack

cdef ListField STREAM_NODES = list_field(StreamValue, b"nodes", b"list[Node]")
cdef DictField STREAM_GROUPS = dict_field(StreamValue, b"groups", b"dict[bytes, Group]")
cdef ObjectField STREAM_PRODUCERS = object_field(StreamValue, b"producers", b"Producers | None")
cdef IntField STREAM_HELD = int_field(StreamValue, b"_held", b"int")
cdef OptionalIntField STREAM_TOP = optional_int_field(StreamValue, b"_top", b"int | None")
cdef OptionalIntField STREAM_RADIX = optional_int_field(StreamValue, b"_radix", b"int | None")
cdef IntField STREAM_LENGTH = int_field(StreamValue, b"length", b"int")
cdef IntField STREAM_LAST = int_field(StreamValue, b"last_id", b"int")
cdef IntField STREAM_FIRST = int_field(StreamValue, b"first_id", b"int")
cdef IntField STREAM_GONE = int_field(StreamValue, b"max_deleted_id", b"int")
cdef IntField STREAM_ADDED = int_field(StreamValue, b"entries_added", b"int")
cdef IntField NODE_FIRST = int_field(Node, b"first", b"int")
cdef IntField NODE_LAST = int_field(Node, b"last", b"int")
cdef TupleField NODE_FIELDS = tuple_field(Node, b"fields", b"tuple[bytes, ...]")
cdef IntField NODE_COUNT = int_field(Node, b"count", b"int")
cdef IntField NODE_GONE = int_field(Node, b"deleted", b"int")
cdef ObjectField NODE_DATA = object_field(Node, b"data", b"bytes | Buffer")
cdef IntField NODE_SIZE = int_field(Node, b"size", b"int")

cdef long RECORD_FIELDS = RECORD_FIELDS_MAX, RECORD_BYTES = RECORD_BYTES_MAX

include "primitives.pxi"
include "checksum.pxi"

cdef enum:
    #: A listpack of this many elements or more does not store its count.
    UNCOUNTED = 0xFFFF
    #: Only smaller nodes of streams are kept undecoded.
    KEPT_BYTES = 16386
    #: Bytes of a compact encoding that is decompressed or assembled here; Python reads larger ones.
    DRAFT_MAX = 72 * 1024

# ---- small collections

cdef bint read_packed(Source *source, Limits *limits, Form *form, uint8_t *draft) except -1:
    """Read a string that is a compact encoding."""
    cdef Text text
    if not read_text(source, &text) or text.at == NULL or (form.kind == AS_LIST and text.size > limits.list_bytes):
        return False
    form.start = draft if text.packed else <uint8_t *>text.at
    if text.packed and (text.size > DRAFT_MAX or not expand(text.at, text.packed, draft, text.size)):
        return False
    return is_valid(form.kind, form.start, text.size, limits.most[form.kind], limits.longest[form.kind])


cdef bint read_strings(Source *source, Limits *limits, Form *form, uint8_t *draft) except -1:
    """Read the strings of a set or a hash into a listpack, as their ``loaded`` does."""
    cdef uint8_t *at = pack_first(draft)
    cdef Py_ssize_t rows, total = EMPTY_PACK
    cdef Encoded encoded
    cdef Text text
    cdef bytes string
    if not read_length(source, &rows) or rows > max(limits.most[form.kind], RECORD_FIELDS):
        return False
    for _ in range(rows * width_of(form.kind)):
        if not read_text(source, &text) or text.size > DRAFT_MAX - (at - draft) - DIGITS_MAX:
            return False
        if text.at == NULL or text.packed:
            string = bytes_of(&text)
            if string is None:
                return False
            text.at, text.size = string, len(string)
        encode_element(&encoded, <const char *>text.at, text.size)
        at = write_element(at, &encoded)
        total += text.size
    at[0] = PACK_END
    write_header(draft, at + 1 - draft, rows * width_of(form.kind))
    form.start = draft
    if is_valid(form.kind, draft, pack_size(draft), limits.most[form.kind], limits.longest[form.kind]):
        return form.kind == AS_HASH or holds_text(pack_first(draft))  # otherwise it may be an intset
    if form.kind != AS_HASH or total > RECORD_BYTES:
        return False
    form.kind = AS_RECORD
    return is_valid(AS_RECORD, draft, pack_size(draft), RECORD_FIELDS, RECORD_BYTES)


cdef bint read_small(int kind, Source *source, Limits *limits, Form *form, uint8_t *draft) except -1:
    """Read a value of an RDB type in its compact encoding. False leaves it to Python."""
    if kind == TYPE_SET or kind == TYPE_HASH:
        form.kind = AS_SET if kind == TYPE_SET else AS_HASH
        return read_strings(source, limits, form, draft)
    if kind == TYPE_QUICKLIST_2 and source.end - source.at >= 2 and source.at[0] == 1 and source.at[1] == NODE_PACKED:
        source.at += 2
        form.kind = AS_LIST
    elif kind == TYPE_INTSET or kind == TYPE_SET_LISTPACK:
        form.kind = AS_INTSET if kind == TYPE_INTSET else AS_SET
    elif kind == TYPE_HASH_LISTPACK or kind == TYPE_ZSET_LISTPACK:
        form.kind = AS_HASH if kind == TYPE_HASH_LISTPACK else AS_ZSET
    else:
        return False
    return read_packed(source, limits, form, draft)


cdef int set_limits(Limits *limits, config) except -1:
    cdef int kind
    for kind, name in (AS_SET, "set"), (AS_ZSET, "zset"), (AS_HASH, "hash"):
        limits.most[kind] = min(getattr(config, f"{name}_max_listpack_entries"), ROWS_MAX)
        limits.longest[kind] = min(getattr(config, f"{name}_max_listpack_value"), LONGEST_MAX)
    limits.list_bytes, limits.most[<int>AS_LIST] = node_limits(config.list_max_listpack_size)
    limits.most[<int>AS_INTSET] = config.set_max_intset_entries
    limits.longest[<int>AS_LIST] = limits.longest[<int>AS_INTSET] = 0
    return 0


# ---- the payload of RESTORE

cdef bytes PAYLOAD_DRAFT = PyBytes_FromStringAndSize(NULL, DRAFT_MAX)


cdef object read_payload(const uint8_t *payload, Py_ssize_t size, Limits *limits, Form *form):
    """The string in a payload with a checksum, or True for a collection in ``form``, which lasts until the next call.
    None leaves it to Python. ``write_payload`` can write each of these values. The caller checks the version."""
    cdef Source source = Source(payload + 1, payload + size - FOOTER)
    cdef uint64_t checksum
    cdef Text text
    form.start = NULL
    if not FOOTER < size <= PAYLOAD_VALUE_MAX:
        return None
    memcpy(&checksum, payload + size - 8, 8)
    if not checksum or checksum != checksum_of(payload, size - 8):
        return None
    if payload[0] == TYPE_STRING:
        if read_text(&source, &text) and source.at == source.end and text.size <= PAYLOAD_VALUE_MAX:
            return bytes_of(&text)
    elif read_small(payload[0], &source, limits, form, <uint8_t *>PyBytes_AS_STRING(PAYLOAD_DRAFT)):
        if source.at == source.end and small_size(form.kind, form.start) <= PAYLOAD_VALUE_MAX:
            return True
    return None


# ---- streams: each function gives a new value, or None for Python to read it

cdef object listpack_of(Text *text, Py_ssize_t most, Py_ssize_t *count):
    """A Listpack as ``keep`` makes it."""
    cdef object made
    cdef uint8_t *out
    cdef uint32_t total
    if text.at == NULL or not PACK_HEADER < text.size < KEPT_BYTES:
        return None
    made = PyType_GenericAlloc(LISTPACK, text.size)
    (<PyBytesObject *>made).ob_shash = -1
    out = <uint8_t *>PyBytes_AS_STRING(made)
    if not text.packed:
        memcpy(out, text.at, text.size)
    elif not expand(text.at, text.packed, out, text.size):
        return None
    memcpy(&total, out, 4)
    count[0] = out[4] | out[5] << 8
    if out[text.size - 1] != 0xFF or total != text.size or not 0 < count[0] <= most:
        return None
    return made


cdef int counter_at(const uint8_t *at, int *number) noexcept:
    """Read a short integer from a listpack. Returns the entry's size including its back length, or 0 for another
    encoding."""
    if at[0] < 0x80:
        number[0] = at[0]
        return 2
    if 0xC0 <= at[0] < 0xD0:
        number[0] = (at[0] & 15) << 8 | at[1]
        return 3
    if at[0] == 0xF1 and at[2] < 0x80:
        number[0] = at[2] << 8 | at[1]
        return 4
    return 0


cdef struct Id:
    uint64_t milliseconds
    uint64_t sequence


cdef bint read_id(Source *source, Id *id) noexcept:
    cdef Py_ssize_t milliseconds, sequence
    if not read_length(source, &milliseconds) or not read_length(source, &sequence):
        return False
    id.milliseconds, id.sequence = milliseconds, sequence
    return True


cdef bint is_above(Id *id, Id *other) noexcept:
    if id.milliseconds != other.milliseconds:
        return id.milliseconds > other.milliseconds
    return id.sequence > other.sequence


cdef object number_of(Id *id):
    """An id as streams hold it: one integer."""
    cdef object high = id.milliseconds
    return high << 64 | id.sequence


cdef object read_stream(Source *source):
    """A stream without groups, whose nodes stay as they are."""
    cdef Text text
    cdef Id last, first, id
    cdef Py_ssize_t nodes, length, added, groups, count = 0, entries = 0, held = 0
    cdef int present = 0, gone = 0, size, place
    cdef const uint8_t *pack_at
    cdef list found = []
    cdef object pack, node = None, before, number, made
    cdef Source ahead = source[0]
    cdef Extent extent
    if not skim(TYPE_STREAM_2, &ahead, &extent) or not read_length(source, &nodes) or not nodes:
        return None
    for _ in range(nodes):
        if not read_text(source, &text) or text.at == NULL or text.packed or text.size != 16:
            return None
        id.milliseconds = id.sequence = 0
        for place in range(8):
            id.milliseconds = id.milliseconds << 8 | text.at[place]
            id.sequence = id.sequence << 8 | text.at[8 + place]
        if found and not is_above(&id, &last):
            return None
        last = id
        if not read_text(source, &text):
            return None
        pack = listpack_of(&text, UNCOUNTED - 1, &count)
        if pack is None or text.size <= PACK_HEADER + 4 + 9:
            return None
        pack_at = <const uint8_t *>PyBytes_AS_STRING(pack) + PACK_HEADER
        size = counter_at(pack_at, &present)
        if not size or not counter_at(pack_at + size, &gone):
            return None
        number = number_of(&id)
        before, node = node, PyType_GenericAlloc(NODE, 0)
        field_set_int(<PyObject *>node, NODE_FIRST, number)
        field_set_int(<PyObject *>node, NODE_LAST, number)
        field_set_tuple(<PyObject *>node, NODE_FIELDS, ())
        field_set_int(<PyObject *>node, NODE_COUNT, present)
        field_set_int(<PyObject *>node, NODE_GONE, gone)
        field_set(<PyObject *>node, NODE_DATA, pack)
        field_set_int(<PyObject *>node, NODE_SIZE, text.size)
        if before is not None:
            field_set_int(<PyObject *>before, NODE_LAST, number - 1)  # at most
        found.append(node)
        entries += present
        held += text.size
    if not read_length(source, &length) or length != entries or not read_id(source, &id) or is_above(&last, &id):
        return None
    last = id
    if not read_id(source, &first) or not read_id(source, &id):
        return None
    if not read_length(source, &added) or not read_length(source, &groups) or groups:
        return None
    number = number_of(&last)
    field_set_int(<PyObject *>node, NODE_LAST, number)  # at most
    made = PyType_GenericAlloc(STREAM, 0)
    field_set_list(<PyObject *>made, STREAM_NODES, found)
    field_set_dict(<PyObject *>made, STREAM_GROUPS, {})
    field_set(<PyObject *>made, STREAM_PRODUCERS, None)
    field_set_int(<PyObject *>made, STREAM_HELD, held)
    field_set_optional_int(<PyObject *>made, STREAM_TOP, None if entries else 0)
    field_set_optional_int(<PyObject *>made, STREAM_RADIX, None)
    field_set_int(<PyObject *>made, STREAM_LENGTH, entries)
    field_set_int(<PyObject *>made, STREAM_LAST, number)
    field_set_int(<PyObject *>made, STREAM_FIRST, number_of(&first))
    field_set_int(<PyObject *>made, STREAM_GONE, number_of(&id))
    field_set_int(<PyObject *>made, STREAM_ADDED, added)
    return made


# ---- keys

def load_keys(
    bytes data not None, Py_ssize_t start, database, config, int64_t expired_before, int64_t stamp, mark, bint kept
):
    """Load keys from a position in ``data``. Returns the position after the last, and their number.

    Keys that expire before ``expired_before`` are not loaded here. Each key gets ``stamp``, and then
    ``mark(database, key, idle, frequency)`` receives any LRU/LFU data. ``kept``: a checksum covers the file, so streams
    stay undecoded.
    """
    assert 0 <= start <= len(data)
    cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
    cdef Source source = Source(text + start, text + len(data))
    cdef const uint8_t *done = source.at
    cdef Limits limits
    cdef Text name, word
    cdef object values = database.values, key, value, idle, frequency
    database.allocate_maps()
    cdef bytearray volatile_slots = database.volatile
    cdef Py_ssize_t usual = database.filled
    cdef Py_ssize_t keys = 0, accounted = 0, expiring = 0, before, after, seconds = 0
    cdef KeyTable table
    cdef int64_t time = 0
    cdef bint timed
    cdef int kind, slot
    cdef int64_t *expiry
    cdef Entry *entry
    cdef Form form
    cdef bytes draft = PyBytes_FromStringAndSize(NULL, DRAFT_MAX)
    set_limits(&limits, config)
    while source.at < source.end:
        timed = False
        idle = frequency = None
        kind = source.at[0]
        while kind == EXPIRE_MS or kind == IDLE or kind == FREQ:
            source.at += 1
            if kind == EXPIRE_MS:
                if source.end - source.at < 8:
                    break
                memcpy(&time, source.at, 8)
                source.at += 8
                timed = True
            elif kind == IDLE:
                if not read_length(&source, &seconds):
                    break
                idle = seconds
            elif source.at < source.end:
                frequency = source.at[0]
                source.at += 1
            if source.at == source.end:
                break
            kind = source.at[0]
        if kind > TYPE_STREAM_3 or source.at == source.end or (timed and time < expired_before):
            break
        source.at += 1
        if not read_text(&source, &name):
            break
        form.start = NULL
        if kind == TYPE_STRING:
            value = bytes_of(&word) if read_text(&source, &word) else None
        elif kind == TYPE_STREAM_2 or kind == TYPE_STREAM_3:
            value = read_stream(&source) if kept else None
        else:
            value = read_small(kind, &source, &limits, &form, <uint8_t *>PyBytes_AS_STRING(draft)) or None
        if value is None:
            break
        key = bytes_of(&name)
        if key is None:
            break
        slot = slot_of(PyBytes_AS_STRING(key), len(key))
        table = values[slot]
        before = table.count
        expiring -= table.expiring
        expiry = &time if timed else NULL
        if form.start == NULL:
            entry = store_value(table, Key(PyBytes_AS_STRING(key), len(key)), value, expiry)
        else:
            entry = store_bytes(table, Key(PyBytes_AS_STRING(key), len(key)), form.kind, form.start, small_size(form.kind, form.start), expiry)
        entry.stamp = stamp
        expiring += table.expiring
        volatile_slots[slot] |= timed
        after = table.count
        if before == after:
            break  # a duplicate key, which the loader must report
        keys += 1
        if before and after <= usual:
            accounted += 1
        else:
            database.grown(slot, after)
            usual = database.filled
        if idle is not None or frequency is not None:
            mark(database, key, idle, frequency)
        done = source.at
    database.size += accounted
    database.expiring += expiring
    database.trim_maps()
    database.settle()
    return done - text, keys


cdef bint is_sound(Text *text, uint8_t *draft) except -1:
    """Whether ``bytes_of`` would succeed."""
    if text.packed and text.size > DRAFT_MAX:
        return bytes_of(text) is not None
    return not text.packed or expand(text.at, text.packed, draft, text.size)


def check_keys(bytes data not None, Py_ssize_t start, config, bint kept):
    """Pass over the keys that ``load_keys`` would load, and store nothing. Returns the position after the last."""
    assert 0 <= start <= len(data)
    cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
    cdef Source source = Source(text + start, text + len(data))
    cdef const uint8_t *done = source.at
    cdef bytes buffer = PyBytes_FromStringAndSize(NULL, DRAFT_MAX)
    cdef uint8_t *draft = <uint8_t *>PyBytes_AS_STRING(buffer)
    cdef Limits limits
    cdef Text word
    cdef Form form
    cdef Py_ssize_t seconds
    cdef int kind
    cdef bint valid = True
    set_limits(&limits, config)
    while valid and source.end - source.at > 9:
        kind = source.at[0]
        source.at += 1
        if kind == EXPIRE_MS or kind == FREQ:
            source.at += 8 if kind == EXPIRE_MS else 1
            continue
        if kind == IDLE:
            valid = read_length(&source, &seconds)
            continue
        if kind > TYPE_STREAM_3 or not read_text(&source, &word) or not is_sound(&word, draft):
            break
        if kind == TYPE_STRING:
            valid = read_text(&source, &word) and is_sound(&word, draft)
        elif kind == TYPE_STREAM_2 or kind == TYPE_STREAM_3:
            valid = kept and read_stream(&source) is not None
        else:
            valid = read_small(kind, &source, &limits, &form, draft)
        if valid:
            done = source.at
    return done - text


# ---- batches of a slot migration

cdef Py_ssize_t FEW_ROWS = 32


cdef int append(bytearray out, const void *text, Py_ssize_t size) except -1:
    cdef Py_ssize_t before = len(out)
    PyByteArray_Resize(out, before + size)
    memcpy(PyByteArray_AS_STRING(out) + before, text, size)
    return 0


cdef inline int append_bytes(bytearray out, bytes text) except -1:
    return append(out, <char *>text, len(text))


cdef int begin_word(bytearray out, Py_ssize_t size) except -1:
    """End the previous word of a request, and add the header of one with this size."""
    cdef char[DIGITS_MAX] buffer
    cdef char[DIGITS_MAX + 5] header
    cdef const char *digits = spell_integer(size, buffer, &size)
    memcpy(header, b"\r\n$", 3)
    memcpy(header + 3, digits, size)
    memcpy(header + 3 + size, b"\r\n", 2)
    return append(out, header, size + 5)


cdef int append_word(bytearray out, bytes word) except -1:
    begin_word(out, len(word))
    return append_bytes(out, word)


cdef int append_restore(bytearray out, bytes key, uint8_t kind, const uint8_t *value, Py_ssize_t size) except -1:
    cdef bytes payload = PyBytes_FromStringAndSize(NULL, 1 + size + FOOTER)
    PyBytes_AS_STRING(payload)[0] = kind
    memcpy(PyBytes_AS_STRING(payload) + 1, value, size)
    seal(<uint8_t *>PyBytes_AS_STRING(payload), 1 + size)
    append_bytes(out, b"*5\r\n$7\r\nRESTORE")
    append_word(out, key)
    append_word(out, b"0")
    append_word(out, payload)
    return append_word(out, b"REPLACE")


cdef bint append_elements(bytearray out, bytes key, Form *form) except -1:
    """Add the request that fills a short collection, which a replica runs much faster than RESTORE."""
    cdef char[DIGITS_MAX] buffer
    cdef const char *text
    cdef uint8_t *at
    cdef Py_ssize_t size = 0
    cdef int kind = form.kind
    if kind == AS_INTSET or kind == AS_ZSET or small_rows(kind, form.start) > FEW_ROWS:
        return False
    append_bytes(out, b"*%d" % (2 + small_rows(kind, form.start) * (1 if kind == AS_LIST or kind == AS_SET else 2)))
    append_word(out, b"RPUSH" if kind == AS_LIST else b"SADD" if kind == AS_SET else b"HSET")
    append_word(out, key)
    at = pack_first(form.start)
    while at[0] != PACK_END:
        text = element_text(at, buffer, &size)
        begin_word(out, size)
        append(out, text, size)
        at = next_element(at)
    return True


def list_keys(
    bytes data not None, Py_ssize_t start, config, list keys not None, bytearray commands, bint of_snapshot=False
):
    """Pass over the strings and small collections that ``load_keys`` would load, and return the position after them.
    Their names are added to ``keys``, and the requests that create them to ``commands``, unless that is None.
    ``of_snapshot`` also passes over what no batch has: keys with LRU/LFU data, and sets that are listpacks."""
    assert 0 <= start <= len(data)
    cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
    cdef Source source = Source(text + start, text + len(data))
    cdef const uint8_t *done = source.at
    cdef const uint8_t *value
    cdef bytes buffer = PyBytes_FromStringAndSize(NULL, DRAFT_MAX)
    cdef uint8_t *draft = <uint8_t *>PyBytes_AS_STRING(buffer)
    cdef Limits limits
    cdef Text name, word
    cdef Form form
    cdef int64_t time = 0
    cdef Py_ssize_t seconds
    cdef bint timed
    cdef uint8_t kind, last_type = TYPE_SET_LISTPACK if of_snapshot else TYPE_QUICKLIST_2
    set_limits(&limits, config)
    while source.end - source.at > 9:
        timed = source.at[0] == EXPIRE_MS
        if timed:
            memcpy(&time, source.at + 1, 8)
            source.at += 9
        if of_snapshot and source.end - source.at > 2 and source.at[0] == FREQ:
            source.at += 2
        elif of_snapshot and source.at[0] == IDLE:
            source.at += 1
            if not read_length(&source, &seconds) or source.at == source.end:
                break
        kind = source.at[0]
        source.at += 1
        if kind > last_type or not read_text(&source, &name) or (key := bytes_of(&name)) is None:
            break
        value = source.at
        if kind == TYPE_STRING:
            if not read_text(&source, &word) or not is_sound(&word, draft):
                break
        elif not read_small(kind, &source, &limits, &form, draft):
            break
        keys.append(key)
        done = source.at
        if commands is None:
            continue
        if kind == TYPE_STRING:
            append_bytes(commands, b"*3\r\n$3\r\nSET")
            append_word(commands, key)
            append_word(commands, bytes_of(&word))
        elif not append_elements(commands, key, &form):
            append_restore(commands, key, kind, value, done - value)
        if timed:
            append_bytes(commands, b"\r\n*3\r\n$9\r\nPEXPIREAT")
            append_word(commands, key)
            append_word(commands, b"%d" % time)
        append_bytes(commands, b"\r\n")
    return done - text
