"""Transactions on the lane: WATCH, MULTI, what is queued, and EXEC."""

cimport cython
from cpython.object cimport PyObject, PyTypeObject
from libc.string cimport memcpy

from ...state.call import Call
from ...state.session import NAME_BYTES, Session
from ...resp.replies import Encoded
from ...commands import TABLE
from ...errors import ReplyError
from ...keyspace.database import Database
from ...keyspace.hash_slots cimport slot_of
from ...keyspace.table.compact cimport Entry, Key, KeyTable, expiry_of, find_entry
from .borrowed cimport (
    Py_None, Py_True, PyByteArray_AS_STRING, PyBytes_AS_STRING, allocate_bytes, field_get, field_int, field_offset, field_set,
)
from .core cimport TAKES_MEMORY, CommandEntry, Lane
from .inside cimport LaneNestedCalls
from .keyspace cimport VALUES, table_at
from .output cimport FALLBACK, add_reply, digits
from .requests cimport Request, Turn
from .sessions cimport add_names_bytes

cdef Py_ssize_t SESSION = field_offset(Call, b"session", b"Session")
cdef Py_ssize_t DB = field_offset(Session, b"db", b"Database")
cdef Py_ssize_t SERVED = field_offset(Database, b"served", b"bytearray")
cdef Py_ssize_t QUEUE = field_offset(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
cdef Py_ssize_t PLAIN = field_offset(Session, b"plain", b"bool")
cdef Py_ssize_t ON_LANE = field_offset(Session, b"on_lane", b"bool")
cdef Py_ssize_t RESTRICTED = field_offset(Session, b"restricted", b"bool")
cdef Py_ssize_t TRACKING = field_offset(Session, b"tracking", b"Tracking | None")
cdef Py_ssize_t QUEUE_BYTES = field_offset(Session, b"queue_bytes", b"int")
cdef Py_ssize_t WATCHING = field_offset(Session, b"watching", b"dict[tuple[int, bytes], bool]")
cdef Py_ssize_t WATCHED_BYTES = field_offset(Session, b"watched_bytes", b"int")
cdef Py_ssize_t INDEX = field_offset(Database, b"index", b"int")
cdef Py_ssize_t NOW = field_offset(Database, b"now", b"int")
cdef Py_ssize_t LAST_COMMAND = field_offset(Session, b"last_command", b"str")

cdef object EXEC = TABLE["exec"], ENCODED = Encoded
cdef object CLIENT_CACHING = TABLE["client|caching"], CLIENT_REPLY = TABLE["client|reply"]
cdef long NAME = NAME_BYTES


cdef int watch(Lane lane, Request *request) except -1:
    """``Watches.add`` for one key, which has not expired."""
    cdef dict watching = <dict>field_get(lane.session, WATCHING)
    if request.count != 2 or lane.routing or not lane.engine.observers.observed.declared:
        return FALLBACK
    key = <object>request.key
    place = (<object>field_get(lane.db, INDEX), key)
    if place not in watching:
        watching[place] = False
        (<dict>(<dict>lane.watches._by_key).setdefault(place, {}))[<object>lane.session] = None
        lane.observed[key] = lane.observed.get(key, 0) + 1
        add_names_bytes(lane, lane.session, WATCHED_BYTES, NAME + request.word[1].size)
    return add_reply(lane, b"+OK\r\n", 5)


cdef int remove_watches(Lane lane, PyObject *session) except -1:
    """``Watches.remove``."""
    cdef dict watching = <dict>field_get(session, WATCHING), by_key = lane.watches._by_key, sessions
    for place in watching:
        sessions = by_key[place]
        del sessions[<object>session]
        if not sessions:
            del by_key[place]
        key = (<tuple>place)[1]
        if left := lane.observed.pop(key) - 1:
            lane.observed[key] = left
    watching.clear()
    return add_names_bytes(lane, session, WATCHED_BYTES, -field_int(session, WATCHED_BYTES))


cdef int multi(Lane lane, Request *request) except -1:
    """Start queueing."""
    if field_get(lane.session, QUEUE) != Py_None:
        return FALLBACK
    field_set(lane.session, QUEUE, [])
    field_set(lane.session, PLAIN, False)
    field_set(lane.session, ON_LANE, False)
    lane.stale = True
    return add_reply(lane, b"+OK\r\n", 5)


cdef int queue_up(Lane lane, Turn *turn, Request *request) except -1:
    """Queue a request of a client in MULTI, if no gate could reject it. Other requests go through the gates."""
    cdef CommandEntry known = <CommandEntry>request.known
    cdef list words = lane.words_of(request)
    cdef int i
    if turn.answered:
        lane.sync(turn)  # their last command is not the client's
    if lane.slot_counts is not None or (lane.pressed and (known.traits & TAKES_MEMORY or not lane.engine.keys.memory.refuses_only)):
        return lane.perform(turn, words)
    lane.served = PyByteArray_AS_STRING(field_get(field_get(turn.session, DB), SERVED))
    if not known.fewest <= request.count <= known.most or not lane.permits(turn.session, known, request):
        return lane.perform(turn, words)
    if known.queueable and (
        lane.served_here(request, known, words)
        or lane.engine.commands.routes.queues_anywhere(<object>turn.session, known.command)
    ):
        (<list>field_get(turn.session, QUEUE)).append((known.command, words))
        for i in range(request.count):
            lane.queued += request.word[i].size
        field_set(turn.session, LAST_COMMAND, known.name)
        return add_reply(lane, b"+QUEUED\r\n", 9)
    if known.command is EXEC and not lane.routing and not affects_next_request(<list>field_get(turn.session, QUEUE)):
        lane.queued = 0  # it is not kept
        lane.ended = <object>field_get(turn.session, QUEUE)
        try:
            return lane.invoke(turn, known, words)
        finally:
            lane.ended = None
    return lane.perform(turn, words)


cdef bint affects_next_request(list queue) except -1:
    """Whether a transaction sets a switch that ``Processor.perform`` has to end afterwards."""
    for each in queue:
        if (<tuple>each)[0] is CLIENT_CACHING or (<tuple>each)[0] is CLIENT_REPLY:
            return True
    return False


cdef object encoded_array(list replies, Py_ssize_t size):
    """An array of encoded replies that have ``size`` bytes in all."""
    cdef char[24] head
    cdef Py_ssize_t length = digits(head + 1, len(replies)) + 2 - head
    head[0], head[length - 2], head[length - 1] = c"*", c"\r", c"\n"
    made = allocate_bytes(<PyTypeObject *>ENCODED, length + size)
    cdef char *at = PyBytes_AS_STRING(<PyObject *>made)
    memcpy(at, head, length)
    for reply in replies:
        at, length = at + length, len(<bytes>reply)
        memcpy(at, <char *><bytes>reply, length)
    return made


@cython.final
cdef class Executor:
    """The function of EXEC: ``Transactions.execute`` for a transaction that ``queue_up`` has found intact."""

    cdef Lane lane
    cdef LaneNestedCalls inside
    cdef object plain, transactions, run_queued

    def __init__(self, Lane lane, plain):
        self.lane, self.inside, self.plain = lane, LaneNestedCalls(lane), plain
        self.transactions = lane.engine.clients.transactions
        self.run_queued = self.transactions.run_queued

    def run(self, ctx, words):
        cdef object client = <object>field_get(<PyObject *>ctx, SESSION), queue = self.lane.ended
        cdef PyObject *session = <PyObject *>client
        if queue is None:
            return self.plain(ctx, words)
        if self.lane.applying_stream:
            return self.apply(client, queue)
        if <dict>field_get(session, WATCHING):
            if self.may_have_expired(session) and self.transactions.is_watch_broken(client):
                return self.plain(ctx, words)
            remove_watches(self.lane, session)
        field_set(session, QUEUE, None)
        field_set(session, QUEUE_BYTES, 0)
        field_set(session, ON_LANE, True)
        field_set(session, PLAIN, field_get(session, RESTRICTED) != Py_True and field_get(session, TRACKING) == Py_None)
        cdef list replies = self.inside.execute(client, queue, self.run_queued)
        cdef Py_ssize_t size = 0
        for reply in replies:
            size += len(<bytes>reply)
        if size >= self.lane.large_reply:
            return list(map(ENCODED, replies))  # COMMANDLOG measures each reply
        return encoded_array(replies, size)

    cdef object apply(self, client, list queue):
        """A primary's transaction. Only errors matter: they show that the data have diverged."""
        cdef list replies = self.inside.execute(client, queue, self.run_queued)
        cdef bytes reply
        self.lane.failure = [
            ReplyError(reply[1 : len(reply) - 2].decode(errors="replace")) for reply in replies if (<char *>reply)[0] == c"-"
        ]

    cdef bint may_have_expired(self, PyObject *session) except -1:
        """Whether a watched key has expired, or is in another database."""
        cdef PyObject *db = field_get(session, DB)
        cdef Entry *entry
        cdef bytes key
        for index, key in <dict>field_get(session, WATCHING):
            if index != <object>field_get(db, INDEX):
                return True
            table = <KeyTable>table_at(field_get(db, VALUES), slot_of(key, len(key)))
            entry = find_entry(table, Key(key, len(key)))
            if entry != NULL and entry.expires and expiry_of(entry)[0] < field_int(db, NOW):
                return True
        return False


def install(Lane lane):
    """Register the transaction paths."""
    cdef CommandEntry known = lane.entry_of_command(EXEC)
    known.run = Executor(lane, known.run).run
    lane.add_entry_path("watch", watch)
    lane.add_path("multi", multi)
    lane.queue_up = queue_up
