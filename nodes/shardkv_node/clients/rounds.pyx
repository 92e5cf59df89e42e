"""The reactor's rounds, compiled: poll, read, run the fast path, send.

Clients that the fast path accepts are served here in batches. For any other descriptor the reactor is called, in the
order in which descriptors became ready. A batch's replies are sent after its writes have gone to the AOF and the
replicas.

This file has the loop. Its other jobs are included from ``rounds_parts``, to compile as one unit.
"""

import os

cimport cython
from cpython.array cimport array
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_CheckSignals
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from libc.math cimport INFINITY
from libc.errno cimport EAGAIN, EINTR, errno
from libc.string cimport memcpy, strlen
from posix.time cimport CLOCK_BOOTTIME, CLOCK_REALTIME

from xxhash import xxh3_64

from shardkv.engine.fast_path.borrowed cimport (
    PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_GET_SIZE, Py_None, Py_SIZE, Py_XDECREF,
)
from shardkv.engine.fast_path.core cimport FastPath
from shardkv.engine.fast_path.quorum cimport FastPathQuorum
from shardkv.engine.fast_path.replication cimport encode_words
from shardkv.engine.fast_path.requests cimport KEPT_MOST, Turn, write_digits

from .client_table cimport MAIN, RUNNING, SENDING, THREAD, Client, ClientTable
from .io_threads cimport INPUT, NOTHING, READ_BYTES, Channel
from .system cimport (
    EPOLLIN, FIONREAD, MSG_DONTWAIT, MSG_NOSIGNAL, clock_ms, clock_seconds, epoll_event, epoll_wait, ioctl, recv, send,
)

from shardkv.engine.fast_path.replication import aof_marks
from shardkv.observation.wait_histogram import BOUNDS
from shardkv.persist.aof.checksums import ANNOTATION_MAX, FACTOR, RunningChecksum
from shardkv.persist.aof.flushing import EVERYSEC, Flushing
from shardkv.persist.aof.state import AofState
from shardkv.replication.replica import ReplicaLink
from shardkv.state.batch_time import BatchTime
from shardkv.state.client_pause import FOREVER
from shardkv.state.replication.held_replies import ReadReply, read_reply, revealed_in
from shardkv.state.replication.quorum_acks import QuorumAcks
from shardkv.state.replication.synced_writes import SyncedWrites
from shardkv.state.replication.upstream import Upstream
from shardkv.state.session import Session
from shardkv.state.sharding.locks import Locks
from shardkv.state.statistics.stats import Stats
from shardkv.resp.parser import RequestParser
from shardkv.values.fields cimport (
    BoolField, BytesField, DequeField, FloatField, IntField, ListField, ObjectField, OptionalIntField,
    OptionalListField, TupleField, bool_field, borrow_bytes, borrow_deque, borrow_optional_list, bytes_field,
    deque_field, field_add, field_bool, field_bytes, field_bytes_size, field_deque, field_deque_size, field_float,
    field_get, field_int, field_list, field_list_size, field_optional_int, field_set, field_set_bytes, field_set_float,
    field_set_int, field_tuple, float_field, int_field, list_field, object_field, optional_int_field,
    optional_list_field, tuple_field,
)

from ..disk.aof_syncer import AofSyncer
from ..disk.aof_writer import AofWriter
from .connection import Connection
from .connections import UNREAD_MAX
from .poller import ROUND_MAX
from .sending import UNACKNOWLEDGED_MAX_IF_LATE, unacknowledged_limit
from .tls import RECORD, SecureSocket, clear_openssl_errors

cdef enum:
    ROUND = 32
    ROOM = KEPT_MOST + READ_BYTES + 64  #: The room for one client's input: an incomplete request and one read.
    LARGE_ROOM = 1024 * 1024  #: The least that proto-max-bulk-len and client-query-buffer-limit can be.
    LOOKAHEAD = 256  #: The bytes that are read past a large argument, for options and the next request's headers.
    BUSY_INPUT = 64 * 1024  #: After this many bytes the reactor gets its turn, even if no other task needs one.
    PUSHED_MOST = 32 * 1024  #: The most bytes of a session's output that are joined and sent here.

