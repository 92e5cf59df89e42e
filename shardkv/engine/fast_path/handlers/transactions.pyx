"""Transactions on the fast path: WATCH, MULTI, what is queued, and EXEC."""

cimport cython
from cpython.object cimport PyObject, PyTypeObject
from libc.string cimport memcpy

from ....state.call import Call
from ....state.clients.transactions import QueuedFailure, separate_replies
from ....state.session import NAME_BYTES, Session
from ....resp.replies import Encoded
from ....commands import TABLE
from ....keyspace.database import Database
from ....keyspace.hash_slots cimport slot_of
from ....keyspace.table.compact cimport Entry, Key, KeyTable, expiry_of, find_entry
from ....values.fields cimport (
    BytearrayField, DictField, IntField, ObjectField, OptionalListField, StrField, borrow_list, borrow_optional_list,
    bytearray_field, dict_field, field_bytearray_data, field_dict, field_get, field_int, field_int_object,
    field_optional_list, field_set_int, field_set_str, int_field, object_field, optional_list_field, str_field,
)
from ..borrowed cimport PyBytes_AS_STRING, Py_None, allocate_bytes
from ..core cimport TAKES_MEMORY, CommandEntry, FastPath
from ..nested_calls cimport FastPathNestedCalls
from ..keyspace cimport VALUES, table_at
from ..output cimport FALLBACK, add_reply
from ..requests cimport Request, Turn, write_digits
from ..sessions cimport add_names_bytes, set_queue

