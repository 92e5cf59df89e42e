# Replies that wait for a quorum, and the acknowledgements that release them. Part of rounds.pyx.

cdef Py_ssize_t HELD = field_offset(Connection, b"held"), IS_REPLICA = field_offset(Session, b"is_replica")


cdef inline bint must_hold(Rounds rounds) except -1:
    """Whether the replies that are ready now have to wait. All writes must have been passed on."""
    return rounds.quorum.holds() and not rounds.quorum.may_send(clock_seconds(CLOCK_MONOTONIC))


cdef int hold(Rounds rounds, list replies) except -1:
    """Keep pairs of a connection and its output."""
    for connection, data in replies:
        field_add(<PyObject *>connection, HELD, len(<bytes>data))
    return rounds.quorum.keep(replies, clock_seconds(CLOCK_MONOTONIC))


cdef int send_due(Rounds rounds) except -1:
    """Send the held replies that are safe now."""
    cdef bytes data
    cdef Py_ssize_t sent
    cdef list replies
    while (replies := rounds.quorum.next_due()) is not None:
        for connection, data in replies:
            field_add(<PyObject *>connection, HELD, -len(data))
            sent = send_held(rounds, <PyObject *>connection, data)
            if sent < len(data):
                rounds.lane.called_python = True
                rounds.sender.release(connection, data[sent:])
    return 0


cdef Py_ssize_t send_held(Rounds rounds, PyObject *connection, bytes data) except -1:
    cdef int fd = field_int(field_get(connection, SESSION), FD)
    cdef Client *client = &rounds.clients[fd] if 0 <= fd < rounds.capacity else NULL
    if (
        client == NULL
        or client.connection != connection
        or client.place == RUNNING  # the channel is needed for the next reply
        or field_get(client.session, ON_LANE) != Py_True
        or len(data) >= rounds.lane.long_output
    ):
        return 0
    return rounds.write(fd, data, len(data))


cdef bint read_acks(Rounds rounds, int fd) except -1:
    """Read from a replica's link. False if the reactor has to go on with it."""
    cdef Client *client = &rounds.clients[fd]
    cdef char[512] room
    cdef ssize_t got
    cdef bytes data
    if field_get(client.session, IS_REPLICA) != Py_True or not rounds.quorum.holds() or not rounds.is_drained(client):
        return False
    transactions = rounds.reactor.transactions
    if PyBytes_GET_SIZE(field_get(client.connection, PARTIAL_REQUEST)) or (transactions and transactions.host.unlogged):
        return False
    if client.secure:
        data = rounds.receive_secure(<object>client.connection)
        if data is None:
            return True
    else:
        got = recv(fd, room, sizeof(room), MSG_DONTWAIT)
        data = room[: max(got, 0)]
    if not data:
        return False
    if len(data) < sizeof(room) and rounds.quorum.take_acks(
        <object>client.session, data, clock_ms(CLOCK_REALTIME), clock_seconds(CLOCK_MONOTONIC)
    ):
        rounds.bytes_in += len(data)
        rounds.reads += 1
        return True
    field_set(client.connection, PREFETCHED, data)
    return False
