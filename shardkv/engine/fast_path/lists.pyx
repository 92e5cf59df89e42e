"""Handlers of the fast path for lists. The listpack encoding is edited like a node of the large one."""

from libc.stdint cimport uint8_t

from ...keyspace.table.compact cimport AS_OBJECT
from ...values import quicklist
from ...values.fields cimport DequeField, IntField, deque_field, field_add, field_deque, int_field
from ...values.pack_format cimport *
from ...values.pack_kernels cimport Small, copy_of, packed_of, start_of
from ...values.pages cimport block_room
from .borrowed cimport Py_XDECREF
from .core cimport FastPath
from .elements cimport (
    MANY, Held, Spelled, add_reply_element, count_of, create, edited, encode, hold, hold_to_edit, insert_words, is_large,
    record_changes, spell,
)
from .keyspace cimport hit, miss, used
from .long_calls cimport begin_call, end_call
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, integer, is_word

cdef DequeField NODES = deque_field(quicklist.Quicklist, b"nodes", b"deque[Pack]")
cdef IntField COUNT = int_field(quicklist.Quicklist, b"count", b"int")
cdef IntField SIZE = int_field(quicklist.Quicklist, b"size", b"int")
cdef long OVERHEAD = quicklist.OVERHEAD, NODE_BYTES = quicklist.NODE_BYTES


# ---- the ends

cdef inline bint fits(FastPath fast_path, Py_ssize_t size, Py_ssize_t count) noexcept:
    return size <= fast_path.node_size_most and count <= fast_path.node_count_most


cdef bint stays(FastPath fast_path, Held *held, Word *words, int count) noexcept:
    """Whether a list, or with ``held`` NULL a new one, keeps its encoding with these elements
    (``ListValue.make_room``)."""
    if held != NULL and is_large(held):
        return True
    cdef Py_ssize_t size = EMPTY_PACK if held == NULL else pack_size(held.small.start)
    cdef int i
    for i in range(count):
        size += words[i].size
    return fits(fast_path, size, count + (0 if held == NULL else count_of(held)))


cdef inline object nodes_of(Held *held):
    return field_deque(held.data, NODES)


cdef inline int hold_end(Held *held, bint left) except -1:
    """Let ``held.small`` be the first or last node of a list that is not empty."""
    if is_large(held):
        held.small = packed_of(<Small>nodes_of(held)[0 if left else len(nodes_of(held)) - 1])
    return 0


cdef inline Py_ssize_t node_bytes(Held *held) noexcept:
    """What ``held.small`` counts for in ``Quicklist.size``."""
    return NODE_BYTES + block_room(pack_size(held.small.start))


cdef inline int add_size(Held *held, Py_ssize_t more) except -1:
    return field_add(held.data, SIZE, more) if more and is_large(held) else 0


cdef int push_words(FastPath fast_path, Held *held, Word *words, int count, bint left) except -1:
    cdef Packed *end = &held.small
    cdef Py_ssize_t before
    cdef int i
    if not is_large(held):
        return insert_words(end, pack_first(end.start) if left else pack_end(end.start), words, count, left)
    cdef bint has_end = count_of(held) > 0
    if has_end:
        hold_end(held, left)
    for i in range(count):  # as ``Quicklist.push``
        if has_end and fits(fast_path, pack_size(end.start) + words[i].size + OVERHEAD, pack_count(end.start) + 1):
            before = node_bytes(held)
            insert_words(end, pack_first(end.start) if left else pack_end(end.start), words + i, 1, False)
        else:
            node, before = copy_of(AS_LIST, NULL), 0
            held.small, has_end = packed_of(node), True
            insert_words(end, pack_first(end.start), words + i, 1, False)
            if left:
                nodes_of(held).appendleft(node)
            else:
                nodes_of(held).append(node)
        field_add(held.data, COUNT, 1)
        add_size(held, node_bytes(held) - before)
    return 0


cdef int drop(Held *held, Py_ssize_t count, bint left) except -1:
    """Remove elements from one end."""
    cdef Packed *end = &held.small
    cdef Py_ssize_t size, gone, before
    cdef uint8_t *border
    if is_large(held):
        field_add(held.data, COUNT, -count)
    while count:
        hold_end(held, left)
        size, before = pack_count(end.start), node_bytes(held)
        gone = min(size, count)
        count -= gone
        if is_large(held) and gone == size:
            nodes_of(held).popleft() if left else nodes_of(held).pop()
            add_size(held, -before)
        else:
            border = seek_element(end.start, gone if left else size - gone)
            splice(end, pack_first(end.start) if left else border, border if left else pack_end(end.start), 0, -gone)
            add_size(held, node_bytes(held) - before)
    return 0


