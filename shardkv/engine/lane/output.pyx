"""The lane's output buffers: replies, and writes for the AOF and the replicas."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc

from .borrowed cimport PyList_GET_SIZE

cdef enum:
    FIRST = 64 * 1024  #: bytes
    ROOMY = 4 * 1024 * 1024  #: a larger reply buffer is shrunk at the next round


cdef char *enlarged(char *held, size_t *capacity, size_t least) except NULL:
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
        self.capacity = self.log_capacity = FIRST
        self.out = <char *>PyMem_Malloc(FIRST)
        self.log = <char *>PyMem_Malloc(FIRST)
        if self.out == NULL or self.log == NULL:
            raise MemoryError

    def __dealloc__(self):
        PyMem_Free(self.out)
        PyMem_Free(self.log)

    # ---- replies

    cdef int begin_replies(self) noexcept:
        """Start a new round."""
        cdef char *made
        self.size = 0
        if self.capacity > ROOMY:  # after a very large reply
            made = <char *>PyMem_Realloc(self.out, FIRST)
            if made != NULL:
                self.out, self.capacity = made, FIRST
        return 0

    cdef int grow_out(self, size_t more) except -1:
        """Make room for ``more`` bytes."""
        self.out = enlarged(self.out, &self.capacity, self.size + more)
        return 0

    # ---- writes

    cdef int propagate(self, const char *text, size_t size) except -1:
        """Propagate an encoded request to the AOF and the replicas."""
        if PyList_GET_SIZE(<PyObject *>self.sinks):
            self.log_room(size)
            memcpy(self.log + self.log_size, text, size)
            self.log_size += size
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
        self.log_room(size)
        at = self.log + self.log_size
        at[0] = c"*"
        at = digits(at + 1, count)
        for i in range(count):
            memcpy(at, b"\r\n$", 3)
            at = digits(at + 3, words[i].size)
            memcpy(at, b"\r\n", 2)
            memcpy(at + 2, words[i].text, words[i].size)
            at += 2 + words[i].size
        memcpy(at, b"\r\n", 2)
        self.log_size = at + 2 - self.log
        return 0

    cdef int log_room(self, size_t more) except -1:
        """Make room for the next propagated request of the selected database."""
        self.logged = True
        if self.log_db != self.db and self.log_size:
            self.flush_log()
        self.log_db = self.db
        if self.log_size + more > self.log_capacity:
            self.log = enlarged(self.log, &self.log_capacity, self.log_size + more)
        return 0

    cdef int flush_log(self) except -1:
        """Send what is to be propagated."""
        data = PyBytes_FromStringAndSize(self.log, self.log_size)
        self.log_size = 0
        self.busy = True
        self.propagation.send_encoded(<object>self.log_db, data)
        return 0
