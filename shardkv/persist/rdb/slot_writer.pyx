"""Compiled encoding of a slot's keys, byte for byte the same as ``slot_writer_pure``.

Strings and collections are written directly from their in-memory form. The Python codecs write the rest: field expiry,
consumer groups, long lists and large listpacks.

A saving child must need little memory of its own. So the output is handed on in chunks, also from within a large value,
and the reference counts of the objects that hold the data stay as they are: a change would copy their pages.
"""

import sys

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from libc.stdint cimport int8_t, int16_t, int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset

from ...keyspace import key_usage
from ...keyspace.table.compact cimport (
    AS_OBJECT, AS_TEXT, Entry, Key, KeyTable, entry_of, expiry_of, find_entry, key_of, key_size_of, object_of,
    prefetch_bucket, value_of, value_size_of, view_value,
)
from ...values cimport compact_buckets as large
from ...values.hashes import HashValue
from ...values.listpack import Listpack
from ...values.lists import ListValue
from ...values.order cimport Block, Order
from ...values.pack_format cimport (
    AS_HASH, AS_INTSET, AS_LIST, AS_RECORD, AS_SET, AS_ZSET, DIGITS_MAX, PACK_END, PACK_HEADER, Encoded, element_text,
    encode_element, encode_integer, is_integer, next_element, pack_first, small_rows, small_size, write_element,
    write_header,
)
from ...values.packs import Collection
from ...values.sets import SetValue
from ...values.stream_nodes import Node
from ...values.streams import StreamValue
from ...values.zsets import ZSetValue
from . import list_codec, stream_codec
from .codecs import encode_value
from ...values.fields cimport field_get, field_offset
from .lzf import compress

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

cdef extern from "Python.h":
    PyObject *Py_None
    void prefetch_line "__builtin_prefetch"(const void *) noexcept
    PyObject *kind_of "(PyObject *)Py_TYPE"(PyObject *) noexcept
    char *PyBytes_AS_STRING(PyObject *) noexcept
    Py_ssize_t PyBytes_GET_SIZE(PyObject *) noexcept
    unsigned long long PyLong_AsUnsignedLongLongMask(object) except? -1
    char *PyByteArray_AS_STRING(PyObject *) noexcept
    Py_ssize_t PyByteArray_GET_SIZE(PyObject *) noexcept
    PyObject *PyTuple_GET_ITEM(PyObject *, Py_ssize_t) noexcept

cdef PyObject *HASH = <PyObject *>HashValue
cdef PyObject *LIST = <PyObject *>ListValue
cdef PyObject *SET = <PyObject *>SetValue
cdef PyObject *ZSET = <PyObject *>ZSetValue
cdef PyObject *STREAM = <PyObject *>StreamValue
cdef PyObject *LISTPACK = <PyObject *>Listpack

cdef Py_ssize_t DATA = field_offset(Collection, b"_data", b"Any")
cdef Py_ssize_t TIMES = field_offset(HashValue, b"_times", b"Deadlines | None")
cdef Py_ssize_t ORDER = field_offset(ZSetValue, b"_order", b"Pack | Order")
cdef Py_ssize_t NODE_DATA = field_offset(Node, b"data", b"bytes | Buffer")

cdef enum:
    # types and opcodes, as in opcodes.py
    TYPE_STRING = 0
    TYPE_SET = 2
    TYPE_HASH = 4
    TYPE_ZSET_2 = 5
    TYPE_INTSET = 11
    TYPE_HASH_LISTPACK = 16
    TYPE_ZSET_LISTPACK = 17
    TYPE_QUICKLIST_2 = 18
    TYPE_STREAM_2 = 19
    IDLE = 248
    EXPIRE_MS = 252
    NODE_PACKED = 2
    BY_PYTHON = -2  #: not a type: the Python codec must write this value
    COMPRESS_MIN = 20
    SAVING = 4
    #: Servers encode some element lengths differently. Listpacks large enough to contain one are left to Python.
    DISPUTED_MIN = 16386
    #: The flag of an entry whose fields are those of its node.
    SAME_FIELDS = 2
    #: A collection of up to so many bytes in memory, or a stream of so many nodes, is written in one step.
    STEP_BYTES = 1 << 18
    STEP_NODES = 16


cdef struct Sheet:
    char *start
    Py_ssize_t size
    Py_ssize_t room


