# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""The compiled rounds of the reactor: who is ready, what they have sent, the lane, and their replies.

A client whose session is plain, or would be without its transaction, is read, served and answered here. For anybody
else, and for whatever the lane leaves, the reactor is called, in the order in which descriptors became ready. Replies
leave at the end of a round, when the reactor has brought to the log and to the replicas what they promise (``settle``).
"""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_CheckSignals
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from libc.errno cimport EAGAIN, EINTR, errno
from libc.string cimport memcpy, memset

from shardkv.engine.lane.borrowed cimport (
    Py_SIZE, Py_True, Py_XDECREF, PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_GET_SIZE, PyList_GET_SIZE, slot_add,
    slot_get, slot_int, slot_offset, slot_set,
)
from shardkv.engine.lane.core cimport Lane
from shardkv.engine.lane.requests cimport Turn

from shardkv.state.session import Session
from shardkv.state.statistics.stats import Stats
from shardkv.resp.parser import RequestParser

from .connection import Connection
from .poller import ROUND_MAX

cdef extern from "<sys/epoll.h>" nogil:
    ctypedef union epoll_data_t:
        int fd
    struct epoll_event:
        unsigned int events
        epoll_data_t data
    int epoll_wait(int epfd, epoll_event *events, int most, int timeout)
    int epoll_ctl(int epfd, int operation, int fd, epoll_event *event)
    enum:
        EPOLLIN
        EPOLLRDHUP
        EPOLLET
        EPOLL_CTL_MOD

cdef extern from "<sys/socket.h>" nogil:
    ssize_t recv(int fd, void *buffer, size_t size, int flags)
    ssize_t send(int fd, const void *buffer, size_t size, int flags)
    enum:
        MSG_DONTWAIT
        MSG_NOSIGNAL

cdef extern from *:
    """
    #include <time.h>
    static inline long long unix_ms(void) {
        struct timespec t;
        clock_gettime(CLOCK_REALTIME, &t);
        return t.tv_sec * 1000LL + t.tv_nsec / 1000000;
    }
    static inline double seconds_now(void) {
        struct timespec t;
        clock_gettime(CLOCK_MONOTONIC, &t);
        return (double)t.tv_sec + t.tv_nsec * 1e-9;
    }
    """
    long long unix_ms() noexcept nogil
    double seconds_now() noexcept nogil

cdef enum:
    ROUND = 32
    RECEIVE = 32 * 1024
    ROOM = RECEIVE + 16 * 1024 + 64  #: of one client: half a request that waited, and what has come

assert ROUND == ROUND_MAX

cdef struct Client:
    PyObject *connection
    PyObject *session
    PyObject *parser

cdef Py_ssize_t PLAIN = slot_offset(Session, b"plain")
cdef Py_ssize_t OUT = slot_offset(Session, b"out")
cdef Py_ssize_t QUERY_PENDING = slot_offset(Session, b"query_pending")
cdef Py_ssize_t UNSENT = slot_offset(Connection, b"unsent")
cdef Py_ssize_t FD = slot_offset(Session, b"fd")
cdef Py_ssize_t SESSION = slot_offset(Connection, b"session")
cdef Py_ssize_t KEPT = slot_offset(Connection, b"kept")
cdef Py_ssize_t SETTLED = slot_offset(RequestParser, b"settled")
cdef Py_ssize_t BYTES_IN = slot_offset(Stats, b"bytes_in")
cdef Py_ssize_t BYTES_OUT = slot_offset(Stats, b"bytes_out")
cdef Py_ssize_t READS = slot_offset(Stats, b"reads")
cdef Py_ssize_t WRITES = slot_offset(Stats, b"writes")
cdef object EMPTY = b""


cdef class Rounds:
    """The rounds of one reactor, over its epoll's descriptor."""

    cdef Lane lane
    cdef object engine, reactor, connections, sender, stats
    cdef int epoll
    cdef Client *clients  #: by descriptor
    cdef int places
    cdef char *input
    cdef long long bytes_in, bytes_out, reads, writes
    cdef public double wait  #: how long a round waits for a request, in seconds
    cdef public bint commits  #: there is a log, and replies leave when it has what they promise
    cdef public bint holds  #: replies may have to wait until what they tell can't be lost
    cdef list answered, stream
    cdef dict woken, postponed

    def __cinit__(self):
        self.input = <char *>PyMem_Malloc(ROUND * ROOM)
        if self.input == NULL:
            raise MemoryError

    def __init__(self, lane, engine, int epoll, reactor, connections, sender):
        self.connections = connections
        self.sender = sender
        self.lane = lane
        self.reactor = reactor
        self.engine = engine
        self.stats = engine.statistics.stats
        self.epoll = epoll
        self.answered = connections.answered
        self.woken = connections.woken
        self.postponed = connections.postponed
        self.stream = engine.replication.history.stream.pieces

    def __dealloc__(self):
        cdef int fd
        for fd in range(self.places):
            self.forget(&self.clients[fd])
        PyMem_Free(self.clients)
        PyMem_Free(self.input)

    cdef void forget(self, Client *client) noexcept:
        cdef Client gone = client[0]
        memset(client, 0, sizeof(Client))
        Py_XDECREF(gone.connection)
        Py_XDECREF(gone.session)
        Py_XDECREF(gone.parser)

    def add(self, int fd, connection):
        """Serve this client from now on."""
        cdef int places
        if fd >= self.places:
            places = max(1024, 2 * fd)
            clients = <Client *>PyMem_Realloc(self.clients, places * sizeof(Client))
            if clients == NULL:
                raise MemoryError
            memset(clients + self.places, 0, (places - self.places) * sizeof(Client))
            self.clients, self.places = clients, places
        session, parser = connection.session, connection.parser
        Py_INCREF(connection)
        Py_INCREF(session)
        Py_INCREF(parser)
        self.clients[fd] = Client(<PyObject *>connection, <PyObject *>session, <PyObject *>parser)

    def drop(self, int fd):
        """It is gone."""
        if fd < self.places:
            self.forget(&self.clients[fd])

    def serve(self, double wait, double until):
        """Rounds until nobody is ready within ``wait`` seconds or until ``until``; whether anybody was ready in the last
        one."""
        cdef epoll_event[ROUND] events
        cdef int ready, timeout
        try:
            while True:
                timeout = <int>(wait * 1000 + 0.999)
                if timeout:
                    with nogil:
                        ready = epoll_wait(self.epoll, events, ROUND, timeout)
                else:
                    ready = epoll_wait(self.epoll, events, ROUND, 0)
                if ready < 0 and errno == EINTR:
                    PyErr_CheckSignals()
                if ready <= 0:
                    return False
                self.round(events, ready)
                if PyDict_GET_SIZE(<PyObject *>self.postponed) or seconds_now() >= until:
                    return True
                wait = self.wait
        finally:
            self.fold()

    cdef int fold(self) except -1:
        """Tell the engine what was counted here."""
        cdef PyObject *stats = <PyObject *>self.stats
        if self.reads:
            slot_add(stats, BYTES_IN, self.bytes_in)
            slot_add(stats, BYTES_OUT, self.bytes_out)
            slot_add(stats, READS, self.reads)
            slot_add(stats, WRITES, self.writes)
            self.bytes_in = self.bytes_out = self.reads = self.writes = 0
        return 0

    cdef int round(self, epoll_event *events, int ready) except -1:
        """Serve who is ready, in that order."""
        cdef Turn[ROUND] turns
        cdef int[ROUND] fds
        cdef int i, fd, count = 0
        cdef epoll_event again
        cdef Client *client
        cdef PyObject *kept
        cdef char *room
        cdef ssize_t got
        cdef size_t before
        cdef long long now = unix_ms()
        if now != self.lane.begun:
            self.engine.time.begin(now)
        for i in range(ready):
            fd = events[i].data.fd
            client = &self.clients[fd] if fd < self.places else NULL
            if (
                client == NULL
                or client.session == NULL
                or events[i].events != EPOLLIN
                or not self.lane.accepts(<object>client.session)
                or slot_get(client.parser, SETTLED) != Py_True
                or Py_SIZE(slot_get(client.connection, UNSENT))
            ):
                if count:
                    self.carry_out(turns, fds, count)
                    count = 0
                self.reactor.handle(fd, events[i].events)
                continue
            room = self.input + count * ROOM
            kept = slot_get(client.connection, KEPT)
            before = PyBytes_GET_SIZE(kept)
            if before:
                memcpy(room, PyBytes_AS_STRING(kept), before)
            got = recv(fd, room + before, RECEIVE, MSG_DONTWAIT)
            if got < 0 and (errno == EAGAIN or errno == EINTR):
                continue
            if got <= 0:
                self.connections.drop(<object>client.connection)
                continue
            self.bytes_in += got
            self.reads += 1
            if got == RECEIVE:  # there may be more, for which it stands behind the others
                again.events = EPOLLIN | EPOLLRDHUP | EPOLLET
                again.data.fd = fd
                epoll_ctl(self.epoll, EPOLL_CTL_MOD, fd, &again)
            if before:
                slot_set(client.connection, KEPT, EMPTY)
                slot_set(client.session, QUERY_PENDING, 0)
            turns[count].session = client.session
            turns[count].owner = client.connection
            turns[count].keeps = True
            turns[count].at = room
            turns[count].end = room + before + got
            fds[count] = fd
            count += 1
        if count:
            self.carry_out(turns, fds, count)
        self.settle()
        return 0

    cdef inline int settle(self) except -1:
        """Let the reactor bring what replies promise to the log and to the replicas, and answer whom it has served."""
        if (
            PyList_GET_SIZE(<PyObject *>self.answered)
            or PyDict_GET_SIZE(<PyObject *>self.woken)
            or PyList_GET_SIZE(<PyObject *>self.stream)
            or (self.commits and self.lane.busy)
        ):
            self.lane.busy = False
            self.reactor.end_round()
        return 0

    cdef int carry_out(self, Turn *turns, int *fds, int count) except -1:
        """Run what has come from several clients, and answer them."""
        cdef int i
        cdef Turn *turn
        cdef Lane lane = self.lane
        cdef ssize_t sent
        cdef size_t size
        cdef bint held
        for i in range(count):  # a client may be thrown out by another's command
            Py_INCREF(<object>turns[i].session)
            Py_INCREF(<object>turns[i].owner)
        self.fold()  # INFO may be among the requests
        try:
            lane.run(turns, count)
            for i in range(count):
                turn = &turns[i]
                if turn.rest != NULL:
                    slot_set(turn.owner, KEPT, PyBytes_FromStringAndSize(turn.rest, turn.end - turn.rest))
                    slot_set(turn.session, QUERY_PENDING, turn.end - turn.rest)
            if PyDict_GET_SIZE(<PyObject *>self.woken):
                self.queue_replies(turns, fds, count)
            self.settle()
            held = self.holds and not self.sender.may_answer()
            waiting = [] if held else None
            for i in range(count):
                turn = &turns[i]
                size = turn.last - turn.first
                if not size or fds[i] >= self.places or self.clients[fds[i]].session != turn.session:
                    continue
                if held and size < lane.long_output and not PyList_GET_SIZE(slot_get(turn.session, OUT)):
                    waiting.append((<object>turn.owner, PyBytes_FromStringAndSize(lane.out + turn.first, size)))
                    continue
                if size < lane.long_output and not held:
                    sent = send(fds[i], lane.out + turn.first, size, MSG_DONTWAIT | MSG_NOSIGNAL)
                    if sent < 0:
                        sent = 0
                    self.bytes_out += sent
                    self.writes += 1
                else:
                    sent = 0
                if <size_t>sent < size:  # the reactor keeps what the socket does not take
                    rest = PyBytes_FromStringAndSize(lane.out + turn.first + sent, size - sent)
                    (<object>slot_get(turn.session, OUT)).append(rest)
                    self.sender.send(<object>turn.owner)
            if waiting:
                self.sender.hold(waiting)
        finally:
            for i in range(count):
                Py_XDECREF(turns[i].session)
                Py_XDECREF(turns[i].owner)
        return 0

    def send_held(self, connection, bytes data):
        """Send a reply that was held; what is left of it for the reactor."""
        cdef int fd = slot_int(slot_get(<PyObject *>connection, SESSION), FD)
        cdef ssize_t sent, size = PyBytes_GET_SIZE(<PyObject *>data)
        cdef Client *client = &self.clients[fd] if fd < self.places else NULL
        if (
            client == NULL
            or client.connection != <PyObject *>connection
            or slot_get(client.session, PLAIN) != Py_True
            or PyList_GET_SIZE(slot_get(client.session, OUT))
            or Py_SIZE(slot_get(client.connection, UNSENT))
            or size >= self.lane.long_output
        ):
            return data
        sent = send(fd, PyBytes_AS_STRING(<PyObject *>data), size, MSG_DONTWAIT | MSG_NOSIGNAL)
        if sent <= 0:
            return data
        self.bytes_out += sent
        self.writes += 1
        return EMPTY if sent == size else data[sent:]

    cdef int queue_replies(self, Turn *turns, int *fds, int count) except -1:
        """Leave the replies to the reactor: what somebody who was woken has to tell these clients (invalidations that
        another's tracking redirects to them) comes behind them."""
        cdef int i
        cdef Turn *turn
        for i in range(count):
            turn = &turns[i]
            if turn.last == turn.first or fds[i] >= self.places or self.clients[fds[i]].session != turn.session:
                continue
            reply = PyBytes_FromStringAndSize(self.lane.out + turn.first, turn.last - turn.first)
            (<object>slot_get(turn.session, OUT)).insert(0, reply)
            self.answered.append(<object>turn.owner)
            turn.last = turn.first
        return 0
