"""Handlers for lists. A compact list is one listpack, which is edited like a node of a large list."""

from libc.stdint cimport uint8_t

from ....keyspace.table.compact cimport AS_OBJECT
from ....values import quicklist
from ....values.fields cimport DequeField, IntField, deque_field, field_add, field_deque, int_field
from ....values.pack_format cimport *
from ....values.pack_kernels cimport CompactEncoding, copy_of, packed_of, start_of
from ....values.pages cimport block_room
from ..borrowed cimport Py_XDECREF
from ..core cimport FastPath
from .elements cimport (
    ELEMENTS_MOST, ElementText, OpenCollection, add_reply_element, count_of, create_collection, encode, end_edit,
    insert_words, is_large, open_collection, open_to_edit, read_element_text, record_changes,
)
from ..keyspace cimport count_hit, count_miss, record_access, stamp_write
from .long_calls cimport begin_call, end_call
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer

cdef DequeField NODES = deque_field(quicklist.Quicklist, b"nodes", b"deque[Pack]")
cdef IntField COUNT = int_field(quicklist.Quicklist, b"count", b"int")
cdef IntField SIZE = int_field(quicklist.Quicklist, b"size", b"int")
cdef long OVERHEAD = quicklist.OVERHEAD, NODE_BYTES = quicklist.NODE_BYTES


# ---- the ends

cdef inline bint fits_node(FastPath fast_path, Py_ssize_t size, Py_ssize_t count) noexcept:
    return size <= fast_path.node_size_most and count <= fast_path.node_count_most


cdef bint keeps_encoding(FastPath fast_path, OpenCollection *opened, Word *words, int count) noexcept:
    """Whether a list keeps its encoding with these elements (``ListValue.make_room``). ``opened`` is NULL for a new
    list."""
    if opened != NULL and is_large(opened):
        return True
    cdef Py_ssize_t size = EMPTY_PACK if opened == NULL else pack_size(opened.compact.start)
    cdef int i
    for i in range(count):
        size += words[i].size
    return fits_node(fast_path, size, count + (0 if opened == NULL else count_of(opened)))


cdef inline object nodes_of(OpenCollection *opened):
    return field_deque(opened.data, NODES)


cdef inline int open_end_node(OpenCollection *opened, bint left) except -1:
    """Point ``opened.compact`` at the first or last node of a list that is not empty."""
    if is_large(opened):
        opened.compact = packed_of(<CompactEncoding>nodes_of(opened)[0 if left else len(nodes_of(opened)) - 1])
    return 0


cdef inline Py_ssize_t node_bytes(OpenCollection *opened) noexcept:
    """Return the bytes that the node ``opened.compact`` adds to ``Quicklist.size``."""
    return NODE_BYTES + block_room(pack_size(opened.compact.start))


cdef inline int add_size(OpenCollection *opened, Py_ssize_t more) except -1:
    return field_add(opened.data, SIZE, more) if more and is_large(opened) else 0


cdef int push_words(FastPath fast_path, OpenCollection *opened, Word *words, int count, bint left) except -1:
    cdef Packed *end = &opened.compact
    cdef Py_ssize_t before
    cdef int i
    if not is_large(opened):
        return insert_words(end, pack_first(end.start) if left else pack_end(end.start), words, count, left)
    cdef bint has_end = count_of(opened) > 0
    if has_end:
        open_end_node(opened, left)
    for i in range(count):  # This loop follows ``Quicklist.push``.
        if has_end and fits_node(fast_path, pack_size(end.start) + words[i].size + OVERHEAD, pack_count(end.start) + 1):
            before = node_bytes(opened)
            insert_words(end, pack_first(end.start) if left else pack_end(end.start), words + i, 1, False)
        else:
            node, before = copy_of(AS_LIST, NULL), 0
            opened.compact, has_end = packed_of(node), True
            insert_words(end, pack_first(end.start), words + i, 1, False)
            if left:
                nodes_of(opened).appendleft(node)
            else:
                nodes_of(opened).append(node)
        field_add(opened.data, COUNT, 1)
        add_size(opened, node_bytes(opened) - before)
    return 0


