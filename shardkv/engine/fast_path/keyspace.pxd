"""The selected database, as handlers read and change it."""

from cpython.object cimport PyObject

from ...keyspace.table.compact cimport Key
from ...values.fields cimport IntField, ListField
from .borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, PyList_CheckExact, PyList_GET_ITEM, list_set
from .output cimport DONE, FALLBACK, Output
from .requests cimport Request, Word


cdef enum:
    KEYS_MAX = 64  #: maximum keys that a handler looks up per request

#: fields of a Database
cdef IntField DIRTY
cdef ListField VALUES


cdef class Keyspace(Output):
    """The current database, with its fields cached."""

    cdef object engine
    cdef bint stale  #: the cached fields below may be out of date
    cdef PyObject *values
    cdef PyObject *access
    cdef PyObject *clock
    cdef char *served
    cdef long long now
    cdef bint reports_changes  #: every change must be reported, for client-side caching or keyspace events
    cdef bint inspected  #: and lookups too, in more detail than handlers know
    cdef object next_event  #: of a write that has more than its command's own
    cdef tuple followed  #: prefixes of the keys whose changes go to the change feed
    cdef bint writing  #: the current handler belongs to a write command
    cdef dict observed  #: the keys that are watched or waited for
    cdef dict locked  #: the keys that only a transaction across shards may use
    cdef PyObject *accounting  #: the engine's count of memory; NULL before the first ``open``
    cdef public bint pressed  #: ``MemoryLimit.pressed``
    cdef bint full  #: the node is out of memory, and nothing can be evicted
    cdef bint keeps_keys  #: ``open`` must not evict, because a script, transaction or another command is running
    cdef PyObject *usage  #: LRU or LFU data, NULL if off
    cdef long long recent  #: the LRU stamp of a key that is used now; 0 if Python stamps it
    cdef list copies  #: a ring that keeps the latest copies of embedded values alive for handlers
    cdef unsigned char next_copy
    cdef bint has_copies
    cdef long filled
    cdef long long hits, misses

    cdef bint open(self, PyObject *db) except -1
    cdef bint make_room(self) except -1
    cdef bint locate(self, Request *request) except -1
    cdef PyObject *keep_alive(self, object value) except NULL
    cdef int drop_copies(self) except -1
    cdef int load(self, Request *request) except -1
    cdef bint find(self, Request *request) except -1
    cdef int fetch_ahead(self, Request *others, Word *keys, int step, int count) except -1
    cdef bint seek_entry(self, Request *other, Word *key) except -1
    cdef bint seek(self, Request *other, Word *key) except -1
    cdef int put(self, Request *request, object value) except -1
    cdef int embed(self, Request *request, int kind, const void *value, Py_ssize_t size, long long at) except -1
    cdef int count_expiring(self, Request *request, int change) except -1
    cdef int grown(self, Request *request) except -1
    cdef int remove(self, Request *request) except -1
    cdef int changed(self, Request *request, long changes) except -1
    cdef int feed_key(self, Request *request) except -1
    cdef int add_dirty(self, long changes) except -1
    cdef int use(self, Request *request) except -1
    cdef long long expiry(self, Request *request) except? -1
    cdef int expire_at(self, Request *request, long long at) except -1
    cdef int persist(self, Request *request) except -1
    cdef int settle(self, Request *request) except -1
    cdef int check_memory(self) except -1


cdef inline Key first_key(Request *request) noexcept:
    return Key(PyBytes_AS_STRING(request.key), PyBytes_GET_SIZE(request.key))


cdef inline PyObject *table_at(PyObject *tables, int slot) except NULL:
    """A slot's table in a dense or a sparse database, which keeps it alive."""
    if PyList_CheckExact(tables):
        return PyList_GET_ITEM(tables, slot)
    table = (<object>tables)[slot]
    return <PyObject *>table


cdef inline bint is_reported(Keyspace keys, Request *request) except -1:
    """Whether a change of this key concerns other clients."""
    return keys.reports_changes or (len(keys.observed) and <object>request.key in keys.observed)


cdef inline bint is_locked(Keyspace keys, Request *request) except -1:
    return len(keys.locked) and <object>request.key in keys.locked


cdef inline int used(Keyspace keys, Request *request) except -1:
    """Record an access."""
    if PyList_CheckExact(keys.access):
        list_set(keys.access, request.slot, keys.clock)
    else:
        (<object>keys.access)[request.slot] = <object>keys.clock
    if keys.usage != NULL:
        keys.use(request)


cdef inline int hit(Keyspace keys, Request *request) except -1:
    """Count a keyspace hit, and record the access."""
    keys.hits += 1
    used(keys, request)
    return DONE


cdef inline int miss(Keyspace keys) except -1:
    """Count a keyspace miss."""
    if keys.inspected:
        return FALLBACK  # it may need a notification
    keys.misses += 1
    return DONE
