"""Compiled encoding of a slot's keys, byte for byte the same as ``slot_writer_pure``.

Strings and small collections are written directly from their in-memory form. The Python codecs write the rest: field
expiry, consumer groups, long lists and large listpacks.
"""

import sys

from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from libc.stdint cimport int8_t, int16_t, int32_t, int64_t, uint8_t, uint32_t, uint64_t
from libc.string cimport memcpy, memset

from ...keyspace.table.compact cimport (
    AS_TEXT, Bucket, Entry, Key, KeyTable, entry_of, expiry_of, find_entry, key_of, key_size_of, prefetch_bucket, value_of,
    view_value,
)
from ...values.hashes import HashValue
from ...values.listpack import Listpack
from ...values.lists import ListValue
from ...values.sets import SetValue
from ...values.streams import StreamValue
from ...values.zsets import ZSetValue
from .codecs import encode_value
from .fields cimport field_of, offset_of
from .lzf import compress

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

cdef extern from "Python.h":
    int Py_DTSF_ADD_DOT_0
    PyObject *Py_None
    PyObject *Py_True
    PyObject *kind_of "(PyObject *)Py_TYPE"(PyObject *) noexcept
    char *PyOS_double_to_string(double, char, int, int, int *) except NULL
    bint PyBytes_CheckExact(PyObject *) noexcept
    char *PyBytes_AS_STRING(PyObject *) noexcept
    Py_ssize_t PyBytes_GET_SIZE(PyObject *) noexcept
    bint PyLong_CheckExact(PyObject *) noexcept
    long long PyLong_AsLongLong(PyObject *) except? -1
    unsigned long long PyLong_AsUnsignedLongLongMask(object) except? -1
    char *PyByteArray_AS_STRING(PyObject *) noexcept
    double PyFloat_AsDouble(PyObject *) except? -1
    bint PyDict_CheckExact(PyObject *) noexcept
    Py_ssize_t PyDict_GET_SIZE(PyObject *) noexcept
    bint PyDict_Next(PyObject *, Py_ssize_t *, PyObject **, PyObject **) noexcept
    bint PyList_CheckExact(PyObject *) noexcept
    Py_ssize_t PyList_GET_SIZE(PyObject *) noexcept
    PyObject *PyList_GET_ITEM(PyObject *, Py_ssize_t) noexcept
    PyObject *PyTuple_GET_ITEM(PyObject *, Py_ssize_t) noexcept

cdef PyObject *HASH = <PyObject *>HashValue
cdef PyObject *LIST = <PyObject *>ListValue
cdef PyObject *SET = <PyObject *>SetValue
cdef PyObject *ZSET = <PyObject *>ZSetValue
cdef PyObject *STREAM = <PyObject *>StreamValue
cdef PyObject *LISTPACK = <PyObject *>Listpack

cdef Py_ssize_t HASH_DATA = offset_of(HashValue, "_data")
cdef Py_ssize_t HASH_TABLE = offset_of(HashValue, "_table")
cdef Py_ssize_t HASH_TIMES = offset_of(HashValue, "times")
cdef Py_ssize_t SET_DATA = offset_of(SetValue, "_data")
cdef Py_ssize_t ZSET_PACKED = offset_of(ZSetValue, "_packed")
cdef Py_ssize_t ZSET_ORDER = offset_of(ZSetValue, "_order")
cdef Py_ssize_t ZSET_LISTPACK = offset_of(ZSetValue, "_listpack")
cdef Py_ssize_t LIST_PACKED = offset_of(ListValue, "_packed")
cdef Py_ssize_t LIST_FRONT = offset_of(ListValue, "_front")
cdef Py_ssize_t LIST_BACK = offset_of(ListValue, "_back")
cdef Py_ssize_t LIST_NODES = offset_of(ListValue, "_nodes")
cdef Py_ssize_t LIST_WHOLE = offset_of(ListValue, "_whole")

