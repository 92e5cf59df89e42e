# cython: boundscheck=True, cdivision=False
"""kernels_pure.py, compiled."""

from cpython.list cimport PyList_New, PyList_SET_ITEM
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from cpython.sequence cimport PySequence_Fast, PySequence_Fast_ITEMS
from libc.string cimport memset

cdef enum:
    RECENT_BITS = 9

cdef struct Recent:
    PyObject* key
    PyObject* value


cdef inline object _listed(values):
    return PySequence_Fast(values, "a column must be a sequence")


def look_up(list tables not None, keys):
    """Equal tags are one object, so most keys are recognized by their address."""
    keys = _listed(keys)
    cdef PyObject** items = PySequence_Fast_ITEMS(keys)
    cdef list found = PyList_New(len(keys))
    cdef Recent recent[1 << RECENT_BITS]
    cdef Recent* entry
    cdef Py_ssize_t at
    memset(recent, 0, sizeof(recent))
    for at in range(len(keys)):
        entry = recent + (<size_t>items[at] * 0x9E3779B97F4A7C15ULL >> 64 - RECENT_BITS)
        if entry.key != items[at]:
            value = (<dict?>tables[hash(<object>items[at]) % len(tables)]).get(<object>items[at])
            entry.key, entry.value = items[at], <PyObject*>value
        Py_INCREF(<object>entry.value)
        PyList_SET_ITEM(found, at, <object>entry.value)
    return found


def number_keys(list tables, keys, list known, Py_ssize_t at, list fresh, Py_ssize_t first, Py_ssize_t most):
    cdef object number
    while at < len(keys) and len(fresh) < most:
        if known[at] is None:
            key, number = keys[at], first + len(fresh)
            known[at] = (<dict?>tables[hash(key) % len(tables)]).setdefault(key, number)
            if known[at] == number:
                fresh.append(key)
        at += 1
    return at


def has_none(values):
    values = _listed(values)
    cdef PyObject** items = PySequence_Fast_ITEMS(values)
    cdef Py_ssize_t at
    for at in range(len(values)):
        if items[at] == <PyObject*>None:
            return True
    return False


def all_of_type(values, kind):
    values = _listed(values)
    cdef PyObject** items = PySequence_Fast_ITEMS(values)
    cdef Py_ssize_t at
    for at in range(len(values)):
        if <void*>items[at].ob_type != <void*>kind:
            return False
    return True


def count_rows(double[::1] counts, groups):
    groups = _listed(groups)
    cdef PyObject** items = PySequence_Fast_ITEMS(groups)
    cdef Py_ssize_t at
    for at in range(len(groups)):
        counts[<Py_ssize_t><object>items[at]] += 1


def add_numbers(double[::1] sums, groups, numbers):
    groups, numbers = _listed(groups), _listed(numbers)
    if len(groups) != len(numbers):
        raise ValueError("each number needs a group")
    cdef PyObject** items = PySequence_Fast_ITEMS(groups)
    cdef PyObject** values = PySequence_Fast_ITEMS(numbers)
    cdef Py_ssize_t at
    for at in range(len(groups)):
        sums[<Py_ssize_t><object>items[at]] += <double><object>values[at]


def keep_least(list least not None, groups, numbers, double sign):
    cdef Py_ssize_t at, group
    cdef double number
    for at, group in enumerate(groups):
        number = sign * <double>numbers[at]
        if number < <double>least[group]:
            least[group] = number


def not_beyond(values, bound, bint ascends):
    cdef Py_ssize_t at
    cdef list found = []
    cdef bint numeric = type(bound) is float
    cdef double sign = 1 if ascends else -1, limit = sign * <double>bound if numeric else 0
    for at, value in enumerate(values):
        if numeric and type(value) is float:
            if not sign * <double>value > limit:
                found.append(at)
        elif type(value) is not type(bound) or not (value > bound if ascends else value < bound):
            found.append(at)
    return found
