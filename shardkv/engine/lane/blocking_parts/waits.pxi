# ``BlockedClients`` without its Python calls; part of blocking.pyx. The state stays in that object.

cdef Py_ssize_t BLOCKED = field_offset(Session, b"blocked", b"Blocked | None")
cdef Py_ssize_t PLAIN = field_offset(Session, b"plain", b"bool")
cdef Py_ssize_t ON_LANE = field_offset(Session, b"on_lane", b"bool")
cdef Py_ssize_t QUEUES_ON_LANE = field_offset(Session, b"queues_on_lane", b"bool")
cdef Py_ssize_t INDEX = field_offset(Database, b"index", b"int")
cdef tuple BLOCKED_FIELDS = Blocked.__slots__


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

    cdef Lane lane
    cdef object waiting, observed, locks, xreadgroup
    cdef dict blocked, by_key, group_readers
    cdef list defaults  #: of the fields of a ``Blocked``

    def __init__(self, Lane lane):
        self.lane, self.waiting, self.observed = lane, lane.waiting, lane.engine.observers.observed
        self.blocked, self.by_key, self.group_readers = self.waiting._blocked, self.waiting._by_key, self.waiting.group_readers
        self.locks, self.xreadgroup = lane.engine.sharding.locks, lane.engine.commands.names.table["xreadgroup"]
        usual = Blocked((), None, None, NullArray, None, None, None, 0)
        self.defaults = [getattr(usual, name) for name in Blocked.__slots__]

    cdef int begin(self, ctx, tuple keys, long long milliseconds, attempt, need, after) except -1:
        """``Context.block`` and ``BlockedClients.add``, for a client of the lane."""
        cdef int i
        session, db, now, waiting = ctx.session, ctx.db, ctx.now, self.waiting
        blocked = PyType_GenericAlloc(<PyTypeObject *>Blocked, 0)
        for i in range(len(self.defaults)):
            setattr(blocked, BLOCKED_FIELDS[i], self.defaults[i])
        blocked.keys, blocked.attempt, blocked.db, blocked.since, blocked.after = keys, attempt, db, now, after
        blocked.command, blocked.words = ctx.command, ctx.words
        blocked.needs_key, blocked.group = need is True, None if need is True else need
        field_set(<PyObject *>session, BLOCKED, blocked)
        field_set(<PyObject *>session, PLAIN, False)
        field_set(<PyObject *>session, ON_LANE, False)
        field_set(<PyObject *>session, QUEUES_ON_LANE, False)
        self.blocked[session] = blocked
        if milliseconds:
            self.lane.called_python |= milliseconds < SOON
            blocked.deadline = deadline = now + milliseconds
            waiting.timed += 1
            waiting._remember(session, blocked, deadline)
        for key in keys:
            place = (<object>field_get(<PyObject *>db, INDEX), key)
            waiters = self.by_key.get(place)
            if waiters is None:
                waiters = self.by_key[place] = Waiters()
                waiters.needs = {}
            waiters[session] = need
            count(waiters.needs, need, 1)
            if type(need) is bytes:
                count(self.group_readers, place, 1)
            if self.observed.declared:
                count(self.lane.observed, key, 1)
            else:
                self.observed.add(key)
        return 0

    cdef int finish(self, session, blocked, CommandEntry known, bytes reply, double seconds) except -1:
        """``BlockedClients.end``. The last attempt has taken ``seconds``."""
        cdef Lane lane = self.lane
        del self.blocked[session]
        if blocked.deadline is not None:
            self.waiting.timed -= 1
        for key in <tuple>blocked.keys:
            place = (blocked.db.index, key)
            waiters = self.by_key[place]
            count(waiters.needs, waiters.pop(session), -1)
            if known.command is self.xreadgroup:
                count(self.group_readers, place, -1)
            count(lane.observed, key, -1)
            if not waiters:
                del self.by_key[place]
        field_set(<PyObject *>session, BLOCKED, None)
        session.refresh()
        cdef double spent = <double>blocked.spent + seconds
        lane.count_calls(known, 1, spent * 1e6)
        lane.book_calls()
        if spent >= lane.slow:
            lane.observer.held_up("command-unblocking", seconds)
            lane.observer.note_slow(session, known.command, blocked.words, spent)
        if len(reply) >= lane.large_reply:
            lane.observer.answered(session, blocked.words, None, len(reply))
        (<list>session.out).append(reply)
        lane.engine.world.wake(session)
        return 0

    cdef inline bint is_usual(self, session, blocked, CommandEntry known) except -1:
        cdef Lane lane = self.lane
        if not known.delegates or lane.applying_stream or lane.timed or not lane.readiness.calm:
            return False
        return not (blocked.elsewhere or session.reply_off or session.no_touch)

    def time_out(self, session, blocked):
        cdef CommandEntry known = self.lane.entry_of_command(blocked.command)
        if blocked.on_timeout is not NullArray or not self.is_usual(session, blocked, known):
            return False
        self.finish(session, blocked, known, b"_\r\n" if session.resp3 else b"*-1\r\n", 0)
        return True

    def serve_key(self, tuple place, waiters):
        cdef Request found = new_request()
        cdef bytes key = place[1]
        found.key, found.slot = <PyObject *>key, slot_of(key, len(key))
        while waiters and not (self.locks.holds or self.lane.locked):
            session = next(iter(waiters))
            blocked, need = self.blocked[session], waiters[session]
            if not self.open(blocked.db) or not self.lane.locate(&found):
                return False
            if not is_met(need, found.value):
                return len(<dict>waiters.needs) == 1
            blocked.woken_by = key
            if not self.serve(session, blocked):
                return False
        return not waiters

    cdef bint open(self, db) except -1:
        cdef Lane lane = self.lane
        lane.stale = lane.keeps_keys = True
        lane.open(<PyObject *>db)
        lane.keeps_keys = False
        return not (lane.reports_changes or lane.propagation_size)

    cpdef bint serve(self, session, blocked) except -1:
        cdef CommandEntry known = self.lane.entry_of_command(blocked.command)
        cdef bint served = self.is_usual(session, blocked, known) and self.open(blocked.db) and self.try_path(session, blocked, known)
        self.lane.called_python |= not served
        return served

    cdef bint try_path(self, session, blocked, CommandEntry known) except -1:
        cdef Lane lane = self.lane
        cdef Word[WORDS_MAX] texts
        cdef Request request = new_request()
        cdef PyObject *outer = lane.session
        cdef size_t before = lane.size
        cdef bint propagated = lane.propagated, resp3 = lane.resp3, wrote
        cdef char[48] position
        cdef Id after
        if not read_words(&request, known, blocked.words, texts) or not lane.permits(<PyObject *>session, known, &request):
            return False
        if blocked.after is not None:
            id = blocked.after
            read_id(<PyObject *>id, &after)
            texts[request.count - 1] = word(position, write_id(position, after) - position)
        cdef double started = lane.time()
        # The client's own wait is no reason to report the change.
        own = blocked.woken_by if lane.observed.get(blocked.woken_by) == 1 else None
        if own is not None:
            del lane.observed[own]
        lane.session, lane.resp3, lane.propagated = <PyObject *>session, session.resp3, False
        try:
            if not lane.take(&request):
                return False
            reply, wrote = lane.out[before : lane.size], lane.propagated
        finally:
            lane.session, lane.resp3, lane.size, lane.propagated, lane.stale = outer, resp3, before, propagated, True
            if own is not None:
                lane.observed[own] = 1
        if lane.propagation_size:
            lane.flush_propagation()
        if wrote:
            session.written = lane.propagation.offset()
        self.finish(session, blocked, known, reply, lane.time() - started)
        return True


cdef bint is_met(need, PyObject *value) except -1:
    """``_is_met``."""
    if type(need) is not bytes:
        return need is None or value != NULL
    if value == NULL or type(<object>value) is not StreamValue:
        return True
    group = (<dict>(<object>value).groups).get(need)
    return group is None or (<object>value).last_id > group.last_id