cdef enum:
    # types and opcodes, as in opcodes.py
    TYPE_STRING = 0
    TYPE_SET = 2
    TYPE_HASH = 4
    TYPE_INTSET = 11
    TYPE_HASH_LISTPACK = 16
    TYPE_ZSET_LISTPACK = 17
    TYPE_QUICKLIST_2 = 18
    TYPE_STREAM_2 = 19
    EXPIRE_MS = 252
    NODE_PACKED = 2
    BY_PYTHON = -2  #: not a type: the Python codec must write this value
    COMPRESS_MIN = 20
    SAVING = 4
    #: Servers encode some element lengths differently. Listpacks large enough to contain one are left to Python.
    DISPUTED_MIN = 16386
    LISTPACK_HEADER = 6
    #: The flag of an entry whose fields are those of its node.
    SAME_FIELDS = 2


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


cdef bint is_integer(const char *text, Py_ssize_t size, int64_t *number) noexcept:
    """Whether a text is a signed 64-bit integer in its one canonical form."""
    cdef bint below = size > 0 and text[0] == c"-"
    cdef uint64_t found = 0
    cdef Py_ssize_t at = below
    if size == below or size - below > 19 or (text[at] == c"0" and size > 1):
        return False
    while at < size:
        if not c"0" <= text[at] <= c"9":
            return False
        found = 10 * found + <uint64_t>(text[at] - c"0")
        at += 1
    if found > <uint64_t>0x7FFFFFFFFFFFFFFF + below:
        return False
    number[0] = <int64_t>(0 - found if below else found)
    return True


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


# ---- listpacks

cdef int add_integer(Sheet *pack, int64_t number) except -1:
    cdef uint8_t[10] entry
    cdef int size
    if 0 <= number < 128:
        entry[0] = <uint8_t>number
        size = 1
    elif -4096 <= number < 4096:
        entry[0] = <uint8_t>(0xC0 | (number >> 8 & 0x1F))
        entry[1] = <uint8_t>number
        size = 2
    else:
        if -0x8000 <= number < 0x8000:
            entry[0], size = 0xF1, 3
        elif -0x800000 <= number < 0x800000:
            entry[0], size = 0xF2, 4
        elif -0x80000000LL <= number < 0x80000000LL:
            entry[0], size = 0xF3, 5
        else:
            entry[0], size = 0xF4, 9
        memcpy(&entry[1], &number, size - 1)
    entry[size] = <uint8_t>size
    return put(pack, entry, size + 1)


cdef int add_string(Sheet *pack, const char *text, Py_ssize_t size) except -1:
    cdef uint8_t[5] head
    cdef uint32_t length = <uint32_t>size
    cdef int before
    if size >= DISPUTED_MIN:
        pack.size += DISPUTED_MIN  # the listpack will not be used
        return need(pack, 0)
    if size < 64:
        head[0] = <uint8_t>(0x80 | size)
        before = 1
    elif size < 4096:
        head[0] = <uint8_t>(0xE0 | size >> 8)
        head[1] = <uint8_t>size
        before = 2
    else:
        head[0] = 0xF0
        memcpy(&head[1], &length, 4)
        before = 5
    put(pack, head, before)
    put(pack, text, size)
    size += before
    if size < 128:
        return put_byte(pack, <int>size)
    # Two bytes suffice below DISPUTED_MIN.
    put_byte(pack, <int>(size >> 7 & 0x7F))
    return put_byte(pack, <int>(size & 0x7F | 0x80))


cdef int add_text(Sheet *pack, const char *text, Py_ssize_t size) except -1:
    """An element of any kind."""
    cdef int64_t number
    if 0 < size <= 20 and text[0] <= c"9" and is_integer(text, size, &number):
        return add_integer(pack, number)
    return add_string(pack, text, size)


cdef int add_score(Sheet *pack, double score) except -1:
    cdef char *text
    if -9007199254740992.0 < score < 9007199254740992.0 and score == <double><int64_t>score:
        return add_integer(pack, <int64_t>score)
    text = PyOS_double_to_string(score, c"r", 0, Py_DTSF_ADD_DOT_0, NULL)
    try:
        return add_string(pack, text, len(text))
    finally:
        PyMem_Free(text)


