"""Builds packed collections directly from a request's words (see ``values.packing``)."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.math cimport floor
from libc.stdint cimport uint64_t
from libc.string cimport memcmp, memcpy

from .borrowed cimport PyBytes_AS_STRING

cdef double SHORT = 4294967296.0  #: integral scores below this magnitude are packed as integers


cdef int add_collection(Lane lane, Request *request, object value) except -1:
    """Store a new collection at the first key, which must not exist."""
    lane.put(request, value)
    to_pack = (<object>lane.db).to_pack
    if not to_pack or to_pack[len(to_pack) - 1] != <object>request.key:  # a queue's key comes and goes with every job
        to_pack.append(<object>request.key)
    return 0


cdef bint distinct(Word *words, int count, int step) noexcept:
    """Whether the words at every ``step``-th position are distinct."""
    cdef int i, j
    for i in range(step, count, step):
        for j in range(0, i, step):
            if words[i].size == words[j].size and memcmp(words[i].text, words[j].text, words[i].size) == 0:
                return False
    return True


# ---- msgpack

cdef char *write_number(char *at, char kind, uint64_t number, int size) noexcept:
    """Write a type byte and ``size`` big-endian bytes."""
    at[0] = kind
    at += 1
    while size:
        size -= 1
        at[0] = <char>(number >> 8 * size)
        at += 1
    return at


cdef char *write_count(char *at, bint pairs, int count) noexcept:
    if count < 16:
        at[0] = <char>((0x80 if pairs else 0x90) | count)
        return at + 1
    return write_number(at, <char>(0xDE if pairs else 0xDC), count, 2)


cdef char *write_word(char *at, Word *word) noexcept:
    if word.size < 32:
        at[0] = <char>(0xA0 | word.size)
        at += 1
    elif word.size < 1 << 16:
        at = write_number(at, <char>0xDA, word.size, 2)
    else:
        at = write_number(at, <char>0xDB, word.size, 4)
    memcpy(at, word.text, word.size)
    return at + word.size


cdef char *write_score(char *at, double score) noexcept:
    cdef long long number
    cdef uint64_t bits
    if not (-SHORT < score < SHORT and floor(score) == score):
        memcpy(&bits, &score, 8)
        return write_number(at, <char>0xCB, bits, 8)
    number = <long long>score
    if -32 <= number < 128:
        at[0] = <char>number
        return at + 1
    if number > 0:
        if number < 1 << 8:
            return write_number(at, <char>0xCC, number, 1)
        return write_number(at, <char>0xCD, number, 2) if number < 1 << 16 else write_number(at, <char>0xCE, number, 4)
    if number >= -(1 << 7):
        return write_number(at, <char>0xD0, number, 1)
    if number >= -(1 << 15):
        return write_number(at, <char>0xD1, number, 2)
    return write_number(at, <char>0xD2, number, 4) if number >= -(1LL << 31) else write_number(at, <char>0xD3, number, 8)


cdef Py_ssize_t room_for(Word *words, int count) noexcept:
    """An upper bound of the packed size."""
    cdef Py_ssize_t size = 5
    cdef int i
    for i in range(count):
        size += words[i].size + 5
    return size


cdef object pack_words(Word *words, int count, bint pairs, bint backwards):
    """Words as a packed list, or map."""
    cdef char[4096] small
    cdef char *start = small
    cdef char *at
    cdef int i
    cdef Py_ssize_t size = room_for(words, count)
    held = None
    if size > 4096:
        held = PyBytes_FromStringAndSize(NULL, size)
        start = PyBytes_AS_STRING(<PyObject *>held)
    at = write_count(start, pairs, count // 2 if pairs else count)
    for i in range(count):
        at = write_word(at, &words[count - 1 - i if backwards else i])
    return PyBytes_FromStringAndSize(start, at - start)


cdef object pack_scores(Word *members, double *scores, int count):
    """Short members with their scores, as a packed list: member, score, member ..."""
    cdef char[AT_ONCE * (5 + 64 + 9) + 5] text
    cdef char *at = write_count(text, False, 2 * count)
    cdef int i
    for i in range(count):
        at = write_score(write_word(at, &members[i]), scores[i])
    return PyBytes_FromStringAndSize(text, at - text)
