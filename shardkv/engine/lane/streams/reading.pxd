"""What XREAD and XREADGROUP share."""

from ..core cimport Lane
from ..output cimport say, say_bulk
from ..requests cimport Request, Word


cdef struct Reading:
    long long most  #: entries, -1: any number
    bint waits
    bint noack
    Word *group
    Word *consumer
    Word *key
    Word *id


cdef inline int say_nothing(Lane lane) except -1:
    return say(lane, b"_\r\n", 3) if lane.resp3 else say(lane, b"*-1\r\n", 5)


cdef inline int say_stream(Lane lane, Word *key) except -1:
    """Write the header of a reply with one stream."""
    if lane.resp3:
        say(lane, b"%1\r\n", 4)
    else:
        say(lane, b"*1\r\n*2\r\n", 8)
    return say_bulk(lane, key.text, key.size)


cdef bint parse_reading(Request *request, Reading *reading) noexcept
