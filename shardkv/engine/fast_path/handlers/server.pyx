"""Handlers for commands without keys that report the state of the server or the connection."""

from cpython.object cimport PyObject
from libc.string cimport strlen

from ....keyspace.database import Database
from ....resp.sizes import request_size
from ....state.call import Call
from ....state.clients.client_info import client_line, flags_of
from ....state.session import FEW_NAMES_BYTES, SESSION_BYTES, Session
from ....values.fields cimport (
    BoolField, BytesField, DictField, IntField, ListField, ObjectField, OptionalListField, StrField, bool_field,
    borrow_optional_list, bytes_field, dict_field, field_add, field_bool, field_bytes, field_dict_size, field_get,
    field_int, field_list, field_set, field_str, int_field, list_field, object_field, optional_list_field, str_field,
)
from ..borrowed cimport Py_None
from ..core cimport CommandEntry, FastPath
from ..output cimport FALLBACK, add_reply, add_reply_bulk, add_reply_integer
from ..requests cimport Request, Word, parse_integer, write_digits
from .streams.entries cimport insert_header

cdef extern from "Python.h":
    bint PyUnicode_IS_ASCII(object) noexcept
    void *PyUnicode_DATA(object) noexcept

cdef enum:
    FLAG_FIELDS = 10
    SIZE_FIELDS = 3

cdef struct ClientFields:
    BoolField resp3
    BytesField name, library_name, library_version
    DictField channels, patterns, shard_channels, watching
    IntField id, fd, created, last_seen, query_pending, unsent, unsent_peak, waiting_bytes
    ListField out
    ObjectField user, tracking
    OptionalListField queue
    StrField address, local_address, last_command

