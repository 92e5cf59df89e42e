"""Paths for PUBLISH outside a cluster, and for subscriptions to one channel."""

from cpython.object cimport PyObject

from ...state.session import NAME_BYTES, Session
from .borrowed cimport Py_None, PyDict_GET_SIZE, field_get, field_offset, field_set
from .core cimport Lane
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer
from .requests cimport Request, Word
from .sessions cimport add_names_bytes

cdef Py_ssize_t CHANNELS = field_offset(Session, b"channels", b"dict[bytes, None]")
cdef Py_ssize_t PATTERNS = field_offset(Session, b"patterns", b"dict[bytes, None]")
cdef Py_ssize_t SHARD_CHANNELS = field_offset(Session, b"shard_channels", b"dict[bytes, None]")
cdef Py_ssize_t USER = field_offset(Session, b"user", b"User | None")
cdef Py_ssize_t SUBSCRIBED_BYTES = field_offset(Session, b"subscribed_bytes", b"int")
cdef Py_ssize_t TRACKING = field_offset(Session, b"tracking", b"Tracking | None")
cdef Py_ssize_t RESTRICTED = field_offset(Session, b"restricted", b"bool")
cdef Py_ssize_t PLAIN = field_offset(Session, b"plain", b"bool")
cdef long NAME = NAME_BYTES


cdef inline bint may_be_sentinels(Word *channel) noexcept:
    """Whether a channel may be one of ``SENTINEL_CHANNELS``, which not every subscriber hears."""
    return channel.size > 0 and (channel.text[0] == c"+" or channel.text[0] == c"-")


cdef int publish(Lane lane, Request *request) except -1:
    if lane.clustered or (lane.whole and may_be_sentinels(&request.word[1])):
        return FALLBACK
    cdef bint propagates = lane.propagation.has_listeners()
    if propagates and not lane.propagation.takes_messages():
        return FALLBACK
    add_reply_integer(lane, lane.publish(request.word[1].text[: request.word[1].size], request.word[2]))
    if propagates:
        if lane.propagation_size:
            lane.flush_propagation()
        lane.propagate_words(request.word, 3)
        lane.propagation.message_size = lane.propagation_size
    return DONE


cdef int subscribe(Lane lane, Request *request) except -1:
    if request.count != 2 or lane.clustered:
        return FALLBACK
    cdef bytes name = request.word[1].text[: request.word[1].size]
    cdef dict own = <dict>field_get(lane.session, CHANNELS), subscribers = lane.messages.channels.exact
    if name not in own:
        own[name] = None
        (<dict>subscribers.setdefault(name, {}))[<object>lane.session] = None
        add_names_bytes(lane, lane.session, SUBSCRIBED_BYTES, NAME + len(name))
    return confirm(lane, request, b"subscribe", 9)


cdef int unsubscribe(Lane lane, Request *request) except -1:
    if request.count != 2 or lane.clustered:
        return FALLBACK
    cdef bytes name = request.word[1].text[: request.word[1].size]
    cdef dict own = <dict>field_get(lane.session, CHANNELS), subscribers = lane.messages.channels.exact, sessions
    if name in own:
        del own[name]
        sessions = subscribers[name]
        del sessions[<object>lane.session]
        if not sessions:
            del subscribers[name]
        add_names_bytes(lane, lane.session, SUBSCRIBED_BYTES, -NAME - len(name))
    return confirm(lane, request, b"unsubscribe", 11)


cdef int confirm(Lane lane, Request *request, const char *verb, size_t size) except -1:
    """Reply with the number of subscriptions, after the part of ``Session.refresh`` that depends on it."""
    cdef PyObject *session = lane.session
    cdef Py_ssize_t count = PyDict_GET_SIZE(field_get(session, CHANNELS)) + PyDict_GET_SIZE(field_get(session, PATTERNS))
    cdef bint restricted = not lane.resp3 and (count or PyDict_GET_SIZE(field_get(session, SHARD_CHANNELS)))
    if not restricted and field_get(session, USER) != Py_None:
        restricted = not (<object>field_get(session, USER)).unrestricted
    cdef set subscribed = lane.messages.channels.subscribed
    if count or PyDict_GET_SIZE(field_get(session, SHARD_CHANNELS)):
        subscribed.add(<object>session)
    else:
        subscribed.discard(<object>session)
    field_set(session, RESTRICTED, restricted)
    field_set(session, PLAIN, not restricted and field_get(session, TRACKING) == Py_None)
    add_reply(lane, b">3\r\n" if lane.resp3 else b"*3\r\n", 4)
    add_reply_bulk(lane, verb, size)
    add_reply_bulk(lane, request.word[1].text, request.word[1].size)
    return add_reply_integer(lane, count)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("publish", publish)
    lane.entry_of_command(lane.engine.commands.names.table["publish"]).nests = True
    lane.add_path("subscribe", subscribe)
    lane.add_path("unsubscribe", unsubscribe)
