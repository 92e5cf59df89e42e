# cython: boundscheck=True
"""kernels_pure.py, compiled."""

cimport cython
from cpython.dict cimport PyDict_GetItem, PyDict_Next
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from libc.math cimport fabs, floor
from libc.string cimport memchr, memcpy, memset

from shardkv.resp.encoder import encode

from ..arguments import number_text, to_number
from ..text.words import MAX_WORD_BYTES

cdef extern from "Python.h":
    ctypedef struct PyDictObject:
        void* ma_keys
    void __builtin_prefetch(const void*) noexcept

cdef enum:
    FETCHED_FIELDS = 8
    DIGITS = 32  # room for any number written here
    HOLES = 2048  # of the sieve for words

cdef Py_ssize_t longest_word = MAX_WORD_BYTES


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


cdef inline unsigned int _hole(const char* word, Py_ssize_t size) noexcept:
    cdef const unsigned char* letters = <const unsigned char*>word
    return (((letters[0] * 31U + letters[size // 2]) * 31U + letters[size - 1]) * 31U + <unsigned int>size) % HOLES


cdef bint _make_sieve(char* sieve, stopwords, dict wanted) except -1:
    """Open the holes of the stop words and the wanted words, so that most others need not be looked up. False if a
    term is derived, since any word may have that."""
    cdef bytes word
    memset(sieve, 0, HOLES)
    for word in (*wanted, *stopwords):
        if len(word):
            if <unsigned char>(<const char*>word)[0] < c" ":
                return False
            sieve[_hole(word, len(word))] = 1
    return True


def find_words(
    bytes layout not None, Py_ssize_t start, Py_ssize_t end, Py_ssize_t position, variants, dict wanted not None,
    list found not None,
):
    cdef const char* text = layout
    cdef const char* gap
    cdef char sieve[HOLES]
    cdef Py_ssize_t stop
    cdef PyObject* known
    cdef tuple terms
    start, end = max(0, start), min(end, len(layout))
    stopwords = variants.stopwords
    cdef bint sifts = end - start > 2 * (len(stopwords) + len(wanted)) and _make_sieve(sieve, stopwords, wanted)
    while start < end:
        gap = <const char*>memchr(text + start, 0, end - start)
        stop = end if gap == NULL else gap - text
        if sifts and 0 < stop - start <= longest_word and not sieve[_hole(text + start, stop - start)]:
            position += 1
        elif stop > start:
            word = text[start:stop]
            known = PyDict_GetItem(variants, word)  # This is much faster than the subscript of a subclass.
            terms = variants[word] if known == NULL else <object>known
            position += len(terms) > 0
            for term in terms:
                if term in wanted:
                    found.append((start, stop, position, term))
                    break
        start = stop + 1
    return position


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