cdef int widen(Sheet *out, Py_ssize_t more) except -1:
    cdef Py_ssize_t room = out.room + out.size + more + 1024
    cdef char *start = <char *>PyMem_Realloc(out.start, room)
    if start == NULL:
        raise MemoryError
    out.start = start
    out.room = room
    return 0


cdef inline int need(Sheet *out, Py_ssize_t more) except -1:
    """Reserve space in the buffer."""
    if out.room - out.size < more:
        widen(out, more)
    return 0


cdef inline int put_byte(Sheet *out, int byte) except -1:
    need(out, 1)
    out.start[out.size] = <char>byte
    out.size += 1
    return 0


cdef inline int put(Sheet *out, const void *text, Py_ssize_t size) except -1:
    need(out, size)
    memcpy(out.start + out.size, text, size)
    out.size += size
    return 0


# ---- strings

cdef int put_length(Sheet *out, uint64_t length) except -1:
    cdef uint8_t[9] head
    cdef int width, place
    if length < 1 << 6:
        return put_byte(out, <int>length)
    if length < 1 << 14:
        head[0] = <uint8_t>(0x40 | length >> 8)
        head[1] = <uint8_t>length
        return put(out, head, 2)
    if length >> 32:
        head[0] = 0x81
        width = 8
    else:
        head[0] = 0x80
        width = 4
    for place in range(width):
        head[1 + place] = <uint8_t>(length >> 8 * (width - 1 - place))
    return put(out, head, 1 + width)


cdef bint may_shrink(const uint8_t *text, Py_ssize_t size) noexcept:
    """Whether LZF could save ``SAVING`` bytes; for short strings this test is faster than compressing. A match of n
    bytes costs at least two and contains n - 2 repeated three-byte sequences, and literals cost one extra byte. So it
    needs more than ``SAVING`` repeats. Hash collisions can overcount repeats but never miss one."""
    cdef uint64_t[128] seen
    cdef uint32_t run
    cdef Py_ssize_t at
    cdef int again = 0
    memset(seen, 0, sizeof(seen))
    for at in range(size - 2):
        run = (text[at] | <uint32_t>text[at + 1] << 8 | <uint32_t>text[at + 2] << 16) * <uint32_t>2654435761 >> 19
        if seen[run >> 6] >> (run & 63) & 1:
            again += 1
            if again > SAVING:
                return True
        else:
            seen[run >> 6] |= <uint64_t>1 << (run & 63)
    return False


cdef int put_blob(Sheet *out, const char *text, Py_ssize_t size, PyObject *owner, bint compressed) except -1:
    """Write a non-integer string. ``owner``: the bytes object that is exactly this text, or NULL."""
    cdef object whole, small
    if compressed and size > COMPRESS_MIN and may_shrink(<const uint8_t *>text, size):
        whole = PyBytes_FromStringAndSize(text, size) if owner == NULL else <object>owner
        small = compress(whole, size - SAVING)
        if small is not None:
            put_byte(out, 0xC3)
            put_length(out, len(small))
            put_length(out, size)
            return put(out, PyBytes_AS_STRING(<PyObject *>small), len(small))
    put_length(out, size)
    return put(out, text, size)


cdef int put_text(Sheet *out, const char *text, Py_ssize_t size, PyObject *owner, bint compressed) except -1:
    """A string in its shortest form."""
    cdef int64_t number
    cdef int32_t short
    if 0 < size <= 11 and text[0] <= c"9" and is_integer(text, size, &number):
        short = <int32_t>number
        if -0x80 <= number < 0x80:
            put_byte(out, 0xC0)
            return put(out, &short, 1)
        if -0x8000 <= number < 0x8000:
            put_byte(out, 0xC1)
            return put(out, &short, 2)
        if short == number:
            put_byte(out, 0xC2)
            return put(out, &short, 4)
    return put_blob(out, text, size, owner, compressed)


# ---- collections

