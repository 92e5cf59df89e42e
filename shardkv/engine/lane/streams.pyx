# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""Paths of the lane for streams: adding and reading entries, and a group's deliveries and acknowledgements.

Entries are read where they lie packed (``values.stream_nodes``). What is rare, as a new node or a trim that takes
something away, is done by the value's own methods.
"""

from cpython.object cimport PyObject, PyTypeObject
from libc.stdint cimport uint64_t
from libc.string cimport memcmp, memcpy

from sortedcontainers import SortedList
from xxhash import xxh3_128_digest

from ...commands.streams.claims import claim_words, position_words
from ...commands.streams.trimming import limit_of
from ...values.stream_groups import MAX_DELIVERIES, NO_CONSUMER, UNKNOWN, Consumer, Delivery, Group
from ...values.stream_nodes import ENTRY_BYTES_MAX, Node
from ...values.stream_producers import content_id
from ...values.streams import StreamValue
from .borrowed cimport (
    Py_None, Py_SIZE, Py_XDECREF, PyByteArray_AS_STRING, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE,
    PyDict_DelItem, PyDict_GET_SIZE, PyDict_GetItemWithError, PyDict_SetItem, PyList_GET_ITEM, PyList_GET_SIZE,
    slot_add, slot_get, slot_int, slot_offset, slot_set, type_of,
)
from .core cimport Lane
from .keyspace cimport miss, used
from .packing cimport bear
from .output cimport DONE, LEFT, digits, room, say, say_bulk, say_integer, say_nil, say_number
from .requests cimport Request, Word, integer, is_word, word

cdef extern from *:
    """
    /* Ids of streams: 128 bits, as an int of Python's and as two numbers. */
    typedef struct { unsigned long long ms, seq; } Id;

    static inline int read_id(PyObject *number, Id *id) {
        unsigned char bytes[16];
    #if PY_VERSION_HEX >= 0x030D0000
        if (PyLong_AsNativeBytes(number, bytes, 16, Py_ASNATIVEBYTES_BIG_ENDIAN | Py_ASNATIVEBYTES_UNSIGNED_BUFFER) < 0)
            return -1;
    #else
        if (_PyLong_AsByteArray((PyLongObject *)number, bytes, 16, 0, 0) < 0) return -1;
    #endif
        id->ms = id->seq = 0;
        for (int i = 0; i < 8; i++) id->ms = id->ms << 8 | bytes[i];
        for (int i = 8; i < 16; i++) id->seq = id->seq << 8 | bytes[i];
        return 0;
    }

    static inline PyObject *make_id(Id id) {
        unsigned char bytes[16];
        for (int i = 7; i >= 0; i--, id.ms >>= 8) bytes[i] = (unsigned char)id.ms;
        for (int i = 15; i >= 8; i--, id.seq >>= 8) bytes[i] = (unsigned char)id.seq;
        return _PyLong_FromByteArray(bytes, 16, 0, 0);
    }
    """
    ctypedef struct Id:
        unsigned long long ms
        unsigned long long seq
    int read_id(PyObject *number, Id *id) except -1
    object make_id(Id id)

cdef extern from "Python.h":
    bint PyByteArray_CheckExact(PyObject *) noexcept
    int PyByteArray_Resize(PyObject *, Py_ssize_t) except -1
    object PyType_GenericAlloc(PyTypeObject *, Py_ssize_t)
    PyObject *PyTuple_GET_ITEM(PyObject *, Py_ssize_t) noexcept

cdef enum:
    MANY = 4096  #: entries of a reply; more are written by Python, which looks at the clock
    TOLD = 64  #: words of an XADD that is propagated in other words than it came
    PACKED_MOST = 1 << 15  #: bytes of an entry that is packed here

cdef PyObject *STREAM = <PyObject *>StreamValue
cdef Py_ssize_t NODES = slot_offset(StreamValue, b"nodes")
cdef Py_ssize_t GROUPS = slot_offset(StreamValue, b"groups")
cdef Py_ssize_t PRODUCERS = slot_offset(StreamValue, b"producers")
cdef Py_ssize_t HELD = slot_offset(StreamValue, b"_held")
cdef Py_ssize_t TOP = slot_offset(StreamValue, b"_top")
cdef Py_ssize_t LENGTH = slot_offset(StreamValue, b"length")
cdef Py_ssize_t LAST_ID = slot_offset(StreamValue, b"last_id")
cdef Py_ssize_t FIRST_ID = slot_offset(StreamValue, b"first_id")
cdef Py_ssize_t MAX_DELETED = slot_offset(StreamValue, b"max_deleted_id")
cdef Py_ssize_t ADDED = slot_offset(StreamValue, b"entries_added")

cdef struct NodeSlots:
    Py_ssize_t first, last, fields, count, deleted, data, size
cdef NodeSlots NODE
NODE.first = slot_offset(Node, b"first")
NODE.last = slot_offset(Node, b"last")
NODE.fields = slot_offset(Node, b"fields")
NODE.count = slot_offset(Node, b"count")
NODE.deleted = slot_offset(Node, b"deleted")
NODE.data = slot_offset(Node, b"data")
NODE.size = slot_offset(Node, b"size")

cdef struct GroupSlots:
    Py_ssize_t consumers, entries_read, ids, last_id, pending, released
cdef GroupSlots GROUP
GROUP.consumers = slot_offset(Group, b"consumers")
GROUP.entries_read = slot_offset(Group, b"entries_read")
GROUP.ids = slot_offset(Group, b"ids")
GROUP.last_id = slot_offset(Group, b"last_id")
GROUP.pending = slot_offset(Group, b"pending")
GROUP.released = slot_offset(Group, b"released")

cdef struct ConsumerSlots:
    Py_ssize_t active, ids, name, seen
cdef ConsumerSlots CONSUMER
CONSUMER.active = slot_offset(Consumer, b"active")
CONSUMER.ids = slot_offset(Consumer, b"ids")
CONSUMER.name = slot_offset(Consumer, b"name")
CONSUMER.seen = slot_offset(Consumer, b"seen")

cdef PyTypeObject *DELIVERY = <PyTypeObject *><PyObject *>Delivery
cdef Py_ssize_t OWNER = slot_offset(Delivery, b"owner")
cdef Py_ssize_t TIME = slot_offset(Delivery, b"time")
cdef Py_ssize_t COUNT = slot_offset(Delivery, b"count")

cdef long NOT_KNOWN = UNKNOWN
cdef long long LARGEST_ENTRY = ENTRY_BYTES_MAX
cdef object ONE = 1
cdef object NOBODY = NO_CONSUMER
#: Ids that a part of a SortedList has at most, and those below which it is merged with another.
cdef Py_ssize_t PART_MOST = 2 * SortedList.DEFAULT_LOAD_FACTOR
cdef Py_ssize_t PART_FEWEST = SortedList.DEFAULT_LOAD_FACTOR // 2


# ---- ids

cdef inline bint below(Id one, Id other) noexcept:
    return one.ms < other.ms or (one.ms == other.ms and one.seq < other.seq)


cdef inline Id next_id(Id id) noexcept:
    id.seq += 1
    if not id.seq:
        id.ms += 1
    return id


cdef inline bint is_later(Id id, Id than) noexcept:
    return id.ms > than.ms or (id.ms == than.ms and id.seq > than.seq)


cdef inline char *write_id(char *at, Id id) noexcept:
    at = digits(at, id.ms)
    at[0] = c"-"
    return digits(at + 1, id.seq)


cdef inline int say_id(Lane lane, Id id) except -1:
    cdef char[48] text
    return say_bulk(lane, text, write_id(text, id) - text)


cdef object shown_id(Id id):
    cdef char[48] text
    return text[: write_id(text, id) - text]


cdef bint parse_id(Word *text, Id *id, unsigned long long sequence) noexcept:
    """Reads an id in its canonical form; ``sequence`` completes one of milliseconds only. Others are for Python."""
    cdef Word part
    cdef long long number
    cdef Py_ssize_t i = 0
    while i < text.size and text.text[i] != c"-":
        i += 1
    part = word(text.text, i)
    if not i or not integer(&part, &number):
        return False
    id.ms = number
    id.seq = sequence
    if i == text.size:
        return True
    part = word(text.text + i + 1, text.size - i - 1)
    if not integer(&part, &number) or number < 0:
        return False
    id.seq = number
    return True


cdef bint parse_end(Word *text, Id *id, bint last) noexcept:
    """Reads one end of an interval: an id, ``-`` or ``+``."""
    if text.size == 1 and (text.text[0] == c"-" or text.text[0] == c"+"):
        id.ms = id.seq = 0 if text.text[0] == c"-" else <unsigned long long>-1
        return True
    return parse_id(text, id, <unsigned long long>-1 if last else 0)


# ---- entries as they are packed: [milliseconds, sequence, [field, ...] unless they are the node's, value, ...]

cdef struct Entry:
    Id id
    const unsigned char *own  #: its own fields, NULL: the node's
    const unsigned char *values
    long count  #: of fields, and of values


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
    """The place of the first element; NULL if no array begins here."""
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
    """Reads an entry of a node that begins with ``first``; the place behind it."""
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


cdef int say_entry(Lane lane, PyObject *fields, Entry *entry) except -1:
    """``[id, [field, value, ...]]``; ``fields`` are the node's."""
    cdef const unsigned char *own = entry.own
    cdef const unsigned char *at = entry.values
    cdef Word text
    cdef PyObject *field
    cdef long i
    say(lane, b"*2\r\n", 4)
    say_id(lane, entry.id)
    say_number(lane, c"*", 2 * entry.count)
    for i in range(entry.count):
        if own != NULL:
            own = read_text(own, &text)
            say_bulk(lane, text.text, text.size)
        else:
            field = PyTuple_GET_ITEM(fields, i)
            say_bulk(lane, PyBytes_AS_STRING(field), PyBytes_GET_SIZE(field))
        at = read_text(at, &text)
        say_bulk(lane, text.text, text.size)
    return DONE


