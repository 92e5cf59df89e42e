"""The order of a large sorted set."""

from .compact_buckets cimport CompactBuckets, Element
from .pages cimport Count


cdef enum:
    ROOM = 63  #: entries of a block, which then fits into 1 KB


cdef struct Block:
    int count
    double[ROOM] score
    Element *member[ROOM]


cdef struct Ranked:
    double score
    Element *member

cdef class Order:
    cdef CompactBuckets scores  #: has the elements that are shared; may be None
    cdef Block **blocks
    cdef double *last  #: the greatest score of each block
    cdef int *sums  #: how many entries blocks have: a Fenwick tree
    cdef int many  #: blocks
    cdef int room
    cdef Py_ssize_t size
    cdef Count held  #: of the object and its blocks, without the members

    cdef int find(self, double score, const char *text, Py_ssize_t length, int *block) noexcept
    cdef Py_ssize_t rank(self, int block, int place) noexcept
    cdef int place_of(self, Py_ssize_t rank, int *block) noexcept
    cdef int insert(self, double score, Element *member) except -1
    cdef bint take_out(self, double score, const char *text, Py_ssize_t length) except -1
    cdef int delete(self, int block, int place) except -1
    cdef bint has_ranks(self, Py_ssize_t start, Py_ssize_t end) except -1
    cdef bint make_room(self, int room) noexcept
    cdef int add_block(self, int at, Block *block) except -1
    cdef int drop_block(self, int at) except -1
    cdef void count(self, int block, int more) noexcept
    cdef void recount(self) noexcept
    cdef void forget(self) noexcept


cdef Order build_order(CompactBuckets scores, Ranked *entries)
