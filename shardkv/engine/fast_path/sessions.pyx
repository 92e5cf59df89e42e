"""Changes of a session that have consequences for its other fields, or for the accounts of all clients."""

from cpython.object cimport PyObject

from ...state.session import Session
from .borrowed cimport Py_None, Py_True, field_add, field_get, field_int, field_offset, field_set
from .core cimport FastPath

cdef Py_ssize_t BLOCKED = field_offset(Session, b"blocked", b"Blocked | None")
cdef Py_ssize_t QUEUE = field_offset(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
cdef Py_ssize_t UNHINDERED = field_offset(Session, b"unhindered", b"bool")
cdef Py_ssize_t READONLY = field_offset(Session, b"readonly", b"bool")
cdef Py_ssize_t RESTRICTED = field_offset(Session, b"restricted", b"bool")
cdef Py_ssize_t TRACKING = field_offset(Session, b"tracking", b"Tracking | None")
cdef Py_ssize_t PLAIN = field_offset(Session, b"plain", b"bool")
cdef Py_ssize_t ON_FAST_PATH = field_offset(Session, b"on_fast_path", b"bool")
cdef Py_ssize_t QUEUES_ON_FAST_PATH = field_offset(Session, b"queues_on_fast_path", b"bool")


cdef int refresh(PyObject *session) except -1:
    """The last lines of ``Session.refresh``, which are all that depends on ``blocked`` and ``queue``."""
    cdef bint free = field_get(session, UNHINDERED) == Py_True and field_get(session, BLOCKED) == Py_None
    cdef bint on_fast_path = free and field_get(session, QUEUE) == Py_None
    cdef bint writes = field_get(session, READONLY) != Py_True
    cdef bint checked = field_get(session, RESTRICTED) == Py_True or field_get(session, TRACKING) != Py_None
    field_set(session, QUEUES_ON_FAST_PATH, free and writes)
    field_set(session, ON_FAST_PATH, on_fast_path)
    field_set(session, PLAIN, on_fast_path and writes and not checked)
    return 0


cdef int set_blocked(PyObject *session, object blocked) except -1:
    """Block a client, or unblock it with None."""
    field_set(session, BLOCKED, blocked)
    return refresh(session)


cdef int set_queue(PyObject *session, object queue) except -1:
    """Begin a transaction with an empty list, or end it with None."""
    field_set(session, QUEUE, queue)
    return refresh(session)


cdef int add_names_bytes(FastPath fast_path, PyObject *session, Py_ssize_t field, long long more) except -1:
    """Add to the memory of watched keys or of subscriptions. The total of all clients follows in steps of 4 KB."""
    cdef long long before = field_int(session, field)
    field_add(session, field, more)
    if (before - 1) >> 12 != (before + more - 1) >> 12 and max(before, before + more) > 4096:
        fast_path.engine.clients.limits.weigh(<object>session)
    return 0
