"""Paths of the lane for lists: at their ends, and ranges."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.string cimport memcmp

from ...values.lists import HEADER, SAFETY, SIZES, ListValue
from ...values.quicklist import EMPTY, LIVE, NODE, PACKED_MAX
from .borrowed cimport (
    Py_None, Py_True, Py_XDECREF, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyList_CheckExact, PyList_GET_ITEM,
    PyList_GET_SIZE, field_add, field_get, field_int, field_offset, field_set, type_of,
)
from .core cimport Lane
from .keyspace cimport miss, used
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .requests cimport Request, Word, integer, is_word, word
from .elements cimport next_element, packed_elements
from .packing cimport AT_ONCE, add_collection, pack_words

cdef PyObject *LIST = <PyObject *>ListValue
cdef Py_ssize_t FRONT = field_offset(ListValue, b"_front")
cdef Py_ssize_t BACK = field_offset(ListValue, b"_back")
cdef Py_ssize_t INNER = field_offset(ListValue, b"_inner")
cdef Py_ssize_t NODES = field_offset(ListValue, b"_nodes")
cdef Py_ssize_t COUNTS = field_offset(ListValue, b"_counts")
cdef Py_ssize_t SUMS = field_offset(ListValue, b"_sums")
cdef Py_ssize_t PACKED = field_offset(ListValue, b"_packed")
cdef Py_ssize_t WHOLE = field_offset(ListValue, b"_whole")
cdef Py_ssize_t SIZE = field_offset(ListValue, b"_size")

cdef enum:
    MANY = 4096  #: maximum elements per reply; larger ones are left to Python
    FEW = 64  #: up to this length, moving all elements is cheaper than dividing them between the ends

cdef long LIVE_MOST = LIVE
cdef long HEAD = HEADER, PACKED_MOST = PACKED_MAX
cdef object NO_ELEMENTS = EMPTY
cdef long NODE_SIZE = NODE
cdef long SAFE = SAFETY
cdef long[6] SIZE_MOST
SIZE_MOST[0] = 0
for _place in range(5):
    SIZE_MOST[_place + 1] = SIZES[_place]


cdef inline bint is_list(PyObject *value) noexcept:
    return type_of(value) == LIST


cdef object new_list():
    """``ListValue()``."""
    made = ListValue.__new__(ListValue)
    cdef PyObject *held = <PyObject *>made
    field_set(held, FRONT, [])
    field_set(held, BACK, [])
    field_set(held, INNER, 0)
    field_set(held, NODES, None)
    field_set(held, COUNTS, None)
    field_set(held, SUMS, None)
    field_set(held, PACKED, None)
    field_set(held, WHOLE, True)
    field_set(held, SIZE, HEAD)
    return made


cdef int wake(PyObject *held) except -1:
    """``Quicklist._wake``. Raises DamagedValue."""
    cdef PyObject *packed = field_get(held, PACKED)
    cdef Py_ssize_t count
    cdef Word element
    if packed == Py_None:
        return 0
    if not PyBytes_CheckExact(packed):
        (<object>held)._wake()
        return 0
    cdef const unsigned char *at = packed_elements(packed, &count)
    cdef list elements = []
    for _ in range(count):
        at = next_element(at, &element)
        elements.append(element.text[: element.size])
    field_set(held, FRONT, [])
    field_set(held, BACK, elements)
    field_set(held, INNER, 0)
    field_set(held, PACKED, None)
    return 0


cdef inline long length(PyObject *value) noexcept:
    return (
        PyList_GET_SIZE(field_get(value, FRONT)) + field_int(value, INNER) + PyList_GET_SIZE(field_get(value, BACK))
    )


cdef long entry_size(const char *text, Py_ssize_t size) noexcept:
    """An element's size in a listpack, where integers are stored as numbers. -1 if Python must measure it."""
    cdef long long number
    cdef Word element
    if 0 < size <= 20 and text[size - 1] < 58:
        element = word(text, size)
        if integer(&element, &number):
            if 0 <= number <= 127:
                return 2
            if -4096 <= number <= 4095:
                return 3
            if -(1 << 15) <= number < 1 << 15:
                return 4
            if -(1 << 23) <= number < 1 << 23:
                return 5
            if -(1LL << 31) <= number < 1LL << 31:
                return 6
            return 10
        if size > 18:
            return -1  # a 19-digit number may or may not fit in 64 bits
    size += 1 if size < 64 else 2 if size < 4096 else 5
    if size <= 127:
        return size + 1
    return size + (2 if size < 16384 else 3 if size < 2097152 else 4 if size < 268435456 else 5)


