"""The CPython API declared with raw pointers, so that the fast path counts only the references that it keeps."""

from cpython.object cimport PyObject, PyTypeObject


cdef extern from "cpython.h":
    PyObject *Py_True
    PyObject *Py_False
    PyObject *Py_None
    void Py_XINCREF(PyObject *)
    void Py_XDECREF(PyObject *)
    Py_ssize_t Py_SIZE(PyObject *) noexcept
    PyObject *type_of "(PyObject *)Py_TYPE"(PyObject *) noexcept
    Py_ssize_t PyObject_Hash(PyObject *) except? -1

    bint PyBytes_CheckExact(PyObject *) noexcept
    char *PyBytes_AS_STRING(PyObject *) noexcept
    Py_ssize_t PyBytes_GET_SIZE(PyObject *) noexcept
    char *PyByteArray_AS_STRING(PyObject *) noexcept
    bint PyLong_CheckExact(PyObject *) noexcept
    long long PyLong_AsLongLong(PyObject *) except? -1
    bint PyFloat_CheckExact(PyObject *) noexcept
    double PyFloat_AS_DOUBLE(PyObject *) noexcept

    bint PyList_CheckExact(PyObject *) noexcept
    PyObject *PyList_GET_ITEM(PyObject *, Py_ssize_t) noexcept
    Py_ssize_t PyList_GET_SIZE(PyObject *) noexcept

    bint PyDict_CheckExact(PyObject *) noexcept
    Py_ssize_t PyDict_GET_SIZE(PyObject *) noexcept
    PyObject *PyDict_GetItemWithError(PyObject *, PyObject *) except? NULL
    int PyDict_SetItem(PyObject *, PyObject *, PyObject *) except -1
    int PyDict_DelItem(PyObject *, PyObject *) except -1
    bint PyDict_Next(PyObject *, Py_ssize_t *, PyObject **, PyObject **) noexcept

    # ---- the helpers that cpython.h adds
    object allocate_bytes(PyTypeObject *, Py_ssize_t)
    void list_set(PyObject *, Py_ssize_t, PyObject *) noexcept
