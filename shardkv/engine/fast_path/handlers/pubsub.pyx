"""Handlers for PUBLISH outside a cluster, and for subscribing to and unsubscribing from one channel."""

from cpython.object cimport PyObject

from ....state.session import NAME_BYTES, Session
from ....values.fields cimport (
    BoolField, DictField, IntField, ObjectField, bool_field, dict_field, field_dict, field_dict_size, field_get,
    field_set_bool, int_field, object_field,
)
from ..borrowed cimport Py_None
from ..core cimport FastPath
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil
from ..requests cimport Request, Word, word
from ..sessions cimport add_names_bytes

cdef DictField CHANNELS = dict_field(Session, b"channels", b"dict[bytes, None]")
cdef DictField PATTERNS = dict_field(Session, b"patterns", b"dict[bytes, None]")
cdef DictField SHARD_CHANNELS = dict_field(Session, b"shard_channels", b"dict[bytes, None]")
cdef ObjectField USER = object_field(Session, b"user", b"User | None")
cdef IntField SUBSCRIBED_BYTES = int_field(Session, b"subscribed_bytes", b"int")
cdef ObjectField TRACKING = object_field(Session, b"tracking", b"Tracking | None")
cdef BoolField RESTRICTED = bool_field(Session, b"restricted", b"bool")
cdef BoolField PLAIN = bool_field(Session, b"plain", b"bool")
cdef long NAME = NAME_BYTES


cdef inline bint may_be_sentinels(Word *channel) noexcept:
    """Whether a channel may be one of ``SENTINEL_CHANNELS``, which not every subscriber hears."""
    return channel.size > 0 and (channel.text[0] == c"+" or channel.text[0] == c"-")


cdef int publish(FastPath fast_path, Request *request) except -1:
    if fast_path.clustered or (fast_path.whole and may_be_sentinels(&request.word[1])):
        return FALLBACK
    cdef bint propagates = fast_path.propagation.has_listeners()
    if propagates and not fast_path.propagation.takes_messages():
        return FALLBACK
    add_reply_integer(fast_path, fast_path.publish(request.word[1].text[: request.word[1].size], request.word[2]))
    if propagates:
        if fast_path.propagation_size:
            fast_path.flush_propagation()
        fast_path.propagate_words(request.word, 3)
        fast_path.propagation.message_size = fast_path.propagation_size
    return DONE


cdef int subscribe(FastPath fast_path, Request *request) except -1:
    if request.count != 2 or fast_path.clustered:
        return FALLBACK
    cdef bytes name = request.word[1].text[: request.word[1].size]
    cdef dict own = field_dict(fast_path.session, CHANNELS), subscribers = fast_path.messages.channels.exact
    if name not in own:
        own[name] = None
        (<dict>subscribers.setdefault(name, {}))[<object>fast_path.session] = None
        add_names_bytes(fast_path, fast_path.session, SUBSCRIBED_BYTES, NAME + len(name))
    return confirm(fast_path, word(b"subscribe", 9), name)


cdef int unsubscribe(FastPath fast_path, Request *request) except -1:
    """Handle UNSUBSCRIBE of one channel, or of all if the client has at most one."""
    cdef dict own = field_dict(fast_path.session, CHANNELS), subscribers = fast_path.messages.channels.exact, sessions
    if request.count > 2 or (request.count == 1 and len(own) > 1) or fast_path.clustered:
        return FALLBACK
    cdef bytes name = request.word[1].text[: request.word[1].size] if request.count == 2 else next(iter(own), None)
    if name in own:
        del own[name]
        sessions = subscribers[name]
        del sessions[<object>fast_path.session]
        if not sessions:
            del subscribers[name]
        add_names_bytes(fast_path, fast_path.session, SUBSCRIBED_BYTES, -NAME - len(name))
    return confirm(fast_path, word(b"unsubscribe", 11), name)


cdef int punsubscribe(FastPath fast_path, Request *request) except -1:
    """Handle PUNSUBSCRIBE of a client without patterns. Libraries send it whenever they stop listening."""
    if request.count > 1 or field_dict_size(fast_path.session, PATTERNS) or fast_path.clustered:
        return FALLBACK
    return confirm(fast_path, word(b"punsubscribe", 12), None)


cdef int confirm(FastPath fast_path, Word verb, bytes name) except -1:
    """Update the session's flags as ``Session.refresh`` would, and reply with the number of its subscriptions."""
    cdef PyObject *session = fast_path.session
    cdef Py_ssize_t count = field_dict_size(session, CHANNELS) + field_dict_size(session, PATTERNS)
    cdef bint restricted = not fast_path.resp3 and (count or field_dict_size(session, SHARD_CHANNELS))
    if not restricted and field_get(session, USER) != Py_None:
        restricted = not (<object>field_get(session, USER)).unrestricted
    cdef set subscribed = fast_path.messages.channels.subscribed
    if count or field_dict_size(session, SHARD_CHANNELS):
        subscribed.add(<object>session)
    else:
        subscribed.discard(<object>session)
    field_set_bool(session, RESTRICTED, restricted)
    field_set_bool(session, PLAIN, not restricted and field_get(session, TRACKING) == Py_None)
    add_reply(fast_path, b">3\r\n" if fast_path.resp3 else b"*3\r\n", 4)
    add_reply_bulk(fast_path, verb.text, verb.size)
    if name is None:
        add_reply_nil(fast_path)
    else:
        add_reply_bulk(fast_path, name, len(name))
    return add_reply_integer(fast_path, count)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("publish", publish)
    fast_path.entry_of_command(fast_path.engine.commands.names.table["publish"]).nests = True
    fast_path.add_handler("subscribe", subscribe)
    fast_path.add_handler("unsubscribe", unsubscribe)
    fast_path.add_handler("punsubscribe", punsubscribe)
