"""The base of values that keep their bytes in one block of the pages."""


cdef class OwnedBlock:
    cdef char *block  #: or NULL. Compaction moves it, so no pointer into it may outlive a request.
