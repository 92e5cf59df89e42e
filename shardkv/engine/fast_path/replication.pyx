"""The fast path's side of replication: ``Propagation``, ``Stream``, ``History`` and the AOF's ``Recorder`` without
their Python calls.

An application's requests arrive singly, so the node wakes with cold caches, and each call of a Python function then
costs as much as a command. The state stays in the Python objects, whose methods define the behaviour.
"""

from collections import deque

from cpython.bytearray cimport PyByteArray_AS_STRING
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.string cimport memcmp, memcpy

from ...cluster.quorum.in_sync import AwaitCopies
from ...declaration.spec import Command
from ...keyspace.database import Database
from ...persist.aof.marks import MarkWriter
from ...persist.aof.records import Recorder
from ...persist.aof.synced import SyncedWrites
from ...replication.backlog import BLOCK, Backlog
from ...replication.history import History
from ...replication.primary import Phase, Replica
from ...replication.stream import GETACK, PING, Stream, select
from ...resp.request_bytes import pack_request
from ...state.call import Call
from ...state.replication.downstream import Downstream
from ...state.replication.propagation import AOF, EVERYBODY, REPLICAS, Propagation
from ...state.replication.quorum_acks import QuorumAcks
from ...state.replication.recent_writes import UNPARSED_MOST, RecentWrites
from ...state.replication.upstream import Upstream
from ...state.session import Session
from .borrowed cimport (
    Py_None, Py_True, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, field_add, field_get, field_int,
    field_offset, field_set,
)
from .requests cimport digits

cdef extern from "Python.h":
    int PyByteArray_Resize(object buffer, Py_ssize_t size) except -1

cdef Py_ssize_t PENDING = field_offset(Propagation, b"pending", b"list[tuple[int, list[bytes], int]]")
cdef Py_ssize_t AUDIENCE = field_offset(Propagation, b"audience", b"int")
cdef Py_ssize_t STREAM_SINK = field_offset(Propagation, b"stream_sink", b"Sink | None")
cdef Py_ssize_t LISTENERS = field_offset(Propagation, b"listeners", b"list[Sink]")
cdef Py_ssize_t RECORDER = field_offset(Propagation, b"recorder", b"Recorder | None")
cdef Py_ssize_t RECORDS = field_offset(Recorder, b"pieces", b"list[bytes]")
cdef Py_ssize_t RECORDED_DB = field_offset(Recorder, b"database", b"int")
cdef Py_ssize_t OFFSET = field_offset(History, b"offset", b"int")
cdef Py_ssize_t WRITTEN = field_offset(History, b"written", b"int")
cdef Py_ssize_t BACKLOG = field_offset(History, b"backlog", b"Backlog | None")
cdef Py_ssize_t SELECTED = field_offset(Stream, b"database", b"int")
cdef Py_ssize_t TAIL = field_offset(Backlog, b"_tail", b"bytearray")
cdef Py_ssize_t HELD = field_offset(Backlog, b"_held", b"int")
cdef Py_ssize_t END = field_offset(Backlog, b"end", b"int")
cdef Py_ssize_t BLOCK_BYTES = BLOCK
cdef Py_ssize_t INDEX = field_offset(Database, b"index", b"int")
cdef Py_ssize_t DB_DIRTY = field_offset(Database, b"dirty", b"int")
cdef Py_ssize_t DB = field_offset(Call, b"db", b"Database")
cdef Py_ssize_t DIRTY = field_offset(Call, b"dirty", b"int")
cdef Py_ssize_t EFFECTS = field_offset(Call, b"effects", b"Effects | None")
cdef Py_ssize_t SESSION = field_offset(Call, b"session", b"Session")
cdef Py_ssize_t SESSION_WRITTEN = field_offset(Session, b"written", b"int")
cdef Py_ssize_t SESSION_PERIOD = field_offset(Session, b"aof_period", b"int")
cdef Py_ssize_t SYNCED = field_offset(Propagation, b"synced", b"SyncedWrites")
cdef Py_ssize_t PERIOD = field_offset(SyncedWrites, b"period", b"int")
cdef Py_ssize_t COMMAND = field_offset(Call, b"command", b"Command")
cdef Py_ssize_t ROAMS = field_offset(Command, b"roams", b"bool")
cdef Py_ssize_t ORDER = field_offset(QuorumAcks, b"order", b"AwaitCopies")
cdef Py_ssize_t QUORUM_WRITTEN = field_offset(QuorumAcks, b"written", b"int")
cdef Py_ssize_t HOLDS = field_offset(QuorumAcks, b"holds", b"bool")
cdef Py_ssize_t RELEASED = field_offset(QuorumAcks, b"released", b"int")
cdef Py_ssize_t RECENT = field_offset(QuorumAcks, b"recent", b"RecentWrites")
cdef Py_ssize_t FLOOR = field_offset(RecentWrites, b"floor", b"int")
cdef Py_ssize_t UNPARSED = field_offset(RecentWrites, b"unparsed", b"deque[tuple[int, bytes]]")
cdef Py_ssize_t TABLE = field_offset(RecentWrites, b"table", b"array[int]")
cdef Py_ssize_t KEPT_UNPARSED = UNPARSED_MOST
cdef Py_ssize_t COPIES = field_offset(AwaitCopies, b"copies", b"tuple[Copy, ...] | None")
cdef Py_ssize_t ASKED = field_offset(Downstream, b"_asked", b"bool")
cdef Py_ssize_t REPLICA_ID = field_offset(Replica, b"id", b"int")
cdef Py_ssize_t PHASE = field_offset(Replica, b"phase", b"Phase | None")
cdef Py_ssize_t START_ON_ACK = field_offset(Replica, b"start_on_ack", b"bool")
cdef Py_ssize_t DIVERGES = field_offset(Propagation, b"diverges", b"bool")
cdef Py_ssize_t HISTORY_ID = field_offset(History, b"id", b"str")
cdef Py_ssize_t KNOWN = field_offset(History, b"known", b"bool")
cdef Py_ssize_t STREAM = field_offset(History, b"stream", b"Stream")
cdef Py_ssize_t PIECES = field_offset(Stream, b"pieces", b"list[bytes]")
cdef Py_ssize_t LINK_SESSION = field_offset(Upstream, b"session", b"Session")
cdef Py_ssize_t SESSION_DB = field_offset(Session, b"db", b"Database")
cdef Py_ssize_t MARKED_STREAM = field_offset(MarkWriter, b"stream", b"tuple[str, int] | tuple[()] | None")
cdef Py_ssize_t MARKED_WRITTEN = field_offset(MarkWriter, b"written", b"int")

