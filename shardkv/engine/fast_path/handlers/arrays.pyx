"""Handlers for arrays that exist, with indexes below 2**63 (see ``values.arrays`` for the layout)."""

from cpython.array cimport array
from cpython.object cimport PyObject
from libc.limits cimport LLONG_MAX
from libc.string cimport memcmp

from ....commands.arrays.reading import INFO_FIELDS, SLICES_PER_BLOCK
from ....commands.arrays.searching import MAX_REGEX
from ....errors import ReplyError
from ....values.arrays import CHUNK, ArrayValue
from ....values.fields cimport (
    ArrayField, IntField, ListField, array_field, borrow_array, borrow_list, field_add, field_int, field_int_object,
    field_set_int, int_field, list_field,
)
from ....values.regex_search import regex
from ..borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, PyList_GET_ITEM, PyList_GET_SIZE, Py_SIZE, type_of
from ..core cimport FastPath
from ..keyspace cimport record_access
from ..output cimport DONE, FALLBACK, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ..requests cimport Request, Word, is_word, parse_integer, word

cdef extern from "string.h":
    void *memmem(const void *text, size_t size, const void *part, size_t part_size) noexcept

cdef enum:
    ELEMENTS_MOST = 4096  #: The most elements of a reply; longer ones are left to Python.
    VISITED_MOST = 1 << 16  #: The most elements that AROP and ARGREP visit here.
    WORK_MOST = 1 << 22  #: The most bytes that ARGREP searches here, times the size of the automaton.
    REPLY_MOST = 1 << 20  #: The most bytes of a reply.

cdef PyObject *ARRAY = <PyObject *>ArrayValue
cdef ArrayField FIRSTS = array_field(ArrayValue, b"firsts", b"array[int]")
cdef ListField INDEXES = list_field(ArrayValue, b"indexes", b"list[array[int]]")
cdef ListField CHUNKS = list_field(ArrayValue, b"values", b"list[list[bytes]]")
cdef IntField COUNT = int_field(ArrayValue, b"count", b"int")
cdef IntField SIZE = int_field(ArrayValue, b"size", b"int")
cdef IntField CURSOR = int_field(ArrayValue, b"cursor", b"int")
cdef Py_ssize_t CHUNK_MOST = CHUNK
cdef object CURSOR_MOST = LLONG_MAX // 2
#: Sums below this are exact, and printed without an exponent.
cdef long long EXACT_SUM_MOST = 100000000000000000

cdef struct Place:
    PyObject *array_value
    Py_ssize_t chunk, at
    unsigned long long index  #: The index of the element that ``step`` has found.
    PyObject *value


# ---- finding

cdef inline unsigned long long *numbers_of(PyObject *packed) noexcept:
    return (<array>packed).data.as_ulonglongs


cdef Py_ssize_t count_below(PyObject *packed, unsigned long long index) noexcept:
    cdef Py_ssize_t low = 0, high = Py_SIZE(packed), middle
    cdef unsigned long long *found = numbers_of(packed)
    while low < high:
        middle = (low + high) >> 1
        if found[middle] < index:
            low = middle + 1
        else:
            high = middle
    return low


cdef Place place_of(PyObject *array_value, unsigned long long index) noexcept:
    """Where the element of this index is or would be."""
    cdef Place place
    place.array_value = array_value
    place.chunk = max(count_below(borrow_array(array_value, FIRSTS), index + 1) - 1, 0)
    place.at = count_below(PyList_GET_ITEM(borrow_list(array_value, INDEXES), place.chunk), index)
    return place


cdef inline bint step(Place *place, unsigned long long end) noexcept:
    """Take the next element, unless its index is above ``end``."""
    cdef PyObject *indexes = borrow_list(place.array_value, INDEXES)
    if place.at == Py_SIZE(PyList_GET_ITEM(indexes, place.chunk)):
        if place.chunk + 1 == PyList_GET_SIZE(indexes):
            return False
        place.chunk += 1
        place.at = 0
    place.index = numbers_of(PyList_GET_ITEM(indexes, place.chunk))[place.at]
    if place.index > end:
        return False
    place.value = PyList_GET_ITEM(PyList_GET_ITEM(borrow_list(place.array_value, CHUNKS), place.chunk), place.at)
    place.at += 1
    return True