cdef int drop(OpenCollection *opened, Py_ssize_t count, bint left) except -1:
    """Remove elements from one end."""
    cdef Packed *end = &opened.compact
    cdef Py_ssize_t size, gone, before
    cdef uint8_t *border
    if is_large(opened):
        field_add(opened.data, COUNT, -count)
    while count:
        open_end_node(opened, left)
        size, before = pack_count(end.start), node_bytes(opened)
        gone = min(size, count)
        count -= gone
        if is_large(opened) and gone == size:
            nodes_of(opened).popleft() if left else nodes_of(opened).pop()
            add_size(opened, -before)
        else:
            border = seek_element(end.start, gone if left else size - gone)
            splice(end, pack_first(end.start) if left else border, border if left else pack_end(end.start), 0, -gone)
            add_size(opened, node_bytes(opened) - before)
    return 0


cdef int shrink(FastPath fast_path, Request *request, OpenCollection *opened) except -1:
    """Call ``ListValue.shrink`` if a removal has made a large list short enough. Afterwards only the count of
    ``opened`` is valid."""
    if is_large(opened) and len(nodes_of(opened)) == 1:
        open_end_node(opened, True)
        if pack_size(opened.compact.start) <= fast_path.node_size_most // (2 if fast_path.list_fill < 0 else 1):
            (<object>opened.value).shrink(fast_path.list_fill)
            open_to_edit(request, AS_LIST, opened)
            if not is_large(opened):
                (<object>fast_path.db).checked_out.append(<object>request.key)
    return 0


cdef inline uint8_t *seek_end_element(OpenCollection *opened, bint left) except NULL:
    open_end_node(opened, left)
    return pack_first(opened.compact.start) if left else previous_element(pack_end(opened.compact.start))


cdef int push(FastPath fast_path, Request *request, bint left) except -1:
    cdef OpenCollection opened
    cdef int count = request.count - 2
    if request.value == NULL:
        create_collection(
            fast_path,
            request,
            AS_LIST,
            AS_LIST if keeps_encoding(fast_path, NULL, &request.word[2], count) else AS_OBJECT,
            &opened,
        )
    elif not open_to_edit(request, AS_LIST, &opened) or not keeps_encoding(fast_path, &opened, &request.word[2], count):
        return FALLBACK
    push_words(fast_path, &opened, &request.word[2], count, left)
    record_changes(fast_path, request, &opened, count)
    return add_reply_integer(fast_path, count_of(&opened))


cdef int pop(FastPath fast_path, Request *request, bint left) except -1:
    cdef OpenCollection opened
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(fast_path)
    if not open_to_edit(request, AS_LIST, &opened):
        return FALLBACK
    add_reply_element(fast_path, seek_end_element(&opened, left))
    drop(&opened, 1, left)
    shrink(fast_path, request, &opened)
    record_changes(fast_path, request, &opened, 1)
    return DONE


cdef int lpush(FastPath fast_path, Request *request) except -1:
    return push(fast_path, request, True)


cdef int rpush(FastPath fast_path, Request *request) except -1:
    return push(fast_path, request, False)


cdef int lpop(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, True)


cdef int rpop(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, False)


cdef int move_between_keys(FastPath fast_path, Request *request, bint from_left, bint to_left) except -1:
    cdef Request other = request[0]
    other.key = NULL
    try:
        if not fast_path.seek_entry(&other, &request.word[2]) or (fast_path.clustered and other.slot != request.slot):
            return FALLBACK
        return (
            add_reply_nil(fast_path) if request.value == NULL else move(fast_path, request, &other, from_left, to_left)
        )
    finally:
        Py_XDECREF(other.key)


cdef int move(FastPath fast_path, Request *request, Request *other, bint from_left, bint to_left) except -1:
    """Take an element from one list and add it to another, or the same."""
    cdef OpenCollection source, target
    cdef ElementText element
    cdef bint is_new = other.value == NULL, is_same = other.entry == request.entry
    if not open_to_edit(request, AS_LIST, &source) or not (is_new or open_to_edit(other, AS_LIST, &target)):
        return FALLBACK
    read_element_text(seek_end_element(&source, from_left), &element)
    if not keeps_encoding(fast_path, NULL if is_new else &target, &element.word, 1):
        return FALLBACK
    add_reply_bulk(fast_path, element.word.text, element.word.size)
    # The element is taken from the reply, because the changes overwrite it in the list.
    element.word.text = fast_path.out + fast_path.size - 2 - element.word.size
    if is_same:
        drop(&source, 1, from_left)
        push_words(fast_path, &source, &element.word, 1, to_left)
    else:
        if is_new:
            create_collection(fast_path, other, AS_LIST, AS_LIST, &target)
            open_to_edit(request, AS_LIST, &source)  # The new key may have moved the source's cell in the table.
        push_words(fast_path, &target, &element.word, 1, to_left)
        end_edit(fast_path, other, &target)
        drop(&source, 1, from_left)
    shrink(fast_path, request, &source)
    record_changes(fast_path, request, &source, 1)
    record_access(fast_path, other)
    return DONE


