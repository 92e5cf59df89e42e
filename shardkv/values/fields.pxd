"""Direct access to the fields of Python objects, by their offsets (``fields.h``).

An offset has a type that says what the field holds, and each accessor takes only offsets of one type. So if a field
changes from a list to a tuple, every place that still treats it as a list stops compiling.

    cdef ListField NODES = list_field(StreamValue, b"nodes", b"list[Node]")

    field_list(stream, NODES)             # the value
    borrow_list(stream, NODES)            # a pointer to the value, which leaves its reference count alone
    field_set_list(stream, NODES, nodes)

``field_add``, ``field_store_int`` and ``field_store_float`` take numbers of C. They overwrite the field's object if
nothing else refers to it, so a borrowed pointer to that object does not keep the old value.

``tests/repository/test_shared_fields.py`` checks each declaration against the annotation in the Python class.
"""

from cpython.object cimport PyObject


cdef extern from "fields.h":
    ctypedef struct BoolField:
        pass
    BoolField bool_field "find_field"(object, const char *, const char *) except *
    bint field_bool(PyObject *, BoolField) noexcept
    void field_set_bool(PyObject *, BoolField, bint) noexcept

    ctypedef struct IntField:
        pass
    IntField int_field "find_field"(object, const char *, const char *) except *
    long long field_int(PyObject *, IntField) noexcept
    object field_int_object "field_reference"(PyObject *, IntField)
    void field_set_int "field_set"(PyObject *, IntField, object) noexcept
    int field_store_int(PyObject *, IntField, long long) except -1
    int field_add(PyObject *, IntField, long long) except -1
    PyObject *borrow_int "field_get"(PyObject *, IntField) noexcept

    ctypedef struct OptionalIntField:
        pass
    OptionalIntField optional_int_field "find_field"(object, const char *, const char *) except *
    object field_optional_int "field_reference"(PyObject *, OptionalIntField)
    PyObject *borrow_optional_int "field_get"(PyObject *, OptionalIntField) noexcept
    void field_set_optional_int "field_set"(PyObject *, OptionalIntField, object) noexcept

    ctypedef struct FloatField:
        pass
    FloatField float_field "find_field"(object, const char *, const char *) except *
    double field_float(PyObject *, FloatField) noexcept
    void field_set_float "field_set"(PyObject *, FloatField, object) noexcept
    int field_store_float(PyObject *, FloatField, double) except -1

    ctypedef struct BytesField:
        pass
    BytesField bytes_field "find_field"(object, const char *, const char *) except *
    bytes field_bytes(PyObject *, BytesField)
    Py_ssize_t field_bytes_size "field_size"(PyObject *, BytesField) noexcept
    PyObject *borrow_bytes "field_get"(PyObject *, BytesField) noexcept
    void field_set_bytes "field_set"(PyObject *, BytesField, bytes) noexcept

    ctypedef struct BytearrayField:
        pass
    BytearrayField bytearray_field "find_field"(object, const char *, const char *) except *
    bytearray field_bytearray(PyObject *, BytearrayField)
    char *field_bytearray_data(PyObject *, BytearrayField) noexcept
    PyObject *borrow_bytearray "field_get"(PyObject *, BytearrayField) noexcept

    ctypedef struct StrField:
        pass
    StrField str_field "find_field"(object, const char *, const char *) except *
    str field_str(PyObject *, StrField)
    void field_set_str "field_set"(PyObject *, StrField, str) noexcept

    ctypedef struct TupleField:
        pass
    TupleField tuple_field "find_field"(object, const char *, const char *) except *
    tuple field_tuple(PyObject *, TupleField)
    Py_ssize_t field_tuple_size "field_size"(PyObject *, TupleField) noexcept
    PyObject *borrow_tuple "field_get"(PyObject *, TupleField) noexcept
    void field_set_tuple "field_set"(PyObject *, TupleField, tuple) noexcept

    ctypedef struct ListField:
        pass
    ListField list_field "find_field"(object, const char *, const char *) except *
    list field_list(PyObject *, ListField)
    Py_ssize_t field_list_size "field_size"(PyObject *, ListField) noexcept
    PyObject *borrow_list "field_get"(PyObject *, ListField) noexcept
    void field_set_list "field_set"(PyObject *, ListField, list) noexcept

    ctypedef struct OptionalListField:
        pass
    OptionalListField optional_list_field "find_field"(object, const char *, const char *) except *
    list field_optional_list "field_list"(PyObject *, OptionalListField)
    PyObject *borrow_optional_list "field_get"(PyObject *, OptionalListField) noexcept
    void field_set_optional_list "field_set"(PyObject *, OptionalListField, list) noexcept

    ctypedef struct DictField:
        pass
    DictField dict_field "find_field"(object, const char *, const char *) except *
    dict field_dict(PyObject *, DictField)
    Py_ssize_t field_dict_size(PyObject *, DictField) noexcept
    PyObject *borrow_dict "field_get"(PyObject *, DictField) noexcept
    void field_set_dict "field_set"(PyObject *, DictField, dict) noexcept

    ctypedef struct DequeField:
        pass
    DequeField deque_field "find_field"(object, const char *, const char *) except *
    object field_deque "field_reference"(PyObject *, DequeField)
    Py_ssize_t field_deque_size "field_size"(PyObject *, DequeField) noexcept
    PyObject *borrow_deque "field_get"(PyObject *, DequeField) noexcept

    ctypedef struct ArrayField:
        pass
    ArrayField array_field "find_field"(object, const char *, const char *) except *
    Py_ssize_t field_array_size "field_size"(PyObject *, ArrayField) noexcept
    PyObject *borrow_array "field_get"(PyObject *, ArrayField) noexcept

    # An ObjectField holds a value whose type has no offset type of its own. ``field_get`` borrows the value.
    ctypedef struct ObjectField:
        pass
    ObjectField object_field "find_field"(object, const char *, const char *) except *
    object field "field_reference"(object, ObjectField)
    PyObject *field_get(PyObject *, ObjectField) noexcept
    void field_set(PyObject *, ObjectField, object) noexcept
