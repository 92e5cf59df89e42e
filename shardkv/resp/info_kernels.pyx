"""The compiled ``info_text.field_lines``."""

from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_Resize
from cpython.long cimport PyLong_AsLongLongAndOverflow
from libc.string cimport memcpy

import re

cdef object SEPARATORS = re.compile("[\x85\u2028\u2029]")  #: the line breaks beyond ASCII

cdef extern from "Python.h":
    bint PyUnicode_IS_ASCII(object) noexcept
    void *PyUnicode_DATA(object) noexcept


cdef inline Py_ssize_t append(bytearray out, Py_ssize_t at, const char *text, Py_ssize_t size) except -1:
    """Returns the position after the text."""
    if at + size > len(out):
        PyByteArray_Resize(out, 2 * (at + size) + 2048)
    memcpy(PyByteArray_AS_STRING(out) + at, text, size)
    return at + size


cdef Py_ssize_t append_text(bytearray out, Py_ssize_t at, const char *text, Py_ssize_t size, bint is_name) except -1:
    """Replaces what would end the line or the name."""
    cdef Py_ssize_t end = append(out, at, text, size), i
    cdef char *copy = PyByteArray_AS_STRING(out)
    for i in range(at, end):
        if <unsigned char>copy[i] < c" " or (is_name and copy[i] == c":"):
            copy[i] = c"_"
    return end


cdef Py_ssize_t append_value(bytearray out, Py_ssize_t at, object value, bint is_name) except -1:
    cdef char[20] digits
    cdef int overflow = 0, first = 20
    if type(value) is str and PyUnicode_IS_ASCII(value):
        return append_text(out, at, <char *>PyUnicode_DATA(value), len(<str>value), is_name)
    cdef long long number = PyLong_AsLongLongAndOverflow(value, &overflow) if type(value) is int else -2
    if number == -1 and not overflow:  # the usual value of a time that does not apply
        return append(out, at, b"-1", 2)
    if number < 0:
        text = SEPARATORS.sub("_", f"{value}").encode("utf-8", "surrogatepass")
        return append_text(out, at, text, len(text), is_name)
    while number or first == 20:
        first -= 1
        digits[first] = c"0" + number % 10
        number //= 10
    return append(out, at, &digits[first], 20 - first)


def field_lines(fields):
    cdef bytearray out = bytearray()
    cdef Py_ssize_t at = 0
    for name, value in fields:
        at = append(out, append_value(out, at, name, True), b":", 1)
        at = append(out, append_value(out, at, value, False), b"\r\n", 2)
    return PyByteArray_AS_STRING(out)[:at].decode("utf-8", "surrogatepass")
