"""The selected database, as handlers read and change it."""

from cpython.array cimport array
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.ref cimport Py_INCREF
from libc.stdint cimport int64_t, uint16_t
from libc.string cimport memcmp, memcpy

from ...keyspace.hash_slots cimport slot_of
from ...keyspace.table.compact cimport (
    AS_OBJECT, Accounting, Entry, KeyTable, Lookup, Tally, counted_bytes, delete_entry, expiry_of, find_entry, is_due,
    is_near_limit, note_change, note_peak, object_of, prefetch_keys, set_expiry, store_bytes, store_embedded,
    value_of, value_size_of, view_value, weigh_later,
)
from ...values.pack_format cimport AS_TIMED_HASH
from .borrowed cimport PyBytes_CheckExact, PyList_CheckExact, Py_None

from ...keyspace.blessings import Blessings
from ...keyspace.database import Database
from ...keyspace.key_usage import ORIGIN, SHIFT, Frequency, Modification
from ...keyspace.lazy_free import SMALL
from ...keyspace.slot_tables import NO_SLOTS, UNMAPPED_MOST
from ...keyspace.table.compact_pure import STAMP_MAX
from ...values.fields cimport (
    ArrayField, BytearrayField, DictField, IntField, ListField, ObjectField, array_field, borrow_array,
    borrow_bytearray, borrow_int, borrow_list, bytearray_field, dict_field, field_add, field_bytearray_data, field_dict,
    field_dict_size, field_get, field_int, field_list, field_list_size, field_set_int, int_field, list_field,
    object_field,
)
from ...values.packs import Collection
from ...values.timed import TimedCollection

VALUES = list_field(Database, b"values", b"list[KeyTable]")
DIRTY = int_field(Database, b"dirty", b"int")
cdef BytearrayField VOLATILE = bytearray_field(Database, b"_volatile", b"bytearray")
cdef ListField ACCESS = list_field(Database, b"access", b"list[int]")
cdef BytearrayField SERVED = bytearray_field(Database, b"served", b"bytearray")
cdef IntField CLOCK = int_field(Database, b"clock", b"int")
cdef IntField NOW = int_field(Database, b"now", b"int")
cdef IntField EXPIRING = int_field(Database, b"expiring", b"int")
cdef ObjectField TALLY = object_field(Database, b"tally", b"Tally")
cdef ObjectField USAGE = object_field(Database, b"usage", b"Usage | None")
cdef IntField SIZE = int_field(Database, b"size", b"int")
cdef IntField FILLED = int_field(Database, b"filled", b"int")
cdef ArrayField PLACE = array_field(Database, b"place", b"array[int]")
cdef ListField LIVE = list_field(Database, b"live", b"list[int]")
cdef BytearrayField OCCUPIED = bytearray_field(Database, b"_occupied", b"bytearray")

cdef ObjectField BLESSED = object_field(Database, b"blessed", b"Blessings")
cdef DictField BY_SLOT = dict_field(Blessings, b"by_slot", b"dict[int, set[bytes]]")
cdef PyObject *UNALLOCATED = <PyObject *>NO_SLOTS
cdef long long STAMP_ORIGIN = ORIGIN, STAMP_SHIFT = SHIFT, LATEST_STAMP = STAMP_MAX
cdef object FREQUENCY = Frequency, MODIFICATION = Modification
cdef Py_ssize_t SMALL_COLLECTION = SMALL, FEW_SLOTS = UNMAPPED_MOST


cdef bint is_simply_freed(Entry *entry) except -1:
    """Whether ``Database.discard`` would do no more than delete the entry: it is in no schedule, and not large."""
    if entry.kind != AS_OBJECT:
        return entry.kind < AS_TIMED_HASH
    value = <object>object_of(entry)
    return (
        isinstance(value, Collection)
        and len(value) <= SMALL_COLLECTION
        and not (isinstance(value, TimedCollection) and value.timed)
    )


cdef inline Entry *current_entry(Request *request) noexcept:
    """Look the key up again: it may have been changed by Python, or as another key of the same request."""
    return find_entry(<KeyTable>request.table, first_key(request))


