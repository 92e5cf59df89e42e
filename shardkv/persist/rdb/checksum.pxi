# The end of a DUMP payload: the version of the format, and Jones' CRC-64 of all that precedes the checksum.

from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memcpy

cdef enum:
    FOOTER = 10
    #: The handlers of DUMP and RESTORE leave larger values to Python, because those take time.
    PAYLOAD_VALUE_MAX = 16 * 1024
    VERSION_OF_PAYLOADS = 10  #: ``opcodes.VERSION_WRITTEN``

cdef uint64_t[8][256] CRC64


cdef void fill_crc_tables() noexcept:
    cdef int index, bit, table
    cdef uint64_t value
    for index in range(256):
        value = index
        for bit in range(8):
            value = value >> 1 ^ (0x95AC9329AC4BC9B5ULL if value & 1 else 0)
        CRC64[0][index] = value
    for table in range(1, 8):
        for index in range(256):
            CRC64[table][index] = CRC64[table - 1][index] >> 8 ^ CRC64[0][CRC64[table - 1][index] & 255]

fill_crc_tables()


cdef uint64_t checksum_of(const uint8_t *at, Py_ssize_t size) noexcept:
    """As ``primitives.crc64``, without the cost of a call. The machine must be little-endian."""
    cdef uint64_t crc = 0, word
    cdef int place
    while size >= 8:
        memcpy(&word, at, 8)
        word ^= crc
        crc = 0
        for place in range(8):
            crc ^= CRC64[7 - place][word >> 8 * place & 255]
        at += 8
        size -= 8
    for place in range(size):
        crc = crc >> 8 ^ CRC64[0][(crc ^ at[place]) & 255]
    return crc


cdef inline void seal(uint8_t *payload, Py_ssize_t size) noexcept:
    """Write the footer after a type and a value of this size."""
    payload[size], payload[size + 1] = VERSION_OF_PAYLOADS, 0
    cdef uint64_t crc = checksum_of(payload, size + 2)
    memcpy(payload + size + 2, &crc, 8)
