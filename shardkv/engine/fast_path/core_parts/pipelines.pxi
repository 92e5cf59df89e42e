# Requests that a client sends while it is blocked; part of core.pyx.
# Libraries for Node.js do that all the time: several workers share the connection for their blocking commands.

cdef ObjectField BLOCKED = object_field(Session, b"blocked", b"Blocked | None")
cdef TupleField AMONG = tuple_field(Blocked, b"among", b"tuple[Waiters, ...]")
cdef BoolField UNHINDERED = bool_field(Session, b"unhindered", b"bool")
cdef IntField WAITING_BYTES = int_field(Session, b"waiting_bytes", b"int")
cdef Py_ssize_t EACH_REQUEST = REQUEST_BYTES, EACH_WORD = WORD_BYTES


cdef inline bint is_blocked(FastPath fast_path, PyObject *session) noexcept:
    """Whether a client is blocked on keys of this node, and would otherwise be on the fast path."""
    cdef PyObject *blocked = field_get(session, BLOCKED)
    if blocked == Py_None or not field_tuple_size(blocked, AMONG):
        return False
    return field_bool(session, UNHINDERED) and not fast_path.applying_stream


cdef int hold_back(FastPath fast_path, Turn *turn, Request *request) except -1:
    """Queue a request of a blocked client, as ``Engine.hold_back`` does. The client's input limit is checked in steps
    of 4 KB."""
    cdef long long before = field_int(turn.session, WAITING_BYTES), size = EACH_REQUEST
    cdef int i
    for i in range(request.count):
        size += EACH_WORD + request.word[i].size
    field_deque(turn.session, SESSION.waiting).append(words_of(fast_path, request))
    field_add(turn.session, WAITING_BYTES, size)
    if before >> 12 != (before + size) >> 12:
        fast_path.called_python = True
        fast_path.engine.clients.limits.bound_input(<object>turn.session)
    return 0