# ---- adding and removing

cdef bint measure(Request *request, long *entries, long *added) noexcept:
    """The listpack size and raw length of the new elements. False if Python must measure them."""
    cdef long entry
    cdef int i
    entries[0] = added[0] = 0
    for i in range(2, request.count):
        entry = entry_size(request.word[i].text, request.word[i].size)
        if entry < 0:
            return False
        entries[0] += entry
        added[0] += request.word[i].size
    return True


cdef int push(Lane lane, Request *request, bint left) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *end
    cdef int i
    cdef long size, added, entries
    cdef bint new = held == NULL
    if new and request.count > 3:
        return push_many(lane, request, left)
    if new:
        made = new_list()
        held = <PyObject *>made
    elif not is_list(held):
        return FALLBACK
    if not measure(request, &entries, &added):
        return FALLBACK
    if new:
        add_collection(lane, request, made)
    wake(held)
    size = field_int(held, SIZE)
    if field_get(held, NODES) == Py_None and size >= 0:
        if field_get(held, WHOLE) == Py_True and not fits(lane, size + added, length(held) + request.count - 2):
            field_set(held, WHOLE, False)
        field_add(held, SIZE, entries)
    end = field_get(held, FRONT if left else BACK)
    for i in range(2, request.count):
        (<list>end).append(PyBytes_FromStringAndSize(request.word[i].text, request.word[i].size))
    size = PyList_GET_SIZE(end)
    if size > LIVE_MOST and field_get(held, WHOLE) != Py_True:
        if left:
            (<object>held)._give_left(size - NODE_SIZE)
        else:
            (<object>held)._give_right(size - NODE_SIZE)
        field_set(held, SIZE, -1)
    lane.changed(request, request.count - 2)
    return add_reply_integer(lane, length(held))


cdef int push_many(Lane lane, Request *request, bint left) except -1:
    """Create a packed list of several elements."""
    cdef int count = request.count - 2
    cdef long entries, added
    if count > AT_ONCE or not measure(request, &entries, &added) or added > PACKED_MOST - 5 * (AT_ONCE + 1):
        return FALLBACK
    made = new_list()
    field_set(<PyObject *>made, PACKED, pack_words(&request.word[2], count, False, left))
    field_set(<PyObject *>made, FRONT, NO_ELEMENTS)
    field_set(<PyObject *>made, BACK, NO_ELEMENTS)
    field_set(<PyObject *>made, INNER, count)
    field_set(<PyObject *>made, WHOLE, fits(lane, HEAD + added, count))
    field_set(<PyObject *>made, SIZE, HEAD + entries)
    add_collection(lane, request, made)
    lane.changed(request, count)
    return add_reply_integer(lane, count)


cdef inline bint fits(Lane lane, long size, long count) noexcept:
    """Whether this size still fits a listpack (``ListValue.make_room``)."""
    cdef long fill = lane.list_fill
    if fill < 0:
        return size <= SIZE_MOST[min(-fill, 5)]
    return size <= SAFE and count <= max(1, fill)


cdef bytes take_end(Lane lane, PyObject *held, bint left):
    """Remove and return the first or last element."""
    cdef PyObject *end
    cdef long entry
    wake(held)
    end = field_get(held, FRONT if left else BACK)
    if PyList_GET_SIZE(end):
        element = (<list>end).pop()
    elif not field_int(held, INNER) and length(held) <= FEW:
        element = (<list>field_get(held, BACK if left else FRONT)).pop(0)
    else:
        element = (<object>held)._pop_left() if left else (<object>held)._pop_right()
    if field_get(held, NODES) == Py_None:
        entry = entry_size(PyBytes_AS_STRING(<PyObject *>element), PyBytes_GET_SIZE(<PyObject *>element))
        if field_get(held, WHOLE) == Py_True and field_int(held, SIZE) >= 0 and entry > 0:
            field_add(held, SIZE, -entry)
        else:
            (<object>held)._shrink((element,), lane.list_fill)
    return element


