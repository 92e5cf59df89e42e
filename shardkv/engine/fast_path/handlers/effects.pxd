"""Propagation of a request that has several effects."""

from ..core cimport FastPath
from ..requests cimport Request


cdef inline bint is_nested(Request *request) noexcept:
    """Whether another command runs this one, which therefore has no bytes of its own and cannot block."""
    return request.start != NULL and request.start == request.end


cdef inline int propagate_effects(FastPath fast_path, Request *request, list effects) except -1:
    """Send these requests to the AOF and the replicas, instead of the running one."""
    if fast_path.propagation_size:
        fast_path.flush_propagation()
    for words in effects:
        fast_path.propagation.add(<object>fast_path.db, words)
    if not is_nested(request):  # The effects of a nested request go with the other writes of the enclosing command.
        fast_path.propagation.flush()
        fast_path.propagated = True
    return 0