cdef int put_small(Sheet *out, int kind, uint8_t *start, bint compressed) except -1:
    """Write a listpack encoding and return its type, or BY_PYTHON with nothing written."""
    cdef char[DIGITS_MAX] buffer
    cdef const char *text
    cdef uint8_t *at = pack_first(start)
    cdef Py_ssize_t size = small_size(kind, start)
    if kind == AS_SET or kind == AS_RECORD:  # RDB 10 has no listpacks of sets
        put_length(out, small_rows(kind, start))
        while at[0] != PACK_END:
            text = element_text(at, buffer, &size)
            put_text(out, text, size, NULL, compressed)
            at = next_element(at)
        return TYPE_SET if kind == AS_SET else TYPE_HASH
    if kind == AS_LIST and size < DISPUTED_MIN:
        put_byte(out, 1)
        put_byte(out, NODE_PACKED)
    elif kind != AS_INTSET and kind != AS_ZSET and kind != AS_HASH:
        return BY_PYTHON
    put_blob(out, <char *>start, size, NULL, compressed)
    if kind == AS_LIST or kind == AS_INTSET:
        return TYPE_QUICKLIST_2 if kind == AS_LIST else TYPE_INTSET
    return TYPE_ZSET_LISTPACK if kind == AS_ZSET else TYPE_HASH_LISTPACK


cdef inline int put_piece(Sheet *out, large.Text text, bint compressed) except -1:
    return put_text(out, text.start, text.size, NULL, compressed)


cdef int large_type(PyObject *value) noexcept:
    """The type of a hash, set or sorted set, or BY_PYTHON."""
    if kind_of(field_get(value, DATA)) != <PyObject *>large.CompactBuckets:
        return BY_PYTHON
    if kind_of(value) == HASH:
        return TYPE_HASH if field_get(value, TIMES) == Py_None else BY_PYTHON
    return TYPE_SET if kind_of(value) == SET else TYPE_ZSET_2


cdef bint put_rows(Sheet *out, PyObject *value, Py_ssize_t part, bint compressed) except -1:
    """Write one bucket of a large hash or set, or one block of a sorted set. False if there is no such part."""
    cdef PyObject *data = field_get(value, ORDER if kind_of(value) == ZSET else DATA)
    cdef large.Bucket *bucket
    cdef Block *block
    cdef Py_ssize_t place
    if kind_of(value) == ZSET:
        if part >= (<Order>data).many:
            return False
        block = (<Order>data).blocks[(<Order>data).many - 1 - part]
        for place in range(block.count):
            prefetch_line(block.member[place])
        for place in reversed(range(block.count)):
            put_piece(out, large.key_of(block.member[place]), compressed)
            put(out, &block.score[place], 8)
        return True
    if part >= (<large.CompactBuckets>data).bucket_count:
        return False
    bucket = &(<large.CompactBuckets>data).buckets[part]
    large.prefetch_elements(bucket)
    for place in range(bucket.count):
        put_piece(out, large.key_of(large.element_at(bucket, place)), compressed)
        if kind_of(value) == HASH:
            put_piece(out, large.value_of(large.element_at(bucket, place)), compressed)
    return True


# ---- the listpack of a stream's node

cdef inline int add_encoded(Sheet *pack, Encoded *encoded) except -1:
    need(pack, encoded.size)
    write_element(<uint8_t *>pack.start + pack.size, encoded)
    pack.size += encoded.size
    return 0


cdef int add_integer(Sheet *pack, int64_t number) except -1:
    cdef Encoded encoded
    encode_integer(&encoded, number)
    return add_encoded(pack, &encoded)


cdef int add_text(Sheet *pack, const char *text, Py_ssize_t size) except -1:
    cdef Encoded encoded
    encode_element(&encoded, text, min(size, <Py_ssize_t>DISPUTED_MIN))  # with a longer one the listpack is not used
    return add_encoded(pack, &encoded)


cdef int begin_pack(Sheet *pack) except -1:
    pack.size = 0
    need(pack, PACK_HEADER)
    pack.size = PACK_HEADER
    return 0


cdef bint put_pack(Sheet *out, Sheet *pack, Py_ssize_t count, bint compressed) except -1:
    """Write the assembled listpack, unless it must be left to Python."""
    if pack.size + 1 >= DISPUTED_MIN:
        return False
    put_byte(pack, PACK_END)
    write_header(<uint8_t *>pack.start, pack.size, count)  # elements take two bytes at least: the count is a short one
    put_blob(out, pack.start, pack.size, NULL, compressed)
    return True


# ---- streams, whose entries msgpack has packed

cdef struct Packed:
    const uint8_t *at
    const uint8_t *end


cdef uint64_t big_endian(const uint8_t *at, int width) noexcept:
    cdef uint64_t number = 0
    cdef int place
    for place in range(width):
        number = number << 8 | at[place]
    return number