cdef inline bint is_live_listpack(PyObject *held) noexcept:
    """Whether all elements are in the two ends, and their size is known."""
    return field_get(held, WHOLE) == Py_True and field_get(held, PACKED) == Py_None


cdef int add_end(Lane lane, PyObject *held, bytes element, bint left) except -1:
    cdef long entry = entry_size(element, len(element))
    if entry > 0 and is_live_listpack(held) and fits(lane, field_int(held, SIZE) + len(element), length(held) + 1):
        field_add(held, SIZE, entry)
        (<list>field_get(held, FRONT if left else BACK)).append(element)
    elif left:
        (<object>held).push_left((element,), lane.list_fill)
    else:
        (<object>held).push_right((element,), lane.list_fill)
    return 0


cdef int pop(Lane lane, Request *request, bint left) except -1:
    cdef PyObject *held = request.value
    if request.count != 2:
        return FALLBACK
    if held == NULL:
        return add_reply_nil(lane)
    if not is_list(held):
        return FALLBACK
    element = take_end(lane, held, left)
    add_reply_bulk(lane, element, len(element))
    lane.changed(request, 1)
    if not length(held):
        lane.remove(request)
    return DONE


cdef int lpush(Lane lane, Request *request) except -1:
    return push(lane, request, True)


cdef int rpush(Lane lane, Request *request) except -1:
    return push(lane, request, False)


cdef int lpop(Lane lane, Request *request) except -1:
    return pop(lane, request, True)


cdef int rpop(Lane lane, Request *request) except -1:
    return pop(lane, request, False)


cdef int shift(Lane lane, Request *request, bint from_left, bint to_left) except -1:
    """Take an element from one list and add it to another, or the same, in whichever form they are."""
    cdef Request other = request[0]
    cdef bint made = False
    other.key = NULL
    try:
        if not lane.seek(&other, &request.word[2]) or (lane.clustered and other.slot != request.slot):
            return FALLBACK
        if request.value == NULL:
            return add_reply_nil(lane)
        if not is_list(request.value):
            return FALLBACK
        source = <object>request.value
        if other.value == request.value and not (
            is_live_listpack(request.value) and fits(lane, field_int(request.value, SIZE) + 20, length(request.value))
        ):  # its encoding may change: an integer is measured by its up to 20 digits
            element = source.rotate(lane.list_fill, from_left=from_left, to_left=to_left)
        else:
            if other.value == NULL:
                target = new_list()
                made = True
            elif is_list(other.value):
                target = <object>other.value
                wake(other.value)  # a damaged one raises before the source changes
            else:
                return FALLBACK
            element = take_end(lane, request.value, from_left)
            if made:
                add_collection(lane, &other, target)
            add_end(lane, <PyObject *>target, element, to_left)
        used(lane, &other)
        if lane.accounting != NULL:
            lane.settle(&other)
        lane.changed(request, 1)
        if not length(request.value):
            lane.remove(request)
        return add_reply_bulk(lane, PyBytes_AS_STRING(<PyObject *>element), PyBytes_GET_SIZE(<PyObject *>element))
    finally:
        Py_XDECREF(other.key)


cdef int lmove(Lane lane, Request *request) except -1:
    cdef bint from_left = is_word(&request.word[3], b"LEFT", 4), to_left = is_word(&request.word[4], b"LEFT", 4)
    if not (from_left or is_word(&request.word[3], b"RIGHT", 5)):
        return FALLBACK
    if not (to_left or is_word(&request.word[4], b"RIGHT", 5)):
        return FALLBACK
    return shift(lane, request, from_left, to_left)


cdef int rpoplpush(Lane lane, Request *request) except -1:
    return shift(lane, request, False, True)


