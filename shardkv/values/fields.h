/* Reads and writes the fields of Python objects directly, without an attribute lookup. The class must have __slots__,
   and must annotate the field as SharedField (shardkv/extensions.py). */
#pragma once
#define PY_SSIZE_T_CLEAN
#include <Python.h>
#include <structmember.h>

/* The offset of a field. Its types are the same to C, but Cython tells them apart (fields.pxd). */
typedef struct {
    Py_ssize_t offset;
} Field;
typedef Field BoolField, IntField, OptionalIntField, FloatField, BytesField, BytearrayField, StrField, TupleField,
    ListField, OptionalListField, DictField, DequeField, ArrayField, ObjectField;

/* Finds the field `name` in instances of `type`. Sets an exception if there is no such field.

   `annotation` is the field's type, as the compiled code relies on it. tests/repository/test_shared_fields.py compares
   it with the class. */
static inline Field find_field(PyObject *type, const char *name, const char *annotation) {
    PyObject *found = PyObject_GetAttrString(type, name);
    if (found == NULL) return (Field){-1};
    if (Py_TYPE(found) != &PyMemberDescr_Type) {
        Py_DECREF(found);
        PyErr_Format(PyExc_TypeError, "%s of %R is not in __slots__", name, type);
        return (Field){-1};
    }
#ifdef CHECKED_CASTS
    return (Field){(Py_ssize_t)found}; /* the sanitized build keeps the descriptor, which also knows the class */
#else
    Py_ssize_t offset = ((PyMemberDescrObject *)found)->d_member->offset;
    Py_DECREF(found);
    return (Field){offset};
#endif
}

static inline PyObject **field_place(PyObject *object, Field field) {
#ifdef CHECKED_CASTS
    PyMemberDescrObject *descriptor = (PyMemberDescrObject *)field.offset;
    if (!PyObject_TypeCheck(object, PyDescr_TYPE(descriptor)))
        wrong_cast(object, PyDescr_TYPE(descriptor)->tp_name, descriptor->d_member->name);
    field.offset = descriptor->d_member->offset;
#endif
    return (PyObject **)((char *)object + field.offset);
}

/* A field's value: borrowed, NULL while it is not set. */
static inline PyObject *field_get(PyObject *object, Field field) { return *field_place(object, field); }

static inline void field_set(PyObject *object, Field field, PyObject *value) {
    PyObject **place = field_place(object, field), *old = *place;
    Py_INCREF(value);
    *place = value;
    Py_XDECREF(old);
}

/* An int consists of digits of PyLong_SHIFT bits. Their count is negative if the int is. Times have two digits. */
#define int_tag(number) ((Py_ssize_t)((PyLongObject *)(number))->long_value.lv_tag)
#define digit_count(number) ((1 - (int_tag(number) & _PyLong_SIGN_MASK)) * (int_tag(number) >> _PyLong_NON_SIZE_BITS))
#define digits_of(number) (((PyLongObject *)(number))->long_value.ob_digit)

static inline long long int_value(PyObject *number) {
#ifdef CHECKED_CASTS
    if (!PyLong_Check(number)) wrong_cast(number, "int", "a field");
#endif
    Py_ssize_t count = digit_count(number);
    if (count == 0) return 0;
    if (count == 1 || count == -1) return count * (long long)digits_of(number)[0];
    if (count == 2) return (long long)digits_of(number)[1] << PyLong_SHIFT | digits_of(number)[0];
    return PyLong_AsLongLong(number);
}

/* Nobody can tell that a number is overwritten if only its field refers to it. That saves an allocation. */
#ifdef Py_GIL_DISABLED
#define is_unshared(number, type) 0
#else
#define is_unshared(number, type) (Py_REFCNT(number) == 1 && Py_IS_TYPE(number, &(type)))
#endif
/* Python may expect that there is only one object for each int up to this one. */
#define SMALL_INT_MAX 1024

/* Puts a new reference into a field. Returns -1 if it is NULL, which means that there was no memory. */
static inline int field_take(PyObject **place, PyObject *value) {
    if (value == NULL) return -1;
    Py_SETREF(*place, value);
    return 0;
}

/* Stores a number in a field that holds an int. It is not inlined, so that its many callers stay small. */
static __attribute__((noinline, unused)) int field_store_int(PyObject *object, Field field, long long value) {
    PyObject **place = field_place(object, field), *old = *place;
    long long high = value >> PyLong_SHIFT;
    if (!is_unshared(old, PyLong_Type) || value <= SMALL_INT_MAX || high >= PyLong_BASE || digit_count(old) != 1 + !!high)
        return field_take(place, PyLong_FromLongLong(value));
    digits_of(old)[0] = value & PyLong_MASK;
    if (high) digits_of(old)[1] = high;
    return 0;
}

static inline int field_add(PyObject *object, Field field, long long more) {
    return field_store_int(object, field, int_value(field_get(object, field)) + more);
}

static inline int field_store_float(PyObject *object, Field field, double value) {
    PyObject **place = field_place(object, field);
    if (!is_unshared(*place, PyFloat_Type)) return field_take(place, PyFloat_FromDouble(value));
    ((PyFloatObject *)*place)->ob_fval = value;
    return 0;
}

static inline long long field_int(PyObject *object, Field field) {
    return int_value(field_get(object, field));
}

/* A field that is annotated as float may also hold an int. */
static inline double field_float(PyObject *object, Field field) {
    PyObject *number = field_get(object, field);
    return PyFloat_CheckExact(number) ? PyFloat_AS_DOUBLE(number) : PyFloat_AsDouble(number);
}

/* A field's value as a new reference. The sanitized build checks that the value is of the class `name`. */
static inline PyObject *field_instance(PyObject *object, Field field, const char *name) {
#ifdef CHECKED_CASTS
    checked_cast(field_get(object, field), name, ((PyMemberDescrObject *)field.offset)->d_member->name);
#endif
    return Py_NewRef(field_get(object, field));
}

#define field_reference(object, field) Py_NewRef(field_get(object, field))
#define field_bytes(object, field) field_instance(object, field, "bytes")
#define field_bytearray(object, field) field_instance(object, field, "bytearray")
#define field_str(object, field) field_instance(object, field, "str")
#define field_tuple(object, field) field_instance(object, field, "tuple")
#define field_list(object, field) field_instance(object, field, "list")
#define field_dict(object, field) field_instance(object, field, "dict")

#define field_bool(object, field) (field_get(object, field) == Py_True)
#define field_set_bool(object, field, value) field_set(object, field, (value) ? Py_True : Py_False)
#define field_size(object, field) Py_SIZE(field_get(object, field))
#define field_dict_size(object, field) PyDict_GET_SIZE(field_get(object, field))
#define field_bytearray_data(object, field) PyByteArray_AS_STRING(field_get(object, field))
