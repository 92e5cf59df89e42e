"""Clients by descriptor (see ``client_table.pyx``)."""

from cpython.object cimport PyObject

from .io_threads cimport Channel, IoThreads


cdef enum Place:
    MAIN  #: the main thread reads and writes the socket
    THREAD  #: an I/O thread does, and has nothing to send
    SENDING  #: an I/O thread may still have replies to send
    RUNNING  #: the main thread holds the channel and runs its requests


cdef struct Client:
    PyObject *connection
    PyObject *session
    PyObject *parser
    Channel *channel  #: outlives the client
    Place place
    bint secure  #: TLS: read and written by its connection, and polled level-triggered
    int streak  #: rounds counted toward moving it to, or back from, an I/O thread


cdef class ClientTable:
    cdef int epoll
    cdef Client *clients
    cdef int capacity
    cdef IoThreads threads  #: None without any
    cdef int wakeup  #: their eventfd, or -1
    cdef readonly int threaded  #: clients that they serve
    cdef list recalled  #: connections that came back from a thread with input or output
    cdef long long bytes_in, bytes_out, reads, writes, threaded_reads, threaded_writes  #: not yet in the engine's stats

    cdef void rearm(self, int fd) noexcept
    cdef int balance(self, int fd, bint crowded) except -1
    cpdef recall(self, int fd)
