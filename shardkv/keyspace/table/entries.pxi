# Entries: finding, storing and deleting them, and converting their values from and to objects.
# An old object is released last, when the table is consistent again: that can run arbitrary code.

cdef inline Py_ssize_t block_size(Py_ssize_t key_size, Py_ssize_t value_size, bint expires) noexcept:
    return block_room(sizeof(Entry) * (1 + expires + (key_size >= LONG_KEY)) + key_size + value_size)


cdef Entry *new_entry(Key key, Py_ssize_t value_size, bint expires) except NULL:
    cdef Entry *entry = <Entry *>PyMem_Malloc(block_size(key.size, value_size, expires))
    if entry == NULL or <uint64_t><uintptr_t>entry >> TAG_SHIFT:
        PyMem_Free(entry)
        raise MemoryError
    memset(entry, 0, sizeof(Entry))
    entry.key_size = min(key.size, <Py_ssize_t>LONG_KEY)
    entry.expires = expires
    if key.size >= LONG_KEY:
        expiry_of(entry)[expires] = key.size
    memcpy(key_of(entry), key.text, key.size)
    return entry


cdef inline void free_entry(Entry *entry) noexcept:
    cdef PyObject *value = object_of(entry) if entry.kind == AS_OBJECT else NULL
    PyMem_Free(entry)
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
            if not resize_bucket(bucket, bucket.count + 1):
                raise MemoryError
            cell = probe(bucket, tag, key.text, key.size)
        entry = new_entry(key, size, expires)
    else:
        if expires != had_expiry or block_size(key.size, size, expires) != block_size(key.size, value_size_of(old), expires):
            entry = new_entry(key, size, expires)
            entry.stamp = old.stamp
        if old.kind == AS_OBJECT:
            released = object_of(old)
    memmove(value_of(entry), value, size)
    entry.kind, entry.short_size = kind, 0 if kind > AS_OBJECT else size
    if kind == AS_OBJECT:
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
        PyMem_Free(old)
    Py_XDECREF(released)
    return entry


cdef Entry *store_bytes(KeyTable table, Key key, int kind, const void *value, Py_ssize_t size, int64_t *expiry) except NULL:
    """Embed a short string or a small form. With ``expiry`` NULL the key keeps the one it has."""
    return write_entry(table, key, kind, value, size, expiry, False)


cdef Entry *store_value(KeyTable table, Key key, object value, int64_t *expiry) except NULL:
    """Store any value. Only immutable ones are embedded, so the caller may go on changing a collection."""
    cdef PyObject *pointer = <PyObject *>value
    cdef int64_t number
    cdef int overflow = 0
    if type(value) is bytes and len(<bytes>value) <= EMBEDDED_MAX:
        return store_bytes(table, key, AS_TEXT, PyBytes_AS_STRING(value), len(<bytes>value), expiry)
    if type(value) is int:
        number = PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            return store_bytes(table, key, AS_INTEGER, &number, sizeof(number), expiry)
    return store_bytes(table, key, AS_OBJECT, &pointer, sizeof(pointer), expiry)


cdef Entry *store_embedded(KeyTable table, Key key, object value, int64_t *expiry) except NULL:
    """Store a value that the caller does not change any more: a small collection is embedded, too."""
    cdef Small small = small_form(value)
    if small is None:
        return store_value(table, key, value, expiry)
    return store_bytes(table, key, small.kind, start_of(small), small_size(small.kind, start_of(small)), expiry)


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
    free_entry(entry)
    return True


# ---- values as objects

cdef object COLLECTION = Collection, HASH = HashValue, LIST = ListValue, SET = SetValue, ZSET = ZSetValue


cdef Small small_form(object value):
    """The small form of a collection, or None for any other value."""
    data = value._data if PyObject_TypeCheck(value, <PyTypeObject *>COLLECTION) else None
    return <Small>data if isinstance(data, Small) else None


cdef object view_value(Entry *entry):
    """The value; a copy if it is embedded."""
    cdef int kind = entry.kind
    if kind == AS_OBJECT:
        return <object>object_of(entry)
    if kind == AS_INTEGER:
        return integer_of(entry)
    if kind == AS_TEXT:
        return PyBytes_FromStringAndSize(value_of(entry), entry.short_size)
    value = PyType_GenericAlloc(HASH if kind > AS_ZSET else ZSET if kind == AS_ZSET else LIST if kind == AS_LIST else SET, 0)
    value._data = small = copy_of(kind, <uint8_t *>value_of(entry))
    if kind == AS_ZSET:
        value._order = small
    elif kind > AS_ZSET:
        value._times = None
    return value


cdef object accounted_value(Entry *entry):
    """The value, with the account that memory accounting expects of a collection."""
    cdef int kind = entry.kind
    cdef Py_ssize_t size = value_size_of(entry), rows = small_rows(kind, <uint8_t *>value_of(entry)) if kind > AS_OBJECT else 0
    value = view_value(entry)
    if kind > AS_OBJECT:
        value.account = Account(size, rows, True)
    return value


cdef object check_out(KeyTable table, Key key, Entry *entry):
    """The value, to be changed in place: an embedded collection becomes an object, which replaces the entry."""
    if entry.kind <= AS_OBJECT:
        return view_value(entry)
    value = accounted_value(entry)
    store_value(table, key, value, NULL)
    table.checked_out.append(PyBytes_FromStringAndSize(key.text, key.size))
    return value