cdef inline const unsigned char *packed(PyObject *node) noexcept:
    """The entries of a node, NULL while it is kept in Redis's form."""
    cdef PyObject *data = slot_get(node, NODE.data)
    if PyBytes_CheckExact(data):
        return <const unsigned char *>PyBytes_AS_STRING(data)
    if PyByteArray_CheckExact(data):
        return <const unsigned char *>PyByteArray_AS_STRING(data)
    return NULL


cdef Py_ssize_t node_of(PyObject *nodes, Id id) except -1:
    """The place of the last node that does not begin behind an id, 0 if all do."""
    cdef Py_ssize_t low = 0, high = PyList_GET_SIZE(nodes), middle
    cdef Id first
    middle = high - 1  # the newest entries are asked for most
    while high - low > 1:
        read_id(slot_get(PyList_GET_ITEM(nodes, middle), NODE.first), &first)
        if below(id, first):
            high = middle
        else:
            low = middle
        middle = (low + high) >> 1
    return low


cdef long say_forwards(Lane lane, PyObject *held, Id start, Id end, long most, Id *found) except -2:
    """Write the entries from ``start`` to ``end``, at most ``most``, without a header; how many there are, or -1, with
    something written, if Python has to. ``found`` gets their ids unless it is NULL."""
    cdef PyObject *nodes = slot_get(held, NODES)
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
        read_id(slot_get(node, NODE.first), &first)
        if below(end, first):
            break
        at = packed(node)
        if at == NULL:
            return -1
        for i in range(slot_int(node, NODE.count)):
            at = read_entry(at, first, &entry)
            if below(entry.id, start):
                continue
            if below(end, entry.id):
                return count
            if count == MANY:
                return -1
            say_entry(lane, slot_get(node, NODE.fields), &entry)
            if found != NULL:
                found[count] = entry.id
            count += 1
            if count == most:
                return count
    return count


