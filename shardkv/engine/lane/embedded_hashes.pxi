# Edits of a small hash that is embedded in its key's entry as a msgpack map. No object is created.

cdef enum:
    HEADER_MAX = 5  #: bytes before the pairs of a map

cdef struct Draft:  #: a copy of the map that is being edited; the pairs start at HEADER_MAX
    int pairs
    bint table  #: its encoding is ``hashtable``
    char *end
    char[HEADER_MAX + EMBEDDED_MAX] text


cdef inline bint is_embedded(Request *request) noexcept:
    return request.entry != NULL and request.entry.kind == AS_PACKED_HASH


cdef inline int header_size(int pairs, bint table) noexcept:
    return HEADER_MAX if table else 1 if pairs < 16 else 3


cdef inline char *write_header(char *at, int pairs, bint table) noexcept:
    if not table:
        return write_count(at, True, pairs)
    at[0], at[1], at[2], at[3], at[4] = HASHTABLE, 0, 0, <char>(pairs >> 8), <char>pairs
    return at + <int>HEADER_MAX


cdef inline void open_draft(Draft *draft, Request *request) noexcept:
    draft.pairs, draft.table, draft.end = 0, False, draft.text + <int>HEADER_MAX
    if request.entry == NULL:
        return
    cdef const unsigned char *packed = <const unsigned char *>value_of(request.entry)
    draft.table = packed[0] == HASHTABLE
    cdef int header = HEADER_MAX if draft.table else 1 if packed[0] < 0x90 else 3
    draft.pairs = packed[0] & 15 if header == 1 else packed[header - 2] << 8 | packed[header - 1]
    memcpy(draft.end, packed + header, request.entry.value_size - header)
    draft.end += request.entry.value_size - header


cdef inline int store_draft(Lane lane, Request *request, Draft *draft) except -1:
    cdef char *start = draft.text + (HEADER_MAX - header_size(draft.pairs, draft.table))
    write_header(start, draft.pairs, draft.table)
    return lane.embed(request, AS_PACKED_HASH, start, draft.end - start, 0)


cdef char *find_pair(Draft *draft, Word *field, char **after) noexcept:
    """Where a field starts, and in ``after`` where its value ends. Both are the end if the field is missing."""
    cdef char *at = draft.text + <int>HEADER_MAX
    cdef Word name, value
    after[0] = at
    while at < draft.end:
        after[0] = <char *>next_element(next_element(<const unsigned char *>at, &name), &value)
        if name.size == field.size and memcmp(name.text, field.text, name.size) == 0:
            break
        at = after[0]
    return at


cdef inline Py_ssize_t packed_size(Word *text) noexcept:
    return text.size + (1 if text.size < 32 else 3)


cdef bint set_embedded(Lane lane, Request *request, Word *words, int count, int *created, bint all_new) except -1:
    """Set field, value, ... in an embedded or new hash. False, with nothing changed, if the result cannot be embedded,
    or if ``all_new`` does not hold."""
    cdef Draft draft
    cdef char *at
    cdef char *after
    cdef Py_ssize_t growth
    cdef int i, added = 0
    if count & 1 or count > 2 * lane.hash_most or not (request.entry == NULL or is_embedded(request)):
        return False
    open_draft(&draft, request)
    for i in range(0, count, 2):
        at = find_pair(&draft, &words[i], &after)
        growth = packed_size(&words[i]) + packed_size(&words[i + 1]) - (after - at)
        if draft.end - draft.text + growth > EMBEDDED_MAX:
            return False
        draft.table |= max(words[i].size, words[i + 1].size) > lane.hash_longest
        added += at == after
        memmove(after + growth, after, draft.end - after)
        write_word(write_word(at, &words[i]), &words[i + 1])
        draft.end += growth
    draft.pairs += added
    if draft.pairs > (RECORD_FIELDS if draft.table else lane.hash_most) or (all_new and 2 * added != count):
        return False
    store_draft(lane, request, &draft)
    created[0] = added
    return True


cdef bint delete_embedded(Lane lane, Request *request, Word *field) except -1:
    """Delete a field that exists and is not the last. False, with nothing changed, if the hash is not embedded."""
    cdef Draft draft
    cdef char *after
    if not is_embedded(request):
        return False
    open_draft(&draft, request)
    cdef char *at = find_pair(&draft, field, &after)
    memmove(at, after, draft.end - after)
    draft.end -= after - at
    draft.pairs -= 1
    store_draft(lane, request, &draft)
    return True
