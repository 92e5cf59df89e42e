"""Handlers are not timed one by one. One that may work on many elements times itself, for the slow log."""

from ..core cimport CommandEntry, FastPath
from ..output cimport DONE
from ..requests cimport Request


cdef enum:
    UNTIMED_MOST = 4096  #: A call with up to this many elements is too short for the slow log.


cdef inline double begin_call(FastPath fast_path, long long elements) except -2:
    """Return the argument for ``end_call``: the time if the call may be long, or else -1."""
    return fast_path.read_clock() if elements > UNTIMED_MOST else -1


cdef inline int end_call(FastPath fast_path, Request *request, double started) except -1:
    """Report a call that was slow, and return DONE."""
    if started < 0 or fast_path.replaying:
        return DONE
    cdef double seconds = fast_path.read_clock() - started
    fast_path.stale |= seconds >= 0.001  # The engine's time, which counts milliseconds, then catches up.
    if seconds >= fast_path.slow and not fast_path.times_each_call:
        command = (<CommandEntry>request.cmd).command
        fast_path.observer.record_slow_command(<object>fast_path.session, command, fast_path.words_of(request), seconds)
    return DONE
