# Functions that pass a client's state, replies and input to Python; part of core.pyx.

cdef int sync_session(Lane lane, Turn *turn) except -1:
    """Update the session's counters and last command."""
    if turn.answered:
        field_add(turn.session, SESSION.commands, turn.answered)
        turn.answered = 0
        field_set(turn.session, SESSION.last_command, lane.last.name)
    if lane.queued:
        field_add(turn.session, SESSION.queue_bytes, lane.queued)
        lane.queued = 0
        lane.engine.clients.limits.bound_input(<object>turn.session)
    return 0


cdef int hand_over(Lane lane, Turn *turn) except -1:
    """Update counters and propagate pending writes before Python continues, so that WAIT covers them and no later
    write overtakes them."""
    sync_session(lane, turn)
    field_set(turn.session, SESSION.last_seen, lane.engine_now)
    if lane.counted:
        book_calls(lane)
    if lane.propagation_size:
        lane.flush_propagation()
    if turn.wrote:
        turn.wrote = False
        field_set(turn.session, SESSION.written, lane.propagation.offset())
    return 0


cdef int spill(Lane lane, Turn *turn) except -1:
    """Move a client's replies to its session, where later ones will follow."""
    turn.spilled = True
    if lane.size > turn.first:
        (<list>field_get(turn.session, SESSION.out)).append(
            PyBytes_FromStringAndSize(lane.out + turn.first, lane.size - turn.first)
        )
        lane.size = turn.first
    return 0


cdef int fall_back(Lane lane, Turn *turn, const char *start) except -1:
    """Leave the client's input from ``start`` on to Python."""
    hand_over(lane, turn)
    spill(lane, turn)
    close_run(lane)
    turn.over = True
    lane.stale = lane.called_python = True
    if lane.applying_stream:
        lane.left = start
        return restart_clocks(lane)
    rest = PyBytes_FromStringAndSize(start, turn.end - start)
    if turn.owner == Py_None:
        lane.rest = rest
    else:
        lane.host.fall_back(<object>turn.owner, rest)
    return restart_clocks(lane)


cdef object give_way(Lane lane):
    """During a busy script: release the replies of this round's earlier clients, and leave the later clients' input
    to Python."""
    cdef Turn *turns = lane.turns
    cdef Turn *turn
    cdef int i
    if turns == NULL:
        return
    lane.turns = NULL  # once is enough
    for i in range(lane.turn_count):
        turn = &turns[i]
        if i < lane.current and turn.last > turn.first:
            # They precede what later turns have added to the session, such as the reply to a blocking command.
            (<object>field_get(turn.session, SESSION.out)).insert(0, lane.out[turn.first:turn.last])
            turn.last = turn.first
            lane.host.answered(<object>turn.owner)
        if i < lane.current and turn.rest != NULL:  # the rest of this request may be read meanwhile
            rest, turn.rest = turn.rest[:turn.end - turn.rest], NULL
            lane.host.fall_back(<object>turn.owner, rest)
        elif i > lane.current and not turn.over:
            turn.over = True
            lane.host.fall_back(<object>turn.owner, PyBytes_FromStringAndSize(turn.begin, turn.end - turn.begin))


cdef list unanswered(Lane lane):
    """The sessions whose replies are in the lane's buffer, while it runs a round."""
    cdef Turn *turn
    cdef list sessions = []
    cdef int i
    for i in range(0 if lane.turns == NULL else lane.current + 1):
        turn = &lane.turns[i]
        if (lane.size if i == lane.current else turn.last) > turn.first:
            sessions.append(<object>turn.session)
    return sessions


cdef int finish_turn(Lane lane, Turn *turn) except -1:
    """A client's turn has ended."""
    sync_session(lane, turn)
    field_set(turn.session, SESSION.last_seen, lane.engine_now)
    if field_get(<PyObject *>lane.context, CONTEXT.requester) != Py_None:
        field_set(<PyObject *>lane.context, CONTEXT.requester, None)
    if turn.spilled or field_get(turn.session, SESSION.ends) == Py_True:
        spill(lane, turn)
        if not turn.over and turn.owner != Py_None:
            lane.host.answered(<object>turn.owner)
    turn.last = lane.size
    return 0
