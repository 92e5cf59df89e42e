"""Accounts for the memory that a handler adds to a session."""

from cpython.object cimport PyObject

from .borrowed cimport field_add, field_int
from .core cimport FastPath


cdef inline int add_names_bytes(FastPath fast_path, PyObject *session, Py_ssize_t field, long long more) except -1:
    """Add to the memory of watched keys or of subscriptions. The total of all clients follows in steps of 4 KB."""
    cdef long long before = field_int(session, field)
    field_add(session, field, more)
    if (before - 1) >> 12 != (before + more - 1) >> 12 and max(before, before + more) > 4096:
        fast_path.engine.clients.limits.weigh(<object>session)
    return 0