cdef inline int set_key(Request *request, Word *key) except -1:
    text = PyBytes_FromStringAndSize(key.text, key.size)
    Py_INCREF(text)
    request.key = <PyObject *>text
    request.slot = slot_of(key.text, key.size)
    return 0


cdef inline uint16_t *slot_places(PyObject *db) noexcept:
    return (<array>borrow_array(db, PLACE)).data.as_ushorts


cdef inline bint has_maps(PyObject *db) noexcept:
    return borrow_bytearray(db, OCCUPIED) != UNALLOCATED


cdef int mark_empty(PyObject *db, int slot) except -1:
    """The compiled version of ``Database.emptied``. In a small database, most deletions empty a slot."""
    cdef list live = field_list(db, LIVE)
    cdef uint16_t index = 0
    if not has_maps(db):
        while <int>live[index] != slot:
            index += 1
        live[index] = live[len(live) - 1]
        live.pop()
        return 0
    index = slot_places(db)[slot]
    field_bytearray_data(db, OCCUPIED)[slot] = 0
    last = live.pop()
    if <int>last != slot:
        live[index], slot_places(db)[<int>last] = last, index
    return 0


cdef class Keyspace(Output):
    """See ``keyspace.pxd``."""

    def __cinit__(self):
        self.copies = [None] * 256  # There is a place for each value of ``next_copy``, which is four times KEYS_MAX.

    cdef bint open(self, PyObject *db) except -1:
        """Select a database. False while eviction is unfinished, so that requests must pass the gates."""
        self.db = db
        self.accounting = <PyObject *>(<Tally>field_get(db, TALLY)).accounting
        self.full = False
        if (
            (self.pressed or is_near_limit(<Accounting>self.accounting))
            and not self.keeps_keys
            and not self.make_room()
        ):
            return False
        self.values = borrow_list(db, VALUES)
        self.access = borrow_list(db, ACCESS)
        self.clock = borrow_int(db, CLOCK)
        self.served = field_bytearray_data(db, SERVED)
        self.now = field_int(db, NOW)
        self.filled = field_int(db, FILLED)
        self.usage = field_get(db, USAGE)
        self.stamps_only_writes = self.usage != Py_None and type(<object>self.usage) is MODIFICATION
        if self.usage == Py_None:
            self.usage = NULL
        elif type(<object>self.usage) is not FREQUENCY and not (<object>self.usage).stale:
            self.recent_stamp = STAMP_ORIGIN + (<long long>(<object>self.usage).clock.now >> STAMP_SHIFT)
            self.recent_stamp = max(1, min(self.recent_stamp, LATEST_STAMP))
        else:
            self.recent_stamp = 0
        return True

    cdef bint make_room(self) except -1:
        """Evict keys, or set ``full`` if that is impossible. Return False if requests must pass the gates."""
        memory = self.engine.keys.memory
        if counted_bytes(<Accounting>self.accounting) > (<Accounting>self.accounting).limit and memory.refuses_only:
            self.full = True
            return True
        if self.propagation_size:
            self.flush_propagation()
        self.called_python = True
        memory.alarm()
        self.full = not memory.relieve()
        is_finished = self.full or not self.pressed or memory.held_by_blessings
        return is_finished and not self.engine.readiness.is_replica

    # ---- finding keys

    cdef bint locate(self, Request *request) except -1:
        """Find the entry of a request's first key, without making an object of its value. False if it has expired."""
        request.table = table_at(self.values, request.slot)
        cdef Entry *entry = current_entry(request)
        request.entry = entry
        request.has_expiry = entry != NULL and entry.expires
        request.value = NULL if entry == NULL else object_of(entry) if entry.kind == AS_OBJECT else Py_None
        return not request.has_expiry or expiry_of(entry)[0] >= self.now

    cdef PyObject *keep_alive(self, object value) except NULL:
        """Return a borrowed reference to the value that outlives the current handler."""
        self.next_copy += 1
        self.copies[self.next_copy] = value
        self.has_copies = True
        return <PyObject *>value

    cdef int drop_copies(self) except -1:
        """Release the values that ``keep_alive`` holds. No handler may be running."""
        while self.copies[self.next_copy] is not None:
            self.copies[self.next_copy] = None
            self.next_copy -= 1
        self.has_copies = False
        return 0

    cdef int load(self, Request *request) except -1:
        """Put a read-only copy of an embedded value into ``request.value``. Call ``locate`` first."""
        if request.value == Py_None:
            request.value = self.keep_alive(view_value(request.entry))
        return 0

    cdef bint find(self, Request *request) except -1:
        """Find a request's first key, and make an object of its value. Return False if the key has expired."""
        cdef bint alive = self.locate(request)
        self.load(request)
        return alive

    cdef int prefetch_other_keys(self, Request *others, Word *keys, int step, int count) except -1:
        """Prefetch the second and later keys of a request, and set them in ``others``."""
        cdef Lookup[KEYS_MAX] lookups
        cdef int i
        for i in range(1, count):
            set_key(&others[i], &keys[i * step])
            lookups[i - 1].table = table_at(self.values, others[i].slot)
            lookups[i - 1].key = first_key(&others[i])
        prefetch_keys(lookups, count - 1)
        return 0

    cdef bint seek_entry(self, Request *other, Word *key) except -1:
        """Find the entry of a further key of a request. Return False if the Python command must take over. The caller
        releases ``other.key``."""
        if other.key == NULL:
            set_key(other, key)
        if self.writing and self.followed_prefixes:
            self.feed_key(other)
        if not self.served[other.slot] or (self.writing and is_reported(self, other)):
            return False
        if is_locked(self, other) or not self.locate(other):
            return False
        if self.writing and other.value != NULL and other.value != Py_None and not PyBytes_CheckExact(other.value):
            weigh_later(<KeyTable>other.table, <bytes>other.key)
        return True

    cdef bint seek(self, Request *other, Word *key) except -1:
        """Find a further key as ``seek_entry`` does, and make an object of its value."""
        if not self.seek_entry(other, key):
            return False
        self.load(other)
        return True

    # ---- changes

    cdef int put(self, Request *request, object value) except -1:
        """Store a string in place of ``bytes``, an embedded value or nothing; or any other value at a new key."""
        cdef Py_ssize_t count = (<KeyTable>request.table).count
        request.entry = store_embedded(<KeyTable>request.table, first_key(request), value, NULL)
        if (<KeyTable>request.table).count != count:
            self.count_new_key(request)
        if request.entry.kind == AS_OBJECT and type(value) is not bytes:
            weigh_later(<KeyTable>request.table, <bytes>request.key)
        return 0

    cdef int embed(self, Request *request, int kind, const void *value, Py_ssize_t size, long long at) except -1:
        """Store bytes as an embedded value, with an expiry unless ``at`` is 0. ``request.entry`` must be current."""
        cdef Entry *old = request.entry
        cdef int64_t expiry = at
        if at and self.reports_changes:
            self.next_event = "expire"
        if old != NULL and old.kind == kind and kind < AS_OBJECT and value_size_of(old) == size and not at:
            memcpy(value_of(old), value, size)
            return 0
        request.entry = store_bytes(
            <KeyTable>request.table, first_key(request), kind, value, size, &expiry if at else NULL
        )
        if old == NULL:
            self.count_new_key(request)
        if at and not request.has_expiry:
            self.count_expiring(request, 1)
        return 0

    cdef int count_expiring(self, Request *request, int change) except -1:
        if change:
            self.called_python |= not field_int(self.db, EXPIRING)  # The expire cycle rests until now.
            if has_maps(self.db):
                field_bytearray_data(self.db, VOLATILE)[request.slot] = 1
            field_add(self.db, EXPIRING, change)
        return 0

    cdef int count_new_key(self, Request *request) except -1:
        """Record that the first key is new."""
        cdef Py_ssize_t count = (<KeyTable>request.table).count
        field_add(self.db, SIZE, 1)
        if count > self.filled:
            self.filled = count
            field_set_int(self.db, FILLED, count)
        if count == 1:  # The slot was empty; compare ``SlotTables.grown``.
            field_list(self.db, LIVE).append(request.slot)
            if has_maps(self.db):
                slot_places(self.db)[request.slot] = field_list_size(self.db, LIVE) - 1
                field_bytearray_data(self.db, OCCUPIED)[request.slot] = 1
            elif PyList_CheckExact(self.values) or field_list_size(self.db, LIVE) > FEW_SLOTS:
                (<object>self.db).allocate_maps()
        return 0

    cdef bint is_blessed(self, Request *request) except -1:
        """Whether a key is protected from eviction."""
        cdef PyObject *blessed = field_get(self.db, BLESSED)
        if not field_dict_size(blessed, BY_SLOT):
            return False
        return <object>request.key in field_dict(blessed, BY_SLOT).get(request.slot, ())

    cdef int remove(self, Request *request) except -1:
        """Delete a key that exists."""
        cdef Entry *entry = current_entry(request)
        request.entry = NULL
        if entry == NULL or not is_simply_freed(entry) or self.is_blessed(request):
            (<object>self.db).discard(<object>request.key)
            self.called_python |= (<object>self.db).freeing.pending > 0  # The job that frees values rests until now.
            return 0
        self.count_expiring(request, -<int>entry.expires)
        delete_entry(<KeyTable>request.table, first_key(request))
        field_add(self.db, SIZE, -1)
        if not (<KeyTable>request.table).count:
            mark_empty(self.db, request.slot)
        return 0

    cdef int record_write(self, Request *request, long changes) except -1:
        """Record a change of the first key, and propagate the request verbatim."""
        record_access(self, request)
        field_add(self.db, DIRTY, changes)
        return self.propagate(request.start, request.end - request.start)

    cdef int feed_key(self, Request *request) except -1:
        """Record a key that may have changed in the change feed, if its prefix is followed."""
        cdef bytes key = <bytes>request.key
        cdef bytes prefix
        for prefix in self.followed_prefixes:
            if len(prefix) <= len(key) and memcmp(<char *>key, <char *>prefix, len(prefix)) == 0:
                (<object>self.db).feed.changed((<object>self.db).index, key)
                break
        return 0

    cdef int add_dirty(self, long changes) except -1:
        """Add to the dirty counter."""
        return field_add(self.db, DIRTY, changes)

    cdef int stamp_key(self, Request *request) except -1:
        """Update the LRU or LFU stamp of a key, which may be new."""
        cdef Entry *entry
        if self.recent_stamp:
            entry = current_entry(request)
            if entry != NULL:
                entry.stamp = self.recent_stamp
        elif request.value == NULL:
            (<object>self.usage).new(request.slot, <object>request.key)
        else:
            (<object>self.usage).used(request.slot, <object>request.key)
        return 0

    cdef long long read_expiry(self, Request *request) except? -1:
        """Return the expiry time of a key that has one."""
        return expiry_of(current_entry(request))[0]

    cdef int expire_at(self, Request *request, long long at) except -1:
        """Set the expiry of a key that exists. This and ``persist`` invalidate ``request.entry``."""
        cdef int64_t expiry = at
        if self.reports_changes:
            self.next_event = "expire"
        return self.count_expiring(request, set_expiry(<KeyTable>request.table, first_key(request), &expiry))

    cdef int persist(self, Request *request) except -1:
        """Clear the expiry of a key."""
        return self.count_expiring(request, set_expiry(<KeyTable>request.table, first_key(request), NULL))

    cdef int weigh_change(self, Request *request) except -1:
        """Weigh the object at the first key, which a handler may have changed in place. Then check the memory limit."""
        cdef Entry *entry = current_entry(request) if (<KeyTable>request.table).objects else NULL
        if entry != NULL and entry.kind == AS_OBJECT:
            note_change(<KeyTable>request.table, entry)
        return self.check_memory()

    cdef int check_memory(self) except -1:
        """After a request, note the peak of memory, and call ``MemoryLimit.check`` if that is due."""
        if self.accounting == NULL:
            return 0
        note_peak(<Accounting>self.accounting, 0)
        if is_due(<Accounting>self.accounting):
            self.engine.keys.memory.check()
            self.stale |= is_near_limit(<Accounting>self.accounting)
        return 0
