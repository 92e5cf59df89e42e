"""I/O threads (see ``io_threads.pyx``)."""

from .system cimport pthread_mutex_t, pthread_t

cdef enum:
    RECEIVE = 32 * 1024  #: bytes per read

cdef enum Content:
    NOTHING  #: when passed to the main thread: end of input, or an error
    INPUT
    OUTPUT  #: when passed to the main thread: what the socket did not accept


cdef struct Link:  #: of a circular list, whose head is a Link, too
    Link *before
    Link *after


cdef struct Shared:
    pthread_mutex_t lock  #: guards ``ready``, and each worker's ``replies`` and ``sleeping``
    Link ready  #: channels for the main thread
    int wakeup  #: an eventfd in the main thread's epoll


cdef struct Worker:
    pthread_t thread
    pthread_mutex_t busy  #: held while the thread uses sockets or channels
    Shared *shared
    Link replies  #: channels that the main thread has returned
    Link returning  #: the same before ``submit``; only the main thread uses it
    bint sleeping
    bint stopping  #: guarded by ``busy``
    int epoll, wakeup


cdef struct Channel:
    Link link
    Worker *worker
    Channel *sibling  #: the next in the ring of this descriptor's channels, one per worker that has served it
    int fd
    # ---- for the thread that holds the channel
    Content content
    char *data
    size_t size, capacity
    # ---- guarded by ``Worker.busy``
    bint listening  #: the worker holds the channel and waits for input
    bint readable
    bint hung_up


cdef class IoThreads:
    cdef Shared shared
    cdef Worker *workers
    cdef int count  #: of running threads
    cdef int active  #: the first this many share the clients
    cdef double adjusted, worked  #: at the last ``adjust``: the time, and the CPU time of all workers
    cdef Link collected

    cdef int start_worker(self, Worker *worker) except -1
    cdef int adjust(self, object config) except -1
    cdef bint is_misplaced(self, Channel *channel) noexcept
    cdef Channel *channel_for(self, int fd, Channel *ring) noexcept
    cdef bint attach(self, Channel *channel) noexcept
    cdef void detach(self, Channel *channel) noexcept
    cdef void collect(self, int most) noexcept
    cdef Channel *next_collected(self) noexcept
    cdef bint give_back(self, Channel *channel, const char *reply, size_t size) noexcept
    cdef void submit(self) noexcept
    cdef void stop(self) noexcept


cdef void clear(Channel *channel) noexcept nogil
cdef void free_ring(Channel *ring) noexcept