cdef int shrink(FastPath fast_path, Request *request, Held *held) except -1:
    """After a removal: ``ListValue.shrink``. ``held`` is then only good for its count."""
    if is_large(held) and len(nodes_of(held)) == 1:
        hold_end(held, True)
        if pack_size(held.small.start) <= fast_path.node_size_most // (2 if fast_path.list_fill < 0 else 1):
            (<object>held.value).shrink(fast_path.list_fill)
            hold_to_edit(request, AS_LIST, held)
            if not is_large(held):
                (<object>fast_path.db).checked_out.append(<object>request.key)
    return 0


cdef inline uint8_t *end_element(Held *held, bint left) except NULL:
    hold_end(held, left)
    return pack_first(held.small.start) if left else previous_element(pack_end(held.small.start))


cdef int push(FastPath fast_path, Request *request, bint left) except -1:
    cdef Held held
    cdef int count = request.count - 2
    if request.value == NULL:
        create(
            fast_path,
            request,
            AS_LIST,
            AS_LIST if stays(fast_path, NULL, &request.word[2], count) else AS_OBJECT,
            &held,
        )
    elif not hold_to_edit(request, AS_LIST, &held) or not stays(fast_path, &held, &request.word[2], count):
        return FALLBACK
    push_words(fast_path, &held, &request.word[2], count, left)
    record_changes(fast_path, request, &held, count)
    return add_reply_integer(fast_path, count_of(&held))


cdef int pop(FastPath fast_path, Request *request, bint left) except -1:
    cdef Held held
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(fast_path)
    if not hold_to_edit(request, AS_LIST, &held):
        return FALLBACK
    add_reply_element(fast_path, end_element(&held, left))
    drop(&held, 1, left)
    shrink(fast_path, request, &held)
    record_changes(fast_path, request, &held, 1)
    return DONE


cdef int lpush(FastPath fast_path, Request *request) except -1:
    return push(fast_path, request, True)


cdef int rpush(FastPath fast_path, Request *request) except -1:
    return push(fast_path, request, False)


cdef int lpop(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, True)


cdef int rpop(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, False)


cdef int shift(FastPath fast_path, Request *request, bint from_left, bint to_left) except -1:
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
    cdef Held source, target
    cdef Spelled element
    cdef bint is_new = other.value == NULL, is_same = other.entry == request.entry
    if not hold_to_edit(request, AS_LIST, &source) or not (is_new or hold_to_edit(other, AS_LIST, &target)):
        return FALLBACK
    spell(end_element(&source, from_left), &element)
    if not stays(fast_path, NULL if is_new else &target, &element.word, 1):
        return FALLBACK
    add_reply_bulk(fast_path, element.word.text, element.word.size)
    # the copy in the reply outlives the changes
    element.word.text = fast_path.out + fast_path.size - 2 - element.word.size
    if is_same:
        drop(&source, 1, from_left)
        push_words(fast_path, &source, &element.word, 1, to_left)
    else:
        if is_new:
            create(fast_path, other, AS_LIST, AS_LIST, &target)
            hold_to_edit(request, AS_LIST, &source)  # its cell may have moved
        push_words(fast_path, &target, &element.word, 1, to_left)
        edited(fast_path, other, &target)
        drop(&source, 1, from_left)
    shrink(fast_path, request, &source)
    record_changes(fast_path, request, &source, 1)
    used(fast_path, other)
    return DONE


cdef int lmove(FastPath fast_path, Request *request) except -1:
    cdef bint from_left = is_word(&request.word[3], b"LEFT", 4), to_left = is_word(&request.word[4], b"LEFT", 4)
    if not (from_left or is_word(&request.word[3], b"RIGHT", 5)):
        return FALLBACK
    if not (to_left or is_word(&request.word[4], b"RIGHT", 5)):
        return FALLBACK
    return shift(fast_path, request, from_left, to_left)


cdef int rpoplpush(FastPath fast_path, Request *request) except -1:
    return shift(fast_path, request, False, True)


# ---- by index

cdef bint read_range(Request *request, long long *start, long long *end) noexcept:
    return integer(&request.word[2], start) and integer(&request.word[3], end)


cdef void clamp_range(Py_ssize_t size, long long *start, long long *end) noexcept:
    """From two inclusive indexes to [``start``, ``end``), which is [0, 0) if it is empty."""
    if start[0] < 0:
        start[0] = max(0, start[0] + size)
    end[0] = min(end[0] + size if end[0] < 0 else end[0], size - 1) + 1
    if start[0] >= end[0]:
        start[0] = end[0] = 0


cdef uint8_t *locate(Held *held, Py_ssize_t index, Py_ssize_t *number) except NULL:
    """An element, and the number of its node, which becomes ``held.small``. It walks from the nearer end."""
    cdef Py_ssize_t size, behind = count_of(held) - index
    number[0] = 0
    if is_large(held):
        for node in nodes_of(held) if index < behind else reversed(nodes_of(held)):
            held.small = packed_of(<Small>node)
            size = pack_count(held.small.start)
            if index < behind:
                if index < size:
                    break
                index -= size
            else:
                if behind <= size:
                    index, number[0] = size - behind, len(nodes_of(held)) - 1 - number[0]
                    break
                behind -= size
            number[0] += 1
    return seek_element(held.small.start, index)


