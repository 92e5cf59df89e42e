# XACK, XNACK, XPENDING, and the commands that delete entries by ID; part of groups.pyx.

cdef bint parse_ids(Request *request, int at, Id *ids) noexcept:
    """Parse the words from ``at`` on as IDs. Return False if one is not canonical, or if there are more than
    MAX_IDS."""
    cdef int i
    for i in range(request.count - at):
        if i == MAX_IDS or not parse_id(&request.word[at + i], &ids[i], 0):
            return False
    return True


cdef int xnack(FastPath fast_path, Request *request) except -1:
    """Handle XNACK FAIL of one pending entry, without options."""
    cdef PyObject *stream = request.value
    cdef PyObject *group
    cdef PyObject *delivery
    cdef long long count
    cdef Id raw_id
    if stream == NULL or type_of(stream) != STREAM or request.count != 7 or not is_word(&request.word[3], b"FAIL", 4):
        return FALLBACK
    if not is_word(&request.word[4], b"IDS", 3) or not parse_integer(&request.word[5], &count) or count != 1:
        return FALLBACK
    group = group_of(stream, &request.word[2])
    if group == NULL or not parse_id(&request.word[6], &raw_id, 0):
        return FALLBACK
    id = make_id(raw_id)
    delivery = PyDict_GetItemWithError(borrow_dict(group, GROUP.pending), <PyObject *>id)
    if delivery == NULL or not len(<object>field_get(group, GROUP.released)):
        return FALLBACK  # The first release changes the stream's RDB version, which the Python command handles.
    disown(group, delivery, id, raw_id)
    field_set(delivery, OWNER, UNOWNED)
    field_set_int(delivery, TIME, 0)
    (<object>field_get(group, GROUP.released))[id] = None
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, 1)


cdef int xack(FastPath fast_path, Request *request) except -1:
    cdef PyObject *stream = request.value
    cdef PyObject *group
    cdef Id id
    cdef long i, count = 0
    if stream == NULL or type_of(stream) != STREAM:
        return FALLBACK
    for i in range(3, request.count):
        if not parse_id(&request.word[i], &id, 0):
            return FALLBACK
    group = group_of(stream, &request.word[2])
    if group == NULL:
        return FALLBACK
    for i in range(3, request.count):
        parse_id(&request.word[i], &id, 0)
        count += remove_pending(group, id)
    fast_path.hits += 1
    return add_reply_integer(fast_path, note_changes(fast_path, request, count))


cdef inline long note_changes(FastPath fast_path, Request *request, long count) except -1:
    if count:
        fast_path.record_write(request, count)
    else:
        record_lookup(fast_path, request)
    return count


cdef int xdel(FastPath fast_path, Request *request) except -1:
    cdef PyObject *stream = request.value
    cdef Id id
    cdef Found found
    cdef long i, count = 0
    if stream == NULL or type_of(stream) != STREAM:
        return FALLBACK
    for i in range(2, request.count):
        if not parse_id(&request.word[i], &id, 0) or look_up(stream, id, &found) == UNREADABLE:
            return FALLBACK
    for i in range(2, request.count):
        parse_id(&request.word[i], &id, 0)
        if look_up(stream, id, &found) == PRESENT:
            count += delete_found(stream, id, &found)
    return add_reply_integer(fast_path, note_changes(fast_path, request, count))


cdef bint is_referenced_elsewhere(PyObject *stream, PyObject *own, Id raw_id) except -1:
    """Whether an entry that ``own`` acknowledges is unread in any group, or pending in another."""
    cdef Id last
    id = make_id(raw_id)
    for group in field_dict(stream, GROUPS).values():
        read_id(borrow_int(<PyObject *>group, GROUP.last_id), &last)
        if is_before(last, raw_id) or (<PyObject *>group != own and id in field_dict(<PyObject *>group, GROUP.pending)):
            return True
    return False


cdef int xackdel(FastPath fast_path, Request *request) except -1:
    """Handle XACKDEL where every acknowledged entry is deleted, and no other group is changed."""
    cdef PyObject *stream = request.value
    cdef PyObject *group
    cdef Id[MAX_IDS] ids
    cdef Found found
    cdef Word *policy = &request.word[3]
    cdef bint looks = is_word(policy, b"ACKED", 5) or is_word(policy, b"DELREF", 6)
    cdef int i, deleted = 0, at = 5 + (looks or is_word(policy, b"KEEPREF", 7))
    cdef long long count
    if (
        stream == NULL
        or type_of(stream) != STREAM
        or at >= request.count
        or not is_word(&request.word[at - 2], b"IDS", 3)
    ):
        return FALLBACK
    if (
        not parse_integer(&request.word[at - 1], &count)
        or count != request.count - at
        or not parse_ids(request, at, ids)
    ):
        return FALLBACK
    group = group_of(stream, &request.word[2])
    if group == NULL:
        return FALLBACK
    for i in range(count):
        if look_up(stream, ids[i], &found) != PRESENT or (looks and is_referenced_elsewhere(stream, group, ids[i])):
            return FALLBACK
    add_reply_number(fast_path, c"*", count)
    for i in range(count):
        if remove_pending(group, ids[i]):
            look_up(stream, ids[i], &found)
            deleted += delete_found(stream, ids[i], &found)
            add_reply_integer(fast_path, 1)
        else:
            add_reply_integer(fast_path, -1)
    fast_path.hits += 1
    note_changes(fast_path, request, deleted)
    return DONE


