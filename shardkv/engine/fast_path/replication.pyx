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
from ...state.replication.replication import Replication
from ...state.replication.synced_writes import SyncedWrites
from ...state.replication.upstream import Upstream
from ...state.session import Session
from ...values.fields cimport (
    ArrayField, BoolField, BytearrayField, DequeField, IntField, ListField, ObjectField, OptionalIntField,
    OptionalListField, StrField, array_field, bool_field, borrow_int, borrow_optional_int, bytearray_field, deque_field,
    field, field_add, field_array_size, field_bool, field_bytearray, field_deque, field_deque_size, field_get,
    field_int, field_int_object, field_list, field_list_size, field_optional_list, field_set, field_set_bool,
    field_set_int, field_set_list, field_store_int, field_str, int_field, list_field, object_field, optional_int_field,
    optional_list_field, str_field,
)
from .borrowed cimport PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyDict_GetItemWithError, Py_None
from .requests cimport write_digits

include "pieces.pxi"

cdef extern from "Python.h":
    int PyByteArray_Resize(object buffer, Py_ssize_t size) except -1

cdef ListField PENDING = list_field(Propagation, b"pending", b"list[tuple[int, list[bytes], int]]")
cdef IntField AUDIENCE = int_field(Propagation, b"audience", b"int")
cdef ObjectField STREAM_SINK = object_field(Propagation, b"stream_sink", b"Sink | None")
cdef ListField LISTENERS = list_field(Propagation, b"listeners", b"list[Sink]")
cdef ObjectField RECORDER = object_field(Propagation, b"recorder", b"Recorder | None")
cdef ListField RECORDS = list_field(Recorder, b"pieces", b"list[bytes]")
cdef IntField RECORDED_DB = int_field(Recorder, b"database", b"int")
cdef IntField OFFSET = int_field(History, b"offset", b"int")
cdef IntField WRITTEN = int_field(History, b"written", b"int")
cdef ObjectField BACKLOG = object_field(History, b"backlog", b"Backlog | None")
cdef IntField SELECTED = int_field(Stream, b"database", b"int")
cdef BytearrayField TAIL = bytearray_field(Backlog, b"_tail", b"bytearray")
cdef IntField HELD = int_field(Backlog, b"_held", b"int")
cdef IntField END = int_field(Backlog, b"end", b"int")
cdef Py_ssize_t BLOCK_BYTES = BLOCK
cdef IntField INDEX = int_field(Database, b"index", b"int")
cdef IntField DB_DIRTY = int_field(Database, b"dirty", b"int")
cdef ObjectField DB = object_field(Call, b"db", b"Database")
cdef IntField DIRTY = int_field(Call, b"dirty", b"int")
cdef OptionalListField EFFECTS = optional_list_field(Call, b"effects", b"Effects | None")
cdef ObjectField SESSION = object_field(Call, b"session", b"Session")
cdef IntField SESSION_WRITTEN = int_field(Session, b"written", b"int")
cdef IntField SESSION_PERIOD = int_field(Session, b"aof_period", b"int")
cdef ObjectField SYNCED = object_field(Propagation, b"synced", b"SyncedWrites")
cdef IntField PERIOD = int_field(SyncedWrites, b"period", b"int")
cdef ObjectField COMMAND = object_field(Call, b"command", b"Command")
cdef BoolField ROAMS = bool_field(Command, b"roams", b"bool")
cdef ObjectField ORDER = object_field(QuorumAcks, b"order", b"AwaitCopies")
cdef IntField QUORUM_WRITTEN = int_field(QuorumAcks, b"written", b"int")
cdef BoolField HOLDS = bool_field(QuorumAcks, b"holds", b"bool")
cdef IntField RELEASED = int_field(QuorumAcks, b"released", b"int")
cdef ObjectField RECENT = object_field(QuorumAcks, b"recent", b"RecentWrites")
cdef IntField FLOOR = int_field(RecentWrites, b"floor", b"int")
cdef DequeField UNPARSED = deque_field(RecentWrites, b"unparsed", b"deque[tuple[int, bytes]]")
cdef ArrayField TABLE = array_field(RecentWrites, b"table", b"array[int]")
cdef Py_ssize_t KEPT_UNPARSED = UNPARSED_MOST
cdef ObjectField COPIES = object_field(AwaitCopies, b"copies", b"tuple[Copy, ...] | None")
cdef BoolField ASKED = bool_field(Downstream, b"_asked", b"bool")
cdef IntField REPLICA_ID = int_field(Replica, b"id", b"int")
cdef ObjectField PHASE = object_field(Replica, b"phase", b"Phase | None")
cdef BoolField START_ON_ACK = bool_field(Replica, b"start_on_ack", b"bool")
cdef BoolField DIVERGES = bool_field(Propagation, b"diverges", b"bool")
cdef StrField HISTORY_ID = str_field(History, b"id", b"str")
cdef BoolField KNOWN = bool_field(History, b"known", b"bool")
cdef ObjectField STREAM = object_field(History, b"stream", b"Stream")
cdef ListField PIECES = list_field(Stream, b"pieces", b"list[bytes]")
cdef ObjectField FEED_IN = object_field(Replication, b"feed_in", b"Upstream | None")
cdef OptionalIntField LOADED = optional_int_field(Replication, b"loaded", b"int | None")
cdef ObjectField LINK_SESSION = object_field(Upstream, b"session", b"Session")
cdef ObjectField SESSION_DB = object_field(Session, b"db", b"Database")
cdef ObjectField MARKED_STREAM = object_field(MarkWriter, b"stream", b"tuple[str, int] | tuple[()] | None")
cdef IntField MARKED_WRITTEN = int_field(MarkWriter, b"written", b"int")