cdef long say_backwards(Lane lane, PyObject *held, Id start, Id end, long most) except -2:
    """The same, the last ones first."""
    cdef PyObject *nodes = slot_get(held, NODES)
    cdef PyObject *node
    cdef Py_ssize_t place
    cdef long i, size, count = 0
    cdef Entry entry
    cdef Id first
    cdef const unsigned char *at
    cdef const unsigned char *places[MANY]
    if not PyList_GET_SIZE(nodes) or not most:
        return 0
    place = node_of(nodes, end)
    while place >= 0:
        node = PyList_GET_ITEM(nodes, place)
        read_id(slot_get(node, NODE.last), &first)
        if below(first, start):
            break
        read_id(slot_get(node, NODE.first), &first)
        at = packed(node)
        size = slot_int(node, NODE.count)
        if at == NULL or size > MANY:
            return -1
        for i in range(size):
            places[i] = at
            at = read_entry(at, first, &entry)
        for i in range(size - 1, -1, -1):
            read_entry(places[i], first, &entry)
            if below(end, entry.id):
                continue
            if below(entry.id, start):
                return count
            if count == MANY:
                return -1
            say_entry(lane, slot_get(node, NODE.fields), &entry)
            count += 1
            if count == most:
                return count
        place -= 1
    return count


cdef int lead(Lane lane, size_t before, char sign, long count) except -1:
    """Put a header in front of what was written since ``before``."""
    cdef char[32] text
    cdef size_t size, written = lane.size - before
    text[0] = sign
    size = digits(text + 1, count) - text
    text[size] = c"\r"
    text[size + 1] = c"\n"
    size += 2
    room(lane, size)
    move(lane.out + before + size, lane.out + before, written)
    memcpy(lane.out + before, text, size)
    lane.size += size
    return DONE


cdef extern from "string.h":
    void *move "memmove"(void *, const void *, size_t) noexcept nogil


# ---- adding

cdef inline long integer_size(long long number) noexcept nogil:
    """The bytes of an integer in a listpack."""
    if 0 <= number <= 127:
        return 2
    if -4096 <= number <= 4095:
        return 3
    if -32768 <= number <= 32767:
        return 4
    if -8388608 <= number <= 8388607:
        return 5
    return 6 if -2147483648LL <= number <= 2147483647LL else 10


cdef long text_size(const char *text, Py_ssize_t size) noexcept:
    """The bytes of a string in a listpack, where one that spells an integer is held as such."""
    cdef Word whole
    cdef long long number
    cdef bint minus
    cdef Py_ssize_t i
    if 0 < size <= 20 and text[size - 1] < 58:
        whole = word(text, size)
        if integer(&whole, &number):
            return integer_size(number)
        minus = text[0] == c"-"
        if size - minus == 19 and c"1" <= text[minus] <= c"9":
            i = minus
            while i < size and c"0" <= text[i] <= c"9":
                i += 1
            if i == size and memcmp(text + minus, b"9223372036854775808" if minus else b"9223372036854775807", 19) <= 0:
                return 10
    size += 1 if size < 64 else 2 if size < 4096 else 5
    if size <= 127:
        return size + 1
    return size + (2 if size < 16383 else 3 if size < 2097151 else 4 if size < 268435455 else 5)


cdef inline char *write_number(char *at, unsigned long long number) noexcept nogil:
    cdef int size, i
    if number < 0x80:
        at[0] = <char>number
        return at + 1
    size = 0 if number < 1 << 8 else 1 if number < 1 << 16 else 2 if number < 1ULL << 32 else 3
    at[0] = <char>(0xCC + size)
    size = 1 << size
    for i in range(size, 0, -1):
        at[i] = <char>number
        number >>= 8
    return at + 1 + size


cdef inline char *write_array(char *at, long count) noexcept nogil:
    if count < 16:
        at[0] = <char>(0x90 | count)
        return at + 1
    at[0] = <char>0xDC
    at[1] = <char>(count >> 8)
    at[2] = <char>count
    return at + 3


cdef inline char *write_text(char *at, Word *text) noexcept nogil:
    if text.size < 256:
        at[0] = <char>0xC4
        at[1] = <char>text.size
        at += 2
    else:
        at[0] = <char>0xC5
        at[1] = <char>(text.size >> 8)
        at[2] = <char>text.size
        at += 3
    memcpy(at, text.text, text.size)
    return at + text.size


