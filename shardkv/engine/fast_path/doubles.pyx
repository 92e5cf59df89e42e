"""Doubles in requests and replies, for the common cases of ``parse_float`` and ``format_double``."""

from cpython.conversion cimport PyOS_double_to_string
from cpython.mem cimport PyMem_Free
from libc.math cimport fabs, isfinite
from libc.string cimport memchr, memcpy, memmove, strlen

from ...resp.numbers import format_double
from ...values.pack_format cimport SCORE_MAX, parse_decimal, parse_score, shortest_decimal
from .output cimport add_reply, add_reply_bulk
from .requests cimport write_digits


cdef bint parse_double(Word *text, double *number) noexcept:
    """Read a finite decimal number. False leaves the word to Python; it may still be valid."""
    if parse_decimal(text.text, text.size, number):
        return True
    number[0] = parse_score(text.text, text.size)
    return isfinite(number[0]) and number[0] != 0  # 0 may be an underflow.


cdef char *apply_redis_notation(char *text, char *end) noexcept:
    """Rewrite a number in place as Redis would show it, and return its end. From 10000 up, Redis writes a number with
    seven or more decimal places with an exponent."""
    cdef char *first = text + (text[0] == c"-")
    cdef char *point = <char *>memchr(first, c".", end - first)
    if point == NULL or point - first < 5 or end - point <= 7:
        return end
    memmove(first + 2, first + 1, point - first - 1)
    first[1] = c"."
    memcpy(end, b"e+", 2)
    return write_digits(end + 2, point - first - 1)


cdef char *write_double(char *text, double number) except NULL:
    """Write a number as ``format_double`` does, in at most SCORE_MAX bytes. Return the position after it."""
    cdef char *shown
    cdef char *end = shortest_decimal(text, number)
    if end != NULL:
        return apply_redis_notation(text, end)
    if 1e-3 <= fabs(number) < 1e15:  # ``repr`` has no exponent here.
        shown = PyOS_double_to_string(number, c"r", 0, 0, NULL)
        end = text + strlen(shown)
        memcpy(text, shown, end - text)
        PyMem_Free(shown)
        return apply_redis_notation(text, end)
    cdef bytes written = format_double(number)
    memcpy(text, <char *>written, len(written))
    return text + len(written)


cdef int add_reply_double(Output output, double number) except -1:
    """Append a double in RESP3, or a bulk string in RESP2."""
    cdef char[SCORE_MAX] text
    cdef char *end = write_double(text, number)
    if not output.resp3:
        return add_reply_bulk(output, text, end - text)
    add_reply(output, b",", 1)
    add_reply(output, text, end - text)
    return add_reply(output, b"\r\n", 2)
