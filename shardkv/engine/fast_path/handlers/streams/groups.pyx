"""Handlers for consumer groups. This file has XREADGROUP, and includes the other commands from ``group_parts``."""

from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject, PyTypeObject
from libc.limits cimport INT_MAX
from libc.string cimport memcpy

from sortedcontainers import SortedList

from .....keyspace.table.compact cimport KeyTable, weigh_later
from .....values.fields cimport (
    BytesField, DictField, IntField, ObjectField, OptionalIntField, OptionalListField, borrow_bytes, borrow_dict,
    borrow_int, borrow_optional_list, bytes_field, dict_field, field_add, field_bytes, field_dict, field_get, field_int,
    field_int_object, field_set, field_set_int, field_set_optional_int, int_field, object_field, optional_int_field,
    optional_list_field,
)
from .....values.streams.groups import (
    MAX_DELIVERIES,
    NO_CONSUMER,
    PENDING_OVERHEAD,
    UNKNOWN,
    Consumer,
    Delivery,
    Group,
    GroupsTotal,
)
from ...borrowed cimport (
    PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_GetItemWithError, PyDict_SetItem, PyList_GET_ITEM, PyList_GET_SIZE,
    Py_None, Py_XDECREF, type_of,
)
from ...core cimport FastPath
from ..effects cimport propagate_effects
from ...keyspace cimport count_hit, record_lookup, stamp_write
from ..long_calls cimport begin_call, end_call
from ...output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ...requests cimport Request, Word, is_word, parse_integer, write_digits
from .entries cimport (
    ADDED, FIRST_ID, GROUPS, LAST_ID, LENGTH, MAX_DELETED, PRESENT, STACK_ENTRIES, STREAM, UNREADABLE, Found, Id,
    PyType_GenericAlloc, add_reply_forwards, add_reply_id, delete_found, format_id, insert_header, is_before, look_up,
    make_id, next_id, parse_id, parse_range_bound, read_id, read_top, text_of,
)
from .reading cimport ReadOptions, add_reply_null_array, add_reply_stream_header, is_retry, parse_read_options


cdef enum:
    MAX_IDS = 64  #: The most IDs in one request.

cdef struct GroupFields:
    DictField consumers, pending
    IntField counted, entries_read, last_id
    ObjectField ids, released, total
    OptionalListField by_time
cdef GroupFields GROUP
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

cdef struct ConsumerFields:
    BytesField name
    IntField seen
    ObjectField ids
    OptionalIntField active
cdef ConsumerFields CONSUMER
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
    """Find a stream in order to change its groups, which is reported to no other client. Return False if the key is no
    stream."""
    fast_path.writing = False
    cdef bint found = fast_path.seek(other, key) and other.value != NULL and type_of(other.value) == STREAM
    fast_path.writing = True
    if found:
        weigh_later(<KeyTable>other.table, <bytes>other.key)
    return found


cdef int xreadgroup(FastPath fast_path, Request *request) except -1:
    """Handle XREADGROUP of one stream, unless it has to block or may have entries to claim. A new consumer is created
    here only if it gets entries, and if no keyspace event has to announce it."""
    cdef Request other = request[0]
    cdef ReadOptions reading
    cdef double started
    if (
        fast_path.reports_details
        or not fast_path.now
        or not parse_read_options(request, &reading)
        or reading.group == NULL
    ):
        return FALLBACK
    other.key = NULL
    try:
        if not seek_stream(fast_path, &other, reading.key):
            return FALLBACK
        started = begin_call(fast_path, field_int(other.value, LENGTH) if reading.most < 0 else reading.most)
        return read_group(fast_path, &other, &reading) and end_call(fast_path, request, started)
    finally:
        Py_XDECREF(other.key)


cdef int read_group(FastPath fast_path, Request *request, ReadOptions *reading) except -1:
    cdef PyObject *stream = request.value
    cdef PyObject *group = group_of(stream, reading.group)
    cdef PyObject *consumer = NULL if group == NULL else consumer_of(group, reading.consumer)
    cdef Id last, start
    cdef size_t before = fast_path.size
    if group == NULL or (consumer == NULL and (fast_path.reports_changes or is_retry(request))):
        return FALLBACK
    read_top(stream, &last)
    read_id(borrow_int(group, GROUP.last_id), &start)
    cdef object now = fast_path.now
    if reading.id.size != 1 or reading.id.text[0] != c">":
        if consumer == NULL or not parse_id(reading.id, &start, 0):
            return FALLBACK
        add_reply_stream_header(fast_path, reading.key)
        if not add_reply_history(fast_path, request, reading, group, consumer, now, next_id(start)):
            fast_path.size = before
            return FALLBACK
    elif reading.least_idle >= 0 and not (<object>group).has_nothing_idle(now - reading.least_idle):
        return FALLBACK
    elif is_before(start, last):
        add_reply_stream_header(fast_path, reading.key)
        if not add_reply_new(fast_path, request, reading, group, consumer, now, start, last):
            fast_path.size = before
            return FALLBACK
        fast_path.add_dirty(1)
    elif reading.waits or consumer == NULL:
        return FALLBACK
    else:
        add_reply_null_array(fast_path)
    if consumer != NULL:
        field_set_int(consumer, CONSUMER.seen, now)
    stamp_write(fast_path, request)
    return DONE if is_retry(request) else count_hit(fast_path, request)


