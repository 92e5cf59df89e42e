"""``endpoint.pipes.Pipes`` in a thread without the GIL, so that relayed clients never wait for this node's own work.

The thread owns the descriptors and all state. The main thread sends it new pairs through a pipe.
"""

cimport cython
from libc.errno cimport EAGAIN, errno
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy
from posix.time cimport CLOCK_BOOTTIME
from posix.unistd cimport close, read

from .system cimport (
    EPOLLET, EPOLLIN, EPOLLRDHUP, EPOLL_CLOEXEC, EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, MSG_DONTWAIT,
    MSG_NOSIGNAL, SHUT_RDWR, clock_seconds, epoll_create1, epoll_ctl, epoll_event, epoll_wait, ioctl, recv, send,
    shutdown,
)

import os
import queue
import struct
import threading

from .connections import LINGER_SECONDS

cdef double LINGER = LINGER_SECONDS

cdef extern from "<sys/epoll.h>" nogil:
    const unsigned int EPOLLOUT, EPOLLHUP, EPOLLERR

cdef extern from "<sys/socket.h>" nogil:
    const int SHUT_WR
    int getsockopt(int fd, int level, int name, void *value, unsigned int *size)

cdef extern from "<sys/ioctl.h>" nogil:
    const unsigned long TIOCOUTQ

cdef extern from "<netinet/tcp.h>" nogil:
    struct tcp_info:
        unsigned int tcpi_retransmits, tcpi_rto, tcpi_unacked, tcpi_last_ack_recv
    const int SOL_TCP, TCP_INFO

cdef enum:
    PIECE = 64 * 1024
    PIECES_MOST = 4  #: The most pieces that are read from one socket before the others get their turn.
    EVENTS = 64
    ALL = -1  #: This order to the thread is that of ``release``. It is sent in place of both descriptors.
    DEAD = -2  #: This order to the thread is that of ``close_dead``. It is followed by milliseconds.


cdef struct End:
    int fd
    bint readable  #: There may be input; events are edge-triggered.
    bint hung_up  #: The end of input follows what has arrived, so a short read does not mean that all is read.
    bint ended  #: Nothing more is copied from this end.
    char *held  #: Input that the other end has not taken yet.
    size_t held_at, held_size
    Pair *pair


cdef struct Pair:
    End client, front
    bint closed
    bint in_flight  #: The front's host may not have acknowledged all that was sent to it.
    bint draining  #: The front has closed, and the client's host has yet to acknowledge some replies.
    int undelivered  #: The bytes of those replies at the last ``close_dead``.
    double moved_at  #: When that number last changed.
    Pair *before
    Pair *after


cdef inline bint watch(int epoll, int operation, End *end) noexcept nogil:
    cdef epoll_event event
    event.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET
    event.data.ptr = end
    return epoll_ctl(epoll, operation, end.fd, &event) == 0


cdef ssize_t send_some(End *target, const char *data, size_t size) noexcept nogil:
    """Send without waiting. Return the number of bytes that the socket has accepted, or -1."""
    cdef ssize_t sent = send(target.fd, data, size, MSG_DONTWAIT | MSG_NOSIGNAL)
    return 0 if sent < 0 and errno == EAGAIN else sent


cdef int unacknowledged(End *end) noexcept nogil:
    cdef int size
    return 0 if ioctl(end.fd, TIOCOUTQ, &size) else size


cdef bint is_drained(Pair *pair) noexcept nogil:
    """Whether the client has all replies, or has taken none for ``LINGER_SECONDS``."""
    cdef int before = pair.undelivered
    cdef double now = clock_seconds(CLOCK_BOOTTIME)
    pair.undelivered = unacknowledged(&pair.client)
    if pair.undelivered != before:
        pair.moved_at = now
    return not pair.undelivered or now >= pair.moved_at + LINGER


