# Entries: finding, storing and deleting them, and converting their values from and to objects.
# An old object is released last, when the table is consistent again: that can run arbitrary code.

cdef Entry *new_entry(KeyTable table, Key key, int kind, Py_ssize_t size, bint expires) except NULL:
    cdef Entry *entry = <Entry *>allocate_block(&table.tally.keys, entry_size(key.size, kind, size, expires))
    if entry == NULL:
        raise MemoryError
    memset(entry, 0, sizeof(Entry))
    entry.expires = expires
    write_sizes(entry, key.size, kind, size)
    memcpy(key_of(entry), key.text, key.size)
    return entry


cdef inline bint has_room_for(Entry *entry, Key key, int kind, Py_ssize_t size, bint expires) noexcept:
    """Whether a value would have the same place in a block of the same size."""
    return (
        expires == entry.expires
        and has_long_sizes(key.size, kind, size) == (entry.key_size == LONG_KEY)
        and block_room(entry_size(key.size, kind, size, expires)) == room_of(entry)
    )


cdef inline void free_entry(KeyTable table, Entry *entry) noexcept:
    cdef PyObject *value = object_of(entry) if entry.kind == AS_OBJECT else NULL
    if value != NULL:
        record_weight(table, entry, 0)
    free_block(&table.tally.keys, entry)
    Py_XDECREF(value)


cdef Cell *find_cell(KeyTable table, Key key) noexcept:
    """The cell of a key; an empty one if there is none. Valid until a key is added or removed."""
    return probe(bucket_for(table, key), tag_of(table.seed, key.text, key.size), key.text, key.size)


cdef Entry *find_entry(KeyTable table, Key key) noexcept:
    """The entry of a key, or NULL."""
    return entry_of(find_cell(table, key)[0])


cdef Entry *write_entry(
    KeyTable table, Key key, int kind, const void *value, Py_ssize_t size, int64_t *expiry, bint persist
) except NULL:
    """Create or overwrite an entry. ``value`` may point into the old one."""
    cdef Bucket *bucket = bucket_for(table, key)
    cdef uint32_t tag = tag_of(table.seed, key.text, key.size)
    cdef Cell *cell = probe(bucket, tag, key.text, key.size)
    cdef Entry *old = entry_of(cell[0])
    cdef Entry *entry = old
    cdef PyObject *released = NULL
    cdef bint had_expiry = old != NULL and old.expires
    if had_expiry and expiry == NULL and not persist:
        expiry = expiry_of(old)
    cdef bint expires = expiry != NULL
    if old == NULL:
        if is_full(bucket):
            if not resize_bucket(table, bucket, bucket.count + 1):
                raise MemoryError
            cell = probe(bucket, tag, key.text, key.size)
        entry = new_entry(table, key, kind, size, expires)
    else:
        if not has_room_for(old, key, kind, size, expires):
            entry = new_entry(table, key, kind, size, expires)
            entry.stamp = old.stamp
        if old.kind == AS_OBJECT:
            released = object_of(old)
            add_bytes(&table.tally.keys, -weight_of(old))
    memmove(value_of(entry), value, size)
    write_sizes(entry, key.size, kind, size)
    if kind == AS_OBJECT:
        add_bytes(&table.tally.keys, weight_of(entry))
        Py_XINCREF(object_of(entry))
        table.objects += 1
    if released != NULL:
        table.objects -= 1
    if expires:
        expiry_of(entry)[0] = expiry[0]
        bucket.soonest = min(bucket.soonest, expiry[0])
    if expires != had_expiry:
        bucket.expiring += expires - had_expiry
        table.expiring += expires - had_expiry
    cell[0] = cell_for(tag, entry)
    if old == NULL:
        bucket.count += 1
        table.count += 1
        grow(table)
    elif old != entry:
        free_block(&table.tally.keys, old)
    try:
        if kind == AS_OBJECT:
            note_change(table, entry)
    finally:
        Py_XDECREF(released)
    return entry


cdef Entry *store_bytes(KeyTable table, Key key, int kind, const void *value, Py_ssize_t size, int64_t *expiry) except NULL:
    """Embed a short string or a compact encoding. With ``expiry`` NULL the key keeps the one it has."""
    return write_entry(table, key, kind, value, size, expiry, False)


