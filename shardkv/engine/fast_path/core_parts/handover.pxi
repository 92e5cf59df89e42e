# Functions that pass a client's state, replies and input to Python; part of core.pyx.

cdef int sync_session(FastPath fast_path, Turn *turn) except -1:
    """Update the session's counters and last command."""
    if turn.answered:
        field_add(turn.session, SESSION.commands, turn.answered)
        field_add(field_get(turn.session, SESSION.db), DB_REQUESTS, turn.answered)
        turn.answered = 0
        field_set_str(turn.session, SESSION.last_command, fast_path.last.name)
    if fast_path.queued:
        field_add(turn.session, SESSION.queue_bytes, fast_path.queued)
        fast_path.queued = 0
        fast_path.engine.clients.limits.bound_input(<object>turn.session)
    return 0


cdef int hand_over(FastPath fast_path, Turn *turn) except -1:
    """Update counters and propagate pending writes before Python continues, so that WAIT covers them and no later
    write overtakes them."""
    sync_session(fast_path, turn)
    field_set_int(turn.session, SESSION.last_seen, fast_path.engine_now)
    if fast_path.unflushed_count:
        flush_calls(fast_path)
    if fast_path.propagation_size:
        fast_path.flush_propagation()
    if turn.wrote:
        turn.wrote = False
        note_write(fast_path, turn.session)
    return 0


cdef inline int note_write(FastPath fast_path, PyObject *session) except -1:
    """The compiled version of ``Propagation.note_write``."""
    cdef PyObject *synced = field_get(<PyObject *>fast_path.propagation.in_python, SYNCED_WRITES)
    field_set_int(session, SESSION.written, fast_path.propagation.offset())
    field_set_int(session, SESSION.aof_period, field_int_object(synced, AOF_PERIOD))
    return 0


cdef int spill(FastPath fast_path, Turn *turn) except -1:
    """Move a client's replies to its session, where later ones will follow."""
    turn.spilled = True
    if fast_path.size > turn.first + BLOCKS_FROM:
        spill_blocks(fast_path, turn)
    elif fast_path.size > turn.first:
        field_list(turn.session, SESSION.out).append(
            PyBytes_FromStringAndSize(fast_path.out + turn.first, fast_path.size - turn.first)
        )
        fast_path.size = turn.first
    return 0


cdef int spill_blocks(FastPath fast_path, Turn *turn) except -1:
    """Move very large replies in pieces, the last first. The buffer shrinks meanwhile, so they are never held twice."""
    cdef list blocks = []
    cdef size_t start
    cdef char *smaller
    while fast_path.size > turn.first:
        start = fast_path.size - min(<size_t>BLOCK, fast_path.size - turn.first)
        blocks.append(PyBytes_FromStringAndSize(fast_path.out + start, fast_path.size - start))
        fast_path.size = start
        smaller = <char *>PyMem_Realloc(fast_path.out, start + BLOCK)
        if smaller != NULL:
            fast_path.out, fast_path.capacity = smaller, start + BLOCK
    field_list(turn.session, SESSION.out).extend(reversed(blocks))
    return 0


cdef int reply_after_notices(Turn *turn) except -1:
    """Keep the replies behind a notice that the slow log has queued for another node (``slow_log_senders``)."""
    if field_list_size(turn.session, SESSION.out) and (<object>turn.session).names_senders:
        turn.spilled = True
    return 0


cdef int end_long_call(FastPath fast_path, Turn *turn) except -1:
    """After a handler that may have taken long (``long_calls.pxd``), move a very large reply and advance the time."""
    reply_after_notices(turn)
    if fast_path.size > turn.first + BLOCKS_FROM:
        spill(fast_path, turn)
    if read_clock(fast_path) - fast_path.began >= HANDLER_SECONDS_MOST:
        hand_over(fast_path, turn)
        flush_streak(fast_path)
        fast_path.called_python = True
        fast_path.engine.time.catch_up()
        restart_clocks(fast_path)
    return 0


cdef int fall_back(FastPath fast_path, Turn *turn, const char *start) except -1:
    """Leave the client's input from ``start`` on to Python."""
    hand_over(fast_path, turn)
    spill(fast_path, turn)
    flush_streak(fast_path)
    turn.handed_over = True
    fast_path.stale = fast_path.called_python = True
    if fast_path.applying_stream:
        fast_path.left = start
        return restart_clocks(fast_path)
    rest = PyBytes_FromStringAndSize(start, turn.end - start)
    if turn.owner == Py_None:
        fast_path.rest = rest
    else:
        fast_path.host.fall_back(<object>turn.owner, rest)
    return restart_clocks(fast_path)


cdef object give_way(FastPath fast_path):
    """During a busy script: release the replies of this round's earlier clients, and leave the later clients' input
    to Python."""
    cdef Turn *turns = fast_path.turns
    cdef Turn *turn
    cdef int i
    if turns == NULL:
        return
    fast_path.turns = NULL  # A second call in this round does nothing.
    for i in range(fast_path.turn_count):
        turn = &turns[i]
        if i < fast_path.current and turn.last > turn.first:
            # These replies precede what later turns have added to the session, such as the reply to a blocking command.
            field_list(turn.session, SESSION.out).insert(0, fast_path.out[turn.first:turn.last])
            turn.last = turn.first
            fast_path.host.answered(<object>turn.owner)
        if i < fast_path.current and turn.rest != NULL:  # The rest of this request may be read meanwhile.
            rest, turn.rest = turn.rest[:turn.end - turn.rest], NULL
            fast_path.host.fall_back(<object>turn.owner, rest)
        elif i > fast_path.current and not turn.handed_over:
            turn.handed_over = True
            fast_path.host.fall_back(<object>turn.owner, PyBytes_FromStringAndSize(turn.begin, turn.end - turn.begin))


cdef list unanswered(FastPath fast_path):
    """The sessions whose replies are in the fast path's buffer, while it runs a round."""
    cdef Turn *turn
    cdef list sessions = []
    cdef int i
    for i in range(0 if fast_path.turns == NULL else fast_path.current + 1):
        turn = &fast_path.turns[i]
        if (fast_path.size if i == fast_path.current else turn.last) > turn.first:
            sessions.append(<object>turn.session)
    return sessions


cdef int finish_turn(FastPath fast_path, Turn *turn) except -1:
    """End a client's turn: update its session, and tell the host if the session has replies."""
    sync_session(fast_path, turn)
    field_set_int(turn.session, SESSION.last_seen, fast_path.engine_now)
    if turn.spilled or field_bool(turn.session, SESSION.ends):
        spill(fast_path, turn)
        if not turn.handed_over and turn.owner != Py_None:
            fast_path.host.answered(<object>turn.owner)
    turn.last = fast_path.size
    return 0