cdef int append(Lane lane, PyObject *held, Id id, Word *words, int count) except -1:
    """``StreamValue.append``."""
    cdef PyObject *nodes = slot_get(held, NODES)
    cdef PyObject *node = NULL
    cdef PyObject *data
    cdef PyObject *fields
    cdef PyObject *field
    cdef Id first
    cdef long long most_bytes
    cdef long most, entries, written = 0, size, width = count // 2
    cdef Py_ssize_t before
    cdef bint same
    cdef char *start
    cdef char *at
    cdef int i
    cdef object shown = make_id(id)
    options = lane.engine.config.__dict__  # the values themselves: an option's own look-up is a call
    most = options["stream_node_max_entries"]
    most_bytes = options["stream_node_max_bytes"]
    if not 0 < most_bytes <= LARGEST_ENTRY:
        most_bytes = LARGEST_ENTRY
    for i in range(count):
        written += words[i].size
    if PyList_GET_SIZE(nodes):
        node = PyList_GET_ITEM(nodes, PyList_GET_SIZE(nodes) - 1)
        data = slot_get(node, NODE.data)
        entries = slot_int(node, NODE.count)
        if (
            not PyByteArray_CheckExact(data)
            or slot_int(node, NODE.size) + written >= most_bytes
            or (most and entries + slot_int(node, NODE.deleted) >= most)
        ):
            node = NULL
    if node == NULL or written > PACKED_MOST:
        (<object>held).append(shown, [words[i].text[: words[i].size] for i in range(count)], most, most_bytes)
        return 0
    fields = slot_get(node, NODE.fields)
    same = Py_SIZE(fields) == width
    for i in range(width):
        if not same:
            break
        field = PyTuple_GET_ITEM(fields, i)
        same = PyBytes_GET_SIZE(field) == words[2 * i].size and memcmp(
            PyBytes_AS_STRING(field), words[2 * i].text, words[2 * i].size
        ) == 0
    read_id(slot_get(node, NODE.first), &first)
    size = 2 + integer_size(<long long>(id.ms - first.ms)) + integer_size(<long long>(id.seq - first.seq))
    before = Py_SIZE(data)
    PyByteArray_Resize(data, before + written + 5 * count + 32)
    start = PyByteArray_AS_STRING(data) + before
    at = write_array(start, 2 + width + (not same))
    at = write_number(at, id.ms - first.ms)
    at = write_number(at, id.seq)
    if same:
        size += integer_size(width + 3)
    else:
        size += integer_size(width) + integer_size(2 * width + 4)
        at = write_array(at, width)
        for i in range(width):
            size += text_size(words[2 * i].text, words[2 * i].size)
            at = write_text(at, &words[2 * i])
    for i in range(width):
        size += text_size(words[2 * i + 1].text, words[2 * i + 1].size)
        at = write_text(at, &words[2 * i + 1])
    written = at - start
    PyByteArray_Resize(data, before + written)
    if entries >= 127:
        size += integer_size(entries + 1) - integer_size(entries)
    slot_add(node, NODE.count, 1)
    slot_add(node, NODE.size, size)
    slot_set(node, NODE.last, shown)
    slot_add(held, HELD, written)
    slot_add(held, LENGTH, 1)
    slot_add(held, ADDED, 1)
    slot_set(held, LAST_ID, shown)
    slot_set(held, TOP, shown)
    if slot_int(held, LENGTH) == 1:
        slot_set(held, FIRST_ID, shown)
    return 0


cdef bint is_duplicate(Lane lane, Request *request, bint named, int data_at, Id *id) except -1:
    """If an idempotent XADD repeats an entry, ``id`` becomes that entry's. If not, ``id`` is recorded for it."""
    cdef object producers = <object>slot_get(request.value, PRODUCERS), producer = text_of(&request.word[3])
    cdef int at
    cdef char[24] length
    cdef char *end
    if named:
        iid = text_of(&request.word[4])
    elif request.count == data_at + 2:  # ``content_id`` of one pair
        end = digits(length, request.word[data_at].size)
        end[0] = c":"
        iid = xxh3_128_digest(length[: end + 1 - length] + text_of(&request.word[data_at]) + text_of(&request.word[data_at + 1]))
    else:
        iid = content_id([text_of(&request.word[at]) for at in range(data_at, request.count)])
    if lane.now >= <long long>producers._next_sweep:
        producers.expire(lane.now)
    ids = (<dict>producers.by_name).get(producer)
    first = None if ids is None else ids.get(iid)
    if first is None:
        if ids is None or len(ids) < producers.maxsize:
            producers.record(producer, iid, make_id(id[0]))
        else:  # the same where the oldest makes room, as it does for a busy producer
            ids[iid] = make_id(id[0])
            producers._bytes += len(iid) - len(ids.popitem(False)[0])
            producers.added += 1
        return False
    producers.duplicates += 1
    read_id(<PyObject *>first, id)
    return True


cdef int xadd(Lane lane, Request *request) except -1:
    """XADD with ``*`` or a whole id; before it IDMP or IDMPAUTO, then MAXLEN without LIMIT."""
    cdef PyObject *held = request.value
    cdef PyObject *nodes
    cdef Word[TOLD] told
    cdef char[48] text
    cdef char[24] length
    cdef Id id, last
    cdef long long most = -1
    cdef int at = 2, i, star, threshold = 0, count = request.count
    cdef bint roughly = False
    if held != NULL and type_of(held) != STREAM:
        return LEFT
    cdef bint named = is_word(&request.word[2], b"IDMP", 4)
    cdef bint idempotent = named or is_word(&request.word[2], b"IDMPAUTO", 8)
    if idempotent:
        at = 4 + named
        if held == NULL or slot_get(held, PRODUCERS) == Py_None or not (request.word[3].size and request.word[4].size):
            return LEFT
    if count > at + 3 and is_word(&request.word[at], b"MAXLEN", 6):
        at += 1
        if request.word[at].size == 1 and (request.word[at].text[0] == c"~" or request.word[at].text[0] == c"="):
            roughly = request.word[at].text[0] == c"~"
            at += 1
        if not integer(&request.word[at], &most) or most < 0:
            return LEFT
        threshold = at
        at += 1
    star = at
    at += 1
    if at >= count or (count - at) & 1 or (count > TOLD and PyList_GET_SIZE(<PyObject *>lane.sinks)):
        return LEFT
    last.ms = last.seq = 0
    if held != NULL:
        read_id(slot_get(held, LAST_ID), &last)
    if not (request.word[star].size == 1 and request.word[star].text[0] == c"*"):
        if idempotent or not parse_id(&request.word[star], &id, 0) or not is_later(id, last):
            return LEFT
    elif not lane.now:
        return LEFT
    elif <unsigned long long>lane.now > last.ms:
        id.ms = lane.now
        id.seq = 0
    else:
        id = next_id(last)
        if not id.seq:
            return LEFT
    if idempotent and is_duplicate(lane, request, named, at, &id):
        used(lane, request)
        return say_bulk(lane, text, write_id(text, id) - text)
    if held == NULL:
        made = StreamValue()
        held = <PyObject *>made
        bear(lane, request, made)
    append(lane, held, id, &request.word[at], count - at)
    if 0 <= most < slot_int(held, LENGTH):
        nodes = slot_get(held, NODES)
        if not roughly:
            (<object>held).trim_length(most)
        elif slot_int(held, LENGTH) - slot_int(PyList_GET_ITEM(nodes, 0), NODE.count) >= most:
            (<object>held).trim_length(most, approximately=True, limit=limit_of(lane.engine.config))
    used(lane, request)
    lane.dirtied(1)
    at = write_id(text, id) - text
    if PyList_GET_SIZE(<PyObject *>lane.sinks):
        for i in range(count):
            told[i] = request.word[i]
        if request.word[star].text[0] == c"*":
            told[star] = word(text, at)
        if roughly:
            told[threshold - 1] = word(b"=", 1)
            told[threshold] = word(length, digits(length, slot_int(held, LENGTH)) - length)
        lane.tell(told, count)
    return say_bulk(lane, text, at)


