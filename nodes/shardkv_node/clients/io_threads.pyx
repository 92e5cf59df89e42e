"""I/O threads (``io-threads``): they poll, read and write client sockets, and never touch Python or the GIL.

An attached socket has a *channel*: one buffer that its worker and the main thread pass back and forth. The worker reads
into it; the main thread runs the requests and puts the replies in; the worker sends them, and only then reads again.
So replies keep their order, and at most one read per client is buffered here. A worker handles nothing unusual: at the
end of input, an error or a full socket, the main thread detaches the socket and continues as without threads.

Only as many workers are *active* as the load needs: each one more makes batches smaller and wake-ups more frequent.
Workers sleep in ``epoll_wait`` and never spin. The eventfds are edge-triggered, so they are written but never read.
"""

from cpython.exc cimport PyErr_SetFromErrno
from libc.errno cimport EAGAIN, errno
from libc.stdlib cimport calloc, free, malloc
from libc.string cimport memcpy, memmove
from posix.time cimport CLOCK_MONOTONIC
from posix.types cimport clockid_t
from posix.unistd cimport close

from .system cimport (
    EFD_CLOEXEC, EFD_NONBLOCK, EPOLLET, EPOLLIN, EPOLLRDHUP, EPOLL_CLOEXEC, EPOLL_CTL_ADD, EPOLL_CTL_DEL, MSG_DONTWAIT,
    MSG_NOSIGNAL, SHUT_RDWR, SIG_SETMASK, clock_seconds, epoll_create1, epoll_ctl, epoll_event, epoll_wait, eventfd,
    eventfd_write, pthread_create, pthread_getcpuclockid, pthread_join, pthread_mutex_init, pthread_mutex_lock,
    pthread_mutex_unlock, pthread_setname_np, pthread_sigmask, recv, send, shutdown, sigfillset, sigset_t,
)

from os import strerror

cdef enum:
    EVENTS = 32  #: The most events per poll.
    BUFFER_MIN = 256
    BUFFER_KEPT = 4096  #: A larger buffer is freed when its reply is sent.

cdef double ADJUST_SECONDS = 0.1
#: The share of a core per active worker above which one more is activated, and below which fewer are enough.
cdef double HIGH_LOAD = 0.8, LOW_LOAD = 0.5

# ---- lists

cdef inline void reset(Link *link) noexcept nogil:
    link.before = link.after = link


cdef inline bint is_empty(Link *head) noexcept nogil:
    return head.after == head


cdef inline void unlink(Link *link) noexcept nogil:
    link.before.after = link.after
    link.after.before = link.before
    reset(link)


cdef inline void append(Link *head, Channel *channel) noexcept nogil:
    channel.link.before = head.before
    channel.link.after = head
    head.before.after = &channel.link
    head.before = &channel.link


cdef inline Channel *pop(Link *head) noexcept nogil:
    cdef Link *first = head.after
    unlink(first)
    return <Channel *>first


cdef inline void move_all(Link *source, Link *target) noexcept nogil:
    if not is_empty(source):
        source.after.before = target.before
        target.before.after = source.after
        source.before.after = target
        target.before = source.before
        reset(source)


# ---- a channel's buffer

cdef void free_buffer(Channel *channel) noexcept nogil:
    """Free the buffer."""
    free(channel.data)
    channel.data = NULL
    channel.size = channel.capacity = 0
    channel.content = NOTHING


cdef void free_ring(Channel *ring) noexcept:
    """Free all channels of a descriptor. The workers must have ended."""
    cdef Channel *channel
    while ring != NULL:
        channel = ring.sibling
        ring.sibling = channel.sibling
        if channel == ring:
            ring = NULL
        free_buffer(channel)
        free(channel)


cdef bint fill(Channel *channel, Content content, const char *data, size_t size) noexcept nogil:
    """Replace the buffer's content; False if out of memory."""
    if size > channel.capacity:
        free_buffer(channel)
        channel.data = <char *>malloc(size + BUFFER_MIN)
        if channel.data == NULL:
            return False
        channel.capacity = size + BUFFER_MIN
    memcpy(channel.data, data, size)
    channel.size = size
    channel.content = content
    return True


cdef bint send_output(Channel *channel) noexcept nogil:
    """Send the channel's output, if it has any. Return whether none is left."""
    cdef ssize_t sent
    if channel.content != OUTPUT:
        return True
    sent = send(channel.fd, channel.data, channel.size, MSG_DONTWAIT | MSG_NOSIGNAL)
    if sent > 0:
        channel.size -= sent
        memmove(channel.data, channel.data + sent, channel.size)
    if channel.size:
        return False
    channel.content = NOTHING
    return True


# ---- a worker

