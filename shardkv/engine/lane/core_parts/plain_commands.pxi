# Functions that call plain commands and encode their replies; part of core.pyx.

cdef list words_of(Lane lane, Request *request):
    cdef list words = []
    cdef int i
    for i in range(request.count):
        if i == 1 and request.key != NULL:
            words.append(<object>request.key)
        else:
            words.append(PyBytes_FromStringAndSize(request.word[i].text, request.word[i].size))
    return words


cdef int call_plain(Lane lane, Turn *turn, Request *request) except -1:
    """Run the plain command."""
    cdef CommandEntry known
    cdef list words = words_of(lane, request)
    cdef size_t before = lane.size
    known = <CommandEntry>request.known
    if known.fewest == NEVER or request.count > known.most:  # COMMAND is a container, too
        command = subcommand_of(known, words) or lane.look_up(words)
        known = None if command is None else lane.entry_of_command(command)
        if known is not None and known.fewest <= request.count <= known.most:
            if known.traits & lane.gated or not is_permitted(lane, turn.session, known, request):
                return perform(lane, turn, words)
            # A command with an unusual name (rename-command) comes this way too, without the key that its path needs.
            if known.path != NULL and not known.keyed:
                request.known = <PyObject *>known  # the path of a subcommand looks up its key itself
                if run_path(lane, known, request):
                    lane.check_memory()
                    return lane.record_call(turn, request, before)
    if known is None or not known.fewest <= request.count <= known.most or not served_here(lane, request, known, words):
        return perform(lane, turn, words)
    return invoke(lane, turn, known, words)


cdef int perform(Lane lane, Turn *turn, list words) except -1:
    """Run a request through the gates."""
    hand_over(lane, turn)
    spill(lane, turn)
    lane.stale = lane.called_python = True
    close_run(lane)
    if lane.slot_counts is None:
        lane.engine.perform(<object>turn.session, words)
    else:
        lane.slot_counts.measure(lane.engine.perform, <object>turn.session, words)
    return restart_clocks(lane)


cdef bint served_here(Lane lane, Request *request, CommandEntry known, list words) except -1:
    if not lane.routing or (known.keyless and not known.command.routed):
        return True
    if known.scripted and request.count > 3 and words[2] == b"1" and not lane.engine.sharding.spanning:
        return lane.served[slot_of(request.word[3].text, request.word[3].size)] != 0
    if known.single and request.key != NULL:
        return lane.served[request.slot] != 0
    return lane.engine.commands.routes.stays(<object>lane.session, known.command, words)