# ---- reading

cdef int llen(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return add_reply_integer(lane, 0) if miss(lane) else FALLBACK
    if not is_list(request.value):
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return add_reply_integer(lane, length(request.value))


cdef bint add_reply_node(Lane lane, PyObject *node, long first, long count) except -1:
    """Write elements of a node. False if only Python can read its form."""
    cdef const unsigned char *at
    cdef Word element
    cdef Py_ssize_t size
    cdef long i
    cdef PyObject *item
    if PyList_CheckExact(node):
        for i in range(first, first + count):
            item = PyList_GET_ITEM(node, i)
            add_reply_bulk(lane, PyBytes_AS_STRING(item), PyBytes_GET_SIZE(item))
        return True
    if not PyBytes_CheckExact(node):
        return False
    at = packed_elements(node, &size)
    for i in range(first + count):
        at = next_element(at, &element)
        if at == NULL:
            return False
        if i >= first:
            add_reply_bulk(lane, element.text, element.size)
    return True


cdef bint add_reply_range(Lane lane, PyObject *held, long start, long end) except -1:
    """Write the elements from ``start`` to before ``end``."""
    cdef PyObject *front = field_get(held, FRONT)
    cdef PyObject *back = field_get(held, BACK)
    cdef PyObject *item
    cdef long size = PyList_GET_SIZE(front), inner = field_int(held, INNER), at = start, first, last, count
    if field_get(held, PACKED) != Py_None:
        return add_reply_node(lane, field_get(held, PACKED), start, end - start)
    while at < end and at < size:
        item = PyList_GET_ITEM(front, size - 1 - at)
        add_reply_bulk(lane, PyBytes_AS_STRING(item), PyBytes_GET_SIZE(item))
        at += 1
    if at < end and at < size + inner:
        first = size
        for node, many in zip(<object>field_get(held, NODES), <object>field_get(held, COUNTS)):
            count = many
            if at < first + count:
                last = min(end, first + count)
                if not add_reply_node(lane, <PyObject *>node, at - first, last - at):
                    return False
                at = last
                if at == end:
                    break
            first += count
    while at < end:
        item = PyList_GET_ITEM(back, at - size - inner)
        add_reply_bulk(lane, PyBytes_AS_STRING(item), PyBytes_GET_SIZE(item))
        at += 1
    return True


cdef int lrange(Lane lane, Request *request) except -1:
    cdef long long start, stop
    cdef long size
    cdef size_t before = lane.size
    if not integer(&request.word[2], &start) or not integer(&request.word[3], &stop):
        return FALLBACK
    if request.value == NULL:
        return add_reply(lane, b"*0\r\n", 4) if miss(lane) else FALLBACK
    if not is_list(request.value):
        return FALLBACK
    size = length(request.value)
    if start < 0:
        start = max(0, start + size)
    stop = min(stop + size if stop < 0 else stop, size - 1) + 1
    if stop - start > MANY or start > NODE_SIZE * 64:  # Python has an index for deep offsets
        return FALLBACK
    add_reply_number(lane, c"*", max(0, stop - start))
    if start < stop and not add_reply_range(lane, request.value, start, stop):
        lane.size = before
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return DONE


cdef int lindex(Lane lane, Request *request) except -1:
    cdef long long index
    cdef long size
    cdef size_t before = lane.size
    if not integer(&request.word[2], &index):
        return FALLBACK
    if request.value == NULL:
        return add_reply_nil(lane) if miss(lane) else FALLBACK
    if not is_list(request.value):
        return FALLBACK
    size = length(request.value)
    if index < 0:
        index += size
    if index > NODE_SIZE * 64:
        return FALLBACK
    if not 0 <= index < size:
        add_reply_nil(lane)
    elif not add_reply_range(lane, request.value, index, index + 1):
        lane.size = before
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    return DONE


cdef int ltrim(Lane lane, Request *request) except -1:
    """LTRIM that removes nothing, the usual case for a capped list."""
    cdef long long start, stop
    cdef long size
    if not integer(&request.word[2], &start) or not integer(&request.word[3], &stop):
        return FALLBACK
    if request.value == NULL:
        return add_reply(lane, b"+OK\r\n", 5)
    if not is_list(request.value) or (
        field_get(request.value, NODES) == Py_None and field_get(request.value, WHOLE) != Py_True
    ):
        return FALLBACK
    size = length(request.value)
    if (start and start + size > 0) or (stop + size if stop < 0 else stop) < size - 1:
        return FALLBACK
    used(lane, request)
    return add_reply(lane, b"+OK\r\n", 5)


cdef inline list end_holding(PyObject *held, long long *index):
    """The end of a live listpack that has this index, which becomes the position there."""
    cdef list front = <list>field_get(held, FRONT)
    if index[0] < len(front):
        index[0] = len(front) - 1 - index[0]
        return front
    index[0] -= len(front)
    return <list>field_get(held, BACK)


cdef int lset(Lane lane, Request *request) except -1:
    """In a listpack that stays one."""
    cdef PyObject *held = request.value
    cdef Word *new = &request.word[3]
    cdef long long index
    if held == NULL or not is_list(held) or not is_live_listpack(held) or not integer(&request.word[2], &index):
        return FALLBACK
    if index < 0:
        index += length(held)
    if not 0 <= index < length(held) or not fits(lane, field_int(held, SIZE) + new.size, length(held) + 1):
        return FALLBACK
    end = end_holding(held, &index)
    cdef bytes old = end[index]
    cdef long added = entry_size(new.text, new.size), removed = entry_size(old, len(old))
    if added < 0 or removed < 0:
        return FALLBACK
    end[index] = new.text[: new.size]
    field_add(held, SIZE, added - removed)
    lane.changed(request, 1)
    return add_reply(lane, b"+OK\r\n", 5)


cdef inline bint is_equal(bytes element, Word *wanted) noexcept:
    return len(element) == wanted.size and memcmp(<char *>element, wanted.text, wanted.size) == 0


cdef int lrem(Lane lane, Request *request) except -1:
    """In a listpack."""
    cdef PyObject *held = request.value
    cdef Word *wanted = &request.word[3]
    cdef long long count, place
    cdef long passed = 0, removed = 0, entry = entry_size(wanted.text, wanted.size)
    if entry < 0 or not integer(&request.word[2], &count):
        return FALLBACK
    if held == NULL:
        return add_reply_integer(lane, 0)
    if not is_list(held) or field_get(held, WHOLE) != Py_True:
        return FALLBACK
    wake(held)
    while passed < length(held) and (not count or removed < max(count, -count)):
        place = length(held) - 1 - passed if count < 0 else passed
        end = end_holding(held, &place)
        if is_equal(end[place], wanted):
            del end[place]
            removed += 1
        else:
            passed += 1
    if not removed:
        used(lane, request)
        return add_reply_integer(lane, 0)
    field_add(held, SIZE, -entry * removed)
    lane.changed(request, removed)
    if not length(held):
        lane.remove(request)
    return add_reply_integer(lane, removed)


cdef int lpos(Lane lane, Request *request) except -1:
    """In a listpack, without options."""
    cdef PyObject *held = request.value
    cdef Word *wanted = &request.word[2]
    cdef long long index, place
    if request.count != 3 or held == NULL or not is_list(held) or not is_live_listpack(held):
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    for index in range(length(held)):
        place = index
        end = end_holding(held, &place)
        if is_equal(end[place], wanted):
            return add_reply_integer(lane, index)
    return add_reply_nil(lane)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("lpush", lpush)
    lane.add_path("rpush", rpush)
    lane.add_path("lpop", lpop)
    lane.add_path("rpop", rpop)
    lane.add_path("lmove", lmove)
    lane.add_path("rpoplpush", rpoplpush)
    lane.add_path("llen", llen)
    lane.add_path("lrange", lrange)
    lane.add_path("lindex", lindex)
    lane.add_path("ltrim", ltrim)
    lane.add_path("lset", lset)
    lane.add_path("lrem", lrem)
    lane.add_path("lpos", lpos)
