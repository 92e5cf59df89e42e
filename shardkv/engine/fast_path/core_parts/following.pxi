# Applies the stream of a primary, or an AOF; part of core.pyx.

cdef enum:
    FITTING_WORDS = 2048  #: A request of this size always finds room in a window.

cdef enum Shape:
    WHOLE, INCOMPLETE, UNUSUAL

cdef bytes ALL_SERVED = b"\x01" * SLOT_COUNT, GETACK_REQUEST = GETACK
cdef object MULTI = TABLE["multi"], EXEC = TABLE["exec"], SELECT = TABLE["select"], PUBLISH = TABLE["publish"]
cdef object XGROUP = TABLE["xgroup"], SETID = TABLE["xgroup|setid"]


cdef inline bint can_apply(FastPath fast_path, Request *request) except -1:
    """Whether a request can be applied without the help of ``PrimaryFeed`` or ``Replay``. For XGROUP SETID, which
    follows every delivery to a consumer group, this also sets ``request.cmd`` to the subcommand."""
    if (<CommandEntry>request.cmd).command is XGROUP and request.count > 1 and is_word(&request.word[1], b"SETID", 5):
        setid = fast_path.entry_of_command(SETID)
        request.cmd = <PyObject *>setid
    cdef CommandEntry cmd = <CommandEntry>request.cmd
    if not cmd.fewest <= request.count <= cmd.most:
        return False
    if cmd.writes:
        return (cmd.keyed and not cmd.scripted) or cmd.command is SETID
    return cmd.command is SELECT or (cmd.command is PUBLISH and not fast_path.replaying)


cdef Shape scan_transaction(FastPath fast_path, const char *start, const char *end) except *:
    """Look through the requests after a MULTI. Return WHOLE if the fast path can apply them all, up to their EXEC."""
    cdef Word[FITTING_WORDS] words
    cdef Request request = new_request()
    cdef Turn turn = new_turn()
    turn.at, turn.end = start, end
    request.word = words
    while turn.at < end:
        if turn.at[0] != c"*":
            return UNUSUAL
        if not fast_path.parse_command(&turn, &request, FITTING_WORDS):
            return INCOMPLETE if turn.cut_short else UNUSUAL
        if (<CommandEntry>request.cmd).command is EXEC and request.count == 1:
            return WHOLE
        if not can_apply(fast_path, &request) or not (<CommandEntry>request.cmd).queueable:
            return UNUSUAL
    return INCOMPLETE


cdef int apply_request(FastPath fast_path, Turn *turn, Request *request) except -1:
    """Apply a request of the stream. Its reply is discarded, but an error is reported. The commands of a transaction
    collect in ``fast_path.exec_queue``."""
    cdef bint follows = can_apply(fast_path, request)
    cdef CommandEntry cmd = <CommandEntry>request.cmd
    cdef size_t before = fast_path.size
    cdef Shape shape = UNUSUAL
    if fast_path.exec_queue is not None:
        if cmd.command is not EXEC:
            (<list>fast_path.exec_queue).append((cmd.command, words_of(fast_path, request)))
            return 0
    elif not follows:
        if (
            not fast_path.replaying
            and request.end - request.start == len(GETACK_REQUEST)
            and not memcmp(request.start, <char *>GETACK_REQUEST, len(GETACK_REQUEST))
        ):
            fast_path.propagation.last_getack = request.start
            return 0
        if cmd.command is MULTI and request.count == 1:
            shape = scan_transaction(fast_path, request.end, turn.end)
        if fast_path.replaying and (shape == WHOLE or (cmd.command is EXEC and request.count == 1)):
            return 0  # MULTI and EXEC are skipped, because no client runs between the commands of an AOF.
        if shape == WHOLE:
            fast_path.record_call(turn, request, before)
            fast_path.exec_queue, fast_path.stale = [], False  # Nothing closes the fast path until EXEC.
            return 0
        fast_path.partial = shape == INCOMPLETE
        fast_path.refused = NULL if fast_path.partial else request.end
        return fall_back(fast_path, turn, request.start)
    elif fast_path.try_handler(request):
        fast_path.size = before
        return fast_path.record_call(turn, request, before)
    words = words_of(fast_path, request)
    invoke(fast_path, turn, cmd, words)
    failure, fast_path.failure, fast_path.exec_queue = fast_path.failure, None, None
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
