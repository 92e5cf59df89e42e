# The buckets of a table: their cells, their size, and how a large table splits them (as ``values.buckets`` does).
# If an allocation fails, nothing has changed.

cdef extern from *:
    void prefetch_line "__builtin_prefetch"(const void *) noexcept
    int leading_zeros "__builtin_clz"(uint32_t) noexcept

cdef enum:
    ORDERED_MAX = 16  #: cells of a bucket that keeps the order of insertion
    BUCKET_MEAN = 64  #: keys per bucket of a split table

cdef Cell NO_CELL = 0
cdef Bucket EMPTY_BUCKET = Bucket(&NO_CELL, INT64_MAX, 1, 0, 0, 0)


# ---- one bucket

cdef bint allocate_bucket(KeyTable table, Bucket *bucket, uint32_t count) noexcept:
    """An empty bucket that ``count`` keys fill to about 55 %."""
    bucket[0] = EMPTY_BUCKET
    if not count:
        return True
    cdef uint32_t capacity = 4 if count < 4 else 8 if count < 7 else 16 if count < 13 else count + count // 5 * 4 + 7 & ~7
    cdef Cell *cells = <Cell *>allocate_zeroed(&table.tally.tables, capacity * sizeof(Cell))
    if cells == NULL:
        return False
    bucket.cells, bucket.capacity = cells, capacity
    bucket.mixer = 0 if capacity <= ORDERED_MAX else capacity * 2654435761U >> 16 | 1
    return True


cdef void free_bucket(KeyTable table, Bucket *bucket) noexcept:
    if bucket.cells != &NO_CELL:
        free_block(&table.tally.tables, bucket.cells)
    bucket[0] = EMPTY_BUCKET


cdef inline bint is_full(Bucket *bucket) noexcept:
    return <uint64_t>(bucket.count + 1) * 5 > <uint64_t>bucket.capacity * 4


cdef inline void add_cell(Bucket *bucket, Cell cell) noexcept:
    cdef uint32_t place = home_of(bucket, cell >> TAG_SHIFT)
    while bucket.cells[place]:
        place = place_after(bucket, place)
    bucket.cells[place] = cell
    bucket.count += 1
    bucket.expiring += cell & CELL_EXPIRES


cdef void remove_cell(Bucket *bucket, Cell *cell) noexcept:
    """Close the gap with later cells of the same run, so that no tombstones are needed."""
    cdef uint32_t gap = cell - bucket.cells, place = place_after(bucket, gap), home
    bucket.count -= 1
    bucket.expiring -= cell[0] & CELL_EXPIRES
    while bucket.cells[place]:
        home = home_of(bucket, bucket.cells[place] >> TAG_SHIFT)
        if not (gap < home <= place if gap < place else gap < home or home <= place):
            bucket.cells[gap] = bucket.cells[place]
            gap = place
        place = place_after(bucket, place)
    bucket.cells[gap] = 0


cdef void move_cells(KeyTable table, Bucket *source, Bucket *target) noexcept:
    cdef uint32_t place
    for place in range(source.capacity):
        if source.cells[place]:
            add_cell(target, source.cells[place])
    target.soonest = min(target.soonest, source.soonest)
    free_bucket(table, source)


cdef bint resize_bucket(KeyTable table, Bucket *bucket, uint32_t count) noexcept:
    cdef Bucket resized
    if not allocate_bucket(table, &resized, count):
        return False
    move_cells(table, bucket, &resized)
    bucket[0] = resized
    return True


cdef inline bint has_flags(Cell cell, int flags) noexcept:
    return cell != 0 and cell & flags == <Cell>flags


cdef void prefetch_bucket(Bucket *bucket, int flags) noexcept:
    """Fetch the entries whose cells have these flags into the cache."""
    cdef uint32_t place
    for place in range(bucket.capacity):
        if has_flags(bucket.cells[place], flags):
            prefetch_line(entry_of(bucket.cells[place]))


# ---- linear hashing by CRC-32, which is the same on all nodes

cdef inline uint32_t highest_bit(uint32_t number) noexcept:
    return 0x80000000U >> leading_zeros(number)


