# ``BlockedClients`` without its Python calls; part of blocking.pyx. The state stays in that object.

cdef Py_ssize_t BLOCKED = field_offset(Session, b"blocked", b"Blocked | None")
cdef Py_ssize_t PLAIN = field_offset(Session, b"plain", b"bool")
cdef Py_ssize_t ON_FAST_PATH = field_offset(Session, b"on_fast_path", b"bool")
cdef Py_ssize_t QUEUES_ON_FAST_PATH = field_offset(Session, b"queues_on_fast_path", b"bool")
cdef Py_ssize_t INDEX = field_offset(Database, b"index", b"int")
cdef Py_ssize_t UNHINDERED = field_offset(Session, b"unhindered", b"bool")
cdef Py_ssize_t RESTRICTED = field_offset(Session, b"restricted", b"bool")
cdef Py_ssize_t TRACKING = field_offset(Session, b"tracking", b"Tracking | None")
cdef Py_ssize_t QUEUE = field_offset(Session, b"queue", b"list[tuple[Command, list[bytes]]] | None")
cdef object pop_waiter = Waiters.pop
#: The descriptor of each field of a ``Blocked``, with its usual value.
cdef list USUAL_FIELDS = [
    (getattr(Blocked, name), getattr(Blocked((), None, None, NullArray, None, None, None, 0), name))
    for name in Blocked.__slots__
]


cdef object new_wait():
    cdef tuple field
    blocked = PyType_GenericAlloc(<PyTypeObject *>Blocked, 0)
    for field in USUAL_FIELDS:
        Py_TYPE(field[0]).tp_descr_set(field[0], blocked, field[1])  # a slot takes any value
    return blocked


cdef int unblock(PyObject *session) except -1:
    """Clear ``Session.blocked``, with the part of ``Session.refresh`` that depends on it."""
    field_set(session, BLOCKED, None)
    if field_get(session, UNHINDERED) != Py_True or field_get(session, QUEUE) != Py_None:
        (<object>session).refresh()
        return 0
    field_set(session, ON_FAST_PATH, True)
    field_set(session, QUEUES_ON_FAST_PATH, True)
    field_set(session, PLAIN, field_get(session, RESTRICTED) != Py_True and field_get(session, TRACKING) == Py_None)
    return 0


cdef bint read_words(Request *request, CommandEntry known, list words, Word *texts) except -1:
    cdef int i
    if len(words) > WORDS_MAX:
        return False
    for i in range(len(words)):
        texts[i] = word(<bytes>words[i], len(<bytes>words[i]))
    request.known, request.word, request.count = <PyObject *>known, texts, len(words)
    if known.keyed:
        request.key, request.slot = PyList_GET_ITEM(<PyObject *>words, 1), slot_of(texts[1].text, texts[1].size)
    return True


cdef int count(dict counts, object what, int change) except -1:
    cdef long found = <long>counts.get(what, 0) + change
    if found:
        counts[what] = found
    else:
        del counts[what]
    return 0


