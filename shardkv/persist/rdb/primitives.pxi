# The lengths and strings of RDB data, for the compiled loaders. No length is trusted.

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport int8_t, int16_t, int32_t, uint8_t, uint64_t
from libc.string cimport memcpy

from ...values.pack_format cimport DIGITS_MAX, spell_integer

cdef enum:
    # types and opcodes, as in opcodes.py
    TYPE_STRING = 0
    TYPE_LIST = 1
    TYPE_SET = 2
    TYPE_HASH = 4
    TYPE_ZSET_2 = 5
    TYPE_INTSET = 11
    TYPE_HASH_LISTPACK = 16
    TYPE_ZSET_LISTPACK = 17
    TYPE_QUICKLIST_2 = 18
    TYPE_STREAM_2 = 19
    TYPE_SET_LISTPACK = 20
    TYPE_STREAM_3 = 21
    TYPE_HASH_TIMES = 24
    TYPE_STREAM_4 = 26
    TYPE_STREAM_5 = 27
    IDLE = 248
    FREQ = 249
    EXPIRE_MS = 252
    NODE_PACKED = 2
    #: The maximum output for three compressed bytes.
    EXPANSION_MAX = 264
    #: The longest literal of LZF. Where there is room, so many bytes are copied for any shorter run, which needs no call.
    RUN = 32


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
            if end - at >= RUN and room - done >= RUN:
                memcpy(out + done, at, RUN)
            else:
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
        if length <= RUN and back >= RUN and room - done >= RUN:
            memcpy(out + done, out + done - back, RUN)
            done += length
        elif back >= length:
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
    cdef char[DIGITS_MAX] digits
    cdef Py_ssize_t size
    cdef object made
    if text.at == NULL:
        start = spell_integer(text.number, digits, &size)
        return start[:size]
    if not text.packed:
        return PyBytes_FromStringAndSize(<const char *>text.at, text.size)
    if text.size > 1:
        made = PyBytes_FromStringAndSize(NULL, text.size)
        if expand(text.at, text.packed, <uint8_t *>PyBytes_AS_STRING(made), text.size):
            return made
    return None


# ---- the extent of a collection

cdef struct Extent:  #: of strings; one that is stored as an integer counts as empty
    Py_ssize_t rows, longest, total


cdef bint skim(int kind, Source *source, Extent *extent) noexcept:
    """Pass over the rows of a collection, or the nodes of a list or a stream. Returns whether all are there. If not,
    ``source`` is left at the part that is cut off or invalid."""
    cdef int strings = 2 if kind == TYPE_HASH or kind >= TYPE_STREAM_2 else 1
    cdef Py_ssize_t before  # the container of a node, or the time of a field
    cdef Source ahead = source[0]
    cdef Text text
    extent.longest = extent.total = 0
    if not read_length(&ahead, &extent.rows):
        return False
    for _ in range(extent.rows):
        source.at = ahead.at
        if kind in (TYPE_QUICKLIST_2, TYPE_HASH_TIMES) and not read_length(&ahead, &before):
            return False
        for _ in range(strings):
            source.at = ahead.at
            if not read_text(&ahead, &text):
                return False
            if text.at != NULL:
                extent.longest = max(extent.longest, text.size)
                extent.total += text.size
        if kind == TYPE_ZSET_2:
            if ahead.end - ahead.at < 8:
                source.at = ahead.end
                return False
            ahead.at += 8
    source.at = ahead.at
    return True