cdef int invoke(Lane lane, Turn *turn, CommandEntry known, list words) except -1:
    """Call the plain command, with timing, propagation and reply. This mirrors ``Commands.call``."""
    cdef PyObject *session = turn.session
    cdef PyObject *context = <PyObject *>lane.context
    cdef PyObject *db
    cdef PyObject *changes
    cdef double started, ended, seconds
    cdef size_t before = lane.size
    cdef Py_ssize_t first_reply
    cdef bint failed = False, silent
    if known is not lane.last or known.keyless:
        close_run(lane)
    if known.scripted and not (turn.answered or turn.wrote or lane.queued or lane.propagation_size):
        field_set(session, SESSION.last_seen, lane.engine_now)  # statistics are booked when a script could see them
    else:
        hand_over(lane, turn)
    lane.stale = True
    lane.called_python |= not (known.scripted or known.delegates) and lane.ended is None  # those say so themselves
    db = field_get(session, SESSION.db)
    field_set(context, CONTEXT.session, <object>session)
    field_set(context, CONTEXT.db, <object>db)
    field_set(context, CONTEXT.dirty, ZERO)
    field_set(context, CONTEXT.effects, None)
    field_set(context, CONTEXT.inside, ONE if lane.replaying else ZERO)  # commands of an AOF never block
    field_set(context, CONTEXT.command, known.command)
    field_set(context, CONTEXT.words, words)
    field_set(context, CONTEXT.client, <object>session)
    field_set(context, CONTEXT.requester, <object>session)  # until the end of the turn
    field_set(session, SESSION.last_command, known.name)
    field_add(session, SESSION.commands, 1)
    if known.scripted:
        field_set(context, IN_SCRIPT, True)
    first_reply = PyList_GET_SIZE(field_get(session, SESSION.out))
    started = read_clock(lane)
    try:
        reply = known.run(lane.context, words)
    except ReplyError as error:
        reply = error.as_reply()
        failed = True
    finally:
        if known.scripted:
            field_set(context, IN_SCRIPT, False)
    ended = read_clock(lane)
    seconds = ended - started
    if failed or PyObject_TypeCheck(reply, <PyTypeObject *>ERROR):
        if lane.applying_stream:
            lane.failure = reply
        if not lane.replaying:
            field_add(<PyObject *>known.stats, CALLS.failed, 1)
            if type(reply) is not ScriptError or not reply.counted:
                lane.stats.error(reply.code)
    lane.stamped = True
    if seconds >= ALONE or known is not lane.last or not lane.calls:
        lane.stamp = started  # where the run before this call ends
        close_run(lane)
        lane.began = started
        lane.last = known
    lane.stamp = ended
    if reply is NO_REPLY and (<object>session).blocked is not None:
        (<object>session).blocked.spent = seconds  # the call is counted when the wait ends
    else:
        lane.calls += 1
    if seconds >= ALONE:
        close_run(lane)
        if seconds >= lane.slow and (<object>session).blocked is None and not lane.replaying:
            lane.observer.took(<object>session, known.command, words, seconds)
    if known.tracked and field_get(session, SESSION.tracking) != Py_None:
        lane.messages.remember_read(<object>session, known.command, words)
    changes = field_get(context, CONTEXT.dirty)
    if changes != <PyObject *>ZERO or (PyList_GET_SIZE(<PyObject *>lane.sinks) and lane.propagation.has_pending()):
        if PyList_GET_SIZE(<PyObject *>lane.sinks):
            lane.propagation.send_effects(lane.context, words)
        else:
            field_add(field_get(context, CONTEXT.db), DIRTY, PyLong_AsLongLong(changes))
    if seconds >= EXACT:
        lane.engine.time.catch_up()
    if PyDict_GET_SIZE(field_get(<PyObject *>lane.waiting, READY)):
        close_run(lane)
        lane.waiting.serve()
    lane.check_memory()
    if PyList_GET_SIZE(field_get(session, SESSION.out)) > first_reply:
        # The command has queued output itself; the earlier replies must precede it.
        out = <object>field_get(session, SESSION.out)
        out.insert(first_reply, PyBytes_FromStringAndSize(lane.out + turn.first, lane.size - turn.first))
        before = lane.size = turn.first
        turn.spilled = True
    # CLIENT REPLY, alone or in a transaction, applies to this reply already.
    silent = field_get(session, SESSION.plain) != Py_True and ((<object>session).reply_off or (<object>session).reply_skip)
    if reply is not NO_REPLY and not lane.applying_stream and not silent:
        lane.resp3 = field_get(session, SESSION.resp3) == Py_True  # HELLO answers in the protocol it has chosen
        if is_large(<PyObject *>reply):
            spill(lane, turn)
            out = <object>field_get(session, SESSION.out)
            first_reply = PyList_GET_SIZE(<PyObject *>out)
            respond(out, reply, lane.resp3)
            before = sum(map(len, out[first_reply:]))
        else:
            write_reply(lane, reply)
            before = lane.size - before
        if before >= lane.large_reply:
            lane.observer.answered(<object>session, words, reply, before, lane.ended)
    if field_get(<PyObject *>lane.messages, MESSAGES.held) != Py_None:
        spill(lane, turn)
        lane.messages.replied()
    if silent and (<object>session).reply_skip:
        (<object>session).reply_skip -= 1
        (<object>session).refresh()
    return 0 if lane.calls else restart_clocks(lane)


cdef int write_reply(Lane lane, object reply) except -1:
    """Encode a reply."""
    cdef PyObject *item
    cdef Py_ssize_t i, count
    if type(reply) is bytes:
        return add_reply_bulk(lane, PyBytes_AS_STRING(<PyObject *>reply), PyBytes_GET_SIZE(<PyObject *>reply))
    if type(reply) is int:
        return add_reply_integer(lane, reply)
    if reply is None:
        return add_reply_nil(lane)
    if reply is OK:
        return add_reply(lane, b"+OK\r\n", 5)
    if type(reply) is ENCODED:
        return add_reply(lane, PyBytes_AS_STRING(<PyObject *>reply), PyBytes_GET_SIZE(<PyObject *>reply))
    if type(reply) is list:
        count = PyList_GET_SIZE(<PyObject *>reply)
        add_reply_number(lane, c"*", count)
        for i in range(count):
            item = PyList_GET_ITEM(<PyObject *>reply, i)
            if PyBytes_CheckExact(item):
                add_reply_bulk(lane, PyBytes_AS_STRING(item), PyBytes_GET_SIZE(item))
            else:
                write_reply(lane, <object>item)
        return DONE
    text = encode(reply, lane.resp3)
    return add_reply(lane, PyBytes_AS_STRING(<PyObject *>text), PyBytes_GET_SIZE(<PyObject *>text))


cdef bint is_large(PyObject *reply) noexcept:
    """Whether a reply contains a string that is too long to copy."""
    cdef Py_ssize_t i
    if isinstance(<object>reply, bytes):
        return PyBytes_GET_SIZE(reply) > LARGE_STRING
    if PyList_CheckExact(reply):
        for i in range(PyList_GET_SIZE(reply)):
            if PyBytes_CheckExact(PyList_GET_ITEM(reply, i)) and is_large(PyList_GET_ITEM(reply, i)):
                return True
    return False
