# Writes compact collections, and large hashes, sets and sorted sets; part of slot_writer.pyx.

cdef ObjectField DATA = object_field(Collection, b"_data", b"Any")
cdef ObjectField TIMES = object_field(HashValue, b"_times", b"Deadlines | None")
cdef ObjectField ORDER = object_field(ZSetValue, b"_order", b"Pack | Order")


cdef int put_compact(Buffer *out, int kind, uint8_t *start, bint compressed) except -1:
    """Write a collection that has a compact encoding, and return its type, or BY_PYTHON with nothing written."""
    cdef char[DIGITS_MAX] buffer
    cdef const char *text
    cdef uint8_t *at = pack_first(start)
    cdef Py_ssize_t size = small_size(kind, start)
    if kind == AS_SET or kind == AS_RECORD:  # RDB 10 has no listpacks of sets
        put_length(out, small_rows(kind, start))
        while at[0] != PACK_END:
            text = element_text(at, buffer, &size)
            put_text(out, text, size, NULL, compressed)
            at = next_element(at)
        return TYPE_SET if kind == AS_SET else TYPE_HASH
    if kind == AS_LIST and size < DISPUTED_MIN:
        put_byte(out, 1)
        put_byte(out, NODE_PACKED)
    elif kind != AS_INTSET and kind != AS_ZSET and kind != AS_HASH:
        return BY_PYTHON
    put_blob(out, <char *>start, size, NULL, compressed)
    if kind == AS_LIST or kind == AS_INTSET:
        return TYPE_QUICKLIST_2 if kind == AS_LIST else TYPE_INTSET
    return TYPE_ZSET_LISTPACK if kind == AS_ZSET else TYPE_HASH_LISTPACK


cdef inline int put_piece(Buffer *out, large.Text text, bint compressed) except -1:
    return put_text(out, text.start, text.size, NULL, compressed)


cdef int large_type(PyObject *value) noexcept:
    """The type of a hash, set or sorted set, or BY_PYTHON."""
    if kind_of(field_get(value, DATA)) != <PyObject *>large.CompactBuckets:
        return BY_PYTHON
    if kind_of(value) == HASH:
        return TYPE_HASH if field_get(value, TIMES) == Py_None else BY_PYTHON
    return TYPE_SET if kind_of(value) == SET else TYPE_ZSET_2


cdef bint put_rows(Buffer *out, PyObject *value, Py_ssize_t part, bint compressed) except -1:
    """Write one bucket of a large hash or set, or one block of a sorted set. False if there is no such part."""
    cdef PyObject *data = field_get(value, ORDER if kind_of(value) == ZSET else DATA)
    cdef large.Bucket *bucket
    cdef Block *block
    cdef Py_ssize_t place
    if kind_of(value) == ZSET:
        if part >= (<Order>data).many:
            return False
        block = (<Order>data).blocks[(<Order>data).many - 1 - part]
        for place in range(block.count):
            prefetch_line(block.member[place])
        for place in reversed(range(block.count)):
            put_piece(out, large.key_of(block.member[place]), compressed)
            put(out, &block.score[place], 8)
        return True
    if part >= (<large.CompactBuckets>data).bucket_count:
        return False
    bucket = &(<large.CompactBuckets>data).buckets[part]
    large.prefetch_elements(bucket)
    for place in range(bucket.count):
        put_piece(out, large.key_of(large.element_at(bucket, place)), compressed)
        if kind_of(value) == HASH:
            put_piece(out, large.value_of(large.element_at(bucket, place)), compressed)
    return True
