"""``numbers.parse_int``, compiled: every number in a request goes through it."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE

from ..errors import NotAnInteger


def parse_int(bytes word not None):
    """A 64-bit signed integer in its one canonical form. Raises NotAnInteger."""
    cdef const char *text = PyBytes_AS_STRING(word)
    cdef Py_ssize_t size = PyBytes_GET_SIZE(word), i = 0
    cdef bint negative = size > 1 and text[0] == c"-"
    cdef unsigned long long number = 0
    if negative:
        i = 1
    if not 0 < size - i < 20 or (text[i] == c"0" and size > 1):
        raise NotAnInteger
    while i < size:
        if not c"0" <= text[i] <= c"9":
            raise NotAnInteger
        number = number * 10 + <unsigned int>(text[i] - c"0")
        i += 1
    if number > <unsigned long long>0x7FFFFFFFFFFFFFFFULL + negative:
        raise NotAnInteger
    if negative:
        return <long long>(0 - number)
    return number
