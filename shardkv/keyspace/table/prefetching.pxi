# Starts the cache misses of several keys together, so that the processor waits for them only once.

cdef enum:
    OBJECTS_AT_ONCE = 16

cdef extern from "fields.h":
    PyObject **field_place(PyObject *, ObjectField) noexcept

cdef ObjectField NODE_DATA = object_field(stream_nodes.Node, b"data", b"bytes | Buffer")


cdef void prefetch_keys(Lookup *lookups, int count) noexcept:
    """A lookup is three dependent cache misses: table, cell, entry. Each is started for all keys before the next."""
    cdef Lookup *lookup
    cdef Entry *objects[OBJECTS_AT_ONCE]
    cdef Cell cell
    cdef int i, found = 0
    for i in range(count):
        prefetch_line(<char *>lookups[i].table + sizeof(PyObject))
        prefetch_line(<char *>lookups[i].table + sizeof(PyObject) + 56)
    for i in range(count):
        lookup = &lookups[i]
        lookup.bucket = bucket_for(<KeyTable>lookup.table, lookup.key)
        lookup.tag = tag_of((<KeyTable>lookup.table).seed, lookup.key.text, lookup.key.size)
        prefetch_line(&lookup.bucket.cells[home_of(lookup.bucket, lookup.tag)])
        prefetch_line(&lookup.bucket.cells[home_of(lookup.bucket, lookup.tag)] + 6)
    for i in range(count):
        lookup = &lookups[i]
        cell = lookup.bucket.cells[next_match(lookup.bucket, home_of(lookup.bucket, lookup.tag), lookup.tag)]
        if cell:
            prefetch_line(entry_of(cell))
            prefetch_line(<char *>entry_of(cell) + 47)
        if cell & CELL_OBJECT and found < OBJECTS_AT_ONCE:
            objects[found] = entry_of(cell)
            found += 1
    prefetch_objects(objects, found)


cdef void prefetch_objects(Entry **entries, int count) noexcept:
    """Fetch the values of entries that hold objects. The last node of a stream is four more misses away."""
    cdef PyObject *reached[OBJECTS_AT_ONCE]
    cdef int i, streams = 0, filled = 0
    for i in range(count):
        reached[i] = object_of(entries[i])
        prefetch_line(reached[i])
    for i in range(count):
        if type_of(reached[i]) == STREAM:
            reached[streams] = borrow_list(reached[i], NODES)
            prefetch_line(reached[streams])
            streams += 1
    for i in range(streams):
        if len(<list>reached[i]):
            reached[filled] = reached[i]
            prefetch_line(last_item(reached[i]))
            filled += 1
    for i in range(filled):
        reached[i] = last_item(reached[i])[0]
        prefetch_line(reached[i])
        prefetch_line(field_place(reached[i], NODE_DATA))
    for i in range(filled):
        prefetch_line(field_get(reached[i], NODE_DATA))


cdef inline PyObject **last_item(PyObject *items) noexcept:
    """Where a list that is not empty keeps its last item."""
    return PySequence_Fast_ITEMS(<object>items) + len(<list>items) - 1