cdef long long length_of(PyObject *array_value) noexcept:
    """Return the highest index plus one. The result is negative from 2**63 on."""
    cdef PyObject *indexes = borrow_list(array_value, INDEXES)
    cdef PyObject *last = PyList_GET_ITEM(indexes, PyList_GET_SIZE(indexes) - 1)
    return <long long>(numbers_of(last)[Py_SIZE(last) - 1] + 1)


cdef long long cursor_of(PyObject *array_value) except? -1:
    """Return the array's insert cursor, or -1 if it is too large for these handlers."""
    return field_int(array_value, CURSOR) if field_int_object(array_value, CURSOR) < CURSOR_MOST else -1


cdef inline bint is_array(Request *request) noexcept:
    return request.value != NULL and type_of(request.value) == ARRAY


cdef inline bint parse_index(Request *request, int at, long long *index) noexcept:
    return parse_integer(&request.word[at], index) and index[0] >= 0


cdef bint are_indexes(Request *request, int stride) noexcept:
    cdef long long index
    cdef int at = 2
    while at < request.count and parse_index(request, at, &index):
        at += stride
    return at == request.count and is_array(request)


cdef inline bint parse_ascending_range(Request *request, long long *start, long long *end) noexcept:
    return is_array(request) and parse_index(request, 2, start) and parse_index(request, 3, end) and start[0] <= end[0]


# ---- reading

cdef inline int count_hit(FastPath fast_path, Request *request) except -1:
    fast_path.hits += 1
    record_access(fast_path, request)
    return DONE


cdef int add_reply_value(FastPath fast_path, PyObject *value, size_t before) except -1:
    """Write a value. If the reply gets too long, roll it back to ``before`` and return False."""
    if fast_path.size - before + PyBytes_GET_SIZE(value) > REPLY_MOST:
        fast_path.size = before
        return False
    return add_reply_bulk(fast_path, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))


cdef int add_reply_range(
    FastPath fast_path, PyObject *array_value, long long start, long long count, size_t before
) except -1:
    cdef Place place = place_of(array_value, start)
    cdef long long offset
    for offset in range(count):
        if not (
            add_reply_value(fast_path, place.value, before)
            if step(&place, start + offset)
            else add_reply_nil(fast_path)
        ):
            return False
    return True


cdef int add_reply_elements(FastPath fast_path, Place *found, long count, bint with_values) except -1:
    cdef size_t before = fast_path.size
    cdef long at
    add_reply_number(fast_path, c"*", count)
    for at in range(count):
        if with_values:
            add_reply_number(fast_path, c"*", 2)
        add_reply_integer(fast_path, found[at].index)
        if with_values and not add_reply_value(fast_path, found[at].value, before):
            return False
    return True


cdef int arget(FastPath fast_path, Request *request) except -1:
    cdef long long index
    if not is_array(request) or not parse_index(request, 2, &index):
        return FALLBACK
    return add_reply_range(fast_path, request.value, index, 1, fast_path.size) and count_hit(fast_path, request)


cdef int armget(FastPath fast_path, Request *request) except -1:
    cdef size_t before = fast_path.size
    cdef long long index = 0
    cdef int at
    if not are_indexes(request, 1):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for at in range(2, request.count):
        parse_index(request, at, &index)
        if not add_reply_range(fast_path, request.value, index, 1, before):
            return FALLBACK
    return count_hit(fast_path, request)


cdef inline int add_reply_if_known(FastPath fast_path, Request *request, long long figure) except -1:
    return figure >= 0 and add_reply_integer(fast_path, figure) and count_hit(fast_path, request)


cdef int arlen(FastPath fast_path, Request *request) except -1:
    return is_array(request) and add_reply_if_known(fast_path, request, length_of(request.value))


cdef int arcount(FastPath fast_path, Request *request) except -1:
    return is_array(request) and add_reply_if_known(fast_path, request, field_int(request.value, COUNT))


cdef int arnext(FastPath fast_path, Request *request) except -1:
    return is_array(request) and add_reply_if_known(fast_path, request, cursor_of(request.value))


cdef int argetrange(FastPath fast_path, Request *request) except -1:
    cdef size_t before = fast_path.size
    cdef long long start = 0, end = 0
    if not parse_ascending_range(request, &start, &end) or end - start >= ELEMENTS_MOST:
        return FALLBACK
    add_reply_number(fast_path, c"*", end - start + 1)
    return add_reply_range(fast_path, request.value, start, end - start + 1, before) and count_hit(fast_path, request)


