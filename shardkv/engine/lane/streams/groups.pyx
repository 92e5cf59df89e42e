"""Paths for consumer groups: deliveries, acknowledgements and pending entries."""

from cpython.object cimport PyObject, PyTypeObject

from sortedcontainers import SortedList

from ....commands.streams.claims import claim_words, position_words
from ....values.stream_groups import MAX_DELIVERIES, NO_CONSUMER, UNKNOWN, Consumer, Delivery, Group
from ..borrowed cimport (
    Py_None, Py_XDECREF, PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_DelItem, PyDict_GET_SIZE, PyDict_GetItemWithError,
    PyDict_SetItem, PyList_GET_ITEM, PyList_GET_SIZE, field_add, field_get, field_int, field_offset, field_set, type_of,
)
from ..core cimport Lane
from ..keyspace cimport used
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, digits
from ..requests cimport Request, Word, integer, is_word, word
from .entries cimport (
    FIRST_ID, GROUPS, Id, MANY, MAX_DELETED, PyType_GenericAlloc, STREAM, TOP, below, lead, make_id, next_id, parse_id,
    read_id, add_reply_forwards, add_reply_id, shown_id, text_of,
)
from .reading cimport Reading, add_reply_nothing, add_reply_stream, parse_reading


cdef enum:
    MAX_IDS = 64  #: in one request

cdef struct GroupSlots:
    Py_ssize_t by_time, consumers, entries_read, ids, last_id, pending, released
cdef GroupSlots GROUP
GROUP.by_time = field_offset(Group, b"by_time")
GROUP.consumers = field_offset(Group, b"consumers")
GROUP.entries_read = field_offset(Group, b"entries_read")
GROUP.ids = field_offset(Group, b"ids")
GROUP.last_id = field_offset(Group, b"last_id")
GROUP.pending = field_offset(Group, b"pending")
GROUP.released = field_offset(Group, b"released")

cdef struct ConsumerSlots:
    Py_ssize_t active, ids, name, seen
cdef ConsumerSlots CONSUMER
CONSUMER.active = field_offset(Consumer, b"active")
CONSUMER.ids = field_offset(Consumer, b"ids")
CONSUMER.name = field_offset(Consumer, b"name")
CONSUMER.seen = field_offset(Consumer, b"seen")

cdef PyTypeObject *DELIVERY = <PyTypeObject *><PyObject *>Delivery
cdef Py_ssize_t OWNER = field_offset(Delivery, b"owner")
cdef Py_ssize_t TIME = field_offset(Delivery, b"time")
cdef Py_ssize_t COUNT = field_offset(Delivery, b"count")

cdef long NOT_KNOWN = UNKNOWN
cdef object ONE = 1
cdef object UNOWNED = NO_CONSUMER
#: The maximum size of a SortedList sublist, and the size below which it is merged.
cdef Py_ssize_t PART_MOST = 2 * SortedList.DEFAULT_LOAD_FACTOR
cdef Py_ssize_t PART_FEWEST = SortedList.DEFAULT_LOAD_FACTOR // 2


cdef PyObject *group_of(PyObject *held, Word *name) except? NULL:
    """A group of a stream, NULL if there is none of this name."""
    cdef object text = text_of(name)
    return PyDict_GetItemWithError(field_get(held, GROUPS), <PyObject *>text)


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
    """The index of the first ID that is not smaller."""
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
    """Non-blocking XREADGROUP of one stream, for an existing consumer."""
    cdef Request other = request[0]
    cdef Reading reading
    cdef int done = FALLBACK
    if lane.reports_changes or not parse_reading(request, &reading) or reading.group == NULL:
        return FALLBACK
    other.key = NULL
    try:
        if lane.seek(&other, reading.key):
            done = read_group(lane, &other, &reading)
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
        return FALLBACK
    group = group_of(held, reading.group)
    if group == NULL:
        return FALLBACK
    name = text_of(reading.consumer)
    consumer = PyDict_GetItemWithError(field_get(group, GROUP.consumers), <PyObject *>name)
    top = field_get(held, TOP)
    if consumer == NULL or top == Py_None:
        return FALLBACK
    read_id(top, &last)
    read_id(field_get(group, GROUP.last_id), &start)
    now = lane.now
    if reading.id.size != 1 or reading.id.text[0] != c">":
        if not parse_id(reading.id, &start, 0):
            return FALLBACK
        add_reply_stream(lane, reading.key)
        if not add_reply_history(lane, reading, held, group, consumer, now, next_id(start)):
            lane.size = before
            return FALLBACK
    elif below(start, last):
        add_reply_stream(lane, reading.key)
        begin = lane.size
        count = add_reply_forwards(lane, held, next_id(start), last, reading.most, ids)
        if count < 0:
            lane.size = before
            return FALLBACK
        lead(lane, begin, c"*", count)
        deliver(lane, reading, held, group, consumer, now, ids, count)
        lane.add_dirty(1)
    elif reading.waits:
        return FALLBACK
    else:
        add_reply_nothing(lane)
    field_set(consumer, CONSUMER.seen, now)
    lane.hits += 1
    used(lane, request)
    return DONE


