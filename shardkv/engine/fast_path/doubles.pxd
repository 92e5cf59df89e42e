"""Doubles in requests and replies; see ``doubles.pyx``."""

from .output cimport Output
from .requests cimport Word


cdef bint parse_double(Word *text, double *number) noexcept
cdef char *write_double(char *text, double number) except NULL
cdef int add_reply_double(Output output, double number) except -1
