/* The shortest decimal digits of a double of everyday magnitude, by exact integer arithmetic. */
#pragma once
#include <stdint.h>
#include <string.h>

/* Finds the fewest digits such that `*digits / 10^*places` reads back as `value`, which is positive. The digits may end
   in zeros. Returns 0 for a value outside of 1e-4 .. 1e14, and where the compiler has no 128-bit integers. */
static inline int shortest_digits(double value, uint64_t *digits, int *places) {
#ifdef __SIZEOF_INT128__
    typedef unsigned __int128 wide;
    if (!(value >= 1e-4 && value < 1e14)) return 0;
    uint64_t bits, scale = 100000000000000;
    memcpy(&bits, &value, 8);
    /* value = mantissa / 2^shift */
    uint64_t mantissa = (bits & ((1ULL << 52) - 1)) | 1ULL << 52;
    int shift = 1075 - (int)(bits >> 52);
    /* Begin with 15 significant digits: at most one such number reads back, so it includes any shorter one. */
    *places = 14;
    for (; value * scale >= 1e15; scale /= 10) --*places;
    for (; value * scale < 1e14; scale *= 10) ++*places;
    for (wide power = scale; *places <= 21; power *= 10, ++*places) {
        wide exact = mantissa * power, unit = (wide)1 << shift, error = exact & (unit - 1);
        *digits = (uint64_t)(exact >> shift);
        if (2 * error + (*digits & 1) > unit) { /* round half to even */
            ++*digits;
            error = unit - error;
        }
        if (2 * error < power) return 1; /* nearer than half the distance to the next double */
    }
#endif
    return 0;
}
