"""Compiled loading of keys from RDB bytes directly into a database.

``load_keys`` loads complete, valid keys of common types and stops before any other. ``reader``, which reads all keys in
a pure Python build, handles that one and makes all decisions about errors. No length is trusted.
"""

import sys

from cpython cimport array
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject, PyTypeObject
from libc.stdint cimport int8_t, int16_t, int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcmp, memcpy, memset

from array import array as new_array

from ...keyspace.hash_slots cimport slot_of
from ...keyspace.table.compact cimport Key, KeyTable, store_embedded
from ...values.hashes import HashValue
from ...values.listpack import Listpack
from ...values.lists import KEPT_MOST, SAFETY, SIZES, ListValue
from ...values.quicklist import EMPTY
from ...values.sets import SetValue
from ...values.stream_nodes import Node
from ...values.streams import StreamValue
from ...values.zsets import _NO_ORDER, _NO_SCORES, ZSetValue
from .fields cimport offset_of, set_field

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

cdef extern from "Python.h":
    ctypedef struct PyBytesObject:
        Py_hash_t ob_shash
    object PyType_GenericAlloc(PyTypeObject *, Py_ssize_t)
    char *PyBytes_AS_STRING(object) noexcept

cdef PyTypeObject *HASH = <PyTypeObject *>HashValue
cdef PyTypeObject *LIST = <PyTypeObject *>ListValue
cdef PyTypeObject *SET = <PyTypeObject *>SetValue
cdef PyTypeObject *ZSET = <PyTypeObject *>ZSetValue
cdef PyTypeObject *STREAM = <PyTypeObject *>StreamValue
cdef PyTypeObject *NODE = <PyTypeObject *>Node
cdef PyTypeObject *LISTPACK = <PyTypeObject *>Listpack

cdef Py_ssize_t HASH_DATA = offset_of(HashValue, "_data")
cdef Py_ssize_t HASH_TABLE = offset_of(HashValue, "_table")
cdef Py_ssize_t HASH_TIMES = offset_of(HashValue, "times")
cdef Py_ssize_t SET_DATA = offset_of(SetValue, "_data")
cdef Py_ssize_t SET_TABLE = offset_of(SetValue, "_table")
cdef Py_ssize_t ZSET_SCORES = offset_of(ZSetValue, "_scores")
cdef Py_ssize_t ZSET_ORDER = offset_of(ZSetValue, "_order")
cdef Py_ssize_t ZSET_PACKED = offset_of(ZSetValue, "_packed")
cdef Py_ssize_t ZSET_COUNT = offset_of(ZSetValue, "_count")
cdef Py_ssize_t ZSET_LISTPACK = offset_of(ZSetValue, "_listpack")
cdef Py_ssize_t LIST_FRONT = offset_of(ListValue, "_front")
cdef Py_ssize_t LIST_BACK = offset_of(ListValue, "_back")
cdef Py_ssize_t LIST_INNER = offset_of(ListValue, "_inner")
cdef Py_ssize_t LIST_NODES = offset_of(ListValue, "_nodes")
cdef Py_ssize_t LIST_COUNTS = offset_of(ListValue, "_counts")
cdef Py_ssize_t LIST_SUMS = offset_of(ListValue, "_sums")
cdef Py_ssize_t LIST_PACKED = offset_of(ListValue, "_packed")
cdef Py_ssize_t LIST_WHOLE = offset_of(ListValue, "_whole")
cdef Py_ssize_t LIST_SIZE = offset_of(ListValue, "_size")
cdef Py_ssize_t STREAM_NODES = offset_of(StreamValue, "nodes")
cdef Py_ssize_t STREAM_GROUPS = offset_of(StreamValue, "groups")
cdef Py_ssize_t STREAM_PRODUCERS = offset_of(StreamValue, "producers")
cdef Py_ssize_t STREAM_HELD = offset_of(StreamValue, "_held")
cdef Py_ssize_t STREAM_TOP = offset_of(StreamValue, "_top")
cdef Py_ssize_t STREAM_RADIX = offset_of(StreamValue, "_radix")
cdef Py_ssize_t STREAM_LENGTH = offset_of(StreamValue, "length")
cdef Py_ssize_t STREAM_LAST = offset_of(StreamValue, "last_id")
cdef Py_ssize_t STREAM_FIRST = offset_of(StreamValue, "first_id")
cdef Py_ssize_t STREAM_GONE = offset_of(StreamValue, "max_deleted_id")
cdef Py_ssize_t STREAM_ADDED = offset_of(StreamValue, "entries_added")
cdef Py_ssize_t NODE_FIRST = offset_of(Node, "first")
cdef Py_ssize_t NODE_LAST = offset_of(Node, "last")
cdef Py_ssize_t NODE_FIELDS = offset_of(Node, "fields")
cdef Py_ssize_t NODE_COUNT = offset_of(Node, "count")
cdef Py_ssize_t NODE_GONE = offset_of(Node, "deleted")
cdef Py_ssize_t NODE_DATA = offset_of(Node, "data")
cdef Py_ssize_t NODE_SIZE = offset_of(Node, "size")