cdef int arlastitems(FastPath fast_path, Request *request) except -1:
    cdef size_t before = fast_path.size
    cdef long long count, cursor, length, at, index
    cdef bint backwards = request.count == 4 and is_word(&request.word[3], b"REV", 3)
    if not is_array(request) or request.count != 3 + backwards or not parse_index(request, 2, &count):
        return FALLBACK
    cursor = cursor_of(request.value)
    length = length_of(request.value)
    count = min(count, max(length, cursor))
    if not 0 < count <= ELEMENTS_MOST or cursor < 0 or length < 0:
        return FALLBACK
    add_reply_number(fast_path, c"*", count)
    for at in range(count):
        index = cursor - 1 - at if backwards else cursor - count + at
        if not add_reply_range(fast_path, request.value, index + length if index < 0 else index, 1, before):
            return FALLBACK
    return count_hit(fast_path, request)


cdef int arscan(FastPath fast_path, Request *request) except -1:
    cdef Place[ELEMENTS_MOST] found
    cdef long long start = 0, end = 0, limit = LLONG_MAX
    cdef long count = 0
    if not parse_ascending_range(request, &start, &end):
        return FALLBACK
    if request.count != 4:
        if request.count != 6 or not is_word(&request.word[4], b"LIMIT", 5) or not parse_index(request, 5, &limit):
            return FALLBACK
    cdef Place place = place_of(request.value, start)
    while count < limit and step(&place, end):
        if count == ELEMENTS_MOST:
            return FALLBACK
        found[count] = place
        count += 1
    return limit > 0 and add_reply_elements(fast_path, found, count, True) and count_hit(fast_path, request)


cdef int argrep(FastPath fast_path, Request *request) except -1:
    """Handle ARGREP over an ascending range, with one EXACT, MATCH or RE, and optionally WITHVALUES."""
    cdef Place[ELEMENTS_MOST] found
    cdef long long start = 0, end
    cdef long count = 0, visited = 0
    cdef long long work = 0, weight = 1
    cdef Word *sought = &request.word[5]
    cdef bint exact = is_word(&request.word[4], b"EXACT", 5)
    cdef bint with_values = request.count == 7 and is_word(&request.word[6], b"WITHVALUES", 10)
    if not is_array(request) or request.count != 6 + with_values or not sought.size:
        return FALLBACK
    search = None
    if is_word(&request.word[4], b"RE", 2) and sought.size <= MAX_REGEX:
        try:
            automaton = regex(sought.text[: sought.size], nocase=False)
        except ReplyError:
            return FALLBACK
        search, weight = automaton.search, automaton.size
    elif not exact and not is_word(&request.word[4], b"MATCH", 5):
        return FALLBACK
    end = max(length_of(request.value), 0) - 1
    if not (is_sign(&request.word[2], c"-") or parse_index(request, 2, &start)):
        return FALLBACK
    if not (is_sign(&request.word[3], c"+") or parse_index(request, 3, &end)) or start > end:
        return FALLBACK
    cdef Place place = place_of(request.value, start)
    while step(&place, end):
        visited += 1
        work += 0 if exact else weight * (PyBytes_GET_SIZE(place.value) + 1)
        if count == ELEMENTS_MOST or visited > VISITED_MOST or work > WORK_MOST:
            return FALLBACK
        if search is not None:
            fits = search(<bytes>place.value)
        else:
            fits = equals(place.value, sought) if exact else contains(place.value, sought)
        if fits:
            found[count] = place
            count += 1
    return add_reply_elements(fast_path, found, count, with_values) and count_hit(fast_path, request)


cdef inline bint is_sign(Word *given, char sign) noexcept:
    return given.size == 1 and given.text[0] == sign


cdef inline bint equals(PyObject *value, Word *sought) noexcept:
    return PyBytes_GET_SIZE(value) == sought.size and memcmp(PyBytes_AS_STRING(value), sought.text, sought.size) == 0


cdef inline bint contains(PyObject *value, Word *sought) noexcept:
    return memmem(PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value), sought.text, sought.size) != NULL


