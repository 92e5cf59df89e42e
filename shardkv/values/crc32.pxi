# CRC-32, which selects the bucket in a large slot or collection; eight bytes at a time.

from libc.stdint cimport uint32_t
from libc.string cimport memcpy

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


cdef uint32_t compute_crc32(const char *text, Py_ssize_t size) noexcept:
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
