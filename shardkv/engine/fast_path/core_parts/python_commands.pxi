# Functions that call Python commands; part of core.pyx.

cdef list words_of(FastPath fast_path, Request *request):
    cdef list words = []
    cdef int i
    for i in range(request.count):
        if i == 1 and request.key != NULL:
            words.append(<object>request.key)
        else:
            words.append(PyBytes_FromStringAndSize(request.word[i].text, request.word[i].size))
    return words


cdef int run_unhandled(FastPath fast_path, Turn *turn, Request *request) except -1:
    """Run a request that no handler has answered. Try its subcommand's handler, and then the Python command."""
    cdef CommandEntry cmd
    cdef list words = words_of(fast_path, request)
    cdef size_t before = fast_path.size
    cmd = <CommandEntry>request.cmd
    if cmd.fewest == NEVER or request.count > cmd.most:  # Too many words can mean a subcommand, as with COMMAND.
        command = subcommand_of(cmd, words) or fast_path.look_up(words)
        cmd = None if command is None else fast_path.entry_of_command(command)
        if cmd is not None and cmd.fewest <= request.count <= cmd.most:
            if cmd.traits & fast_path.gated or not is_permitted(fast_path, turn.session, cmd, request):
                return run_gated(fast_path, turn, words)
            # A command with an unusual name (rename-command) comes this way too, without the key that its handler
            # needs.
            if cmd.handler != NULL and not cmd.keyed:
                request.cmd = <PyObject *>cmd  # The handler of a subcommand looks up its key itself.
                if run_handler(fast_path, cmd, request):
                    fast_path.check_memory()
                    return fast_path.record_call(turn, request, before)
    if (
        cmd is None
        or not cmd.fewest <= request.count <= cmd.most
        or not is_served_here(fast_path, request, cmd, words)
    ):
        return run_gated(fast_path, turn, words)
    return invoke(fast_path, turn, cmd, words)


cdef int run_gated(FastPath fast_path, Turn *turn, list words) except -1:
    """Run a request through the gates."""
    hand_over(fast_path, turn)
    spill(fast_path, turn)
    fast_path.stale = fast_path.called_python = True
    flush_streak(fast_path)
    if fast_path.slot_counts is None:
        fast_path.engine.perform(<object>turn.session, words)
    else:
        fast_path.slot_counts.measure(fast_path.engine.perform, <object>turn.session, words)
    return restart_clocks(fast_path)


cdef bint is_served_here(FastPath fast_path, Request *request, CommandEntry cmd, list words) except -1:
    if not fast_path.routing or (cmd.keyless and not cmd.command.routed):
        return True
    if cmd.scripted and request.count > 3 and words[2] == b"1" and not fast_path.engine.sharding.spanning:
        return fast_path.served[slot_of(request.word[3].text, request.word[3].size)] != 0
    if cmd.single and request.key != NULL:
        return fast_path.served[request.slot] != 0
    return fast_path.engine.commands.routes.stays(<object>fast_path.session, cmd.command, words)