cdef bytes MULTI = pack_request((b"MULTI",)), EXEC = pack_request((b"EXEC",)), GETACK_REQUEST = GETACK, PINGS = PING
cdef list SELECTS = [select(index) for index in range(16)]
cdef long ALL_SINKS = EVERYBODY, TO_AOF = AOF, TO_REPLICAS = REPLICAS
cdef object ONLINE = Phase.ONLINE, append_chunk = deque.append, pop_chunk = deque.popleft


cdef bytes encode_words(object words):
    """The compiled version of ``pack_request``."""
    cdef char[24] text
    cdef Py_ssize_t length, size = write_digits(text, len(words)) - text + 3
    for word in words:
        if not PyBytes_CheckExact(<PyObject *>word):
            return pack_request(tuple(words))
        length = PyBytes_GET_SIZE(<PyObject *>word)
        size += write_digits(text, length) - text + length + 5
    cdef bytes data = PyBytes_FromStringAndSize(NULL, size)
    cdef char *at = PyBytes_AS_STRING(<PyObject *>data)
    at[0] = c"*"
    at = write_digits(at + 1, len(words))
    for word in words:
        length = PyBytes_GET_SIZE(<PyObject *>word)
        memcpy(at, b"\r\n$", 3)
        at = write_digits(at + 3, length)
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
    """The compiled version of ``QuorumAcks.wrote``."""
    recent = field(acks, RECENT)
    unparsed = field_deque(<PyObject *>recent, UNPARSED)
    cdef long long safe = field_int(<PyObject *>acks, RELEASED)
    cdef Py_ssize_t count
    field_set_int(<PyObject *>acks, QUORUM_WRITTEN, offset)
    if field_bool(<PyObject *>acks, HOLDS):
        while (count := field_deque_size(<PyObject *>recent, UNPARSED)) and (
            <long long>(<tuple>unparsed[0])[0] <= safe or count >= KEPT_UNPARSED
        ):
            field_set_int(<PyObject *>recent, FLOOR, (<tuple>pop_chunk(unparsed))[0])
        append_chunk(unparsed, (offset, data))
    elif len(unparsed) or field_array_size(<PyObject *>recent, TABLE):
        recent.begin(offset)
    else:
        field_set_int(<PyObject *>recent, FLOOR, offset)
    return 0


cdef int append_to_backlog(PyObject *backlog, bytes data) except -1:
    """Append to the last block of the backlog. Call ``Backlog.append`` if the data complete that block."""
    cdef bytearray tail = field_bytearray(backlog, TAIL)
    cdef Py_ssize_t before = len(tail), size = len(data)
    if before + size >= BLOCK_BYTES:
        (<object>backlog).append(data)
        return 0
    PyByteArray_Resize(tail, before + size)
    memcpy(PyByteArray_AS_STRING(tail) + before, <char *>data, size)
    field_add(backlog, HELD, size)
    return field_add(backlog, END, size)


