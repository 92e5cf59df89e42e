/* CPython helpers that Cython cannot express: access to __slots__ fields by offset. */
#pragma once
#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <structmember.h>

/* ---- fields of objects whose class has __slots__ */

/* The offset of the field `name` in instances of `type`; -1 with an exception if there is no such field. */
static inline Py_ssize_t field_offset(PyObject *type, const char *name) {
    PyObject *found = PyObject_GetAttrString(type, name);
    if (found == NULL) return -1;
    Py_ssize_t offset = -1;
    if (Py_TYPE(found) == &PyMemberDescr_Type)
        offset = ((PyMemberDescrObject *)found)->d_member->offset;
    else
        PyErr_Format(PyExc_TypeError, "%s of %R is not in __slots__", name, type);
    Py_DECREF(found);
    return offset;
}

/* A field's value: borrowed, NULL while it is not set. */
static inline PyObject *field_get(PyObject *object, Py_ssize_t offset) {
    return *(PyObject **)((char *)object + offset);
}

static inline void field_set(PyObject *object, Py_ssize_t offset, PyObject *value) {
    PyObject **place = (PyObject **)((char *)object + offset), *old = *place;
    Py_INCREF(value);
    *place = value;
    Py_XDECREF(old);
}

/* Adds to a field that holds an int. -1 with an exception when there is no memory for the sum. */
static inline int field_add(PyObject *object, Py_ssize_t offset, long long more) {
    PyObject **place = (PyObject **)((char *)object + offset), *old = *place;
    PyObject *sum = PyLong_FromLongLong(PyLong_AsLongLong(old) + more);
    if (sum == NULL) return -1;
    *place = sum;
    Py_DECREF(old);
    return 0;
}

static inline long long field_int(PyObject *object, Py_ssize_t offset) {
    return PyLong_AsLongLong(*(PyObject **)((char *)object + offset));
}

/* Sets a list item, unless it already has this value. */
static inline void list_set(PyObject *list, Py_ssize_t place, PyObject *value) {
    PyObject *old = PyList_GET_ITEM(list, place);
    if (old == value) return;
    Py_INCREF(value);
    PyList_SET_ITEM(list, place, value);
    Py_DECREF(old);
}
