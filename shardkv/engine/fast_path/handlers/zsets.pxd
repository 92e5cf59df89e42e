"""Searches and changes of a sorted set, for handlers that keep times in one."""

from libc.stdint cimport uint8_t

from ..requests cimport Word
from .elements cimport OpenCollection


cdef struct Member:  #: The result of ``find_member``.
    Word *name
    double score  #: The score, or NaN if there is no such member.
    uint8_t *row  #: The member's row, if the sorted set is compact.
    Py_ssize_t rank  #: The member's rank, if the sorted set is compact.


cdef Member find_member(OpenCollection *opened, Word *name) noexcept
cdef double lowest_score(OpenCollection *opened) noexcept
cdef int put(OpenCollection *opened, Member *member, double score) except -1
cdef bint remove_member(OpenCollection *opened, Word *name) except -1
