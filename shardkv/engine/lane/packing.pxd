"""Builds packed collections directly from a request's words (see ``values.packing``)."""

from .core cimport Lane
from .requests cimport Request, Word


cdef enum:
    AT_ONCE = 32  #: elements of a new collection that is made here

cdef bint distinct(Word *words, int count, int step) noexcept
cdef char *write_count(char *at, bint pairs, int count) noexcept
cdef char *write_word(char *at, Word *word) noexcept
cdef object pack_words(Word *words, int count, bint pairs, bint backwards)
cdef object pack_scores(Word *members, double *scores, int count)
cdef int add_collection(Lane lane, Request *request, object value) except -1