assert ROUND == ROUND_MAX

cdef double JOBS_SECONDS = 0.0001  #: ``serve_waiting`` looks for requests when periodic jobs have taken this long.
cdef double SLOW_ROUND_SECONDS = 0.001  #: After such a round it does not, or slow requests would hold up the jobs.
cdef double TURN_SECONDS = 0.05  #: ``serve`` calls the reactor's ``on_turn`` this often.
cdef double LONG_HOLD_SECONDS = 0.05  #: A reply that waits so long for replicas wakes the periodic jobs.

cdef BoolField ON_FAST_PATH = bool_field(Session, b"on_fast_path", b"bool")
cdef DequeField WAITING = deque_field(Session, b"waiting", b"deque[list[bytes]]")
cdef IntField LAST_SEEN = int_field(Session, b"last_seen", b"int")
cdef ListField OUT = list_field(Session, b"out", b"list[bytes]")
cdef IntField QUERY_PENDING = int_field(Session, b"query_pending", b"int")
cdef IntField FD = int_field(Session, b"fd", b"int")
cdef DequeField UNSENT = deque_field(Connection, b"unsent", b"deque[bytes]")
cdef ObjectField SESSION = object_field(Connection, b"session", b"Session")
cdef BytesField PARTIAL_REQUEST = bytes_field(Connection, b"partial_request", b"bytes")
cdef BytesField PREFETCHED = bytes_field(Connection, b"prefetched", b"bytes")
cdef BoolField BETWEEN_REQUESTS = bool_field(RequestParser, b"between_requests", b"bool")
cdef IntField COMMANDS = int_field(Stats, b"commands", b"int")
cdef IntField BYTES_IN = int_field(Stats, b"bytes_in", b"int")
cdef IntField BYTES_OUT = int_field(Stats, b"bytes_out", b"int")
cdef IntField READS = int_field(Stats, b"reads", b"int")
cdef IntField WRITES = int_field(Stats, b"writes", b"int")
cdef IntField THREADED_READS = int_field(Stats, b"threaded_reads", b"int")
cdef IntField THREADED_WRITES = int_field(Stats, b"threaded_writes", b"int")
cdef ObjectField SOCK = object_field(Connection, b"sock", b"socket.SocketType | SecureSocket")
cdef IntField LEASE = int_field(BatchTime, b"lease", b"int")

cdef long long NO_LEASE = FOREVER
cdef object EMPTY = b""

include "shardkv/engine/fast_path/pieces.pxi"
include "rounds_parts/secure.pxi"
include "rounds_parts/writes.pxi"
include "rounds_parts/held.pxi"
include "rounds_parts/unblocked.pxi"
include "rounds_parts/primary_link.pxi"


cdef size_t announced_size(const char *start, size_t size) noexcept:
    """If the input ends inside an argument of its first request, the offset of that argument's end; else 0.

    This only decides how much to read. The fast path validates the request.
    """
    cdef size_t at = 0, length
    while at < size and start[at] == (c"$" if at else c"*"):
        is_count = at == 0
        at += 1
        length = 0
        while at < size and c"0" <= start[at] <= c"9" and length < LARGE_ROOM:
            length = length * 10 + start[at] - c"0"
            at += 1
        if at + 2 > size:
            return 0
        at += 2 if is_count else length + 4
    return at if at > size else 0


