"""The Linux calls that the compiled rounds and the I/O threads use."""

from libc.stdint cimport uint64_t
from posix.time cimport clock_gettime, timespec
from posix.types cimport clockid_t


cdef extern from "<sys/epoll.h>" nogil:
    ctypedef union epoll_data_t:
        int fd
        void *ptr
    struct epoll_event:
        unsigned int events
        epoll_data_t data
    int epoll_create1(int flags)
    int epoll_wait(int epfd, epoll_event *events, int most, int timeout)
    int epoll_ctl(int epfd, int operation, int fd, epoll_event *event)
    const unsigned int EPOLLIN, EPOLLRDHUP, EPOLLET
    const int EPOLL_CLOEXEC, EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD

cdef extern from "<sys/eventfd.h>" nogil:
    int eventfd(unsigned int value, int flags)
    int eventfd_write(int fd, uint64_t value)
    const int EFD_CLOEXEC, EFD_NONBLOCK

cdef extern from "<sys/socket.h>" nogil:
    ssize_t recv(int fd, void *buffer, size_t size, int flags)
    ssize_t send(int fd, const void *buffer, size_t size, int flags)
    int shutdown(int fd, int how)
    const int MSG_DONTWAIT, MSG_NOSIGNAL, SHUT_RDWR

cdef extern from "<sys/ioctl.h>" nogil:
    int ioctl(int fd, unsigned long request, int *result)
    const unsigned long FIONREAD

cdef extern from "<signal.h>" nogil:
    ctypedef struct sigset_t:
        pass
    int sigfillset(sigset_t *signals)
    int pthread_sigmask(int how, const sigset_t *signals, sigset_t *before)
    const int SIG_SETMASK

cdef extern from "<pthread.h>" nogil:
    ctypedef struct pthread_t:
        pass
    ctypedef struct pthread_mutex_t:
        pass
    int pthread_create(pthread_t *thread, void *attributes, void *(*run)(void *) noexcept nogil, void *argument)
    int pthread_join(pthread_t thread, void **result)
    int pthread_getcpuclockid(pthread_t thread, clockid_t *clock)
    int pthread_setname_np(pthread_t thread, const char *name)
    int pthread_mutex_init(pthread_mutex_t *mutex, void *attributes)
    int pthread_mutex_lock(pthread_mutex_t *mutex)
    int pthread_mutex_unlock(pthread_mutex_t *mutex)


cdef inline double clock_seconds(clockid_t clock) noexcept nogil:
    cdef timespec time
    return 0 if clock_gettime(clock, &time) else time.tv_sec + time.tv_nsec * 1e-9


cdef inline long long clock_ms(clockid_t clock) noexcept nogil:
    cdef timespec time
    return 0 if clock_gettime(clock, &time) else time.tv_sec * 1000LL + time.tv_nsec // 1000000