cdef array.array SHORTS = new_array("h")
cdef array.array INTS = new_array("i")
cdef array.array LONGS = new_array("q")

cdef enum:
    # types and opcodes, as in opcodes.py
    TYPE_STRING = 0
    TYPE_SET = 2
    TYPE_INTSET = 11
    TYPE_HASH_LISTPACK = 16
    TYPE_ZSET_LISTPACK = 17
    TYPE_QUICKLIST_2 = 18
    TYPE_STREAM_2 = 19
    TYPE_STREAM_3 = 21
    IDLE = 248
    FREQ = 249
    EXPIRE_MS = 252
    NODE_PACKED = 2
    #: The maximum output for three compressed bytes.
    EXPANSION_MAX = 264
    LISTPACK_HEADER = 6
    #: A listpack of this many elements or more does not store its count.
    UNCOUNTED = 0xFFFF
    #: Only smaller listpacks are kept packed.
    KEPT_BYTES = 16386
    #: A set of more members is read by Python.
    SET_MOST = 254
    SET_PLACES = 512

# ---- strings

cdef struct Source:
    const uint8_t *at
    const uint8_t *end


cdef struct Text:
    const uint8_t *at  #: NULL for an integer
    Py_ssize_t size
    Py_ssize_t packed  #: the compressed size, or 0 if uncompressed
    int32_t number


cdef bint read_length(Source *source, Py_ssize_t *length) noexcept:
    """Read a length without checking that the bytes follow. False if it is invalid."""
    cdef uint8_t first
    cdef uint64_t found = 0
    cdef int width, place
    if source.at == source.end:
        return False
    first = source.at[0]
    source.at += 1
    if first < 0x40:
        length[0] = first
        return True
    if first < 0x80:
        found = first & 0x3F
        width = 1
    elif first <= 0x81:
        width = 4 if first == 0x80 else 8
    else:
        return False
    if source.end - source.at < width:
        return False
    for place in range(width):
        found = found << 8 | source.at[place]
    source.at += width
    length[0] = <Py_ssize_t>found
    return found <= 0x7FFFFFFFFFFFFFFF


cdef bint read_text(Source *source, Text *text) noexcept:
    """Read a complete string in any encoding."""
    cdef uint8_t first
    text.packed = 0
    if source.at == source.end:
        return False
    first = source.at[0]
    if first < 0xC0:
        if not read_length(source, &text.size) or source.end - source.at < text.size:
            return False
        text.at = source.at
        source.at += text.size
        return True
    source.at += 1
    if first == 0xC3:
        if (
            not read_length(source, &text.packed)
            or not read_length(source, &text.size)
            or source.end - source.at < text.packed
            or not text.size
            or not text.packed
            or text.size // EXPANSION_MAX > text.packed
        ):
            return False
        text.at = source.at
        source.at += text.packed
        return True
    text.at = NULL
    text.size = 1 << (first & 3)
    if first > 0xC2 or source.end - source.at < text.size:
        return False
    if first == 0xC0:
        text.number = <int8_t>source.at[0]
    elif first == 0xC1:
        text.number = <int16_t>(source.at[0] | source.at[1] << 8)
    else:
        memcpy(&text.number, source.at, 4)
    source.at += text.size
    return True


