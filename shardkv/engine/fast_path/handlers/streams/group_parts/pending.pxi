# The pending entries of a group, as ``values/streams/groups.py`` keeps them; part of groups.pyx.

cdef struct Walk:  #: A position in a SortedList of IDs, which must not change during the walk.
    PyObject *parts
    Py_ssize_t part, at


cdef PyObject *group_of(PyObject *stream, Word *name) except? NULL:
    """A group of a stream, NULL if there is none of this name."""
    cdef object text = text_of(name)
    return PyDict_GetItemWithError(borrow_dict(stream, GROUPS), <PyObject *>text)


cdef PyObject *consumer_of(PyObject *group, Word *name) except? NULL:
    cdef object text = text_of(name)
    return PyDict_GetItemWithError(borrow_dict(group, GROUP.consumers), <PyObject *>text)


cdef int add_id(object ids, object id, Id raw_id) except -1:
    """Add an ID to a SortedList. An ID above all others needs no call of ``SortedList.add``."""
    cdef Id greatest
    cdef list lists = ids._lists
    cdef list greatests = ids._maxes
    cdef list part
    if greatests:
        read_id(PyList_GET_ITEM(<PyObject *>greatests, PyList_GET_SIZE(<PyObject *>greatests) - 1), &greatest)
        part = <list>PyList_GET_ITEM(<PyObject *>lists, PyList_GET_SIZE(<PyObject *>lists) - 1)
        if ids._index or len(part) >= PART_MOST or not is_before(greatest, raw_id):
            ids.add(id)
            return 0
        part.append(id)
        greatests[len(greatests) - 1] = id
    else:
        lists.append([id])
        greatests.append(id)
    ids._len += 1
    return 0


cdef Py_ssize_t place_of(list ids, Id id) except -1:
    """The index of the first ID that is not smaller."""
    cdef Py_ssize_t low = 0, high = len(ids), middle
    cdef Id found
    while low < high:
        middle = (low + high) >> 1
        read_id(PyList_GET_ITEM(<PyObject *>ids, middle), &found)
        if is_before(found, id):
            low = middle + 1
        else:
            high = middle
    return low


cdef int remove_id(object ids, object id, Id raw_id) except -1:
    """Remove an ID from a SortedList. Call ``SortedList.remove`` only if the list has an index, or sublists must be
    merged."""
    cdef list lists = ids._lists
    cdef list greatests = ids._maxes
    cdef list part
    cdef Py_ssize_t which = place_of(greatests, raw_id), at
    part = <list>PyList_GET_ITEM(<PyObject *>lists, which)
    if ids._index or (len(part) <= PART_FEWEST + 1 and len(lists) > 1):
        ids.remove(id)
        return 0
    if len(part) == 1:
        lists.clear()
        greatests.clear()
        ids._len = 0
        return 0
    at = place_of(part, raw_id)
    del part[at]
    if at == len(part):
        greatests[which] = part[at - 1]
    ids._len -= 1
    return 0


cdef int begin_walk(Walk *walk, PyObject *ids, Id start) except -1:
    cdef list parts = (<object>ids)._lists
    walk.parts, walk.part = <PyObject *>parts, place_of((<object>ids)._maxes, start)
    walk.at = place_of(parts[walk.part], start) if walk.part < len(parts) else 0
    return 0


cdef PyObject *advance_walk(Walk *walk, Id *raw_id) except? NULL:
    """Return the next ID of a walk, and store it in ``raw_id`` too. Return NULL at the end."""
    if walk.part == PyList_GET_SIZE(walk.parts):
        return NULL
    cdef PyObject *part = PyList_GET_ITEM(walk.parts, walk.part)
    cdef PyObject *id = PyList_GET_ITEM(part, walk.at)
    walk.at += 1
    if walk.at == PyList_GET_SIZE(part):
        walk.part, walk.at = walk.part + 1, 0
    read_id(id, raw_id)
    return id


