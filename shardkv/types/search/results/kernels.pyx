# cython: boundscheck=True
"""kernels_pure.py, compiled."""

cimport cython
from cpython.dict cimport PyDict_Next
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from libc.math cimport fabs, floor
from libc.string cimport memcpy

from shardkv.resp.encoder import encode

from ..arguments import number_text, to_number

cdef extern from "Python.h":
    ctypedef struct PyDictObject:
        void* ma_keys
    void __builtin_prefetch(const void*) noexcept

cdef enum:
    FETCHED_FIELDS = 8
    DIGITS = 32  # room for any number written here


cdef bytes _number_text(double number):
    """``number_text``. Twelve digits come from one multiplication, unless its error could change their rounding."""
    cdef double size = fabs(number), scale = 10
    cdef int decimals = 1, at = DIGITS
    cdef char text[DIGITS]
    if not 1e-4 <= size < 1e10:
        return number_text(number)
    while size * scale < 1e11:
        scale *= 10
        decimals += 1
    size *= scale
    if fabs(size - floor(size) - 0.5) < 0.001:
        return number_text(number)
    cdef long long digits = <long long>(size + 0.5)
    while decimals and digits % 10 == 0:
        digits //= 10
        decimals -= 1
    while digits or decimals >= 0:
        at -= 1
        text[at] = c"0" + digits % 10
        digits //= 10
        decimals -= 1
        if decimals == 0:
            at -= 1
            text[at] = c"."
    if number < 0:
        at -= 1
        text[at] = c"-"
    return text[at:DIGITS]


def number_texts(numbers):
    return [_number_text(number) for number in numbers]


cdef int _fetch(list hashes) except -1:
    """The results lie all over memory: wait for their cache misses together instead of one by one."""
    cdef dict fields
    cdef Py_ssize_t at
    cdef PyObject* name
    cdef PyObject* value
    for fields in hashes:
        for at in range(0, 256, 64):
            __builtin_prefetch(<char*>(<PyDictObject*>fields).ma_keys + at)
    for fields in hashes:
        at = 0
        while at < FETCHED_FIELDS and PyDict_Next(fields, &at, &name, &value):
            __builtin_prefetch(name)
            __builtin_prefetch(value)
    return 0


def pick_fields(docs, list hashes not None, list picks not None, bint whole):
    cdef list rows = []
    cdef dict row, fields
    cdef Py_ssize_t at
    _fetch(hashes)
    for at, fields in enumerate(hashes):
        row = {}
        for name, place, numeric in picks:
            value = fields.get(place) if type(place) is bytes else (<dict?>place).get(docs[at])
            if numeric and type(value) is bytes:
                value = to_number(value)
            if value is not None:
                row[name] = _number_text(value) if numeric else value
        if whole:
            row.update(fields)
        rows.append(row)
    return rows


@cython.final
cdef class _Writer:
    cdef char* data
    cdef Py_ssize_t used, room

    def __dealloc__(self):
        PyMem_Free(self.data)

    cdef int put(self, const char* data, Py_ssize_t size) except -1:
        cdef Py_ssize_t needed = self.used + size
        cdef char* grown
        if needed >= self.room:
            grown = <char*>PyMem_Realloc(self.data, 2 * needed + 8192)
            if grown == NULL:
                raise MemoryError
            self.data, self.room = grown, 2 * needed + 8192
        memcpy(self.data + self.used, data, size)
        self.used = needed
        return 0

    cdef int raw(self, bytes data) except -1:
        return self.put(data, len(data))

    cdef int header(self, char kind, Py_ssize_t count) except -1:
        cdef char text[DIGITS]
        cdef int at = DIGITS - 2
        memcpy(text + at, b"\r\n", 2)
        while count or at == DIGITS - 2:
            at -= 1
            text[at] = c"0" + count % 10
            count //= 10
        text[at - 1] = kind
        return self.put(text + at - 1, DIGITS - at + 1)

    cdef int value(self, value, bint resp3) except -1:
        if type(value) is bytes:
            self.header(c"$", len(<bytes>value))
            self.raw(value)
            return self.put(b"\r\n", 2)
        if type(value) is not dict:
            return self.raw(bytes(encode(value, resp3)))
        self.header(c"%" if resp3 else c"*", len(<dict>value) * (1 if resp3 else 2))
        for name, member in (<dict>value).items():
            self.value(name, resp3)
            self.value(member, resp3)
        return 0


def encode_rows(list labels not None, list columns not None, bytes end not None, bint resp3):
    cdef _Writer out = _Writer.__new__(_Writer)
    cdef Py_ssize_t row, at
    for row in range(len(columns[0])):
        for at in range(len(columns)):
            out.raw(labels[at])
            out.value(columns[at][row], resp3)
        out.raw(end)
    return out.data[:out.used] if out.used else b""
