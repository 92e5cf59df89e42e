"""What the fast path uses of a document's storage."""

from ...values.owned_block cimport OwnedBlock


cdef class Storage(OwnedBlock):
    cdef object large  #: the root, if it is not in the block
    cdef readonly Py_ssize_t size

    cdef object load(self)
    cdef int store(self, object root) except -1
