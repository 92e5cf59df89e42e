/* Doubles as decimal text, and the rows of a sorted set's listpack: a member, then its score, in ascending order. */
#pragma once
#include <math.h>

#include "pack_format.h"

enum { SCORE_MAX = 40 }; /* bytes of a buffer for a score's text */

/* Reads up to 19 digits with a sign and a point, to the nearest double. False for any other text. */
static inline int parse_decimal(const char *text, Py_ssize_t size, double *number) {
    int minus = size > 0 && *text == '-', point = 0;
    uint64_t whole = 0, scale = 1;
    text += minus, size -= minus;
    if (size < 1 || size > 20) return 0;
    for (Py_ssize_t at = 0; at < size; at++) {
        if (text[at] == '.' && !point && at && at < size - 1) {
            point = 1;
            continue;
        }
        if (text[at] < '0' || text[at] > '9') return 0;
        whole = whole * 10 + (uint64_t)(text[at] - '0');
        if (point) scale *= 10;
    }
    if (size - point > 19) return 0;
    if (whole >> 53) {
        /* The quotient has 64 bits or more. A remainder sets the lowest, so that it is rounded only once. */
        int shift = 64 + __builtin_clzll(whole);
        __uint128_t scaled = (__uint128_t)whole << shift, quotient = scaled / scale;
        *number = ldexp((double)(quotient | (quotient * scale != scaled)), -shift);
    } else {
        *number = (double)whole / (double)scale; /* both are exact */
    }
    if (minus) *number = -*number;
    return 1;
}

/* Reads any text that Python's float does, without spaces and underscores. NaN if it is none, or too long. */
static inline double parse_score(const char *text, Py_ssize_t size) {
    char terminated[SCORE_MAX], *end;
    double number;
    if (parse_decimal(text, size, &number)) return number;
    if (size >= SCORE_MAX) return NAN;
    memcpy(terminated, text, size);
    terminated[size] = 0;
    number = PyOS_string_to_double(terminated, &end, NULL);
    if (end == terminated) PyErr_Clear();
    return size && end == terminated + size ? number : NAN;
}

/* Writes the shortest text without exponent that reads back as the number (at most 24 bytes), and returns its end. NULL
   unless the magnitude is 0, or from 1/128 to 1e15.

   This is the digit generation of Steele and White, for the range in which 64 bits make it exact. */
static inline char *shortest_decimal(char *at, double number) {
    double magnitude = fabs(number), whole = floor(magnitude);
    char buffer[DIGITS_MAX];
    Py_ssize_t size;
    int exponent;
    if (magnitude != 0 && !(magnitude >= 1.0 / 128 && magnitude < 1e15)) return NULL;
    if (signbit(number)) *at++ = '-';
    const char *digits = spell_integer((int64_t)whole, buffer, &size);
    while (size--) *at++ = *digits++;
    if (whole == magnitude) return at;
    frexp(magnitude, &exponent);
    int shift = 54 - exponent;
    /* In units of half the distance to the next double. */
    uint64_t one = 1ULL << shift, rest = (uint64_t)ldexp(magnitude - whole, shift), tolerance = 1;
    for (*at++ = '.';; at++) {
        uint64_t digit = rest * 10 >> shift;
        rest = rest * 10 & (one - 1), tolerance *= 10;
        *at = (char)('0' + digit);
        if (rest < tolerance || one - rest < tolerance) {
            *at += 2 * rest + (digit & 1) > one; /* to the nearest, ties to even */
            return at + 1;
        }
    }
}

/* As score_text in packs.py. The element may refer to the buffer. -1 if there is no memory. */
static inline int encode_score(Encoded *made, double score, char *buffer) {
    if (fabs(score) < 0x1p53 && score == floor(score)) return encode_integer(made, (int64_t)score), 0;
    char *end = shortest_decimal(buffer, score);
    if (!end) {
        char *text = PyOS_double_to_string(score, 'r', 0, Py_DTSF_ADD_DOT_0, NULL);
        if (!text) return -1;
        end = buffer + strlen(strcpy(buffer, text));
        PyMem_Free(text);
    }
    return encode_element(made, buffer, end - buffer), 0;
}

static inline double element_score(const uint8_t *at) {
    Py_ssize_t size;
    if (!holds_text(at)) return (double)element_integer(at);
    const char *text = element_text(at, NULL, &size);
    return parse_score(text, size);
}

/* Whether a row sorts before a member with a score. */
static inline int is_row_before(uint8_t *row, double score, const char *member, Py_ssize_t length) {
    char buffer[DIGITS_MAX];
    Py_ssize_t size;
    double own = element_score(next_element(row));
    if (own != score) return own < score;
    const char *text = element_text(row, buffer, &size);
    int way = memcmp(text, member, size < length ? size : length);
    return way ? way < 0 : size < length;
}

/* The first row that does not sort before a member with a score, and its rank. To skip a row is much cheaper than to
   read its score, so it advances in strides. */
static inline uint8_t *find_rank(uint8_t *pack, double score, const char *member, Py_ssize_t length, Py_ssize_t *rank) {
    uint8_t *at = pack_first(pack);
    Py_ssize_t rows = pack_count(pack) / 2, passed = 0;
    for (int stride = 16; stride; stride /= 4)
        for (; passed + stride <= rows; passed += stride) {
            uint8_t *last = skip_elements(at, 2 * stride - 2);
            if (!is_row_before(last, score, member, length)) break;
            at = skip_elements(last, 2);
        }
    return *rank = passed, at;
}