cdef bytes MULTI = pack_request((b"MULTI",)), EXEC = pack_request((b"EXEC",)), ASKS = GETACK, PINGS = PING
cdef list SELECTS = [select(index) for index in range(16)]
cdef long ALL_SINKS = EVERYBODY, TO_AOF = AOF, TO_REPLICAS = REPLICAS
cdef object ONLINE = Phase.ONLINE, append_chunk = deque.append, pop_chunk = deque.popleft


cdef inline object field(object owner, Py_ssize_t offset):
    return <object>field_get(<PyObject *>owner, offset)


cdef bytes encode_words(object words):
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


cdef inline bytes select_of(object index):
    return SELECTS[index] if <long>index < len(SELECTS) else select(index)


cdef inline bint ends_with(bytes data, Py_ssize_t end, bytes tail) noexcept:
    return end >= len(tail) and memcmp(<char *>data + end - len(tail), <char *>tail, len(tail)) == 0


cdef int note_writes(object acks, object offset, bytes data) except -1:
    """``QuorumAcks.wrote``."""
    recent = field(acks, RECENT)
    unparsed = field(recent, UNPARSED)
    cdef long long safe = field_int(<PyObject *>acks, RELEASED)
    field_set(<PyObject *>acks, QUORUM_WRITTEN, offset)
    if field(acks, HOLDS) is True:
        while len(unparsed) and (<long long>(<tuple>unparsed[0])[0] <= safe or len(unparsed) >= KEPT_UNPARSED):
            field_set(<PyObject *>recent, FLOOR, (<tuple>pop_chunk(unparsed))[0])
        append_chunk(unparsed, (offset, data))
    elif len(unparsed) or len(field(recent, TABLE)):
        recent.begin(offset)
    else:
        field_set(<PyObject *>recent, FLOOR, offset)
    return 0


cdef int append_to_backlog(PyObject *backlog, bytes data) except -1:
    """``Backlog.append``, which is called only to complete a block."""
    cdef bytearray tail = <bytearray>field_get(backlog, TAIL)
    cdef Py_ssize_t before = len(tail), size = len(data)
    if before + size >= BLOCK_BYTES:
        (<object>backlog).append(data)
        return 0
    PyByteArray_Resize(tail, before + size)
    memcpy(PyByteArray_AS_STRING(tail) + before, <char *>data, size)
    field_add(backlog, HELD, size)
    return field_add(backlog, END, size)


