# A hash table of members that lives for one request, and refers to the operands' own bytes; part of algebra.pyx.

cdef struct Member:
    Word name
    double score
    int matches  #: How many of the further operands have this member.

cdef struct Table:  #: The three arrays of a table are one block, which starts at ``members``.
    Member *members  #: The members, in the order of insertion.
    #: Room for the text of members that are stored as integers: DIGITS_MAX bytes each, and for one more that is looked
    #: up.
    char *digits
    uint32_t *cells  #: The cells of the open addressing. Each has a member's index plus one, or 0.
    int count
    int bits  #: The number of bits in a cell's index.

cdef struct Cursor:
    OpenCollection *opened
    uint8_t *row  #: The next row of a listpack, or NULL for another encoding.
    uint32_t bucket, place

#: The seed is random, so that clients cannot choose members that collide.
cdef uint64_t SEED = <uint64_t><int64_t>hash(b"members")


cdef int allocate_table(Table *table, Py_ssize_t capacity) except -1:
    table.count, table.bits = 0, 2
    while 1 << table.bits < 4 * capacity:
        table.bits += 1
    table.members = <Member *>PyMem_Malloc(
        (capacity + 1) * (sizeof(Member) + DIGITS_MAX) + (sizeof(uint32_t) << table.bits)
    )
    if table.members == NULL:
        raise MemoryError
    table.digits = <char *>(table.members + capacity + 1)
    table.cells = <uint32_t *>(table.digits + (capacity + 1) * DIGITS_MAX)
    memset(table.cells, 0, sizeof(uint32_t) << table.bits)
    return 0


cdef inline uint64_t mix_bits(uint64_t state) noexcept:
    state *= 0x9E3779B97F4A7C15ULL
    return (state ^ state >> 32) * 0x9E3779B97F4A7C15ULL


cdef inline uint64_t hash_of(Word name) noexcept:
    cdef uint64_t state = SEED, part
    cdef Py_ssize_t i
    while name.size >= 8:
        memcpy(&part, name.text, 8)
        state = mix_bits(state ^ part)
        name = word(name.text + 8, name.size - 8)
    part = 1
    for i in range(name.size):
        part = part << 8 | <uint8_t>name.text[i]
    return mix_bits(state ^ part)


cdef inline uint32_t *cell_of(Table *table, Word name) noexcept:
    """The cell that has this member, or the empty one where it belongs."""
    cdef size_t at = hash_of(name) >> (64 - table.bits)
    cdef Word other
    while table.cells[at]:
        other = table.members[table.cells[at] - 1].name
        if other.size == name.size and memcmp(other.text, name.text, name.size) == 0:
            break
        at = (at + 1) & ((1 << table.bits) - 1)
    return table.cells + at


cdef inline bint has_listpack(OpenCollection *opened) noexcept:
    return not is_large(opened) and opened.kind != AS_INTSET


cdef inline Cursor cursor_of(OpenCollection *opened) noexcept:
    cdef uint8_t *row = pack_first(opened.compact.start) if has_listpack(opened) else NULL
    return Cursor(opened, row, 0, 0)


cdef inline Member *read_next(Cursor *cursor, Table *table, bint scored) noexcept:
    """Read an operand's next member, which must exist, into the place after the table's last one."""
    cdef Member *member = &table.members[table.count]
    cdef char *digits = table.digits + table.count * DIGITS_MAX
    cdef Bucket *buckets
    cdef Element *element
    member.score, member.matches = 0.0, 0
    if cursor.row != NULL:
        member.name.text = element_text(cursor.row, digits, &member.name.size)
        cursor.row = next_element(cursor.row)
        if scored:
            member.score = element_score(cursor.row)
            cursor.row = next_element(cursor.row)
    elif is_large(cursor.opened):
        buckets = (<CompactBuckets>cursor.opened.data).buckets
        while cursor.place == buckets[cursor.bucket].count:
            cursor.bucket, cursor.place = cursor.bucket + 1, 0
        element = element_at(&buckets[cursor.bucket], cursor.place)
        member.name = word(key_of(element).start, key_of(element).size)
        if scored:
            member.score = float_of(element)
    else:
        member.name.text = spell_integer(
            intset_member(cursor.opened.compact.start, cursor.place), digits, &member.name.size
        )
    cursor.place += 1
    return member
