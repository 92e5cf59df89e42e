# ``Deadlines`` without its Python calls; part of blocking.pyx. The state stays in that object.

cdef OptionalIntField DUE = optional_int_field(Blocked, b"due", b"int | None")
cdef ListField TIMES = list_field(Deadlines, b"_times", b"list[int]")
cdef DictField WAITS = dict_field(Deadlines, b"_waits", b"dict[int, dict[Session, Blocked]]")
cdef Py_ssize_t OBSOLETE_MOST = OBSOLETE_KEPT


cdef int add_deadline(object deadlines, object session, object blocked, object due) except -1:
    """Add the deadline of a client that has none yet, as ``Deadlines.add`` does."""
    cdef list times = field_list(<PyObject *>deadlines, TIMES)
    cdef dict by_time = field_dict(<PyObject *>deadlines, WAITS), waits = by_time.get(due)
    field_set_optional_int(<PyObject *>blocked, DUE, due)
    if waits is None:
        waits = by_time[due] = {}
        heappush(times, due)
        if len(times) > 2 * len(by_time) + OBSOLETE_MOST:
            times[:] = sorted(by_time)
    waits[session] = blocked
    return 0


cdef int remove_deadline(object deadlines, object session, object blocked) except -1:
    """The compiled version of ``Deadlines.remove``."""
    due = field_optional_int(<PyObject *>blocked, DUE)
    if due is None:
        return 0
    cdef dict by_time = field_dict(<PyObject *>deadlines, WAITS), waits = by_time[due]
    del waits[session]
    if not waits:
        del by_time[due]
    field_set_optional_int(<PyObject *>blocked, DUE, None)
    return 0