cdef void read_input(Channel *channel, Link *done) noexcept nogil:
    cdef char[READ_BYTES] data
    cdef ssize_t got = recv(channel.fd, data, READ_BYTES, MSG_DONTWAIT)
    if got < 0 and errno == EAGAIN:
        channel.readable = channel.hung_up = False
        return
    channel.readable = got == READ_BYTES or channel.hung_up  # No new event would report further input, or its end.
    if got > 0 and not fill(channel, INPUT, data, got):
        shutdown(channel.fd, SHUT_RDWR)  # Input is lost, so discard what follows it.
        while recv(channel.fd, data, READ_BYTES, MSG_DONTWAIT) > 0:
            pass
    channel.listening = False
    append(done, channel)


cdef bint exchange(Worker *worker, Link *done, Link *replies) noexcept nogil:
    """Pass the channels in ``done`` to the main thread, and fetch the returned ones into ``replies``. If ``replies`` is
    NULL, return whether the worker may sleep."""
    cdef Shared *shared = worker.shared
    cdef bint wake, sleeping
    pthread_mutex_lock(&shared.lock)
    wake = is_empty(&shared.ready) and not is_empty(done)
    move_all(done, &shared.ready)
    if replies != NULL:
        move_all(&worker.replies, replies)
    sleeping = worker.sleeping = replies == NULL and is_empty(&worker.replies)
    pthread_mutex_unlock(&shared.lock)
    if wake:
        eventfd_write(shared.wakeup, 1)
    return sleeping


cdef void *work(void *argument) noexcept nogil:
    cdef Worker *worker = <Worker *>argument
    cdef epoll_event[EVENTS] events
    cdef Link done, replies
    cdef Channel *channel
    cdef int i, ready
    cdef bint sleeping = True, stopping = False
    reset(&done)
    reset(&replies)
    while not stopping:
        ready = epoll_wait(worker.epoll, events, EVENTS, -1 if sleeping else 0)
        pthread_mutex_lock(&worker.busy)
        for i in range(ready):
            # The channel may have been detached since the poll, but it is not freed.
            channel = <Channel *>events[i].data.ptr
            if channel != NULL:
                channel.readable = True
                channel.hung_up |= events[i].events != EPOLLIN
                if channel.listening:
                    read_input(channel, &done)
        exchange(worker, &done, &replies)
        while not is_empty(&replies):
            channel = pop(&replies)
            if not send_output(channel):
                append(&done, channel)
                continue
            if channel.capacity > BUFFER_KEPT:
                free_buffer(channel)
            channel.listening = True
            if channel.readable:
                read_input(channel, &done)
        sleeping = exchange(worker, &done, NULL)
        stopping = worker.stopping
        pthread_mutex_unlock(&worker.busy)
    return NULL


# ---- the main thread's side

cdef int check_result(int result) except -1:
    if result < 0:
        PyErr_SetFromErrno(OSError)
    return result


