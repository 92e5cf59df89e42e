"""Changes of a session that have consequences for its other fields, or for the accounts of all clients."""

from cpython.object cimport PyObject

from ...state.session import Session
from ...values.fields cimport (
    BoolField, IntField, ObjectField, OptionalListField, bool_field, borrow_optional_list, field_add, field_bool,
    field_get, field_int, field_set, field_set_bool, field_set_optional_list, object_field, optional_list_field,
)
from .borrowed cimport Py_None
from .core cimport FastPath

cdef ObjectField BLOCKED = object_field(Session, b"blocked", b"Blocked | None")
cdef OptionalListField QUEUE = optional_list_field(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
cdef BoolField UNHINDERED = bool_field(Session, b"unhindered", b"bool")
cdef BoolField READONLY = bool_field(Session, b"readonly", b"bool")
cdef BoolField RESTRICTED = bool_field(Session, b"restricted", b"bool")
cdef ObjectField TRACKING = object_field(Session, b"tracking", b"Tracking | None")
cdef BoolField PLAIN = bool_field(Session, b"plain", b"bool")
cdef BoolField ON_FAST_PATH = bool_field(Session, b"on_fast_path", b"bool")
cdef BoolField QUEUES_ON_FAST_PATH = bool_field(Session, b"queues_on_fast_path", b"bool")


cdef int refresh(PyObject *session) except -1:
    """Update the flags that depend on ``blocked`` and ``queue``, as the last lines of ``Session.refresh`` do."""
    cdef bint free = field_bool(session, UNHINDERED) and field_get(session, BLOCKED) == Py_None
    cdef bint on_fast_path = free and borrow_optional_list(session, QUEUE) == Py_None
    cdef bint writes = not field_bool(session, READONLY)
    cdef bint checked = field_bool(session, RESTRICTED) or field_get(session, TRACKING) != Py_None
    field_set_bool(session, QUEUES_ON_FAST_PATH, free and writes)
    field_set_bool(session, ON_FAST_PATH, on_fast_path)
    field_set_bool(session, PLAIN, on_fast_path and writes and not checked)
    return 0


cdef int set_blocked(PyObject *session, object blocked) except -1:
    """Block a client, or unblock it with None."""
    field_set(session, BLOCKED, blocked)
    return refresh(session)


cdef int set_queue(PyObject *session, list queue) except -1:
    """Begin a transaction with an empty list, or end it with None."""
    field_set_optional_list(session, QUEUE, queue)
    return refresh(session)


cdef int add_names_bytes(FastPath fast_path, PyObject *session, IntField field, long long more) except -1:
    """Add to the memory of watched keys or of subscriptions. The total of all clients follows in steps of 4 KB."""
    cdef long long before = field_int(session, field)
    field_add(session, field, more)
    if (before - 1) >> 12 != (before + more - 1) >> 12 and max(before, before + more) > 4096:
        fast_path.engine.clients.limits.weigh(<object>session)
    return 0
