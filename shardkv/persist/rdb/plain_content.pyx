"""The content of a DUMP payload in one form for all encodings, byte for byte as ``plain_content_pure`` gives it."""

import sys

from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.stdlib cimport qsort
from libc.string cimport memcmp

from ...values.pack_format cimport (
    AS_INTSET, PACK_END, element_score, element_text, intset_member, is_intset, is_listpack, next_element, pack_first,
    small_rows,
)

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

include "primitives.pxi"
include "slot_writer_parts/buffer.pxi"

cdef enum:
    FOOTER = 10
    NODE_PLAIN = 1


cdef struct Row:  #: an element in MessagePack, with its value or score
    Py_ssize_t offset, size  #: in the buffer
    Py_ssize_t head, length  #: the bytes before the element's text, and those of that text
    const char *text


cdef int put_big_endian(Buffer *out, int tag, uint64_t number, int width) except -1:
    cdef int place
    reserve(out, 1 + width)
    out.start[out.size] = <char>tag
    for place in range(width):
        out.start[out.size + width - place] = <char>(number >> 8 * place)
    out.size += 1 + width
    return 0


cdef int compare_rows(const void *one, const void *other) noexcept nogil:
    cdef const Row *a = <const Row *>one
    cdef const Row *b = <const Row *>other
    return memcmp(a.text, b.text, min(a.length, b.length)) or (a.length > b.length) - (a.length < b.length)


cdef class Rows:
    """Collects the rows of one collection."""

    cdef Buffer texts, rows, out
    cdef char tag  #: l, s, h or z
    cdef bint is_open  #: the last row lacks its value or score

    def __dealloc__(self):
        PyMem_Free(self.texts.start)
        PyMem_Free(self.rows.start)
        PyMem_Free(self.out.start)

    cdef inline int add(self, const char *text, Py_ssize_t size) except -1:
        """Add an element, or the value of a field."""
        cdef Row row
        cdef bint is_first = not self.is_open
        row.offset = self.texts.size
        if is_first and self.tag in b"hz":
            put_byte(&self.texts, 0x92)
        if size < 1 << 8:
            put_big_endian(&self.texts, 0xC4, size, 1)
        else:
            put_big_endian(&self.texts, 0xC5 if size < 1 << 16 else 0xC6, size, 2 if size < 1 << 16 else 4)
        row.head, row.length = self.texts.size - row.offset, size
        put(&self.texts, text, size)
        self.is_open = is_first and self.tag in b"hz"
        return put(&self.rows, &row, sizeof(Row)) if is_first else 0

    cdef bint add_score(self, double score) except -1:
        cdef uint64_t bits
        memcpy(&bits, &score, 8)
        put_big_endian(&self.texts, 0xCB, 0 if score == 0 else bits, 8)
        self.is_open = False
        return score == score

    cdef bint add_string(self, Source *source) except -1:
        cdef Text text
        if not read_text(source, &text):
            return False
        if text.at != NULL and not text.packed:
            self.add(<const char *>text.at, text.size)
        elif (string := bytes_of(&text)) is None:
            return False
        else:
            self.add(string, len(string))
        return True

    cdef bint add_packed(self, Source *source, bint is_numbers) except -1:
        """Add the elements of a listpack, or of an intset."""
        cdef char[DIGITS_MAX] digits
        cdef const char *element
        cdef Py_ssize_t size, index
        cdef Text text
        if not read_text(source, &text) or text.at == NULL:
            return False
        cdef uint8_t *at = <uint8_t *>text.at
        if text.packed:
            if (expanded := bytes_of(&text)) is None:
                return False
            at = <uint8_t *>PyBytes_AS_STRING(expanded)
        if not (is_intset(at, text.size) if is_numbers else is_listpack(at, text.size)):
            return False
        if is_numbers:
            for index in range(small_rows(AS_INTSET, at)):
                element = spell_integer(intset_member(at, index), digits, &size)
                self.add(element, size)
            return True
        at = pack_first(at)
        while at[0] != PACK_END:
            if self.is_open and self.tag == c"z":
                if not self.add_score(element_score(at)):
                    return False
            else:
                element = element_text(at, digits, &size)
                self.add(element, size)
            at = next_element(at)
        return True

    cdef bint add_rows(self, int kind, Source *source) except -1:
        """Add the rows of a collection that is not packed as a whole, or the nodes of a list."""
        cdef Py_ssize_t count, container = NODE_PLAIN
        cdef double score
        if not read_length(source, &count):
            return False
        for _ in range(count):
            if kind == TYPE_QUICKLIST_2 and not read_length(source, &container):
                return False
            if not (self.add_string(source) if container == NODE_PLAIN else self.add_packed(source, False)):
                return False
            if kind == TYPE_HASH and not self.add_string(source):
                return False
            if kind == TYPE_ZSET_2:
                if source.end - source.at < 8:
                    return False
                memcpy(&score, source.at, 8)
                source.at += 8
                if not self.add_score(score):
                    return False
        return True

    cdef bytes content(self):
        cdef Row *rows = <Row *>self.rows.start
        cdef Py_ssize_t index, count = self.rows.size // sizeof(Row)
        if self.is_open or not count:
            return None
        for index in range(count):
            rows[index].size = (rows[index + 1].offset if index + 1 < count else self.texts.size) - rows[index].offset
            rows[index].text = self.texts.start + rows[index].offset + rows[index].head
        if self.tag != c"l":
            qsort(rows, count, sizeof(Row), compare_rows)
        put_byte(&self.out, self.tag)
        if count < 16:
            put_byte(&self.out, 0x90 | count)
        else:
            put_big_endian(&self.out, 0xDC if count < 1 << 16 else 0xDD, count, 2 if count < 1 << 16 else 4)
        for index in range(count):
            put(&self.out, self.texts.start + rows[index].offset, rows[index].size)
        return self.out.start[: self.out.size]


