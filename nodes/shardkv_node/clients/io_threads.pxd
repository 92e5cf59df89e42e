"""I/O threads (see ``io_threads.pyx``)."""

from .system cimport pthread_mutex_t, pthread_t

cdef enum:
    READ_BYTES = 32 * 1024  #: The most bytes per read.

cdef enum Content:
    NOTHING  #: A worker passes this to the main thread at the end of input, or after an error.
    INPUT
    OUTPUT  #: A worker passes this to the main thread if the socket did not accept all output.


cdef struct Link:  #: A link of a circular list, whose head is also a Link.
    Link *before
    Link *after


cdef struct Shared:
    pthread_mutex_t lock  #: This lock guards ``ready``, and each worker's ``replies`` and ``sleeping``.
    Link ready  #: The channels that wait for the main thread.
    int wakeup  #: An eventfd in the main thread's epoll.


cdef struct Worker:
    pthread_t thread
    pthread_mutex_t busy  #: This lock is held while the thread uses sockets or channels.
    Shared *shared
    Link replies  #: Channels that the main thread has returned.
    Link returning  #: The channels that the next ``submit`` moves to ``replies``. Only the main thread uses this list.
    bint sleeping
    bint stopping  #: The worker must end. ``busy`` guards this flag.
    int epoll, wakeup


cdef struct Channel:
    Link link
    Worker *worker
    Channel *sibling  #: The next in the ring of this descriptor's channels, one per worker that has served it.
    int fd
    # ---- for the thread that holds the channel
    Content content
    char *data
    size_t size, capacity
    # ---- guarded by ``Worker.busy``
    bint listening  #: The worker holds the channel and waits for input.
    bint readable
    bint hung_up


cdef class IoThreads:
    cdef Shared shared
    cdef Worker *workers
    cdef int count  #: The number of running threads.
    cdef int active  #: The number of workers that share the clients.
    cdef double adjusted, worked  #: The time of the last ``adjust``, and the CPU time of all workers then.
    cdef Link collected

    cdef int start_worker(self, Worker *worker) except -1
    cdef int adjust(self, object config) except -1
    cdef bint is_misplaced(self, Channel *channel) noexcept
    cdef Channel *get_channel(self, int fd, Channel *ring) noexcept
    cdef bint attach(self, Channel *channel) noexcept
    cdef void detach(self, Channel *channel) noexcept
    cdef void collect(self, int most) noexcept
    cdef Channel *next_collected(self) noexcept
    cdef bint give_back(self, Channel *channel, const char *reply, size_t size) noexcept
    cdef void submit(self) noexcept
    cdef void stop(self) noexcept


cdef void free_buffer(Channel *channel) noexcept nogil
cdef void free_ring(Channel *ring) noexcept
