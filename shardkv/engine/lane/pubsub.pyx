"""The lane's PUBLISH, if there are no pattern subscriptions and no other node needs the message."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.string cimport memcpy

from ...state.session import Session
from ...pubsub.channels import Channels
from ...state.observers.push_messages import Messages
from ...state.replication.propagation import Propagation
from .borrowed cimport (
    Py_True, PyBytes_AS_STRING, PyDict_GET_SIZE, PyDict_GetItemWithError, PyDict_Next, PyList_GET_SIZE, slot_get, slot_offset,
)
from .core cimport Lane
from .output cimport LEFT, add_reply_integer, digits
from .requests cimport Request, Word

cdef Py_ssize_t CHANNELS = slot_offset(Messages, b"channels")
cdef Py_ssize_t LISTENERS = slot_offset(Propagation, b"listeners")
cdef Py_ssize_t EXACT = slot_offset(Channels, b"exact")
cdef Py_ssize_t MATCHERS = slot_offset(Channels, b"_matchers")
cdef Py_ssize_t OUT = slot_offset(Session, b"out")
cdef Py_ssize_t RESP3 = slot_offset(Session, b"resp3")
cdef Py_ssize_t ENDS = slot_offset(Session, b"close_after_reply")


cdef inline char *write(char *at, Word *text) noexcept:
    """Writes a bulk string and returns the position after it."""
    at[0] = c"$"
    at = digits(at + 1, text.size)
    memcpy(at, b"\r\n", 2)
    memcpy(at + 2, text.text, text.size)
    at += 2 + text.size
    memcpy(at, b"\r\n", 2)
    return at + 2


cdef object message(Word *channel, Word *text, bint resp3):
    """Encode a message."""
    cdef bytes data = PyBytes_FromStringAndSize(NULL, channel.size + text.size + 80)
    cdef char *start = PyBytes_AS_STRING(<PyObject *>data)
    cdef char *at
    memcpy(start, b">3\r\n$7\r\nmessage\r\n" if resp3 else b"*3\r\n$7\r\nmessage\r\n", 17)
    at = write(write(start + 17, channel), text)
    return data[: at - start]


cdef int publish(Lane lane, Request *request) except -1:
    cdef PyObject *channels = slot_get(<PyObject *>lane.messages, CHANNELS)
    cdef PyObject *exact = slot_get(channels, EXACT)
    cdef PyObject *sessions = NULL
    cdef PyObject *session
    cdef PyObject *nothing
    cdef Py_ssize_t place = 0
    cdef bint resp3
    if lane.clustered or PyDict_GET_SIZE(slot_get(channels, MATCHERS)):
        return LEFT
    if PyList_GET_SIZE(slot_get(<PyObject *>lane.propagation, LISTENERS)):
        return LEFT
    if PyDict_GET_SIZE(exact):
        name = PyBytes_FromStringAndSize(request.word[1].text, request.word[1].size)
        sessions = PyDict_GetItemWithError(exact, <PyObject *>name)
    if sessions == NULL:
        return add_reply_integer(lane, 0)
    if PyDict_GetItemWithError(sessions, lane.session) != NULL:
        return LEFT  # its own message comes after the reply
    old = new = None
    wake = lane.engine.world.wake
    while PyDict_Next(sessions, &place, &session, &nothing):
        if slot_get(session, ENDS) == Py_True:
            continue
        resp3 = slot_get(session, RESP3) == Py_True
        data = new if resp3 else old
        if data is None:
            data = message(&request.word[1], &request.word[2], resp3)
            if resp3:
                new = data
            else:
                old = data
        (<list>slot_get(session, OUT)).append(data)
        wake(<object>session)
    return add_reply_integer(lane, PyDict_GET_SIZE(sessions))


def install(Lane lane):
    """Register the path."""
    lane.add_path("publish", publish)
