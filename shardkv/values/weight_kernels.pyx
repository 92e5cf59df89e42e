"""The compiled versions of the functions in ``weights.py``."""

from cpython.array cimport array, extend_buffer
from cpython.object cimport PyObject
from cpython.sequence cimport PySequence_Fast_ITEMS
from libc.stdlib cimport free, malloc, qsort
from libc.string cimport memcmp

from ..resp.numbers import parse_prefix_float
from .pack_format cimport parse_decimal

cdef struct Weighted:
    double weight
    PyObject *element


ctypedef int (*Comparison)(const void *, const void *) noexcept nogil


def parse_weights(texts):
    cdef array weights = array("d")
    cdef bytes text
    cdef double weight
    for text in texts:
        if not text:
            weight = 0.0
        elif not parse_decimal(text, len(text), &weight):
            weight = parse_prefix_float(text)
        extend_buffer(weights, <char *>&weight, 1)
    return weights


cdef int compare_weighted(const Weighted *one, const Weighted *other) noexcept:
    if one.weight != other.weight:
        return -1 if one.weight < other.weight else 1
    cdef bytes first = <bytes>one.element, second = <bytes>other.element
    cdef int order = memcmp(<char *>first, <char *>second, min(len(first), len(second)))
    return order if order else (len(first) > len(second)) - (len(first) < len(second))


def sort_by_weight(list elements not None, array weights not None):
    cdef Py_ssize_t at, count = len(elements)
    if len(weights) != count or weights.typecode != "d":
        raise ValueError("each element needs one double as its weight")
    cdef PyObject **items = PySequence_Fast_ITEMS(elements)
    cdef Weighted *entries = <Weighted *>malloc(max(count, 1) * sizeof(Weighted))
    if entries == NULL:
        raise MemoryError
    try:
        for at in range(count):
            if not isinstance(<object>items[at], bytes):
                raise TypeError("the elements must be bytes")
            entries[at] = Weighted(weights.data.as_doubles[at], items[at])
        qsort(entries, count, sizeof(Weighted), <Comparison><void *>compare_weighted)
        for at in range(count):  # The list keeps the same objects, so no reference count changes.
            items[at] = entries[at].element
    finally:
        free(entries)
