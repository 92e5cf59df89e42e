"""What the lane uses of the kernels."""

cpdef object find(object node, tuple location)
cpdef object replace_in_page(object node, tuple location, bytes value)
cdef object append_in_page(object node, tuple location, bytes value, Py_ssize_t *length)