@cython.final
cdef class Waits:
    """Implements ``FastWaits``, where nothing but watches is concerned."""

    cdef FastPath fast_path
    cdef object waiting, observed, locks, xreadgroup
    cdef dict blocked, by_key, group_readers

    def __init__(self, FastPath fast_path):
        self.fast_path, self.waiting, self.observed = fast_path, fast_path.waiting, fast_path.engine.observers.observed
        self.blocked, self.by_key, self.group_readers = self.waiting._blocked, self.waiting._by_key, self.waiting.group_readers
        self.locks, self.xreadgroup = (
            fast_path.engine.sharding.locks,
            fast_path.engine.commands.names.table["xreadgroup"],
        )

    cdef int begin(self, ctx, tuple keys, long long milliseconds, attempt, need, after=None, again=None) except -1:
        """``Context.block`` and ``BlockedClients.add``, for a client of the fast path."""
        session, db, now, waiting = ctx.session, ctx.db, ctx.now, self.waiting
        blocked = new_wait()
        blocked.keys, blocked.attempt, blocked.db, blocked.since, blocked.after = keys, attempt, db, now, after
        blocked.command, blocked.words, blocked.again = ctx.command, ctx.words, again
        blocked.needs_key, blocked.group = need is True, None if need is True else need
        field_set(<PyObject *>session, BLOCKED, blocked)
        field_set(<PyObject *>session, PLAIN, False)
        field_set(<PyObject *>session, ON_FAST_PATH, False)
        field_set(<PyObject *>session, QUEUES_ON_FAST_PATH, False)
        self.blocked[session] = blocked
        due = again
        if milliseconds:
            blocked.deadline = deadline = now + milliseconds
            due = deadline if again is None else min(deadline, again)
            waiting.timed += 1
        if due is not None:
            self.fast_path.called_python |= due - now < SOON
            waiting._remember(session, blocked, due)
        for key in keys:
            place = (<object>field_get(<PyObject *>db, INDEX), key)
            waiters = self.by_key.get(place)
            if waiters is None:
                waiters = self.by_key[place] = Waiters()
                waiters.needs = {}
            waiters[session] = need
            count(waiters.needs, need, 1)
            if ctx.command is self.xreadgroup:
                count(self.group_readers, place, 1)
            if self.observed.declared:
                count(self.fast_path.observed, key, 1)
            else:
                self.observed.add(key)
        return 0

    cdef int finish(self, session, blocked, CommandEntry known, bytes reply, double seconds) except -1:
        """``BlockedClients.end``. The last attempt has taken ``seconds``."""
        cdef FastPath fast_path = self.fast_path
        del self.blocked[session]
        if blocked.deadline is not None:
            self.waiting.timed -= 1
        index = blocked.db.index
        for key in <tuple>blocked.keys:
            place = (index, key)
            waiters = self.by_key[place]
            count(waiters.needs, pop_waiter(waiters, session), -1)
            if known.command is self.xreadgroup:
                count(self.group_readers, place, -1)
            count(fast_path.observed, key, -1)
            if not waiters:
                del self.by_key[place]
        unblock(<PyObject *>session)
        cdef double spent = <double>blocked.spent + seconds
        fast_path.count_calls(known, 1, spent * 1e6)
        fast_path.book_calls()
        if spent >= fast_path.slow:
            fast_path.observer.held_up("command-unblocking", seconds)
            fast_path.observer.note_slow(session, known.command, blocked.words, spent)
        if len(reply) >= fast_path.large_reply:
            fast_path.observer.answered(session, blocked.words, None, len(reply))
        (<list>session.out).append(reply)
        fast_path.engine.world.wake(session)
        return 0

    cdef inline bint is_usual(self, session, blocked, CommandEntry known) except -1:
        cdef FastPath fast_path = self.fast_path
        if not known.delegates or fast_path.applying_stream or fast_path.timed or not fast_path.readiness.skips_checks:
            return False
        return not (blocked.elsewhere or session.reply_off or session.no_touch)

    def time_out(self, list deadlines, long long now):
        cdef CommandEntry known
        cdef tuple first
        while deadlines:
            first = deadlines[0]
            session, blocked = first[2], first[3]
            if self.blocked.get(session) is not blocked:
                heappop(deadlines)
                continue
            if first[0] > now or first[0] != blocked.deadline or blocked.on_timeout is not NullArray:
                return
            known = self.fast_path.entry_of_command(blocked.command)
            if not self.is_usual(session, blocked, known):
                return
            heappop(deadlines)
            self.finish(session, blocked, known, b"_\r\n" if session.resp3 else b"*-1\r\n", 0)

    def serve_key(self, tuple place, waiters):
        cdef Request found = new_request()
        cdef bytes key = place[1]
        found.key, found.slot = <PyObject *>key, slot_of(key, len(key))
        while waiters and not (self.locks.holds or self.fast_path.locked):
            session = next(iter(waiters))
            blocked, need = self.blocked[session], waiters[session]
            if not self.open(blocked.db) or not self.fast_path.locate(&found):
                return False
            if not is_met(need, found.value):
                return len(<dict>waiters.needs) == 1
            blocked.woken_by = key
            if not self.serve(session, blocked):
                return False
        return not waiters

    cdef bint open(self, db) except -1:
        cdef FastPath fast_path = self.fast_path
        fast_path.stale = fast_path.keeps_keys = True
        fast_path.open(<PyObject *>db)
        fast_path.keeps_keys = False
        return not (fast_path.reports_changes or fast_path.propagation_size)

    cpdef bint serve(self, session, blocked) except -1:
        cdef CommandEntry known = self.fast_path.entry_of_command(blocked.command)
        cdef bint served = (
            self.is_usual(session, blocked, known)
            and self.open(blocked.db)
            and self.try_handler(session, blocked, known)
        )
        self.fast_path.called_python |= not served
        return served

    cdef bint try_handler(self, session, blocked, CommandEntry known) except -1:
        cdef FastPath fast_path = self.fast_path
        cdef Word[WORDS_MAX] texts
        cdef Request request = new_request()
        cdef PyObject *outer = fast_path.session
        cdef size_t before = fast_path.size
        cdef bint propagated = fast_path.propagated, resp3 = fast_path.resp3, wrote
        cdef char[48] position
        cdef Id after
        if not read_words(&request, known, blocked.words, texts) or not fast_path.permits(
            <PyObject *>session, known, &request
        ):
            return False
        if blocked.after is not None:
            id = blocked.after
            read_id(<PyObject *>id, &after)
            texts[request.count - 1] = word(position, write_id(position, after) - position)
        cdef double started = fast_path.time()
        # The client's own wait is no reason to report the change.
        own = blocked.woken_by if fast_path.observed.get(blocked.woken_by) == 1 else None
        if own is not None:
            del fast_path.observed[own]
        fast_path.session, fast_path.resp3, fast_path.propagated = <PyObject *>session, session.resp3, False
        try:
            if not fast_path.take(&request):
                return False
            reply, wrote = fast_path.out[before : fast_path.size], fast_path.propagated
        finally:
            fast_path.session, fast_path.resp3, fast_path.size, fast_path.propagated, fast_path.stale = (
                outer,
                resp3,
                before,
                propagated,
                True,
            )
            if own is not None:
                fast_path.observed[own] = 1
        if fast_path.propagation_size:
            fast_path.flush_propagation()
        if wrote:
            session.written = fast_path.propagation.offset()
        self.finish(session, blocked, known, reply, fast_path.time() - started)
        return True


cdef bint is_met(need, PyObject *value) except -1:
    """``_is_met``."""
    if type(need) is not bytes:
        return need is None or value != NULL
    if value == NULL or type(<object>value) is not StreamValue:
        return True
    group = (<dict>(<object>value).groups).get(need)
    return group is None or (<object>value).last_id > group.last_id