cdef class FastPathReplication:
    """Stands in for the engine's ``Propagation``, which is ``in_python``. That object takes over if there is a sink
    other than the replication stream and the AOF."""

    def __init__(self, replication):
        self.in_python, self.history, self.downstream = (
            replication.propagation,
            replication.history,
            replication.downstream,
        )
        self.sinks, self.stream, self.pieces = self.in_python.sinks, self.history.stream, self.history.stream.pieces
        self.quorum_acks, self.replicas = replication.quorum_acks, replication.primary.replicas
        self.sessions = self.downstream._sessions

    # ---- propagation

    cdef object offset(self):
        return field_int_object(<PyObject *>self.history, OFFSET)

    cdef bint has_pending(self) noexcept:
        return field_list_size(<PyObject *>self.in_python, PENDING)

    cdef void restore_audience(self) noexcept:
        """Undo ``redis.set_repl``."""
        field_set_int(<PyObject *>self.in_python, AUDIENCE, EVERYBODY)

    cdef bint has_listeners(self) noexcept:
        return field_list_size(<PyObject *>self.in_python, LISTENERS)

    cdef bint takes_messages(self) except -1:
        """Whether a message can be propagated like a write, if ``message_size`` is set."""
        return field_int(<PyObject *>self.in_python, AUDIENCE) == ALL_SINKS and self.has_only_usual_sinks()

    cdef int add(self, object database, object words) except -1:
        """Queue a write or a message, as ``Propagation.add`` and ``add_message`` do."""
        audience = TO_REPLICAS if self.message_size else field_int_object(<PyObject *>self.in_python, AUDIENCE)
        self.message_size = 0
        if self.sinks and audience:
            field_list(<PyObject *>self.in_python, PENDING).append(
                (field_int_object(<PyObject *>database, INDEX), words, audience)
            )
        return 0

    cdef int flush(self) except -1:
        """The compiled version of ``Propagation.flush``."""
        if self.has_only_usual_sinks():
            return self.send_pending(field_list(<PyObject *>self.in_python, PENDING), True)
        self.in_python.flush()
        return 0

    cdef int send_encoded(self, object database, bytes data) except -1:
        """The compiled version of ``Propagation.send_encoded``."""
        cdef size_t message_size = self.message_size
        self.message_size = 0
        if not self.has_only_usual_sinks():
            self.in_python.send_encoded(database, data)
            return 0
        if message_size:
            self.emit(field_int_object(<PyObject *>database, INDEX), data[:message_size], TO_REPLICAS)
            data = data[message_size:]
        return self.emit(field_int_object(<PyObject *>database, INDEX), data, ALL_SINKS) if data else 0

    cdef int send_effects(self, object ctx, object words) except -1:
        """The compiled version of ``Propagation.send_effects``."""
        cdef list pending = field_list(<PyObject *>self.in_python, PENDING)
        if not self.has_only_usual_sinks() or field_int(<PyObject *>self.in_python, AUDIENCE) != ALL_SINKS:
            self.in_python.send_effects(ctx, words)
            return 0
        if field_int(<PyObject *>ctx, DIRTY):
            field_add(field_get(<PyObject *>ctx, DB), DB_DIRTY, field_int(<PyObject *>ctx, DIRTY))
            effects = field_optional_list(<PyObject *>ctx, EFFECTS)
            pending += (
                [(field_int_object(field_get(<PyObject *>ctx, DB), INDEX), words)] if effects is None else effects
            )
        self.send_pending(pending, not field_bool(field_get(<PyObject *>ctx, COMMAND), ROAMS))
        field_set_int(
            field_get(<PyObject *>ctx, SESSION), SESSION_WRITTEN, field_int_object(<PyObject *>self.history, OFFSET)
        )
        field_set_int(
            field_get(<PyObject *>ctx, SESSION),
            SESSION_PERIOD,
            field_int_object(field_get(<PyObject *>self.in_python, SYNCED), PERIOD),
        )
        return 0

    cdef int send_pending(self, list pending, bint together) except -1:
        cdef tuple effect
        field_set_list(<PyObject *>self.in_python, PENDING, [])
        cdef bint between = together and len(pending) > 1
        if between:
            self.emit(None, MULTI, ALL_SINKS)
        for effect in pending:
            self.emit(effect[0], encode_words(effect[1]), effect[2] if len(effect) > 2 else ALL_SINKS)
        return self.emit(None, EXEC, ALL_SINKS) if between else 0

    cdef bint has_only_usual_sinks(self) noexcept:
        """Whether every sink is the stream or the AOF's recorder."""
        cdef list listeners = field_list(<PyObject *>self.in_python, LISTENERS)
        if len(listeners) > 1 or (listeners and listeners[0] is not field(self.in_python, STREAM_SINK)):
            return False
        return len(self.sinks) == len(listeners) + (field_get(<PyObject *>self.in_python, RECORDER) != Py_None)

    cdef int emit(self, object index, bytes data, long audience) except -1:
        """Pass encoded commands to the replication stream and the AOF. Select the database ``index`` first, unless it
        is None."""
        cdef PyObject *recorder = field_get(<PyObject *>self.in_python, RECORDER)
        if audience & TO_REPLICAS and self.has_listeners():
            if index is not None and <long>index != field_int(<PyObject *>self.stream, SELECTED):
                field_set_int(<PyObject *>self.stream, SELECTED, index)
                self.feed(select_of(index))
            self.feed(data)
        if audience & TO_AOF and recorder != Py_None:
            if index is not None and <long>index != field_int(recorder, RECORDED_DB):
                field_set_int(recorder, RECORDED_DB, index)
                field_list(recorder, RECORDS).append(select_of(index))
            field_list(recorder, RECORDS).append(data)
        return 0

    cdef int feed(self, bytes data) except -1:
        self.pieces.append(data)
        return field_add(<PyObject *>self.history, OFFSET, len(data))

    # ---- the end of a round

    cdef list streaming_sessions(self):
        """The sessions of the replicas; None if one is still synchronizing."""
        cdef list sessions = []
        cdef PyObject *session
        for replica in self.replicas.values():
            if field(replica, PHASE) is not ONLINE or field_bool(<PyObject *>replica, START_ON_ACK):
                return None
            session = PyDict_GetItemWithError(<PyObject *>self.sessions, borrow_int(<PyObject *>replica, REPLICA_ID))
            if session == NULL:
                return None
            sessions.append(<object>session)
        return sessions

    cdef bytes gather(self):
        """End the round's part of the stream, as ``Downstream.flush`` does. The caller sends the result to
        ``streaming_sessions``."""
        cdef bint asks = bool(field(field(self.quorum_acks, ORDER), COPIES))
        offset = field_int_object(<PyObject *>self.history, OFFSET)
        field_set_bool(<PyObject *>self.downstream, ASKED, asks)
        if asks:
            self.feed(GETACK_REQUEST)
        cdef bytes data = take_pieces(self.pieces, 0)
        self.record(data)
        note_writes(self.quorum_acks, offset, data)
        return data

    cdef int pass_on(self, bytes data) except -1:
        """Append a primary's stream to the history, and send it to this node's own replicas."""
        field_add(<PyObject *>self.history, OFFSET, len(data))
        self.record(data)
        if self.replicas:
            self.downstream.share(data)
        return 0

    cdef int record(self, bytes data) except -1:
        """The compiled version of ``History._record``."""
        cdef PyObject *backlog = field_get(<PyObject *>self.history, BACKLOG)
        cdef Py_ssize_t end = len(data)
        if backlog != Py_None:
            append_to_backlog(backlog, data)
        while ends_with(data, end, GETACK_REQUEST) or ends_with(data, end, PINGS):
            end -= len(GETACK_REQUEST if ends_with(data, end, GETACK_REQUEST) else PINGS)
        if end:
            field_store_int(
                <PyObject *>self.history, WRITTEN, field_int(<PyObject *>self.history, OFFSET) - len(data) + end
            )
        return 0


