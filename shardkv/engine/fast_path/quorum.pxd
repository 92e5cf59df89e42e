"""Declarations for the replies that wait for a quorum or the disk (see ``quorum.pyx``)."""

cimport cython

from .requests cimport Names, Word


@cython.final
cdef class FastPathQuorum:
    cdef object acks, synced, queue, waits, failover, calls
    cdef object commands, table  #: The engine's ``Names``, and the table of commands that ``names`` was made from.
    cdef Names names
    cdef dict scopes  #: The ``Scopes`` of all commands by lower-case name, including those that ``names`` cannot hold.
    cdef Word *words
    cdef long long offset, period  #: What ``must_wait`` has found.

    cdef bint holds_replies(self) noexcept
    cdef bint is_disk_failing(self) noexcept
    cdef long long safe_offset(self) noexcept
    cdef bint release(self, long long offset, double made) except -1
    cdef double pace_check_time(self) noexcept
    cdef double oldest_hold(self) except? -1
    cdef int learn_commands(self) except -1
    cdef bint find_keys(self, const char *at, const char *end, list keys, long long *table, long long offset) except -1
    cdef list revealed_by(self, const char *begin, const char *end)
    cdef long long find_last_write(self, object recent, list keys, long long safe) except -2
    cdef bint replicas_have_all(self, double now) except -1
    cdef bint must_wait(self, object client, list keys, double now) except -1
    cpdef bint may_send(self, double now) except -1
    cpdef long long awaited_offset(self, object client, list keys, double now) except -2
    cpdef int keep(self, object client, bytes data, long long offset, double now, long long period=*) except -1
    cpdef tuple next_due(self)
    cpdef bint take_acks(self, object session, bytes data, long long now_ms, double now) except -1
