# XCLAIM, XAUTOCLAIM and XGROUP SETID, which are also how a primary replicates deliveries; part of groups.pyx.

cdef enum:
    ATTEMPTS = 10  #: The number of pending entries that XAUTOCLAIM looks at for each that it may claim.

cdef struct Claiming:
    PyObject *stream
    PyObject *group
    PyObject *consumer
    long long now, least_idle, time
    long long count  #: The value of RETRYCOUNT, or a negative number if there is none.
    bint force, just_ids
    Id last_id


cdef bint begin_claiming(FastPath fast_path, Request *request, Claiming *claiming) except -1:
    """Read the key, the group, the consumer, which must exist, and the least idle time."""
    if (
        request.value == NULL
        or type_of(request.value) != STREAM
        or not parse_integer(&request.word[4], &claiming.least_idle)
    ):
        return False
    claiming.stream, claiming.group = request.value, group_of(request.value, &request.word[2])
    claiming.consumer = NULL if claiming.group == NULL else consumer_of(claiming.group, &request.word[3])
    claiming.now = claiming.time = fast_path.context.now
    claiming.least_idle, claiming.count = max(0, claiming.least_idle), -1
    claiming.force = claiming.just_ids = claiming.last_id.ms = claiming.last_id.seq = 0
    return claiming.consumer != NULL


cdef bint parse_claim_options(FastPath fast_path, Request *request, int at, Claiming *claiming) noexcept:
    cdef Word *option
    cdef long long number
    while at < request.count:
        option = &request.word[at]
        at += 1
        if is_word(option, b"FORCE", 5):
            claiming.force = True
            continue
        if is_word(option, b"JUSTID", 6):
            claiming.just_ids = True
            continue
        if at == request.count:
            return False
        if is_word(option, b"LASTID", 6):
            if not parse_id(&request.word[at], &claiming.last_id, 0):
                return False
        elif not parse_integer(&request.word[at], &number):
            return False
        elif is_word(option, b"RETRYCOUNT", 10):
            claiming.count = number
        elif is_word(option, b"TIME", 4):
            claiming.time = number
        elif is_word(option, b"IDLE", 4):
            claiming.time = claiming.now - number
        else:
            return False
        at += 1
    if claiming.time < 0 or (claiming.time > claiming.now and fast_path.now):
        claiming.time = claiming.now
    return True


cdef int claim(
    FastPath fast_path, Request *request, Claiming *claiming, object id, Id raw_id, object id_text, list effects
) except -1:
    """Give an entry of the stream to the consumer, and add it to the reply."""
    cdef PyObject *group = claiming.group
    cdef PyObject *delivery = PyDict_GetItemWithError(borrow_dict(group, GROUP.pending), <PyObject *>id)
    time = <object>claiming.time
    if delivery == NULL:
        delivery = make_pending(group, claiming.consumer, id, raw_id, time)
    elif borrow_optional_list(group, GROUP.by_time) != Py_None:
        (<object>group).redeliver(id, <object>delivery, time)
        (<object>group).move(id, <object>delivery, <object>claiming.consumer)
    else:
        field_set_int(delivery, TIME, time)
        if field_get(delivery, OWNER) != claiming.consumer:
            disown(group, delivery, id, raw_id)
            field_set(delivery, OWNER, <object>claiming.consumer)
            add_id(<object>field_get(claiming.consumer, CONSUMER.ids), id, raw_id)
    if claiming.count >= 0:
        field_set_int(delivery, COUNT, claiming.count)
    elif not claiming.just_ids:
        count_redelivery(delivery)
    field_set_optional_int(claiming.consumer, CONSUMER.active, claiming.now)
    if effects is not None:
        effects.append(claim_words(&request.word[1], &request.word[2], group, id_text, delivery))
    return (
        add_reply_id(fast_path, raw_id)
        if claiming.just_ids
        else add_reply_forwards(fast_path, claiming.stream, raw_id, raw_id, 1, NULL)
    )


cdef int end_claiming(FastPath fast_path, Request *request, Claiming *claiming, long changes, list effects) except -1:
    field_set_int(claiming.consumer, CONSUMER.seen, claiming.now)
    fast_path.add_dirty(changes)
    stamp_write(fast_path, request)
    if effects:
        propagate_effects(fast_path, request, effects)
    return count_hit(fast_path, request)


