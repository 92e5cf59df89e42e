"""Access to parts of strings."""

from ..requests cimport Request


cdef enum:
    #: Longer strings are left to Python, which checks ``proto-max-bulk-len`` (at least one megabyte).
    STRING_MOST = 1024 * 1024


cdef bint view_string(Request *request, char **text, Py_ssize_t *size) except -1
