# Continues with the requests that clients have sent while they were blocked; part of rounds.pyx.

cdef enum:
    # Requests behind one that blocks again are encoded anew at every turn, so longer pipelines are left to the reactor.
    RESUMED_MOST = 16
    RESUMED_BYTES_MOST = 4096

cdef IntField WAITING_BYTES = int_field(Session, b"waiting_bytes", b"int")


cdef int resume_unblocked(Rounds rounds) except -1:
    """Run the waiting requests of the clients that the batch has unblocked, as ``Reader.serve_woken`` does. The batch's
    replies must have left the fast path's buffer."""
    cdef Client *client
    cdef int fd
    for session in rounds.unblocked:  # The list grows if these requests unblock further clients.
        fd = field_int(<PyObject *>session, FD)
        client = &rounds.clients[fd] if 0 <= fd < rounds.capacity else NULL
        if client == NULL or client.session != <PyObject *>session or not may_resume(rounds, client):
            continue
        waiting = field_deque(client.session, WAITING)
        data = b"".join([encode_words(words) for words in waiting])
        waiting.clear()
        field_set_int(client.session, WAITING_BYTES, 0)
        rounds.fast_path.feed(session, data, <object>client.connection)
    return 0


cdef bint may_resume(Rounds rounds, Client *client) except -1:
    cdef PyObject *waiting = borrow_deque(client.session, WAITING)
    cdef Py_ssize_t size = 0
    if client.place != MAIN or not 0 < Py_SIZE(waiting) <= RESUMED_MOST or not rounds.is_simple(client):
        return False
    for words in <object>waiting:
        for each in words:
            size += len(each)
    return size <= RESUMED_BYTES_MOST and not field_bytes_size(client.connection, PARTIAL_REQUEST)