cdef int lmove(FastPath fast_path, Request *request) except -1:
    cdef bint from_left = is_word(&request.word[3], b"LEFT", 4), to_left = is_word(&request.word[4], b"LEFT", 4)
    if not (from_left or is_word(&request.word[3], b"RIGHT", 5)):
        return FALLBACK
    if not (to_left or is_word(&request.word[4], b"RIGHT", 5)):
        return FALLBACK
    return move_between_keys(fast_path, request, from_left, to_left)


cdef int rpoplpush(FastPath fast_path, Request *request) except -1:
    return move_between_keys(fast_path, request, False, True)


# ---- by index

cdef bint read_range(Request *request, long long *start, long long *end) noexcept:
    return parse_integer(&request.word[2], start) and parse_integer(&request.word[3], end)


cdef void clamp_range(Py_ssize_t size, long long *start, long long *end) noexcept:
    """Convert two inclusive indexes to the range [``start``, ``end``), which is [0, 0) if it is empty."""
    if start[0] < 0:
        start[0] = max(0, start[0] + size)
    end[0] = min(end[0] + size if end[0] < 0 else end[0], size - 1) + 1
    if start[0] >= end[0]:
        start[0] = end[0] = 0


cdef uint8_t *locate(OpenCollection *opened, Py_ssize_t index, Py_ssize_t *number) except NULL:
    """Return the element at an index, searching from the nearer end. Its node becomes ``opened.compact``, and
    ``number`` gets the index of that node."""
    cdef Py_ssize_t size, behind = count_of(opened) - index
    number[0] = 0
    if is_large(opened):
        for node in nodes_of(opened) if index < behind else reversed(nodes_of(opened)):
            opened.compact = packed_of(<CompactEncoding>node)
            size = pack_count(opened.compact.start)
            if index < behind:
                if index < size:
                    break
                index -= size
            else:
                if behind <= size:
                    index, number[0] = size - behind, len(nodes_of(opened)) - 1 - number[0]
                    break
                behind -= size
            number[0] += 1
    return seek_element(opened.compact.start, index)


cdef int add_reply_range(FastPath fast_path, OpenCollection *opened, Py_ssize_t start, Py_ssize_t end) except -1:
    cdef Py_ssize_t number
    cdef uint8_t *at = locate(opened, start, &number)
    for _ in range(end - start):
        if at[0] == PACK_END:
            number += 1
            at = pack_first(start_of(<CompactEncoding>nodes_of(opened)[number]))
        add_reply_element(fast_path, at)
        at = next_element(at)
    return DONE