cdef int arop(FastPath fast_path, Request *request) except -1:
    """Handle AROP USED, and AROP SUM, MIN and MAX of integers."""
    cdef long long start = 0, end = 0, number, result = 0
    cdef long count = 0
    cdef Word text
    cdef Word *operation = &request.word[4]
    cdef bint counts = is_word(operation, b"USED", 4), sums = is_word(operation, b"SUM", 3)
    cdef bint least = is_word(operation, b"MIN", 3), most = is_word(operation, b"MAX", 3)
    if request.count != 5 or not (counts or sums or least or most) or not parse_ascending_range(request, &start, &end):
        return FALLBACK
    cdef Place place = place_of(request.value, start)
    while step(&place, end):
        count += 1
        if count > VISITED_MOST:
            return FALLBACK
        if counts:
            continue
        text = word(PyBytes_AS_STRING(place.value), PyBytes_GET_SIZE(place.value))
        if text.size > 17 or not parse_integer(&text, &number):
            return FALLBACK
        result = result + number if sums or count == 1 else min(result, number) if least else max(result, number)
        if not -EXACT_SUM_MOST < result < EXACT_SUM_MOST:
            return FALLBACK
    if counts:
        return add_reply_if_known(fast_path, request, count)
    cdef bytes shown = b"%d" % result
    return (add_reply_bulk(fast_path, shown, len(shown)) if count else add_reply_nil(fast_path)) and count_hit(
        fast_path, request
    )


# ---- writing

cdef int set_element(PyObject *array_value, unsigned long long index, Word *given) except -1:
    """Set an element, and return whether it is new. Call ``ArrayValue.set`` if its chunk is full or gets a new first
    index."""
    cdef Place place = place_of(array_value, index)
    cdef PyObject *indexes = PyList_GET_ITEM(borrow_list(array_value, INDEXES), place.chunk)
    cdef list values = <list>PyList_GET_ITEM(borrow_list(array_value, CHUNKS), place.chunk)
    cdef bytes value = given.text[: given.size]
    if place.at < Py_SIZE(indexes) and numbers_of(indexes)[place.at] == index:
        field_add(array_value, SIZE, given.size - len(<bytes>values[place.at]))
        values[place.at] = value
        return 0
    if not place.at or Py_SIZE(indexes) == CHUNK_MOST:
        return (<object>array_value).set(index, value)
    (<object>indexes).insert(place.at, index)
    values.insert(place.at, value)
    field_add(array_value, SIZE, given.size)
    field_add(array_value, COUNT, 1)
    return 1


cdef int arset(FastPath fast_path, Request *request) except -1:
    cdef long long index
    cdef int at, added = 0
    if not is_array(request) or not parse_index(request, 2, &index):
        return FALLBACK
    for at in range(3, request.count):
        added += set_element(request.value, <unsigned long long>index + at - 3, &request.word[at])
    fast_path.record_write(request, request.count - 3)
    return add_reply_integer(fast_path, added)


