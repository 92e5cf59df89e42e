# Applies the stream of a primary, or an AOF; part of core.pyx.

cdef enum:
    FITTING_WORDS = WORDS >> 1  #: a request of this size always finds room in a window

cdef enum Shape:
    WHOLE, INCOMPLETE, UNUSUAL

cdef bytes ALL_SERVED = b"\x01" * SLOT_COUNT, ASKS = GETACK
cdef object MULTI = TABLE["multi"], EXEC = TABLE["exec"], SELECT = TABLE["select"], PUBLISH = TABLE["publish"]
cdef object XGROUP = TABLE["xgroup"], SETID = TABLE["xgroup|setid"]


cdef inline bint can_follow(Lane lane, Request *request) except -1:
    """Whether a request needs nothing of what ``PrimaryFeed`` or ``Replay`` does around a command. XGROUP SETID, which
    follows every delivery to a consumer group, gets the entry of its subcommand."""
    if (<CommandEntry>request.known).command is XGROUP and request.count > 1 and is_word(&request.word[1], b"SETID", 5):
        setid = lane.entry_of_command(SETID)
        request.known = <PyObject *>setid
    cdef CommandEntry known = <CommandEntry>request.known
    if not known.fewest <= request.count <= known.most:
        return False
    if known.writes:
        return (known.keyed and not known.scripted) or known.command is SETID
    return known.command is SELECT or (known.command is PUBLISH and not lane.replaying)


cdef Shape transaction_at(Lane lane, const char *start, const char *end) except *:
    """Look ahead from the end of a MULTI. Only a transaction that the lane can finish is begun."""
    cdef Word[FITTING_WORDS] words
    cdef Request request = new_request()
    cdef Turn turn = new_turn()
    turn.at, turn.end = start, end
    request.word = words
    while turn.at < end:
        if turn.at[0] != c"*":
            return UNUSUAL
        if not lane.cut(&turn, &request, FITTING_WORDS):
            return INCOMPLETE if turn.cut_short else UNUSUAL
        if (<CommandEntry>request.known).command is EXEC and request.count == 1:
            return WHOLE
        if not can_follow(lane, &request) or not (<CommandEntry>request.known).queueable:
            return UNUSUAL
    return INCOMPLETE


cdef int follow(Lane lane, Turn *turn, Request *request) except -1:
    """Apply a request. The reply is discarded, but an error is reported. A transaction collects in ``lane.ended``."""
    cdef bint follows = can_follow(lane, request)
    cdef CommandEntry known = <CommandEntry>request.known
    cdef size_t before = lane.size
    cdef Shape shape = UNUSUAL
    if lane.ended is not None:
        if known.command is not EXEC:
            (<list>lane.ended).append((known.command, words_of(lane, request)))
            return 0
    elif not follows:
        if not lane.replaying and request.end - request.start == len(ASKS) and not memcmp(request.start, <char *>ASKS, len(ASKS)):
            lane.propagation.asked = request.start
            return 0
        if known.command is MULTI and request.count == 1:
            shape = transaction_at(lane, request.end, turn.end)
        if lane.replaying and (shape == WHOLE or (known.command is EXEC and request.count == 1)):
            return 0  # nobody sees the data between the commands of an AOF
        if shape == WHOLE:
            lane.record_call(turn, request, before)
            lane.ended, lane.stale = [], False  # nothing closes the lane until EXEC
            return 0
        lane.partial = shape == INCOMPLETE
        lane.refused = NULL if lane.partial else request.end
        return fall_back(lane, turn, request.start)
    elif lane.take(request):
        lane.size = before
        return lane.record_call(turn, request, before)
    words = words_of(lane, request)
    invoke(lane, turn, known, words)
    failure, lane.failure, lane.ended = lane.failure, None, None
    if failure is not None:
        for error in failure if type(failure) is list else [failure]:
            lane.disagree(words, error)
    return 0


cdef Py_ssize_t offset_mark_size(const char *at, const char *end) noexcept:
    """The length of the ``written_mark`` that begins here (``persist/aof/marks.py``), or 0."""
    cdef Py_ssize_t size = 4
    if end - at < size or memcmp(at, b"#W:0", size):
        return 0
    while size < min(end - at, 21) and c"0" <= at[size] <= c"9":
        size += 1
    return size + 2 if end - at >= size + 2 and not memcmp(at + size, b"\r\n", 2) else 0


cdef Py_ssize_t checksum_mark_size(const char *at, const char *end) noexcept:
    """The length of the checksum's annotation that begins here (``persist/aof/checksums.py``), or 0."""
    cdef Py_ssize_t size = 3
    if end - at < size or memcmp(at, b"#C:", size):
        return 0
    while size < end - at and at[size] != c"\n":
        size += 1
    return size + 1 if size < end - at else 0