cdef bint is_dead(Pair *pair, unsigned int patience_ms) noexcept nogil:
    """Whether the front has left data unacknowledged for too long; compare ``platforms.seconds_unanswered``."""
    cdef tcp_info info
    cdef unsigned int size = sizeof(info)
    if not pair.in_flight or getsockopt(pair.front.fd, SOL_TCP, TCP_INFO, &info, &size):
        return False
    pair.in_flight = info.tcpi_unacked != 0
    return info.tcpi_retransmits != 0 and min(info.tcpi_last_ack_recv, info.tcpi_rto // 1000) >= patience_ms


@cython.final
cdef class ThreadPipes:
    """Relays between pairs of sockets in a thread. Raises OSError if the thread cannot start."""

    cdef int epoll, orders, mailbox  #: The thread reads from ``orders`` what the main thread writes to ``mailbox``.
    cdef long opened  #: The number of added pairs. Only the main thread writes it.
    cdef long closed  #: The number of closed pairs. Only the relay thread writes it.
    cdef Pair *pairs
    cdef Pair *dead  #: Closed pairs that events of this round may still name.
    cdef object released  #: The thread puts the result of ``release`` into this queue.
    cdef char[PIECE] piece

    def __init__(self):
        self.released = queue.SimpleQueue()
        self.orders, self.mailbox = os.pipe()
        self.epoll = epoll_create1(EPOLL_CLOEXEC)
        cdef epoll_event event
        event.events, event.data.ptr = EPOLLIN, NULL
        try:
            if self.epoll < 0 or epoll_ctl(self.epoll, EPOLL_CTL_ADD, self.orders, &event):
                raise OSError(errno, os.strerror(errno))
            threading.Thread(target=self.run, name="relay", daemon=True).start()
        except (OSError, RuntimeError) as error:
            for fd in (self.epoll, self.orders, self.mailbox):
                close(fd)
            raise OSError(f"no thread for relaying: {error}") from None

    def __len__(self):
        return self.opened - self.closed

    def add(self, int client, int front):
        """Relay between two descriptors, which the thread owns from now on."""
        self.opened += 1
        os.write(self.mailbox, struct.pack("ii", client, front))

    def release(self):
        """Stop copying. Returns both descriptors of each pair, and the replies that its client has yet to be sent."""
        if not len(self):
            return []
        os.write(self.mailbox, struct.pack("ii", ALL, ALL))
        return self.released.get()  # The thread never waits for anything but its orders and the GIL.

    def close_dead(self, double patience):
        """Close the pairs whose front has acknowledged nothing for ``patience`` seconds, and those that are done."""
        os.write(self.mailbox, struct.pack("ii", DEAD, int(min(patience, 3600) * 1000)))

    def run(self):
        """Run the thread's loop until the process ends."""
        cdef epoll_event[EVENTS] events
        cdef Pair *pair
        cdef int i
        with nogil:
            while True:
                for i in range(epoll_wait(self.epoll, events, EVENTS, -1)):
                    if events[i].data.ptr == NULL:
                        self.take_orders()
                    else:
                        self.handle(<End *>events[i].data.ptr, events[i].events)
                while self.dead != NULL:
                    pair, self.dead = self.dead, self.dead.after
                    free(pair)

    cdef void take_orders(self) noexcept nogil:
        cdef int[2 * EVENTS] fds
        cdef Pair *pair
        cdef Pair *following
        cdef ssize_t i, size = read(self.orders, fds, sizeof(fds))
        for i in range(size // <ssize_t>(2 * sizeof(int))):
            if fds[2 * i] >= 0:
                self.open_pair(fds[2 * i], fds[2 * i + 1])
            elif fds[2 * i] == ALL:
                self.release_pairs()
            else:
                following = self.pairs
                while following != NULL:
                    pair, following = following, following.after
                    if is_drained(pair) if pair.draining else is_dead(pair, fds[2 * i + 1]):
                        self.close_pair(pair)

    cdef void release_pairs(self) noexcept with gil:
        cdef list released = []
        cdef Pair *pair
        try:
            while self.pairs != NULL:
                pair = self.pairs
                replies = b"" if pair.front.held == NULL else pair.front.held[pair.front.held_at : pair.front.held_size]
                released.append((pair.client.fd, pair.front.fd, replies))
                self.remove_pair(pair)
        finally:
            self.released.put(released)

    cdef void open_pair(self, int client, int front) noexcept nogil:
        cdef Pair *pair = <Pair *>calloc(1, sizeof(Pair))
        if pair == NULL:
            close(client)
            close(front)
            self.closed += 1
            return
        pair.client.fd, pair.front.fd = client, front
        pair.client.pair = pair.front.pair = pair
        pair.after, self.pairs = self.pairs, pair
        if pair.after != NULL:
            pair.after.before = pair
        if not (watch(self.epoll, EPOLL_CTL_ADD, &pair.client) and watch(self.epoll, EPOLL_CTL_ADD, &pair.front)):
            self.close_pair(pair)

    cdef void close_pair(self, Pair *pair) noexcept nogil:
        """Closing the sockets is not enough, because a forked child may have them too."""
        self.remove_pair(pair)
        shutdown(pair.client.fd, SHUT_RDWR)
        shutdown(pair.front.fd, SHUT_RDWR)
        close(pair.client.fd)
        close(pair.front.fd)

    cdef void remove_pair(self, Pair *pair) noexcept nogil:
        self.remove_end(&pair.client)
        self.remove_end(&pair.front)
        if pair.before == NULL:
            self.pairs = pair.after
        else:
            pair.before.after = pair.after
        if pair.after != NULL:
            pair.after.before = pair.before
        pair.closed, pair.after, self.dead = True, self.dead, pair
        self.closed += 1

    cdef void remove_end(self, End *end) noexcept nogil:
        epoll_ctl(self.epoll, EPOLL_CTL_DEL, end.fd, NULL)
        free(end.held)

    cdef void handle(self, End *end, unsigned int events) noexcept nogil:
        cdef Pair *pair = end.pair
        if pair.closed:
            return
        if pair.draining:
            if end == &pair.client and events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR):
                while recv(end.fd, self.piece, PIECE, MSG_DONTWAIT) > 0:
                    pass  # Without unread input, and with no more to come, closing discards no reply.
                self.close_pair(pair)
            return
        pair.in_flight = True
        end.hung_up |= events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR) != 0
        end.readable |= end.hung_up or events & EPOLLIN != 0
        if not pair.client.ended and not self.copy(&pair.client, &pair.front):
            pair.client.ended = True
            shutdown(pair.front.fd, SHUT_WR)
        if self.copy(&pair.front, &pair.client):
            return
        if pair.client.ended or not unacknowledged(&pair.client):
            self.close_pair(pair)
        else:  # A request that arrives at a closed socket resets the connection, and the replies are discarded.
            pair.draining = True
            shutdown(pair.client.fd, SHUT_WR)
            shutdown(pair.front.fd, SHUT_RDWR)

    cdef bint copy(self, End *source, End *target) noexcept nogil:
        """Copy as much as is possible without waiting. Return False at the end of input, or after an error."""
        cdef ssize_t got, sent
        cdef int pieces = 0
        if source.held != NULL:
            sent = send_some(target, source.held + source.held_at, source.held_size - source.held_at)
            source.held_at += max(sent, 0)
            if source.held_at < source.held_size:
                return sent >= 0
            free(source.held)
            source.held = NULL
        while source.readable:
            if pieces == PIECES_MOST:
                return watch(self.epoll, EPOLL_CTL_MOD, source)  # The next poll reports the socket again.
            pieces += 1
            got = recv(source.fd, self.piece, PIECE, MSG_DONTWAIT)
            if got <= 0:
                source.readable = False
                return got < 0 and errno == EAGAIN
            source.readable = got == PIECE or source.hung_up
            sent = send_some(target, self.piece, got)
            if sent < got:
                source.held = NULL if sent < 0 else <char *>malloc(got - sent)
                if source.held == NULL:
                    return False
                memcpy(source.held, self.piece + sent, got - sent)
                source.held_at, source.held_size = 0, got - sent
                break
        return True