cdef int add_reply_new(
    FastPath fast_path, Request *request, ReadOptions *reading, PyObject *group, PyObject *consumer,
    object now, Id after, Id last
) except -1:
    """Deliver the entries after an ID. False, with only the output changed, if Python must handle it."""
    cdef Id[STACK_ENTRIES] few
    cdef Id *ids = few
    cdef Id *many = NULL
    cdef size_t begin = fast_path.size
    cdef long count = 0, capacity = STACK_ENTRIES, wanted, written
    try:
        while True:
            wanted = (capacity if reading.most < 0 else min(capacity, reading.most)) - count
            written = add_reply_forwards(
                fast_path, request.value, next_id(after), last, wanted, ids + count, reading.least_idle >= 0
            )
            if written < 0:
                return False
            count += written
            if count < capacity or not is_before(ids[count - 1], last):
                break
            after, capacity = ids[count - 1], 2 * capacity
            ids = <Id *>PyMem_Realloc(many, capacity * sizeof(Id))
            if ids == NULL:
                raise MemoryError
            if many == NULL:
                memcpy(ids, few, sizeof(few))
            many = ids
        insert_header(fast_path, begin, c"*", count)
        deliver(fast_path, request, reading, group, consumer, now, ids, count)
    finally:
        PyMem_Free(many)
    return True


cdef int add_reply_history(
    FastPath fast_path, Request *request, ReadOptions *reading, PyObject *group, PyObject *consumer,
    object now, Id raw_id
) except -1:
    """Redeliver a consumer's pending entries from an ID on. False if Python must handle it."""
    cdef Walk walk
    cdef size_t begin = fast_path.size
    cdef long count = 0, written
    cdef PyObject *id
    cdef PyObject *delivery
    cdef list present = [], effects = [] if fast_path.sinks else None
    begin_walk(&walk, field_get(consumer, CONSUMER.ids), raw_id)
    while count != reading.most and (id := advance_walk(&walk, &raw_id)) != NULL:
        written = add_reply_forwards(fast_path, request.value, raw_id, raw_id, 1, NULL)
        if written < 0:
            return False
        if written:
            present.append(<object>id)
        else:  # The entry was deleted after its delivery.
            add_reply(fast_path, b"*2\r\n", 4)
            add_reply_id(fast_path, raw_id)
            add_reply_null_array(fast_path)
        count += 1
    insert_header(fast_path, begin, c"*", count)
    for each in present:
        delivery = PyDict_GetItemWithError(borrow_dict(group, GROUP.pending), <PyObject *>each)
        field_set_int(delivery, TIME, now)
        count_redelivery(delivery)
        if effects is not None:
            read_id(<PyObject *>each, &raw_id)
            effects.append(claim_words(reading.key, reading.group, group, format_id(raw_id), delivery))
    fast_path.add_dirty(len(present))
    if effects:
        propagate_effects(fast_path, request, effects)
    return True


cdef int advance(PyObject *stream, PyObject *group, object id, Id raw_id) except -1:
    """Advance a group past an entry that the stream has, as ``Progress.delivered`` does."""
    cdef Id deleted, first, last
    cdef long long read = field_int(group, GROUP.entries_read), added = field_int(stream, ADDED)
    read_id(borrow_int(stream, MAX_DELETED), &deleted)
    read_id(borrow_int(stream, FIRST_ID), &first)
    read_id(borrow_int(group, GROUP.last_id), &last)
    if (
        read != NOT_KNOWN
        and not is_before(last, first)
        and (is_before(deleted, last) or not (deleted.ms or deleted.seq))
    ):
        read += 1
    elif added:
        read_id(borrow_int(stream, LAST_ID), &last)
        if is_before(raw_id, deleted):
            read = NOT_KNOWN
        elif not is_before(raw_id, last):
            read = NOT_KNOWN if is_before(last, raw_id) else added
        elif is_before(deleted, first) and not is_before(first, raw_id):
            read = added - field_int(stream, LENGTH) + (not is_before(raw_id, first))
        else:
            read = NOT_KNOWN
    field_set_int(group, GROUP.entries_read, read)
    field_set_int(group, GROUP.last_id, id)
    return 0


cdef int deliver(
    FastPath fast_path, Request *request, ReadOptions *reading, PyObject *group, PyObject *consumer,
    object now, Id *ids, long count
) except -1:
    """Advance a group past these entries, and make them pending for a consumer, which is created if it is NULL."""
    cdef PyObject *delivery
    cdef list effects = [] if fast_path.sinks else None
    cdef long i
    if consumer == NULL:
        created = (<object>group).add_consumer(text_of(reading.consumer), now)
        consumer = <PyObject *>created
        fast_path.add_dirty(1)
        if effects is not None:
            effects.append([b"XGROUP", b"CREATECONSUMER", text_of(reading.key), text_of(reading.group), created.name])
    for i in range(count):
        id = make_id(ids[i])
        advance(request.value, group, id, ids[i])
        if not reading.noack:
            delivery = make_pending(group, consumer, id, ids[i], now)
            if effects is not None:
                effects.append(claim_words(reading.key, reading.group, group, format_id(ids[i]), delivery))
    if not reading.noack:
        field_set_optional_int(consumer, CONSUMER.active, now)
    if effects is not None:
        effects.append(setid_words(reading.key, reading.group, group))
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
