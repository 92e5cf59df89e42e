# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""Paths for commands without keys that report the state of the server or the connection."""

from ...config.quoting import to_bytes
from .core cimport Lane
from .output cimport LEFT, digits, say, say_bulk, say_integer
from .requests cimport Request, Word, integer


cdef int time(Lane lane, Request *request) except -1:
    cdef char[24] text
    cdef unsigned long long now = lane.engine.world.microseconds()
    say(lane, b"*2\r\n", 4)
    say_bulk(lane, text, digits(text, now // 1000000) - text)
    return say_bulk(lane, text, digits(text, now % 1000000) - text)


cdef int dbsize(Lane lane, Request *request) except -1:
    return LEFT if lane.routing else say_integer(lane, (<object>lane.db).shown)


cdef int client_id(Lane lane, Request *request) except -1:
    return say_integer(lane, (<object>lane.session).id)


cdef int command_count(Lane lane, Request *request) except -1:
    return say_integer(lane, len(lane.engine.commands.names.table.top))


cdef int config_get(Lane lane, Request *request) except -1:
    """One option, by its name in lower case."""
    cdef Word *name = &request.word[2]
    config = lane.engine.config
    option = config.names.get(name.text[: name.size].decode("latin-1"))
    if request.count != 3 or option is None or option.file_only:
        return LEFT
    cdef bytes value = to_bytes(config.shown(option))
    say(lane, b"%1\r\n" if lane.resp3 else b"*2\r\n", 4)
    say_bulk(lane, name.text, name.size)
    return say_bulk(lane, value, len(value))


cdef int wait(Lane lane, Request *request) except -1:
    """WAIT that does not block, since enough replicas have acknowledged the client's writes."""
    cdef long long wanted, timeout, reached
    if not integer(&request.word[1], &wanted) or not integer(&request.word[2], &timeout) or timeout < 0:
        return LEFT
    replication = lane.engine.replication
    if lane.routing or lane.logged or replication.following:  # ``logged``: the session's offset is not final yet
        return LEFT
    reached = replication.acks.reached(<object>lane.session)
    return reached >= wanted and say_integer(lane, reached)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("time", time)
    lane.add_path("dbsize", dbsize)
    lane.add_path("client|id", client_id)
    lane.add_path("command|count", command_count)
    lane.add_path("config|get", config_get)
    lane.add_path("wait", wait)
