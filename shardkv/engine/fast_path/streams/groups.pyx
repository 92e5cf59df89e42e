"""Handlers for consumer groups. This file has the deliveries; the others are included from ``group_parts``."""

from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject, PyTypeObject
from libc.limits cimport INT_MAX
from libc.string cimport memcpy

from sortedcontainers import SortedList

from ....keyspace.table.compact cimport KeyTable, weigh_later
from ....values.fields cimport (
    BytesField, DictField, IntField, ObjectField, OptionalIntField, OptionalListField, borrow_bytes, borrow_dict,
    borrow_int, borrow_optional_list, bytes_field, dict_field, field_add, field_bytes, field_dict, field_get, field_int,
    field_int_object, field_set, field_set_int, field_set_optional_int, int_field, object_field, optional_int_field,
    optional_list_field,
)
from ....values.stream_groups import MAX_DELIVERIES, NO_CONSUMER, PENDING_OVERHEAD, UNKNOWN, Consumer, Delivery, Group, GroupsTotal
from ..borrowed cimport (
    PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_GetItemWithError, PyDict_SetItem, PyList_GET_ITEM, PyList_GET_SIZE,
    Py_None, Py_XDECREF, type_of,
)
from ..core cimport FastPath
from ..keyspace cimport hit, used
from ..long_calls cimport begin_call, end_call
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number, digits
from ..requests cimport Request, Word, integer, is_word
from .entries cimport (
    ADDED, FIRST_ID, GROUPS, LAST_ID, LENGTH, MANY, MAX_DELETED, PRESENT, STREAM, UNREADABLE, Found, Id, PyType_GenericAlloc,
    add_reply_forwards, add_reply_id, below, delete_found, lead, look_up, make_id, next_id, parse_end, parse_id, read_id,
    read_top, shown_id, text_of,
)
from .reading cimport Reading, add_reply_nothing, add_reply_stream, is_nested, is_retry, parse_reading


cdef enum:
    MAX_IDS = 64  #: in one request

cdef struct GroupSlots:
    DictField consumers, pending
    IntField counted, entries_read, last_id
    ObjectField ids, released, total
    OptionalListField by_time
cdef GroupSlots GROUP
GROUP.by_time = optional_list_field(Group, b"by_time", b"list[int] | None")
GROUP.consumers = dict_field(Group, b"consumers", b"dict[bytes, Consumer]")
GROUP.entries_read = int_field(Group, b"entries_read", b"int")
GROUP.ids = object_field(Group, b"ids", b"SortedList[int]")
GROUP.last_id = int_field(Group, b"last_id", b"int")
GROUP.pending = dict_field(Group, b"pending", b"dict[int, Delivery]")
GROUP.released = object_field(Group, b"released", b"OrderedDict[int, None]")
GROUP.counted = int_field(Group, b"counted", b"int")
GROUP.total = object_field(Group, b"total", b"GroupsTotal")
cdef IntField TOTAL_BYTES = int_field(GroupsTotal, b"bytes", b"int")

cdef struct ConsumerSlots:
    BytesField name
    IntField seen
    ObjectField ids
    OptionalIntField active
cdef ConsumerSlots CONSUMER
CONSUMER.active = optional_int_field(Consumer, b"active", b"int | None")
CONSUMER.ids = object_field(Consumer, b"ids", b"SortedList[int]")
CONSUMER.name = bytes_field(Consumer, b"name", b"bytes")
CONSUMER.seen = int_field(Consumer, b"seen", b"int")

cdef PyTypeObject *DELIVERY = <PyTypeObject *><PyObject *>Delivery
cdef ObjectField OWNER = object_field(Delivery, b"owner", b"Consumer")
cdef IntField TIME = int_field(Delivery, b"time", b"int")
cdef IntField COUNT = int_field(Delivery, b"count", b"int")

cdef long NOT_KNOWN = UNKNOWN, PENDING_BYTES = PENDING_OVERHEAD
cdef object ONE = 1
cdef object UNOWNED = NO_CONSUMER
#: The maximum size of a SortedList sublist, and the size below which it is merged.
cdef Py_ssize_t PART_MOST = 2 * SortedList.DEFAULT_LOAD_FACTOR
cdef Py_ssize_t PART_FEWEST = SortedList.DEFAULT_LOAD_FACTOR // 2

