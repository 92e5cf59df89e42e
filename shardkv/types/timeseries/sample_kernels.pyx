"""The loops of ``samples.py``, compiled. Each gives the same result as the plain function of its name."""

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.math cimport fabs, signbit
from libc.stdint cimport INT64_MAX, uint64_t
from libc.string cimport memcpy, memmove

from .notation import format_value


cdef extern from "decimal_digits.h":
    bint shortest_digits(double value, uint64_t *digits, int *places) noexcept


def offset_of(bytes run not None, time):
    if time <= 0:
        return 0
    return sizeof(Sample) * count_up_to(samples_of(run), count_of(run), time - 1)


def is_ascending(bytes run not None):
    cdef Sample *samples = samples_of(run)
    cdef int64_t before = -1
    cdef Py_ssize_t i
    for i in range(count_of(run)):
        if samples[i].time <= before:
            return False
        before = samples[i].time
    return True


def reverse(bytes run not None):
    cdef Py_ssize_t i, count = count_of(run)
    cdef bytes made = new_run(count)
    for i in range(count):
        samples_of(made)[i] = samples_of(run)[count - 1 - i]
    return made


def with_values(bytes run not None, double least, double most):
    cdef Py_ssize_t i, kept = 0
    cdef bytes made = new_run(count_of(run))
    cdef Sample *samples = samples_of(run)
    for i in range(count_of(run)):
        if least <= samples[i].value <= most:
            samples_of(made)[kept] = samples[i]
            kept += 1
    return first_of(made, kept)


def merge(bytes first not None, bytes second not None):
    cdef Sample *left = samples_of(first)
    cdef Sample *right = samples_of(second)
    cdef Sample *left_end = left + count_of(first)
    cdef Sample *right_end = right + count_of(second)
    cdef bytes made = new_run(count_of(first) + count_of(second))
    cdef Py_ssize_t i
    for i in range(count_of(made)):
        if right == right_end or (left < left_end and left.time <= right.time):
            samples_of(made)[i] = left[0]
            left += 1
        else:
            samples_of(made)[i] = right[0]
            right += 1
    return made


# ---- replies: each writer returns the position behind what it wrote

cdef bytes DIGIT_PAIRS = b"".join([b"%02d" % number for number in range(100)])


cdef inline char *write_integer(char *at, uint64_t number) noexcept:
    """Needs room for 20 bytes, however short the number is."""
    cdef char[40] text
    cdef int first = 20
    while first == 20 or number:
        first -= 2
        memcpy(&text[first], PyBytes_AS_STRING(DIGIT_PAIRS) + 2 * (number % 100), 2)
        number //= 100
    first += text[first] == c"0"
    memcpy(at, &text[first], 20)
    return at + 20 - first


cdef inline char *write_fraction(char *at, uint64_t digits, int places, bint resp3) noexcept:
    """Writes ``digits / 10 ** places``, which is at least 0.0001 and not a whole number."""
    cdef int count, whole
    while digits % 10000 == 0:
        digits //= 10000
        places -= 4
    while digits % 10 == 0:
        digits //= 10
        places -= 1
    count = write_integer(at, digits) - at
    whole = count - places
    if (places < 7 or -3 < whole < 5) if resp3 else whole > 0:
        if whole > 0:
            return insert_point(at, count, whole)
        memmove(at + 2 - whole, at, count)
        memcpy(at, b"0.0000", 2 - whole)
        return at + 2 + places
    at = insert_point(at, count, 1)
    at[0] = c"e" if resp3 else c"E"
    at[1] = c"+" if whole > 0 else c"-"
    return write_integer(at + 2, abs(whole - 1))


cdef inline char *insert_point(char *digits, int count, int whole) noexcept:
    if whole == count:
        return digits + count
    memmove(digits + whole + 1, digits + whole, count - whole)
    digits[whole] = c"."
    return digits + count + 1


cdef inline char *write_value(char *at, double value, bint resp3) except NULL:
    cdef double size = fabs(value)
    cdef bint negative = signbit(value) != 0
    cdef uint64_t digits
    cdef int places
    cdef bytes text
    at[0] = c"-"
    if size <= 9007199254740992.0 and size == <double><int64_t>size:
        return write_integer(at + negative, <int64_t>size)
    if shortest_digits(size, &digits, &places):
        return write_fraction(at + negative, digits, places, resp3)
    text = format_value(value, resp3)
    memcpy(at, PyBytes_AS_STRING(text), len(text))
    return at + len(text)


cdef char *write_header(char *at, char sign, int64_t number) noexcept:
    at[0] = sign
    at = write_integer(at + 1, number)
    memcpy(at, b"\r\n", 2)
    return at + 2


cdef char *write_sample(char *at, int64_t time, double value, bint resp3) except NULL:
    memcpy(at, b"*2\r\n:", 5)
    at = write_integer(at + 5, time)
    memcpy(at, b"\r\n", 2)
    at[2] = c"," if resp3 else c"+"
    at = write_value(at + 3, value, resp3)
    memcpy(at, b"\r\n", 2)
    return at + 2


def render(bytes run not None, bint resp3, int64_t shift):
    cdef Sample *samples = samples_of(run)
    cdef char *start = <char *>PyMem_Malloc(count_of(run) * RENDERED_MOST)
    cdef char *at = start
    cdef Py_ssize_t i
    if start == NULL:
        raise MemoryError
    try:
        for i in range(count_of(run)):
            at = write_sample(at, min(samples[i].time, INT64_MAX - shift) + shift, samples[i].value, resp3)
        return start[: at - start]
    finally:
        PyMem_Free(start)
