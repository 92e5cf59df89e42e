"""Transactions on the lane: WATCH, MULTI, what is queued, and EXEC."""

cimport cython
from cpython.object cimport PyObject

from ...state.session import NAME_BYTES, Session
from ...resp.replies import Encoded
from ...commands import TABLE
from ...errors import ReplyError
from ...keyspace.database import Database
from .borrowed cimport Py_None, Py_True, PyByteArray_AS_STRING, field_get, field_int, field_offset, field_set
from .core cimport CommandEntry, Lane
from .inside cimport LaneNestedCalls
from .output cimport FALLBACK, add_reply
from .requests cimport Request, Turn
from .sessions cimport add_names_bytes

cdef Py_ssize_t DB = field_offset(Session, b"db")
cdef Py_ssize_t SERVED = field_offset(Database, b"served")
cdef Py_ssize_t QUEUE = field_offset(Session, b"queue")
cdef Py_ssize_t PLAIN = field_offset(Session, b"plain")
cdef Py_ssize_t ON_LANE = field_offset(Session, b"on_lane")
cdef Py_ssize_t RESTRICTED = field_offset(Session, b"restricted"), TRACKING = field_offset(Session, b"tracking")
cdef Py_ssize_t QUEUE_BYTES = field_offset(Session, b"queue_bytes")
cdef Py_ssize_t WATCHING = field_offset(Session, b"watching"), WATCHED_BYTES = field_offset(Session, b"watched_bytes")
cdef Py_ssize_t INDEX = field_offset(Database, b"index"), EXPIRING = field_offset(Database, b"expiring")
cdef Py_ssize_t LAST_COMMAND = field_offset(Session, b"last_command")

cdef object EXEC = TABLE["exec"], ENCODED = Encoded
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
    readiness = lane.engine.readiness  # ``lane.calm`` stays set while maxmemory is exceeded; locks concern only EXEC
    if not (readiness.calm or (readiness.opens_lane and lane.slot_counts is None)):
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
    if known.command is EXEC and not lane.routing:
        lane.queued = 0  # it is not kept
        lane.ended = <object>field_get(turn.session, QUEUE)
        try:
            return lane.invoke(turn, known, words)
        finally:
            lane.ended = None
    return lane.perform(turn, words)


@cython.final
cdef class Executor:
    """The function of EXEC: ``Transactions.execute`` for a transaction that ``queue_up`` has found intact."""

    cdef Lane lane
    cdef LaneNestedCalls inside
    cdef object plain, transactions

    def __init__(self, Lane lane, plain):
        self.lane, self.inside, self.plain = lane, LaneNestedCalls(lane), plain
        self.transactions = lane.engine.clients.transactions

    def run(self, ctx, words):
        cdef object client = ctx.session, queue = self.lane.ended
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
        cdef list replies = self.inside.execute(client, queue, self.transactions.run_queued)
        cdef bytes joined = b"".join(replies)
        if len(joined) >= self.lane.large_reply:
            return list(map(ENCODED, replies))  # COMMANDLOG measures each reply
        return ENCODED(b"*%d\r\n%b" % (len(replies), joined))

    cdef object apply(self, client, list queue):
        """A primary's transaction. Only errors matter: they show that the data have diverged."""
        cdef list replies = self.inside.execute(client, queue, self.transactions.run_queued)
        self.lane.failure = [
            ReplyError(reply[1 : len(reply) - 2].decode(errors="replace")) for reply in replies if (<bytes>reply).startswith(b"-")
        ]

    cdef bint may_have_expired(self, PyObject *session) except -1:
        """Whether a watched key may have an expiry time."""
        cdef PyObject *db = field_get(session, DB)
        if field_int(db, EXPIRING):
            return True
        for place in <dict>field_get(session, WATCHING):
            if (<tuple>place)[0] != <object>field_get(db, INDEX):
                return True
        return False


def install(Lane lane):
    """Register the transaction paths."""
    cdef CommandEntry known = lane.entry_of_command(EXEC)
    known.run = Executor(lane, known.run).run
    lane.add_entry_path("watch", watch)
    lane.add_path("multi", multi)
    lane.queue_up = queue_up