cdef int begin_pack(Sheet *pack) except -1:
    pack.size = 0
    need(pack, LISTPACK_HEADER)
    pack.size = LISTPACK_HEADER
    return 0


cdef bint put_pack(Sheet *out, Sheet *pack, Py_ssize_t count, bint compressed) except -1:
    """Write the assembled listpack, unless it must be left to Python."""
    cdef uint32_t total
    if pack.size + 1 >= DISPUTED_MIN:
        return False
    put_byte(pack, 0xFF)
    total = <uint32_t>pack.size
    memcpy(pack.start, &total, 4)
    pack.start[4] = <char>count  # elements take two bytes at least: the count is a short one
    pack.start[5] = <char>(count >> 8)
    put_blob(out, pack.start, pack.size, NULL, compressed)
    return True


# ---- collections that msgpack has packed

cdef struct Packed:
    const uint8_t *at
    const uint8_t *end
    Py_ssize_t count  #: elements, pairs of a map


cdef uint64_t big_endian(const uint8_t *at, int width) noexcept:
    cdef uint64_t number = 0
    cdef int place
    for place in range(width):
        number = number << 8 | at[place]
    return number


cdef bint open_packed(PyObject *data, Packed *packed) noexcept:
    cdef int width
    packed.at = <const uint8_t *>PyBytes_AS_STRING(data)
    packed.end = packed.at + PyBytes_GET_SIZE(data)
    if packed.at == packed.end:
        return False
    if 0x80 <= packed.at[0] < 0xA0:
        packed.count = packed.at[0] & 15
        packed.at += 1
        return True
    width = 4 if packed.at[0] & 1 else 2
    if not 0xDC <= packed.at[0] <= 0xDF or packed.end - packed.at <= width:
        return False
    packed.count = <Py_ssize_t>big_endian(packed.at + 1, width)
    packed.at += 1 + width
    return True


cdef bint next_string(Packed *packed, const char **text, Py_ssize_t *size) noexcept:
    cdef int width = 0
    cdef uint8_t head
    if packed.at == packed.end:
        return False
    head = packed.at[0]
    packed.at += 1
    if (head & 0xE0) == 0xA0:
        size[0] = head & 31
    else:
        width = 2 if head == 0xDA else 4 if head == 0xDB else 0
        if not width or packed.end - packed.at < width:
            return False
        size[0] = <Py_ssize_t>big_endian(packed.at, width)
        packed.at += width
    if packed.end - packed.at < size[0]:
        return False
    text[0] = <const char *>packed.at
    packed.at += size[0]
    return True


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


cdef bint add_packed_score(Sheet *pack, Packed *packed) except -1:
    """Add a msgpack number; False if the item is not one."""
    cdef int64_t number = 0
    cdef uint64_t raw
    cdef double score
    if packed.end - packed.at >= 9 and packed.at[0] == 0xCB:
        raw = big_endian(packed.at + 1, 8)
        packed.at += 9
        memcpy(&score, &raw, 8)
        add_score(pack, score)
        return True
    if not next_integer(packed, &number):
        return False
    add_integer(pack, number)
    return True


cdef bint put_strings(Sheet *out, Packed *packed, Py_ssize_t count, Py_ssize_t before, bint compressed) except -1:
    """Write packed strings one by one. If one is no string, the output is cut back to ``before``."""
    cdef const char *text = NULL
    cdef Py_ssize_t size = 0
    for _ in range(count):
        if not next_string(packed, &text, &size):
            out.size = before
            return False
        put_text(out, text, size, NULL, compressed)
    return True


# ---- values: each gives its type, or BY_PYTHON with nothing written

