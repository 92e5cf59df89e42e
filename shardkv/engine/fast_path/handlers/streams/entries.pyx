"""Stream IDs, and entries read in place from packed nodes (``values.streams.nodes``)."""

from cpython.object cimport PyObject
from libc.string cimport memcpy, memmove

from .....values.fields cimport (
    borrow_int, borrow_list, borrow_optional_int, borrow_tuple, dict_field, field_add, field_get, field_int,
    field_optional_int, field_set_int, field_set_optional_int, int_field, list_field, object_field, optional_int_field,
    tuple_field,
)
from .....values.movable_bytes cimport MovableBytes
from .....values.streams.nodes import Node
from .....values.streams import StreamValue
from ...borrowed cimport PyBytes_AS_STRING, PyBytes_GET_SIZE, PyList_GET_ITEM, PyList_GET_SIZE, Py_None
from ...core cimport FastPath
from ...output cimport DONE, add_reply, add_reply_bulk, add_reply_number, reserve_output
from ...requests cimport Word, parse_integer, word, write_digits


STREAM = <PyObject *>StreamValue
NODES = list_field(StreamValue, b"nodes", b"list[Node]")
GROUPS = dict_field(StreamValue, b"groups", b"dict[bytes, Group]")
PRODUCERS = object_field(StreamValue, b"producers", b"Producers | None")
HELD = int_field(StreamValue, b"_held", b"int")
TOP = optional_int_field(StreamValue, b"_top", b"int | None")
LENGTH = int_field(StreamValue, b"length", b"int")
LAST_ID = int_field(StreamValue, b"last_id", b"int")
FIRST_ID = int_field(StreamValue, b"first_id", b"int")
MAX_DELETED = int_field(StreamValue, b"max_deleted_id", b"int")
ADDED = int_field(StreamValue, b"entries_added", b"int")
RADIX = optional_int_field(StreamValue, b"_radix", b"int | None")

NODE.first = int_field(Node, b"first", b"int")
NODE.last = int_field(Node, b"last", b"int")
NODE.fields = tuple_field(Node, b"fields", b"tuple[bytes, ...]")
NODE.count = int_field(Node, b"count", b"int")
NODE.deleted = int_field(Node, b"deleted", b"int")
NODE.data = object_field(Node, b"data", b"bytes | Buffer")
NODE.size = int_field(Node, b"size", b"int")


# ---- ids


cdef object format_id(Id id):
    cdef char[48] text
    return text[: write_id(text, id) - text]


cdef bint parse_id(Word *text, Id *id, unsigned long long sequence) noexcept:
    """Parse a canonical ID. If it has only milliseconds, ``sequence`` completes it. Return False if Python must parse
    it."""
    cdef Word part
    cdef long long number
    cdef Py_ssize_t i = 0
    while i < text.size and text.text[i] != c"-":
        i += 1
    part = word(text.text, i)
    if not i or not parse_integer(&part, &number):
        return False
    id.ms = number
    id.seq = sequence
    if i == text.size:
        return True
    part = word(text.text + i + 1, text.size - i - 1)
    if not parse_integer(&part, &number) or number < 0:
        return False
    id.seq = number
    return True


cdef bint parse_range_bound(Word *text, Id *id, bint last) noexcept:
    """Read one end of an interval: an id, ``-`` or ``+``."""
    if text.size == 1 and (text.text[0] == c"-" or text.text[0] == c"+"):
        id.ms = id.seq = 0 if text.text[0] == c"-" else <unsigned long long>-1
        return True
    return parse_id(text, id, <unsigned long long>-1 if last else 0)


# ---- entries as they are packed: [milliseconds, sequence, [field, ...] unless they are the node's, value, ...]


cdef struct Entry:
    Id id
    const unsigned char *own  #: The entry's own field names, or NULL if it has those of its node.
    const unsigned char *values
    long count  #: The number of fields.