cdef Entry *store_value(KeyTable table, Key key, object value, int64_t *expiry) except NULL:
    """Store any value. Only immutable ones are embedded, so the caller may go on changing a collection."""
    cdef uint64_t[2] reference = [<uintptr_t><PyObject *>value, 0]
    cdef int64_t number
    cdef int overflow = 0
    if type(value) is bytes and len(<bytes>value) <= EMBEDDED_MAX:
        return store_bytes(table, key, AS_TEXT, PyBytes_AS_STRING(value), len(<bytes>value), expiry)
    if type(value) is int:
        number = PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            return store_bytes(table, key, AS_INTEGER, &number, sizeof(number), expiry)
    return store_bytes(table, key, AS_OBJECT, reference, REFERENCE_SIZE, expiry)


cdef Entry *store_embedded(KeyTable table, Key key, object value, int64_t *expiry) except NULL:
    """Store a value that the caller does not change any more: a small collection is embedded, too."""
    cdef CompactEncoding compact = compact_encoding(value)
    if compact is None:
        return store_value(table, key, value, expiry)
    return store_bytes(table, key, compact.kind, start_of(compact), small_size(compact.kind, start_of(compact)), expiry)


cdef int set_expiry(KeyTable table, Key key, int64_t *expiry) except -2:
    """Set or (NULL) clear the expiry. Returns the change of ``expiring``."""
    cdef Entry *entry = find_entry(table, key)
    cdef Py_ssize_t before = table.expiring
    if entry != NULL and (entry.expires or expiry != NULL):
        write_entry(table, key, entry.kind, value_of(entry), value_size_of(entry), expiry, True)
    return <Py_ssize_t>table.expiring - before


cdef int delete_entry(KeyTable table, Key key) except -1:
    """Returns whether the key existed."""
    cdef Bucket *bucket = bucket_for(table, key)
    cdef Cell *cell = probe(bucket, tag_of(table.seed, key.text, key.size), key.text, key.size)
    cdef Entry *entry = entry_of(cell[0])
    if entry == NULL:
        return False
    remove_cell(bucket, cell)
    table.count -= 1
    table.expiring -= entry.expires
    table.objects -= entry.kind == AS_OBJECT
    shrink(table, bucket)
    free_entry(table, entry)
    return True


# ---- values as objects

cdef CompactEncoding compact_encoding(object value):
    """The compact encoding of a collection, or None for any other value."""
    cdef PyObject *data = field_get(<PyObject *>value, DATA) if PyObject_TypeCheck(value, <PyTypeObject *>COLLECTION) else NULL
    return <CompactEncoding>data if data != NULL and isinstance(<object>data, CompactEncoding) else None


cdef object view_value(Entry *entry):
    """The value; a copy if it is embedded."""
    cdef int kind = entry.kind
    if kind == AS_OBJECT:
        return <object>object_of(entry)
    if kind == AS_INTEGER:
        return integer_of(entry)
    if kind == AS_TEXT:
        return PyBytes_FromStringAndSize(value_of(entry), value_size_of(entry))
    return collection_of(kind, <uint8_t *>value_of(entry))


cdef object collection_of(int kind, const uint8_t *start):
    family = HASH if kind > AS_ZSET else ZSET if kind == AS_ZSET else LIST if kind == AS_LIST else SET
    value = PyType_GenericAlloc(TIMED_SET if kind == AS_TIMED_SET else family, 0)
    value._data = compact = copy_of(kind, start)
    if kind == AS_ZSET:
        value._order = compact
    elif kind > AS_ZSET:
        value._times = None
    return value


cdef object outline_value(Entry *entry):
    """The value, but of a long embedded one only as much as tells its type and encoding."""
    if value_size_of(entry) <= OUTLINE_MAX:
        return view_value(entry)
    return PyBytes_FromStringAndSize(value_of(entry), OUTLINE_MAX) if entry.kind == AS_TEXT else collection_of(entry.kind, NULL)


cdef object check_out(KeyTable table, bytes key, Entry *entry):
    """The value, to be changed in place: an embedded collection becomes an object, which replaces the entry."""
    value = view_value(entry)
    if entry.kind > AS_OBJECT:
        entry = store_value(table, as_key(key), value, NULL)
        table.tally.checked_out.append(key)
    elif entry.kind == AS_OBJECT and table.tally.accounting.waiting:
        weigh_quickly(table, entry)  # The peak of memory must have what the last command has added.
    if entry.kind == AS_OBJECT and type(value) is not bytes:
        weigh_later(table, key)
    return value
