# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""Paths of the lane for strings."""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.limits cimport LLONG_MAX
from libc.string cimport memcmp

from .borrowed cimport (
    Py_XDECREF, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyLong_AsLongLong, PyLong_CheckExact,
)
from .core cimport Lane
from .keyspace cimport SOUGHT_MOST, miss, used
from .output cimport DONE, LEFT, digits, say, say_bulk, say_integer, say_nil, say_number
from .requests cimport Request, Word, integer, is_word, word

cdef enum:
    LARGE = 64 * 1024  #: a longer string is not copied

cdef long long LATEST = LLONG_MAX // 4


cdef inline bint is_small(PyObject *value) noexcept:
    """A value that nothing has to be done for when another takes its place: none, a short string, a number."""
    return (
        value == NULL or (PyBytes_CheckExact(value) and PyBytes_GET_SIZE(value) <= LARGE) or PyLong_CheckExact(value)
    )


cdef inline int say_string(Lane lane, PyObject *value) except -1:
    """A string in either form (``is_small``)."""
    cdef char[24] text
    cdef long long number
    if PyBytes_CheckExact(value):
        return say_bulk(lane, PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
    number = PyLong_AsLongLong(value)
    if number >= 0:
        return say_bulk(lane, text, digits(text, number) - text)
    text[0] = c"-"
    return say_bulk(lane, text, digits(text + 1, -<unsigned long long>number) - text)


cdef inline object text_of(Word *word):
    return PyBytes_FromStringAndSize(word.text, word.size)


cdef int ping(Lane lane, Request *request) except -1:
    return say(lane, b"+PONG\r\n", 7) if request.count == 1 else LEFT


cdef int echo(Lane lane, Request *request) except -1:
    return say_bulk(lane, request.word[1].text, request.word[1].size)


# ---- reading


cdef int get(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return say_nil(lane) if miss(lane) else LEFT
    if not is_small(request.value):
        return LEFT
    lane.hits += 1
    used(lane, request)
    return say_string(lane, request.value)


cdef int strlen(Lane lane, Request *request) except -1:
    if request.value == NULL:
        return say_integer(lane, 0) if miss(lane) else LEFT
    if not PyBytes_CheckExact(request.value):
        return LEFT
    lane.hits += 1
    used(lane, request)
    return say_integer(lane, PyBytes_GET_SIZE(request.value))


cdef int mget(Lane lane, Request *request) except -1:
    cdef Request[SOUGHT_MOST] others
    cdef int i, count = request.count - 1
    cdef bint fine = True
    if count > SOUGHT_MOST or (lane.clustered and count > 1):
        return LEFT
    others[0] = request[0]
    for i in range(1, count):
        others[i].key = NULL
    try:
        lane.fetch_ahead(others, &request.word[1], 1, count)
        for i in range(1, count):
            if not lane.seek(&others[i], &request.word[i + 1]):
                return LEFT
        for i in range(count):
            fine = fine and is_small(others[i].value) and not (others[i].value == NULL and lane.attended)
        if not fine:
            return LEFT
        say_number(lane, c"*", count)
        for i in range(count):
            if others[i].value == NULL:
                lane.misses += 1
                say_nil(lane)
            else:
                lane.hits += 1
                used(lane, &others[i])
                say_string(lane, others[i].value)
    finally:
        for i in range(1, count):
            Py_XDECREF(others[i].key)
    return DONE


# ---- setting


cdef inline bint is_comparison(Word *token) noexcept:
    return is_word(token, b"IFEQ", 4) or is_word(token, b"IFNE", 4)


cdef inline bint passes(PyObject *value, Word *comparison) noexcept:
    """Whether a ``bytes`` passes IFEQ or IFNE, which is followed by its word."""
    cdef Word *other = comparison + 1
    cdef bint equal = PyBytes_GET_SIZE(value) == other.size and not memcmp(PyBytes_AS_STRING(value), other.text, other.size)
    return equal == is_word(comparison, b"IFEQ", 4)


cdef int set_(Lane lane, Request *request) except -1:
    """SET, with its options but for GET."""
    cdef int i = 3
    cdef long long number, at = 0
    cdef bint unless = False, only = False, keeps = False
    cdef Word *option
    cdef char[24] moment
    cdef Word[5] told
    if not is_small(request.value):
        return LEFT
    cdef bint compares = request.count > 4 and is_comparison(&request.word[3])
    if compares:
        if request.value == NULL or not PyBytes_CheckExact(request.value):
            return LEFT
        i = 5
    while i < request.count:
        option = &request.word[i]
        if is_word(option, b"EX", 2) or is_word(option, b"PX", 2):
            i += 1
            if at or keeps or i == request.count or not lane.now or not integer(&request.word[i], &number):
                return LEFT
            if option.text[0] & ~0x20 == c"E":
                number *= 1000 if number < LATEST // 1000 else 0
            if number <= 0 or number > LATEST:
                return LEFT
            at = lane.now + number
        elif is_word(option, b"PXAT", 4) or is_word(option, b"EXAT", 4):
            i += 1
            if at or keeps or i == request.count or not integer(&request.word[i], &at):
                return LEFT
            if option.text[0] & ~0x20 == c"E":
                at *= 1000 if at < LATEST // 1000 else 0
            if at <= lane.now or at > LATEST:
                return LEFT
        elif compares:
            return LEFT
        elif is_word(option, b"NX", 2) and not only:
            unless = True
        elif is_word(option, b"XX", 2) and not unless:
            only = True
        elif is_word(option, b"KEEPTTL", 7) and not at:
            keeps = True
        else:
            return LEFT
        i += 1
    if compares and not passes(request.value, &request.word[3]):
        used(lane, request)
        return say_nil(lane)
    if (unless and request.value != NULL) or (only and request.value == NULL):
        return say_nil(lane)
    lane.put(request, text_of(&request.word[2]))
    if at:
        lane.expire_at(request, at)
        used(lane, request)
        lane.dirtied(1)
        told[0] = word(b"SET", 3)
        told[1] = request.word[1]
        told[2] = request.word[2]
        told[3] = word(b"PXAT", 4)
        told[4] = word(moment, digits(moment, at) - moment)
        lane.tell(told, 5)
    else:
        if request.timed and not keeps:
            lane.persist(request)
        if compares:  # propagated without the comparison
            used(lane, request)
            lane.dirtied(1)
            lane.tell(request.word, 3)
        else:
            lane.changed(request, 1)
    return say(lane, b"+OK\r\n", 5)


cdef int set_for(Lane lane, Request *request, long long unit) except -1:
    cdef long long number
    cdef char[24] moment
    cdef Word[5] told
    if not is_small(request.value) or not lane.now or not integer(&request.word[2], &number):
        return LEFT
    if number <= 0 or number > LATEST // unit:
        return LEFT
    number = lane.now + number * unit
    lane.put(request, text_of(&request.word[3]))
    lane.expire_at(request, number)
    used(lane, request)
    lane.dirtied(1)
    told[0] = word(b"SET", 3)
    told[1] = request.word[1]
    told[2] = request.word[3]
    told[3] = word(b"PXAT", 4)
    told[4] = word(moment, digits(moment, number) - moment)
    lane.tell(told, 5)
    return say(lane, b"+OK\r\n", 5)


cdef int setex(Lane lane, Request *request) except -1:
    return set_for(lane, request, 1000)


cdef int psetex(Lane lane, Request *request) except -1:
    return set_for(lane, request, 1)


cdef int setnx(Lane lane, Request *request) except -1:
    if request.value != NULL:
        return say_integer(lane, 0)
    lane.put(request, text_of(&request.word[2]))
    lane.changed(request, 1)
    return say_integer(lane, 1)


cdef int mset(Lane lane, Request *request) except -1:
    cdef Request[SOUGHT_MOST] others
    cdef int i, count = request.count // 2
    if not request.count & 1 or count > SOUGHT_MOST or (lane.clustered and count > 1):
        return LEFT
    others[0] = request[0]
    for i in range(1, count):
        others[i].key = NULL
    try:
        lane.fetch_ahead(others, &request.word[1], 2, count)
        for i in range(count):
            if i and not lane.seek(&others[i], &request.word[2 * i + 1]):
                return LEFT
            if others[i].timed or not is_small(others[i].value):
                return LEFT
        for i in range(count):
            if i:
                lane.find(&others[i])  # the same key may stand there twice, and what holds it may be another
            lane.put(&others[i], text_of(&request.word[2 * i + 2]))
            used(lane, &others[i])
        lane.changed(request, count)
    finally:
        for i in range(1, count):
            Py_XDECREF(others[i].key)
    return say(lane, b"+OK\r\n", 5)


cdef int msetex(Lane lane, Request *request) except -1:
    """MSETEX with EX or PX and no condition."""
    cdef Request[SOUGHT_MOST] others
    cdef Word *expiry = &request.word[request.count - 2]
    cdef long long count, at, unit = 1000 if is_word(expiry, b"EX", 2) else is_word(expiry, b"PX", 2)
    cdef int i
    if lane.attended or not lane.now or not integer(&request.word[1], &count) or not 0 < count <= SOUGHT_MOST:
        return LEFT
    if request.count != 2 * count + 4 or not unit or not integer(expiry + 1, &at) or not 0 < at < LATEST // unit:
        return LEFT
    at = lane.now + at * unit
    for i in range(count):
        others[i].key = NULL
    try:
        for i in range(count):
            if not lane.seek(&others[i], &request.word[2 * i + 2]) or not is_small(others[i].value):
                return LEFT
            if lane.clustered and others[i].slot != others[0].slot:
                return LEFT
        for i in range(count):
            lane.find(&others[i])  # as in MSET
            lane.put(&others[i], text_of(&request.word[2 * i + 3]))
            lane.expire_at(&others[i], at)
            used(lane, &others[i])
        lane.dirtied(count)
    finally:
        for i in range(count):
            Py_XDECREF(others[i].key)
    if lane.sinks:
        propagate_sets(lane, &request.word[2], count, b"%d" % at)
    return say_integer(lane, 1)


cdef int propagate_sets(Lane lane, Word *pairs, int count, bytes at) except -1:
    """A SET with PXAT for each key and value, as one transaction."""
    cdef int i
    if lane.log_size:
        lane.flush_log()
    for i in range(count):
        lane.propagation.add(<object>lane.db, [b"SET", text_of(&pairs[2 * i]), text_of(&pairs[2 * i + 1]), b"PXAT", at])
    lane.propagation.leave()
    lane.logged = lane.busy = True
    return 0


# ---- reading and changing


cdef int delex(Lane lane, Request *request) except -1:
    """DELEX with IFEQ or IFNE."""
    cdef Word[2] told
    if request.count != 4 or request.value == NULL or not PyBytes_CheckExact(request.value):
        return LEFT
    if not is_comparison(&request.word[2]):
        return LEFT
    lane.hits += 1
    used(lane, request)
    if not passes(request.value, &request.word[2]):
        return say_integer(lane, 0)
    lane.remove(request)
    lane.dirtied(1)
    told[0] = word(b"DEL", 3)
    told[1] = request.word[1]
    lane.tell(told, 2)
    return say_integer(lane, 1)


cdef int getset(Lane lane, Request *request) except -1:
    cdef Word[3] told
    if not is_small(request.value) or request.timed:
        return LEFT
    if request.value == NULL:
        lane.misses += 1
        say_nil(lane)
    else:
        lane.hits += 1
        say_string(lane, request.value)
    lane.put(request, text_of(&request.word[2]))
    used(lane, request)
    lane.dirtied(1)
    told[0] = word(b"SET", 3)
    told[1] = request.word[1]
    told[2] = request.word[2]
    lane.tell(told, 3)
    return DONE


cdef int getex(Lane lane, Request *request) except -1:
    """GETEX without an option, or with EX or PX."""
    cdef long long number
    cdef char[24] moment
    cdef Word[3] told
    if request.count == 2:
        return get(lane, request)
    if request.value == NULL or request.count != 4 or not is_small(request.value) or not lane.now:
        return LEFT
    if not integer(&request.word[3], &number) or number <= 0:
        return LEFT
    if is_word(&request.word[2], b"EX", 2) and number < LATEST // 1000:
        number *= 1000
    elif not is_word(&request.word[2], b"PX", 2) or number > LATEST:
        return LEFT
    get(lane, request)
    number += lane.now
    lane.expire_at(request, number)
    used(lane, request)
    lane.dirtied(1)
    told[0] = word(b"PEXPIREAT", 9)
    told[1] = request.word[1]
    told[2] = word(moment, digits(moment, number) - moment)
    lane.tell(told, 3)
    return DONE


def install(Lane lane):
    """Let the lane answer these commands."""
    lane.add_path("ping", ping)
    lane.add_path("echo", echo)
    lane.add_path("get", get)
    lane.add_path("strlen", strlen)
    lane.add_path("mget", mget)
    lane.add_path("set", set_)
    lane.add_path("setex", setex)
    lane.add_path("psetex", psetex)
    lane.add_path("setnx", setnx)
    lane.add_path("mset", mset)
    lane.add_path("getset", getset)
    lane.add_path("getex", getex)
    lane.add_path("msetex", msetex)
    lane.add_path("delex", delex)
