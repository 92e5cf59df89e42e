# Reads the msgpack in which a stream's node holds its entries; part of slot_writer.pyx.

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