cdef class IoThreads:
    """A pool of ``count`` workers, which wake the main thread through its ``epoll``. Raises OSError."""

    def __cinit__(self, int count, int epoll):
        cdef epoll_event event
        self.shared.wakeup = -1
        self.active = 1
        pthread_mutex_init(&self.shared.lock, NULL)
        reset(&self.shared.ready)
        reset(&self.collected)
        self.workers = <Worker *>calloc(count, sizeof(Worker))
        if self.workers == NULL:
            raise MemoryError
        self.shared.wakeup = event.data.fd = check_result(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK))
        event.events = EPOLLIN | EPOLLET
        check_result(epoll_ctl(epoll, EPOLL_CTL_ADD, self.shared.wakeup, &event))
        while self.count < count:
            self.start_worker(&self.workers[self.count])
            self.count += 1
            name = b"io_thd_%d" % self.count
            pthread_setname_np(self.workers[self.count - 1].thread, name)

    def __dealloc__(self):
        self.stop()
        close(self.shared.wakeup)
        free(self.workers)

    cdef int start_worker(self, Worker *worker) except -1:
        cdef epoll_event event
        cdef sigset_t everything, before
        cdef int error
        worker.shared = &self.shared
        worker.sleeping = True
        worker.epoll = worker.wakeup = -1
        pthread_mutex_init(&worker.busy, NULL)
        reset(&worker.replies)
        reset(&worker.returning)
        try:
            worker.epoll = check_result(epoll_create1(EPOLL_CLOEXEC))
            worker.wakeup = check_result(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK))
            event.events = EPOLLIN | EPOLLET
            event.data.ptr = NULL
            check_result(epoll_ctl(worker.epoll, EPOLL_CTL_ADD, worker.wakeup, &event))
            sigfillset(&everything)  # Signals are for the main thread.
            pthread_sigmask(SIG_SETMASK, &everything, &before)
            error = pthread_create(&worker.thread, NULL, work, worker)
            pthread_sigmask(SIG_SETMASK, &before, NULL)
            if error:
                raise OSError(error, strerror(error))
        except OSError:
            close(worker.epoll)
            close(worker.wakeup)
            raise
        return 0

    cdef void stop(self) noexcept:
        """End the workers and wait for them."""
        cdef Worker *worker
        while self.count:
            self.count -= 1
            worker = &self.workers[self.count]
            pthread_mutex_lock(&worker.busy)
            worker.stopping = True
            pthread_mutex_unlock(&worker.busy)
            eventfd_write(worker.wakeup, 1)
            pthread_join(worker.thread, NULL)
            close(worker.epoll)
            close(worker.wakeup)

    cdef int adjust(self, object config) except -1:
        """Choose the number of active workers from the CPU time that they have used, if that is due."""
        cdef double now = clock_seconds(CLOCK_MONOTONIC), worked = 0, cores
        cdef clockid_t clock
        cdef int i
        if now < self.adjusted + ADJUST_SECONDS:
            return 0
        for i in range(self.count):
            if pthread_getcpuclockid(self.workers[i].thread, &clock) == 0:
                worked += clock_seconds(clock)
        cores = max(0, worked - self.worked) / (now - self.adjusted)
        self.adjusted, self.worked = now, worked
        if config.io_threads_always_active:
            self.active = self.count
        elif cores > HIGH_LOAD * self.active:
            self.active = min(self.active + 1, self.count)
        else:
            self.active = min(self.active, 1 + <int>(cores / LOW_LOAD))
        return 0

    cdef bint is_misplaced(self, Channel *channel) noexcept:
        """Whether another worker should serve this channel's socket now."""
        return channel.worker != &self.workers[channel.fd % self.active]

    cdef Channel *get_channel(self, int fd, Channel *ring) noexcept:
        """The channel between a descriptor and its worker, from its ``ring`` or added to it; NULL if out of memory.

        A worker may still have an event for a detached channel. So a channel keeps its worker, and lives until
        ``stop``.
        """
        cdef Channel *channel = ring
        while channel != NULL:
            if not self.is_misplaced(channel):
                return channel
            channel = NULL if channel.sibling == ring else channel.sibling
        channel = <Channel *>calloc(1, sizeof(Channel))
        if channel != NULL:
            reset(&channel.link)
            channel.fd = fd
            channel.worker = &self.workers[fd % self.active]
            channel.sibling = channel
            if ring != NULL:
                channel.sibling, ring.sibling = ring.sibling, channel
        return channel

    cdef bint attach(self, Channel *channel) noexcept:
        """Let the worker serve a socket; False if the kernel refuses."""
        cdef epoll_event event
        cdef bint added
        event.events = EPOLLIN | EPOLLRDHUP | EPOLLET
        event.data.ptr = channel
        pthread_mutex_lock(&channel.worker.busy)
        added = channel.listening = epoll_ctl(channel.worker.epoll, EPOLL_CTL_ADD, channel.fd, &event) == 0
        channel.readable = channel.hung_up = False
        pthread_mutex_unlock(&channel.worker.busy)
        return added

    cdef void detach(self, Channel *channel) noexcept:
        """Take a socket back, wherever its channel is. The buffer may still hold input or output."""
        pthread_mutex_lock(&channel.worker.busy)
        epoll_ctl(channel.worker.epoll, EPOLL_CTL_DEL, channel.fd, NULL)
        channel.listening = False
        pthread_mutex_lock(&self.shared.lock)
        unlink(&channel.link)
        pthread_mutex_unlock(&self.shared.lock)
        pthread_mutex_unlock(&channel.worker.busy)
        send_output(channel)

    cdef void collect(self, int most) noexcept:
        """Fetch up to ``most`` ready channels for ``next_collected``."""
        cdef bint more
        pthread_mutex_lock(&self.shared.lock)
        while most and not is_empty(&self.shared.ready):
            append(&self.collected, pop(&self.shared.ready))
            most -= 1
        more = not is_empty(&self.shared.ready)
        pthread_mutex_unlock(&self.shared.lock)
        if more:
            eventfd_write(self.shared.wakeup, 1)

    cdef Channel *next_collected(self) noexcept:
        return NULL if is_empty(&self.collected) else pop(&self.collected)

    cdef bint give_back(self, Channel *channel, const char *reply, size_t size) noexcept:
        """Return a channel with a reply, which may be empty, at the next ``submit``. False: no memory for the reply."""
        append(&channel.worker.returning, channel)
        return not size or fill(channel, OUTPUT, reply, size)

    cdef void submit(self) noexcept:
        cdef Worker *worker
        cdef bint wake
        cdef int i
        for i in range(self.count):
            worker = &self.workers[i]
            if is_empty(&worker.returning):
                continue
            pthread_mutex_lock(&self.shared.lock)
            move_all(&worker.returning, &worker.replies)
            wake = worker.sleeping
            worker.sleeping = False
            pthread_mutex_unlock(&self.shared.lock)
            if wake:
                eventfd_write(worker.wakeup, 1)
