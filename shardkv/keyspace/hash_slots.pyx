"""From a key to its hash slot, in C: CRC16/XMODEM, four bytes at a time (see ``slots``)."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.stdint cimport uint16_t
from libc.string cimport memchr, memcpy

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


# ---- CRC-32, which selects the bucket in a large slot or collection; eight bytes at a time

cdef uint32_t[8][256] CRC32

cdef void fill_crc32() noexcept:
    cdef uint32_t value
    cdef int index, bit, table
    for index in range(256):
        value = index
        for bit in range(8):
            value = (value >> 1) ^ 0xEDB88320U if value & 1 else value >> 1
        CRC32[0][index] = value
    for table in range(1, 8):
        for index in range(256):
            CRC32[table][index] = (CRC32[table - 1][index] >> 8) ^ CRC32[0][CRC32[table - 1][index] & 255]

fill_crc32()


cdef uint32_t crc32(const char *text, Py_ssize_t size) noexcept:
    cdef const unsigned char *at = <const unsigned char *>text
    cdef uint32_t crc = 0xFFFFFFFFU, low, high
    while size >= 8:
        memcpy(&low, at, 4)
        memcpy(&high, at + 4, 4)
        low ^= crc
        crc = (
            CRC32[7][low & 255] ^ CRC32[6][low >> 8 & 255] ^ CRC32[5][low >> 16 & 255] ^ CRC32[4][low >> 24]
            ^ CRC32[3][high & 255] ^ CRC32[2][high >> 8 & 255] ^ CRC32[1][high >> 16 & 255] ^ CRC32[0][high >> 24]
        )
        at += 8
        size -= 8
    while size:
        crc = crc >> 8 ^ CRC32[0][(crc ^ at[0]) & 255]
        at += 1
        size -= 1
    return ~crc
