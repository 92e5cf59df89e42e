# Sends messages to subscribers, as ``Messages.publish`` and ``publish_event`` do; part of core.pyx.

cdef DictField BY_NAME = dict_field(Channels, b"exact", b"dict[bytes, dict[S, None]]")
cdef DictField BY_PATTERN = dict_field(Channels, b"by_pattern", b"dict[bytes, dict[S, None]]")
cdef DictField MATCHERS = dict_field(Channels, b"_matchers", b"dict[bytes, Matcher]")


cdef inline Word word_of(bytes text) noexcept:
    return word(PyBytes_AS_STRING(<PyObject *>text), PyBytes_GET_SIZE(<PyObject *>text))


cdef inline PyObject *channel_table(FastPath fast_path, DictField which) noexcept:
    return borrow_dict(field_get(<PyObject *>fast_path.messages, MESSAGES.channels), which)


cdef inline bint begins_alike(Word pattern, Word channel) noexcept:
    """Whether the channel begins with the pattern's text before its first special character."""
    cdef Py_ssize_t i
    for i in range(pattern.size):
        if pattern.text[i] in b"*?[\\":
            return True
        if i == channel.size or pattern.text[i] != channel.text[i]:
            return False
    return True


cdef long publish(FastPath fast_path, bytes channel, Word payload) except -1:
    """Send a message to the subscribers of a channel and of matching patterns. Return their number."""
    cdef Word[4] items
    cdef long count = 0
    cdef PyObject *sessions = PyDict_GetItemWithError(channel_table(fast_path, BY_NAME), <PyObject *>channel)
    if sessions != NULL:
        items[0], items[1], items[2] = word(b"message", 7), word_of(channel), payload
        count = send_message(fast_path, sessions, items, 3)
    for pattern, matches in (<dict>channel_table(fast_path, MATCHERS)).items():
        if begins_alike(word_of(<bytes>pattern), word_of(channel)) and matches(channel):
            items[0], items[1], items[2], items[3] = word(b"pmessage", 8), word_of(pattern), word_of(channel), payload
            count += send_message(
                fast_path, PyDict_GetItemWithError(channel_table(fast_path, BY_PATTERN), <PyObject *>pattern), items, 4
            )
    return count


cdef long send_message(FastPath fast_path, PyObject *sessions, Word *items, int count) except -1:
    cdef PyObject *session
    cdef Py_ssize_t place = 0
    cdef list out
    cdef bint may_be_event = items[count - 2].size and items[count - 2].text[0] == c"_"
    cdef long skipped = 0
    as_array = as_push = None
    while PyDict_Next(sessions, &place, &session, NULL):
        if may_be_event and not may_hear(session, items[count - 2], items[count - 1]):
            skipped += 1
            continue
        if field_bool(session, SESSION.resp3):
            data = as_push = as_push or encode_message(c">", items, count)
        else:
            data = as_array = as_array or encode_message(c"*", items, count)
        if session == fast_path.session:  # The publisher gets its own message after the reply.
            field_set(<PyObject *>fast_path.context, CONTEXT.client, <object>session)
            fast_path.messages.push(<object>session, data)
        elif not field_bool(session, SESSION.ends):
            out = field_list(session, SESSION.out)
            if not out:  # A session that has output is already due to be sent.
                fast_path.wake(<object>session)
            out.append(data)
    return PyDict_GET_SIZE(sessions) - skipped


cdef inline bint may_hear(PyObject *session, Word channel, Word payload) except -1:
    cdef PyObject *user = field_get(session, SESSION.user)
    if user == Py_None or field_bool(user, UNRESTRICTED):
        return True
    return (<object>session).may_hear(channel.text[: channel.size], payload.text[: payload.size])


cdef bytes encode_message(char sign, Word *items, int count):
    cdef char[24] text
    cdef Py_ssize_t size = 4
    cdef int i
    for i in range(count):
        size += write_digits(text, items[i].size) - text + items[i].size + 5
    cdef bytes data = PyBytes_FromStringAndSize(NULL, size)
    cdef char *at = PyBytes_AS_STRING(<PyObject *>data)
    at[0], at[1] = sign, c"0" + count
    at += 2
    for i in range(count):
        memcpy(at, b"\r\n$", 3)
        at = write_digits(at + 3, items[i].size)
        memcpy(at, b"\r\n", 2)
        memcpy(at + 2, items[i].text, items[i].size)
        at += 2 + items[i].size
    memcpy(at, b"\r\n", 2)
    return data


cdef bytes event_channel(FastPath fast_path, const char *kind, Word name):
    """Return the channel of a keyspace event. ``kind`` is ``__keyspace@`` or ``__keyevent@``."""
    cdef char[40] start
    memcpy(start, kind, 11)
    cdef char *end = write_digits(start + 11, (<object>fast_path.db).index)
    memcpy(end, b"__:", 3)
    cdef Py_ssize_t size = end + 3 - start
    cdef bytes channel = PyBytes_FromStringAndSize(NULL, size + name.size)
    memcpy(PyBytes_AS_STRING(<PyObject *>channel), start, size)
    memcpy(PyBytes_AS_STRING(<PyObject *>channel) + size, name.text, name.size)
    return channel


cdef int publish_event(FastPath fast_path, bytes key, str event) except -1:
    """Publish a keyspace event, if its class is enabled."""
    wanted = <object>field_get(<PyObject *>fast_path.messages, MESSAGES.wanted)
    if not PyDict_GET_SIZE(channel_table(fast_path, BY_NAME)) and not PyDict_GET_SIZE(
        channel_table(fast_path, MATCHERS)
    ):
        return 0
    if wanted is None or event not in <frozenset>wanted.events:
        return 0
    if field_dict_size(fast_path.db, HIDDEN_SLOTS) and (<object>fast_path.db).hides(key):
        return 0
    cdef bytes name = event.encode()
    if wanted.by_key:
        publish(fast_path, event_channel(fast_path, b"__keyspace@", word_of(key)), word_of(name))
    if wanted.by_event:
        publish(fast_path, event_channel(fast_path, b"__keyevent@", word_of(name)), word_of(key))
    return 0


cdef int wake(FastPath fast_path, object session) except -1:
    """The compiled version of ``World.wake``."""
    if fast_path.woken is None:
        fast_path.engine.world.wake(session)
    else:
        fast_path.woken[session] = None
    return 0


cdef int end_messages(FastPath fast_path) except -1:
    """Call ``Messages.end_round`` if it has anything to do."""
    cdef PyObject *messages = <PyObject *>fast_path.messages
    if field_get(messages, MESSAGES.held) != Py_None or field_bool(messages, MESSAGES.round_open):
        fast_path.messages.end_round()
    return 0