cdef int invoke(FastPath fast_path, Turn *turn, CommandEntry cmd, list words) except -1:
    """Call the Python command, with timing, propagation and reply. This mirrors ``Commands.call``."""
    cdef PyObject *session = turn.session
    cdef PyObject *context = <PyObject *>fast_path.context
    cdef PyObject *db
    cdef PyObject *changes
    cdef double started, ended, seconds
    cdef size_t before = fast_path.size
    cdef Py_ssize_t first_reply
    cdef bint failed = False, silent
    if cmd is not fast_path.last or cmd.keyless:
        flush_streak(fast_path)
    if cmd.scripted and not (turn.answered or turn.wrote or fast_path.queued or fast_path.propagation_size):
        # The statistics are flushed only when the script could see them.
        field_set_int(session, SESSION.last_seen, fast_path.engine_now)
    else:
        hand_over(fast_path, turn)
    fast_path.stale = True
    # Scripts, blocking commands and EXEC set this flag themselves.
    fast_path.called_python |= not (cmd.scripted or cmd.delegates) and fast_path.exec_queue is None
    db = field_get(session, SESSION.db)
    field_set(context, CONTEXT.session, <object>session)
    field_set(context, CONTEXT.db, <object>db)
    field_set_int(context, CONTEXT.dirty, ZERO)
    field_set_optional_list(context, CONTEXT.effects, None)
    field_set_int(context, CONTEXT.inside, ONE if fast_path.replaying else ZERO)  # Commands of an AOF never block.
    field_set(context, CONTEXT.command, cmd.command)
    field_set_list(context, CONTEXT.words, words)
    field_set(context, CONTEXT.client, <object>session)
    field_set_str(session, SESSION.last_command, cmd.name)
    field_add(session, SESSION.commands, 1)
    field_add(db, DB_REQUESTS, 1)
    if cmd.scripted:
        field_set_bool(context, IN_SCRIPT, True)
    first_reply = field_list_size(session, SESSION.out)
    started = read_clock(fast_path)
    try:
        reply = cmd.run(fast_path.context, words)
    except ReplyError as error:
        reply = error.as_reply()
        failed = True
    finally:
        if cmd.scripted:
            field_set_bool(context, IN_SCRIPT, False)
    ended = read_clock(fast_path)
    seconds = ended - started
    if failed or PyObject_TypeCheck(reply, <PyTypeObject *>ERROR):
        if fast_path.applying_stream:
            fast_path.failure = reply
        if not fast_path.replaying:
            field_add(<PyObject *>cmd.stats, CALLS.failed, 1)
            if type(reply) is not ScriptError or not reply.counted:
                fast_path.stats.count_error(reply.code)
    fast_path.stamped = True
    if seconds >= TIMED_ALONE_FROM or cmd is not fast_path.last or not fast_path.calls:
        fast_path.stamp = started  # The previous streak ends where this call began.
        flush_streak(fast_path)
        fast_path.began = started
        fast_path.last = cmd
    fast_path.stamp = ended
    if reply is NO_REPLY and (<object>session).blocked is not None:
        (<object>session).blocked.spent = seconds  # The call is counted when the wait ends.
    else:
        fast_path.calls += 1
    if seconds >= TIMED_ALONE_FROM:
        flush_streak(fast_path)
        if seconds >= fast_path.slow and (<object>session).blocked is None and not fast_path.replaying:
            fast_path.observer.record_slow_command(<object>session, cmd.command, words, seconds)
    if cmd.tracked and field_get(session, SESSION.tracking) != Py_None:
        fast_path.messages.remember_read(<object>session, cmd.command, words)
    changes = borrow_int(context, CONTEXT.dirty)
    if changes != <PyObject *>ZERO or (
        PyList_GET_SIZE(<PyObject *>fast_path.sinks) and fast_path.propagation.has_pending()
    ):
        if PyList_GET_SIZE(<PyObject *>fast_path.sinks):
            fast_path.propagation.send_effects(fast_path.context, words)
        else:
            field_add(field_get(context, CONTEXT.db), DIRTY, PyLong_AsLongLong(changes))
    if seconds >= HANDLER_SECONDS_MOST:
        fast_path.engine.time.catch_up()
    if field_dict_size(<PyObject *>fast_path.waiting, READY):
        flush_streak(fast_path)
        fast_path.waiting.serve()
    fast_path.check_memory()
    if field_list_size(session, SESSION.out) > first_reply:
        # The command has queued output itself; the earlier replies must precede it.
        out = field_list(session, SESSION.out)
        out.insert(first_reply, PyBytes_FromStringAndSize(fast_path.out + turn.first, fast_path.size - turn.first))
        before = fast_path.size = turn.first
        turn.spilled = True
    # CLIENT REPLY, alone or in a transaction, applies to this reply already.
    silent = not field_bool(session, SESSION.plain) and ((<object>session).reply_off or (<object>session).reply_skip)
    if reply is not NO_REPLY and not fast_path.applying_stream and not silent:
        fast_path.resp3 = field_bool(session, SESSION.resp3)  # HELLO answers in the protocol it has chosen.
        if is_large(<PyObject *>reply):
            spill(fast_path, turn)
            out = field_list(session, SESSION.out)
            first_reply = PyList_GET_SIZE(<PyObject *>out)
            respond(out, reply, fast_path.resp3)
            before = sum(map(len, out[first_reply:]))
        else:
            write_reply(fast_path, reply, 0)
            before = fast_path.size - before
            if before > BLOCKS_FROM:
                spill(fast_path, turn)
        if before >= fast_path.large_reply:
            fast_path.observer.log_large_reply(<object>session, words, reply, before, fast_path.exec_queue)
    if field_get(<PyObject *>fast_path.messages, MESSAGES.held) != Py_None:
        spill(fast_path, turn)
        fast_path.messages.replied()
    if silent and (<object>session).reply_skip:
        (<object>session).reply_skip -= 1
        (<object>session).refresh()
    return 0 if fast_path.calls else restart_clocks(fast_path)
