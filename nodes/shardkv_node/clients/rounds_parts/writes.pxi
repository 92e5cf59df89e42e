# What a round does with its writes before any reply is sent: the replication stream, then the AOF; part of rounds.pyx.
# Each function returns False if it leaves its work to the reactor.

cdef IntField STREAM_OUT = int_field(Stats, b"replication_bytes_out", b"int")
cdef BoolField CLOSES = bool_field(Session, b"close_after_reply", b"bool")
cdef BoolField LOCKS_CHANGED = bool_field(Locks, b"changed", b"bool")
cdef ObjectField MARKS = object_field(AofWriter, b"marks", b"MarkWriter")
cdef ListField UNWRITTEN = list_field(AofWriter, b"unwritten", b"list[bytes]")
cdef OptionalIntField DESCRIPTOR = optional_int_field(AofWriter, b"descriptor", b"int | None")
cdef ObjectField FLUSHING = object_field(AofWriter, b"flushing", b"Flushing")
cdef ObjectField POSITION = object_field(AofWriter, b"position", b"Callable[[], tuple[int, ResumePoint | None]] | None")
cdef ObjectField AOF_STATE = object_field(AofWriter, b"state", b"AofState")
cdef IntField AOF_SIZE = int_field(AofState, b"size", b"int")
cdef FloatField SLOW_FROM = float_field(Flushing, b"slow_from", b"float")
cdef IntField FILE_SIZE = int_field(Flushing, b"size", b"int")
cdef ObjectField CHECKSUM = object_field(AofWriter, b"checksum", b"RunningChecksum")
cdef ObjectField HASH = object_field(RunningChecksum, b"_hash", b"xxh3_64")
cdef IntField HASHED = int_field(RunningChecksum, b"_length", b"int")
cdef TupleField BEFORE = tuple_field(RunningChecksum, b"before", b"Checksum")
cdef unsigned long long ORDER_FACTOR = FACTOR
cdef object OS = os, MARKS_OF = aof_marks, add_to_hash = xxh3_64.update, digest_of = xxh3_64.intdigest
cdef Py_ssize_t ANNOTATION_ROOM = ANNOTATION_MAX
cdef const char *HEXADECIMAL = b"0123456789abcdef"
cdef ObjectField SYNCED_WRITES = object_field(AofWriter, b"synced", b"SyncedWrites")
cdef BoolField AWAITS_SYNC = bool_field(SyncedWrites, b"holds", b"bool")
cdef BoolField SYNC_IS_DUE = bool_field(AofSyncer, b"is_due", b"bool")
cdef str SYNCS_EACH_SECOND = EVERYSEC
cdef double GATHER_SECONDS = 0.0002  #: For so long, requests that are ready run before a sync begins.
cdef double NOTABLE_SECONDS = 0.001  #: The least that ``latency-monitor-threshold`` can be.


cdef inline bint locks_changed(Rounds rounds) noexcept:
    return field_bool(<PyObject *>rounds.locks, LOCKS_CHANGED)


cdef bint send_stream(Rounds rounds) except -1:
    """Send the round's writes to the replicas, if none of them has earlier output."""
    cdef PyObject *session
    cdef Py_ssize_t sent
    cdef int fd
    if not rounds.stream:
        return True
    cdef list replicas = rounds.fast_path.propagation.streaming_sessions()
    if replicas is None or locks_changed(rounds):
        return False
    for replica in replicas:
        session, fd = <PyObject *>replica, field_int(<PyObject *>replica, FD)
        if not 0 <= fd < rounds.capacity or rounds.clients[fd].session != session or rounds.clients[fd].place != MAIN:
            return False
        if field_list_size(session, OUT) or field_bool(session, CLOSES):
            return False
    cdef bytes data = rounds.fast_path.propagation.gather()
    field_add(<PyObject *>rounds.stats, STREAM_OUT, len(data) * len(replicas))
    for replica in replicas:
        session = <PyObject *>replica
        sent = rounds.write(field_int(session, FD), data, len(data))
        field_set_int(session, LAST_SEEN, rounds.fast_path.engine_now)
        if sent < len(data):
            field_list(session, OUT).append(data[sent:] if sent else data)
            rounds.sender.send(<object>rounds.clients[field_int(session, FD)].connection)
            rounds.fast_path.called_python = True
    return True


