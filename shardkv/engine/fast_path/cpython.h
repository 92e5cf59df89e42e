/* CPython helpers that Cython cannot express. */
#pragma once
#define PY_SSIZE_T_CLEAN
#include <Python.h>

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
