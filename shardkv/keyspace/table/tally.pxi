# What tables count their bytes in, and the weights of values that are objects. ``tally_pure.py`` documents the classes.

@cython.final
cdef class Accounting:
    def __cinit__(self):
        self.set_limits(INFINITY, INFINITY)

    def set_limits(self, double limit, double early_limit):
        self.limit, self.early_limit = limit, early_limit
        self.may_wait = MAY_WAIT if limit == INFINITY else 0

    @property
    def used(self):
        return self.keys.bytes

    @property
    def size(self):
        return counted_bytes(self)

    @property
    def complete(self):
        return not self.waiting

    @property
    def due(self):
        return is_due(self)

    def note_peak(self, int64_t unfreed=0):
        note_peak(self, unfreed)

    def take_peak(self):
        note_peak(self, 0)
        peak, self.peak = self.peak, 0
        return peak


@cython.final
cdef class Tally:
    def __cinit__(self):
        self.checked_out, self.unweighed, self.accounting = deque(), set(), Accounting()
        self.keys.total, self.tables.total = &self.accounting.keys, &self.accounting.tables

    @property
    def used(self):
        return self.keys.bytes

    @property
    def table_bytes(self):
        return self.tables.bytes

    def join(self, Accounting accounting not None):
        add_bytes(self.keys.total, -self.keys.bytes)
        add_bytes(self.tables.total, -self.tables.bytes)
        self.accounting.waiting -= len(self.unweighed)
        self.keys.total, self.tables.total, self.accounting = &accounting.keys, &accounting.tables, accounting
        add_bytes(self.keys.total, self.keys.bytes)
        add_bytes(self.tables.total, self.tables.bytes)
        accounting.waiting += len(self.unweighed)

    def reset(self):
        add_bytes(&self.keys, -self.keys.bytes)
        add_bytes(&self.tables, -self.tables.bytes)
        self.take_unweighed()

    def take_unweighed(self):
        keys, self.unweighed = self.unweighed, set()
        self.accounting.waiting -= len(keys)
        return keys


cdef Tally DISOWNED = Tally()

cdef PyObject *STREAM = <PyObject *>streams.StreamValue
cdef ObjectField DATA = object_field(Collection, b"_data", b"Any")
cdef ObjectField TIMES = object_field(HashValue, b"_times", b"Deadlines | None")
cdef ObjectField ORDER = object_field(ZSetValue, b"_order", b"Pack | Order")
cdef IntField LIST_SIZE = int_field(Quicklist, b"size", b"int")
cdef ListField NODES = list_field(streams.StreamValue, b"nodes", b"list[Node]")
cdef IntField HELD = int_field(streams.StreamValue, b"_held", b"int")
cdef DictField GROUPS = dict_field(streams.StreamValue, b"groups", b"dict[bytes, Group]")
cdef ObjectField PRODUCERS = object_field(streams.StreamValue, b"producers", b"Producers | None")
cdef ObjectField GROUPS_TOTAL = object_field(streams.Group, b"total", b"GroupsTotal")
cdef IntField TOTAL_BYTES = int_field(streams.GroupsTotal, b"bytes", b"int")
cdef int64_t COLLECTION_BYTES = OBJECT_BYTES, TEXT_BYTES = TEXT, BUFFER_BYTES = object_weight(bytearray(), None)
cdef int64_t HOLE_BYTES = HOLE_MAX, STREAM_BYTES = streams.OVERHEAD, NODE_BYTES = streams.NODE_OVERHEAD


cdef int64_t stream_weight(PyObject *value) except -1:
    """``StreamValue.memory`` of a stream without producers."""
    cdef int64_t weight = STREAM_BYTES + NODE_BYTES * field_list_size(value, NODES)
    for group in field_dict(value, GROUPS).values():
        weight += field_int(field_get(<PyObject *>group, GROUPS_TOTAL), TOTAL_BYTES)
        break  # all groups share the total
    return weight + field_int(value, HELD) * 17 // 16


cdef int64_t quick_weight(PyObject *value) except? -1:
    """``object_weight``, or -1 if Python has to tell."""
    cdef PyObject *kind = type_of(value)
    cdef PyObject *data
    if kind == <PyObject *>bytes:
        return len(<bytes>value) + TEXT_BYTES
    if kind == <PyObject *>bytearray:
        return buffer_room(value) + BUFFER_BYTES + min(len(<bytearray>value) // 8, HOLE_BYTES)
    if kind == STREAM:
        return stream_weight(value) if field_get(value, PRODUCERS) == <PyObject *>None else -1
    if kind == <PyObject *>LIST:
        data = field_get(value, DATA)
        return COLLECTION_BYTES + field_int(data, LIST_SIZE) if type_of(data) == <PyObject *>QUICKLIST else -1
    if not (kind == <PyObject *>SET or kind == <PyObject *>ZSET or kind == <PyObject *>HASH):
        return -1
    data = field_get(value, DATA)
    if type_of(data) != <PyObject *>CompactBuckets or (kind == <PyObject *>HASH and field_get(value, TIMES) != <PyObject *>None):
        return -1
    cdef int64_t weight = COLLECTION_BYTES + (<CompactBuckets>data).size.bytes
    return weight + (<Order>field_get(value, ORDER)).held.bytes if kind == <PyObject *>ZSET else weight


cdef inline void record_weight(KeyTable table, Entry *entry, int64_t weight) noexcept:
    add_bytes(&table.tally.keys, weight - weight_of(entry))
    set_weight(entry, weight)


cdef bint weigh_quickly(KeyTable table, Entry *entry) except -1:
    """Record the weight of an entry's object, if that takes no call of Python. A compact encoding counts as
    embedded."""
    cdef int64_t weight = quick_weight(object_of(entry))
    cdef CompactEncoding compact = compact_encoding(<object>object_of(entry)) if weight < 0 else None
    if compact is not None:
        weight = block_room(entry_size(key_size_of(entry), compact.kind, small_size(compact.kind, start_of(compact)), entry.expires))
        weight -= room_of(entry)
    elif weight < 0:
        return False
    record_weight(table, entry, weight)
    return True


cdef int weigh_later(KeyTable table, bytes key) except -1:
    """The object at a key may be changed from now on."""
    cdef set keys = table.tally.unweighed
    cdef Py_ssize_t before = len(keys)
    keys.add(key)
    table.tally.accounting.waiting += len(keys) - before
    return 0


cdef int note_change(KeyTable table, Entry *entry) except -1:
    """The object of an entry has changed."""
    return 0 if weigh_quickly(table, entry) else weigh_later(table, key_bytes(entry))
