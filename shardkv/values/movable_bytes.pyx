"""What a node of a stream needs of ``bytearray``, in a block that compaction can move.

A buffer that is taken from it, as by ``bytes()``, must be released before it changes and before the request ends.
"""

cimport cython
from cpython.buffer cimport PyBUF_SIMPLE, PyBuffer_FillInfo, PyBuffer_Release, PyObject_GetBuffer
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcpy, memmove

from .owned_block cimport OwnedBlock
from .pages cimport move_block, resize_block, room_of


@cython.final
cdef class MovableBytes(OwnedBlock):
    def __cinit__(self, data=None):
        self.reserve(1)
        if data is not None:
            append(self, data)

    cdef char *reserve(self, Py_ssize_t more) except NULL:
        """Make room behind the bytes, and return where it begins. The caller adds to ``size`` what it writes there."""
        cdef char *block = self.block
        if block == NULL or self.size + more > room_of(block):
            block = <char *>resize_block(NULL, block, self.size + more)
            if block == NULL:
                raise MemoryError
            self.block = block
        return block + self.size

    cdef void cut(self, Py_ssize_t begin, Py_ssize_t end) noexcept:
        """Delete these bytes."""
        memmove(self.block + begin, self.block + end, self.size - end)
        self.size -= end - begin
        if 4 * self.size < 3 * room_of(self.block):
            shrink(self)

    def compact(self):
        """Let the block move."""
        self.block = <char *>move_block(self.block)

    def shrink(self):
        """Release spare room."""
        shrink(self)

    def __len__(self):
        return self.size

    def __iadd__(self, data):
        append(self, data)
        return self

    def __getitem__(self, slice span not None):
        start, stop, _ = span.indices(self.size)
        return PyBytes_FromStringAndSize(self.block + <Py_ssize_t>start, max(0, stop - start))

    def __getbuffer__(self, Py_buffer *view, int flags):
        PyBuffer_FillInfo(view, self, self.block, self.size, True, flags)


cdef int append(MovableBytes held, object data) except -1:
    cdef Py_buffer view
    PyObject_GetBuffer(data, &view, PyBUF_SIMPLE)
    try:
        memcpy(held.reserve(view.len), view.buf, view.len)
        held.size += view.len
    finally:
        PyBuffer_Release(&view)
    return 0


cdef void shrink(MovableBytes held) noexcept:
    cdef char *block = <char *>resize_block(NULL, held.block, max(1, held.size))
    if block != NULL:
        held.block = block