cdef inline uint32_t index_of(KeyTable table, uint32_t digest) noexcept:
    cdef uint32_t bit = highest_bit(table.bucket_count), index = digest & (2 * bit - 1)
    return index if index < table.bucket_count else index - bit


cdef inline Bucket *bucket_for(KeyTable table, Key key) noexcept:
    return &table.only if table.buckets == &table.only else &table.buckets[index_of(table, crc32(key.text, key.size))]


cdef inline Bucket *resize_buckets(KeyTable table, uint32_t count) noexcept:
    return <Bucket *>resize_block(&table.tally.tables, NULL if table.buckets == &table.only else table.buckets, count * sizeof(Bucket))


cdef bint split_bucket(KeyTable table) noexcept:
    """Add a bucket, with about half of the keys of the next one in turn."""
    cdef uint32_t count = table.bucket_count, bit = highest_bit(count), place
    cdef Bucket *buckets = table.buckets
    cdef Bucket[2] halves
    cdef Entry *entry
    if count == bit:
        buckets = resize_buckets(table, 2 * count)
        if buckets == NULL:
            return False
        if table.buckets == &table.only:
            buckets[0] = table.only
        table.buckets = buckets
    cdef Bucket *old = &buckets[count - bit]
    if not allocate_bucket(table, &halves[0], old.count) or not allocate_bucket(table, &halves[1], old.count):
        free_bucket(table, &halves[0])
        return False
    prefetch_bucket(old, 0)
    for place in range(old.capacity):
        entry = entry_of(old.cells[place])
        if entry != NULL:
            add_cell(&halves[crc32(key_of(entry), key_size_of(entry)) & bit != 0], old.cells[place])
    for place in range(2):
        halves[place].soonest = old.soonest
        resize_bucket(table, &halves[place], halves[place].count)
    free_bucket(table, old)
    old[0] = halves[0]
    buckets[count] = halves[1]
    table.bucket_count += 1
    return True


cdef void merge_bucket(KeyTable table) noexcept:
    """Undo the last split."""
    cdef uint32_t last = table.bucket_count - 1
    cdef Bucket *target = &table.buckets[last - highest_bit(last)]
    if resize_bucket(table, target, target.count + table.buckets[last].count):
        move_cells(table, &table.buckets[last], target)
        table.bucket_count = last
        if last == highest_bit(last):
            buckets = resize_buckets(table, last)
            if buckets != NULL:
                table.buckets = buckets


cdef void unsplit(KeyTable table) noexcept:
    """Free the buckets of a split table that has no keys."""
    cdef uint32_t index
    for index in range(table.bucket_count):
        free_bucket(table, &table.buckets[index])
    free_block(&table.tally.tables, table.buckets)
    table.only, table.buckets, table.bucket_count = EMPTY_BUCKET, &table.only, 1


cdef inline void grow(KeyTable table) noexcept:
    """A key was added."""
    if table.bucket_count > 1 or table.count > LARGE:
        while table.count > <Py_ssize_t>table.bucket_count * BUCKET_MEAN and split_bucket(table):
            pass


cdef inline void shrink(KeyTable table, Bucket *bucket) noexcept:
    """A key was removed from this bucket."""
    if bucket.count < bucket.capacity // 4:
        resize_bucket(table, bucket, bucket.count)
    if table.bucket_count > 2 and table.count < <Py_ssize_t>table.bucket_count * BUCKET_MEAN // 2:
        merge_bucket(table)
    if not table.count and table.buckets != &table.only:
        unsplit(table)


cdef Bucket *scan_bucket(KeyTable table, uint64_t *cursor) noexcept:
    """The bucket at a cursor, which is advanced: it counts with its bits reversed, and ends at 0."""
    cdef uint32_t index = index_of(table, <uint32_t>cursor[0]), bit = highest_bit(table.bucket_count), after = index
    if index | bit >= table.bucket_count:
        bit >>= 1  # this bucket is not split yet
    while after & bit:
        after ^= bit
        bit >>= 1
    cursor[0] = after | bit
    return &table.buckets[index]
