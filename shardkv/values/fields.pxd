"""Direct access to the fields of Python objects (``fields.h``), for the modules below the engine."""

from cpython.object cimport PyObject


cdef extern from "fields.h":
    Py_ssize_t field_offset(object type, const char *name, const char *annotation) except -1
    PyObject *field_get(PyObject *, Py_ssize_t) noexcept
    void field_set(PyObject *, Py_ssize_t, object) noexcept