cdef int armset(FastPath fast_path, Request *request) except -1:
    cdef long long index = 0
    cdef int at, added = 0
    if not are_indexes(request, 2):
        return FALLBACK
    for at in range(2, request.count, 2):
        parse_index(request, at, &index)
        added += set_element(request.value, index, &request.word[at + 1])
    fast_path.record_write(request, request.count // 2 - 1)
    return add_reply_integer(fast_path, added)


cdef int write_at_cursor(FastPath fast_path, Request *request, int first, long long size) except -1:
    cdef long long cursor = cursor_of(request.value)
    cdef int at
    if cursor < 0:
        return FALLBACK
    for at in range(first, request.count):
        cursor = cursor % size + 1
        set_element(request.value, cursor - 1, &request.word[at])
    field_set_int(request.value, CURSOR, cursor)
    fast_path.record_write(request, request.count - first)
    return add_reply_integer(fast_path, cursor - 1)


cdef int arinsert(FastPath fast_path, Request *request) except -1:
    return is_array(request) and write_at_cursor(fast_path, request, 2, LLONG_MAX)


cdef int arring(FastPath fast_path, Request *request) except -1:
    """Handle ARRING, unless it resizes the ring."""
    cdef long long size, length
    if not is_array(request) or not parse_index(request, 2, &size):
        return FALLBACK
    length = length_of(request.value)
    if not 0 < length <= size or 0 < cursor_of(request.value) < length < size:
        return FALLBACK
    return write_at_cursor(fast_path, request, 3, size)


cdef int arseek(FastPath fast_path, Request *request) except -1:
    cdef long long index
    if not is_array(request) or not parse_index(request, 2, &index):
        return FALLBACK
    field_set_int(request.value, CURSOR, index)
    fast_path.record_write(request, 1)
    return add_reply_integer(fast_path, 1)


cdef long long delete_range(PyObject *array_value, long long start, long long end) except -1:
    """Delete a range of elements, and return their number. Call ``ArrayValue.delete`` if the range reaches a chunk's
    end."""
    cdef Place place = place_of(array_value, start)
    if not step(&place, end):
        return 0
    cdef PyObject *indexes = PyList_GET_ITEM(borrow_list(array_value, INDEXES), place.chunk)
    cdef list values = <list>PyList_GET_ITEM(borrow_list(array_value, CHUNKS), place.chunk)
    cdef Py_ssize_t at, size = 0, first = place.at - 1, after = count_below(indexes, end + 1)
    if after == len(values):
        return (<object>array_value).delete(start, end)
    for at in range(first, after):
        size += len(<bytes>values[at])
    del (<object>indexes)[first:after], values[first:after]
    numbers_of(borrow_array(array_value, FIRSTS))[place.chunk] = numbers_of(indexes)[0]
    field_add(array_value, SIZE, -size)
    field_add(array_value, COUNT, first - after)
    return after - first


cdef int ardel(FastPath fast_path, Request *request) except -1:
    """Handle ARDEL, unless the array could become empty."""
    cdef PyObject *array_value = request.value
    cdef long long index = 0
    cdef int at, deleted = 0
    if not are_indexes(request, 1) or field_int(array_value, COUNT) <= request.count - 2:
        return FALLBACK
    for at in range(2, request.count):
        parse_index(request, at, &index)
        deleted += delete_range(array_value, index, index)
    if deleted:
        fast_path.record_write(request, deleted)
    else:
        record_access(fast_path, request)
    return add_reply_integer(fast_path, deleted)


cdef int ardelrange(FastPath fast_path, Request *request) except -1:
    """Handle ARDELRANGE with one range, unless the array could become empty."""
    cdef long long start = 0, end = 0, deleted = 0
    if request.count != 4 or not parse_ascending_range(request, &start, &end):
        return FALLBACK
    if end - start >= field_int(request.value, COUNT) - 1:
        return FALLBACK
    deleted = delete_range(request.value, start, end)
    if deleted:
        fast_path.record_write(request, deleted)
    else:
        record_access(fast_path, request)
    return add_reply_integer(fast_path, deleted)


cdef int arinfo(FastPath fast_path, Request *request) except -1:
    """Handle ARINFO without FULL, for an array whose directory has one level."""
    cdef long long size = fast_path.engine.config.array_slice_size, length, cursor, slices = 0, directory = 1
    cdef bytes name
    if not is_array(request) or request.count != 2:
        return FALLBACK
    length = length_of(request.value)
    cursor = cursor_of(request.value)
    if cursor < 0 or not 0 < length <= size * <long long>SLICES_PER_BLOCK:
        return FALLBACK
    cdef Place place = place_of(request.value, 0)
    while step(&place, length):
        slices += 1
        place = place_of(request.value, (place.index // size + 1) * size)
    while directory * size < length:
        directory *= 2
    figures = (field_int(request.value, COUNT), length, cursor, slices, directory, 0, size)
    add_reply_number(fast_path, c"%" if fast_path.resp3 else c"*", len(INFO_FIELDS) * (1 if fast_path.resp3 else 2))
    for name, figure in zip(INFO_FIELDS, figures):
        add_reply_bulk(fast_path, name, len(name))
        add_reply_integer(fast_path, figure)
    return count_hit(fast_path, request)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("arget", arget)
    fast_path.add_handler("armget", armget)
    fast_path.add_handler("arlen", arlen)
    fast_path.add_handler("arcount", arcount)
    fast_path.add_handler("arnext", arnext)
    fast_path.add_handler("argetrange", argetrange)
    fast_path.add_handler("arlastitems", arlastitems)
    fast_path.add_handler("arscan", arscan)
    fast_path.add_handler("argrep", argrep)
    fast_path.add_handler("arop", arop)
    fast_path.add_handler("arset", arset)
    fast_path.add_handler("armset", armset)
    fast_path.add_handler("arinsert", arinsert)
    fast_path.add_handler("arring", arring)
    fast_path.add_handler("arseek", arseek)
    fast_path.add_handler("ardel", ardel)
    fast_path.add_handler("ardelrange", ardelrange)
    fast_path.add_handler("arinfo", arinfo)
