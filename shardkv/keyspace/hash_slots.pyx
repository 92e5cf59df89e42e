"""From a key to its hash slot, in C: CRC16/XMODEM, four bytes at a time (see ``slots``)."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint16_t
from libc.string cimport memchr

include "../values/crc32.pxi"

cdef uint16_t[4][256] CRC16

cdef void fill_tables() noexcept:
    cdef int index, bit, table
    cdef uint16_t value
    for index in range(256):
        value = <uint16_t>(index << 8)
        for bit in range(8):
            value = <uint16_t>((value << 1) ^ 0x1021) if value & 0x8000 else <uint16_t>(value << 1)
        CRC16[0][index] = value
    for table in range(1, 4):
        for index in range(256):
            CRC16[table][index] = <uint16_t>(CRC16[table - 1][index] << 8) ^ CRC16[0][CRC16[table - 1][index] >> 8]

fill_tables()


cdef int slot_of(const char *text, Py_ssize_t size) noexcept nogil:
    """The hash slot of a key."""
    cdef const unsigned char *at = <const unsigned char *>text
    cdef const unsigned char *begin = <const unsigned char *>memchr(text, c"{", size)
    cdef const unsigned char *end
    cdef uint16_t crc = 0
    if begin != NULL:
        end = <const unsigned char *>memchr(begin + 1, c"}", <const unsigned char *>text + size - begin - 1)
        if end != NULL and end > begin + 1:
            at = begin + 1
            size = end - at
    while size >= 4:
        crc = CRC16[3][at[0] ^ (crc >> 8)] ^ CRC16[2][at[1] ^ (crc & 255)] ^ CRC16[1][at[2]] ^ CRC16[0][at[3]]
        at += 4
        size -= 4
    while size:
        crc = <uint16_t>(crc << 8) ^ CRC16[0][(crc >> 8) ^ at[0]]
        at += 1
        size -= 1
    return crc & 16383


def key_slot(bytes key not None):
    """The slot (0 to 16383) of ``key``."""
    return slot_of(PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))


cdef uint32_t crc32(const char *text, Py_ssize_t size) noexcept:
    """What selects a key's bucket in a large slot."""
    return compute_crc32(text, size)
