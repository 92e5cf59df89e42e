"""Handlers that inspect, copy or rename a value as a whole."""

from ....keyspace.table.compact cimport outline_value
from ....values.stored import encoding
from ..borrowed cimport PyBytes_CheckExact, PyBytes_GET_SIZE, PyLong_CheckExact, Py_XDECREF
from ..core cimport FastPath
from ..keyspace cimport record_access, record_lookup
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil
from ..requests cimport Request, is_word, new_request

cdef enum:
    MAX_STRING = 16 * 1024  #: Strings of more bytes are left to Python, because they take time to free.

ctypedef int (*Inspection)(FastPath fast_path, Request *key) except -1


cdef inline bint is_short_string(Request *key) noexcept:
    if key.value == NULL:
        return False
    return PyLong_CheckExact(key.value) or (PyBytes_CheckExact(key.value) and PyBytes_GET_SIZE(key.value) <= MAX_STRING)


# ---- OBJECT

cdef int inspect(FastPath fast_path, Request *request, Inspection inspection) except -1:
    cdef Request key = new_request()
    try:
        if not fast_path.seek_entry(&key, &request.word[2]):
            return FALLBACK
        if key.value == NULL:
            fast_path.misses += 1
            return add_reply_nil(fast_path)
        if not inspection(fast_path, &key):
            return FALLBACK
        fast_path.hits += 1
        return DONE
    finally:
        Py_XDECREF(key.key)


cdef int add_reply_encoding(FastPath fast_path, Request *key) except -1:
    cdef bytes name = (<str>encoding(outline_value(key.entry))).encode()
    return add_reply_bulk(fast_path, name, len(name))


cdef int add_reply_frequency(FastPath fast_path, Request *key) except -1:
    if not fast_path.engine.config.maxmemory_policy.endswith("lfu"):
        return FALLBACK
    return add_reply_integer(fast_path, (<object>fast_path.db).frequency(<object>key.key))


cdef int object_encoding(FastPath fast_path, Request *request) except -1:
    return inspect(fast_path, request, add_reply_encoding)


cdef int object_freq(FastPath fast_path, Request *request) except -1:
    return inspect(fast_path, request, add_reply_frequency)


# ---- strings

cdef int duplicate(FastPath fast_path, Request *request, bint replace) except -1:
    """Store the first key's string and expiry time under the second key, and propagate the request."""
    cdef Request target = new_request()
    if not is_short_string(request):
        return FALLBACK
    if fast_path.usage != NULL and not fast_path.recent_stamp:  # An LFU counter has to move with the key, or start anew.
        return FALLBACK
    value = <object>request.value
    cdef long long expires_at = fast_path.read_expiry(request) if request.has_expiry else 0
    try:
        if not fast_path.seek(&target, &request.word[2]) or (fast_path.clustered and target.slot != request.slot):
            return FALLBACK
        if target.value != NULL:
            if not replace or not is_short_string(&target) or <object>target.key == <object>request.key:
                return FALLBACK
        if fast_path.is_blessed(request) or fast_path.is_blessed(&target):
            return FALLBACK
        fast_path.put(&target, value)
        if request.has_expiry:
            fast_path.expire_at(&target, expires_at)
        elif target.has_expiry:
            fast_path.persist(&target)
        record_access(fast_path, &target)
    finally:
        Py_XDECREF(target.key)
    fast_path.add_dirty(1)
    fast_path.propagate(request.start, request.end - request.start)
    return DONE


cdef int copy(FastPath fast_path, Request *request) except -1:
    cdef bint replace = request.count == 4 and is_word(&request.word[3], b"REPLACE", 7)
    if request.count != 3 + replace or not duplicate(fast_path, request, replace):
        return FALLBACK
    fast_path.hits += 1
    record_lookup(fast_path, request)
    return add_reply_integer(fast_path, 1)


cdef int rename(FastPath fast_path, Request *request) except -1:
    if not duplicate(fast_path, request, True):
        return FALLBACK
    fast_path.remove(request)
    return add_reply(fast_path, b"+OK\r\n", 5)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("object|encoding", object_encoding)
    fast_path.add_handler("object|freq", object_freq)
    fast_path.add_handler("copy", copy)
    fast_path.add_handler("rename", rename)
