# A replica's link to its primary: apply the stream, write the AOF, acknowledge; part of rounds.pyx.

cdef IntField STREAM_IN = int_field(Stats, b"replication_bytes_in", b"int")
cdef OptionalListField QUEUE = optional_list_field(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
cdef ObjectField PRIMARY = object_field(Upstream, b"session", b"Session")
cdef BytesField HALF = bytes_field(Upstream, b"half", b"bytes")
cdef IntField RAW_SIZE = int_field(Upstream, b"raw_size", b"int")
cdef BoolField PAUSED = bool_field(Upstream, b"paused", b"bool")
cdef IntField RECEIVED = int_field(Upstream, b"received", b"int")
cdef OptionalIntField FSYNCED = optional_int_field(Upstream, b"fsynced", b"int | None")
cdef FloatField LAST_IO = float_field(ReplicaLink, b"last_io", b"float")
cdef ObjectField STREAMED = object_field(ReplicaLink, b"streamed", b"float | None")


cdef bint read_primary(Rounds rounds) except -1:
    """Read and apply the primary's stream, as ``ReplicaClient._take_in`` does. Return False if Python must handle the
    rest."""
    held = rounds.upstream  # This keeps the object alive, because ``rounds.failed`` may drop it.
    cdef PyObject *upstream = <PyObject *>held
    if (
        rounds.fast_path.readable_slots is None
        or field_int(upstream, RAW_SIZE)
        or field_bool(upstream, PAUSED)
    ):
        return False
    if borrow_optional_list(field_get(upstream, PRIMARY), QUEUE) != Py_None:
        return False
    cdef bytes data = receive_stream(rounds)
    if not data:
        return False
    rounds.received += len(data)
    field_add(<PyObject *>rounds.stats, STREAM_IN, len(data))
    field_add(upstream, RECEIVED, len(data))
    now = <object>clock_seconds(CLOCK_BOOTTIME)
    field_set_float(<PyObject *>rounds.link, LAST_IO, now)
    field_set(<PyObject *>rounds.link, STREAMED, now)
    if field_bytes_size(upstream, HALF):
        data = field_bytes(upstream, HALF) + data
        field_set_bytes(upstream, HALF, EMPTY)
    cdef Py_ssize_t done
    try:
        done, _, asked_at = rounds.fast_path.follow_primary(
            <object>field_get(upstream, PRIMARY), data, 0, rounds.disagree
        )
    except Exception as error:
        rounds.failed(error)
        return False
    if done < len(data):
        field_set_bytes(upstream, HALF, data[done:])
    if asked_at is not None:
        acknowledge(rounds, asked_at, field_optional_int(upstream, FSYNCED))
    return done == len(data)


cdef bytes receive_stream(Rounds rounds):
    """Read from the link to the primary. Return no bytes if there is no input, or after an error."""
    if rounds.secure_primary is None:
        return rounds.input[: max(recv(rounds.primary_fd, rounds.input, 4 * READ_BYTES, MSG_DONTWAIT), 0)]
    try:
        return read_record(rounds.secure_primary)
    except OSError:
        return EMPTY


cdef int acknowledge(Rounds rounds, object offset, object fsynced) except -1:
    """Write the AOF and send REPLCONF ACK, as ``Replication.acknowledge`` does. If sending fails, the next
    acknowledgement makes up for it."""
    # A disk error sets ``readable_slots`` to None.
    if not write_aof(rounds) or rounds.fast_path.readable_slots is None:
        rounds.fast_path.called_python = True
        rounds.replication.acknowledge(offset)
        return 0
    if field_bool(<PyObject *>rounds.quorum.synced, AWAITS_SYNC):
        rounds.replication.acknowledge(offset)
        return 0
    cdef char[128] text
    cdef char *end = write_text(text, b"*3\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n")
    end = write_bulk_number(end, offset)
    if fsynced is not None:
        text[1] = c"5"
        end = write_bulk_number(write_text(end, b"$4\r\nFACK\r\n"), fsynced)
    if rounds.secure_primary is None:
        send(rounds.primary_fd, text, end - text, MSG_DONTWAIT | MSG_NOSIGNAL)
    else:
        write_records(rounds.secure_primary, text[: end - text])
    return 0


cdef inline char *write_text(char *at, const char *text) noexcept:
    memcpy(at, text, strlen(text))
    return at + strlen(text)


cdef inline char *write_bulk_number(char *at, long long number) noexcept:
    """Write a number as a bulk string of at most 27 bytes, and return its end."""
    cdef char[24] digits
    at = write_digits(write_text(at, b"$"), write_digits(digits, number) - digits)
    return write_text(write_digits(write_text(at, b"\r\n"), number), b"\r\n")