cdef ClientFields CLIENT
CLIENT.id = int_field(Session, b"id", b"int")
CLIENT.address = str_field(Session, b"address", b"str")
CLIENT.local_address = str_field(Session, b"local_address", b"str")
CLIENT.fd = int_field(Session, b"fd", b"int")
CLIENT.name = bytes_field(Session, b"name", b"bytes")
CLIENT.created = int_field(Session, b"created", b"int")
CLIENT.last_seen = int_field(Session, b"last_seen", b"int")
CLIENT.channels = dict_field(Session, b"channels", b"dict[bytes, None]")
CLIENT.patterns = dict_field(Session, b"patterns", b"dict[bytes, None]")
CLIENT.shard_channels = dict_field(Session, b"shard_channels", b"dict[bytes, None]")
CLIENT.watching = dict_field(Session, b"watching", b"dict[tuple[int, bytes], bool]")
CLIENT.queue = optional_list_field(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
CLIENT.query_pending = int_field(Session, b"query_pending", b"int")
CLIENT.unsent = int_field(Session, b"unsent", b"int")
CLIENT.unsent_peak = int_field(Session, b"unsent_peak", b"int")
CLIENT.waiting_bytes = int_field(Session, b"waiting_bytes", b"int")
CLIENT.last_command = str_field(Session, b"last_command", b"str")
CLIENT.user = object_field(Session, b"user", b"User | None")
CLIENT.resp3 = bool_field(Session, b"resp3", b"bool")
CLIENT.library_name = bytes_field(Session, b"library_name", b"bytes")
CLIENT.library_version = bytes_field(Session, b"library_version", b"bytes")
CLIENT.tracking = object_field(Session, b"tracking", b"Tracking | None")
CLIENT.out = list_field(Session, b"out", b"list[bytes]")
#: The fields that give a client a letter in ``flags_of``, apart from blocking and subscriptions.
cdef BoolField[FLAG_FIELDS] FLAGGED = [
    bool_field(Session, b"is_replica", b"bool"),
    bool_field(Session, b"is_primary", b"bool"),
    bool_field(Session, b"postponed", b"bool"),
    bool_field(Session, b"watch_broken", b"bool"),
    bool_field(Session, b"close_after_reply", b"bool"),
    bool_field(Session, b"unix_socket", b"bool"),
    bool_field(Session, b"readonly", b"bool"),
    bool_field(Session, b"no_evict", b"bool"),
    bool_field(Session, b"no_touch", b"bool"),
    bool_field(Session, b"imports", b"bool"),
]
#: The parts of ``Session.names_bytes``.
cdef IntField[SIZE_FIELDS] SIZES = [
    int_field(Session, b"subscribed_bytes", b"int"),
    int_field(Session, b"watched_bytes", b"int"),
    int_field(Session, b"fieldsets_bytes", b"int"),
]
cdef long BARE_SESSION = SESSION_BYTES, FEW_NAMES = FEW_NAMES_BYTES
cdef ObjectField BLOCKED = object_field(Session, b"blocked", b"Blocked | None")
cdef ObjectField DB = object_field(Session, b"db", b"Database")
cdef IntField DB_REQUESTS = int_field(Database, b"requests", b"int")
cdef ObjectField CALL_DB = object_field(Call, b"db", b"Database")
cdef BoolField IN_SCRIPT = bool_field(Call, b"in_script", b"bool")


cdef inline bytes encode_text(str text):
    return text.encode("utf-8", "surrogateescape")


cdef int time(FastPath fast_path, Request *request) except -1:
    cdef char[24] text
    cdef unsigned long long now = fast_path.engine.world.microseconds()
    add_reply(fast_path, b"*2\r\n", 4)
    add_reply_bulk(fast_path, text, write_digits(text, now // 1000000) - text)
    return add_reply_bulk(fast_path, text, write_digits(text, now % 1000000) - text)


cdef int dbsize(FastPath fast_path, Request *request) except -1:
    return FALLBACK if fast_path.routing else add_reply_integer(fast_path, (<object>fast_path.db).shown)


cdef int select(FastPath fast_path, Request *request) except -1:
    """Handle SELECT of a database that has been used before."""
    cdef long long index
    cdef list databases = <list>fast_path.databases
    if not parse_integer(&request.word[1], &index) or not 0 <= index < len(databases) or databases[index] is None:
        return FALLBACK
    if field_bool(<PyObject *>fast_path.context, IN_SCRIPT):
        return FALLBACK
    if index and (fast_path.clustered or fast_path.whole) and not fast_path.applying_stream:
        return FALLBACK
    if fast_path.turns != NULL:  # The requests so far will be counted for the new database, but were for the old one.
        field_add(field_get(fast_path.session, DB), DB_REQUESTS, fast_path.turns[fast_path.current].answered)
        field_add(<PyObject *>databases[index], DB_REQUESTS, -fast_path.turns[fast_path.current].answered)
    field_set(fast_path.session, DB, databases[index])
    field_set(<PyObject *>fast_path.context, CALL_DB, databases[index])
    fast_path.stale = True
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int client_id(FastPath fast_path, Request *request) except -1:
    return add_reply_integer(fast_path, (<object>fast_path.session).id)


cdef int add_number(FastPath fast_path, const char *name, long long number) except -1:
    cdef char[24] text
    add_reply(fast_path, name, strlen(name))
    if number < 0:
        add_reply(fast_path, b"-", 1)
    return add_reply(fast_path, text, write_digits(text, max(number, -number)) - text)


cdef int add_text(FastPath fast_path, const char *name, object text) except -1:
    add_reply(fast_path, name, strlen(name))
    if type(text) is str and PyUnicode_IS_ASCII(text):
        return add_reply(fast_path, <char *>PyUnicode_DATA(text), len(<str>text))
    cdef bytes data = text if type(text) is bytes else encode_text(text)
    return add_reply(fast_path, data, len(data))


cdef bint add_client_line(FastPath fast_path, PyObject *session, Request *request, long long now) except -1:
    """Append a client's line as ``client_line`` does. Return False if it has pending output, a transaction or
    tracking."""
    cdef bint is_caller = session == fast_path.session
    cdef long long arguments = request.word[0].size + request.word[1].size if is_caller else 0
    cdef long long pending = field_int(session, CLIENT.query_pending), names = 0
    cdef bint has_flags = False
    cdef int i
    if borrow_optional_list(session, CLIENT.queue) != Py_None or field_get(session, CLIENT.tracking) != Py_None:
        return False
    if (
        field_list(session, CLIENT.out)
        or field_int(session, CLIENT.unsent)
        or field_get(session, CLIENT.user) == Py_None
    ):
        return False
    for i in range(FLAG_FIELDS):
        has_flags |= field_bool(session, FLAGGED[i])
    for i in range(SIZE_FIELDS):
        names += field_int(session, SIZES[i])
    add_number(fast_path, b"id=", field_int(session, CLIENT.id))
    add_text(fast_path, b" addr=", field_str(session, CLIENT.address))
    add_text(fast_path, b" laddr=", field_str(session, CLIENT.local_address))
    add_number(fast_path, b" fd=", field_int(session, CLIENT.fd))
    add_text(fast_path, b" name=", field_bytes(session, CLIENT.name))
    add_number(fast_path, b" age=", floor_seconds(now - field_int(session, CLIENT.created)))
    add_number(fast_path, b" idle=", 0 if is_caller else floor_seconds(now - field_int(session, CLIENT.last_seen)))
    blocked = <object>field_get(session, BLOCKED)
    if has_flags or (blocked is not None and (names or blocked.pinning)):
        add_text(fast_path, b" flags=", flags_of(<object>session))
    else:
        add_text(fast_path, b" flags=", "b" if blocked is not None else "P" if field_int(session, SIZES[0]) else "N")
    add_number(fast_path, b" db=", (<object>field_get(session, DB)).index)
    add_number(fast_path, b" sub=", field_dict_size(session, CLIENT.channels))
    add_number(fast_path, b" psub=", field_dict_size(session, CLIENT.patterns))
    add_number(fast_path, b" ssub=", field_dict_size(session, CLIENT.shard_channels))
    add_number(fast_path, b" multi=-1 watch=", field_dict_size(session, CLIENT.watching))
    add_number(fast_path, b" qbuf=", pending + (request_size(fast_path.words_of(request)) if is_caller else 0))
    add_number(fast_path, b" qbuf-free=0 argv-mem=", arguments)
    add_number(fast_path, b" multi-mem=0 rbs=0 rbp=", field_int(session, CLIENT.unsent_peak))
    pending += field_int(session, CLIENT.waiting_bytes) + (names if names > FEW_NAMES else 0)
    add_number(fast_path, b" obl=0 oll=0 omem=0 tot-mem=", BARE_SESSION + pending + arguments)
    add_text(
        fast_path,
        b" events=r cmd=",
        (<CommandEntry>request.cmd).name if is_caller else field_str(session, CLIENT.last_command),
    )
    add_text(fast_path, b" user=", (<object>field_get(session, CLIENT.user)).name)
    add_number(fast_path, b" redir=-1 resp=", 2 + (field_bool(session, CLIENT.resp3)))
    add_text(fast_path, b" lib-name=", field_bytes(session, CLIENT.library_name))
    add_text(fast_path, b" lib-ver=", field_bytes(session, CLIENT.library_version))
    return add_reply(fast_path, b"\n", 1)


cdef inline long long floor_seconds(long long milliseconds) noexcept:
    return (milliseconds - (999 if milliseconds < 0 else 0)) // 1000


cdef int add_reply_clients(FastPath fast_path, Request *request, sessions) except -1:
    cdef size_t before = fast_path.size
    cdef long long now = fast_path.context.now
    if fast_path.resp3:
        add_reply(fast_path, b"txt:", 4)
    for session in sessions:
        if add_client_line(fast_path, <PyObject *>session, request, now):
            continue
        if <PyObject *>session == fast_path.session:
            fast_path.size = before
            return FALLBACK
        fast_path.context.session = <object>fast_path.session
        add_text(fast_path, b"", client_line(fast_path.context, session) + b"\n")
    insert_header(fast_path, before, c"=" if fast_path.resp3 else c"$", fast_path.size - before)
    return add_reply(fast_path, b"\r\n", 2)


cdef int client_info(FastPath fast_path, Request *request) except -1:
    return add_reply_clients(fast_path, request, (<object>fast_path.session,))


cdef int client_list(FastPath fast_path, Request *request) except -1:
    """Handle CLIENT LIST without filters."""
    if request.count != 2 or (fast_path.routing and (<CommandEntry>request.cmd).command.routed):
        return FALLBACK
    return add_reply_clients(fast_path, request, fast_path.engine.clients.sessions.values())


cdef int command_count(FastPath fast_path, Request *request) except -1:
    return add_reply_integer(fast_path, len(fast_path.engine.commands.names.table.top))


cdef int config_get(FastPath fast_path, Request *request) except -1:
    """Handle CONFIG GET of one option, whose name is in lower case."""
    cdef Word *name = &request.word[2]
    config = fast_path.engine.config
    option = config.names.get(name.text[: name.size].decode("latin-1"))
    if request.count != 3 or option is None or option.file_only or option.name == "cluster-enabled":
        return FALLBACK
    cdef bytes value = encode_text(config.shown(option))
    add_reply(fast_path, b"%1\r\n" if fast_path.resp3 else b"*2\r\n", 4)
    add_reply_bulk(fast_path, name.text, name.size)
    return add_reply_bulk(fast_path, value, len(value))


cdef int wait(FastPath fast_path, Request *request) except -1:
    """Handle a WAIT that does not block, since enough replicas have acknowledged the client's writes."""
    cdef long long wanted, timeout, reached
    if not parse_integer(&request.word[1], &wanted) or not parse_integer(&request.word[2], &timeout) or timeout < 0:
        return FALLBACK
    replication = fast_path.engine.replication
    # While ``propagated`` is set, the session's offset is not final.
    if fast_path.routing or fast_path.propagated or replication.is_replica:
        return FALLBACK
    reached = replication.acks.reached(<object>fast_path.session)
    return reached >= wanted and add_reply_integer(fast_path, reached)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("time", time)
    fast_path.add_handler("dbsize", dbsize)
    fast_path.add_handler("select", select)
    for name in ("select", "echo"):
        fast_path.entry_of_command(fast_path.engine.commands.names.table[name]).nests = True
    fast_path.add_handler("client|id", client_id)
    fast_path.add_handler("client|info", client_info)
    fast_path.add_handler("client|list", client_list)
    fast_path.add_handler("command|count", command_count)
    fast_path.add_handler("config|get", config_get)
    fast_path.add_handler("wait", wait)
