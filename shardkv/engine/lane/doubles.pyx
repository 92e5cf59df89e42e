"""Doubles in requests and replies, for the common cases of ``parse_float`` and ``format_double``."""

from cpython.exc cimport PyErr_Clear
from libc.math cimport fabs, floor, frexp, isfinite, ldexp, signbit
from libc.stdint cimport uint64_t
from libc.string cimport memchr, memcpy, memmove

from .output cimport add_reply, add_reply_bulk, digits

from ...resp.numbers import format_double

cdef extern from "Python.h":
    double PyOS_string_to_double(const char *text, char **end, void *overflow_exception) noexcept

cdef enum:
    LONGEST = 40  #: characters of a number that is handled here


cdef bint parse_short_double(Word *text, double *number) noexcept:
    """Reads a number whose digits a double holds exactly: an integer, or one with few decimal places."""
    cdef const char *at = text.text
    cdef Py_ssize_t size = text.size, i
    cdef long long whole = 0
    cdef bint minus = size > 0 and at[0] == c"-", point = False
    cdef double scale = 1.0
    if minus:
        at += 1
        size -= 1
    if size < 1 or size > 15:
        return False
    for i in range(size):
        if at[i] == c"." and not point and 0 < i < size - 1:
            point = True
            continue
        if at[i] < c"0" or at[i] > c"9":
            return False
        whole = whole * 10 + at[i] - c"0"
        if point:
            scale *= 10.0
    number[0] = whole / scale  # both are exact, so this is the nearest double
    if minus:
        number[0] = -number[0]
    return True


cdef bint parse_double(Word *text, double *number) noexcept:
    """Reads a finite decimal number. False leaves the word to Python; it may still be valid."""
    cdef char[LONGEST] terminated
    cdef char *end
    if parse_short_double(text, number):
        return True
    if not 0 < text.size < LONGEST:
        return False
    memcpy(terminated, text.text, text.size)
    terminated[text.size] = 0
    number[0] = PyOS_string_to_double(terminated, &end, NULL)
    PyErr_Clear()
    return end == terminated + text.size and isfinite(number[0]) and number[0] != 0  # 0 may be an underflow


cdef char *shortest_decimal(char *at, double number) noexcept:
    """Writes the shortest text without exponent that reads back as the number (at most 24 bytes), and returns its end.
    NULL unless the magnitude is 0, or from 1/128 to 1e15.

    This is the digit generation of Steele and White, for the range in which 64 bits make it exact.
    """
    cdef double magnitude = fabs(number), whole = floor(magnitude)
    cdef uint64_t rest, one, digit, tolerance = 1  # in units of half the distance to the next double
    cdef int exponent, shift
    if magnitude != 0 and not 1.0 / 128 <= magnitude < 1e15:
        return NULL
    if signbit(number):
        at[0] = c"-"
        at += 1
    at = digits(at, <unsigned long long>whole)
    if whole == magnitude:
        return at
    frexp(magnitude, &exponent)
    shift = 54 - exponent
    one, rest = 1ULL << shift, <uint64_t>ldexp(magnitude - whole, shift)
    at[0] = c"."
    while True:
        at += 1
        digit, rest, tolerance = rest * 10 >> shift, rest * 10 & (one - 1), tolerance * 10
        at[0] = c"0" + digit
        if rest < tolerance or one - rest < tolerance:
            at[0] += 2 * rest + (digit & 1) > one  # to the nearest, ties to even
            return at + 1


cdef char *in_redis_notation(char *text, char *end) noexcept:
    """From 10000 up, Redis writes a number with seven or more decimal places with an exponent."""
    cdef char *first = text + (text[0] == c"-")
    cdef char *point = <char *>memchr(first, c".", end - first)
    if point == NULL or point - first < 5 or end - point <= 7:
        return end
    memmove(first + 2, first + 1, point - first - 1)
    first[1] = c"."
    memcpy(end, b"e+", 2)
    return digits(end + 2, point - first - 1)


cdef int add_reply_double(Output output, double number) except -1:
    """A double in RESP3, a bulk string in RESP2."""
    cdef char[LONGEST] buffer
    cdef char *text = buffer
    cdef char *end = shortest_decimal(text, number)
    cdef bytes written
    if end != NULL:
        end = in_redis_notation(text, end)
    else:
        written = format_double(number)
        text = written
        end = text + len(written)
    if not output.resp3:
        return add_reply_bulk(output, text, end - text)
    add_reply(output, b",", 1)
    add_reply(output, text, end - text)
    return add_reply(output, b"\r\n", 2)