cdef inline const unsigned char *read_number(const unsigned char *at, unsigned long long *number) noexcept nogil:
    cdef int size, i
    cdef unsigned long long value = 0
    if at[0] < 0x80:
        number[0] = at[0]
        return at + 1
    size = 1 << (at[0] - 0xCC)
    for i in range(1, size + 1):
        value = value << 8 | at[i]
    number[0] = value
    return at + 1 + size


cdef inline const unsigned char *read_text(const unsigned char *at, Word *text) noexcept nogil:
    if at[0] == 0xC4:
        text.size = at[1]
        at += 2
    elif at[0] == 0xC5:
        text.size = at[1] << 8 | at[2]
        at += 3
    else:
        text.size = <Py_ssize_t>at[1] << 24 | at[2] << 16 | at[3] << 8 | at[4]
        at += 5
    text.text = <const char *>at
    return at + text.size


cdef inline const unsigned char *read_array(const unsigned char *at, long *count) noexcept nogil:
    """The position of the first element; NULL if no array begins here."""
    if (at[0] & 0xF0) == 0x90:
        count[0] = at[0] & 15
        return at + 1
    if at[0] == 0xDC:
        count[0] = at[1] << 8 | at[2]
        return at + 3
    if at[0] == 0xDD:
        count[0] = <long>at[1] << 24 | at[2] << 16 | at[3] << 8 | at[4]
        return at + 5
    return NULL


cdef const unsigned char *read_entry(const unsigned char *at, Id first, Entry *entry) noexcept nogil:
    """Read an entry of a node whose first ID is ``first``, and return the position after it."""
    cdef Word text
    cdef long i, own
    cdef const unsigned char *fields
    at = read_array(at, &entry.count)
    at = read_number(at, &entry.id.ms)
    at = read_number(at, &entry.id.seq)
    entry.id.ms += first.ms
    entry.count -= 2
    entry.own = NULL
    if entry.count:
        fields = read_array(at, &own)
        if fields != NULL:
            entry.own = fields
            entry.count -= 1
            at = fields
            for i in range(own):
                at = read_text(at, &text)
    entry.values = at
    for i in range(entry.count):
        at = read_text(at, &text)
    return at


cdef int add_reply_entry(FastPath fast_path, PyObject *fields, Entry *entry, bint as_claim) except -1:
    """Append an entry as ``[id, [field, value, ...]]``; ``fields`` are the node's. ``as_claim`` adds an idle time and a
    delivery count of 0, as XREADGROUP with CLAIM does for a new entry."""
    cdef const unsigned char *own = entry.own
    cdef const unsigned char *at = entry.values
    cdef Word text
    cdef PyObject *field
    cdef long i
    add_reply(fast_path, b"*4\r\n" if as_claim else b"*2\r\n", 4)
    add_reply_id(fast_path, entry.id)
    add_reply_number(fast_path, c"*", 2 * entry.count)
    for i in range(entry.count):
        if own != NULL:
            own = read_text(own, &text)
            add_reply_bulk(fast_path, text.text, text.size)
        else:
            field = PyTuple_GET_ITEM(fields, i)
            add_reply_bulk(fast_path, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field))
        at = read_text(at, &text)
        add_reply_bulk(fast_path, text.text, text.size)
    return add_reply(fast_path, b":0\r\n:0\r\n", 8) if as_claim else DONE


cdef inline const unsigned char *packed_entries(PyObject *node) noexcept:
    """Return the packed entries of a node, or NULL while the node is a listpack."""
    cdef PyObject *data = field_get(node, NODE.data)
    return <const unsigned char *>(<MovableBytes>data).block if type(<object>data) is MovableBytes else NULL


cdef Py_ssize_t find_entry(PyObject *node, long index, Id *id) except -2:
    """Return the offset of a node's entry at this index, and store its ID in ``id``. Return -1 while the node is a
    listpack."""
    cdef const unsigned char *at = packed_entries(node)
    cdef Entry entry
    cdef Id first
    if at == NULL:
        return -1
    read_id(borrow_int(node, NODE.first), &first)
    for _ in range(index):
        at = read_entry(at, first, &entry)
    read_entry(at, first, &entry)
    id[0] = entry.id
    return at - packed_entries(node)


