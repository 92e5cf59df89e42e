/* Reads and writes the fields of Python objects directly, without an attribute lookup. The class must have __slots__,
   and must annotate the field as SharedField (shardkv/extensions.py). */
#pragma once
#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <structmember.h>

/* The offset of the field `name` in instances of `type`; -1 with an exception if there is no such field.

   `annotation` is the field's type, as the compiled code relies on it. tests/repository/test_shared_fields.py compares
   it with the class. */
static inline Py_ssize_t field_offset(PyObject *type, const char *name, const char *annotation) {
    PyObject *found = PyObject_GetAttrString(type, name);
    if (found == NULL) return -1;
    if (Py_TYPE(found) != &PyMemberDescr_Type) {
        Py_DECREF(found);
        PyErr_Format(PyExc_TypeError, "%s of %R is not in __slots__", name, type);
        return -1;
    }
#ifdef CHECKED_CASTS
    return (Py_ssize_t)found; /* the sanitized build keeps the descriptor, which also knows the class */
#else
    Py_ssize_t offset = ((PyMemberDescrObject *)found)->d_member->offset;
    Py_DECREF(found);
    return offset;
#endif
}

static inline PyObject **field_place(PyObject *object, Py_ssize_t offset) {
#ifdef CHECKED_CASTS
    PyMemberDescrObject *field = (PyMemberDescrObject *)offset;
    if (!PyObject_TypeCheck(object, PyDescr_TYPE(field)))
        wrong_cast(object, PyDescr_TYPE(field)->tp_name, field->d_member->name);
    offset = field->d_member->offset;
#endif
    return (PyObject **)((char *)object + offset);
}

/* A field's value: borrowed, NULL while it is not set. */
static inline PyObject *field_get(PyObject *object, Py_ssize_t offset) { return *field_place(object, offset); }

static inline void field_set(PyObject *object, Py_ssize_t offset, PyObject *value) {
    PyObject **place = field_place(object, offset), *old = *place;
    Py_INCREF(value);
    *place = value;
    Py_XDECREF(old);
}

/* The value of an int. Times and offsets have two digits, for which only PyLong_AsLong has a short way. */
static inline long long int_value(PyObject *number) {
#ifdef CHECKED_CASTS
    if (!PyLong_Check(number)) wrong_cast(number, "int", "a field");
#endif
#if SIZEOF_LONG == 8
    return PyLong_AsLong(number);
#else
    return PyLong_AsLongLong(number);
#endif
}

/* Adds to a field that holds an int. -1 with an exception when there is no memory for the sum. */
static inline int field_add(PyObject *object, Py_ssize_t offset, long long more) {
    PyObject **place = field_place(object, offset), *old = *place;
    PyObject *sum = PyLong_FromLongLong(int_value(old) + more);
    if (sum == NULL) return -1;
    *place = sum;
    Py_DECREF(old);
    return 0;
}

static inline long long field_int(PyObject *object, Py_ssize_t offset) {
    return int_value(field_get(object, offset));
}
