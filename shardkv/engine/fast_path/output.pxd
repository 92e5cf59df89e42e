"""The fast path's output buffers: replies, and writes for the AOF and the replicas."""

from cpython.object cimport PyObject
from libc.string cimport memcpy

from .replication cimport FastPathReplication
from .requests cimport Word, write_digits


cdef enum:  #: The results of a handler.
    FALLBACK = 0  #: The handler has changed nothing, and leaves the request to the Python command.
    DONE = 1


cdef class Output:
    """The output of one round."""

    # ---- replies
    cdef char *out
    cdef size_t size, capacity
    cdef bint resp3  #: The client uses RESP3.
    # ---- writes
    cdef PyObject *db  #: The client's selected database.
    cdef char *propagation_buffer  #: Requests to be propagated.
    cdef size_t propagation_size, propagation_capacity
    cdef PyObject *propagation_db
    cdef bint propagated
    cdef bint called_python  #: Python code has run, or something else may have given a timer work.
    cdef list sinks
    cdef FastPathReplication propagation

    cdef int begin_replies(self) noexcept
    cdef int grow_out(self, size_t more) except -1
    cdef int propagate(self, const char *text, size_t size) except -1
    cdef int propagate_words(self, Word *words, int count) except -1
    cdef int reserve_propagation(self, size_t more) except -1
    cdef int flush_propagation(self) except -1


cdef inline char *reserve_output(Output output, size_t more) except NULL:
    if output.size + more > output.capacity:
        output.grow_out(more)
    return output.out + output.size


cdef inline int add_reply(Output output, const char *text, size_t size) except -1:
    """Append raw bytes."""
    memcpy(reserve_output(output, size), text, size)
    output.size += size
    return DONE


cdef inline int add_reply_number(Output output, char sign, long long number) except -1:
    """Append an integer reply (``:``), or the header of an array or a bulk string (``*``, ``$``)."""
    cdef char *start = reserve_output(output, 32)
    cdef char *at = start
    at[0] = sign
    at += 1
    if number < 0:
        at[0] = c"-"
        at = write_digits(at + 1, -<unsigned long long>number)
    else:
        at = write_digits(at, <unsigned long long>number)
    at[0] = c"\r"
    at[1] = c"\n"
    output.size += at + 2 - start
    return DONE


cdef inline int add_reply_integer(Output output, long long number) except -1:
    return add_reply_number(output, c":", number)


cdef inline int add_reply_bulk(Output output, const char *text, size_t size) except -1:
    """Append a bulk string."""
    cdef char *start = reserve_output(output, size + 32)
    cdef char *at = start
    at[0] = c"$"
    at = write_digits(at + 1, size)
    at[0] = c"\r"
    at[1] = c"\n"
    memcpy(at + 2, text, size)
    at += size + 2
    at[0] = c"\r"
    at[1] = c"\n"
    output.size += at + 2 - start
    return DONE


cdef inline int add_reply_nil(Output output) except -1:
    return add_reply(output, b"_\r\n", 3) if output.resp3 else add_reply(output, b"$-1\r\n", 5)