# ---- reading

cdef int xlen(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return say_integer(lane, 0) if miss(lane) else LEFT
    if type_of(request.value) != STREAM:
        return LEFT
    lane.hits += 1
    used(lane, request)
    return say_integer(lane, slot_int(request.value, LENGTH))


cdef int say_range(Lane lane, Request *request, bint backwards) except -1:
    cdef size_t before = lane.size
    cdef long long most = -1
    cdef long count
    cdef Id start, end
    if request.count != 4:
        if request.count != 6 or not is_word(&request.word[4], b"COUNT", 5) or not integer(&request.word[5], &most):
            return LEFT
        if most <= 0:
            return LEFT
    if not parse_end(&request.word[3 if backwards else 2], &start, False):
        return LEFT
    if not parse_end(&request.word[2 if backwards else 3], &end, True):
        return LEFT
    if request.value == NULL:
        return say(lane, b"*0\r\n", 4) if miss(lane) else LEFT
    if type_of(request.value) != STREAM:
        return LEFT
    if backwards:
        count = say_backwards(lane, request.value, start, end, most)
    else:
        count = say_forwards(lane, request.value, start, end, most, NULL)
    if count < 0:
        lane.size = before
        return LEFT
    lane.hits += 1
    used(lane, request)
    return lead(lane, before, c"*", count)


cdef int xrange(Lane lane, Request *request) except -1:
    return say_range(lane, request, False)


cdef int xrevrange(Lane lane, Request *request) except -1:
    return say_range(lane, request, True)


cdef struct Reading:
    long long most  #: entries, -1: any number
    bint waits
    bint noack
    Word *group
    Word *consumer
    Word *key
    Word *id


cdef bint parse_reading(Request *request, Reading *reading) noexcept:
    """Reads XREAD or XREADGROUP of one stream."""
    cdef long long number
    cdef int at = 1, end = request.count - 3
    reading.most = -1
    reading.waits = reading.noack = False
    reading.group = NULL
    while at < end:
        if is_word(&request.word[at], b"COUNT", 5):
            if not integer(&request.word[at + 1], &number):
                return False
            reading.most = number if number > 0 else -1
            at += 2
        elif is_word(&request.word[at], b"BLOCK", 5):
            if not integer(&request.word[at + 1], &number) or number < 0:
                return False
            reading.waits = True
            at += 2
        elif is_word(&request.word[at], b"GROUP", 5) and at + 2 < end:
            reading.group = &request.word[at + 1]
            reading.consumer = &request.word[at + 2]
            at += 3
        elif is_word(&request.word[at], b"NOACK", 5):
            reading.noack = True
            at += 1
        else:
            return False
    if at != end or not is_word(&request.word[at], b"STREAMS", 7):
        return False
    reading.key = &request.word[at + 1]
    reading.id = &request.word[at + 2]
    return True


cdef inline int say_nothing(Lane lane) except -1:
    return say(lane, b"_\r\n", 3) if lane.resp3 else say(lane, b"*-1\r\n", 5)


cdef inline int say_stream(Lane lane, Word *key) except -1:
    """What stands before the entries of the only stream in a reply."""
    if lane.resp3:
        say(lane, b"%1\r\n", 4)
    else:
        say(lane, b"*1\r\n*2\r\n", 8)
    return say_bulk(lane, key.text, key.size)


cdef int xread(Lane lane, Request *request) except -1:
    """XREAD of one stream, unless it has to wait."""
    cdef Request other = request[0]
    cdef Reading reading
    if not parse_reading(request, &reading) or reading.group != NULL or reading.noack:
        return LEFT
    other.key = NULL
    try:
        return read_stream(lane, &other, &reading) if lane.seek(&other, reading.key) else LEFT
    finally:
        Py_XDECREF(other.key)


cdef int read_stream(Lane lane, Request *request, Reading *reading) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *top
    cdef size_t before = lane.size, begin
    cdef Id id, last
    cdef long count = 0
    if held == NULL or type_of(held) != STREAM:
        return LEFT
    if reading.id.size == 1 and reading.id.text[0] == c"$":
        read_id(slot_get(held, LAST_ID), &id)
    elif not parse_id(reading.id, &id, 0):
        return LEFT
    top = slot_get(held, TOP)
    if top == Py_None:
        return LEFT
    read_id(top, &last)
    if slot_int(held, LENGTH) and below(id, last):
        say_stream(lane, reading.key)
        begin = lane.size
        count = say_forwards(lane, held, next_id(id), last, reading.most, NULL)
        if count < 0:
            lane.size = before
            return LEFT
        lead(lane, begin, c"*", count)
    elif reading.waits:
        return LEFT
    else:
        say_nothing(lane)
    lane.hits += 2  # once for the position, once for the entries
    used(lane, request)
    return DONE


# ---- groups

cdef object text_of(Word *text):
    return text.text[: text.size]


cdef PyObject *group_of(PyObject *held, Word *name) except? NULL:
    """A group of a stream, NULL if there is none of this name."""
    cdef object text = text_of(name)
    return PyDict_GetItemWithError(slot_get(held, GROUPS), <PyObject *>text)


cdef int add_last(object ids, object id, Id place) except -1:
    """``SortedList.add``, cheap for an id above all others."""
    cdef Id greatest
    cdef list lists = ids._lists
    cdef list greatests = ids._maxes
    cdef list part
    if greatests:
        read_id(PyList_GET_ITEM(<PyObject *>greatests, PyList_GET_SIZE(<PyObject *>greatests) - 1), &greatest)
        part = <list>PyList_GET_ITEM(<PyObject *>lists, PyList_GET_SIZE(<PyObject *>lists) - 1)
        if ids._index or len(part) >= PART_MOST or not below(greatest, place):
            ids.add(id)
            return 0
        part.append(id)
        greatests[len(greatests) - 1] = id
    else:
        lists.append([id])
        greatests.append(id)
    ids._len += 1
    return 0


cdef Py_ssize_t place_of(list ids, Id id) except -1:
    """Where the first id stands that is not smaller."""
    cdef Py_ssize_t low = 0, high = len(ids), middle
    cdef Id found
    while low < high:
        middle = (low + high) >> 1
        read_id(PyList_GET_ITEM(<PyObject *>ids, middle), &found)
        if below(found, id):
            low = middle + 1
        else:
            high = middle
    return low


cdef int take_out(object ids, object id, Id place) except -1:
    """``SortedList.remove``, cheap where no parts are to be merged."""
    cdef list lists = ids._lists
    cdef list greatests = ids._maxes
    cdef list part
    cdef Py_ssize_t which = place_of(greatests, place), at
    part = <list>PyList_GET_ITEM(<PyObject *>lists, which)
    if ids._index or (len(part) <= PART_FEWEST + 1 and len(lists) > 1):
        ids.remove(id)
        return 0
    if len(part) == 1:
        lists.clear()
        greatests.clear()
        ids._len = 0
        return 0
    at = place_of(part, place)
    del part[at]
    if at == len(part):
        greatests[which] = part[at - 1]
    ids._len -= 1
    return 0


cdef int xreadgroup(Lane lane, Request *request) except -1:
    """XREADGROUP of one stream, for a consumer that there is, unless it has to wait."""
    cdef Request other = request[0]
    cdef Reading reading
    cdef int done = LEFT
    if lane.attended or not parse_reading(request, &reading) or reading.group == NULL:
        return LEFT
    other.key = NULL
    try:
        if lane.seek(&other, reading.key):
            done = read_group(lane, &other, &reading)
            if done and lane.accounting != NULL:
                lane.settle(&other)
    finally:
        Py_XDECREF(other.key)
    return done


cdef int read_group(Lane lane, Request *request, Reading *reading) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *group
    cdef PyObject *consumer
    cdef PyObject *top
    cdef Id[MANY] ids
    cdef Id last, start
    cdef size_t before = lane.size, begin
    cdef long count
    cdef object now
    if held == NULL or type_of(held) != STREAM or not lane.now:
        return LEFT
    group = group_of(held, reading.group)
    if group == NULL:
        return LEFT
    name = text_of(reading.consumer)
    consumer = PyDict_GetItemWithError(slot_get(group, GROUP.consumers), <PyObject *>name)
    top = slot_get(held, TOP)
    if consumer == NULL or top == Py_None:
        return LEFT
    read_id(top, &last)
    read_id(slot_get(group, GROUP.last_id), &start)
    now = lane.now
    if reading.id.size != 1 or reading.id.text[0] != c">":
        if not parse_id(reading.id, &start, 0):
            return LEFT
        say_stream(lane, reading.key)
        if not say_history(lane, held, group, consumer, now, next_id(start), reading.most):
            lane.size = before
            return LEFT
    elif below(start, last):
        say_stream(lane, reading.key)
        begin = lane.size
        count = say_forwards(lane, held, next_id(start), last, reading.most, ids)
        if count < 0:
            lane.size = before
            return LEFT
        lead(lane, begin, c"*", count)
        deliver(lane, reading, held, group, consumer, now, ids, count)
        lane.dirtied(1)
    elif reading.waits:
        return LEFT
    else:
        say_nothing(lane)
    slot_set(consumer, CONSUMER.seen, now)
    lane.hits += 1
    used(lane, request)
    return DONE


cdef int say_history(
    Lane lane, PyObject *held, PyObject *group, PyObject *consumer, object now, Id start, long most
) except -1:
    """What is pending for a consumer from an id on, delivered once more. False if Python has to write it."""
    cdef object ids = <object>slot_get(consumer, CONSUMER.ids)
    cdef list parts = ids._lists
    cdef list part
    cdef Id[MANY] found
    cdef Id id
    cdef Py_ssize_t which = place_of(ids._maxes, start), at = 0
    cdef size_t begin = lane.size
    cdef long count = 0, there = 0, written
    cdef PyObject *delivery
    if which < len(parts):
        at = place_of(parts[which], start)
    while which < len(parts) and count != most:
        part = <list>PyList_GET_ITEM(<PyObject *>parts, which)
        if at == len(part):
            which += 1
            at = 0
            continue
        if count == MANY:
            return False
        read_id(PyList_GET_ITEM(<PyObject *>part, at), &id)
        written = say_forwards(lane, held, id, id, 1, NULL)
        if written < 0:
            return False
        if written:
            found[there] = id
            there += 1
        else:  # it was deleted meanwhile
            say(lane, b"*2\r\n", 4)
            say_id(lane, id)
            say_nothing(lane)
        count += 1
        at += 1
    lead(lane, begin, c"*", count)
    for at in range(there):
        number = make_id(found[at])
        delivery = PyDict_GetItemWithError(slot_get(group, GROUP.pending), <PyObject *>number)
        slot_set(delivery, TIME, now)
        if <object>slot_get(delivery, COUNT) < MAX_DELIVERIES:
            slot_add(delivery, COUNT, 1)
    return True


cdef int deliver(
    Lane lane, Reading *reading, PyObject *held, PyObject *group, PyObject *consumer, object now, Id *ids, long count
) except -1:
    """Let a group move on to behind these entries, which become pending for a consumer."""
    cdef PyObject *pending = slot_get(group, GROUP.pending)
    cdef Id deleted, first, last
    cdef bint gap, told = PyList_GET_SIZE(<PyObject *>lane.sinks) > 0
    cdef object id, delivery
    cdef long i
    read_id(slot_get(held, MAX_DELETED), &deleted)
    read_id(slot_get(held, FIRST_ID), &first)
    gap = deleted.ms or deleted.seq
    effects = [] if told else None
    for i in range(count):
        id = make_id(ids[i])
        read_id(slot_get(group, GROUP.last_id), &last)
        if slot_int(group, GROUP.entries_read) == NOT_KNOWN or below(last, first) or (gap and not below(deleted, last)):
            (<object>held).delivered(<object>group, id)
        else:
            slot_add(group, GROUP.entries_read, 1)
            slot_set(group, GROUP.last_id, id)
        if reading.noack:
            continue
        if PyDict_GetItemWithError(pending, <PyObject *>id) != NULL:
            delivery = (<object>group).deliver(id, <object>consumer, now)
        else:
            delivery = PyType_GenericAlloc(DELIVERY, 0)
            slot_set(<PyObject *>delivery, OWNER, <object>consumer)
            slot_set(<PyObject *>delivery, TIME, now)
            slot_set(<PyObject *>delivery, COUNT, ONE)
            PyDict_SetItem(pending, <PyObject *>id, <PyObject *>delivery)
            add_last(<object>slot_get(group, GROUP.ids), id, ids[i])
            add_last(<object>slot_get(consumer, CONSUMER.ids), id, ids[i])
        if told:
            effects.append(claim_words(text_of(reading.key), text_of(reading.group), <object>group, shown_id(ids[i]), delivery))
    if not reading.noack:
        slot_set(consumer, CONSUMER.active, now)
    if told:
        effects.append(position_words(text_of(reading.key), text_of(reading.group), <object>group))
        if lane.log_size:
            lane.flush_log()
        for words in effects:
            lane.propagation.add(<object>lane.db, words)
        lane.propagation.leave()
        lane.logged = lane.busy = True
    return 0


cdef int disown(PyObject *group, PyObject *delivery, object id, Id place) except -1:
    """Take a pending entry from its consumer, or from the released ones."""
    if slot_get(delivery, OWNER) != <PyObject *>NOBODY:
        return take_out(<object>slot_get(slot_get(delivery, OWNER), CONSUMER.ids), id, place)
    del (<object>slot_get(group, GROUP.released))[id]
    return 0


cdef int xnack(Lane lane, Request *request) except -1:
    """XNACK FAIL of one pending entry, without options."""
    cdef PyObject *held = request.value
    cdef PyObject *group
    cdef PyObject *delivery
    cdef long long count
    cdef Id place
    if held == NULL or type_of(held) != STREAM or request.count != 7 or not is_word(&request.word[3], b"FAIL", 4):
        return LEFT
    if not is_word(&request.word[4], b"IDS", 3) or not integer(&request.word[5], &count) or count != 1:
        return LEFT
    group = group_of(held, &request.word[2])
    if group == NULL or not parse_id(&request.word[6], &place, 0):
        return LEFT
    id = make_id(place)
    delivery = PyDict_GetItemWithError(slot_get(group, GROUP.pending), <PyObject *>id)
    if delivery == NULL or not PyDict_GET_SIZE(slot_get(group, GROUP.released)):
        return LEFT  # the first release changes the stream's RDB version, which the plain command sees to
    disown(group, delivery, id, place)
    slot_set(delivery, OWNER, NOBODY)
    slot_set(delivery, TIME, 0)
    (<object>slot_get(group, GROUP.released))[id] = None
    lane.changed(request, 1)
    return say_integer(lane, 1)


cdef int xack(Lane lane, Request *request) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *group
    cdef PyObject *pending
    cdef PyObject *found
    cdef Id[TOLD] ids
    cdef object id, delivery
    cdef long i, count = 0
    if held == NULL or type_of(held) != STREAM or request.count - 3 > TOLD:
        return LEFT
    group = group_of(held, &request.word[2])
    if group == NULL:
        return LEFT
    for i in range(request.count - 3):
        if not parse_id(&request.word[i + 3], &ids[i], 0):
            return LEFT
    pending = slot_get(group, GROUP.pending)
    for i in range(request.count - 3):
        id = make_id(ids[i])
        found = PyDict_GetItemWithError(pending, <PyObject *>id)
        if found == NULL:
            continue
        delivery = <object>found
        PyDict_DelItem(pending, <PyObject *>id)
        take_out(<object>slot_get(group, GROUP.ids), id, ids[i])
        disown(group, <PyObject *>delivery, id, ids[i])
        count += 1
    lane.hits += 1
    if count:
        lane.changed(request, count)
    else:
        used(lane, request)
    return say_integer(lane, count)


cdef int xpending(Lane lane, Request *request) except -1:
    """The summary."""
    cdef PyObject *held = request.value
    cdef PyObject *group
    cdef object ids, parts, greatests, consumers, name
    cdef Id id
    cdef char[24] text
    cdef size_t before
    cdef long owned, count = 0
    if request.count != 3 or held == NULL or type_of(held) != STREAM:
        return LEFT
    group = group_of(held, &request.word[2])
    if group == NULL:
        return LEFT
    lane.hits += 1
    used(lane, request)
    say(lane, b"*4\r\n", 4)
    say_integer(lane, PyDict_GET_SIZE(slot_get(group, GROUP.pending)))
    if not PyDict_GET_SIZE(slot_get(group, GROUP.pending)):
        say_nil(lane)
        say_nil(lane)
        return say_nothing(lane)
    ids = <object>slot_get(group, GROUP.ids)
    parts = ids._lists
    read_id(PyList_GET_ITEM(PyList_GET_ITEM(<PyObject *>parts, 0), 0), &id)
    say_id(lane, id)
    greatests = ids._maxes
    read_id(PyList_GET_ITEM(<PyObject *>greatests, PyList_GET_SIZE(<PyObject *>greatests) - 1), &id)
    say_id(lane, id)
    before = lane.size
    consumers = <object>slot_get(group, GROUP.consumers)
    for name in sorted(consumers):
        owned = (<object>slot_get(PyDict_GetItemWithError(<PyObject *>consumers, <PyObject *>name), CONSUMER.ids))._len
        if owned:
            say(lane, b"*2\r\n", 4)
            say_bulk(lane, PyBytes_AS_STRING(<PyObject *>name), PyBytes_GET_SIZE(<PyObject *>name))
            say_bulk(lane, text, digits(text, owned) - text)
            count += 1
    return lead(lane, before, c"*", count)


# ---- looking

cdef int xinfo_stream(Lane lane, Request *request) except -1:
    """XINFO STREAM without FULL."""
    cdef Request other = request[0]
    if request.count != 3:
        return LEFT
    other.key = NULL
    try:
        return tell_stream(lane, &other) if lane.seek(&other, &request.word[2]) else LEFT
    finally:
        Py_XDECREF(other.key)


cdef int tell_stream(Lane lane, Request *request) except -1:
    cdef PyObject *held = request.value
    cdef size_t before = lane.size
    cdef Id first, last
    if held == NULL or type_of(held) != STREAM or slot_get(held, PRODUCERS) != Py_None:
        return LEFT
    say(lane, b"%16\r\n" if lane.resp3 else b"*32\r\n", 5)
    say_bulk(lane, b"length", 6)
    say_integer(lane, slot_int(held, LENGTH))
    say_bulk(lane, b"radix-tree-keys", 15)
    say_integer(lane, PyList_GET_SIZE(slot_get(held, NODES)))
    say_bulk(lane, b"radix-tree-nodes", 16)
    say_integer(lane, (<object>held).radix_nodes)
    say_bulk(lane, b"last-generated-id", 17)
    read_id(slot_get(held, LAST_ID), &last)
    say_id(lane, last)
    say_bulk(lane, b"max-deleted-entry-id", 20)
    read_id(slot_get(held, MAX_DELETED), &first)
    say_id(lane, first)
    say_bulk(lane, b"entries-added", 13)
    say_integer(lane, slot_int(held, ADDED))
    say_bulk(lane, b"recorded-first-entry-id", 23)
    read_id(slot_get(held, FIRST_ID), &first)
    say_id(lane, first)
    config = lane.engine.config
    say_bulk(lane, b"idmp-duration", 13)
    say_integer(lane, config.stream_idmp_duration)
    say_bulk(lane, b"idmp-maxsize", 12)
    say_integer(lane, config.stream_idmp_maxsize)
    for counter in (b"pids-tracked", b"iids-tracked", b"iids-added", b"iids-duplicates"):
        say_bulk(lane, counter, len(counter))
        say_integer(lane, 0)
    say_bulk(lane, b"groups", 6)
    say_integer(lane, PyDict_GET_SIZE(slot_get(held, GROUPS)))
    say_bulk(lane, b"first-entry", 11)
    if not slot_int(held, LENGTH):
        say_nil(lane)
    elif say_forwards(lane, held, first, last, 1, NULL) != 1:
        lane.size = before
        return LEFT
    say_bulk(lane, b"last-entry", 10)
    if not slot_int(held, LENGTH):
        say_nil(lane)
    elif say_backwards(lane, held, first, last, 1) != 1:
        lane.size = before
        return LEFT
    lane.hits += 1
    used(lane, request)
    return DONE


def install(Lane lane):
    """Let the lane answer these commands."""
    lane.add_path("xadd", xadd)
    lane.add_path("xlen", xlen)
    lane.add_path("xrange", xrange)
    lane.add_path("xrevrange", xrevrange)
    lane.add_path("xread", xread)
    lane.add_path("xreadgroup", xreadgroup)
    lane.add_path("xack", xack)
    lane.add_path("xpending", xpending)
    lane.add_path("xinfo|stream", xinfo_stream)
    lane.add_path("xnack", xnack)