cdef int spell(int32_t number, char *digits) noexcept:
    """Format an integer in at most 11 bytes and return the length."""
    cdef char[12] backwards
    cdef uint32_t rest = <uint32_t>number
    cdef int size = 0, place
    if number < 0:
        rest = 0 - rest
    while True:
        backwards[size] = <char>(c"0" + rest % 10)
        size += 1
        rest //= 10
        if not rest:
            break
    if number < 0:
        backwards[size] = c"-"
        size += 1
    for place in range(size):
        digits[place] = backwards[size - 1 - place]
    return size


cdef bint expand(const uint8_t *at, Py_ssize_t size, uint8_t *out, Py_ssize_t room) noexcept:
    """Decompress LZF. Returns whether the output has exactly the expected size."""
    cdef const uint8_t *end = at + size
    cdef Py_ssize_t done = 0, length, back
    cdef uint8_t head
    while at < end:
        head = at[0]
        at += 1
        if head < 32:
            length = head + 1
            if end - at < length or room - done < length:
                return False
            memcpy(out + done, at, length)
            at += length
            done += length
            continue
        length = (head >> 5) + 2
        if length == 9:
            if at == end:
                return False
            length += at[0]
            at += 1
        if at == end:
            return False
        back = (<Py_ssize_t>(head & 31) << 8 | at[0]) + 1
        at += 1
        if back > done or room - done < length:
            return False
        if back >= length:
            memcpy(out + done, out + done - back, length)
            done += length
        else:
            while length:
                out[done] = out[done - back]
                done += 1
                length -= 1
    return done == room


cdef object bytes_of(Text *text):
    """A new bytes object, or None if the text is damaged."""
    cdef char[12] digits
    cdef object made
    if text.at == NULL:
        return PyBytes_FromStringAndSize(digits, spell(text.number, digits))
    if not text.packed:
        return PyBytes_FromStringAndSize(<const char *>text.at, text.size)
    if text.size > 1:
        made = PyBytes_FromStringAndSize(NULL, text.size)
        if expand(text.at, text.packed, <uint8_t *>PyBytes_AS_STRING(made), text.size):
            return made
    return None


# ---- collections: each gives a new value, or None for Python to read it

cdef struct Limits:
    Py_ssize_t hash_most
    Py_ssize_t zset_most
    Py_ssize_t list_most
    Py_ssize_t list_bytes
    Py_ssize_t set_most
    Py_ssize_t set_longest
    Py_ssize_t intset_most


cdef object listpack_of(Text *text, Py_ssize_t most, Py_ssize_t *count):
    """A Listpack as ``keep`` makes it."""
    cdef object made
    cdef uint8_t *out
    cdef uint32_t total
    if text.at == NULL or not LISTPACK_HEADER < text.size < KEPT_BYTES:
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


cdef object read_hash(Source *source, Limits *limits):
    cdef Text text
    cdef Py_ssize_t count = 0
    cdef object pack, made
    if not read_text(source, &text):
        return None
    pack = listpack_of(&text, limits.hash_most, &count)
    if pack is None or count & 1:
        return None
    made = PyType_GenericAlloc(HASH, 0)
    set_field(<PyObject *>made, HASH_DATA, pack)
    set_field(<PyObject *>made, HASH_TABLE, False)
    set_field(<PyObject *>made, HASH_TIMES, None)
    return made