cdef class FastPathReplication:
    """Stands in for the engine's ``Propagation``, which is ``plain``. It calls that for sinks other than those two."""

    def __init__(self, replication):
        self.plain, self.history, self.downstream = replication.propagation, replication.history, replication.downstream
        self.sinks, self.stream, self.pieces = self.plain.sinks, self.history.stream, self.history.stream.pieces
        self.quorum_acks, self.replicas = replication.quorum_acks, replication.primary.replicas
        self.sessions = self.downstream._sessions

    # ---- propagation

    cdef object offset(self):
        return field(self.history, OFFSET)

    cdef bint has_pending(self) noexcept:
        return len(<list>field(self.plain, PENDING))

    cdef void restore_audience(self) noexcept:
        """Undo ``redis.set_repl``."""
        field_set(<PyObject *>self.plain, AUDIENCE, EVERYBODY)

    cdef bint has_listeners(self) noexcept:
        return len(<list>field(self.plain, LISTENERS))

    cdef bint takes_messages(self) except -1:
        """Whether a message can be propagated like a write, if ``message_size`` is set."""
        return field_int(<PyObject *>self.plain, AUDIENCE) == ALL_SINKS and self.has_plain_sinks()

    cdef int add(self, object database, object words) except -1:
        """``Propagation.add``, or ``add_message``."""
        audience = TO_REPLICAS if self.message_size else field(self.plain, AUDIENCE)
        self.message_size = 0
        if self.sinks and audience:
            (<list>field(self.plain, PENDING)).append((field(database, INDEX), words, audience))
        return 0

    cdef int flush(self) except -1:
        """``Propagation.flush``."""
        if self.has_plain_sinks():
            return self.send_pending(field(self.plain, PENDING), True)
        self.plain.flush()
        return 0

    cdef int send_encoded(self, object database, bytes data) except -1:
        """``Propagation.send_encoded``."""
        cdef size_t message_size = self.message_size
        self.message_size = 0
        if not self.has_plain_sinks():
            self.plain.send_encoded(database, data)
            return 0
        if message_size:
            self.emit(field(database, INDEX), data[:message_size], TO_REPLICAS)
            data = data[message_size:]
        return self.emit(field(database, INDEX), data, ALL_SINKS) if data else 0

    cdef int send_effects(self, object ctx, object words) except -1:
        """``Propagation.send_effects``."""
        cdef list pending = field(self.plain, PENDING)
        if not self.has_plain_sinks() or field_int(<PyObject *>self.plain, AUDIENCE) != ALL_SINKS:
            self.plain.send_effects(ctx, words)
            return 0
        if field_int(<PyObject *>ctx, DIRTY):
            field_add(field_get(<PyObject *>ctx, DB), DB_DIRTY, field_int(<PyObject *>ctx, DIRTY))
            effects = field(ctx, EFFECTS)
            pending += [(field(field(ctx, DB), INDEX), words)] if effects is None else effects
        self.send_pending(pending, field_get(field_get(<PyObject *>ctx, COMMAND), ROAMS) != Py_True)
        field_set(field_get(<PyObject *>ctx, SESSION), SESSION_WRITTEN, field(self.history, OFFSET))
        field_set(field_get(<PyObject *>ctx, SESSION), SESSION_PERIOD, field(field(self.plain, SYNCED), PERIOD))
        return 0

    cdef int send_pending(self, list pending, bint together) except -1:
        cdef tuple effect
        field_set(<PyObject *>self.plain, PENDING, [])
        cdef bint between = together and len(pending) > 1
        if between:
            self.emit(None, MULTI, ALL_SINKS)
        for effect in pending:
            self.emit(effect[0], encode_words(effect[1]), effect[2] if len(effect) > 2 else ALL_SINKS)
        return self.emit(None, EXEC, ALL_SINKS) if between else 0

    cdef bint has_plain_sinks(self) noexcept:
        """Whether every sink is the stream or the AOF's recorder."""
        cdef list listeners = field(self.plain, LISTENERS)
        if len(listeners) > 1 or (listeners and listeners[0] is not field(self.plain, STREAM_SINK)):
            return False
        return len(self.sinks) == len(listeners) + (field_get(<PyObject *>self.plain, RECORDER) != Py_None)

    cdef int emit(self, object index, bytes data, long audience) except -1:
        """Pass commands for a database (None: for none) to the plain sinks."""
        cdef PyObject *recorder = field_get(<PyObject *>self.plain, RECORDER)
        if audience & TO_REPLICAS and self.has_listeners():
            if index is not None and <long>index != field_int(<PyObject *>self.stream, SELECTED):
                field_set(<PyObject *>self.stream, SELECTED, index)
                self.feed(select_of(index))
            self.feed(data)
        if audience & TO_AOF and recorder != Py_None:
            if index is not None and <long>index != field_int(recorder, RECORDED_DB):
                field_set(recorder, RECORDED_DB, index)
                (<list>field_get(recorder, RECORDS)).append(select_of(index))
            (<list>field_get(recorder, RECORDS)).append(data)
        return 0

    cdef int feed(self, bytes data) except -1:
        self.pieces.append(data)
        return field_add(<PyObject *>self.history, OFFSET, len(data))

    # ---- the end of a round

    cdef list streaming_sessions(self):
        """The sessions of the replicas; None if one is still synchronizing."""
        cdef list sessions = []
        for replica in self.replicas.values():
            if field(replica, PHASE) is not ONLINE or field(replica, START_ON_ACK):
                return None
            sessions.append(self.sessions[field(replica, REPLICA_ID)])
        return sessions

    cdef bytes gather(self):
        """``Downstream.flush``, except that the caller sends the returned bytes to ``streaming_sessions``."""
        cdef bint asks = bool(field(field(self.quorum_acks, ORDER), COPIES))
        offset = field(self.history, OFFSET)
        field_set(<PyObject *>self.downstream, ASKED, asks)
        if asks:
            self.feed(ASKS)
        cdef bytes data = b"".join(self.pieces)
        del self.pieces[:]
        self.record(data)
        note_writes(self.quorum_acks, offset, data)
        return data

    cdef int pass_on(self, bytes data) except -1:
        """``History.append``, and the sending to sub-replicas."""
        field_add(<PyObject *>self.history, OFFSET, len(data))
        self.record(data)
        if self.replicas:
            self.downstream.share(data)
        return 0

    cdef int record(self, bytes data) except -1:
        """``History._record``."""
        cdef PyObject *backlog = field_get(<PyObject *>self.history, BACKLOG)
        cdef Py_ssize_t end = len(data)
        if backlog != Py_None:
            append_to_backlog(backlog, data)
        while ends_with(data, end, ASKS) or ends_with(data, end, PINGS):
            end -= len(ASKS if ends_with(data, end, ASKS) else PINGS)
        if end:
            field_set(<PyObject *>self.history, WRITTEN, field_int(<PyObject *>self.history, OFFSET) - len(data) + end)
        return 0


