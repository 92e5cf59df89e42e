"""The base of values that keep their bytes in one block of the pages. The tables of keys let that block move."""

from .pages cimport free_block


cdef class OwnedBlock:
    def __dealloc__(self):
        free_block(NULL, self.block)