cdef bint next_integer(Packed *packed, int64_t *number) noexcept:
    """Read an integer. A uint64 is returned as the int64 with the same bits."""
    cdef uint8_t head
    cdef uint64_t raw
    cdef int width
    if packed.at == packed.end:
        return False
    head = packed.at[0]
    packed.at += 1
    if head < 0x80 or head >= 0xE0:
        number[0] = <int8_t>head
        return True
    width = 1 << (head & 3)
    if not 0xCC <= head <= 0xD3 or packed.end - packed.at < width:
        return False
    raw = big_endian(packed.at, width)
    packed.at += width
    if head < 0xD0 or width == 8:
        number[0] = <int64_t>raw
    else:
        number[0] = <int8_t>raw if width == 1 else <int16_t>raw if width == 2 else <int32_t>raw
    return True


cdef bint next_list(Packed *packed, Py_ssize_t *count) noexcept:
    """The beginning of a list, and how many elements it has."""
    cdef uint8_t head
    cdef int width
    if packed.at == packed.end:
        return False
    head = packed.at[0]
    if 0x90 <= head < 0xA0:
        count[0] = head & 15
        packed.at += 1
        return True
    width = 2 if head == 0xDC else 4
    if not 0xDC <= head <= 0xDD or packed.end - packed.at <= width:
        return False
    count[0] = <Py_ssize_t>big_endian(packed.at + 1, width)
    packed.at += 1 + width
    return True


cdef bint next_binary(Packed *packed, const char **text, Py_ssize_t *size) noexcept:
    """A string as streams have it: msgpack's *bin*."""
    cdef int width
    if packed.at == packed.end or not 0xC4 <= packed.at[0] <= 0xC6:
        return False
    width = 1 << (packed.at[0] - 0xC4)
    if packed.end - packed.at <= width:
        return False
    size[0] = <Py_ssize_t>big_endian(packed.at + 1, width)
    packed.at += 1 + width
    if packed.end - packed.at < size[0]:
        return False
    text[0] = <const char *>packed.at
    packed.at += size[0]
    return True


cdef int put_id(Sheet *out, object id) except -1:
    put_length(out, PyLong_AsUnsignedLongLongMask(id >> 64))
    return put_length(out, PyLong_AsUnsignedLongLongMask(id))


cdef int put_key_of_node(Sheet *out, object id) except -1:
    cdef uint64_t high = PyLong_AsUnsignedLongLongMask(id >> 64), low = PyLong_AsUnsignedLongLongMask(id)
    cdef int place
    put_byte(out, 16)
    for place in range(8):
        put_byte(out, <int>(high >> 8 * (7 - place) & 255))
    for place in range(8):
        put_byte(out, <int>(low >> 8 * (7 - place) & 255))
    return 0


cdef bint put_node(Sheet *out, Sheet *pack, object node, bint compressed) except -1:
    """Write a node's entries as Redis's listpack; False if it must be left to Python."""
    cdef PyObject *data = field_get(<PyObject *>node, NODE_DATA)
    cdef object first = node.first
    cdef tuple fields = node.fields
    cdef uint64_t sequence = PyLong_AsUnsignedLongLongMask(first)
    cdef Py_ssize_t entries = node.count, width = len(fields), elements, own, i, place, size = 0
    cdef int64_t ms = 0, step = 0
    cdef const char *text = NULL
    cdef Packed packed, names
    cdef PyObject *field
    if kind_of(data) == LISTPACK:
        put_blob(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), NULL, compressed)
        return True
    cdef bytes flat = bytes(<object>data)  # a copy, unless the node holds bytes
    packed.at = <const uint8_t *>PyBytes_AS_STRING(<PyObject *>flat)
    packed.end = packed.at + len(flat)
    begin_pack(pack)
    add_integer(pack, entries)
    add_integer(pack, 0)
    add_integer(pack, width)
    for i in range(width):
        field = PyTuple_GET_ITEM(<PyObject *>fields, i)
        add_text(pack, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field))
    add_integer(pack, 0)
    elements = 4 + width
    for i in range(entries):
        if (
            pack.size >= DISPUTED_MIN
            or not next_list(&packed, &size)
            or not next_integer(&packed, &ms)
            or not next_integer(&packed, &step)
        ):
            return False
        step = <int64_t>(<uint64_t>step - sequence)
        if size > 2 and next_list(&packed, &own):
            if size != 3 + own:
                return False
            add_integer(pack, 0)
            add_integer(pack, ms)
            add_integer(pack, step)
            add_integer(pack, own)
            names = packed
            for place in range(own):
                if not next_binary(&packed, &text, &size):
                    return False
            for place in range(own):
                if pack.size >= DISPUTED_MIN or not next_binary(&names, &text, &size):
                    return False
                add_text(pack, text, size)
                if not next_binary(&packed, &text, &size):
                    return False
                add_text(pack, text, size)
            add_integer(pack, 2 * own + 4)
            elements += 2 * own + 5
        else:
            if size != 2 + width:
                return False
            add_integer(pack, SAME_FIELDS)
            add_integer(pack, ms)
            add_integer(pack, step)
            for place in range(width):
                if pack.size >= DISPUTED_MIN or not next_binary(&packed, &text, &size):
                    return False
                add_text(pack, text, size)
            add_integer(pack, width + 3)
            elements += width + 4
    return put_pack(out, pack, elements, compressed)


