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

/* The value of an int. Times and offsets have two digits, for which only PyLong_AsLong has a short way. */
static inline long long int_value(PyObject *number) {
#if SIZEOF_LONG == 8
    return PyLong_AsLong(number);
#else
    return PyLong_AsLongLong(number);
#endif
}

/* Adds to a field that holds an int. -1 with an exception when there is no memory for the sum. */
static inline int field_add(PyObject *object, Py_ssize_t offset, long long more) {
    PyObject **place = (PyObject **)((char *)object + offset), *old = *place;
    PyObject *sum = PyLong_FromLongLong(int_value(old) + more);
    if (sum == NULL) return -1;
    *place = sum;
    Py_DECREF(old);
    return 0;
}

static inline long long field_int(PyObject *object, Py_ssize_t offset) {
    return int_value(field_get(object, offset));
}

/* Sets a list item, unless it already has this value. */
static inline void list_set(PyObject *list, Py_ssize_t place, PyObject *value) {
    PyObject *old = PyList_GET_ITEM(list, place);
    if (old == value) return;
    Py_INCREF(value);
    PyList_SET_ITEM(list, place, value);
    Py_DECREF(old);
}

/* An instance of a subclass of bytes, for the caller to fill. Calling the class would parse arguments and copy. */
static inline PyObject *allocate_bytes(PyTypeObject *type, Py_ssize_t size) {
    PyObject *made = type->tp_alloc(type, size);
    if (made != NULL) ((PyBytesObject *)made)->ob_shash = -1;
    return made;
}