cdef int put_hash(Sheet *out, Sheet *pack, PyObject *value, bint compressed) except -1:
    cdef PyObject *data = field_of(value, HASH_DATA)
    cdef PyObject *times = field_of(value, HASH_TIMES)
    cdef PyObject *field
    cdef PyObject *held
    cdef Py_ssize_t place = 0, i, size = 0, before = out.size
    cdef const char *text = NULL
    cdef Packed packed
    if times != Py_None and len(<object>times):
        return BY_PYTHON
    if kind_of(data) == LISTPACK:
        put_blob(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), data, compressed)
        return TYPE_HASH_LISTPACK
    if PyDict_CheckExact(data):
        if field_of(value, HASH_TABLE) == Py_True:
            put_length(out, PyDict_GET_SIZE(data))
            while PyDict_Next(data, &place, &field, &held):
                put_text(out, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field), field, compressed)
                put_text(out, PyBytes_AS_STRING(held), PyBytes_GET_SIZE(held), held, compressed)
            return TYPE_HASH
        begin_pack(pack)
        while PyDict_Next(data, &place, &field, &held) and pack.size < DISPUTED_MIN:
            add_text(pack, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field))
            add_text(pack, PyBytes_AS_STRING(held), PyBytes_GET_SIZE(held))
        return TYPE_HASH_LISTPACK if put_pack(out, pack, 2 * PyDict_GET_SIZE(data), compressed) else BY_PYTHON
    if not PyBytes_CheckExact(data) or not open_packed(data, &packed):
        return BY_PYTHON
    if field_of(value, HASH_TABLE) == Py_True:
        put_length(out, packed.count)
        return TYPE_HASH if put_strings(out, &packed, 2 * packed.count, before, compressed) else BY_PYTHON
    begin_pack(pack)
    for i in range(2 * packed.count):
        if pack.size >= DISPUTED_MIN or not next_string(&packed, &text, &size):
            return BY_PYTHON
        add_text(pack, text, size)
    return TYPE_HASH_LISTPACK if put_pack(out, pack, 2 * packed.count, compressed) else BY_PYTHON


