# Holds replies until a quorum and the disk have their writes, and reads the acknowledgements of replicas; part of
# rounds.pyx.

cdef IntField HELD = int_field(Connection, b"held", b"int")
cdef IntField HELD_BEFORE_INPUT = int_field(Connection, b"held_before_input", b"int")
cdef IntField RELEASED = int_field(QuorumAcks, b"released", b"int")
cdef long long HELD_MOST = UNREAD_MAX, AHEAD_ALWAYS_ALLOWED = UNACKNOWLEDGED_MAX_IF_LATE
cdef BoolField IS_REPLICA = bool_field(Session, b"is_replica", b"bool")
cdef object READ_REPLY = read_reply, REVEALED_IN = revealed_in, MARKED = ReadReply
cdef array WAIT_BOUNDS = array("d", BOUNDS)


cdef inline double holding_since(Rounds rounds) except -1:
    """Return the current time if a reply that is ready now may have to wait, or else 0. All writes must have been
    propagated."""
    if not rounds.quorum.holds_replies():
        return 0
    cdef double now = clock_seconds(CLOCK_BOOTTIME)
    return 0 if rounds.quorum.may_send(now) else now


cdef inline list keys_of_turn(Rounds rounds, Turn *turn):
    """The keys that a turn's replies in the fast path can reveal; None if they can reveal any."""
    if turn.awaits_round:
        return None
    return rounds.quorum.revealed_by(turn.begin, turn.end if turn.rest == NULL else turn.rest)


cdef object replies_of_turn(Rounds rounds, Turn *turn, size_t sent):
    """The rest of a turn's replies in the fast path, marked if they can reveal only named keys."""
    cdef bytes data = rounds.fast_path.out[turn.first + sent : turn.last]
    cdef list keys = keys_of_turn(rounds, turn) if rounds.quorum.holds_replies() else None
    return data if keys is None else READ_REPLY(data, keys)


cdef bint hold_reply(
    Rounds rounds, PyObject *connection, list keys, const char *reply, size_t size, double now
) except -1:
    """Hold a reply back if it must wait, and return whether it must. ``keys`` are the keys that the reply
    can reveal, or None for any."""
    if not rounds.quorum.must_wait(<object>connection, keys, now):
        return False
    cdef long long offset = rounds.quorum.offset
    rounds.quorum.keep(<object>connection, reply[:size], offset, now, rounds.quorum.period)
    cdef long long ahead = offset - field_int(<PyObject *>rounds.quorum.acks, RELEASED)
    cdef bint is_too_far = ahead > AHEAD_ALWAYS_ALLOWED and ahead > unacknowledged_limit(rounds.sender.held, now)
    if field_int(connection, HELD) >= HELD_MOST or is_too_far:
        rounds.fast_path.called_python = True
        rounds.sender.pause_input(<object>connection)
    return True


cdef int count_wait(Rounds rounds, tuple entry) except -1:
    """Count an entry of the queue that is released, as ``ReplyWaits.count`` does."""
    cdef double now = clock_seconds(CLOCK_BOOTTIME), seconds = now - <double>entry[1]
    cdef Py_ssize_t bucket = 0, clients = 0
    cdef PyObject *last = NULL
    for reply in <list>entry[2]:
        clients += <PyObject *>(<tuple>reply)[0] != last
        last = <PyObject *>(<tuple>reply)[0]
    while bucket < Py_SIZE(<PyObject *>WAIT_BOUNDS) and seconds > WAIT_BOUNDS.data.as_doubles[bucket]:
        bucket += 1
    rounds.wait_counts.data.as_longlongs[bucket] += clients
    rounds.wait_seconds.data.as_doubles[bucket] += seconds * clients
    if seconds >= NOTABLE_SECONDS and 0 < <double>rounds.config.latency_monitor_threshold <= seconds * 1000:
        rounds.sender.waits.report(entry[0], entry[1], now)
    return 0


cdef int send_due(Rounds rounds) except -1:
    """Send the held replies that are safe now."""
    cdef bytes data
    cdef Py_ssize_t sent
    cdef tuple entry
    while (entry := rounds.quorum.next_due()) is not None:
        if <long long>entry[0] >= 0:
            count_wait(rounds, entry)
        for connection, data in <list>entry[2]:
            field_add(<PyObject *>connection, HELD, -len(data))
            sent = send_held(rounds, <PyObject *>connection, data)
            if sent < len(data):
                rounds.fast_path.called_python = True
                rounds.sender.release(connection, data[sent:] if sent else data)
    return 0


cdef Py_ssize_t send_held(Rounds rounds, PyObject *connection, bytes data) except -1:
    cdef int fd = field_int(field_get(connection, SESSION), FD)
    cdef Client *client = &rounds.clients[fd] if 0 <= fd < rounds.capacity else NULL
    if (
        client == NULL
        or client.connection != connection
        or field_int(connection, HELD_BEFORE_INPUT)  # ``Sender.release`` counts the bytes.
        or client.place == RUNNING  # The channel is needed for the next reply.
        or not (field_bool(client.session, ON_FAST_PATH) or rounds.fast_path.is_blocked(client.session))
        or len(data) > PUSHED_MOST  # Other clients may share it, and its unsent rest would be a copy.
        or len(data) >= rounds.fast_path.long_output
    ):
        return 0
    return rounds.write(fd, data, len(data))


cdef bint read_acks(Rounds rounds, int fd) except -1:
    """Read acknowledgements from a replica's link. Return False if the reactor must handle the link instead."""
    cdef Client *client = &rounds.clients[fd]
    cdef char[512] room
    cdef ssize_t got
    cdef bytes data
    if not field_bool(client.session, IS_REPLICA) or not rounds.quorum.holds_replies() or not rounds.is_drained(client):
        return False
    transactions = rounds.reactor.transactions
    if field_bytes_size(client.connection, PARTIAL_REQUEST) or (transactions and transactions.host.unlogged):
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
        <object>client.session, data, clock_ms(CLOCK_REALTIME), clock_seconds(CLOCK_BOOTTIME)
    ):
        rounds.bytes_in += len(data)
        rounds.reads += 1
        return True
    field_set_bytes(client.connection, PREFETCHED, data)
    return False
