# Compiled versions of buffers.py; part of kernels.pyx.

cdef extern from *:
    """
    #include <sys/mman.h>
    #include <unistd.h>

    /* Linux replaces the discarded pages of a private mapping by zeroes, on demand. */
    static void zero_lazily(char *start, size_t size) {
    #ifdef __linux__
        size_t page = (size_t)sysconf(_SC_PAGESIZE), head = -(uintptr_t)start % page, tail = (size - head) % page;
        if (size >= 1 << 20 && madvise(start + head, size - head - tail, MADV_DONTNEED) == 0) {
            memset(start, 0, head);
            memset(start + size - tail, 0, tail);
            return;
        }
    #endif
        memset(start, 0, size);
    }
    """
    void zero_lazily(char *start, size_t size) noexcept


def zeroed_bytes(Py_ssize_t count):
    made = PyByteArray_FromStringAndSize(NULL, count)
    zero_lazily(PyByteArray_AS_STRING(made), count)
    return made


def zeroed_counters(Py_ssize_t count, str typecode="I"):
    cdef array made = clone(array(typecode), count, False)
    if count:
        zero_lazily(made.data.as_chars, count * made.itemsize)
    return made
