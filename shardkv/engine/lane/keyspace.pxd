"""The keys of the database that a client has chosen, as paths read and change them."""

from cpython.object cimport PyObject

from ...keyspace.table.compact cimport Key
from .borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, list_set
from .output cimport DONE, LEFT, Output
from .requests cimport Request, Word


cdef enum:
    SOUGHT_MOST = 64  #: keys of one request that a path may seek

cdef Py_ssize_t VALUES, DIRTY  #: fields of a Database


cdef class Keyspace(Output):
    """The database at hand, with its fields."""

    cdef object engine
    cdef bint stale  #: what follows may be another's, or have changed
    cdef PyObject *values
    cdef char *volatile_slots
    cdef PyObject *access
    cdef PyObject *clock
    cdef char *served
    cdef long long now
    cdef bint attended  #: somebody hears of every key
    cdef tuple followed  #: prefixes of the keys whose changes go to the change feed
    cdef bint writing  #: the current path belongs to a write command
    cdef char *observed  #: 1 for each slot with a key that is watched or waited for
    cdef PyObject *accounting  #: of the memory of all keys, NULL where none are kept
    cdef PyObject *usage  #: when or how often each key was used, NULL where nobody asks
    cdef long long recent  #: the LRU stamp of a key that is used now; 0 under LFU
    cdef list copies  #: a ring that keeps the latest copies of embedded values alive for paths
    cdef unsigned char next_copy
    cdef double limit  #: of the memory
    cdef long filled
    cdef long long hits, misses

    cdef bint open(self, PyObject *db) except -1
    cdef bint make_room(self) except -1
    cdef bint locate(self, Request *request) noexcept
    cdef PyObject *keep_alive(self, object value) except NULL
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
    cdef int dirtied(self, long changes) except -1
    cdef int use(self, Request *request) except -1
    cdef long long expiry(self, Request *request) except? -1
    cdef int expire_at(self, Request *request, long long at) except -1
    cdef int persist(self, Request *request) except -1
    cdef int weigh(self, long long more) except -1
    cdef int settle(self, Request *request) except -1


cdef inline Key first_key(Request *request) noexcept:
    return Key(PyBytes_AS_STRING(request.key), PyBytes_GET_SIZE(request.key))


cdef inline int used(Keyspace keys, Request *request) except -1:
    """It was read or changed now."""
    list_set(keys.access, request.slot, keys.clock)
    if keys.usage != NULL:
        keys.use(request)


cdef inline int miss(Keyspace keys) except -1:
    """Nothing is there to be read."""
    if keys.attended:
        return LEFT  # somebody may want to hear of it
    keys.misses += 1
    return DONE