include "group_parts/pending.pxi"
include "group_parts/claims.pxi"
include "group_parts/acknowledging.pxi"


cdef bint seek_stream(FastPath fast_path, Request *other, Word *key) except -1:
    """``FastPath.seek`` for a change of a stream's groups, of which no other client is told. False if it is no
    stream."""
    fast_path.writing = False
    cdef bint found = fast_path.seek(other, key) and other.value != NULL and type_of(other.value) == STREAM
    fast_path.writing = True
    if found:
        weigh_later(<KeyTable>other.table, <bytes>other.key)
    return found


cdef int xreadgroup(FastPath fast_path, Request *request) except -1:
    """XREADGROUP of one stream for an existing consumer, unless it has to block or may have entries to claim."""
    cdef Request other = request[0]
    cdef Reading reading
    cdef double started
    if fast_path.inspected or not fast_path.now or not parse_reading(request, &reading) or reading.group == NULL:
        return FALLBACK
    other.key = NULL
    try:
        if not seek_stream(fast_path, &other, reading.key):
            return FALLBACK
        started = begin_call(fast_path, field_int(other.value, LENGTH) if reading.most < 0 else reading.most)
        return read_group(fast_path, &other, &reading) and end_call(fast_path, request, started)
    finally:
        Py_XDECREF(other.key)


cdef int read_group(FastPath fast_path, Request *request, Reading *reading) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *group = group_of(held, reading.group)
    cdef PyObject *consumer = NULL if group == NULL else consumer_of(group, reading.consumer)
    cdef Id last, start
    cdef size_t before = fast_path.size
    if consumer == NULL:
        return FALLBACK
    read_top(held, &last)
    read_id(borrow_int(group, GROUP.last_id), &start)
    cdef object now = fast_path.now
    if reading.id.size != 1 or reading.id.text[0] != c">":
        if not parse_id(reading.id, &start, 0):
            return FALLBACK
        add_reply_stream(fast_path, reading.key)
        if not add_reply_history(fast_path, request, reading, group, consumer, now, next_id(start)):
            fast_path.size = before
            return FALLBACK
    elif reading.least_idle >= 0 and not (<object>group).has_nothing_idle(now - reading.least_idle):
        return FALLBACK
    elif below(start, last):
        add_reply_stream(fast_path, reading.key)
        if not add_reply_new(fast_path, request, reading, group, consumer, now, start, last):
            fast_path.size = before
            return FALLBACK
        fast_path.add_dirty(1)
    elif reading.waits:
        return FALLBACK
    else:
        add_reply_nothing(fast_path)
    field_set_int(consumer, CONSUMER.seen, now)
    return DONE if is_retry(request) else hit(fast_path, request)


cdef int add_reply_new(
    FastPath fast_path, Request *request, Reading *reading, PyObject *group, PyObject *consumer, object now, Id after, Id last
) except -1:
    """Deliver the entries after an ID. False, with only the output changed, if Python must handle it."""
    cdef Id[MANY] few
    cdef Id *ids = few
    cdef Id *many = NULL
    cdef size_t begin = fast_path.size
    cdef long count = 0, capacity = MANY, wanted, written
    try:
        while True:
            wanted = (capacity if reading.most < 0 else min(capacity, reading.most)) - count
            written = add_reply_forwards(fast_path, request.value, next_id(after), last, wanted, ids + count, reading.least_idle >= 0)
            if written < 0:
                return False
            count += written
            if count < capacity or not below(ids[count - 1], last):
                break
            after, capacity = ids[count - 1], 2 * capacity
            ids = <Id *>PyMem_Realloc(many, capacity * sizeof(Id))
            if ids == NULL:
                raise MemoryError
            if many == NULL:
                memcpy(ids, few, sizeof(few))
            many = ids
        lead(fast_path, begin, c"*", count)
        deliver(fast_path, request, reading, group, consumer, now, ids, count)
    finally:
        PyMem_Free(many)
    return True