cdef Py_ssize_t node_of(PyObject *nodes, Id id) except -1:
    """The index of the last node that starts at or before an ID; 0 if there is none."""
    cdef Py_ssize_t low = 0, high = PyList_GET_SIZE(nodes), middle
    cdef Id first
    middle = high - 1  # The newest entries are asked for most.
    while high - low > 1:
        read_id(borrow_int(PyList_GET_ITEM(nodes, middle), NODE.first), &first)
        if is_before(id, first):
            high = middle
        else:
            low = middle
        middle = (low + high) >> 1
    return low


cdef int read_top(PyObject *stream, Id *id) except -1:
    """Read ``StreamValue.top_id`` into ``id``."""
    top = field_optional_int(stream, TOP) if borrow_optional_int(stream, TOP) != Py_None else (<object>stream).top_id
    return read_id(<PyObject *>top, id)


cdef int look_up(PyObject *stream, Id id, Found *found) except -1:
    """Find the entry with this ID. Return PRESENT with its position in ``found``, or else ABSENT or UNREADABLE."""
    cdef PyObject *nodes = borrow_list(stream, NODES)
    cdef Entry entry
    cdef Id first
    if not PyList_GET_SIZE(nodes):
        return ABSENT
    found.node = node_of(nodes, id)
    cdef PyObject *node = PyList_GET_ITEM(nodes, found.node)
    cdef const unsigned char *start = packed_entries(node)
    if start == NULL:
        return UNREADABLE
    read_id(borrow_int(node, NODE.first), &first)
    found.end = 0
    for _ in range(field_int(node, NODE.count)):
        found.begin, found.end = found.end, read_entry(start + found.end, first, &entry) - start
        if not is_before(entry.id, id):
            return ABSENT if is_before(id, entry.id) else PRESENT
    return ABSENT


cdef int cut_entries(PyObject *stream, PyObject *node, Py_ssize_t begin, Py_ssize_t end, long count) except -1:
    """Delete consecutive entries of a node, which are in these bytes."""
    cdef long left = field_int(node, NODE.count) - count, deleted = field_int(node, NODE.deleted)
    (<MovableBytes?><object>field_get(node, NODE.data)).cut(begin, end)
    field_set_int(node, NODE.count, left)
    field_set_int(node, NODE.deleted, deleted + count)
    field_add(
        node,
        NODE.size,
        integer_size(left) + integer_size(deleted + count) - integer_size(left + count) - integer_size(deleted),
    )
    field_add(stream, HELD, begin - end)
    return field_add(stream, LENGTH, -count)


cdef int delete_found(PyObject *stream, Id id, Found *found) except -1:
    """Delete the entry that ``look_up`` has found, as ``StreamValue.delete`` does. Return 1."""
    cdef PyObject *nodes = borrow_list(stream, NODES)
    cdef PyObject *node = PyList_GET_ITEM(nodes, found.node)
    cdef Id other
    cut_entries(stream, node, found.begin, found.end, 1)
    if not field_int(node, NODE.count):
        if PyList_GET_SIZE(nodes) > 1:
            (<object>stream).replace_nodes(found.node, found.node + 1)
        else:  # A queue that is kept empty comes here for every entry.
            del (<list>nodes)[0]
            field_set_int(stream, HELD, 0)
            field_set_optional_int(stream, RADIX, None)
    read_id(borrow_int(stream, MAX_DELETED), &other)
    if is_before(other, id):
        field_set_int(stream, MAX_DELETED, make_id(id))
    if not field_int(stream, LENGTH):
        field_set_optional_int(stream, TOP, 0)
        field_set_int(stream, FIRST_ID, 0)
        return 1
    if borrow_optional_int(stream, TOP) != Py_None:
        read_id(borrow_optional_int(stream, TOP), &other)
        if not is_before(id, other):
            field_set_optional_int(stream, TOP, None)
    read_id(borrow_int(stream, FIRST_ID), &other)
    if not is_before(other, id):
        node = PyList_GET_ITEM(nodes, 0)
        if field_int(node, NODE.count) and find_entry(node, 0, &other) >= 0:
            field_set_int(stream, FIRST_ID, make_id(other))
        else:
            (<object>stream)._settle()
    return 1


