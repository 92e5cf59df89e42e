# A buffer that grows as bytes are appended; part of slot_writer.pyx, key_cutter.pyx and plain_content.pyx.

cdef struct Buffer:
    char *start
    Py_ssize_t size
    Py_ssize_t room


cdef int grow(Buffer *out, Py_ssize_t more) except -1:
    cdef Py_ssize_t room = out.room + out.size + more + 1024
    cdef char *start = <char *>PyMem_Realloc(out.start, room)
    if start == NULL:
        raise MemoryError
    out.start = start
    out.room = room
    return 0


cdef inline int reserve(Buffer *out, Py_ssize_t more) except -1:
    """Reserve space in the buffer."""
    if out.room - out.size < more:
        grow(out, more)
    return 0


cdef inline int put_byte(Buffer *out, int byte) except -1:
    reserve(out, 1)
    out.start[out.size] = <char>byte
    out.size += 1
    return 0


cdef inline int put(Buffer *out, const void *text, Py_ssize_t size) except -1:
    reserve(out, size)
    memcpy(out.start + out.size, text, size)
    out.size += size
    return 0