cdef int xclaim(FastPath fast_path, Request *request) except -1:
    """Handle XCLAIM of entries that the stream still has."""
    cdef Claiming claiming
    cdef Id[MAX_IDS] ids
    cdef Id last
    cdef Found found
    cdef PyObject *delivery
    cdef size_t before = fast_path.size
    cdef int i, count = 0, claimed = 0
    if not begin_claiming(fast_path, request, &claiming):
        return FALLBACK
    while count < min(request.count - 5, <int>MAX_IDS) and parse_id(&request.word[5 + count], &ids[count], 0):
        if look_up(claiming.stream, ids[count], &found) != PRESENT:
            return FALLBACK
        count += 1
    if not parse_claim_options(fast_path, request, 5 + count, &claiming):
        return FALLBACK
    cdef list effects = [] if fast_path.sinks else None
    read_id(borrow_int(claiming.group, GROUP.last_id), &last)
    cdef bint moved = is_before(last, claiming.last_id)
    if moved:
        field_set_int(claiming.group, GROUP.last_id, make_id(claiming.last_id))
    for i in range(count):
        id = make_id(ids[i])
        delivery = PyDict_GetItemWithError(borrow_dict(claiming.group, GROUP.pending), <PyObject *>id)
        if claiming.force if delivery == NULL else is_idle(delivery, claiming.least_idle, claiming.now):
            claim(fast_path, request, &claiming, id, ids[i], text_of(&request.word[5 + i]), effects)
            claimed += 1
    if moved and not claimed and effects is not None:
        effects.append(setid_words(&request.word[1], &request.word[2], claiming.group))
    insert_header(fast_path, before, c"*", claimed)
    return end_claiming(fast_path, request, &claiming, claimed or moved, effects)


cdef int xautoclaim(FastPath fast_path, Request *request) except -1:
    """Handle an XAUTOCLAIM that meets no deleted entry."""
    cdef Claiming claiming
    cdef Walk walk
    cdef Id raw_id
    cdef Found found
    cdef PyObject *id
    cdef long long most = 100
    cdef int at = 6
    if not begin_claiming(fast_path, request, &claiming) or not parse_range_bound(&request.word[5], &raw_id, False):
        return FALLBACK
    if request.count > 7 and is_word(&request.word[6], b"COUNT", 5) and parse_integer(&request.word[7], &most):
        at = 8
    claiming.just_ids = at < request.count and is_word(&request.word[at], b"JUSTID", 6)
    if at + claiming.just_ids != request.count or not 0 < most <= INT_MAX:
        return FALLBACK
    cdef list idle = [], effects = [] if fast_path.sinks else None
    cdef long long attempts = most * ATTEMPTS
    begin_walk(&walk, field_get(claiming.group, GROUP.ids), raw_id)
    while (id := advance_walk(&walk, &raw_id)) != NULL and attempts and len(idle) < most:
        attempts -= 1
        if look_up(claiming.stream, raw_id, &found) != PRESENT:
            return FALLBACK
        if is_idle(
            PyDict_GetItemWithError(borrow_dict(claiming.group, GROUP.pending), id), claiming.least_idle, claiming.now
        ):
            idle.append(<object>id)
    add_reply(fast_path, b"*3\r\n", 4)
    if id == NULL:
        raw_id.ms = raw_id.seq = 0
    add_reply_id(fast_path, raw_id)
    add_reply_number(fast_path, c"*", len(idle))
    for each in idle:
        read_id(<PyObject *>each, &raw_id)
        claim(fast_path, request, &claiming, each, raw_id, format_id(raw_id), effects)
    add_reply(fast_path, b"*0\r\n", 4)
    return end_claiming(fast_path, request, &claiming, len(idle), effects)


cdef int xgroup_setid(FastPath fast_path, Request *request) except -1:
    """Handle XGROUP SETID with an ID and ENTRIESREAD."""
    cdef Request other = request[0]
    cdef PyObject *group
    cdef long long entries_read
    cdef Id id
    if request.count != 7 or fast_path.reports_changes or not parse_id(&request.word[4], &id, 0):
        return FALLBACK
    if (
        not is_word(&request.word[5], b"ENTRIESREAD", 11)
        or not parse_integer(&request.word[6], &entries_read)
        or entries_read < NOT_KNOWN
    ):
        return FALLBACK
    other.key = NULL
    try:
        if (
            not seek_stream(fast_path, &other, &request.word[2])
            or (group := group_of(other.value, &request.word[3])) == NULL
        ):
            return FALLBACK
        field_set_int(group, GROUP.last_id, make_id(id))
        field_set_int(group, GROUP.entries_read, min(entries_read, field_int(other.value, ADDED)))
        fast_path.record_write(&other, 1)
    finally:
        Py_XDECREF(other.key)
    return add_reply(fast_path, b"+OK\r\n", 5)
