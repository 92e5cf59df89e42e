"""A thread without the GIL that sends busy hints (``cluster/slow_requests.py``).

It wakes at a fixed interval. If the main thread has not checked in since the last time, but has used the CPU, it is
computing. A main thread that waits for its disk uses no CPU, and a frozen process stops both threads.
"""

cimport cython
from libc.string cimport memcpy, memset
from posix.time cimport nanosleep, timespec
from posix.types cimport clockid_t
from posix.unistd cimport close

from .system cimport (
    MSG_DONTWAIT, MSG_NOSIGNAL, clock_seconds, pthread_getcpuclockid, pthread_mutex_init, pthread_mutex_lock,
    pthread_mutex_t, pthread_mutex_unlock, pthread_t, send,
)

import errno
import os
import threading

from shardkv.cluster import busy

cdef extern from "<pthread.h>" nogil:
    pthread_t pthread_self()

cdef extern from "<sys/socket.h>" nogil:
    struct sockaddr:
        pass
    struct sockaddr_storage:
        int ss_family
    int socket(int family, int kind, int protocol)
    int bind(int fd, const sockaddr *address, unsigned int size)
    int connect(int fd, const sockaddr *address, unsigned int size)
    const int SOCK_STREAM, SOCK_NONBLOCK, SOCK_CLOEXEC

cdef extern from "<netdb.h>" nogil:
    struct addrinfo:
        int ai_flags
        unsigned int ai_addrlen
        sockaddr *ai_addr
    int getaddrinfo(const char *host, const char *port, const addrinfo *hints, addrinfo **found)
    void freeaddrinfo(addrinfo *found)
    const int AI_NUMERICHOST, AI_NUMERICSERV

cdef enum:
    MOST_PEERS = 256
    HINT_ROOM = 64
    STEPS = 16  #: How often in one interval the thread tries to send on connections that are not established yet.

#: The main thread counts as computing if it has had at least this share of a core.
cdef double LEAST_SHARE = 0.05
cdef size_t VALUE_SIZE = busy.VALUE_SIZE, HINT_SIZE = busy.HINT_SIZE


cdef struct Address:
    sockaddr_storage storage
    unsigned int size  #: 0 if there is no address.


cdef struct Settings:
    char[HINT_ROOM] head  #: What precedes the value in a hint.
    Address source
    Address[MOST_PEERS] peers
    int peer_count
    double interval
    long most  #: The number of hints after which the thread is silent until the main thread checks in.


cdef Address parse_address(str ip, int port) except *:
    cdef Address address
    cdef addrinfo hints
    cdef addrinfo *found
    cdef bytes host = ip.encode("ascii", "replace"), service = b"%d" % port
    memset(&address, 0, sizeof(address))
    memset(&hints, 0, sizeof(hints))
    hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV
    if ip and getaddrinfo(host, service, &hints, &found) == 0:
        address.size = found.ai_addrlen
        memcpy(&address.storage, found.ai_addr, address.size)
        freeaddrinfo(found)
    return address


cdef int start_connecting(Address *source, Address *peer) noexcept nogil:
    """Return a descriptor, or -1. If connecting fails, so does sending."""
    cdef int fd = socket(peer.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)
    if fd >= 0:
        if source.size:
            bind(fd, <sockaddr *>&source.storage, source.size)
        connect(fd, <sockaddr *>&peer.storage, peer.size)
    return fd


cdef void sleep_for(double seconds) noexcept nogil:
    cdef timespec left
    left.tv_sec, left.tv_nsec = <long>seconds, <long>((seconds - <long>seconds) * 1e9)
    while nanosleep(&left, &left):  # A signal has interrupted the sleep.
        pass


@cython.final
cdef class HintThread:
    """The thread that sends busy hints. Create it in the main thread. Raises OSError if the thread cannot start."""

    cdef clockid_t main_clock
    cdef pthread_mutex_t lock  #: This lock guards the fields below.
    cdef Settings settings
    cdef bytes kept_values
    cdef const char *values
    cdef size_t count, sent  #: The number of values, and how many of them have been sent.
    cdef long missed  #: How often the thread has woken since the main thread last checked in.

    def __init__(self):
        pthread_mutex_init(&self.lock, NULL)
        pthread_getcpuclockid(pthread_self(), &self.main_clock)
        self.settings.interval = 0.1
        try:
            threading.Thread(target=self.run, name="busy hints", daemon=True).start()
        except RuntimeError:
            raise OSError(errno.EAGAIN, os.strerror(errno.EAGAIN)) from None

    def configure(self, bytes head not None, list peers not None, str source, double interval, long most):
        """Set the bus addresses that get hints, the most important first, and the address to connect from."""
        cdef Settings settings
        if len(head) + VALUE_SIZE != HINT_SIZE or HINT_SIZE > HINT_ROOM:
            raise ValueError("the head of a hint has the wrong size")
        memcpy(settings.head, <char *>head, len(head))
        settings.source, settings.interval, settings.most = parse_address(source, 0), interval, most
        settings.peer_count = min(len(peers), MOST_PEERS)
        for index in range(settings.peer_count):
            settings.peers[index] = parse_address(peers[index][0], peers[index][1])
        pthread_mutex_lock(&self.lock)
        self.settings = settings
        pthread_mutex_unlock(&self.lock)

    def set_values(self, bytes values not None):
        """Replace the values that the next hints reveal."""
        pthread_mutex_lock(&self.lock)
        self.kept_values, self.values = values, values
        self.count, self.sent = len(values) // VALUE_SIZE, 0
        pthread_mutex_unlock(&self.lock)

    def check_in(self):
        """Say that the main thread is not inside a request. Returns how many of the values have been sent."""
        pthread_mutex_lock(&self.lock)
        cdef size_t sent = self.sent
        self.missed = 0
        pthread_mutex_unlock(&self.lock)
        return sent

    def run(self):
        """Run the thread's loop until the process ends."""
        cdef double before, used = 0
        with nogil:
            while True:
                before, used = used, clock_seconds(self.main_clock)
                self.pass_interval(used - before)

    cdef void pass_interval(self, double computed) noexcept nogil:
        """Send a hint if one is due, and return after one interval. ``computed`` is the main thread's CPU time in the
        last one."""
        cdef Settings settings
        pthread_mutex_lock(&self.lock)
        cdef double interval = self.settings.interval
        cdef bint is_due = 0 < self.missed <= self.settings.most and computed >= interval * LEAST_SHARE
        is_due = is_due and self.sent < self.count
        self.missed += 1
        if is_due:
            settings = self.settings
            memcpy(settings.head + HINT_SIZE - VALUE_SIZE, self.values + self.sent * VALUE_SIZE, VALUE_SIZE)
            self.sent += 1
        pthread_mutex_unlock(&self.lock)
        if is_due:
            send_hint(&settings)
        else:
            sleep_for(interval)


cdef void send_hint(Settings *settings) noexcept nogil:
    """Send ``settings.head``, which has its value now, to all peers that can be reached within one interval."""
    cdef int[MOST_PEERS] fds
    cdef int index, step
    for index in range(settings.peer_count):
        fds[index] = start_connecting(&settings.source, &settings.peers[index])
    for step in range(STEPS):
        sleep_for(settings.interval / <double>STEPS)
        for index in range(settings.peer_count):
            if fds[index] < 0:
                continue
            if send(fds[index], settings.head, HINT_SIZE, MSG_DONTWAIT | MSG_NOSIGNAL) > 0 or step == STEPS - 1:
                close(fds[index])
                fds[index] = -1
