# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""The keys of the database that a client has chosen, as paths read and change them."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp

from ...keyspace.hash_slots cimport slot_of
from ...keyspace.prefetch cimport Seek, prefetch
from .borrowed cimport (
    Py_None, PyByteArray_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyDict_CheckExact, PyDict_DelItem,
    PyDict_GET_SIZE, PyDict_GetItemWithError, PyDict_SetItem, PyList_GET_ITEM, PyLong_AsLongLong, PyLong_CheckExact,
    PyObject_Hash, slot_add, slot_get, slot_int, slot_offset, slot_set,
)
from .buckets cimport dict_at, key_count, look, put_element, take_element

from ...keyspace.database import LARGE_SLOT, Database
from ...keyspace.key_usage import CROWDED, Recency, Usage
from ...keyspace.lazy_free import LONG as LONG_STRING
from ...keyspace.memory_accounting import MemoryAccounting
from ...keyspace.size_estimate import BLOCKS as WHOLE_BLOCKS
from ...keyspace.size_estimate import ENTRY, EXPIRY, NUMBER, TEXT

VALUES = slot_offset(Database, b"values")
DIRTY = slot_offset(Database, b"dirty")
cdef Py_ssize_t EXPIRES = slot_offset(Database, b"expires")
cdef Py_ssize_t ACCESS = slot_offset(Database, b"access")
cdef Py_ssize_t SERVED = slot_offset(Database, b"served")
cdef Py_ssize_t CLOCK = slot_offset(Database, b"clock")
cdef Py_ssize_t NOW = slot_offset(Database, b"now")
cdef Py_ssize_t EXPIRING = slot_offset(Database, b"expiring")
cdef Py_ssize_t ACCOUNTING = slot_offset(Database, b"accounting")
cdef Py_ssize_t USAGE = slot_offset(Database, b"usage")
cdef Py_ssize_t SIZE = slot_offset(Database, b"size")
cdef Py_ssize_t FILLED = slot_offset(Database, b"filled")
cdef Py_ssize_t USED = slot_offset(MemoryAccounting, b"used")
cdef Py_ssize_t LIMIT = slot_offset(MemoryAccounting, b"limit")
cdef Py_ssize_t EARLY_LIMIT = slot_offset(MemoryAccounting, b"early_limit")
cdef Py_ssize_t UNCOUNTED = slot_offset(MemoryAccounting, b"_uncounted")
cdef Py_ssize_t ROOMS = slot_offset(Usage, b"slots")
cdef Py_ssize_t ROOM_MOST = CROWDED
cdef Py_ssize_t LARGE = LARGE_SLOT  #: keys of a slot that is held as a dict
cdef Py_ssize_t LONG = LONG_STRING  #: bytes from which a string is freed in the background

# ---- what a key weighs (keyspace.size_estimate)

cdef long long ENTRY_WEIGHT = ENTRY, EXPIRY_WEIGHT = EXPIRY, NUMBER_WEIGHT = NUMBER, HEAD = TEXT, BLOCKS = WHOLE_BLOCKS


cdef inline long long string_weight(PyObject *value) noexcept:
    return (PyBytes_GET_SIZE(value) + HEAD) & BLOCKS if PyBytes_CheckExact(value) else NUMBER_WEIGHT


