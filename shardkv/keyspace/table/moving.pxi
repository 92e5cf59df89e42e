# Lets the blocks of tables move, for compaction. An entry that stays is not read.

cdef enum:  # the effort of one call, in bytes that are copied
    EFFORT_MAX = 1 << 17
    KEY_EFFORT = 128
    TABLE_EFFORT = 512

cdef Py_ssize_t FEW_NODES = 4


cdef struct Walk:
    uint32_t index, place  #: of the next cell
    Py_ssize_t effort, examined, moved
    int waiting  #: how many of ``objects`` are in use
    Entry *objects[OBJECTS_AT_ONCE]  #: entries whose values are objects that have not been visited yet


cdef void prefetch_leaving(Bucket *bucket) noexcept:
    cdef uint32_t place
    for place in range(bucket.capacity):
        if must_move(entry_of(bucket.cells[place])):
            prefetch_line(entry_of(bucket.cells[place]))


cdef void move_owned(OwnedBlock owner, Walk *walk) noexcept:
    walk.effort += KEY_EFFORT + (room_of(owner.block) if must_move(owner.block) else 0)
    owner.block = <char *>move_block(owner.block)


cdef bint move_short_stream(object stream, Walk *walk) except -1:
    """False for a longer one, which moves in steps of its own."""
    cdef list nodes = field_list(<PyObject *>stream, NODES)
    if len(nodes) > FEW_NODES:
        return False
    for node in nodes:
        data = <object>field_get(<PyObject *>node, NODE_DATA)
        if isinstance(data, OwnedBlock):
            move_owned(<OwnedBlock>data, walk)
    return True


cdef int move_objects(Walk *walk, list collections) except -1:
    """Visit the values of the entries that wait."""
    cdef int i
    prefetch_objects(walk.objects, walk.waiting)
    for i in range(walk.waiting):
        value = <object>object_of(walk.objects[i])
        if isinstance(value, OwnedBlock):
            move_owned(<OwnedBlock>value, walk)
        elif type_of(<PyObject *>value) == STREAM:
            if not move_short_stream(value, walk):
                collections.append(value)
        elif PyObject_TypeCheck(value, <PyTypeObject *>COLLECTION):
            collections.append(value)
    walk.waiting = 0
    return 0


cdef int move_entry(Cell *cell, Walk *walk, list collections) except -1:
    cdef Entry *entry = <Entry *>move_block(entry_of(cell[0]))
    walk.examined += 1
    walk.effort += KEY_EFFORT
    if entry != entry_of(cell[0]):
        walk.moved += 1
        walk.effort += room_of(entry)
        cell[0] = cell_for(cell[0] >> TAG_SHIFT, entry)
    if not cell[0] & CELL_OBJECT:
        return 0
    prefetch_line(entry)
    walk.objects[walk.waiting] = entry
    walk.waiting += 1
    return move_objects(walk, collections) if walk.waiting == OBJECTS_AT_ONCE else 0


cdef bint compact_table(KeyTable table, Walk *walk, list collections) except -1:
    """Returns whether the walk has reached the end of the table."""
    cdef Bucket *bucket
    if not (walk.index or walk.place) and table.buckets != &table.only:
        table.buckets = <Bucket *>move_block(table.buckets)
    while walk.index < table.bucket_count:
        bucket = &table.buckets[walk.index]
        if not walk.place and bucket.cells != &NO_CELL:
            bucket.cells = <Cell *>move_block(bucket.cells)
            prefetch_leaving(bucket)
        while walk.place < bucket.capacity:
            if walk.effort >= EFFORT_MAX:
                return False
            if bucket.cells[walk.place]:
                move_entry(&bucket.cells[walk.place], walk, collections)
            walk.place += 1
        walk.index, walk.place = walk.index + 1, 0
    return True


def compact_slots(tables, list slots not None, uint64_t cursor, list collections not None, /):
    cdef Walk walk
    memset(&walk, 0, sizeof(walk))
    walk.index, walk.place = cursor >> 32, <uint32_t>cursor
    while slots and walk.effort < EFFORT_MAX:
        if len(slots) > 2:
            prefetch_line((<KeyTable?>tables[slots[len(slots) - 2]]).only.cells)
        if compact_table(<KeyTable?>tables[slots[len(slots) - 1]], &walk, collections):
            slots.pop()
            walk.index, walk.place, walk.effort = 0, 0, walk.effort + TABLE_EFFORT
    move_objects(&walk, collections)
    return <uint64_t>walk.index << 32 | walk.place, walk.examined, walk.moved
