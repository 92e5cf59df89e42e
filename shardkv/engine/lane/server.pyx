"""Paths for commands without keys that report the state of the server or the connection."""

from cpython.object cimport PyObject

from ...state.call import Call
from ...state.clients.client_info import flags_of
from ...state.session import SESSION_BYTES, Session
from .borrowed cimport Py_True, field_get, field_offset, field_set
from .core cimport Lane
from .output cimport FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_number, digits
from .requests cimport Request, Word, integer

cdef Py_ssize_t DB = field_offset(Session, b"db"), CALL_DB = field_offset(Call, b"db")
cdef Py_ssize_t IN_SCRIPT = field_offset(Call, b"in_script")


cdef inline bytes encoded(str text):
    return text.encode("utf-8", "surrogateescape")


cdef int time(Lane lane, Request *request) except -1:
    cdef char[24] text
    cdef unsigned long long now = lane.engine.world.microseconds()
    add_reply(lane, b"*2\r\n", 4)
    add_reply_bulk(lane, text, digits(text, now // 1000000) - text)
    return add_reply_bulk(lane, text, digits(text, now % 1000000) - text)


cdef int dbsize(Lane lane, Request *request) except -1:
    return FALLBACK if lane.routing else add_reply_integer(lane, (<object>lane.db).shown)


cdef int select(Lane lane, Request *request) except -1:
    """Of a database that has been used before."""
    cdef long long index
    cdef list databases = <list>lane.databases
    if not integer(&request.word[1], &index) or not 0 <= index < len(databases) or databases[index] is None:
        return FALLBACK
    if field_get(<PyObject *>lane.context, IN_SCRIPT) == Py_True:
        return FALLBACK
    if index and (lane.clustered or lane.whole) and not lane.applying_stream:
        return FALLBACK
    field_set(lane.session, DB, databases[index])
    field_set(<PyObject *>lane.context, CALL_DB, databases[index])
    lane.stale = True
    return add_reply(lane, b"+OK\r\n", 5)


cdef int client_id(Lane lane, Request *request) except -1:
    return add_reply_integer(lane, (<object>lane.session).id)


cdef int client_info(Lane lane, Request *request) except -1:
    """``client_line`` for the usual connection: no output is pending, and it has no subscriptions or tracking."""
    session = <object>lane.session
    if session.out or session.unsent or session.channels or session.patterns or session.shard_channels:
        return FALLBACK
    if session.tracking is not None or session.user is None:
        return FALLBACK
    cdef long long now = lane.context.now, pending = session.query_pending
    cdef long long arguments = request.word[0].size + request.word[1].size
    cdef bytes line = (
        b"id=%d addr=%b laddr=%b fd=%d name=%b age=%d idle=0 flags=%b db=%d sub=0 psub=0 ssub=0 multi=-1 watch=%d "
        b"qbuf=%d qbuf-free=0 argv-mem=%d multi-mem=0 rbs=0 rbp=%d obl=0 oll=0 omem=0 tot-mem=%d events=r "
        b"cmd=client|info user=%b redir=-1 resp=%d lib-name=%b lib-ver=%b\n"
    ) % (
        session.id, encoded(session.address), encoded(session.local_address), session.fd, session.name,
        (now - session.created) // 1000, encoded(flags_of(session)), session.db.index, len(session.watching),
        pending + (request.end - request.start), arguments, session.unsent_peak,
        pending + arguments + SESSION_BYTES + session.waiting_bytes + session.names_bytes,
        session.user.name, 2 + lane.resp3, session.library_name, session.library_version,
    )
    if not lane.resp3:
        return add_reply_bulk(lane, line, len(line))
    add_reply_number(lane, c"=", len(line) + 4)
    add_reply(lane, b"txt:", 4)
    add_reply(lane, line, len(line))
    return add_reply(lane, b"\r\n", 2)


cdef int command_count(Lane lane, Request *request) except -1:
    return add_reply_integer(lane, len(lane.engine.commands.names.table.top))


cdef int config_get(Lane lane, Request *request) except -1:
    """One option, by its name in lower case."""
    cdef Word *name = &request.word[2]
    config = lane.engine.config
    option = config.names.get(name.text[: name.size].decode("latin-1"))
    if request.count != 3 or option is None or option.file_only or option.name == "cluster-enabled":
        return FALLBACK
    cdef bytes value = encoded(config.shown(option))
    add_reply(lane, b"%1\r\n" if lane.resp3 else b"*2\r\n", 4)
    add_reply_bulk(lane, name.text, name.size)
    return add_reply_bulk(lane, value, len(value))


cdef int wait(Lane lane, Request *request) except -1:
    """WAIT that does not block, since enough replicas have acknowledged the client's writes."""
    cdef long long wanted, timeout, reached
    if not integer(&request.word[1], &wanted) or not integer(&request.word[2], &timeout) or timeout < 0:
        return FALLBACK
    replication = lane.engine.replication
    if lane.routing or lane.propagated or replication.is_replica:  # ``propagated``: the session's offset is not final yet
        return FALLBACK
    reached = replication.acks.reached(<object>lane.session)
    return reached >= wanted and add_reply_integer(lane, reached)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("time", time)
    lane.add_path("dbsize", dbsize)
    lane.add_path("select", select)
    lane.entry_of_command(lane.engine.commands.names.table["select"]).nests = True
    lane.add_path("client|id", client_id)
    lane.add_path("client|info", client_info)
    lane.add_path("command|count", command_count)
    lane.add_path("config|get", config_get)
    lane.add_path("wait", wait)