cdef ObjectField SESSION = object_field(Call, b"session", b"Session")
cdef ObjectField DB = object_field(Session, b"db", b"Database")
cdef BytearrayField SERVED = bytearray_field(Database, b"served", b"bytearray")
cdef OptionalListField QUEUE = optional_list_field(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
cdef IntField QUEUE_BYTES = int_field(Session, b"queue_bytes", b"int")
cdef DictField WATCHING = dict_field(Session, b"watching", b"dict[tuple[int, bytes], bool]")
cdef IntField WATCHED_BYTES = int_field(Session, b"watched_bytes", b"int")
cdef IntField INDEX = int_field(Database, b"index", b"int")
cdef IntField NOW = int_field(Database, b"now", b"int")
cdef StrField LAST_COMMAND = str_field(Session, b"last_command", b"str")

cdef object EXEC = TABLE["exec"], ENCODED = Encoded
cdef object CLIENT_CACHING = TABLE["client|caching"], CLIENT_REPLY = TABLE["client|reply"]
cdef long NAME = NAME_BYTES


cdef int watch(FastPath fast_path, Request *request) except -1:
    """Handle WATCH of one key that has not expired, as ``Watches.add`` does."""
    cdef dict watching = field_dict(fast_path.session, WATCHING)
    if request.count != 2 or fast_path.routing or not fast_path.engine.observers.observed.declared:
        return FALLBACK
    key = <object>request.key
    place = (field_int_object(fast_path.db, INDEX), key)
    if place not in watching:
        watching[place] = False
        (<dict>(<dict>fast_path.watches._by_key).setdefault(place, {}))[<object>fast_path.session] = None
        fast_path.observed[key] = fast_path.observed.get(key, 0) + 1
        add_names_bytes(fast_path, fast_path.session, WATCHED_BYTES, NAME + request.word[1].size)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int remove_watches(FastPath fast_path, PyObject *session) except -1:
    """The compiled version of ``Watches.remove``."""
    cdef dict watching = field_dict(session, WATCHING), by_key = fast_path.watches._by_key, sessions
    for place in watching:
        sessions = by_key[place]
        del sessions[<object>session]
        if not sessions:
            del by_key[place]
        key = (<tuple>place)[1]
        if left := fast_path.observed.pop(key) - 1:
            fast_path.observed[key] = left
    watching.clear()
    return add_names_bytes(fast_path, session, WATCHED_BYTES, -field_int(session, WATCHED_BYTES))


cdef int multi(FastPath fast_path, Request *request) except -1:
    """Start queueing."""
    if borrow_optional_list(fast_path.session, QUEUE) != Py_None:
        return FALLBACK
    set_queue(fast_path.session, [])
    fast_path.stale = True
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int queue_up(FastPath fast_path, Turn *turn, Request *request) except -1:
    """Queue a request of a client in MULTI, if no gate could reject it. Other requests go through the gates."""
    cdef CommandEntry cmd = <CommandEntry>request.cmd
    cdef list words = fast_path.words_of(request)
    cdef int i
    if turn.answered:
        fast_path.sync_session(turn)  # A later sync would overwrite the session's last command with an earlier one.
    if fast_path.slot_counts is not None or (
        fast_path.pressed and (cmd.traits & TAKES_MEMORY or not fast_path.engine.keys.memory.refuses_only)
    ):
        return fast_path.run_gated(turn, words)
    fast_path.served = field_bytearray_data(field_get(turn.session, DB), SERVED)
    if not cmd.fewest <= request.count <= cmd.most or not fast_path.permits(turn.session, cmd, request):
        return fast_path.run_gated(turn, words)
    if cmd.queueable and (
        fast_path.is_served_here(request, cmd, words)
        or fast_path.engine.commands.routes.queues_anywhere(<object>turn.session, cmd.command)
    ):
        field_optional_list(turn.session, QUEUE).append((cmd.command, words))
        for i in range(request.count):
            fast_path.queued += request.word[i].size
        field_set_str(turn.session, LAST_COMMAND, cmd.name)
        return add_reply(fast_path, b"+QUEUED\r\n", 9)
    if (
        cmd.command is EXEC
        and not fast_path.routing
        and not affects_next_request(field_optional_list(turn.session, QUEUE))
    ):
        fast_path.queued = 0  # EXEC empties the queue, so its bytes need not be counted.
        fast_path.exec_queue = field_optional_list(turn.session, QUEUE)
        try:
            return fast_path.invoke(turn, cmd, words)
        finally:
            fast_path.exec_queue = None
    return fast_path.run_gated(turn, words)


cdef bint affects_next_request(list queue) except -1:
    """Whether a transaction has CLIENT CACHING or CLIENT REPLY, whose effect ``Processor.perform`` must end
    afterwards."""
    for each in queue:
        if (<tuple>each)[0] is CLIENT_CACHING or (<tuple>each)[0] is CLIENT_REPLY:
            return True
    return False


cdef object encode_array(list replies, Py_ssize_t size):
    """An array of encoded replies that have ``size`` bytes in all."""
    cdef char[24] head
    cdef Py_ssize_t length = write_digits(head + 1, len(replies)) + 2 - head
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
    """Replaces the Python function of EXEC. It does what ``Transactions.execute`` does, if ``queue_up`` has accepted
    the EXEC."""

    cdef FastPath fast_path
    cdef FastPathNestedCalls nested
    cdef object in_python, transactions, run_queued

    def __init__(self, FastPath fast_path, in_python):
        self.fast_path, self.nested, self.in_python = fast_path, FastPathNestedCalls(fast_path), in_python
        self.transactions = fast_path.engine.clients.transactions
        self.run_queued = self.transactions.run_queued

    def run(self, ctx, words):
        cdef object client = <object>field_get(<PyObject *>ctx, SESSION), queue = self.fast_path.exec_queue
        cdef PyObject *session = <PyObject *>client
        if queue is None:
            return self.in_python(ctx, words)
        if self.fast_path.applying_stream:
            return self.apply(client, queue)
        if field_dict(session, WATCHING):
            if self.may_have_expired(session) and self.transactions.is_watch_broken(client):
                return self.in_python(ctx, words)
            remove_watches(self.fast_path, session)
        set_queue(session, None)
        field_set_int(session, QUEUE_BYTES, 0)
        cdef list replies = self.nested.execute(client, queue, self.run_queued)
        cdef Py_ssize_t size = 0
        for reply in replies:
            if not isinstance(reply, bytes):
                return separate_replies(replies)
            size += len(<bytes>reply)
        if size >= self.fast_path.large_reply:
            return separate_replies(replies)
        return encode_array(replies, size)

    cdef object apply(self, client, list queue):
        """Apply a primary's transaction. Keep only its errors, which show that the data have diverged."""
        cdef list replies = self.nested.execute(client, queue, self.run_queued)
        self.fast_path.failure = [
            QueuedFailure(reply[1 : len(reply) - 2].decode(errors="replace"), queue[index][1])
            for index, reply in enumerate(replies)
            if isinstance(reply, bytes) and (<char *>reply)[0] == c"-"
        ]

    cdef bint may_have_expired(self, PyObject *session) except -1:
        """Whether a watched key has expired, or is in another database."""
        cdef PyObject *db = field_get(session, DB)
        cdef Entry *entry
        cdef bytes key
        for index, key in field_dict(session, WATCHING):
            if index != field_int_object(db, INDEX):
                return True
            table = <KeyTable>table_at(borrow_list(db, VALUES), slot_of(key, len(key)))
            entry = find_entry(table, Key(key, len(key)))
            if entry != NULL and entry.expires and expiry_of(entry)[0] < field_int(db, NOW):
                return True
        return False


def install(FastPath fast_path):
    """Register the transaction handlers."""
    cdef CommandEntry cmd = fast_path.entry_of_command(EXEC)
    cmd.run = Executor(fast_path, cmd.run).run
    fast_path.add_entry_handler("watch", watch)
    fast_path.add_handler("multi", multi)
    fast_path.queue_up = queue_up