def aof_marks(replication, history, propagation, marks):
    """``marks.marks(replication.written(), replication.point())``, given two parts of ``replication``."""
    cdef char[32] text
    cdef char *end
    cdef bytes data = b""
    upstream, encoder, stream = replication.feed_in, field(history, STREAM), ()
    is_settled = replication.loaded is None and not <list>field(encoder, PIECES)
    cdef long long written = field(history, WRITTEN) if is_settled else replication.written()
    if field(propagation, DIVERGES) is not True:
        if upstream is None and field(history, BACKLOG) is not None:
            stream = field(history, HISTORY_ID), max(field_int(<PyObject *>encoder, SELECTED), 0)
        elif upstream is not None and field(history, KNOWN) is True:
            stream = field(history, HISTORY_ID), field(field(field(upstream, LINK_SESSION), SESSION_DB), INDEX)
    if stream != field(marks, MARKED_STREAM):
        field_set(<PyObject *>marks, MARKED_STREAM, stream)
        data = b"#R:%b:%d:%d\r\n" % (stream[0].encode(), field(history, OFFSET), stream[1]) if stream else b"#R:\r\n"
    if written != field_int(<PyObject *>marks, MARKED_WRITTEN):
        field_set(<PyObject *>marks, MARKED_WRITTEN, written)
        if written:
            memcpy(text, b"#W:0", 4)
            end = digits(text + 4, written)
            memcpy(end, b"\r\n", 2)
            data += text[: end + 2 - text]
    return data