cpdef bytes take_annotated(object checksum, list records):
    """Empty a list of records, and return them with their checksum annotation, as ``RunningChecksum.annotated``
    does."""
    cdef bytes data = take_pieces(records, ANNOTATION_ROOM)
    cdef Py_ssize_t size = len(data)
    cdef int i
    running = <object>field_get(<PyObject *>checksum, HASH)
    before = field_tuple(<PyObject *>checksum, BEFORE)
    add_to_hash(running, data)
    cdef unsigned long long value = (
        <unsigned long long>before[1] * ORDER_FACTOR + <unsigned long long>digest_of(running)
    )
    cdef char *text = <char *>data + size
    memcpy(text, b"#C:", 3)
    cdef char *end = write_digits(text + 3, <long long>before[0] + field_int(<PyObject *>checksum, HASHED) + size)
    end[0] = c":"
    for i in range(8):
        end[8 - i] = HEXADECIMAL[(value >> 4 * i) & 15]
    memcpy(end + 9, b"\r\n", 2)
    end_bytes_at(data, end + 11 - <char *>data)
    add_to_hash(running, text[: end + 11 - text])
    field_add(<PyObject *>checksum, HASHED, len(data))
    return data


cdef bint write_aof(Rounds rounds) except -1:
    """Append the round's records to the AOF. Return False if ``AofWriter.commit`` has to do more than that."""
    cdef Py_ssize_t written = 0
    if rounds.quorum.is_disk_failing():
        return False
    if not rounds.records:
        return True
    cdef PyObject *writer = <PyObject *>rounds.aof
    descriptor = field_optional_int(writer, DESCRIPTOR)
    if field_list_size(writer, UNWRITTEN) or descriptor is None or locks_changed(rounds):
        return False
    if field_float(field_get(writer, FLUSHING), SLOW_FROM) < INFINITY:
        if <str>rounds.config.appendfsync == SYNCS_EACH_SECOND and rounds.config.durability != "quorum":
            return False
    if field_bool(field_get(writer, SYNCED_WRITES), AWAITS_SYNC):
        rounds.aof.await_sync()
    cdef bytes data
    if field_get(writer, POSITION) == Py_None:
        data = take_pieces(rounds.records, 0)
    else:
        rounds.records.append(
            MARKS_OF(rounds.replication, rounds.history, rounds.propagation, <object>field_get(writer, MARKS))
        )
        data = take_annotated(<object>field_get(writer, CHECKSUM), rounds.records)
    cdef double began = clock_seconds(CLOCK_BOOTTIME)
    try:
        written = OS.write(descriptor, data)
    except OSError:
        pass  # The writer tries again.
    if written < len(data) or clock_seconds(CLOCK_BOOTTIME) - began >= NOTABLE_SECONDS:
        rounds.fast_path.called_python = True
        rounds.aof.append(data, began, written)
    else:
        field_add(field_get(writer, FLUSHING), FILE_SIZE, written)
        field_add(field_get(writer, AOF_STATE), AOF_SIZE, written)
    return not rounds.quorum.is_disk_failing()


cdef inline bint is_sync_due(Rounds rounds) noexcept:
    return rounds.syncer is not None and field_bool(<PyObject *>rounds.syncer, SYNC_IS_DUE)


cdef int start_sync(Rounds rounds) except -1:
    rounds.gathers_until = 0
    if rounds.syncer.start():
        rounds.end_round()
    return 0


cdef int finish_sync(Rounds rounds) except -1:
    """Take the result of a sync. If many replies are held, sending them takes long, so the next one begins first."""
    cdef Py_ssize_t replies = 0
    rounds.syncer.finish()
    if is_sync_due(rounds):
        for entry in rounds.quorum.queue:
            replies += len(<list>(<tuple>entry)[2])
    return start_sync(rounds) if replies > 2 * ROUND else 0


cdef int gather_or_sync(Rounds rounds, epoll_event *events, double now) except -1:
    """Return how many descriptors are ready, if a sync that is due may still wait for their writes. Otherwise start it,
    and return 0."""
    rounds.gathers_until = rounds.gathers_until or now + GATHER_SECONDS
    cdef int ready = epoll_wait(rounds.epoll, events, ROUND, 0) if now < rounds.gathers_until else 0
    return ready if ready > 0 else start_sync(rounds)
