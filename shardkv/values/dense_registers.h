/* The union of dense HyperLogLogs with vector instructions. */
#pragma once
#include <Python.h>
#include <stdint.h>

#ifdef __x86_64__
#include <immintrin.h>

/* Each step spreads 24 bytes to 32 registers. It reads 28 bytes, so the last registers are left. */
__attribute__((target("avx2")))
static Py_ssize_t raise_with_avx2(uint8_t *registers, const uint8_t *body, Py_ssize_t size) {
    const __m128i half = _mm_setr_epi8(0, 1, 2, -1, 3, 4, 5, -1, 6, 7, 8, -1, 9, 10, 11, -1);
    const __m256i triples = _mm256_broadcastsi128_si256(half);
    Py_ssize_t done = 0;
    for (; size >= 28; body += 24, size -= 24, done += 32) {
        __m256i packed = _mm256_castsi128_si256(_mm_loadu_si128((const __m128i *)body));
        packed = _mm256_inserti128_si256(packed, _mm_loadu_si128((const __m128i *)(body + 12)), 1);
        packed = _mm256_shuffle_epi8(packed, triples);
        __m256i spread = packed & _mm256_set1_epi32(0x3F);
        spread |= _mm256_slli_epi32(packed, 2) & _mm256_set1_epi32(0x3F00);
        spread |= _mm256_slli_epi32(packed, 4) & _mm256_set1_epi32(0x3F0000);
        spread |= _mm256_slli_epi32(packed, 6) & _mm256_set1_epi32(0x3F000000);
        __m256i *out = (__m256i *)(registers + done);
        _mm256_storeu_si256(out, _mm256_max_epu8(spread, _mm256_loadu_si256(out)));
    }
    return done;
}
#endif

/* Raises the first registers, of one byte each, to those of six bits in `body`. Returns how many it has done, which is
   a multiple of four, and 0 on a processor without the instructions. The caller does the rest. */
static inline Py_ssize_t raise_many_dense(uint8_t *registers, const uint8_t *body, Py_ssize_t size) {
#ifdef __x86_64__
    if (__builtin_cpu_supports("avx2")) return raise_with_avx2(registers, body, size);
#endif
    return 0;
}
