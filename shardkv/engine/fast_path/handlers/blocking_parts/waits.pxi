# ``BlockedClients`` without its Python calls; part of blocking.pyx. The state stays in that object.

cdef IntField INDEX = int_field(Database, b"index", b"int")
cdef ListField OUT = list_field(Session, b"out", b"list[bytes]")
cdef DequeField WAITING = deque_field(Session, b"waiting", b"deque[list[bytes]]")
cdef BoolField RESP3 = bool_field(Session, b"resp3", b"bool")
cdef BoolField REPLY_OFF = bool_field(Session, b"reply_off", b"bool")
cdef BoolField NO_TOUCH = bool_field(Session, b"no_touch", b"bool")
cdef ObjectField CALL_SESSION = object_field(Context, b"session", b"Session")
cdef ObjectField CALL_DB = object_field(Context, b"db", b"Database")
cdef ObjectField CALL_COMMAND = object_field(Context, b"command", b"Command")
cdef ListField CALL_WORDS = list_field(Context, b"words", b"list[bytes]")
cdef TupleField KEYS = tuple_field(Blocked, b"keys", b"tuple[bytes, ...]")
cdef OptionalIntField DEADLINE = optional_int_field(Blocked, b"deadline", b"int | None")
cdef ObjectField ATTEMPT = object_field(Blocked, b"attempt", b"Callable[[Any], Any]")
cdef ObjectField ON_TIMEOUT = object_field(Blocked, b"on_timeout", b"Any")
cdef ObjectField DB = object_field(Blocked, b"db", b"Database")
cdef ObjectField COMMAND = object_field(Blocked, b"command", b"Command")
cdef ListField WORDS = list_field(Blocked, b"words", b"list[bytes]")
cdef IntField SINCE = int_field(Blocked, b"since", b"int")
cdef FloatField SPENT = float_field(Blocked, b"spent", b"float")
cdef BoolField NEEDS_KEY = bool_field(Blocked, b"needs_key", b"bool")
cdef BoolField ELSEWHERE = bool_field(Blocked, b"elsewhere", b"bool")
cdef TupleField AMONG = tuple_field(Blocked, b"among", b"tuple[Waiters, ...]")
cdef TupleField PLACE = tuple_field(Waiters, b"place", b"Place")
cdef DictField NEEDS = dict_field(Waiters, b"needs", b"dict[Need, int]")
cdef IntField TIMED = int_field(BlockedClients, b"timed", b"int")
cdef IntField WAKE_UP_AT = int_field(WakeUp, b"at", b"int")
cdef object NULL_ARRAY = NullArray
cdef object pop_waiter = Waiters.pop
#: The descriptor of each field of a ``Blocked``, with its usual value.
cdef list USUAL_FIELDS = [
    (getattr(Blocked, name), getattr(Blocked((), None, None, NullArray, None, None, None, 0), name))
    for name in Blocked.__slots__
]


cdef object new_wait(ctx, tuple keys, attempt):
    """The ``Blocked`` that ``Context.block`` makes for the running command."""
    cdef tuple usual
    blocked = PyType_GenericAlloc(<PyTypeObject *>Blocked, 0)
    for usual in USUAL_FIELDS:
        Py_TYPE(usual[0]).tp_descr_set(usual[0], blocked, usual[1])  # Setting a slot cannot fail.
    field_set_tuple(<PyObject *>blocked, KEYS, keys)
    field_set(<PyObject *>blocked, ATTEMPT, attempt)
    field_set(<PyObject *>blocked, DB, field(ctx, CALL_DB))
    field_set(<PyObject *>blocked, COMMAND, field(ctx, CALL_COMMAND))
    field_set_list(<PyObject *>blocked, WORDS, field_list(<PyObject *>ctx, CALL_WORDS))
    return blocked


cdef bint read_words(Request *request, CommandEntry cmd, list words, Word *texts) except -1:
    cdef int i
    if len(words) > WORDS_MAX:
        return False
    for i in range(len(words)):
        texts[i] = word(<bytes>words[i], len(<bytes>words[i]))
    request.cmd, request.word, request.count = <PyObject *>cmd, texts, len(words)
    if cmd.keyed:
        request.key, request.slot = PyList_GET_ITEM(<PyObject *>words, 1), slot_of(texts[1].text, texts[1].size)
    return True


cdef int add_to_count(dict counts, object what, int change) except -1:
    cdef long found = <long>counts.get(what, 0) + change
    if found:
        counts[what] = found
    else:
        del counts[what]
    return 0


