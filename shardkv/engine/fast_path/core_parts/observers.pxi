# Reports what handlers read and change to watches, blocked clients and client-side caches; part of core.pyx.

cdef ObjectField READERS = object_field(InvalidationTable, b"_readers", b"OrderedDict[bytes, int | dict[int, None]]")
cdef IntField ITEMS = int_field(InvalidationTable, b"items", b"int")
cdef DictField PREFIXES = dict_field(InvalidationTable, b"_prefixes", b"dict[bytes, _Prefix]")
cdef IntField TRACKED_BYTES = int_field(InvalidationTable, b"_bytes", b"int")
cdef Py_ssize_t TRACKED_KEY_BYTES = KEY_BYTES, TWO_READERS_BYTES = TWO_READERS
cdef DictField WATCHED = dict_field(Watches, b"_by_key", b"dict[tuple[int, bytes], dict[Session, None]]")
cdef DictField AWAITED = dict_field(BlockedClients, b"_by_key", b"dict[Place, Waiters]")
cdef IntField DB_INDEX = int_field(Database, b"index", b"int")
cdef BoolField BROADCAST = bool_field(Tracking, b"broadcast", b"bool")
cdef BoolField OPTIN = bool_field(Tracking, b"optin", b"bool")


cdef int remember_read(FastPath fast_path, CommandEntry cmd, Request *request) except -1:
    """Remember the keys of a read for client-side caching, as ``Messages.remember_read`` does. A client of the fast
    path has no CLIENT CACHING in effect."""
    cdef PyObject *tracking = field_get(fast_path.session, SESSION.tracking)
    cdef PyObject *table = field_get(<PyObject *>fast_path.messages, MESSAGES.tracking)
    if field_bool(tracking, BROADCAST) or field_bool(tracking, OPTIN):
        return 0
    field_set(<PyObject *>fast_path.context, CONTEXT.client, <object>fast_path.session)
    if not cmd.single or request.key == NULL:
        fast_path.messages.remember_read(<object>fast_path.session, cmd.command, words_of(fast_path, request))
        return 0
    readers, client = <object>field_get(table, READERS), field_int_object(fast_path.session, SESSION.id)
    cdef PyObject *held = PyDict_GetItemWithError(<PyObject *>readers, request.key)
    if held == NULL:
        readers[<object>request.key] = client
        field_add(table, TRACKED_BYTES, TRACKED_KEY_BYTES + len(<bytes>request.key))
    elif PyLong_CheckExact(held):
        if <object>held == client:
            return 0
        readers[<object>request.key] = {<object>held: None, client: None}
        field_add(table, TRACKED_BYTES, TWO_READERS_BYTES)
    elif client in <dict>held:
        return 0
    else:
        before = (<object>held).__sizeof__()
        (<dict>held)[client] = None
        field_add(table, TRACKED_BYTES, (<object>held).__sizeof__() - before)
    field_add(table, ITEMS, 1)
    if 0 < fast_path.tracked_most < PyDict_GET_SIZE(<PyObject *>readers):
        fast_path.messages.bound_tracking()
    return 0


cdef bint join_broadcasts(FastPath fast_path, PyObject *table, bytes key) except -1:
    """Add a changed key to this round's broadcasts. Return False if a broadcast has no key yet, because Python must
    begin it."""
    cdef bytes prefix
    cdef dict changed
    for prefix, state in field_dict(table, PREFIXES).items():
        if key.startswith(prefix):
            changed = state.changed
            if not changed:
                return False
            changed[key] = field_int_object(fast_path.session, SESSION.id)
    return True


cdef int run_reported(FastPath fast_path, CommandEntry cmd, Request *request) except -1:
    """Run a write handler, then do what ``Observers.signal_modified`` does for other clients; see ``events.py``."""
    cdef long long dirty = field_int(fast_path.db, DIRTY)
    fast_path.next_event = None
    if not run_handler(fast_path, cmd, request):
        return FALLBACK
    if cmd.event is False or field_int(fast_path.db, DIRTY) == dirty:
        return DONE
    cdef bytes key = <bytes>request.key
    cdef PyObject *table = field_get(<PyObject *>fast_path.messages, MESSAGES.tracking)
    if key in fast_path.observed:
        place = (field_int_object(fast_path.db, DB_INDEX), key)
        if place in field_dict(<PyObject *>fast_path.watches, WATCHED):
            fast_path.watches.touched(<object>fast_path.db, key)
        if place in field_dict(<PyObject *>fast_path.waiting, AWAITED):  # Compare ``BlockedClients.touched``.
            field_dict(<PyObject *>fast_path.waiting, READY)[place] = None
    if not fast_path.reports_changes:
        return DONE
    if key in <object>field_get(table, READERS) or not join_broadcasts(fast_path, table, key):
        field_set(<PyObject *>fast_path.context, CONTEXT.client, <object>fast_path.session)
        fast_path.messages.changed(key)
    if field_get(<PyObject *>fast_path.messages, MESSAGES.wanted) == Py_None:
        return DONE
    publish_event(fast_path, key, cmd.event)
    if fast_path.next_event is not None and fast_path.next_event != cmd.event:
        publish_event(fast_path, key, fast_path.next_event)
    fast_path.locate(request)
    if request.value == NULL and cmd.event != "del":
        publish_event(fast_path, key, "del")
    return DONE


cdef inline bint has_observers_to_serve(FastPath fast_path) noexcept:
    return (
        field_dict_size(<PyObject *>fast_path.waiting, READY)
        or field_get(<PyObject *>fast_path.messages, MESSAGES.held) != Py_None
    )


cdef int serve_observers(FastPath fast_path, Turn *turn) except -1:
    """After a handler's reply: serve the clients that it has unblocked, and send the client its own messages."""
    hand_over(fast_path, turn)
    flush_streak(fast_path)
    if field_dict_size(<PyObject *>fast_path.waiting, READY):
        fast_path.stale = True
        field_set(<PyObject *>fast_path.context, CONTEXT.client, <object>turn.session)
        fast_path.waiting.serve()
    if field_get(<PyObject *>fast_path.messages, MESSAGES.held) != Py_None:
        spill(fast_path, turn)
        fast_path.messages.replied()
    return restart_clocks(fast_path)
