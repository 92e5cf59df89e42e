# Searches and changes of a sorted set, in both of its encodings; part of zsets.pyx.

cdef inline PyObject *order_of(OpenCollection *opened) noexcept:
    return field_get(opened.value, ORDER)


cdef Member find_member(OpenCollection *opened, Word *name) noexcept:
    cdef Member member = Member(name, NAN, NULL, 0)
    cdef Element *element
    cdef Encoded wanted
    if is_large(opened):
        element = (<CompactBuckets>opened.data).find(as_text(name))
        if element != NULL:
            member.score = float_of(element)
    else:
        encode(&wanted, name)
        member.row = find_row(opened.compact.start, 2, &wanted, &member.rank)
        if member.row != NULL:
            member.score = element_score(next_element(member.row))
    return member


cdef double lowest_score(OpenCollection *opened) noexcept:
    """Return the score of the first entry. The sorted set must not be empty."""
    cdef int block, place
    if not is_large(opened):
        return element_score(next_element(pack_first(opened.compact.start)))
    place = (<Order>order_of(opened)).place_of(0, &block)
    return (<Order>order_of(opened)).blocks[block].score[place]


cdef Py_ssize_t rank_of(OpenCollection *opened, double score, Word name) noexcept:
    """Return the number of entries that sort before this score and name."""
    cdef Py_ssize_t rank
    cdef int block, place
    if is_large(opened):
        place = (<Order>order_of(opened)).find(score, name.text, name.size, &block)
        return (<Order>order_of(opened)).rank(block, place)
    find_rank(opened.compact.start, score, name.text, name.size, &rank)
    return rank


cdef int add_reply_entries(
    FastPath fast_path, OpenCollection *opened, Py_ssize_t start, Py_ssize_t end, bint backwards,
    bint scored, bint paired
) except -1:
    """Write the entries from ``start`` to before ``end``, the last first if ``backwards``. If they are ``paired``, each
    member is in an array with its score."""
    cdef PyObject *order = order_of(opened) if is_large(opened) else NULL
    cdef uint8_t *row = NULL
    cdef int block = 0, place = 0, ahead = -8 if backwards else 8
    if order == NULL:
        row = seek_element(opened.compact.start, 2 * (end if backwards else start))
    elif start < end:
        place = (<Order>order).place_of(end - 1 if backwards else start, &block)
    for _ in range(end - start):
        if paired:
            add_reply_number(fast_path, c"*", 2)
        if order == NULL:
            if backwards:
                row = previous_element(previous_element(row))
            add_reply_element(fast_path, row)
            if scored:
                add_reply_double(fast_path, element_score(next_element(row)))
            if not backwards:
                row = skip_elements(row, 2)
            continue
        if place < 0:
            block -= 1
            place = (<Order>order).blocks[block].count - 1
        elif place == (<Order>order).blocks[block].count:
            block += 1
            place = 0
        if 0 <= place + ahead < (<Order>order).blocks[block].count:
            prefetch_line((<Order>order).blocks[block].member[place + ahead])
        add_reply_text(fast_path, key_of((<Order>order).blocks[block].member[place]))
        if scored:
            add_reply_double(fast_path, (<Order>order).blocks[block].score[place])
        place += -1 if backwards else 1
    return DONE


cdef int put(OpenCollection *opened, Member *member, double score) except -1:
    """Give a member another score, or add it."""
    cdef Word *name = member.name
    if not is_large(opened):
        return put_row(&opened.compact, member, score)
    if not isnan(member.score):
        (<Order>order_of(opened)).take_out(member.score, name.text, name.size)
    element = (<CompactBuckets>opened.data).store(as_text(name), AS_FLOAT, Text(<char *>&score, sizeof(score)))
    return (<Order>order_of(opened)).insert(score, element)


cdef int put_row(Packed *compact, Member *member, double score) except -1:
    cdef Encoded[2] row
    cdef char[SCORE_MAX] text
    cdef Py_ssize_t rank
    encode(&row[0], member.name)
    encode_score(&row[1], score, text)
    cdef uint8_t *at = find_rank(compact.start, score, member.name.text, member.name.size, &rank)
    if member.row == NULL:
        replace_elements(compact, at, 0, row, 2)
        return 0
    # The row gets its new size and then changes places. A second copy of it could move the block for nothing.
    cdef Py_ssize_t size = row[0].size + row[1].size, old = member.row - compact.start, new = at - compact.start
    if rank > member.rank:
        new -= skip_elements(member.row, 2) - member.row
    replace_elements(compact, next_element(member.row), 1, &row[1], 1)
    if new < old:
        memmove(compact.start + new + size, compact.start + new, old - new)
    else:
        memmove(compact.start + old, compact.start + old + size, new - old)
    write_element(write_element(compact.start + new, &row[0]), &row[1])
    return 0


cdef bint remove_member(OpenCollection *opened, Word *name) except -1:
    """Remove a member, and return whether it existed."""
    cdef double score = find_member(opened, name).score if is_large(opened) else NAN
    if not isnan(score):
        (<Order>order_of(opened)).take_out(score, name.text, name.size)
    return delete_key(opened, name)


cdef int remove_ranks(OpenCollection *opened, Py_ssize_t start, Py_ssize_t end) except -1:
    cdef int block, place
    if not is_large(opened):
        replace_elements(&opened.compact, seek_element(opened.compact.start, 2 * start), 2 * (end - start), NULL, 0)
        return 0
    cdef Order order = <Order>order_of(opened)
    if end - start > ROOM:
        order.discard_ranks(<object>opened.data, start, end)
        return 0
    for _ in range(end - start):
        place = order.place_of(start, &block)
        (<CompactBuckets>opened.data).discard(key_of(order.blocks[block].member[place]))
        order.delete(block, place)
    return 0