@cython.final
cdef class Waits:
    """Implements ``FastWaits``. It leaves a wait to Python if keyspace events or client-side caching are in use."""

    cdef FastPath fast_path
    cdef object waiting, deadlines, wake_up, observed, locks, xreadgroup
    cdef dict blocked, by_key, group_readers

    def __init__(self, FastPath fast_path):
        self.fast_path, self.waiting, self.observed = fast_path, fast_path.waiting, fast_path.engine.observers.observed
        self.blocked, self.by_key, self.group_readers = (
            self.waiting._blocked,
            self.waiting._by_key,
            self.waiting.group_readers,
        )
        self.deadlines, self.locks = self.waiting._deadlines, fast_path.engine.sharding.locks
        self.wake_up = fast_path.readiness.wake_up
        self.xreadgroup = fast_path.engine.commands.names.table["xreadgroup"]

    cdef int begin(self, ctx, blocked, need, long long milliseconds, retry_at=None) except -1:
        """Block a client with the result of ``new_wait``, as ``BlockedClients.add`` does. If ``milliseconds`` is 0,
        there is no timeout."""
        session, index, now = (
            field(ctx, CALL_SESSION),
            field_int_object(field_get(<PyObject *>blocked, DB), INDEX),
            ctx.now,
        )
        field_set_int(<PyObject *>blocked, SINCE, now)
        set_blocked(<PyObject *>session, blocked)
        self.blocked[session] = blocked
        due = retry_at
        if milliseconds:
            deadline = now + milliseconds
            due = deadline if retry_at is None else min(deadline, retry_at)
            field_set_optional_int(<PyObject *>blocked, DEADLINE, deadline)
            field_add(<PyObject *>self.waiting, TIMED, 1)
        if due is not None:
            add_deadline(self.deadlines, session, blocked, due)
            if due < field_int(<PyObject *>self.wake_up, WAKE_UP_AT):  # Otherwise the call would change nothing.
                self.wake_up.no_later_than(due)
        cdef tuple among = tuple([self.get_waiters((index, key)) for key in field_tuple(<PyObject *>blocked, KEYS)])
        field_set_tuple(<PyObject *>blocked, AMONG, among)
        for waiters in among:
            waiters[session] = need
            add_to_count(field_dict(<PyObject *>waiters, NEEDS), need, 1)
            if field(blocked, COMMAND) is self.xreadgroup:
                add_to_count(self.group_readers, field_tuple(<PyObject *>waiters, PLACE), 1)
        return 0

    cdef object get_waiters(self, tuple place):
        """The compiled version of ``BlockedClients._waiters_at``."""
        waiters = self.by_key.get(place)
        if waiters is None:
            waiters = self.by_key[place] = Waiters()
            waiters.place, waiters.needs = place, {}
            if self.observed.declared:
                add_to_count(self.fast_path.observed, place[1], 1)
            else:
                self.observed.add(place[1])
        return waiters

    cdef int finish(self, session, blocked, CommandEntry cmd, bytes reply, double seconds) except -1:
        """Unblock a client with a reply, as ``BlockedClients.end`` does. The last attempt has taken ``seconds``."""
        cdef FastPath fast_path = self.fast_path
        del self.blocked[session]
        if field_optional_int(<PyObject *>blocked, DEADLINE) is not None:
            field_add(<PyObject *>self.waiting, TIMED, -1)
        remove_deadline(self.deadlines, session, blocked)
        for waiters in field_tuple(<PyObject *>blocked, AMONG):
            place = field_tuple(<PyObject *>waiters, PLACE)
            add_to_count(field_dict(<PyObject *>waiters, NEEDS), pop_waiter(waiters, session), -1)
            if cmd.command is self.xreadgroup:
                add_to_count(self.group_readers, place, -1)
            if not waiters:
                del self.by_key[place]
                add_to_count(fast_path.observed, place[1], -1)
        set_blocked(<PyObject *>session, None)
        cdef double spent = field_float(<PyObject *>blocked, SPENT) + seconds
        fast_path.count_calls(cmd, 1, spent * 1e6)
        if spent >= fast_path.slow:
            fast_path.observer.record_latency("command-unblocking", seconds)
            fast_path.observer.log_if_slow(session, cmd.command, blocked.words, spent)
        if len(reply) >= fast_path.large_reply:
            fast_path.observer.log_large_reply(session, blocked.words, None, len(reply))
        field_list(<PyObject *>session, OUT).append(reply)
        if fast_path.unblocked is not None and field_deque(<PyObject *>session, WAITING):
            fast_path.unblocked.append(session)
        return fast_path.wake(session)

    cdef inline bint can_unblock(self, session, blocked, CommandEntry cmd) except -1:
        cdef FastPath fast_path = self.fast_path
        if (
            not cmd.delegates
            or fast_path.applying_stream
            or fast_path.times_each_call
            or not fast_path.readiness.skips_checks
        ):
            return False
        return not (
            field_bool(<PyObject *>blocked, ELSEWHERE)
            or field_bool(<PyObject *>session, REPLY_OFF)
            or field_bool(<PyObject *>session, NO_TOUCH)
        )

    def time_out(self, list due, now):
        cdef CommandEntry cmd
        try:
            for session, blocked in due:
                deadline, cmd = (
                    field_optional_int(<PyObject *>blocked, DEADLINE),
                    self.fast_path.entry_of_command(field(blocked, COMMAND)),
                )
                if deadline is None or deadline > now or field(blocked, ON_TIMEOUT) is not NULL_ARRAY:
                    return False
                if not self.can_unblock(session, blocked, cmd):
                    return False
                self.finish(
                    session, blocked, cmd, b"_\r\n" if field_bool(<PyObject *>session, RESP3) else b"*-1\r\n", 0
                )
            return True
        finally:
            self.fast_path.flush_calls()

    def serve_key(self, tuple place, waiters):
        cdef Request found = new_request()
        cdef bytes key = place[1]
        found.key, found.slot = <PyObject *>key, slot_of(key, len(key))
        while waiters and not (self.locks.holds or self.fast_path.locked):
            session = next(iter(waiters))
            blocked, need = self.blocked[session], waiters[session]
            if not self.open(field(blocked, DB)) or not self.fast_path.locate(&found):
                return False
            if not is_met(need, found.value):
                return field_dict_size(<PyObject *>waiters, NEEDS) == 1
            blocked.woken_by = key
            if not self.serve(session, blocked, waiters):
                return False
        return not waiters

    cdef bint open(self, db) except -1:
        cdef FastPath fast_path = self.fast_path
        fast_path.stale = fast_path.keeps_keys = True
        fast_path.open(<PyObject *>db)
        fast_path.keeps_keys = False
        return not (fast_path.reports_changes or fast_path.propagation_size)

    cpdef bint serve(self, session, blocked, waiters) except -1:
        cdef CommandEntry cmd = self.fast_path.entry_of_command(field(blocked, COMMAND))
        cdef bint served = (
            self.can_unblock(session, blocked, cmd)
            and self.open(field(blocked, DB))
            and self.try_handler(session, blocked, cmd, len(waiters) == 1)
        )
        self.fast_path.called_python |= not served
        return served

    cdef bint try_handler(self, session, blocked, CommandEntry cmd, bint waits_alone) except -1:
        cdef FastPath fast_path = self.fast_path
        cdef Word[WORDS_MAX] texts
        cdef Request request = new_request()
        cdef PyObject *outer = fast_path.session
        cdef size_t before = fast_path.size
        cdef bint propagated = fast_path.propagated, resp3 = fast_path.resp3, wrote
        cdef char[48] position
        cdef Id after
        if not read_words(&request, cmd, field_list(<PyObject *>blocked, WORDS), texts):
            return False
        if not fast_path.permits(<PyObject *>session, cmd, &request):
            return False
        if blocked.after is not None:
            id = blocked.after
            read_id(<PyObject *>id, &after)
            texts[request.count - 1] = word(position, write_id(position, after) - position)
        cdef double started = fast_path.read_clock()
        # The client's own wait is no reason to report the change.
        own = blocked.woken_by if waits_alone and fast_path.observed.get(blocked.woken_by) == 1 else None
        if own is not None:
            del fast_path.observed[own]
        fast_path.session, fast_path.resp3, fast_path.propagated = <PyObject *>session, session.resp3, False
        try:
            if not fast_path.try_handler(&request):
                return False
            reply, wrote = fast_path.out[before : fast_path.size], fast_path.propagated
        finally:
            fast_path.session, fast_path.resp3, fast_path.propagated = outer, resp3, propagated
            fast_path.size, fast_path.stale = before, True
            if own is not None:
                fast_path.observed[own] = 1
        if fast_path.propagation_size:
            fast_path.flush_propagation()
        if wrote:
            session.written = fast_path.propagation.offset()
            session.aof_period = fast_path.propagation.in_python.synced.period
        self.finish(session, blocked, cmd, reply, fast_path.read_clock() - started)
        fast_path.flush_calls()
        return True


cdef bint is_met(need, PyObject *value) except -1:
    """Whether a key's value has what a blocked client waits for. This is the compiled version of ``_is_met``."""
    if type(need) is not bytes:
        return need is None or value != NULL
    if value == NULL or type(<object>value) is not StreamValue:
        return True
    group = (<dict>(<object>value).groups).get(need)
    return group is None or (<object>value).last_id > group.last_id