cdef int add_reply_range(FastPath fast_path, Held *held, Py_ssize_t start, Py_ssize_t end) except -1:
    cdef Py_ssize_t number
    cdef uint8_t *at = locate(held, start, &number)
    for _ in range(end - start):
        if at[0] == PACK_END:
            number += 1
            at = pack_first(start_of(<Small>nodes_of(held)[number]))
        add_reply_element(fast_path, at)
        at = next_element(at)
    return DONE


cdef int llen(FastPath fast_path, Request *request) except -1:
    cdef Held held
    if request.value == NULL:
        return miss(fast_path) and add_reply_integer(fast_path, 0)
    return hold(request, AS_LIST, &held) and hit(fast_path, request) and add_reply_integer(fast_path, count_of(&held))


cdef int lrange(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef long long start, end
    if not read_range(request, &start, &end):
        return FALLBACK
    if request.value == NULL:
        return miss(fast_path) and add_reply(fast_path, b"*0\r\n", 4)
    if not hold(request, AS_LIST, &held):
        return FALLBACK
    clamp_range(count_of(&held), &start, &end)
    cdef double started = begin_call(fast_path, end - start)
    add_reply_number(fast_path, c"*", end - start)
    add_reply_range(fast_path, &held, start, end)
    return hit(fast_path, request) and end_call(fast_path, request, started)


cdef int lindex(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef long long index
    if not integer(&request.word[2], &index):
        return FALLBACK
    if request.value == NULL:
        return miss(fast_path) and add_reply_nil(fast_path)
    if not hold(request, AS_LIST, &held):
        return FALLBACK
    if index < 0:
        index += count_of(&held)
    add_reply_range(fast_path, &held, index, index + 1) if 0 <= index < count_of(&held) else add_reply_nil(fast_path)
    return hit(fast_path, request)


cdef int ltrim(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef long long start, end, size
    if not read_range(request, &start, &end):
        return FALLBACK
    if request.value != NULL:
        if not hold_to_edit(request, AS_LIST, &held):
            return FALLBACK
        size = count_of(&held)
        clamp_range(size, &start, &end)
        if size - end + start > MANY:
            return FALLBACK
        drop(&held, start, True)
        drop(&held, size - end, False)
        shrink(fast_path, request, &held)
        record_changes(fast_path, request, &held, size - end + start)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int lset(FastPath fast_path, Request *request) except -1:
    """In a node that has room."""
    cdef Held held
    cdef Encoded element
    cdef Py_ssize_t number
    cdef long long index
    if request.value == NULL or not hold_to_edit(request, AS_LIST, &held) or not integer(&request.word[2], &index):
        return FALLBACK
    if index < 0:
        index += count_of(&held)
    if not 0 <= index < count_of(&held) or not stays(fast_path, &held, &request.word[3], 1):
        return FALLBACK
    cdef uint8_t *at = locate(&held, index, &number)
    encode(&element, &request.word[3])
    cdef Py_ssize_t size = pack_size(held.small.start) + element.size - (next_element(at) - at)
    if is_large(&held) and not fits(fast_path, size, pack_count(held.small.start)):
        return FALLBACK
    size = node_bytes(&held)
    replace_elements(&held.small, at, 1, &element, 1)
    add_size(&held, node_bytes(&held) - size)
    shrink(fast_path, request, &held)
    record_changes(fast_path, request, &held, 1)
    return add_reply(fast_path, b"+OK\r\n", 5)


# ---- by element, in a small list

cdef int lrem(FastPath fast_path, Request *request) except -1:
    cdef Held held
    cdef Encoded wanted
    cdef long long count, removed = 0
    if not integer(&request.word[2], &count):
        return FALLBACK
    if request.value == NULL:
        return add_reply_integer(fast_path, 0)
    if not hold_to_edit(request, AS_LIST, &held) or is_large(&held):
        return FALLBACK
    encode(&wanted, &request.word[3])
    cdef uint8_t *at = pack_end(held.small.start) if count < 0 else pack_first(held.small.start)
    for _ in range(count_of(&held)):
        if count < 0:
            at = previous_element(at)
        if is_element(at, &wanted):
            at = replace_elements(&held.small, at, 1, NULL, 0)
            removed += 1
            if removed == max(count, -count):
                break
        elif count >= 0:
            at = next_element(at)
    record_changes(fast_path, request, &held, removed)
    return add_reply_integer(fast_path, removed)


cdef int lpos(FastPath fast_path, Request *request) except -1:
    """Without options."""
    cdef Held held
    cdef Encoded wanted
    cdef Py_ssize_t index
    if request.count != 3 or request.value == NULL or not hold(request, AS_LIST, &held) or is_large(&held):
        return FALLBACK
    encode(&wanted, &request.word[2])
    add_reply_nil(fast_path) if find_row(held.small.start, 1, &wanted, &index) == NULL else add_reply_integer(
        fast_path, index
    )
    return hit(fast_path, request)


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
