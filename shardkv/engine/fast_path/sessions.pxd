"""What handlers change in a session."""

from cpython.object cimport PyObject

from ...values.fields cimport IntField
from .core cimport FastPath


cdef int set_blocked(PyObject *session, object blocked) except -1
cdef int set_queue(PyObject *session, list queue) except -1
cdef int add_names_bytes(FastPath fast_path, PyObject *session, IntField field, long long more) except -1
