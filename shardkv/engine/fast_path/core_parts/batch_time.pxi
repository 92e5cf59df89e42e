# Sets the time of a batch of requests; part of core.pyx.

cdef Py_ssize_t DB_NOW = field_offset(Database, b"now", b"int")
cdef Py_ssize_t DB_CLOCK = field_offset(Database, b"clock", b"int")
cdef Py_ssize_t CALL_NOW = field_offset(Context, b"now", b"int")
cdef Py_ssize_t TIME_NOW = field_offset(BatchTime, b"now", b"int")
cdef Py_ssize_t HORIZON = field_offset(BatchTime, b"horizon", b"int")
cdef Py_ssize_t DATABASES = field_offset(BatchTime, b"databases", b"list[Database]")
cdef Py_ssize_t LEASE = field_offset(BatchTime, b"lease", b"int")
cdef Py_ssize_t TIME = field_offset(Context, b"time", b"BatchTime")


cdef inline object batch_now(FastPath fast_path):
    return <object>field_get(field_get(<PyObject *>fast_path.context, TIME), TIME_NOW)


cdef int begin_batch(FastPath fast_path, object now, bint applying_stream) except -1:
    """``BatchTime.begin``."""
    time = <object>field_get(<PyObject *>fast_path.context, TIME)
    horizon = ZERO if applying_stream else now
    cdef long long milliseconds = now, seconds = milliseconds // 1000
    field_set(<PyObject *>time, TIME_NOW, now)
    field_set(<PyObject *>time, HORIZON, horizon)
    fast_path.begun = 0 if applying_stream else milliseconds
    field_set(<PyObject *>fast_path.context, CALL_NOW, now)
    field_set(<PyObject *>fast_path.context, CONTEXT.client, None)
    for database in <list>field_get(<PyObject *>time, DATABASES):
        field_set(<PyObject *>database, DB_NOW, horizon)
        if field_int(<PyObject *>database, DB_CLOCK) != seconds:
            field_set(<PyObject *>database, DB_CLOCK, seconds)
    if milliseconds >= field_int(<PyObject *>time, LEASE):
        fast_path.called_python = True
        time.on_lease_over()
    return 0