cdef inline int count_pending(PyObject *group, long change) except -1:
    """Update the running totals of memory after the number of pending entries has changed."""
    field_add(group, GROUP.counted, change * PENDING_BYTES)
    return field_add(field_get(group, GROUP.total), TOTAL_BYTES, change * PENDING_BYTES)


cdef PyObject *make_pending(PyObject *group, PyObject *consumer, object id, Id raw_id, object time) except NULL:
    """Make an entry pending for a consumer, as ``Group.deliver`` does. Return its ``Delivery``."""
    cdef PyObject *pending = borrow_dict(group, GROUP.pending)
    if (
        borrow_optional_list(group, GROUP.by_time) != Py_None
        or PyDict_GetItemWithError(pending, <PyObject *>id) != NULL
    ):
        delivery = (<object>group).deliver(id, <object>consumer, time)
        return <PyObject *>delivery
    delivery = PyType_GenericAlloc(DELIVERY, 0)
    field_set(<PyObject *>delivery, OWNER, <object>consumer)
    field_set_int(<PyObject *>delivery, TIME, time)
    field_set_int(<PyObject *>delivery, COUNT, ONE)
    PyDict_SetItem(pending, <PyObject *>id, <PyObject *>delivery)
    count_pending(group, 1)
    add_id(<object>field_get(group, GROUP.ids), id, raw_id)
    add_id(<object>field_get(consumer, CONSUMER.ids), id, raw_id)
    return <PyObject *>delivery


cdef int disown(PyObject *group, PyObject *delivery, object id, Id raw_id) except -1:
    """Take a pending entry from its consumer, or from the released ones."""
    if field_get(delivery, OWNER) != <PyObject *>UNOWNED:
        return remove_id(<object>field_get(field_get(delivery, OWNER), CONSUMER.ids), id, raw_id)
    del (<object>field_get(group, GROUP.released))[id]
    return 0


cdef bint remove_pending(PyObject *group, Id raw_id) except -1:
    """Remove a pending entry, as ``Group.forget`` does. Return whether it was pending."""
    id = make_id(raw_id)
    delivery = field_dict(group, GROUP.pending).pop(id, None)
    if delivery is None:
        return False
    count_pending(group, -1)
    remove_id(<object>field_get(group, GROUP.ids), id, raw_id)
    disown(group, <PyObject *>delivery, id, raw_id)
    return True


cdef inline bint is_idle(PyObject *delivery, long long least_idle, long long now) noexcept:
    """The compiled version of ``Delivery.is_idle``."""
    return (
        not least_idle
        or now - field_int(delivery, TIME) >= least_idle
        or field_get(delivery, OWNER) == <PyObject *>UNOWNED
    )


cdef inline int count_redelivery(PyObject *delivery) except -1:
    return field_add(delivery, COUNT, 1) if field_int_object(delivery, COUNT) < MAX_DELIVERIES else 0


# ---- replication

cdef object format_field(PyObject *owner, IntField field):
    """Return the value of an integer field as decimal text."""
    cdef char[24] text
    cdef long long number = field_int(owner, field)
    return text[: write_digits(text, number) - text] if number >= 0 else b"%d" % number


cdef object format_last_id(PyObject *group):
    cdef Id last
    read_id(borrow_int(group, GROUP.last_id), &last)
    return format_id(last)


cdef list claim_words(Word *key, Word *group_name, PyObject *group, object id_text, PyObject *delivery):
    """Return the XCLAIM that replicates a delivery, as in ``commands/streams/claims.py``."""
    return [
        b"XCLAIM", text_of(key), text_of(group_name), field_bytes(field_get(delivery, OWNER), CONSUMER.name),
        b"0", id_text, b"TIME", format_field(delivery, TIME), b"RETRYCOUNT", format_field(delivery, COUNT),
        b"FORCE", b"JUSTID", b"LASTID", format_last_id(group),
    ]


cdef list setid_words(Word *key, Word *group_name, PyObject *group):
    return [
        b"XGROUP", b"SETID", text_of(key), text_of(group_name), format_last_id(group),
        b"ENTRIESREAD", format_field(group, GROUP.entries_read),
    ]
