# Applies the stream of a primary, or an AOF; part of core.pyx.

cdef enum:
    FITTING_WORDS = 2048  #: a request of this size always finds room in a window

cdef enum Shape:
    WHOLE, INCOMPLETE, UNUSUAL

cdef bytes ALL_SERVED = b"\x01" * SLOT_COUNT, ASKS = GETACK
cdef object MULTI = TABLE["multi"], EXEC = TABLE["exec"], SELECT = TABLE["select"], PUBLISH = TABLE["publish"]
cdef object XGROUP = TABLE["xgroup"], SETID = TABLE["xgroup|setid"]


cdef inline bint can_follow(FastPath fast_path, Request *request) except -1:
    """Whether a request needs nothing of what ``PrimaryFeed`` or ``Replay`` does around a command. XGROUP SETID, which
    follows every delivery to a consumer group, gets the entry of its subcommand."""
    if (<CommandEntry>request.known).command is XGROUP and request.count > 1 and is_word(&request.word[1], b"SETID", 5):
        setid = fast_path.entry_of_command(SETID)
        request.known = <PyObject *>setid
    cdef CommandEntry known = <CommandEntry>request.known
    if not known.fewest <= request.count <= known.most:
        return False
    if known.writes:
        return (known.keyed and not known.scripted) or known.command is SETID
    return known.command is SELECT or (known.command is PUBLISH and not fast_path.replaying)


cdef Shape transaction_at(FastPath fast_path, const char *start, const char *end) except *:
    """Look ahead from the end of a MULTI. Only a transaction that the fast path can finish is begun."""
    cdef Word[FITTING_WORDS] words
    cdef Request request = new_request()
    cdef Turn turn = new_turn()
    turn.at, turn.end = start, end
    request.word = words
    while turn.at < end:
        if turn.at[0] != c"*":
            return UNUSUAL
        if not fast_path.cut(&turn, &request, FITTING_WORDS):
            return INCOMPLETE if turn.cut_short else UNUSUAL
        if (<CommandEntry>request.known).command is EXEC and request.count == 1:
            return WHOLE
        if not can_follow(fast_path, &request) or not (<CommandEntry>request.known).queueable:
            return UNUSUAL
    return INCOMPLETE


cdef int follow(FastPath fast_path, Turn *turn, Request *request) except -1:
    """Apply a request. The reply is discarded, but an error is reported. A transaction collects in
    ``fast_path.ended``."""
    cdef bint follows = can_follow(fast_path, request)
    cdef CommandEntry known = <CommandEntry>request.known
    cdef size_t before = fast_path.size
    cdef Shape shape = UNUSUAL
    if fast_path.ended is not None:
        if known.command is not EXEC:
            (<list>fast_path.ended).append((known.command, words_of(fast_path, request)))
            return 0
    elif not follows:
        if (
            not fast_path.replaying
            and request.end - request.start == len(ASKS)
            and not memcmp(request.start, <char *>ASKS, len(ASKS))
        ):
            fast_path.propagation.asked = request.start
            return 0
        if known.command is MULTI and request.count == 1:
            shape = transaction_at(fast_path, request.end, turn.end)
        if fast_path.replaying and (shape == WHOLE or (known.command is EXEC and request.count == 1)):
            return 0  # nobody sees the data between the commands of an AOF
        if shape == WHOLE:
            fast_path.record_call(turn, request, before)
            fast_path.ended, fast_path.stale = [], False  # nothing closes the fast path until EXEC
            return 0
        fast_path.partial = shape == INCOMPLETE
        fast_path.refused = NULL if fast_path.partial else request.end
        return fall_back(fast_path, turn, request.start)
    elif fast_path.take(request):
        fast_path.size = before
        return fast_path.record_call(turn, request, before)
    words = words_of(fast_path, request)
    invoke(fast_path, turn, known, words)
    failure, fast_path.failure, fast_path.ended = fast_path.failure, None, None
    if failure is not None:
        for error in failure if type(failure) is list else [failure]:
            fast_path.disagree(words, error)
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
