"""The kernels that the fast path calls directly."""

cdef void locate(double score, double *longitude, double *latitude) noexcept nogil
cdef double distance(double x, double y, double other_x, double other_y) noexcept
cdef bint is_in_box(
    double x, double y, double center_x, double center_y, double half_width, double half_height
) noexcept
cdef int register_of(const char *text, Py_ssize_t size, int *rank) noexcept
cdef bint unite_registers(unsigned char *out, const unsigned char *body, Py_ssize_t size, bint sparse) noexcept
cdef Py_ssize_t popcount(const char *text, Py_ssize_t size) noexcept