cdef int add_reply_history(
    Lane lane, Reading *reading, PyObject *held, PyObject *group, PyObject *consumer, object now, Id start
) except -1:
    """Redeliver a consumer's pending entries from an ID on. False if Python must handle it."""
    cdef object ids = <object>field_get(consumer, CONSUMER.ids)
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
    while which < len(parts) and count != reading.most:
        part = <list>PyList_GET_ITEM(<PyObject *>parts, which)
        if at == len(part):
            which += 1
            at = 0
            continue
        if count == MANY:
            return False
        read_id(PyList_GET_ITEM(<PyObject *>part, at), &id)
        written = add_reply_forwards(lane, held, id, id, 1, NULL)
        if written < 0:
            return False
        if written:
            found[there] = id
            there += 1
        else:  # it was deleted meanwhile
            add_reply(lane, b"*2\r\n", 4)
            add_reply_id(lane, id)
            add_reply_nothing(lane)
        count += 1
        at += 1
    lead(lane, begin, c"*", count)
    effects = [] if there and PyList_GET_SIZE(<PyObject *>lane.sinks) else None
    for at in range(there):
        number = make_id(found[at])
        delivery = PyDict_GetItemWithError(field_get(group, GROUP.pending), <PyObject *>number)
        field_set(delivery, TIME, now)
        if <object>field_get(delivery, COUNT) < MAX_DELIVERIES:
            field_add(delivery, COUNT, 1)
        if effects is not None:
            effects.append(claim_words(text_of(reading.key), text_of(reading.group), <object>group, shown_id(found[at]), <object>delivery))
    lane.add_dirty(there)
    if effects is not None:
        propagate_effects(lane, effects)
    return True


cdef int propagate_effects(Lane lane, list effects) except -1:
    """Send these requests to the AOF and the replicas, instead of the running one."""
    if lane.propagation_size:
        lane.flush_propagation()
    for words in effects:
        lane.propagation.add(<object>lane.db, words)
    lane.propagation.flush()
    lane.propagated = True
    return 0


cdef int deliver(
    Lane lane, Reading *reading, PyObject *held, PyObject *group, PyObject *consumer, object now, Id *ids, long count
) except -1:
    """Advance a group past these entries, and make them pending for a consumer."""
    cdef PyObject *pending = field_get(group, GROUP.pending)
    cdef Id deleted, first, last
    cdef bint gap, propagates = PyList_GET_SIZE(<PyObject *>lane.sinks) > 0
    cdef object id, delivery
    cdef long i
    read_id(field_get(held, MAX_DELETED), &deleted)
    read_id(field_get(held, FIRST_ID), &first)
    gap = deleted.ms or deleted.seq
    effects = [] if propagates else None
    for i in range(count):
        id = make_id(ids[i])
        read_id(field_get(group, GROUP.last_id), &last)
        if field_int(group, GROUP.entries_read) == NOT_KNOWN or below(last, first) or (gap and not below(deleted, last)):
            (<object>held).delivered(<object>group, id)
        else:
            field_add(group, GROUP.entries_read, 1)
            field_set(group, GROUP.last_id, id)
        if reading.noack:
            continue
        if <object>field_get(group, GROUP.by_time) is not None or PyDict_GetItemWithError(pending, <PyObject *>id) != NULL:
            delivery = (<object>group).deliver(id, <object>consumer, now)
        else:
            delivery = PyType_GenericAlloc(DELIVERY, 0)
            field_set(<PyObject *>delivery, OWNER, <object>consumer)
            field_set(<PyObject *>delivery, TIME, now)
            field_set(<PyObject *>delivery, COUNT, ONE)
            PyDict_SetItem(pending, <PyObject *>id, <PyObject *>delivery)
            add_last(<object>field_get(group, GROUP.ids), id, ids[i])
            add_last(<object>field_get(consumer, CONSUMER.ids), id, ids[i])
        if propagates:
            effects.append(claim_words(text_of(reading.key), text_of(reading.group), <object>group, shown_id(ids[i]), delivery))
    if not reading.noack:
        field_set(consumer, CONSUMER.active, now)
    if propagates:
        effects.append(position_words(text_of(reading.key), text_of(reading.group), <object>group))
        propagate_effects(lane, effects)
    return 0


