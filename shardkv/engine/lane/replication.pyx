"""The lane's side of replication: ``Propagation``, ``Stream`` and ``History`` without their Python calls.

An application's requests arrive singly, so the node wakes with cold caches, and each call of a Python function then
costs as much as a command. The state stays in the Python objects, whose methods define the behaviour.
"""

cimport cython
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.string cimport memcmp, memcpy

from ...keyspace.database import Database
from ...replication.backlog import Backlog
from ...replication.history import History
from ...replication.primary import Phase
from ...replication.stream import GETACK, PING, Stream, select
from ...resp.request_bytes import pack_request
from ...state.call import Call
from ...state.replication.propagation import EVERYBODY, Propagation
from ...state.session import Session
from .borrowed cimport (
    Py_None, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, field_add, field_get, field_int, field_offset, field_set,
)
from .output cimport digits

cdef Py_ssize_t PENDING = field_offset(Propagation, b"pending"), AUDIENCE = field_offset(Propagation, b"audience")
cdef Py_ssize_t STREAM_SINK = field_offset(Propagation, b"stream_sink")
cdef Py_ssize_t OFFSET = field_offset(History, b"offset"), WRITTEN = field_offset(History, b"written")
cdef Py_ssize_t BACKLOG = field_offset(History, b"backlog"), SELECTED = field_offset(Stream, b"database")
cdef Py_ssize_t CHUNKS = field_offset(Backlog, b"_chunks"), HELD = field_offset(Backlog, b"_held")
cdef Py_ssize_t END = field_offset(Backlog, b"end"), SIZE = field_offset(Backlog, b"size")
cdef Py_ssize_t INDEX = field_offset(Database, b"index"), DB_DIRTY = field_offset(Database, b"dirty")
cdef Py_ssize_t DB = field_offset(Call, b"db"), DIRTY = field_offset(Call, b"dirty")
cdef Py_ssize_t EFFECTS = field_offset(Call, b"effects"), SESSION = field_offset(Call, b"session")
cdef Py_ssize_t SESSION_WRITTEN = field_offset(Session, b"written")

cdef bytes MULTI = pack_request((b"MULTI",)), EXEC = pack_request((b"EXEC",)), ASKS = GETACK, PINGS = PING
cdef list SELECTS = [select(index) for index in range(16)]
cdef object ALL_SINKS = EVERYBODY, ONLINE = Phase.ONLINE


cdef inline object field(object owner, Py_ssize_t offset):
    return <object>field_get(<PyObject *>owner, offset)


cdef bytes encoded(object words):
    """``pack_request``."""
    cdef char[24] text
    cdef Py_ssize_t length, size = digits(text, len(words)) - text + 3
    for word in words:
        if not PyBytes_CheckExact(<PyObject *>word):
            return pack_request(tuple(words))
        length = PyBytes_GET_SIZE(<PyObject *>word)
        size += digits(text, length) - text + length + 5
    cdef bytes data = PyBytes_FromStringAndSize(NULL, size)
    cdef char *at = PyBytes_AS_STRING(<PyObject *>data)
    at[0] = c"*"
    at = digits(at + 1, len(words))
    for word in words:
        length = PyBytes_GET_SIZE(<PyObject *>word)
        memcpy(at, b"\r\n$", 3)
        at = digits(at + 3, length)
        memcpy(at, b"\r\n", 2)
        memcpy(at + 2, PyBytes_AS_STRING(<PyObject *>word), length)
        at += 2 + length
    memcpy(at, b"\r\n", 2)
    return data


cdef inline bint ends_with(bytes data, Py_ssize_t end, bytes tail) noexcept:
    return end >= len(tail) and memcmp(<char *>data + end - len(tail), <char *>tail, len(tail)) == 0