# ---- keys

cdef int STAMP_SHIFT = key_usage.SHIFT

cdef struct Marks:  #: the fields of ``UsageMarks``; the opcode is 0 if keys get no marks
    int opcode
    int64_t unstamped, fresh, decay


cdef int put_mark(Sheet *out, Marks *marks, int64_t stamp) except -1:
    """Write what ``UsageMarks.encode`` returns."""
    cdef int64_t number, minutes
    if not (stamp and marks.fresh):
        number = marks.unstamped
    elif marks.opcode == IDLE:
        number = (max(0, marks.fresh - stamp) << STAMP_SHIFT) // 1000
    else:
        minutes = max(0, (marks.fresh >> 8) - (stamp >> 8))
        number = max(0, (stamp & 255) - (minutes // marks.decay if marks.decay else 0))
    put_byte(out, marks.opcode)
    return put_length(out, number) if marks.opcode == IDLE else put_byte(out, <int>number)


cdef class Writer:
    """Writes keys to a buffer. A large value is written in *steps*: an iterator, each of whose items is either bytes to
    append or None, after it has written some itself. No pointer is kept from one step to the next."""

    cdef Sheet out, pack
    cdef object packing
    cdef Marks marks
    cdef bint compressed
    cdef object steps  #: what is left of the last key, or None

    def __cinit__(self, packing, marks):
        self.packing, self.compressed = packing, packing.compressed
        if marks is not None:
            self.marks = Marks(marks.opcode, marks.unstamped, marks.fresh, marks.decay)

    def __dealloc__(self):
        PyMem_Free(self.out.start)
        PyMem_Free(self.pack.start)

    cdef bytes take(self):
        """Empty the buffer."""
        cdef bytes chunk = PyBytes_FromStringAndSize(self.out.start, self.out.size)
        self.out.size = 0
        return chunk

    def row_steps(self, value):
        cdef Py_ssize_t part = 0
        while put_rows(&self.out, <PyObject *>value, part, self.compressed):
            part += 1
            yield None

    cdef int put_large(self, PyObject *value) except -1:
        cdef PyObject *data = field_get(value, DATA)
        cdef Py_ssize_t part = 0
        put_length(&self.out, (<large.CompactBuckets>data).count)
        if (<large.CompactBuckets>data).size.bytes > STEP_BYTES:
            self.steps = self.row_steps(<object>value)
            return 0
        while put_rows(&self.out, value, part, self.compressed):
            part += 1
        return 0

    cdef int put_bytes(self, piece) except -1:
        return put(&self.out, <const char *>piece, len(piece)) if piece else 0

    cdef int put_nodes(self, list nodes) except -1:
        for node in nodes:
            put_key_of_node(&self.out, node.first)
            if not put_node(&self.out, &self.pack, node, self.compressed):
                self.put_bytes(self.packing.blob(stream_codec.node_blob(node)))
        return 0

    def stream_steps(self, value, list nodes):
        cdef list rest = []
        for first in range(0, len(nodes), STEP_NODES):
            self.put_nodes(nodes[first : first + STEP_NODES])
            yield None
        stream_codec.encode_after_nodes(value, rest, self.packing)
        yield from rest

    cdef int put_stream(self, value) except -1:
        cdef list nodes = [node for node in value.nodes if node.count]
        put_length(&self.out, len(nodes))
        if len(nodes) > STEP_NODES or value.groups or value.producers is not None:
            self.steps = self.stream_steps(value, nodes)
            return stream_codec.type_for(value)
        self.put_nodes(nodes)
        put_length(&self.out, value.length)
        put_id(&self.out, value.last_id)
        put_id(&self.out, value.first_id)
        put_id(&self.out, value.max_deleted_id)
        put_length(&self.out, value.entries_added)
        put_length(&self.out, 0)
        return TYPE_STREAM_2

    cdef int put_object(self, PyObject *value) except -1:
        """As ``put_value``, for a stream or a large hash, set or sorted set. BY_PYTHON for any other value."""
        cdef PyObject *kind = kind_of(value)
        if kind == STREAM:
            return self.put_stream(<object>value)
        cdef int made = large_type(value) if kind == HASH or kind == SET or kind == ZSET else BY_PYTHON
        if made != BY_PYTHON:
            self.put_large(value)
        return made

    cdef int put_steps(self, steps) except -1:
        for piece in steps or ():
            self.put_bytes(piece)
        return 0

    cdef int put_value(self, Entry *entry) except -1:
        """Write a value's body, or leave its ``steps``, and return its type."""
        cdef PyObject *kind = kind_of(object_of(entry)) if entry.kind == AS_OBJECT else NULL
        cdef int made = BY_PYTHON
        if entry.kind == AS_TEXT:
            put_text(&self.out, value_of(entry), value_size_of(entry), NULL, self.compressed)
            return TYPE_STRING
        if entry.kind > AS_OBJECT:
            made = put_small(&self.out, entry.kind, <uint8_t *>value_of(entry), self.compressed)
        elif kind == LIST:
            self.steps = list_codec.encode_nodes(<object>object_of(entry), self.packing)
            return TYPE_QUICKLIST_2
        elif kind != NULL:
            made = self.put_object(object_of(entry))
        if made != BY_PYTHON:
            return made
        value = view_value(entry)
        if type(value) is int:
            value = b"%d" % value
        if type(value) is bytes:
            put_text(&self.out, <bytes>value, len(value), <PyObject *>value, self.compressed)
            return TYPE_STRING
        self.steps = []
        return encode_value(value, self.steps, self.packing, key_of(entry)[: key_size_of(entry)], True)

    cdef object put_key(self, Entry *entry):
        """Write a key, and return the steps that are left of it, or None."""
        if entry.expires:
            put_byte(&self.out, EXPIRE_MS)
            put(&self.out, expiry_of(entry), 8)
        if self.marks.opcode:
            put_mark(&self.out, &self.marks, entry.stamp)
        cdef Py_ssize_t place = self.out.size
        put_byte(&self.out, TYPE_STRING)
        put_text(&self.out, key_of(entry), key_size_of(entry), NULL, self.compressed)
        cdef int kind = self.put_value(entry)
        self.out.start[place] = <char>kind
        steps, self.steps = self.steps, None
        return steps


def write_slot(KeyTable table not None, packing, marks, Py_ssize_t chunk):
    """See ``slot_writer_pure``."""
    cdef Writer writer = Writer(packing, marks)
    cdef uint32_t index = 0, place
    while index < table.bucket_count:
        prefetch_bucket(&table.buckets[index], 0)
        place = 0
        while index < table.bucket_count and place < table.buckets[index].capacity:
            if table.buckets[index].cells[place]:
                for piece in writer.put_key(entry_of(table.buckets[index].cells[place])) or ():
                    writer.put_bytes(piece)
                    if writer.out.size >= chunk:
                        yield writer.take()
                if writer.out.size >= chunk:
                    yield writer.take()
            place += 1
        index += 1
    yield writer.take()


def write_keys(KeyTable table not None, packing, list keys not None):
    """See ``slot_writer_pure``."""
    cdef Writer writer = Writer(packing, None)
    cdef Entry *entry
    cdef bytes key
    for key in keys:
        entry = find_entry(table, Key(key, len(key)))
        if entry != NULL:
            writer.put_steps(writer.put_key(entry))
    return writer.take()


def write_value(value, packing):
    """The type and body of a stream or of a large hash, set or sorted set. None for any other value."""
    cdef Writer writer = Writer(packing, None)
    put_byte(&writer.out, TYPE_STRING)
    cdef int kind = writer.put_object(<PyObject *>value)
    if kind == BY_PYTHON:
        return None
    writer.out.start[0] = <char>kind
    writer.put_steps(writer.steps)
    writer.steps = None  # they refer to the writer
    return writer.take()
