"""The fast path's output buffers: replies, and writes for the AOF and the replicas."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc

from .borrowed cimport PyList_GET_SIZE

cdef enum:
    INITIAL_CAPACITY = 64 * 1024  #: The initial size of each buffer, in bytes.
    KEPT_CAPACITY = 4 * 1024 * 1024  #: A larger reply buffer is shrunk at the next round.


cdef char *grow_buffer(char *held, size_t *capacity, size_t least) except NULL:
    """Grow a buffer to at least ``least`` bytes."""
    cdef size_t size = capacity[0]
    cdef char *made
    while size < least:
        size *= 2
    made = <char *>PyMem_Realloc(held, size)
    if made == NULL:
        raise MemoryError
    capacity[0] = size
    return made


cdef class Output:
    """See ``output.pxd``."""

    def __cinit__(self):
        self.capacity = self.propagation_capacity = INITIAL_CAPACITY
        self.out = <char *>PyMem_Malloc(INITIAL_CAPACITY)
        self.propagation_buffer = <char *>PyMem_Malloc(INITIAL_CAPACITY)
        if self.out == NULL or self.propagation_buffer == NULL:
            raise MemoryError

    def __dealloc__(self):
        PyMem_Free(self.out)
        PyMem_Free(self.propagation_buffer)

    # ---- replies

    cdef int begin_replies(self) noexcept:
        """Start a new round."""
        cdef char *made
        self.size = 0
        if self.capacity > KEPT_CAPACITY:  # A very large reply has enlarged the buffer.
            made = <char *>PyMem_Realloc(self.out, INITIAL_CAPACITY)
            if made != NULL:
                self.out, self.capacity = made, INITIAL_CAPACITY
        return 0

    cdef int grow_out(self, size_t more) except -1:
        """Make room for ``more`` bytes."""
        self.out = grow_buffer(self.out, &self.capacity, self.size + more)
        return 0

    # ---- writes

    cdef int propagate(self, const char *text, size_t size) except -1:
        """Propagate an encoded request to the AOF and the replicas."""
        if PyList_GET_SIZE(<PyObject *>self.sinks):
            self.reserve_propagation(size)
            memcpy(self.propagation_buffer + self.propagation_size, text, size)
            self.propagation_size += size
        return 0

    cdef int propagate_words(self, Word *words, int count) except -1:
        """Propagate a request given as words."""
        cdef char *at
        cdef size_t size = 32
        cdef int i
        if not PyList_GET_SIZE(<PyObject *>self.sinks):
            return 0
        for i in range(count):
            size += words[i].size + 32
        self.reserve_propagation(size)
        at = self.propagation_buffer + self.propagation_size
        at[0] = c"*"
        at = write_digits(at + 1, count)
        for i in range(count):
            memcpy(at, b"\r\n$", 3)
            at = write_digits(at + 3, words[i].size)
            memcpy(at, b"\r\n", 2)
            memcpy(at + 2, words[i].text, words[i].size)
            at += 2 + words[i].size
        memcpy(at, b"\r\n", 2)
        self.propagation_size = at + 2 - self.propagation_buffer
        return 0

    cdef int reserve_propagation(self, size_t more) except -1:
        """Make room for the next propagated request of the selected database."""
        self.propagated = True
        if self.propagation_db != self.db and self.propagation_size:
            self.flush_propagation()
        self.propagation_db = self.db
        if self.propagation_size + more > self.propagation_capacity:
            self.propagation_buffer = grow_buffer(
                self.propagation_buffer, &self.propagation_capacity, self.propagation_size + more
            )
        return 0

    cdef int flush_propagation(self) except -1:
        """Pass the buffered writes to the AOF and the replicas."""
        data = PyBytes_FromStringAndSize(self.propagation_buffer, self.propagation_size)
        self.propagation_size = 0
        self.propagation.send_encoded(<object>self.propagation_db, data)
        return 0