cdef int add_reply_history(
    FastPath fast_path, Request *request, Reading *reading, PyObject *group, PyObject *consumer, object now, Id place
) except -1:
    """Redeliver a consumer's pending entries from an ID on. False if Python must handle it."""
    cdef Walk walk
    cdef size_t begin = fast_path.size
    cdef long count = 0, written
    cdef PyObject *id
    cdef PyObject *delivery
    cdef list present = [], effects = [] if fast_path.sinks else None
    begin_walk(&walk, field_get(consumer, CONSUMER.ids), place)
    while count != reading.most and (id := walk_on(&walk, &place)) != NULL:
        written = add_reply_forwards(fast_path, request.value, place, place, 1, NULL)
        if written < 0:
            return False
        if written:
            present.append(<object>id)
        else:  # it was deleted meanwhile
            add_reply(fast_path, b"*2\r\n", 4)
            add_reply_id(fast_path, place)
            add_reply_nothing(fast_path)
        count += 1
    lead(fast_path, begin, c"*", count)
    for each in present:
        delivery = PyDict_GetItemWithError(borrow_dict(group, GROUP.pending), <PyObject *>each)
        field_set_int(delivery, TIME, now)
        count_again(delivery)
        if effects is not None:
            read_id(<PyObject *>each, &place)
            effects.append(claim_words(reading.key, reading.group, group, shown_id(place), delivery))
    fast_path.add_dirty(len(present))
    if effects:
        propagate_effects(fast_path, request, effects)
    return True


cdef int advance(PyObject *held, PyObject *group, object id, Id place) except -1:
    """``Progress.delivered``. The stream has this entry."""
    cdef Id deleted, first, last
    cdef long long read = field_int(group, GROUP.entries_read), added = field_int(held, ADDED)
    read_id(borrow_int(held, MAX_DELETED), &deleted)
    read_id(borrow_int(held, FIRST_ID), &first)
    read_id(borrow_int(group, GROUP.last_id), &last)
    if read != NOT_KNOWN and not below(last, first) and (below(deleted, last) or not (deleted.ms or deleted.seq)):
        read += 1
    elif added:
        read_id(borrow_int(held, LAST_ID), &last)
        if below(place, deleted):
            read = NOT_KNOWN
        elif not below(place, last):
            read = NOT_KNOWN if below(last, place) else added
        elif below(deleted, first) and not below(first, place):
            read = added - field_int(held, LENGTH) + (not below(place, first))
        else:
            read = NOT_KNOWN
    field_set_int(group, GROUP.entries_read, read)
    field_set_int(group, GROUP.last_id, id)
    return 0


cdef int deliver(
    FastPath fast_path, Request *request, Reading *reading, PyObject *group, PyObject *consumer, object now, Id *ids, long count
) except -1:
    """Advance a group past these entries, and make them pending for a consumer."""
    cdef PyObject *delivery
    cdef list effects = [] if fast_path.sinks else None
    cdef long i
    for i in range(count):
        id = make_id(ids[i])
        advance(request.value, group, id, ids[i])
        if not reading.noack:
            delivery = make_pending(group, consumer, id, ids[i], now)
            if effects is not None:
                effects.append(claim_words(reading.key, reading.group, group, shown_id(ids[i]), delivery))
    if not reading.noack:
        field_set_optional_int(consumer, CONSUMER.active, now)
    if effects is not None:
        effects.append(position_words(reading.key, reading.group, group))
        propagate_effects(fast_path, request, effects)
    return 0


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("xreadgroup", xreadgroup)
    fast_path.add_handler("xgroup|setid", xgroup_setid)
    fast_path.add_handler("xclaim", xclaim)
    fast_path.add_handler("xautoclaim", xautoclaim)
    fast_path.add_handler("xack", xack)
    fast_path.add_handler("xnack", xnack)
    fast_path.add_handler("xpending", xpending)
    fast_path.add_handler("xdel", xdel)
    fast_path.add_handler("xackdel", xackdel)
    fast_path.entry_of_command(fast_path.engine.commands.names.table["xreadgroup"]).nests = True
