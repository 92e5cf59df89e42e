# What a round does with its writes before any reply is sent: the replication stream, then the AOF. Part of rounds.pyx.
# Each function returns False if it leaves its work to the reactor.

cdef Py_ssize_t STREAM_OUT = field_offset(Stats, b"replication_bytes_out")
cdef Py_ssize_t CLOSES = field_offset(Session, b"close_after_reply")
cdef double NOTABLE_SECONDS = 0.001  #: the least that ``latency-monitor-threshold`` can be


cdef bint send_stream(Rounds rounds) except -1:
    """Send the round's writes to the replicas, if none of them has earlier output."""
    cdef PyObject *session
    cdef Py_ssize_t sent
    cdef int fd
    if not rounds.stream:
        return True
    cdef list replicas = rounds.lane.propagation.streaming_sessions()
    if replicas is None or rounds.locks.changed:
        return False
    for replica in replicas:
        session, fd = <PyObject *>replica, field_int(<PyObject *>replica, FD)
        if not 0 <= fd < rounds.capacity or rounds.clients[fd].session != session or rounds.clients[fd].place != MAIN:
            return False
        if PyList_GET_SIZE(field_get(session, OUT)) or field_get(session, CLOSES) == Py_True:
            return False
    cdef bytes data = rounds.lane.propagation.gather()
    field_add(<PyObject *>rounds.stats, STREAM_OUT, len(data) * len(replicas))
    for replica in replicas:
        session = <PyObject *>replica
        sent = rounds.write(field_int(session, FD), data, len(data))
        field_set(session, LAST_SEEN, rounds.lane.engine_now)
        if sent < len(data):
            (<list>field_get(session, OUT)).append(data[sent:] if sent else data)
            rounds.sender.send(<object>rounds.clients[field_int(session, FD)].connection)
            rounds.lane.called_python = True
    return True


cdef bint write_aof(Rounds rounds) except -1:
    """``AofWriter.commit``, if that only has to append the records."""
    cdef Py_ssize_t written = 0
    if not rounds.records:
        return True
    writer, config = rounds.aof, rounds.config
    flushing = writer.flushing
    if writer.unwritten or writer.descriptor is None or config.appendfsync == ALWAYS or rounds.locks.changed:
        return False
    if flushing.syncing and config.durability != "quorum":
        return False
    if writer.position is not None:
        rounds.records.append(aof_marks(rounds.replication, writer.marks))
    cdef bytes data = b"".join(rounds.records)
    del rounds.records[:]
    cdef double began = clock_seconds(CLOCK_MONOTONIC)
    try:
        written = os.write(writer.descriptor, data)
    except OSError:
        pass  # the writer tries again
    if written < len(data) or clock_seconds(CLOCK_MONOTONIC) - began >= NOTABLE_SECONDS:
        rounds.lane.called_python = True
        writer.append(data, began, written)
    else:
        flushing.size += written
        writer.state.size += written
    return True
