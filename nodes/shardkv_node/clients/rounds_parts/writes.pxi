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
cdef const char *HEXADECIMAL = b"0123456789abcdef"
cdef str SYNCS_ALWAYS = ALWAYS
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


cdef bytes append_checksum(PyObject *checksum, bytes data):
    """Return the data followed by their checksum annotation, as ``RunningChecksum.annotated`` does."""
    cdef char[48] text
    cdef int i
    running = <object>field_get(checksum, HASH)
    before = field_tuple(checksum, BEFORE)
    add_to_hash(running, data)
    cdef unsigned long long value = (
        <unsigned long long>before[1] * ORDER_FACTOR + <unsigned long long>digest_of(running)
    )
    memcpy(text, b"#C:", 3)
    cdef char *end = write_digits(text + 3, <unsigned long long>before[0] + field_int(checksum, HASHED) + len(data))
    end[0] = c":"
    for i in range(8):
        end[8 - i] = HEXADECIMAL[(value >> 4 * i) & 15]
    memcpy(end + 9, b"\r\n", 2)
    cdef bytes annotation = text[: end + 11 - text]
    add_to_hash(running, annotation)
    field_add(checksum, HASHED, len(data) + len(annotation))
    return data + annotation


cdef bint write_aof(Rounds rounds) except -1:
    """Append the round's records to the AOF. Return False if ``AofWriter.commit`` has to do more than that."""
    cdef Py_ssize_t written = 0
    if not rounds.records:
        return True
    cdef PyObject *writer = <PyObject *>rounds.aof
    descriptor = field_optional_int(writer, DESCRIPTOR)
    if field_list_size(writer, UNWRITTEN) or descriptor is None or locks_changed(rounds):
        return False
    if <str>rounds.config.appendfsync == SYNCS_ALWAYS:
        return False
    if field_float(field_get(writer, FLUSHING), SLOW_FROM) < INFINITY and rounds.config.durability != "quorum":
        return False
    cdef bint is_annotated = field_get(writer, POSITION) != Py_None
    if is_annotated:
        rounds.records.append(
            MARKS_OF(rounds.replication, rounds.history, rounds.propagation, <object>field_get(writer, MARKS))
        )
    cdef bytes data = b"".join(rounds.records)
    del rounds.records[:]
    if is_annotated:
        data = append_checksum(field_get(writer, CHECKSUM), data)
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
    return True
