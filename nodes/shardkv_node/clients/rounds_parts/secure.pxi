# ``SecureSocket.read_record`` and ``send`` without their Python calls, in the usual case; part of rounds.pyx.

cdef ObjectField RECORDS = object_field(SecureSocket, b"_records", b"Any")
cdef ObjectField ON_READY = object_field(SecureSocket, b"on_established", b"Callable[[SecureSocket], None] | None")
cdef object RECORD_SIZE = RECORD


cdef bytes read_record(object sock):
    """Read one TLS record. Raises OSError, and BlockingIOError while no record is complete."""
    if field_get(<PyObject *>sock, ON_READY) != Py_None:
        return sock.read_record()
    try:
        return (<object>field_get(<PyObject *>sock, RECORDS)).read(RECORD_SIZE)
    except OSError as error:
        return sock.after_failed_read(error)


cdef Py_ssize_t write_records(object sock, bytes data) except -1:
    """Send data with TLS, and return the number of bytes sent. After an error the sender tries again, and closes the
    connection if that fails too."""
    try:
        if len(data) > <Py_ssize_t>RECORD_SIZE:
            return sock.send(data)
        return (<object>field_get(<PyObject *>sock, RECORDS)).write(data)
    except OSError:
        clear_openssl_errors()
        return 0