cdef class Keyspace(Output):
    """See ``keyspace.pxd``."""

    cdef bint open(self, PyObject *db) except -1:
        """Have a database at hand; False if its memory is a matter for Python."""
        self.db = db
        self.accounting = slot_get(db, ACCOUNTING)
        if self.accounting == Py_None:
            self.accounting = NULL
        elif PyDict_GET_SIZE(slot_get(self.accounting, UNCOUNTED)):
            return False  # Python goes on counting
        elif slot_int(self.accounting, USED) > <object>slot_get(self.accounting, EARLY_LIMIT) and not self.make_room():
            return False
        else:
            self.limit = <object>slot_get(self.accounting, LIMIT)
        self.values = slot_get(db, VALUES)
        self.expires = slot_get(db, EXPIRES)
        self.access = slot_get(db, ACCESS)
        self.clock = slot_get(db, CLOCK)
        self.served = PyByteArray_AS_STRING(slot_get(db, SERVED))
        self.now = slot_int(db, NOW)
        self.expiring = slot_int(db, EXPIRING) != 0
        self.filled = slot_int(db, FILLED)
        self.usage = slot_get(db, USAGE)
        if self.usage == Py_None:
            self.usage = NULL
        else:
            self.recent = (<object>self.usage).fresh() if isinstance(<object>self.usage, Recency) else None
        return True

    cdef bint make_room(self) except -1:
        """Give up keys before a whole run, for memory is near its limit. False if that cannot be helped."""
        if self.log_size:
            self.flush_log()
        (<object>self.accounting).alarm()
        return self.engine.keys.memory.relieve() and self.engine.readiness.calm

    # ---- finding keys

    cdef bint find(self, Request *request) except -1:
        """Look up the first key of a request, and whether it expires; False if it has expired."""
        cdef PyObject *times
        cdef PyObject *at
        request.timed = False
        request.slot_keys = PyList_GET_ITEM(self.values, request.slot)
        request.value = look(request.slot_keys, request.key)
        if self.expiring and request.value != NULL:
            times = PyList_GET_ITEM(self.expires, request.slot)
            if times != Py_None:
                at = PyDict_GetItemWithError(times, request.key)
                if at != NULL:
                    request.timed = True
                    return PyLong_AsLongLong(at) >= self.now
        return True

    cdef int fetch_ahead(self, Request *others, Word *keys, int step, int count) except -1:
        """Before the second and later keys of a request are sought (``others`` have none yet), fetch what that needs."""
        cdef Seek[SOUGHT_MOST] seeks
        cdef PyObject *held
        cdef int i, seen = 0
        for i in range(1, count):
            text = PyBytes_FromStringAndSize(keys[i * step].text, keys[i * step].size)
            Py_INCREF(text)
            others[i].key = <PyObject *>text
            others[i].slot = slot_of(keys[i * step].text, keys[i * step].size)
            held = PyList_GET_ITEM(self.values, others[i].slot)
            seeks[seen].dict = dict_at(held, others[i].key)
            seeks[seen].hash = PyObject_Hash(others[i].key)
            seen += 1
        prefetch(seeks, seen)
        return 0

    cdef bint seek(self, Request *other, Word *key) except -1:
        """Look up one more key of a request: into ``other``, whose ``key`` the caller gives back. False if it is for
        Python to see to it."""
        if other.key == NULL:
            text = PyBytes_FromStringAndSize(key.text, key.size)
            Py_INCREF(text)
            other.key = <PyObject *>text
            other.slot = slot_of(key.text, key.size)
        if self.writing and self.followed:
            self.feed_key(other)
        return self.served[other.slot] and not self.observed[other.slot] and self.find(other)

    # ---- changes

    cdef int put(self, Request *request, object value) except -1:
        """Store a value at the first key, in place of a string, a number or nothing."""
        cdef PyObject *new = <PyObject *>value
        cdef PyObject *old = request.value
        cdef long long more
        if self.accounting != NULL:
            if PyBytes_CheckExact(new) or PyLong_CheckExact(new):
                more = string_weight(new)
                more += ENTRY_WEIGHT + ((PyBytes_GET_SIZE(request.key) + HEAD) & BLOCKS) if old == NULL else -string_weight(old)
                self.weigh(more)
            else:
                (<object>self.accounting).put(<object>self.db, request.slot, <object>request.key, None, value)
        put_element(request.slot_keys, request.key, new)
        if old == NULL:
            self.grown(request)
        return 0

    cdef int grown(self, Request *request) except -1:
        """The first key is new."""
        cdef Py_ssize_t count = key_count(request.slot_keys)
        if count > 1 and (count <= LARGE or not PyDict_CheckExact(request.slot_keys)):
            slot_add(self.db, SIZE, 1)
            if count > self.filled:
                self.filled = count
                slot_set(self.db, FILLED, count)
        else:
            (<object>self.db).grown(request.slot, count)
            self.filled = slot_int(self.db, FILLED)
        return 0

    cdef int remove(self, Request *request) except -1:
        """Take a key out that is there."""
        if (
            not request.timed
            and key_count(request.slot_keys) > 1
            and PyBytes_CheckExact(request.value)
            and PyBytes_GET_SIZE(request.value) < LONG
        ):
            self.weigh(
                -ENTRY_WEIGHT - ((PyBytes_GET_SIZE(request.key) + HEAD) & BLOCKS) - string_weight(request.value)
            )
            take_element(request.slot_keys, request.key)
            slot_add(self.db, SIZE, -1)
            if self.usage != NULL:
                (<object>self.usage).gone(request.slot, <object>request.key)
        else:
            (<object>self.db).discard(<object>request.key)
        return 0

    cdef int changed(self, Request *request, long changes) except -1:
        """A request has changed its first key, and is propagated as it came."""
        used(self, request)
        slot_add(self.db, DIRTY, changes)
        return self.propagate(request.start, request.end - request.start)

    cdef int feed_key(self, Request *request) except -1:
        """Record a key that may have changed in the change feed, if its prefix is followed."""
        cdef bytes key = <bytes>request.key
        cdef bytes prefix
        for prefix in self.followed:
            if len(prefix) <= len(key) and memcmp(<char *>key, <char *>prefix, len(prefix)) == 0:
                (<object>self.db).feed.add((<object>self.db).index, key)
                break
        return 0

    cdef int dirtied(self, long changes) except -1:
        """So much has changed."""
        return slot_add(self.db, DIRTY, changes)

    cdef int use(self, Request *request) except -1:
        """Note the use of a key, which may be new, where each key's counts."""
        cdef PyObject *room
        if self.recent is None:
            if request.value == NULL:
                (<object>self.usage).new(request.slot, <object>request.key)
            else:
                (<object>self.usage).used(request.slot, <object>request.key)
            return 0
        room = PyList_GET_ITEM(slot_get(self.usage, ROOMS), request.slot)
        if put_element(room, request.key, <PyObject *>self.recent) and key_count(room) > ROOM_MOST:
            (<object>self.usage).look_at(request.slot)
        return 0

    cdef long long expiry(self, Request *request) except? -1:
        """When a key expires that does (``timed``)."""
        return PyLong_AsLongLong(PyDict_GetItemWithError(PyList_GET_ITEM(self.expires, request.slot), request.key))

    cdef int expire_at(self, Request *request, long long at) except -1:
        """Let a key that is there expire."""
        cdef object moment = at
        cdef PyObject *times = PyList_GET_ITEM(self.expires, request.slot)
        if times == Py_None:
            (<object>self.db).expire_at(<object>request.key, at)
            self.expiring = True
            return 0
        PyDict_SetItem(times, request.key, <PyObject *>moment)
        if not request.timed:
            slot_add(self.db, EXPIRING, 1)
            self.weigh(EXPIRY_WEIGHT)
        return 0

    cdef int persist(self, Request *request) except -1:
        """Let a key that expires (``timed``) stay."""
        cdef PyObject *times = PyList_GET_ITEM(self.expires, request.slot)
        if PyDict_GET_SIZE(times) > 1:
            PyDict_DelItem(times, request.key)
            slot_add(self.db, EXPIRING, -1)
            self.weigh(-EXPIRY_WEIGHT)
        else:
            (<object>self.db).expire_at(<object>request.key, None)
        return 0

    cdef int weigh(self, long long more) except -1:
        """Keys take so much more memory."""
        if self.accounting != NULL and more:
            slot_add(self.accounting, USED, more)
            if slot_int(self.accounting, USED) > self.limit:
                (<object>self.accounting).alarm()
                self.stale = True
        return 0

    cdef int settle(self, Request *request) except -1:
        """A path may have changed a collection: book that."""
        cdef PyObject *value = look(PyList_GET_ITEM(self.values, request.slot), request.key)
        cdef Py_ssize_t written = 0
        cdef int i
        if value != NULL and not PyBytes_CheckExact(value) and not PyLong_CheckExact(value):
            for i in range(request.count):
                written += request.word[i].size
            (<object>self.accounting).changed(<object>self.db, request.slot, <object>request.key, written)
            self.stale = True
        return 0