@cython.final
cdef class Rounds(ClientTable):
    """The rounds of one reactor, over its epoll descriptor."""

    cdef FastPath fast_path
    cdef FastPathQuorum quorum
    cdef object engine, config, replication, history, propagation, reactor, connections, sender, stats, locks, time
    cdef list answered, stream, unblocked
    cdef dict woken, postponed
    cdef array wait_counts, wait_seconds  #: The arrays of ``Stats.quorum_waits``.
    cdef public double wait  #: How long a round waits for a request, in seconds.
    cdef public double round_seconds  #: How long the last round took.
    cdef object aof  #: The ``AofWriter``, or None.
    cdef list records  #: The records that have yet to be written to the AOF.
    cdef public object syncer  #: The ``AofSyncer``, or None.
    cdef public int syncer_fd  #: It becomes readable when a sync has ended.
    cdef double gathers_until  #: When the sync that is due must begin; 0 if none is due.
    # ---- the link to a primary
    cdef int primary_fd
    cdef object secure_primary, link, upstream, disagree, failed
    # ---- the batch: clients whose input is read and has not run yet
    cdef Turn[ROUND] turns
    cdef int[ROUND] fds
    cdef int count
    cdef char *input  #: The input buffer has ROOM for each turn, then LARGE_ROOM.
    cdef readonly bint crowded  #: Several descriptors are ready in this round.
    # ---- see ``other_tasks.py``
    cdef set runnable  #: The other tasks that can run, or None while they are not watched.
    cdef int tasks_fd
    cdef readonly bint tasks_have_io
    cdef double tasks_due  #: It is 0 if Python code may have changed it.
    cdef double served_at  #: When the clients last had their turn.
    cdef long long received  #: The bytes received since ``serve`` was called.
    # ---- see ``periodic.py``
    cdef public bint ends_after_request  #: ``serve`` returns as soon as a command has run.
    cdef double reported_hold  #: When the last reply was made that the reactor knows to be held for long.

    def __cinit__(self):
        self.input = <char *>PyMem_Malloc(ROUND * ROOM + LARGE_ROOM)
        if self.input == NULL:
            raise MemoryError

    def __init__(self, fast_path, engine, int epoll, reactor, connections, sender):
        self.connections = connections
        self.sender = sender
        self.fast_path = fast_path
        self.locks, self.time = engine.sharding.locks, engine.time
        self.reactor = reactor
        self.engine, self.config, self.replication = engine, engine.config, engine.replication
        self.history, self.propagation = engine.replication.history, engine.replication.propagation
        self.quorum = FastPathQuorum(engine, sender.held)
        self.stats = engine.statistics.stats
        self.wait_counts, self.wait_seconds = self.stats.quorum_waits.counts, self.stats.quorum_waits.seconds
        self.epoll = epoll
        self.tasks_fd = self.primary_fd = self.syncer_fd = -1
        self.answered, self.unblocked = connections.answered, []
        self.woken = self.fast_path.woken = connections.woken
        self.postponed = connections.postponed
        self.stream = engine.replication.history.stream.pieces

    def __dealloc__(self):
        PyMem_Free(self.input)

    def watch(self, tasks):
        """Let ``serve`` go on for as long as these ``OtherTasks`` have nothing to do; None ends that."""
        self.runnable, self.tasks_fd = (None, -1) if tasks is None else (tasks.runnable, tasks.fd)

    def commit_to(self, aof):
        """Write the records of this ``AofWriter`` before replies are sent; None: there is no AOF."""
        self.aof, self.records = aof, None if aof is None else aof.recorder.pieces

    def follow(self, int fd, secure=None, link=None, upstream=None, disagree=None, failed=None):
        """Apply the stream that arrives at this descriptor, through ``secure`` with TLS; -1 ends that.
        ``failed(error)`` gets exceptions. The descriptor's reader is called after that, and whenever ``upstream.half``
        has something for Python."""
        self.primary_fd, self.secure_primary, self.link, self.upstream = fd, secure, link, upstream
        self.disagree, self.failed = disagree, failed

    def serve(self, double wait, double until):
        """Run rounds until the time ``until`` (returns True), or until nothing is ready within ``wait`` seconds."""
        cdef epoll_event[ROUND] events
        cdef int ready
        cdef double spare, began, now = clock_seconds(CLOCK_BOOTTIME)
        cdef double turned_at = now
        cdef long long commands = field_int(<PyObject *>self.stats, COMMANDS)
        self.tasks_have_io = False
        self.tasks_due = 0
        self.received, self.gathers_until = 0, 0
        try:
            while True:
                ready = gather_or_sync(self, events, now) if is_sync_due(self) else 0
                if not ready:
                    spare = self.spare_seconds(now)
                    if spare > 0:
                        wait = spare
                    elif now >= until and self.received:
                        return True
                    ready = self.wait_for_events(events, wait)
                if ready < 0 and errno == EINTR:
                    PyErr_CheckSignals()
                if ready <= 0 or (ready == 1 and events[0].data.fd == self.tasks_fd):
                    self.tasks_have_io |= ready == 1
                    return False
                self.received += 1
                began = clock_seconds(CLOCK_BOOTTIME)
                self.run_round(events, ready)
                wait, now = self.wait, clock_seconds(CLOCK_BOOTTIME)
                self.round_seconds = now - began
                if now > turned_at + TURN_SECONDS:
                    turned_at = now
                    self.reactor.on_turn()
                if PyDict_GET_SIZE(<PyObject *>self.postponed):
                    return True
                if self.ends_after_request and field_int(<PyObject *>self.stats, COMMANDS) != commands:
                    return True
        finally:
            self.flush_stats()
            self.report_python()
            if self.received > BUSY_INPUT:
                self.reactor.wake_jobs()
            self.served_at = clock_seconds(CLOCK_BOOTTIME)

    cdef inline int wait_for_events(self, epoll_event *events, double seconds) noexcept:
        cdef int timeout = <int>(seconds * 1000 + 0.999)
        if not timeout:
            return epoll_wait(self.epoll, events, ROUND, 0)
        with nogil:
            return epoll_wait(self.epoll, events, ROUND, timeout)

    def serve_waiting(self):
        """Run one round between two periodic jobs, if a request is waiting and no other task is."""
        if clock_seconds(CLOCK_BOOTTIME) - self.served_at < JOBS_SECONDS or self.round_seconds > SLOW_ROUND_SECONDS:
            return
        if self.runnable or self.postponed or not self.wait:
            return
        cdef epoll_event[ROUND] events
        cdef int ready = epoll_wait(self.epoll, events, ROUND, 0)
        cdef double began = clock_seconds(CLOCK_BOOTTIME)
        self.served_at = began
        if ready <= 0:
            return
        self.reactor._serving = True
        try:
            self.run_round(events, ready)
            if is_sync_due(self):
                start_sync(self)
        finally:
            self.reactor._serving = False
            self.flush_stats()
        self.report_python()
        self.served_at = clock_seconds(CLOCK_BOOTTIME)
        self.round_seconds = self.served_at - began

    def seconds_to_wait(self):
        """Return for how long ``serve`` would now wait for a request in the place of other tasks."""
        return self.spare_seconds(clock_seconds(CLOCK_BOOTTIME))

    def forget_deadline(self):
        """Ask the reactor for the time to wake up again before the next wait."""
        self.tasks_due = 0

    cdef inline double spare_seconds(self, double now) except? -1:
        """Return the seconds until another task has something to do."""
        if self.runnable is None or self.runnable or self.tasks_have_io or not self.wait or self.received > BUSY_INPUT:
            return 0
        self.report_python()
        cdef double held_until = self.report_long_hold(now)
        if not self.tasks_due:
            self.tasks_due = now + <double>self.reactor.seconds_to_deadline()
        return min(self.tasks_due, self.quorum.pace_check_time(), held_until) - now

    cdef inline int report_python(self) except -1:
        if self.fast_path.called_python:
            self.fast_path.called_python, self.tasks_due = False, 0
            self.reactor.wake_jobs()
        return 0

    cdef inline double report_long_hold(self, double now) except? -1:
        """Tell the reactor if replicas or the disk are late. Return the time from which they would be."""
        cdef double made = self.quorum.oldest_hold()
        if made == self.reported_hold:
            return INFINITY
        if now < made + LONG_HOLD_SECONDS:
            return made + LONG_HOLD_SECONDS
        self.reported_hold, self.tasks_due = made, 0
        self.reactor.wake_jobs()
        return INFINITY

    cdef int flush_stats(self) except -1:
        cdef PyObject *stats = <PyObject *>self.stats
        if self.reads or self.bytes_out:
            field_add(stats, BYTES_IN, self.bytes_in)
            field_add(stats, BYTES_OUT, self.bytes_out)
            field_add(stats, READS, self.reads)
            field_add(stats, WRITES, self.writes)
            self.received += self.bytes_in
            self.bytes_in = self.bytes_out = self.reads = self.writes = 0
        if self.threaded_reads or self.threaded_writes:
            field_add(stats, THREADED_READS, self.threaded_reads)
            field_add(stats, THREADED_WRITES, self.threaded_writes)
            self.threaded_reads = self.threaded_writes = 0
        return 0

    cdef int run_round(self, epoll_event *events, int ready) except -1:
        """Serve the ready descriptors in order, then what the I/O threads have read."""
        cdef int i, fd
        cdef bint from_threads = False
        cdef long long now = clock_ms(CLOCK_REALTIME)
        if now != self.fast_path.begun:
            self.fast_path.begin_batch(now)
        self.crowded = ready > 1
        for i in range(ready):
            fd = events[i].data.fd
            if fd == self.wakeup:
                from_threads = self.fast_path.called_python = True
                continue
            if fd == self.tasks_fd:
                self.tasks_have_io = True
                continue
            if fd < self.capacity and self.clients[fd].session != NULL:
                if self.clients[fd].place != MAIN:  # epoll reports errors even without interest.
                    self.recall(fd)
                if events[i].events == EPOLLIN and self.is_read_here(&self.clients[fd]):
                    self.read(fd)
                    continue
                self.clients[fd].streak = 0
                if events[i].events == EPOLLIN and read_acks(self, fd):
                    continue
            self.run_batch()
            if fd == self.syncer_fd:
                finish_sync(self)
            elif fd < self.capacity and self.is_replica(self.clients[fd].session):
                self.handle_replica(fd, events[i].events)
            elif fd != self.primary_fd or events[i].events != EPOLLIN or not read_primary(self):
                self.handle(fd, events[i].events)
        self.run_batch()
        if from_threads:
            self.serve_threaded()
        return self.end_round()

    cdef int handle(self, int fd, int bits) except -1:
        """Leave a descriptor to the reactor."""
        self.fast_path.called_python = True
        self.reactor.handle(fd, bits)
        return 0

    cdef inline bint is_replica(self, PyObject *session) noexcept:
        return session != NULL and field_bool(session, IS_REPLICA)

    cdef int handle_replica(self, int fd, int bits) except -1:
        """The same, without waking the periodic jobs, because a replica sends an acknowledgement each second."""
        cdef bint had_called = self.fast_path.called_python
        self.handle(fd, bits)
        self.fast_path.called_python, self.tasks_due = had_called, 0
        return 0

    cdef int end_round(self) except -1:
        """Pass the writes on, and send the replies that are due or wait in sessions. The reactor does what is left."""
        cdef bint is_late = self.is_lease_over(self.fast_path.called_python)
        if is_late or not self.send_ready():
            if is_late or self.quorum.holds_replies():
                self.queue_replies()  # A change of the node's state must find the replies in their sessions.
            self.fast_path.called_python = True
            self.reactor.end_round()
        return 0

    cdef inline bint is_lease_over(self, bint has_run_python) except -1:
        """The comparison of ``Bridge.before_replies``. Compiled code that has taken long calls Python, so without that
        the check at the beginning of the round still holds, and the clock is not read."""
        if not has_run_python:
            return False
        cdef long long lease = field_int(<PyObject *>self.time, LEASE)
        return lease != NO_LEASE and clock_ms(CLOCK_REALTIME) >= lease

    def send_woken(self):
        """``send_ready`` outside a round."""
        if not self.is_lease_over(True):
            self.send_ready()

    cdef bint send_ready(self) except -1:
        """Do the part of ``end_round`` that needs no Python. Return whether nothing is left."""
        if not (send_stream(self) and write_aof(self)):
            return False
        send_due(self)
        if self.answered or self.woken:
            self.send_sessions()
        return not (self.answered or self.woken)

    def send_due(self):
        """Send the held replies that are safe now."""
        send_due(self)

    cdef int send_sessions(self) except -1:
        """Send the output of the answered and woken sessions, if that is all that any of them needs."""
        sharding = self.engine.sharding
        if locks_changed(self) or self.reactor.has_forwarded:
            return 0
        if sharding.proxying and (sharding.own_ports.forwards or not sharding.whole):
            return 0
        for session in self.woken:
            if not self.only_has_output(<PyObject *>session):
                return 0
        if self.woken:
            self.fast_path.end_messages()
        cdef list sessions = [<object>field_get(<PyObject *>connection, SESSION) for connection in self.answered]
        sessions += self.woken
        for session in sessions:
            if not self.only_has_output(<PyObject *>session):
                return 0
        self.answered.clear()
        self.woken.clear()
        for session in sessions:
            self.send_session(<PyObject *>session)
        return 0

    def send_at_once(self, list sessions):
        """Send the output of these sessions. Returns those that need more than that."""
        cdef list others = []
        for session in sessions:
            if self.quorum.holds_replies() or not self.only_has_output(<PyObject *>session):
                others.append(session)
            else:
                self.send_session(<PyObject *>session)
        return others

    cdef bint only_has_output(self, PyObject *session) noexcept:
        """Whether a client has no request to continue with, and its socket is the main thread's."""
        cdef int fd = field_int(session, FD)
        cdef Client *client = &self.clients[fd] if 0 <= fd < self.capacity else NULL
        if (
            client == NULL
            or client.session != session
            or client.place != MAIN
            or not field_bool(client.parser, BETWEEN_REQUESTS)
        ):
            return False
        if field_bool(session, ON_FAST_PATH):
            return not field_deque_size(session, WAITING)
        return self.fast_path.is_blocked(session)

    cdef int send_session(self, PyObject *session) except -1:
        cdef int fd = field_int(session, FD)
        cdef list out = field_list(session, OUT)
        cdef Py_ssize_t size = 0, sent
        cdef double now
        if not out or self.clients[fd].session != session:
            return 0
        for piece in out:
            size += len(piece)
        if size <= PUSHED_MOST and size < self.fast_path.long_output:
            data = b"".join(out)
            now = holding_since(self)
            keys = REVEALED_IN(out) if now and type(out[0]) is MARKED else None
            if now and hold_reply(self, self.clients[fd].connection, keys, <bytes>data, size, now):
                sent = size
            else:
                sent = self.write(fd, <bytes>data, size)
            out.clear()
            field_set_int(session, LAST_SEEN, self.fast_path.engine.time.now)
            if sent == size:
                return 0
            out.append(data[sent:])
        self.answered.append(<object>self.clients[fd].connection)
        return 0

    # ---- input

    cdef inline bint is_simple(self, Client *client) noexcept:
        return self.fast_path.accepts(<object>client.session) and self.is_drained(client)

    cdef inline bint is_read_here(self, Client *client) noexcept:
        return self.is_simple(client) or (self.fast_path.is_blocked(client.session) and self.is_drained(client))

    cdef inline bint is_drained(self, Client *client) noexcept:
        """Whether Python has none of a client's input or output buffered."""
        return (
            field_bool(client.parser, BETWEEN_REQUESTS)
            and not field_deque_size(client.connection, UNSENT)
            and not field_bytes_size(client.connection, PREFETCHED)
            and field_bytes_size(client.connection, PARTIAL_REQUEST) <= KEPT_MOST  # ROOM holds no more.
        )

    cdef inline size_t copy_partial(self, int fd, char *room) noexcept:
        """Copy a client's incomplete request to ``room``; returns its size."""
        cdef PyObject *partial = borrow_bytes(self.clients[fd].connection, PARTIAL_REQUEST)
        if PyBytes_GET_SIZE(partial):
            memcpy(room, PyBytes_AS_STRING(partial), PyBytes_GET_SIZE(partial))
        return PyBytes_GET_SIZE(partial)

    cdef inline ssize_t receive(self, int fd, char *room, ssize_t most) noexcept:
        cdef ssize_t got = recv(fd, room, most, MSG_DONTWAIT)
        if got > 0:
            self.bytes_in += got
            self.reads += 1
        if got == most:  # The socket may have more input.
            self.rearm(fd)
        return got

    cdef int read(self, int fd) except -1:
        """Read from a client and add it to the batch."""
        cdef char *room = self.input + self.count * ROOM
        cdef size_t size = self.copy_partial(fd, room)
        cdef ssize_t got
        if self.clients[fd].secure:
            return self.read_secure(fd, room, size)
        if size and self.read_large(fd, room, size):
            return 0
        got = self.receive(fd, room + size, READ_BYTES)
        if got > 0:
            if got < READ_BYTES or not self.read_large(fd, room, size + got):
                self.add_turn(fd, room, size + got)
        elif got == 0 or (errno != EAGAIN and errno != EINTR):
            self.connections.end_input(<object>self.clients[fd].connection)
        return 0

    cdef bytes receive_secure(self, connection):
        """A client's next TLS record; None if there is none yet, empty at the end."""
        try:
            return read_record(<object>field_get(<PyObject *>connection, SOCK))
        except BlockingIOError:
            return None
        except OSError:
            return EMPTY
        except Exception as error:
            self.connections.abort(connection, error)
            return None

    cdef int read_secure(self, int fd, char *room, size_t size) except -1:
        connection = <object>self.clients[fd].connection
        cdef bytes data = self.receive_secure(connection)
        if data is None:
            return 0
        if not data:
            self.connections.end_input(connection)
            return 0
        self.bytes_in += len(data)
        self.reads += 1
        memcpy(room + size, <char *>data, len(data))
        return self.add_turn(fd, room, size + len(data))

    cdef bint read_large(self, int fd, const char *start, size_t size) except -1:
        """If the input begins with a large request that has arrived, read the rest of it in one call and run the
        batch."""
        cdef size_t wanted = announced_size(start, size) + LOOKAHEAD
        cdef char *room = self.input + ROUND * ROOM
        cdef ssize_t got
        cdef int arrived = 0
        if not READ_BYTES < wanted <= LARGE_ROOM or 0 <= self.engine.config.commandlog_request_larger_than <= wanted:
            return False
        if ioctl(fd, FIONREAD, &arrived) < 0 or size + arrived + LOOKAHEAD < wanted:
            return False  # Python's parser collects the request.
        got = self.receive(fd, room + size, wanted - size)
        if got <= 0:
            return False
        memcpy(room, start, size)
        self.engine.clients.limits.note_input(size + got)
        self.clients[fd].streak = 0
        self.add_turn(fd, room, size + got)
        self.run_batch()
        return True

    cdef int serve_threaded(self) except -1:
        """Run the input that the I/O threads have read."""
        cdef Channel *channel
        cdef char *room
        cdef size_t size
        self.threads.collect(ROUND)
        while (channel := self.threads.next_collected()) != NULL:
            if channel.content != INPUT or not self.is_simple(&self.clients[channel.fd]):
                self.recall(channel.fd)
                continue
            room = self.input + self.count * ROOM
            size = self.copy_partial(channel.fd, room)
            memcpy(room + size, channel.data, channel.size)
            channel.content = NOTHING
            self.clients[channel.fd].place = RUNNING
            self.bytes_in += channel.size
            self.reads += 1
            self.threaded_reads += 1
            self.add_turn(channel.fd, room, size + channel.size)
        self.crowded |= self.count > 1
        self.run_batch()
        while self.recalled:
            connection = self.recalled.pop(0)
            if bits := connection.buffered_events():
                self.handle(connection.session.fd, bits)
        return 0

    cdef inline int add_turn(self, int fd, const char *start, size_t size) except -1:
        cdef Client *client = &self.clients[fd]
        cdef Turn *turn = &self.turns[self.count]
        if field_bytes_size(client.connection, PARTIAL_REQUEST):
            field_set_bytes(client.connection, PARTIAL_REQUEST, EMPTY)
            field_set_int(client.session, QUERY_PENDING, 0)
        Py_INCREF(<object>client.session)  # Another client's command may close this one.
        Py_INCREF(<object>client.connection)
        turn.session = client.session
        turn.owner = client.connection
        turn.keeps_partial = True
        turn.at = start
        turn.end = start + size
        self.fds[self.count] = fd
        self.count += 1
        return 0

    # ---- requests and replies

    cdef inline bint is_connected(self, int i) noexcept:
        return self.clients[self.fds[i]].session == self.turns[i].session

    cdef int run_batch(self) except -1:
        """Run the batch's requests and send the replies."""
        cdef int i
        cdef Turn *turn
        if not self.count:
            return 0
        try:
            self.flush_stats()  # INFO may be among the requests.
            self.fast_path.unblocked = self.unblocked
            self.fast_path.run(self.turns, self.count)
            for i in range(self.count):
                turn = &self.turns[i]
                if turn.rest != NULL:
                    field_set_bytes(
                        turn.owner, PARTIAL_REQUEST, PyBytes_FromStringAndSize(turn.rest, turn.end - turn.rest)
                    )
                    field_set_int(turn.session, QUERY_PENDING, turn.end - turn.rest)
                    if self.is_connected(i):
                        (<set>(<object>turn.session).notable).add(<object>turn.session)
            if PyDict_GET_SIZE(<PyObject *>self.woken):
                self.queue_replies()
                resume_unblocked(self)
            self.end_round()
            self.send_replies()
            if self.threads is not None:
                self.return_channels()
        finally:
            self.fast_path.unblocked = None
            if self.unblocked:
                self.unblocked.clear()
            for i in range(self.count):
                Py_XDECREF(self.turns[i].session)
                Py_XDECREF(self.turns[i].owner)
            self.count = 0
        return 0

    cdef int queue_replies(self) except -1:
        """Move the replies to their sessions. A woken client may cause pushes to these clients (redirected
        invalidations), which must come after them."""
        cdef int i
        cdef Turn *turn
        for i in range(self.count):
            turn = &self.turns[i]
            if turn.last > turn.first and self.is_connected(i):
                field_list(turn.session, OUT).insert(0, replies_of_turn(self, turn, 0))
                self.answered.append(<object>turn.owner)
                turn.last = turn.first
        return 0

    cdef int send_replies(self) except -1:
        cdef int i
        cdef Turn *turn
        cdef const char *reply
        cdef size_t size, sent
        cdef double now = holding_since(self)
        for i in range(self.count):
            turn = &self.turns[i]
            reply = self.fast_path.out + turn.first
            size = turn.last - turn.first
            if not size or not self.is_connected(i):
                continue
            sent = 0
            if size < self.fast_path.long_output and not (now and field_list_size(turn.session, OUT)):
                if now and hold_reply(self, turn.owner, keys_of_turn(self, turn), reply, size, now):
                    continue
                sent = self.write(self.fds[i], reply, size)
            if sent < size:
                field_list(turn.session, OUT).append(replies_of_turn(self, turn, sent))
                self.sender.send(<object>turn.owner)
        return 0

    cdef inline Py_ssize_t write(self, int fd, const char *reply, size_t size) except -1:
        """Send, or pass the reply to the client's I/O thread. Returns the bytes accepted."""
        cdef Client *client = &self.clients[fd]
        cdef ssize_t sent
        if field_deque_size(client.connection, UNSENT) or client.place == SENDING:
            return 0
        if client.place == RUNNING:
            client.place = SENDING
            sent = size if self.threads.give_back(client.channel, reply, size) else 0
            self.threaded_writes += 1
        elif client.secure:
            sent = write_records(<object>field_get(client.connection, SOCK), reply[:size])
        else:
            sent = send(fd, reply, size, MSG_DONTWAIT | MSG_NOSIGNAL)
        if sent <= 0:
            return 0
        self.bytes_out += sent
        self.writes += 1
        return sent

    cdef int return_channels(self) except -1:
        """Let the I/O threads continue with the batch's clients."""
        cdef int i
        cdef Client *client
        self.threads.adjust(self.engine.config)
        for i in range(self.count):
            if self.is_connected(i):
                client = &self.clients[self.fds[i]]
                if client.place == RUNNING:
                    client.place = THREAD
                    self.threads.give_back(client.channel, NULL, 0)
                self.balance(self.fds[i], self.crowded)
        self.threads.submit()
        return 0