@cython.final
cdef class LaneReplication:
    """Stands in for the engine's ``Propagation``, which is ``plain``. It calls that for any sink but the stream."""

    cdef readonly object plain
    cdef object history, stream, quorum_acks, downstream, sessions
    cdef list sinks, pieces
    cdef dict replicas

    def __init__(self, replication):
        self.plain, self.history, self.downstream = replication.propagation, replication.history, replication.downstream
        self.sinks, self.stream, self.pieces = self.plain.sinks, self.history.stream, self.history.stream.pieces
        self.quorum_acks, self.replicas = replication.quorum_acks, replication.primary.replicas
        self.sessions = self.downstream._sessions

    # ---- propagation

    @property
    def pending(self):
        return field(self.plain, PENDING)

    def restore_audience(self):
        """Undo ``redis.set_repl``."""
        field_set(<PyObject *>self.plain, AUDIENCE, ALL_SINKS)

    def takes_messages(self):
        """Whether a message can be propagated like a write: every sink is a listener."""
        return field(self.plain, AUDIENCE) == ALL_SINKS and self.plain.listeners == self.sinks

    def add(self, database, words):
        """``Propagation.add``."""
        audience = field(self.plain, AUDIENCE)
        if self.sinks and audience:
            (<list>field(self.plain, PENDING)).append((field(database, INDEX), words, audience))

    def flush(self):
        """``Propagation.flush``."""
        self.plain.flush()

    def send_encoded(self, database, bytes data):
        """``Propagation.send_encoded``."""
        if not self.has_only_stream():
            return self.plain.send_encoded(database, data)
        self.select(field(database, INDEX))
        self.feed(data)

    def send_effects(self, ctx, words):
        """``Propagation.send_effects``."""
        cdef list pending = field(self.plain, PENDING)
        if not self.has_only_stream() or field(self.plain, AUDIENCE) != ALL_SINKS:
            return self.plain.send_effects(ctx, words)
        for effect in pending:
            if (<tuple>effect)[2] != ALL_SINKS:
                return self.plain.send_effects(ctx, words)
        if field_int(<PyObject *>ctx, DIRTY):
            field_add(field_get(<PyObject *>ctx, DB), DB_DIRTY, field_int(<PyObject *>ctx, DIRTY))
            effects = field(ctx, EFFECTS)
            pending += [(field(field(ctx, DB), INDEX), words)] if effects is None else effects
        field_set(<PyObject *>self.plain, PENDING, [])
        cdef bint between = len(pending) > 1 and not ctx.command.roams
        if between:
            self.feed(MULTI)
        for effect in pending:
            self.select(effect[0])
            self.feed(encoded(effect[1]))
        if between:
            self.feed(EXEC)
        field_set(field_get(<PyObject *>ctx, SESSION), SESSION_WRITTEN, field(self.history, OFFSET))

    cdef inline bint has_only_stream(self) noexcept:
        return len(self.sinks) == 1 and self.sinks[0] is field(self.plain, STREAM_SINK)

    cdef int select(self, object index) except -1:
        if <long>index != field_int(<PyObject *>self.stream, SELECTED):
            field_set(<PyObject *>self.stream, SELECTED, index)
            self.feed(SELECTS[index] if <long>index < len(SELECTS) else select(index))
        return 0

    cdef inline int feed(self, bytes data) except -1:
        self.pieces.append(data)
        return field_add(<PyObject *>self.history, OFFSET, len(data))

    # ---- the end of a round

    def streaming_sessions(self):
        """The sessions of the replicas; None if one is still synchronizing, or if replies wait for a quorum."""
        cdef list sessions = []
        if self.quorum_acks._order.copies:
            return None
        for replica in self.replicas.values():
            if replica.phase is not ONLINE or replica.start_on_ack:
                return None
            sessions.append(self.sessions[replica.id])
        return sessions

    def gather(self):
        """``Downstream.flush``, except that the caller sends the returned bytes to ``streaming_sessions``."""
        cdef bytes data = b"".join(self.pieces)
        del self.pieces[:]
        self.quorum_acks.written = field(self.history, OFFSET)
        self.downstream._asked = False
        self.record(data)
        return data

    def pass_on(self, bytes data):
        """``History.append``, and the sending to sub-replicas."""
        field_add(<PyObject *>self.history, OFFSET, len(data))
        self.record(data)
        if self.replicas:
            self.downstream.share(data)

    cdef int record(self, bytes data) except -1:
        """``History._record``."""
        cdef PyObject *backlog = field_get(<PyObject *>self.history, BACKLOG)
        cdef Py_ssize_t end = len(data)
        cdef long long held
        if backlog != Py_None:
            chunks = <object>field_get(backlog, CHUNKS)
            chunks.append(data)
            held = field_int(backlog, HELD) + end
            while held > field_int(backlog, SIZE) and held - len(chunks[0]) >= field_int(backlog, SIZE):
                held -= len(chunks.popleft())
            field_set(backlog, HELD, held)
            field_add(backlog, END, end)
        while ends_with(data, end, ASKS) or ends_with(data, end, PINGS):
            end -= len(ASKS if ends_with(data, end, ASKS) else PINGS)
        if end:
            field_set(<PyObject *>self.history, WRITTEN, field_int(<PyObject *>self.history, OFFSET) - len(data) + end)
        return 0
