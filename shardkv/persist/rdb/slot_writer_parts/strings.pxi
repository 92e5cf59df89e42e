# Writes lengths and strings in the RDB format; part of slot_writer.pyx.

cdef enum:
    COMPRESS_MIN = 20  #: Only strings of more bytes than this are compressed.
    SAVING = 4  #: The bytes that compression must save.


cdef int put_length(Buffer *out, uint64_t length) except -1:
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


cdef int put_blob(Buffer *out, const char *text, Py_ssize_t size, PyObject *owner, bint compressed) except -1:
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


cdef int put_text(Buffer *out, const char *text, Py_ssize_t size, PyObject *owner, bint compressed) except -1:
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
