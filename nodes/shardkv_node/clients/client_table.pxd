"""Clients by descriptor (see ``client_table.pyx``)."""

from cpython.object cimport PyObject

from .io_threads cimport Channel, IoThreads


cdef enum Place:
    MAIN  #: The main thread reads and writes the socket.
    THREAD  #: An I/O thread serves the socket, and has nothing to send.
    SENDING  #: An I/O thread may still have replies to send.
    RUNNING  #: The main thread holds the channel and runs its requests.


cdef struct Client:
    PyObject *connection
    PyObject *session
    PyObject *parser
    Channel *channel  #: The buffer that is shared with an I/O thread. It outlives the client.
    Place place
    bint secure  #: The client uses TLS, so its connection reads and writes the socket, and polling is level-triggered.
    int streak  #: The rounds that count toward moving the client to an I/O thread, or back.


cdef class ClientTable:
    cdef int epoll
    cdef Client *clients
    cdef int capacity
    cdef IoThreads threads  #: None if there are no I/O threads.
    cdef int wakeup  #: The eventfd with which the I/O threads wake the main thread, or -1.
    cdef readonly int threaded  #: The number of clients that I/O threads serve.
    cdef list recalled  #: Connections that came back from a thread with input or output.
    #: These counts are not yet in the engine's statistics.
    cdef long long bytes_in, bytes_out, reads, writes, threaded_reads, threaded_writes

    cdef void rearm(self, int fd) noexcept
    cdef int balance(self, int fd, bint crowded) except -1
    cpdef recall(self, int fd)
