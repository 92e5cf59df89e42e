"""What ``paging`` and the fast path use of the kernels."""

from libc.stdint cimport uint32_t

ctypedef const char *Text

cdef struct Record:
    uint32_t code
    uint32_t position

cdef enum:  # fields of a Tree
    KIND, PARTS, COUNTS, LENGTH, SIZE, NAMES

cdef enum:  # fields of a Member
    NAME, VALUE

cdef object index_of(bytes bucket, int shift)
cdef Text after_string(Text start) noexcept
cdef Text member_end(Text at) noexcept
cdef object reach(object node, tuple location, Text *at, list trail)
cdef object rebuilt(bytes page, Text start, Text end, bytes new, list trail, Py_ssize_t grown_from)
cpdef object find(object node, tuple location)
cpdef object replace_in_page(object node, tuple location, bytes value)
cdef object append_in_page(object node, tuple location, bytes value, Py_ssize_t *length)