cdef int disown(PyObject *group, PyObject *delivery, object id, Id place) except -1:
    """Take a pending entry from its consumer, or from the released ones."""
    if field_get(delivery, OWNER) != <PyObject *>UNOWNED:
        return take_out(<object>field_get(field_get(delivery, OWNER), CONSUMER.ids), id, place)
    del (<object>field_get(group, GROUP.released))[id]
    return 0


cdef int xnack(Lane lane, Request *request) except -1:
    """XNACK FAIL of one pending entry, without options."""
    cdef PyObject *held = request.value
    cdef PyObject *group
    cdef PyObject *delivery
    cdef long long count
    cdef Id place
    if held == NULL or type_of(held) != STREAM or request.count != 7 or not is_word(&request.word[3], b"FAIL", 4):
        return FALLBACK
    if not is_word(&request.word[4], b"IDS", 3) or not integer(&request.word[5], &count) or count != 1:
        return FALLBACK
    group = group_of(held, &request.word[2])
    if group == NULL or not parse_id(&request.word[6], &place, 0):
        return FALLBACK
    id = make_id(place)
    delivery = PyDict_GetItemWithError(field_get(group, GROUP.pending), <PyObject *>id)
    if delivery == NULL or not PyDict_GET_SIZE(field_get(group, GROUP.released)):
        return FALLBACK  # the first release changes the stream's RDB version, which the plain command handles
    disown(group, delivery, id, place)
    field_set(delivery, OWNER, UNOWNED)
    field_set(delivery, TIME, 0)
    (<object>field_get(group, GROUP.released))[id] = None
    lane.changed(request, 1)
    return add_reply_integer(lane, 1)


cdef int xack(Lane lane, Request *request) except -1:
    cdef PyObject *held = request.value
    cdef PyObject *group
    cdef PyObject *pending
    cdef PyObject *found
    cdef Id[MAX_IDS] ids
    cdef object id, delivery
    cdef long i, count = 0
    if held == NULL or type_of(held) != STREAM or request.count - 3 > MAX_IDS:
        return FALLBACK
    group = group_of(held, &request.word[2])
    if group == NULL:
        return FALLBACK
    for i in range(request.count - 3):
        if not parse_id(&request.word[i + 3], &ids[i], 0):
            return FALLBACK
    pending = field_get(group, GROUP.pending)
    for i in range(request.count - 3):
        id = make_id(ids[i])
        found = PyDict_GetItemWithError(pending, <PyObject *>id)
        if found == NULL:
            continue
        delivery = <object>found
        PyDict_DelItem(pending, <PyObject *>id)
        take_out(<object>field_get(group, GROUP.ids), id, ids[i])
        disown(group, <PyObject *>delivery, id, ids[i])
        count += 1
    lane.hits += 1
    if count:
        lane.changed(request, count)
    else:
        used(lane, request)
    return add_reply_integer(lane, count)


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
        return FALLBACK
    group = group_of(held, &request.word[2])
    if group == NULL:
        return FALLBACK
    lane.hits += 1
    used(lane, request)
    add_reply(lane, b"*4\r\n", 4)
    add_reply_integer(lane, PyDict_GET_SIZE(field_get(group, GROUP.pending)))
    if not PyDict_GET_SIZE(field_get(group, GROUP.pending)):
        add_reply_nil(lane)
        add_reply_nil(lane)
        return add_reply_nothing(lane)
    ids = <object>field_get(group, GROUP.ids)
    parts = ids._lists
    read_id(PyList_GET_ITEM(PyList_GET_ITEM(<PyObject *>parts, 0), 0), &id)
    add_reply_id(lane, id)
    greatests = ids._maxes
    read_id(PyList_GET_ITEM(<PyObject *>greatests, PyList_GET_SIZE(<PyObject *>greatests) - 1), &id)
    add_reply_id(lane, id)
    before = lane.size
    consumers = <object>field_get(group, GROUP.consumers)
    for name in sorted(consumers):
        owned = (<object>field_get(PyDict_GetItemWithError(<PyObject *>consumers, <PyObject *>name), CONSUMER.ids))._len
        if owned:
            add_reply(lane, b"*2\r\n", 4)
            add_reply_bulk(lane, PyBytes_AS_STRING(<PyObject *>name), PyBytes_GET_SIZE(<PyObject *>name))
            add_reply_bulk(lane, text, digits(text, owned) - text)
            count += 1
    return lead(lane, before, c"*", count)


def install(Lane lane):
    """Register the paths."""
    lane.add_path("xreadgroup", xreadgroup)
    lane.add_path("xack", xack)
    lane.add_path("xnack", xnack)
    lane.add_path("xpending", xpending)