def aof_marks(replication, history, propagation, marks):
    """Return the AOF's annotations for the current position, like ``marks.marks(replication.written(),
    replication.point())``. ``history`` and ``propagation`` are those of ``replication``."""
    cdef char[32] text
    cdef char *end
    cdef bytes data = b""
    cdef PyObject *encoder = field_get(<PyObject *>history, STREAM)
    cdef long long database = -1, written = field_int(<PyObject *>history, WRITTEN)
    if borrow_optional_int(<PyObject *>replication, LOADED) != Py_None or field_list_size(encoder, PIECES):
        written = replication.written()
    cdef PyObject *upstream = field_get(<PyObject *>replication, FEED_IN)
    if not field_bool(<PyObject *>propagation, DIVERGES):
        if upstream == Py_None and field(history, BACKLOG) is not None:
            database = max(field_int(encoder, SELECTED), 0)
        elif upstream != Py_None and field_bool(<PyObject *>history, KNOWN):
            database = field_int(field_get(field_get(upstream, LINK_SESSION), SESSION_DB), INDEX)
    cdef str name = field_str(<PyObject *>history, HISTORY_ID)
    cdef tuple marked = field(marks, MARKED_STREAM)
    if database < 0:
        if marked is None or marked:
            field_set(<PyObject *>marks, MARKED_STREAM, ())
            data = b"#R:\r\n"
    elif not marked or (marked[0] is not name and marked[0] != name) or <long long>marked[1] != database:
        field_set(<PyObject *>marks, MARKED_STREAM, (name, database))
        data = b"#R:%b:%d:%d\r\n" % (name.encode(), field_int_object(<PyObject *>history, OFFSET), database)
    if written != field_int(<PyObject *>marks, MARKED_WRITTEN):
        field_store_int(<PyObject *>marks, MARKED_WRITTEN, written)
        if written:
            memcpy(text, b"#W:0", 4)
            end = write_digits(text + 4, written)
            memcpy(end, b"\r\n", 2)
            return data + text[: end + 2 - text] if data else text[: end + 2 - text]
    return data