cdef bytes string_content(Source *source):
    cdef Text text
    if not read_text(source, &text) or source.at != source.end:
        return None
    cdef bytes string = bytes_of(&text)
    return None if string is None or string.startswith(b"HYLL") else b"t" + string


def plain_content(bytes payload not None):
    """None if the payload must be decoded to tell: it is invalid, or not in one of the usual encodings."""
    if len(payload) <= FOOTER:
        return None
    cdef const uint8_t *start = <const uint8_t *>PyBytes_AS_STRING(payload)
    cdef Source source = Source(start + 1, start + len(payload) - FOOTER)
    cdef int kind = start[0]
    if kind == TYPE_STRING:
        return string_content(&source)
    cdef Rows rows = Rows.__new__(Rows)
    if kind in (TYPE_SET, TYPE_INTSET, TYPE_SET_LISTPACK):
        rows.tag = c"s"
    elif kind in (TYPE_HASH, TYPE_HASH_LISTPACK):
        rows.tag = c"h"
    elif kind in (TYPE_ZSET_2, TYPE_ZSET_LISTPACK):
        rows.tag = c"z"
    elif kind == TYPE_QUICKLIST_2:
        rows.tag = c"l"
    else:
        return None
    if kind in (TYPE_SET, TYPE_HASH, TYPE_ZSET_2, TYPE_QUICKLIST_2):
        is_read = rows.add_rows(kind, &source)
    else:
        is_read = rows.add_packed(&source, kind == TYPE_INTSET)
    return rows.content() if is_read and source.at == source.end else None


def common_content(payload, other):
    """The content of two payloads if both have the same. None otherwise, and for anything but bytes."""
    if type(payload) is not bytes or type(other) is not bytes:
        return None
    cdef Py_ssize_t size = len(<bytes>payload)
    content = plain_content(payload)
    if content is None or (size == len(<bytes>other) and not memcmp(<char *>payload, <char *>other, size - FOOTER)):
        return content
    return content if content == plain_content(other) else None
