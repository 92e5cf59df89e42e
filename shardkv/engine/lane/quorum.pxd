"""See ``quorum.pyx``."""

cdef class LaneQuorum:
    cdef object acks, queue, waits, failover, calls

    cdef bint holds(self) except -1
    cdef bint release(self, long long offset, double made) except -1
    cpdef bint may_send(self, double now) except -1
    cpdef int keep(self, list replies, double now) except -1
    cpdef list next_due(self)
    cpdef bint take_acks(self, object session, bytes data, long long now_ms, double now) except -1
