"""The selected database, as handlers read and change it."""

from cpython.object cimport PyObject

from ...keyspace.table.compact cimport Key
from ...values.fields cimport IntField, ListField
from .borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, PyList_CheckExact, PyList_GET_ITEM, list_set
from .output cimport DONE, FALLBACK, Output
from .requests cimport Request, Word


cdef enum:
    KEYS_MAX = 64  #: The most keys of one request that are prefetched, or kept on the C stack.

#: The offsets of two fields of a Database.
cdef IntField DIRTY
cdef ListField VALUES


cdef class Keyspace(Output):
    """The current database, with its fields cached."""

    cdef object engine
    cdef bint stale  #: The fields that ``open`` has cached may be out of date.
    cdef PyObject *values
    cdef PyObject *access
    cdef PyObject *clock
    cdef char *served  #: For each slot, whether the client may use it on this node.
    cdef long long now  #: Keys with an earlier expiry have expired. It is 0 while a stream is applied.
    cdef bint reports_changes  #: Every change must be reported, for client-side caching or keyspace events.
    cdef bint reports_details  #: Lookups and changes must be reported in more detail than handlers know.
    cdef object next_event  #: A second keyspace event of the running write, or None.
    cdef tuple followed_prefixes  #: Prefixes of the keys whose changes go to the change feed.
    cdef bint writing  #: The current handler belongs to a write command.
    cdef dict observed  #: The keys that are watched or waited for.
    cdef dict locked  #: The keys that only a transaction across shards may use.
    cdef PyObject *accounting  #: The engine's count of memory; NULL before the first ``open``.
    cdef public bint pressed  #: The node is above ``maxmemory`` (``MemoryLimit.pressed``).
    cdef bint full  #: The node is out of memory, and nothing can be evicted.
    cdef bint keeps_keys  #: ``open`` must not evict, because a script, transaction or another command is running.
    cdef PyObject *usage  #: The database's LRU or LFU data, or NULL if it keeps none.
    cdef bint stamps_only_writes  #: The policy is LRM.
    cdef long long recent_stamp  #: The LRU stamp of a key that is used now; 0 if Python stamps it.
    cdef list copies  #: A ring that keeps the latest copies of embedded values alive for handlers.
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
    cdef int prefetch_other_keys(self, Request *others, Word *keys, int step, int count) except -1
    cdef bint seek_entry(self, Request *other, Word *key) except -1
    cdef bint seek(self, Request *other, Word *key) except -1
    cdef int put(self, Request *request, object value) except -1
    cdef int embed(self, Request *request, int kind, const void *value, Py_ssize_t size, long long at) except -1
    cdef int count_expiring(self, Request *request, int change) except -1
    cdef int count_new_key(self, Request *request) except -1
    cdef bint is_blessed(self, Request *request) except -1
    cdef int remove(self, Request *request) except -1
    cdef int record_write(self, Request *request, long changes) except -1
    cdef int feed_key(self, Request *request) except -1
    cdef int add_dirty(self, long changes) except -1
    cdef int stamp_key(self, Request *request) except -1
    cdef long long read_expiry(self, Request *request) except? -1
    cdef int expire_at(self, Request *request, long long at) except -1
    cdef int persist(self, Request *request) except -1
    cdef int weigh_change(self, Request *request) except -1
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


cdef inline int record_lookup(Keyspace keys, Request *request) except -1:
    """Record an access that changes nothing."""
    if PyList_CheckExact(keys.access):
        list_set(keys.access, request.slot, keys.clock)
    else:
        (<object>keys.access)[request.slot] = <object>keys.clock
    if keys.usage != NULL and not keys.stamps_only_writes:
        keys.stamp_key(request)


cdef inline int stamp_write(Keyspace keys, Request *request) except -1:
    """Count a change as a use of the key, if its lookup has not counted."""
    if keys.usage != NULL and keys.stamps_only_writes:
        keys.stamp_key(request)


cdef inline int record_access(Keyspace keys, Request *request) except -1:
    """Record an access. In a write command it counts as a change."""
    record_lookup(keys, request)
    stamp_write(keys, request)


cdef inline int count_hit(Keyspace keys, Request *request) except -1:
    """Count a keyspace hit, and record the access."""
    keys.hits += 1
    record_lookup(keys, request)
    return DONE


cdef inline int count_miss(Keyspace keys) except -1:
    """Count a keyspace miss."""
    if keys.reports_details:
        return FALLBACK  # The miss may need a keyspace event.
    keys.misses += 1
    return DONE