cdef long add_reply_forwards(
    FastPath fast_path, PyObject *stream, Id start, Id end, long most, Id *found, bint as_claim=False
) except -2:
    """Write up to ``most`` entries from ``start`` to ``end``, without a header.

    Returns their number, or -1 (with partial output) if Python must handle it. ``found`` receives their IDs unless it
    is NULL, and must have room for ``most``.
    """
    cdef PyObject *nodes = borrow_list(stream, NODES)
    cdef PyObject *node
    cdef Py_ssize_t place
    cdef long i, count = 0
    cdef Entry entry
    cdef Id first
    cdef const unsigned char *at
    if not PyList_GET_SIZE(nodes) or not most:
        return 0
    for place in range(node_of(nodes, start), PyList_GET_SIZE(nodes)):
        node = PyList_GET_ITEM(nodes, place)
        read_id(borrow_int(node, NODE.first), &first)
        if is_before(end, first):
            break
        at = packed_entries(node)
        if at == NULL:
            return -1
        for i in range(field_int(node, NODE.count)):
            at = read_entry(at, first, &entry)
            if is_before(entry.id, start):
                continue
            if is_before(end, entry.id):
                return count
            add_reply_entry(fast_path, borrow_tuple(node, NODE.fields), &entry, as_claim)
            if found != NULL:
                found[count] = entry.id
            count += 1
            if count == most:
                return count
    return count


cdef long add_reply_backwards(FastPath fast_path, PyObject *stream, Id start, Id end, long most) except -2:
    """Write up to ``most`` entries from ``end`` down to ``start``, without a header. Return their number, or -1 (with
    partial output) if Python must handle the request."""
    cdef PyObject *nodes = borrow_list(stream, NODES)
    cdef PyObject *node
    cdef Py_ssize_t place
    cdef long i, size, count = 0
    cdef Entry entry
    cdef Id first
    cdef const unsigned char *at
    cdef const unsigned char *places[STACK_ENTRIES]
    if not PyList_GET_SIZE(nodes) or not most:
        return 0
    place = node_of(nodes, end)
    while place >= 0:
        node = PyList_GET_ITEM(nodes, place)
        read_id(borrow_int(node, NODE.last), &first)
        if is_before(first, start):
            break
        read_id(borrow_int(node, NODE.first), &first)
        at = packed_entries(node)
        size = field_int(node, NODE.count)
        if at == NULL or size > STACK_ENTRIES:
            return -1
        for i in range(size):
            places[i] = at
            at = read_entry(at, first, &entry)
        for i in range(size - 1, -1, -1):
            read_entry(places[i], first, &entry)
            if is_before(end, entry.id):
                continue
            if is_before(entry.id, start):
                return count
            add_reply_entry(fast_path, borrow_tuple(node, NODE.fields), &entry, False)
            count += 1
            if count == most:
                return count
        place -= 1
    return count


cdef int insert_header(FastPath fast_path, size_t before, char sign, long count) except -1:
    """Put a header in front of what was written since ``before``."""
    cdef char[32] text
    cdef size_t size, written = fast_path.size - before
    text[0] = sign
    size = write_digits(text + 1, count) - text
    text[size] = c"\r"
    text[size + 1] = c"\n"
    size += 2
    reserve_output(fast_path, size)
    memmove(fast_path.out + before + size, fast_path.out + before, written)
    memcpy(fast_path.out + before, text, size)
    fast_path.size += size
    return DONE
