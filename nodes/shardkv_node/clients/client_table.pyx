"""The clients of the compiled rounds by descriptor, and which thread serves each socket.

A client moves to an I/O thread when it is often ready together with others. It is *recalled* when it is served alone
for long, where a thread only adds latency, and whenever Python needs its socket. So Python never shares a socket.
"""

from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.ref cimport Py_CLEAR, Py_INCREF
from libc.string cimport memset

from .io_threads cimport INPUT, NOTHING, OUTPUT, free_buffer, free_ring
from .system cimport EPOLLET, EPOLLIN, EPOLLRDHUP, EPOLL_CTL_MOD, epoll_ctl, epoll_event, eventfd_write

from functools import partial

from .poller import READ

cdef enum:
    ATTACH_AFTER = 16  #: A client moves to an I/O thread after this many rounds with other clients.
    RECALL_AFTER = 64  #: A client is recalled after this many consecutive rounds alone.


cdef void forget(Client *client) noexcept:
    client.streak = 0
    Py_CLEAR(client.connection)
    Py_CLEAR(client.session)
    Py_CLEAR(client.parser)


cdef void poll_for(int epoll, int fd, unsigned int events) noexcept:
    cdef epoll_event event
    event.events = events | EPOLLET
    event.data.fd = fd
    epoll_ctl(epoll, EPOLL_CTL_MOD, fd, &event)


cdef class ClientTable:
    """The clients by descriptor. This is the base class of ``Rounds``."""

    def __cinit__(self):
        self.wakeup = -1
        self.recalled = []

    def __dealloc__(self):
        cdef int fd
        self.threads = None  # Dropping the object ends the threads.
        for fd in range(self.capacity):
            forget(&self.clients[fd])
            free_ring(self.clients[fd].channel)
        PyMem_Free(self.clients)

    def add(self, int fd, connection):
        """Serve this client from now on."""
        cdef int capacity
        if fd >= self.capacity:
            capacity = max(1024, 2 * fd)
            clients = <Client *>PyMem_Realloc(self.clients, capacity * sizeof(Client))
            if clients == NULL:
                raise MemoryError
            memset(clients + self.capacity, 0, (capacity - self.capacity) * sizeof(Client))
            self.clients, self.capacity = clients, capacity
        session, parser = connection.session, connection.parser
        Py_INCREF(connection)
        Py_INCREF(session)
        Py_INCREF(parser)
        self.clients[fd].connection = <PyObject *>connection
        self.clients[fd].session = <PyObject *>session
        self.clients[fd].parser = <PyObject *>parser
        self.clients[fd].secure = session.secure

    def drop(self, int fd):
        """Forget a client. Call this before closing its socket."""
        if fd < self.capacity:
            self.recall(fd)
            forget(&self.clients[fd])

    cdef void rearm(self, int fd) noexcept:
        """Have epoll report the socket, after those that are ready now, if it has input."""
        poll_for(self.epoll, fd, EPOLLIN | EPOLLRDHUP)

    # ---- I/O threads

    def start_threads(self, int count):
        """Start the I/O threads, once. Raises OSError."""
        self.threads = IoThreads(count, self.epoll)
        self.wakeup = self.threads.shared.wakeup

    def stop_threads(self):
        """Recall all clients and end the threads."""
        self.recall_all()
        self.threads = None
        self.wakeup = -1

    cdef int balance(self, int fd, bint crowded) except -1:
        """Count a client's round, and move the client if it is time. ``crowded``: others were ready, too."""
        cdef Client *client = &self.clients[fd]
        cdef Channel *channel
        if client.place != MAIN:
            client.streak = 0 if crowded else client.streak + 1
            if client.streak >= RECALL_AFTER:
                self.recall(fd)
            elif self.threads.is_misplaced(client.channel):
                self.recall(fd)
                client.streak = ATTACH_AFTER  # The client moves to the right thread after its next round.
            return 0
        client.streak += crowded and not client.secure
        if client.streak < ATTACH_AFTER:
            return 0
        client.streak = 0
        connection = <object>client.connection
        if (
            connection.interest != READ
            or connection.unsent
            or connection.prefetched
            or not connection.session.on_fast_path
        ):
            return 0
        channel = self.threads.get_channel(fd, client.channel)
        if channel == NULL:
            return 0
        client.channel = channel
        if self.threads.attach(channel):
            poll_for(self.epoll, fd, 0)
            client.place = THREAD
            self.threaded += 1
            connection.recall = partial(self.recall, fd)
        return 0

    cpdef recall(self, int fd):
        """Move a client to the main thread. Input or output that comes with it is handled in a later round."""
        cdef Client *client = &self.clients[fd]
        cdef Channel *channel = client.channel
        if client.place == MAIN:
            return
        self.threads.detach(channel)
        client.place = MAIN
        client.streak = 0
        self.threaded -= 1
        self.rearm(fd)
        connection = <object>client.connection
        connection.recall = None
        if channel.content == INPUT:
            connection.prefetched = channel.data[:channel.size]
        elif channel.content == OUTPUT:
            connection.unsent.append(channel.data[:channel.size])
            connection.session.unsent += channel.size
            self.bytes_out -= channel.size
        if channel.content != NOTHING:
            self.recalled.append(connection)
            eventfd_write(self.wakeup, 1)
        free_buffer(channel)

    def recall_if_sending(self, int fd):
        """Call this before writing to a socket, so that a reply that its thread still has is not overtaken."""
        if self.clients[fd].place == SENDING:
            self.recall(fd)

    def recall_all(self):
        """Recall every client. Returns the connections that may have input or output from a thread."""
        cdef int fd
        if self.threaded:
            for fd in range(self.capacity):
                self.recall(fd)
        if self.recalled:
            eventfd_write(self.wakeup, 1)  # The caller's own poll may have consumed the event.
        return self.recalled.copy()
