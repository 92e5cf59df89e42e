# Admits the requests of restricted sessions; part of core.pyx. All other requests go through the gates, which produce
# every error and every entry of the ACL log.

cdef BoolField UNRESTRICTED = bool_field(User, b"unrestricted", b"bool")
cdef DictField GRANTS = dict_field(User, b"grants", b"dict[object, object]")


cdef inline bint is_permitted(FastPath fast_path, PyObject *session, CommandEntry cmd, Request *request) except -1:
    """Whether no ACL rule or subscription forbids a request that has the right number of words."""
    if not field_bool(session, SESSION.restricted):
        return True
    return (cmd.for_subscribers or not in_subscriber_mode(session)) and is_granted(fast_path, session, cmd, request)


cdef inline bint in_subscriber_mode(PyObject *session) noexcept:
    return not field_bool(session, SESSION.resp3) and (
        field_dict_size(session, SESSION.channels)
        or field_dict_size(session, SESSION.patterns)
        or field_dict_size(session, SESSION.shard_channels)
    )


cdef bint is_granted(FastPath fast_path, PyObject *session, CommandEntry cmd, Request *request) except -1:
    cdef PyObject *user = field_get(session, SESSION.user)
    if user == Py_None or field_bool(user, UNRESTRICTED):
        return True
    cdef PyObject *groups = PyDict_GetItemWithError(borrow_dict(user, GRANTS), <PyObject *>cmd.command)
    if groups == NULL:
        found = field_dict(user, GRANTS).setdefault(cmd.command, patterns_for(<object>user, cmd.command))
        groups = <PyObject *>found
    if groups == Py_None:
        return True
    for patterns in <tuple>groups:
        if keys_match(cmd, request, <tuple>patterns):
            return True
    link = (<object>session).knows_cluster
    return (
        fast_path.engine.clients.access.refusal(<object>user, cmd.command, words_of(fast_path, request), link=link)
        is None
    )


cdef bint keys_match(CommandEntry cmd, Request *request, tuple patterns) except -1:
    """Whether each key matches a pattern. False if only Python can find the keys."""
    cdef long long count
    cdef int at = cmd.first, step = cmd.step, last = cmd.last if cmd.last >= 0 else request.count + cmd.last
    if not at:
        if not cmd.scripted or not parse_integer(&request.word[2], &count) or not 0 <= count <= request.count - 3:
            return False
        at, last, step = 3, 2 + count, 1
    while at <= last:
        if at >= request.count or not matches_any(&request.word[at], patterns):
            return False
        at += step
    return True


cdef inline bint matches_any(Word *key, tuple patterns) except -1:
    cdef Py_ssize_t size
    for pattern in patterns:
        if type(pattern) is bytes:
            size = PyBytes_GET_SIZE(<PyObject *>pattern)
            if size <= key.size and memcmp(key.text, PyBytes_AS_STRING(<PyObject *>pattern), size) == 0:
                return True
        elif pattern(key.text[: key.size]):
            return True
    return False


# ---- logging in

cdef enum:
    LOGIN_WORDS = 10  #: LOGIN_WORDS and LOGIN_BYTES are within the parser's limits for a client that has not logged in.
    LOGIN_BYTES = 1024

cdef object AUTH = TABLE["auth"], HELLO = TABLE["hello"]


cdef bint is_new_client(FastPath fast_path, PyObject *session) noexcept:
    """Whether a client has to log in, and has sent nothing yet. No gate stops its AUTH or HELLO on a node that skips
    checks."""
    if not fast_path.skips_checks or fast_path.times_each_call or field_int(session, SESSION.commands):
        return False
    client = <object>session
    return not (client.authenticated or client.close_after_reply or client.closed) and client.last_command == "NULL"


cdef bint is_first_login(FastPath fast_path, PyObject *session, Request *request) noexcept:
    """Whether this is the AUTH or HELLO of a new client."""
    if request.cmd == NULL or request.count > LOGIN_WORDS or request.end - request.start > LOGIN_BYTES:
        return False
    cdef CommandEntry cmd = <CommandEntry>request.cmd
    if cmd.command is not AUTH and cmd.command is not HELLO:
        return False
    return cmd.fewest <= request.count <= cmd.most and is_new_client(fast_path, session)