cdef int xpending(FastPath fast_path, Request *request) except -1:
    cdef PyObject *stream = request.value
    if stream == NULL or type_of(stream) != STREAM:
        return FALLBACK
    cdef PyObject *group = group_of(stream, &request.word[2])
    if group == NULL or not (
        add_reply_summary(fast_path, group) if request.count == 3 else add_reply_pending(fast_path, request, group)
    ):
        return FALLBACK
    return count_hit(fast_path, request)


cdef int add_reply_pending(FastPath fast_path, Request *request, PyObject *group) except -1:
    """Reply to XPENDING with a range."""
    cdef Walk walk
    cdef Id raw_id, end
    cdef PyObject *id
    cdef PyObject *delivery
    cdef PyObject *owner = group
    cdef size_t before = fast_path.size
    cdef long long most, count = 0, least_idle = 0, now = fast_path.context.now
    cdef int at = 5 if is_word(&request.word[3], b"IDLE", 4) else 3
    if not at + 3 <= request.count <= at + 4 or (at == 5 and not parse_integer(&request.word[4], &least_idle)):
        return FALLBACK
    if not parse_range_bound(&request.word[at], &raw_id, False) or not parse_range_bound(
        &request.word[at + 1], &end, True
    ):
        return FALLBACK
    if not parse_integer(&request.word[at + 2], &most):
        return FALLBACK
    if request.count == at + 4 and (owner := consumer_of(group, &request.word[at + 3])) == NULL:
        return add_reply(fast_path, b"*0\r\n", 4)
    begin_walk(&walk, field_get(owner, GROUP.ids if owner == group else CONSUMER.ids), raw_id)
    while count < most and (id := advance_walk(&walk, &raw_id)) != NULL and not is_before(end, raw_id):
        delivery = PyDict_GetItemWithError(borrow_dict(group, GROUP.pending), id)
        if is_idle(delivery, least_idle, now):
            owner = field_get(delivery, OWNER)
            add_reply(fast_path, b"*4\r\n", 4)
            add_reply_id(fast_path, raw_id)
            add_reply_name(fast_path, owner)
            add_reply_integer(
                fast_path, -1 if owner == <PyObject *>UNOWNED else max(0, now - field_int(delivery, TIME))
            )
            add_reply_integer(fast_path, field_int(delivery, COUNT))
            count += 1
    return insert_header(fast_path, before, c"*", count)


cdef inline int add_reply_name(FastPath fast_path, PyObject *consumer) except -1:
    cdef PyObject *name = borrow_bytes(consumer, CONSUMER.name)
    return add_reply_bulk(fast_path, PyBytes_AS_STRING(name), PyBytes_GET_SIZE(name))


cdef int add_reply_summary(FastPath fast_path, PyObject *group) except -1:
    """Reply to XPENDING without a range."""
    cdef dict pending = field_dict(group, GROUP.pending), consumers = field_dict(group, GROUP.consumers)
    cdef Id id
    cdef char[24] text
    add_reply(fast_path, b"*4\r\n", 4)
    add_reply_integer(fast_path, len(pending))
    if not pending:
        add_reply_nil(fast_path)
        add_reply_nil(fast_path)
        return add_reply_null_array(fast_path)
    ids = <object>field_get(group, GROUP.ids)
    cdef list parts = ids._lists, greatests = ids._maxes
    read_id(PyList_GET_ITEM(PyList_GET_ITEM(<PyObject *>parts, 0), 0), &id)
    add_reply_id(fast_path, id)
    read_id(PyList_GET_ITEM(<PyObject *>greatests, len(greatests) - 1), &id)
    add_reply_id(fast_path, id)
    cdef list names = [
        name for name, each in consumers.items() if (<object>field_get(<PyObject *>each, CONSUMER.ids))._len
    ]
    names.sort()
    add_reply_number(fast_path, c"*", len(names))
    for name in names:
        each = consumers[name]
        add_reply(fast_path, b"*2\r\n", 4)
        add_reply_name(fast_path, <PyObject *>each)
        add_reply_bulk(
            fast_path, text, write_digits(text, (<object>field_get(<PyObject *>each, CONSUMER.ids))._len) - text
        )
    return DONE
