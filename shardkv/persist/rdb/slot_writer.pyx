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
from ...values.fields cimport ObjectField, field_get, object_field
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
from ...values.streams.nodes import Node
from ...values.streams import StreamValue
from ...values.zsets import ZSetValue
from . import list_codec, stream_codec
from .codecs import encode_value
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
    NO_EVICT = 241
    IDLE = 248
    EXPIRE_MS = 252
    NODE_PACKED = 2
    BY_PYTHON = -2  #: not a type: the Python codec must write this value
    #: Servers encode some element lengths differently. Listpacks large enough to contain one are left to Python.
    DISPUTED_MIN = 16386
    #: A collection of up to so many bytes in memory, or a stream of so many nodes, is written in one step.
    STEP_BYTES = 1 << 18
    STEP_NODES = 16

include "checksum.pxi"
include "slot_writer_parts/buffer.pxi"
include "slot_writer_parts/strings.pxi"
include "slot_writer_parts/collections.pxi"
include "slot_writer_parts/msgpack.pxi"
include "slot_writer_parts/streams.pxi"
include "slot_writer_parts/usage.pxi"


cdef class Writer:
    """Writes keys to a buffer. A large value is written in *steps*: an iterator, each of whose items is either bytes to
    append or None, after it has written some itself. No pointer is kept from one step to the next."""

    cdef Buffer out, pack
    cdef object packing
    cdef Marks marks
    cdef set blessed  #: the blessed keys of the slot, or None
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
                self.put_bytes(self.packing.blob(stream_codec.node_blob(node, self.packing)))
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
            return stream_codec.type_for(value, self.packing)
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
            made = put_compact(&self.out, entry.kind, <uint8_t *>value_of(entry), self.compressed)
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
        if self.blessed is not None and key_of(entry)[: key_size_of(entry)] in self.blessed:
            put_byte(&self.out, NO_EVICT)
        cdef Py_ssize_t place = self.out.size
        put_byte(&self.out, TYPE_STRING)
        put_text(&self.out, key_of(entry), key_size_of(entry), NULL, self.compressed)
        cdef int kind = self.put_value(entry)
        self.out.start[place] = <char>kind
        steps, self.steps = self.steps, None
        return steps


def write_slot(KeyTable table not None, packing, marks, Py_ssize_t chunk, set blessed=None):
    """See ``slot_writer_pure``."""
    cdef Writer writer = Writer(packing, marks)
    cdef uint32_t index = 0, place
    writer.blessed = blessed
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


cdef Buffer payload = Buffer(NULL, 0, 0)


cdef const char *write_payload(Entry *entry, bint compressed, Py_ssize_t *size) except? NULL:
    """The payload of a short string or a compact collection, which lasts until the next call. NULL for other values."""
    cdef int kind = TYPE_STRING
    payload.size = 0
    put_byte(&payload, kind)
    if entry.kind == AS_TEXT:
        put_text(&payload, value_of(entry), value_size_of(entry), NULL, compressed)
    elif entry.kind > AS_OBJECT:
        if small_size(entry.kind, <uint8_t *>value_of(entry)) > PAYLOAD_VALUE_MAX:
            return NULL
        kind = put_compact(&payload, entry.kind, <uint8_t *>value_of(entry), compressed)
        if kind == BY_PYTHON:
            return NULL
    else:
        value = view_value(entry)
        if type(value) is int:
            value = b"%d" % value
        if type(value) is not bytes or len(value) > PAYLOAD_VALUE_MAX:
            return NULL
        put_text(&payload, <bytes>value, len(value), <PyObject *>value, compressed)
    payload.start[0] = <char>kind
    reserve(&payload, FOOTER)
    seal(<uint8_t *>payload.start, payload.size)
    size[0] = payload.size + FOOTER
    return payload.start