cdef object read_zset(Source *source, Limits *limits):
    cdef Text text
    cdef Py_ssize_t count = 0
    cdef object pack, made
    if not read_text(source, &text):
        return None
    pack = listpack_of(&text, limits.zset_most, &count)
    if pack is None or count & 1:
        return None
    made = PyType_GenericAlloc(ZSET, 0)
    set_field(<PyObject *>made, ZSET_SCORES, _NO_SCORES)
    set_field(<PyObject *>made, ZSET_ORDER, _NO_ORDER)
    set_field(<PyObject *>made, ZSET_PACKED, pack)
    set_field(<PyObject *>made, ZSET_COUNT, count // 2)
    set_field(<PyObject *>made, ZSET_LISTPACK, True)
    return made


cdef object read_list(Source *source, Limits *limits):
    cdef Text text
    cdef Py_ssize_t count = 0
    cdef object pack, made
    if source.end - source.at < 2 or source.at[0] != 1 or source.at[1] != NODE_PACKED:
        return None
    source.at += 2
    if not read_text(source, &text) or text.size > limits.list_bytes:
        return None
    pack = listpack_of(&text, limits.list_most, &count)
    if pack is None:
        return None
    made = PyType_GenericAlloc(LIST, 0)
    set_field(<PyObject *>made, LIST_FRONT, EMPTY)
    set_field(<PyObject *>made, LIST_BACK, EMPTY)
    set_field(<PyObject *>made, LIST_INNER, count)
    set_field(<PyObject *>made, LIST_NODES, None)
    set_field(<PyObject *>made, LIST_COUNTS, None)
    set_field(<PyObject *>made, LIST_SUMS, None)
    set_field(<PyObject *>made, LIST_PACKED, pack)
    set_field(<PyObject *>made, LIST_WHOLE, True)
    set_field(<PyObject *>made, LIST_SIZE, text.size)
    return made


cdef object read_set(Source *source, Limits *limits):
    """Read a sequence of members and pack them as msgpack."""
    cdef Text[SET_MOST] members
    cdef char[SET_MOST][12] digits
    cdef uint8_t[SET_PLACES] places  #: hash table of member numbers, counted from 1
    cdef Py_ssize_t count, i, total
    cdef uint32_t digest
    cdef Text *member
    cdef Text *other
    cdef uint8_t *out
    cdef object packed, made
    if not read_length(source, &count) or not 0 < count <= SET_MOST or count > limits.set_most:
        return None
    memset(places, 0, sizeof(places))
    total = 3
    for i in range(count):
        member = &members[i]
        if not read_text(source, member) or member.packed:
            return None
        if member.at == NULL:
            member.size = spell(member.number, digits[i])
            member.at = <const uint8_t *>digits[i]
        if member.size > limits.set_longest or member.size > 0xFFFF:
            return None
        total += member.size + (1 if member.size < 32 else 3)
        digest = <uint32_t>member.size
        if member.size >= 4:
            memcpy(&digest, member.at + member.size - 4, 4)
            digest ^= <uint32_t>member.at[0] << 16 ^ <uint32_t>member.at[1] << 24 ^ <uint32_t>member.size
        elif member.size:
            digest ^= <uint32_t>member.at[0] << 8 ^ <uint32_t>member.at[member.size - 1] << 16
        digest = digest * <uint32_t>2654435761 >> 23
        while places[digest]:
            other = &members[places[digest] - 1]
            if other.size == member.size and memcmp(other.at, member.at, member.size) == 0:
                return None
            digest = digest + 1 & SET_PLACES - 1
        places[digest] = <uint8_t>(i + 1)
    if not members[0].size or members[0].at[0] <= c"9":
        return None  # it may be an intset
    if count < 16:
        total -= 2
    packed = PyBytes_FromStringAndSize(NULL, total)
    out = <uint8_t *>PyBytes_AS_STRING(packed)
    if count < 16:
        out[0] = <uint8_t>(0x90 | count)
        out += 1
    else:
        out[0], out[1], out[2] = 0xDC, 0, <uint8_t>count
        out += 3
    for i in range(count):
        member = &members[i]
        if member.size < 32:
            out[0] = <uint8_t>(0xA0 | member.size)
            out += 1
        else:
            out[0], out[1], out[2] = 0xDA, <uint8_t>(member.size >> 8), <uint8_t>member.size
            out += 3
        memcpy(out, member.at, member.size)
        out += member.size
    made = PyType_GenericAlloc(SET, 0)
    set_field(<PyObject *>made, SET_DATA, packed)
    set_field(<PyObject *>made, SET_TABLE, False)
    return made


cdef bint ascending(const char *numbers, Py_ssize_t count, int width) noexcept:
    cdef Py_ssize_t i
    cdef int16_t short, before_short
    cdef int32_t middle, before_middle
    cdef int64_t long_, before_long
    for i in range(1, count):
        if width == 2:
            memcpy(&before_short, numbers + 2 * i - 2, 2)
            memcpy(&short, numbers + 2 * i, 2)
            if before_short >= short:
                return False
        elif width == 4:
            memcpy(&before_middle, numbers + 4 * i - 4, 4)
            memcpy(&middle, numbers + 4 * i, 4)
            if before_middle >= middle:
                return False
        else:
            memcpy(&before_long, numbers + 8 * i - 8, 8)
            memcpy(&long_, numbers + 8 * i, 8)
            if before_long >= long_:
                return False
    return True


cdef object read_intset(Source *source, Limits *limits):
    cdef Text text
    cdef uint32_t[2] head
    cdef array.array numbers, kind
    cdef object blob = None, made
    cdef const char *at
    if not read_text(source, &text) or text.at == NULL or text.size < 8:
        return None
    at = <const char *>text.at
    if text.packed:
        blob = bytes_of(&text)
        if blob is None:
            return None
        at = PyBytes_AS_STRING(blob)
    memcpy(head, at, 8)
    if head[0] not in (2, 4, 8) or text.size != 8 + <Py_ssize_t>head[0] * <Py_ssize_t>head[1]:
        return None
    if not 0 < <Py_ssize_t>head[1] <= limits.intset_most or not ascending(at + 8, head[1], head[0]):
        return None
    kind = SHORTS if head[0] == 2 else INTS if head[0] == 4 else LONGS
    numbers = array.clone(kind, head[1], False)
    memcpy(numbers.data.as_chars, at + 8, text.size - 8)
    made = PyType_GenericAlloc(SET, 0)
    set_field(<PyObject *>made, SET_DATA, numbers)
    set_field(<PyObject *>made, SET_TABLE, False)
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
    if not read_length(source, &nodes) or not nodes:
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
        if pack is None or text.size <= LISTPACK_HEADER + 4 + 9:
            return None
        pack_at = <const uint8_t *>PyBytes_AS_STRING(pack) + LISTPACK_HEADER
        size = counter_at(pack_at, &present)
        if not size or not counter_at(pack_at + size, &gone):
            return None
        number = number_of(&id)
        before, node = node, PyType_GenericAlloc(NODE, 0)
        set_field(<PyObject *>node, NODE_FIRST, number)
        set_field(<PyObject *>node, NODE_LAST, number)
        set_field(<PyObject *>node, NODE_FIELDS, ())
        set_field(<PyObject *>node, NODE_COUNT, present)
        set_field(<PyObject *>node, NODE_GONE, gone)
        set_field(<PyObject *>node, NODE_DATA, pack)
        set_field(<PyObject *>node, NODE_SIZE, text.size)
        if before is not None:
            set_field(<PyObject *>before, NODE_LAST, number - 1)  # at most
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
    set_field(<PyObject *>node, NODE_LAST, number)  # at most
    made = PyType_GenericAlloc(STREAM, 0)
    set_field(<PyObject *>made, STREAM_NODES, found)
    set_field(<PyObject *>made, STREAM_GROUPS, {})
    set_field(<PyObject *>made, STREAM_PRODUCERS, None)
    set_field(<PyObject *>made, STREAM_HELD, held)
    set_field(<PyObject *>made, STREAM_TOP, None if entries else 0)
    set_field(<PyObject *>made, STREAM_RADIX, None)
    set_field(<PyObject *>made, STREAM_LENGTH, entries)
    set_field(<PyObject *>made, STREAM_LAST, number)
    set_field(<PyObject *>made, STREAM_FIRST, number_of(&first))
    set_field(<PyObject *>made, STREAM_GONE, number_of(&id))
    set_field(<PyObject *>made, STREAM_ADDED, added)
    return made


cdef object read_value(int kind, Source *source, Limits *limits, bint kept):
    if kind == TYPE_SET:
        return read_set(source, limits)
    if kind == TYPE_INTSET:
        return read_intset(source, limits)
    if not kept:
        return None
    if kind == TYPE_HASH_LISTPACK:
        return read_hash(source, limits)
    if kind == TYPE_ZSET_LISTPACK:
        return read_zset(source, limits)
    if kind == TYPE_QUICKLIST_2:
        return read_list(source, limits)
    if kind == TYPE_STREAM_2 or kind == TYPE_STREAM_3:
        return read_stream(source)
    return None


# ---- keys

def load_keys(bytes data not None, Py_ssize_t start, database, config, int64_t expired_before, mark, bint kept):
    """Load keys from a position in ``data``. Returns the position after the last, and their number.

    Keys that expire before ``expired_before`` are not loaded here. ``mark(database, key, idle, frequency)`` receives
    any LRU/LFU data. ``kept``: a checksum covers the file, so collections stay packed.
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
    cdef bint accounted_elsewhere = database.accounting is not None
    cdef Py_ssize_t usual = database.filled
    cdef Py_ssize_t keys = 0, accounted = 0, expiring = 0, before, after, seconds = 0
    cdef KeyTable table
    cdef int64_t time = 0
    cdef bint timed
    cdef int kind, slot
    cdef Py_ssize_t fill = config.list_max_listpack_size
    limits.hash_most = 2 * config.hash_max_listpack_entries
    limits.zset_most = 2 * config.zset_max_listpack_entries
    limits.list_bytes = SIZES[min(-fill, len(SIZES)) - 1] if fill < 0 else SAFETY
    limits.list_most = KEPT_MOST if fill < 0 else min(KEPT_MOST, max(1, fill))
    limits.set_most = config.set_max_listpack_entries
    limits.set_longest = config.set_max_listpack_value
    limits.intset_most = config.set_max_intset_entries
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
        if kind == TYPE_STRING:
            if not read_text(&source, &word):
                break
            value = bytes_of(&word)
        else:
            value = read_value(kind, &source, &limits, kept)
        if value is None:
            break
        key = bytes_of(&name)
        if key is None:
            break
        slot = slot_of(PyBytes_AS_STRING(key), len(key))
        table = values[slot]
        before = table.count
        expiring -= table.expiring
        store_embedded(table, Key(PyBytes_AS_STRING(key), len(key)), value, &time if timed and not accounted_elsewhere else NULL)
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
        if timed and accounted_elsewhere:
            database.expire_at(key, time)
        if idle is not None or frequency is not None:
            mark(database, key, idle, frequency)
        done = source.at
    database.size += accounted
    database.expiring += expiring
    return done - text, keys


def take_strings(dict strings not None, dict expiries not None, bytes data not None, Py_ssize_t start):
    """Add the string keys that come next in ``data`` to the two dicts. Returns the position after them."""
    assert 0 <= start <= len(data)
    cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
    cdef Source source = Source(text + start, text + len(data))
    cdef const uint8_t *done = source.at
    cdef Text name, word
    cdef int64_t time = 0
    cdef bint timed
    while source.end - source.at > 9:
        timed = source.at[0] == EXPIRE_MS
        if timed:
            memcpy(&time, source.at + 1, 8)
            source.at += 9
        source.at += 1
        if (source.at - 1)[0] != TYPE_STRING or not read_text(&source, &name) or not read_text(&source, &word):
            break
        key, value = bytes_of(&name), bytes_of(&word)
        if key is None or value is None:
            break
        strings[key] = value
        if timed:
            expiries[key] = time
        done = source.at
    return done - text