cdef int llen(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    return (
        open_collection(request, AS_LIST, &opened)
        and count_hit(fast_path, request)
        and add_reply_integer(fast_path, count_of(&opened))
    )


cdef int lrange(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef long long start, end
    if not read_range(request, &start, &end):
        return FALLBACK
    if request.value == NULL:
        return count_miss(fast_path) and add_reply(fast_path, b"*0\r\n", 4)
    if not open_collection(request, AS_LIST, &opened):
        return FALLBACK
    clamp_range(count_of(&opened), &start, &end)
    cdef double started = begin_call(fast_path, end - start)
    add_reply_number(fast_path, c"*", end - start)
    add_reply_range(fast_path, &opened, start, end)
    return count_hit(fast_path, request) and end_call(fast_path, request, started)


cdef int lindex(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef long long index
    if not parse_integer(&request.word[2], &index):
        return FALLBACK
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_nil(fast_path)
    if not open_collection(request, AS_LIST, &opened):
        return FALLBACK
    if index < 0:
        index += count_of(&opened)
    add_reply_range(fast_path, &opened, index, index + 1) if 0 <= index < count_of(&opened) else add_reply_nil(
        fast_path
    )
    return count_hit(fast_path, request)


cdef int ltrim(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef long long start, end, size
    if not read_range(request, &start, &end):
        return FALLBACK
    if request.value != NULL:
        if not open_to_edit(request, AS_LIST, &opened):
            return FALLBACK
        size = count_of(&opened)
        clamp_range(size, &start, &end)
        if size - end + start > ELEMENTS_MOST:
            return FALLBACK
        drop(&opened, start, True)
        drop(&opened, size - end, False)
        shrink(fast_path, request, &opened)
        stamp_write(fast_path, request)  # As in Redis, LTRIM counts even if it removes nothing.
        record_changes(fast_path, request, &opened, size - end + start)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int lset(FastPath fast_path, Request *request) except -1:
    """Handle LSET, if the element's node has room for the new value."""
    cdef OpenCollection opened
    cdef Encoded element
    cdef Py_ssize_t number
    cdef long long index
    if (
        request.value == NULL
        or not open_to_edit(request, AS_LIST, &opened)
        or not parse_integer(&request.word[2], &index)
    ):
        return FALLBACK
    if index < 0:
        index += count_of(&opened)
    if not 0 <= index < count_of(&opened) or not keeps_encoding(fast_path, &opened, &request.word[3], 1):
        return FALLBACK
    cdef uint8_t *at = locate(&opened, index, &number)
    encode(&element, &request.word[3])
    cdef Py_ssize_t size = pack_size(opened.compact.start) + element.size - (next_element(at) - at)
    if is_large(&opened) and not fits_node(fast_path, size, pack_count(opened.compact.start)):
        return FALLBACK
    size = node_bytes(&opened)
    replace_elements(&opened.compact, at, 1, &element, 1)
    add_size(&opened, node_bytes(&opened) - size)
    shrink(fast_path, request, &opened)
    record_changes(fast_path, request, &opened, 1)
    return add_reply(fast_path, b"+OK\r\n", 5)


# ---- by element, in a compact list

cdef int lrem(FastPath fast_path, Request *request) except -1:
    cdef OpenCollection opened
    cdef Encoded wanted
    cdef long long count, removed = 0
    if not parse_integer(&request.word[2], &count):
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    if not open_to_edit(request, AS_LIST, &opened) or is_large(&opened):
        return FALLBACK
    encode(&wanted, &request.word[3])
    cdef uint8_t *at = pack_end(opened.compact.start) if count < 0 else pack_first(opened.compact.start)
    for _ in range(count_of(&opened)):
        if count < 0:
            at = previous_element(at)
        if is_element(at, &wanted):
            at = replace_elements(&opened.compact, at, 1, NULL, 0)
            removed += 1
            if removed == max(count, -count):
                break
        elif count >= 0:
            at = next_element(at)
    record_changes(fast_path, request, &opened, removed)
    return add_reply_integer(fast_path, removed)


cdef int lpos(FastPath fast_path, Request *request) except -1:
    """Handle LPOS without options."""
    cdef OpenCollection opened
    cdef Encoded wanted
    cdef Py_ssize_t index
    if (
        request.count != 3
        or request.value == NULL
        or not open_collection(request, AS_LIST, &opened)
        or is_large(&opened)
    ):
        return FALLBACK
    encode(&wanted, &request.word[2])
    add_reply_nil(fast_path) if find_row(opened.compact.start, 1, &wanted, &index) == NULL else add_reply_integer(
        fast_path, index
    )
    return count_hit(fast_path, request)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("lpush", lpush)
    fast_path.add_entry_handler("rpush", rpush)
    fast_path.add_entry_handler("lpop", lpop)
    fast_path.add_entry_handler("rpop", rpop)
    fast_path.add_entry_handler("lmove", lmove)
    fast_path.add_entry_handler("rpoplpush", rpoplpush)
    fast_path.add_entry_handler("llen", llen)
    fast_path.add_entry_handler("lrange", lrange)
    fast_path.add_entry_handler("lindex", lindex)
    fast_path.add_entry_handler("ltrim", ltrim)
    fast_path.add_entry_handler("lset", lset)
    fast_path.add_entry_handler("lrem", lrem)
    fast_path.add_entry_handler("lpos", lpos)
