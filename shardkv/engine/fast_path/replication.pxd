"""Declarations for propagating the fast path's writes (see ``replication.pyx``)."""

cdef bytes encode_words(object words)


cdef class FastPathReplication:
    cdef object in_python, history, stream, quorum_acks, downstream, sessions
    cdef list sinks, pieces
    cdef dict replicas
    #: The next encoded commands begin with a message of this size, which the AOF does not get.
    cdef size_t message_size
    cdef const char *last_getack  #: The last GETACK in the part of a primary's stream that is being applied.

    cdef object offset(self)
    cdef bint has_pending(self) noexcept
    cdef void restore_audience(self) noexcept
    cdef bint has_listeners(self) noexcept
    cdef bint takes_messages(self) except -1
    cdef int add(self, object database, object words) except -1
    cdef int flush(self) except -1
    cdef int send_encoded(self, object database, bytes data) except -1
    cdef int send_effects(self, object ctx, object words) except -1
    cdef int send_pending(self, list pending, bint together) except -1
    cdef bint has_only_usual_sinks(self) noexcept
    cdef int emit(self, object index, bytes data, long audience) except -1
    cdef int feed(self, bytes data) except -1
    cdef list streaming_sessions(self)
    cdef bytes gather(self)
    cdef int pass_on(self, bytes data) except -1
    cdef int record(self, bytes data) except -1
