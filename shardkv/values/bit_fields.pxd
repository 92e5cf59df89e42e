"""Reads and writes integers at any bit offset of a string, as BITFIELD does. A field has 1 to 64 bits."""


cdef inline long long wrap_number(unsigned long long bits, long long width, bint is_signed) noexcept:
    """Return the number that the lowest ``width`` bits stand for."""
    bits &= ~0ULL >> (64 - width)
    return bits | ~0ULL << (width - 1) if is_signed and bits >> (width - 1) else bits


cdef inline long long read_field(
    const char *text, Py_ssize_t size, long long offset, long long width, bint is_signed
) noexcept:
    """Return the number in a field. Bits after the end of the string count as zeros."""
    cdef unsigned long long bits = 0
    cdef long long at, taken, end = offset + width
    for at in range(offset >> 3, (end + 7) >> 3):
        taken = min(8, end - 8 * at)
        bits = bits << taken | (<unsigned char>text[at] >> (8 - taken) if at < size else 0)
    return wrap_number(bits, width, is_signed)


cdef inline void write_field(char *text, long long offset, long long width, unsigned long long bits) noexcept:
    """Write the lowest ``width`` bits into a field, which must lie inside the string."""
    cdef long long at
    cdef char mark
    for at in range(offset + width - 1, offset - 1, -1):
        mark = <char>(1 << (7 - (at & 7)))
        text[at >> 3] = text[at >> 3] | mark if bits & 1 else text[at >> 3] & ~mark
        bits >>= 1
