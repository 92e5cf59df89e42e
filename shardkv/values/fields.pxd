"""Fields of classes with __slots__, read and set where they lie."""

from cpython.object cimport PyObject, PyTypeObject
from cpython.ref cimport Py_INCREF


cdef extern from "Python.h":
    void Py_XDECREF(PyObject *)


cdef extern from "structmember.h":
    ctypedef struct PyMemberDef:
        Py_ssize_t offset
    ctypedef struct PyMemberDescrObject:
        PyMemberDef *d_member
    PyTypeObject PyMemberDescr_Type


cdef inline Py_ssize_t offset_of(type kind, str name) except -1:
    """Where instances of a class hold the field."""
    cdef object field = getattr(kind, name)
    cdef type form = type(field)
    if <PyTypeObject *>form != &PyMemberDescr_Type:
        raise TypeError(f"{name} of {kind} is no slot")
    return (<PyMemberDescrObject *>field).d_member.offset


cdef inline PyObject *field_of(PyObject *value, Py_ssize_t offset) noexcept:
    """What a field holds: borrowed, and NULL if it was never set."""
    return (<PyObject **>(<char *>value + offset))[0]


cdef inline void set_field(PyObject *value, Py_ssize_t offset, object held) noexcept:
    cdef PyObject **place = <PyObject **>(<char *>value + offset)
    cdef PyObject *before = place[0]
    Py_INCREF(held)
    place[0] = <PyObject *>held
    Py_XDECREF(before)
