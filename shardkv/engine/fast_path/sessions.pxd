"""What handlers change in a session."""

from cpython.object cimport PyObject

from .core cimport FastPath


cdef int set_blocked(PyObject *session, object blocked) except -1
cdef int set_queue(PyObject *session, object queue) except -1
cdef int add_names_bytes(FastPath fast_path, PyObject *session, Py_ssize_t field, long long more) except -1