cdef int put_set(Sheet *out, Sheet *pack, PyObject *value, bint compressed) except -1:
    cdef PyObject *data = field_of(value, SET_DATA)
    cdef PyObject *member
    cdef PyObject *held
    cdef Py_ssize_t place = 0, before = out.size
    cdef Packed packed
    cdef Py_buffer numbers
    cdef uint32_t[2] head
    if PyBytes_CheckExact(data):
        if not open_packed(data, &packed):
            return BY_PYTHON
        put_length(out, packed.count)
        return TYPE_SET if put_strings(out, &packed, packed.count, before, compressed) else BY_PYTHON
    if PyDict_CheckExact(data):
        put_length(out, PyDict_GET_SIZE(data))
        while PyDict_Next(data, &place, &member, &held):
            put_text(out, PyBytes_AS_STRING(member), PyBytes_GET_SIZE(member), member, compressed)
        return TYPE_SET
    if (<object>value).numbers is None:
        return BY_PYTHON
    PyObject_GetBuffer(<object>data, &numbers, PyBUF_SIMPLE)
    try:
        head[0] = <uint32_t>numbers.itemsize
        head[1] = <uint32_t>(numbers.len // numbers.itemsize)
        pack.size = 0
        put(pack, head, 8)
        put(pack, numbers.buf, numbers.len)
    finally:
        PyBuffer_Release(&numbers)
    put_blob(out, pack.start, pack.size, NULL, compressed)
    return TYPE_INTSET


cdef int put_zset(Sheet *out, Sheet *pack, PyObject *value, bint compressed) except -1:
    cdef PyObject *data = field_of(value, ZSET_PACKED)
    cdef PyObject *entry
    cdef PyObject *member
    cdef Py_ssize_t i, count, size = 0
    cdef const char *text = NULL
    cdef Packed packed
    if kind_of(data) == LISTPACK:
        put_blob(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), data, compressed)
        return TYPE_ZSET_LISTPACK
    if field_of(value, ZSET_LISTPACK) != Py_True:
        return BY_PYTHON
    begin_pack(pack)
    if PyBytes_CheckExact(data):
        if not open_packed(data, &packed):
            return BY_PYTHON
        count = packed.count
        for i in range(count // 2):
            if pack.size >= DISPUTED_MIN or not next_string(&packed, &text, &size):
                return BY_PYTHON
            add_text(pack, text, size)
            if not add_packed_score(pack, &packed):
                return BY_PYTHON
    else:
        data = field_of(value, ZSET_ORDER)
        if not PyList_CheckExact(data):
            return BY_PYTHON
        count = 2 * PyList_GET_SIZE(data)
        for i in range(count // 2):
            if pack.size >= DISPUTED_MIN:
                return BY_PYTHON
            entry = PyList_GET_ITEM(data, i)
            member = PyTuple_GET_ITEM(entry, 1)
            add_text(pack, PyBytes_AS_STRING(member), PyBytes_GET_SIZE(member))
            add_score(pack, PyFloat_AsDouble(PyTuple_GET_ITEM(entry, 0)))
    return TYPE_ZSET_LISTPACK if put_pack(out, pack, count, compressed) else BY_PYTHON


cdef int put_list(Sheet *out, Sheet *pack, PyObject *value, bint compressed) except -1:
    cdef PyObject *data = field_of(value, LIST_PACKED)
    cdef PyObject *front
    cdef PyObject *element
    cdef Py_ssize_t i, count, size = 0, before = out.size
    cdef const char *text = NULL
    cdef Packed packed
    if kind_of(data) == LISTPACK:
        put_byte(out, 1)
        put_byte(out, NODE_PACKED)
        put_blob(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data), data, compressed)
        return TYPE_QUICKLIST_2
    if field_of(value, LIST_WHOLE) != Py_True or field_of(value, LIST_NODES) != Py_None:
        return BY_PYTHON
    begin_pack(pack)
    if PyBytes_CheckExact(data):
        if not open_packed(data, &packed):
            return BY_PYTHON
        count = packed.count
        for i in range(count):
            if pack.size >= DISPUTED_MIN or not next_string(&packed, &text, &size):
                return BY_PYTHON
            add_text(pack, text, size)
    else:
        front, data = field_of(value, LIST_FRONT), field_of(value, LIST_BACK)
        count = PyList_GET_SIZE(front) + PyList_GET_SIZE(data)
        for i in range(count):
            if pack.size >= DISPUTED_MIN:
                return BY_PYTHON
            if i < PyList_GET_SIZE(front):
                element = PyList_GET_ITEM(front, PyList_GET_SIZE(front) - 1 - i)
            else:
                element = PyList_GET_ITEM(data, i - PyList_GET_SIZE(front))
            add_text(pack, PyBytes_AS_STRING(element), PyBytes_GET_SIZE(element))
    if not count:
        return BY_PYTHON
    put_byte(out, 1)
    put_byte(out, NODE_PACKED)
    if put_pack(out, pack, count, compressed):
        return TYPE_QUICKLIST_2
    out.size = before
    return BY_PYTHON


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
    cdef object data = node.data, first = node.first
    cdef tuple fields = node.fields
    cdef uint64_t sequence = PyLong_AsUnsignedLongLongMask(first)
    cdef Py_ssize_t entries = node.count, width = len(fields), elements, own, i, place, size = 0
    cdef int64_t ms = 0, step = 0
    cdef const char *text = NULL
    cdef Packed packed, names
    cdef PyObject *field
    if kind_of(<PyObject *>data) == LISTPACK:
        put_blob(out, PyBytes_AS_STRING(<PyObject *>data), len(data), <PyObject *>data, compressed)
        return True
    packed.at = <const uint8_t *>(
        PyByteArray_AS_STRING(<PyObject *>data) if type(data) is bytearray else PyBytes_AS_STRING(<PyObject *>data)
    )
    packed.end = packed.at + len(data)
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


cdef int put_stream(Sheet *out, Sheet *pack, object value, bint compressed) except -1:
    """A stream without groups."""
    cdef Py_ssize_t before = out.size, count = 0
    cdef object node
    if value.groups or value.producers is not None:
        return BY_PYTHON
    for node in value.nodes:
        if node.count:
            count += 1
    put_length(out, count)
    for node in value.nodes:
        if node.count:
            put_key_of_node(out, node.first)
            if not put_node(out, pack, node, compressed):
                out.size = before
                return BY_PYTHON
    put_length(out, value.length)
    put_id(out, value.last_id)
    put_id(out, value.first_id)
    put_id(out, value.max_deleted_id)
    put_length(out, value.entries_added)
    put_length(out, 0)
    return TYPE_STREAM_2


cdef int put_value(Sheet *out, Sheet *pack, PyObject *key, PyObject *value, object packing, bint compressed) except -1:
    """Write a value's body and return its type."""
    cdef PyObject *kind = kind_of(value)
    cdef int made = BY_PYTHON
    cdef object piece
    cdef list pieces
    if PyLong_CheckExact(value):
        text = b"%d" % <object>value
        put_text(out, PyBytes_AS_STRING(<PyObject *>text), len(text), <PyObject *>text, compressed)
        return TYPE_STRING
    if kind == HASH:
        made = put_hash(out, pack, value, compressed)
    elif kind == SET:
        made = put_set(out, pack, value, compressed)
    elif kind == ZSET:
        made = put_zset(out, pack, value, compressed)
    elif kind == LIST:
        made = put_list(out, pack, value, compressed)
    elif kind == STREAM:
        made = put_stream(out, pack, <object>value, compressed)
    if made == BY_PYTHON:
        pieces = []
        made = encode_value(<object>value, pieces, packing, <object>key, True)
        for piece in pieces:
            put(out, PyBytes_AS_STRING(<PyObject *>piece), len(piece))
    return made


cdef int put_key(Sheet *out, Sheet *pack, Entry *entry, object packing, bint compressed, object mark) except -1:
    cdef Py_ssize_t place
    cdef int kind
    key = key_of(entry)[: key_size_of(entry)] if mark is not None or entry.kind != AS_TEXT else None
    if entry.expires:
        put_byte(out, EXPIRE_MS)
        put(out, expiry_of(entry), 8)
    if mark is not None:
        marked = mark(key)
        put(out, PyBytes_AS_STRING(<PyObject *>marked), len(marked))
    place = out.size
    put_byte(out, TYPE_STRING)
    put_text(out, key_of(entry), key_size_of(entry), NULL, compressed)
    if entry.kind == AS_TEXT:
        return put_text(out, value_of(entry), entry.value_size, NULL, compressed)
    value = view_value(entry)
    if type(value) is bytes:
        return put_text(out, PyBytes_AS_STRING(<PyObject *>value), len(value), <PyObject *>value, compressed)
    kind = put_value(out, pack, <PyObject *>key, <PyObject *>value, packing, compressed)
    out.start[place] = <char>kind
    return 0


def write_slot(KeyTable table not None, packing, mark, list keys=None):
    """See ``slot_writer_pure``."""
    cdef Sheet out = Sheet(NULL, 0, 0)
    cdef Sheet pack = Sheet(NULL, 0, 0)
    cdef bint compressed = packing.compressed
    cdef uint32_t index, place
    cdef Bucket *bucket
    cdef Entry *entry
    cdef bytes key
    try:
        if keys is None:
            for index in range(table.bucket_count):
                bucket = &table.buckets[index]
                prefetch_bucket(bucket, 0)
                for place in range(bucket.capacity):
                    if bucket.cells[place]:
                        put_key(&out, &pack, entry_of(bucket.cells[place]), packing, compressed, mark)
        else:
            for key in keys:
                entry = find_entry(table, Key(key, len(key)))
                if entry != NULL:
                    put_key(&out, &pack, entry, packing, compressed, mark)
        return PyBytes_FromStringAndSize(out.start, out.size)
    finally:
        PyMem_Free(out.start)
        PyMem_Free(pack.start)
