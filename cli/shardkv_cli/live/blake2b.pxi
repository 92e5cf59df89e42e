# BLAKE2b as RFC 7693 defines it, for short names. A call of hashlib takes longer than the hash itself.

cdef enum:
    BLOCK = 128

cdef uint64_t[8] IV = [
    0x6A09E667F3BCC908ULL, 0xBB67AE8584CAA73BULL, 0x3C6EF372FE94F82BULL, 0xA54FF53A5F1D36F1ULL,
    0x510E527FADE682D1ULL, 0x9B05688C2B3E6C1FULL, 0x1F83D9ABFB41BD6BULL, 0x5BE0CD19137E2179ULL,
]


cdef inline uint64_t rotated(uint64_t word, int bits) noexcept:
    return word >> bits | word << 64 - bits


cdef inline void mix(uint64_t *v, int a, int b, int c, int d, uint64_t x, uint64_t y) noexcept:
    v[a] += v[b] + x
    v[d] = rotated(v[d] ^ v[a], 32)
    v[c] += v[d]
    v[b] = rotated(v[b] ^ v[c], 24)
    v[a] += v[b] + y
    v[d] = rotated(v[d] ^ v[a], 16)
    v[c] += v[d]
    v[b] = rotated(v[b] ^ v[c], 63)


#: The order in which each round takes the words of a block, as hexadecimal digits.
cdef uint64_t[10] ORDERS = [
    0x0123456789ABCDEFULL, 0xEA489FD61C02B753ULL, 0xB8C052FDAE367194ULL, 0x7931DCBE265A40F8ULL, 0x905724AFE1BC683DULL,
    0x2C6A0B834D75FE19ULL, 0xC51FED4A0763928BULL, 0xDB7EC13950F4862AULL, 0x6FE9B308C2D714A5ULL, 0xA2847615FB9E3CD0ULL,
]


cdef void compress(uint64_t *state, const uint64_t *m, uint64_t total, bint is_last) noexcept:
    cdef uint64_t[16] v
    cdef uint64_t order
    cdef int index
    memcpy(v, state, 64)
    memcpy(v + 8, IV, 64)
    v[12] ^= total
    if is_last:
        v[14] = ~v[14]
    for index in range(12):
        order = ORDERS[index % 10]
        mix(v, 0, 4, 8, 12, m[order >> 60], m[order >> 56 & 15])
        mix(v, 1, 5, 9, 13, m[order >> 52 & 15], m[order >> 48 & 15])
        mix(v, 2, 6, 10, 14, m[order >> 44 & 15], m[order >> 40 & 15])
        mix(v, 3, 7, 11, 15, m[order >> 36 & 15], m[order >> 32 & 15])
        mix(v, 0, 5, 10, 15, m[order >> 28 & 15], m[order >> 24 & 15])
        mix(v, 1, 6, 11, 12, m[order >> 20 & 15], m[order >> 16 & 15])
        mix(v, 2, 7, 8, 13, m[order >> 12 & 15], m[order >> 8 & 15])
        mix(v, 3, 4, 9, 14, m[order >> 4 & 15], m[order & 15])
    for index in range(8):
        state[index] ^= v[index] ^ v[8 + index]


cdef void blake2b_16(uint64_t *state, const char *prefix, Py_ssize_t filled, const char *text, Py_ssize_t size) noexcept:
    """Leave the digest of 16 bytes at the start of ``state``. The prefix is shorter than a block."""
    cdef uint64_t[16] block
    cdef uint64_t total = 0
    memcpy(state, IV, 64)
    state[0] ^= 0x01010010
    memcpy(block, prefix, filled)
    while filled + size > BLOCK:
        memcpy(<char *>block + filled, text, BLOCK - filled)
        text, size, total = text + BLOCK - filled, size - BLOCK + filled, total + BLOCK
        filled = 0
        compress(state, block, total, False)
    memcpy(<char *>block + filled, text, size)
    memset(<char *>block + filled + size, 0, BLOCK - filled - size)
    compress(state, block, total + filled + size, True)
