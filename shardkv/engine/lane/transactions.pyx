"""Transactions on the lane: MULTI, and what is queued until EXEC."""

from cpython.object cimport PyObject

from ...state.session import Session
from ...commands import TABLE
from ...keyspace.database import Database
from .borrowed cimport Py_None, PyByteArray_AS_STRING, slot_get, slot_offset, slot_set
from .core cimport Known, Lane
from .output cimport LEFT, add_reply
from .requests cimport Request, Turn

cdef Py_ssize_t DB = slot_offset(Session, b"db")
cdef Py_ssize_t SERVED = slot_offset(Database, b"served")
cdef Py_ssize_t QUEUE = slot_offset(Session, b"queue")
cdef Py_ssize_t PLAIN = slot_offset(Session, b"plain")
cdef Py_ssize_t READER = slot_offset(Session, b"reader")
cdef Py_ssize_t LAST_COMMAND = slot_offset(Session, b"last_command")

cdef object EXEC = TABLE["exec"]


cdef int multi(Lane lane, Request *request) except -1:
    """Start queueing."""
    if slot_get(lane.session, QUEUE) != Py_None:
        return LEFT
    slot_set(lane.session, QUEUE, [])
    slot_set(lane.session, PLAIN, False)
    slot_set(lane.session, READER, False)
    lane.stale = True
    return add_reply(lane, b"+OK\r\n", 5)


cdef int queue_up(Lane lane, Turn *turn, Request *request) except -1:
    """Queue a request of a client in MULTI, if no gate could reject it. Other requests go through the gates."""
    cdef Known known = <Known>request.known
    cdef list words = lane.words_of(request)
    cdef int i
    if turn.answered:
        lane.sync(turn)  # their last command is not the client's
    if not lane.engine.readiness.calm:  # ``lane.calm`` stays set while maxmemory is exceeded
        return lane.perform(turn, words)
    lane.served = PyByteArray_AS_STRING(slot_get(slot_get(turn.session, DB), SERVED))
    if known.queueable and known.fewest <= request.count <= known.most and lane.served_here(request, known, words):
        (<list>slot_get(turn.session, QUEUE)).append((known.command, words))
        for i in range(request.count):
            lane.queued += request.word[i].size
        slot_set(turn.session, LAST_COMMAND, known.name)
        return add_reply(lane, b"+QUEUED\r\n", 9)
    if known.command is EXEC and request.count == 1 and not lane.routing:
        lane.queued = 0  # it is not kept
        lane.ended = <object>slot_get(turn.session, QUEUE)
        try:
            return lane.invoke(turn, known, words)
        finally:
            lane.ended = None
    return lane.perform(turn, words)


def install(Lane lane):
    """Register the transaction paths."""
    lane.add_path("multi", multi)
    lane.queue_up = queue_up
