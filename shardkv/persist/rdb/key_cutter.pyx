"""Turns the keys of a snapshot into RESTORE requests without decoding their values.

It stops before a key of any other type than the plain ones, and before one that is incomplete or invalid. ``reader``,
which reads all keys in a pure Python build, handles that one. The server that gets a request validates the value.
"""

import sys

from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.stdint cimport int64_t

from ...values.pack_format cimport PACK_END, element_text, is_listpack, next_element, pack_count, pack_first

if sys.byteorder != "little":
    raise ModuleNotFoundError("this module requires a little-endian machine", name=__name__)

include "primitives.pxi"
include "checksum.pxi"
include "slot_writer_parts/buffer.pxi"


cdef struct Options:  #: -1 stands for one that a key does not have
    int64_t expires_at
    Py_ssize_t idle, frequency


cdef bint read_options(Source *source, Options *options) noexcept:
    """Read the opcodes before a key. If this succeeds, another byte follows."""
    options.expires_at = options.idle = options.frequency = -1
    while source.end - source.at > 9:
        if source.at[0] == EXPIRE_MS:
            memcpy(&options.expires_at, source.at + 1, 8)
            source.at += 9
            if options.expires_at < 0:
                return False
        elif source.at[0] == FREQ:
            options.frequency = source.at[1]
            source.at += 2
        elif source.at[0] == IDLE:
            source.at += 1
            if not read_length(source, &options.idle):
                return False
        else:
            return True
    return False


cdef int put_size(Buffer *out, Py_ssize_t size) except -1:
    """An RDB length below 4 GB."""
    cdef int shift
    if size >= 1 << 6:
        put_byte(out, 0x80)
        for shift in (24, 16, 8):
            put_byte(out, size >> shift & 255)
    return put_byte(out, size & 255)


cdef bint put_members(Buffer *out, Source *source) except -1:
    """Write a set's listpack as single members, because Redis 7.0 has no such listpacks."""
    cdef char[DIGITS_MAX] digits
    cdef const char *member
    cdef Py_ssize_t size
    cdef Text text
    if not read_text(source, &text) or (pack := bytes_of(&text)) is None:
        return False
    cdef uint8_t *at = <uint8_t *>PyBytes_AS_STRING(pack)
    if not is_listpack(at, len(pack)) or not pack_count(at):
        return False
    put_byte(out, TYPE_SET)
    put_size(out, pack_count(at))
    at = pack_first(at)
    while at[0] != PACK_END:
        member = element_text(at, digits, &size)
        put_size(out, size)
        put(out, member, size)
        at = next_element(at)
    return True


cdef bint put_value(Buffer *out, int kind, Source *source) except -1:
    """Write a value with its type, in a form that Redis 7.0 reads."""
    cdef const uint8_t *start = source.at
    cdef Extent extent
    cdef Text text
    if kind == TYPE_SET_LISTPACK:
        return put_members(out, source)
    if kind in (TYPE_STRING, TYPE_INTSET, TYPE_HASH_LISTPACK, TYPE_ZSET_LISTPACK):
        if not read_text(source, &text):
            return False
    elif kind not in (TYPE_SET, TYPE_HASH, TYPE_ZSET_2, TYPE_QUICKLIST_2):
        return False
    elif not skim(kind, source, &extent) or not extent.rows:
        return False
    put_byte(out, kind)
    put(out, start, source.at - start)
    return True


cdef int put_word(Buffer *out, const char *text, Py_ssize_t size) except -1:
    cdef char[DIGITS_MAX] buffer
    cdef Py_ssize_t width
    cdef const char *digits = spell_integer(size, buffer, &width)
    put_byte(out, c"$")
    put(out, digits, width)
    put(out, <char *>b"\r\n", 2)
    put(out, text, size)
    return put(out, <char *>b"\r\n", 2)


cdef int put_number(Buffer *out, int64_t number) except -1:
    cdef char[DIGITS_MAX] buffer
    cdef Py_ssize_t size
    cdef const char *digits = spell_integer(number, buffer, &size)
    return put_word(out, digits, size)


cdef int put_request(Buffer *out, bytes key, Buffer *payload, Options *options, bint replace) except -1:
    cdef char[DIGITS_MAX] buffer
    cdef Py_ssize_t width
    cdef int words = 5 + replace + 2 * (options.idle >= 0) + 2 * (options.frequency >= 0)
    cdef const char *digits = spell_integer(words, buffer, &width)
    put_byte(out, c"*")
    put(out, digits, width)
    put(out, <char *>b"\r\n$7\r\nRESTORE\r\n", 15)
    put_word(out, key, len(key))
    put_number(out, max(options.expires_at, 0))
    put_word(out, payload.start, payload.size)
    if replace:
        put(out, <char *>b"$7\r\nREPLACE\r\n", 13)
    put(out, <char *>b"$6\r\nABSTTL\r\n", 12)
    if options.idle >= 0:
        put_word(out, b"IDLETIME", 8)
        put_number(out, options.idle)
    if options.frequency >= 0:
        put_word(out, b"FREQ", 4)
        put_number(out, options.frequency)
    return 0


def cut_keys(bytes data not None, Py_ssize_t start, list keys not None, list requests not None, bint replace):
    """Add the keys from a position on to ``keys``, and an encoded RESTORE for each to ``requests``. Returns the
    position after the last."""
    assert 0 <= start <= len(data)
    cdef const uint8_t *text = <const uint8_t *>PyBytes_AS_STRING(data)
    cdef Source source = Source(text + start, text + len(data))
    cdef const uint8_t *done = source.at
    cdef Buffer payload = Buffer(NULL, 0, 0), request = Buffer(NULL, 0, 0)
    cdef Options options
    cdef Text name
    cdef int kind
    try:
        while read_options(&source, &options):
            kind = source.at[0]
            source.at += 1
            payload.size = request.size = 0
            if not read_text(&source, &name) or not put_value(&payload, kind, &source):
                break
            if (key := bytes_of(&name)) is None:
                break
            reserve(&payload, FOOTER)
            seal(<uint8_t *>payload.start, payload.size)
            payload.size += FOOTER
            put_request(&request, key, &payload, &options, replace)
            keys.append(key)
            requests.append(request.start[: request.size])
            done = source.at
    finally:
        PyMem_Free(payload.start)
        PyMem_Free(request.start)
    return done - text
