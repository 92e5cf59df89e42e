# Sets the time of a batch of requests; part of core.pyx.

cdef IntField DB_NOW = int_field(Database, b"now", b"int")
cdef IntField DB_CLOCK = int_field(Database, b"clock", b"int")
cdef IntField CALL_NOW = int_field(Context, b"now", b"int")
cdef IntField TIME_NOW = int_field(BatchTime, b"now", b"int")
cdef IntField HORIZON = int_field(BatchTime, b"horizon", b"int")
cdef ListField DATABASES = list_field(BatchTime, b"databases", b"list[Database]")
cdef IntField LEASE = int_field(BatchTime, b"lease", b"int")
cdef ObjectField TIME = object_field(Context, b"time", b"BatchTime")


cdef inline object batch_now(FastPath fast_path):
    return field_int_object(field_get(<PyObject *>fast_path.context, TIME), TIME_NOW)


cdef int begin_batch(FastPath fast_path, object now, bint applying_stream) except -1:
    """The compiled version of ``BatchTime.begin``."""
    time = <object>field_get(<PyObject *>fast_path.context, TIME)
    horizon = ZERO if applying_stream else now
    cdef long long milliseconds = now, seconds = milliseconds // 1000
    field_set_int(<PyObject *>time, TIME_NOW, now)
    field_set_int(<PyObject *>time, HORIZON, horizon)
    fast_path.begun = 0 if applying_stream else milliseconds
    field_set_int(<PyObject *>fast_path.context, CALL_NOW, now)
    field_set(<PyObject *>fast_path.context, CONTEXT.client, None)
    for database in field_list(<PyObject *>time, DATABASES):
        field_set_int(<PyObject *>database, DB_NOW, horizon)
        if field_int(<PyObject *>database, DB_CLOCK) != seconds:
            field_set_int(<PyObject *>database, DB_CLOCK, seconds)
    if milliseconds >= field_int(<PyObject *>time, LEASE):
        fast_path.called_python = True
        time.on_lease_over()
    return 0
