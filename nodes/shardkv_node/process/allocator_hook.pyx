"""Ends the process when Python cannot get a small block of memory. ``out_of_memory.py`` says why."""

from libc.string cimport memcpy

cdef extern from *:
    """
    #include <fcntl.h>
    #include <signal.h>
    #include <unistd.h>

    /* After a larger block was refused, there may be enough memory to raise and handle MemoryError. */
    enum { SMALL_MAX = 1 << 20, TEXT_MAX = 4096 };

    static PyMemAllocatorEx wrapped;
    static pid_t node;
    static char log_path[TEXT_MAX], log_line[TEXT_MAX];

    static void exit_on_alarm(int number) { (void)number; _exit(1); }

    static void *checked(void *block, size_t size) {
        if (block || size > SMALL_MAX || getpid() != node) return block;  /* a child only fails its own work */
        signal(SIGALRM, exit_on_alarm);
        alarm(1);  /* The log may be blocked. */
        int log = log_path[0] ? open(log_path, O_WRONLY | O_APPEND | O_CREAT, 0644) : STDOUT_FILENO;
        (void)!write(log, log_line, strlen(log_line));
        _exit(1);
    }
    static void *checked_malloc(void *context, size_t size) { return checked(wrapped.malloc(context, size), size); }
    static void *checked_calloc(void *context, size_t count, size_t size) {
        return checked(wrapped.calloc(context, count, size), count * size);
    }
    static void *checked_realloc(void *context, void *block, size_t size) {
        return checked(wrapped.realloc(context, block, size), size);
    }

    /* The allocator of objects turns to the raw one when it gets no memory itself, so this covers both. */
    static void wrap_allocator(void) {
        if (!node) {
            PyMem_GetAllocator(PYMEM_DOMAIN_RAW, &wrapped);
            PyMemAllocatorEx hook = {wrapped.ctx, checked_malloc, checked_calloc, checked_realloc, wrapped.free};
            PyMem_SetAllocator(PYMEM_DOMAIN_RAW, &hook);
        }
        node = getpid();
    }
    """
    enum: TEXT_MAX
    char *log_path
    char *log_line
    void wrap_allocator() noexcept


cdef void copy_text(char *target, bytes text) noexcept:
    cdef Py_ssize_t size = min(len(text), <Py_ssize_t>TEXT_MAX - 1)
    memcpy(target, <char *>text, size)
    target[size] = 0


def exit_when_refused(bytes path not None, bytes line not None):
    copy_text(log_path, path)
    copy_text(log_line, line)
    wrap_allocator()
