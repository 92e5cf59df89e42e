# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""Lane paths for JSON commands with a simple path (``$.a.b[2]``) and small values. All else is left to Python."""

from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.number cimport PyNumber_Add
from cpython.ref cimport Py_XDECREF
from libc.math cimport isfinite
from libc.string cimport memcpy

from ...engine.lane.borrowed cimport slot_get, slot_offset, slot_set
from ...engine.lane.core cimport Lane
from ...engine.lane.keyspace cimport SOUGHT_MOST, miss, used
from ...engine.lane.output cimport DONE, LEFT, say, say_bulk, say_integer, say_nil, say_number
from ...engine.lane.requests cimport Request, Word, integer, word
from . import nodes
from .codec import dumps, number
from .document import Document
from .kernels cimport append_in_page, find, replace_in_page
from .parsing import parse_small

cdef enum:
    LONGEST_PATH = 256  #: so short that it cannot lead near the limit of nesting

cdef Py_ssize_t ROOT = slot_offset(Document, b"root")
cdef Py_ssize_t PAGE = nodes.PAGE
cdef object MAX_SIZE = nodes.MAX_SIZE


cdef inline bint in_name(char byte) noexcept:
    return c"a" <= byte | 0x20 <= c"z" or c"0" <= byte <= c"9" or byte in b"_-:"


cdef bytes quoted(const char *text, Py_ssize_t size):
    cdef bytes name = PyBytes_FromStringAndSize(NULL, size + 2)
    cdef char *out = PyBytes_AS_STRING(name)
    out[0] = out[size + 1] = c'"'
    memcpy(out + 1, text, size)
    return name


cdef inline bint is_legacy(Word *path) noexcept:
    return path.text[0] == c"."


cdef tuple location_of(Word *path):
    """The location that a simple path names, or None."""
    cdef const char *at = path.text
    cdef const char *end = at + path.size
    cdef Word key
    cdef long long index
    cdef char opener
    cdef list keys = []
    if not 0 < path.size <= LONGEST_PATH or at[0] not in b"$.":
        return None
    at += path.size == 1 or at[0] == c"$"
    while at < end:
        opener = at[0]
        at += 1
        key.text = at
        while at < end and in_name(at[0]):
            at += 1
        key.size = at - key.text
        if opener == c"." and key.size:
            keys.append(quoted(key.text, key.size))
        elif opener == c"[" and at < end and at[0] == c"]" and integer(&key, &index):
            keys.append(index)
            at += 1
        else:
            return None
    return tuple(keys)


cdef inline object root_of(Request *request):
    """The root of the document at the key; None for no key or another type."""
    if request.value == NULL or type(<object>request.value) is not Document:
        return None
    return <object>slot_get(request.value, ROOT)


cdef bytes small_match(Request *request, tuple location):
    root = root_of(request)
    node = None if root is None or location is None else find(root, location)
    return <bytes>node if type(node) is bytes else None


cdef bytes small_value(Word *text):
    cdef long long ignored
    if text.size > PAGE:
        return None
    value = text.text[:text.size]
    return value if integer(text, &ignored) else parse_small(value)


cdef int say_match(Lane lane, bytes text, bint legacy) except -1:
    if legacy:
        return say_bulk(lane, text, len(text))
    say_number(lane, c"$", len(text) + 2)
    say(lane, b"[", 1)
    say(lane, text, len(text))
    return say(lane, b"]\r\n", 3)


cdef bint stored(Lane lane, Request *request, object root) except -1:
    """Makes a new root the current one, if there is one."""
    if root is None or (type(root) is not bytes and root.size > MAX_SIZE):
        return False
    slot_set(request.value, ROOT, root)
    lane.changed(request, 1)
    return True


cdef int get(Lane lane, Request *request) except -1:
    cdef Word path = request.word[2] if request.count == 3 else word(b".", 1)
    location = location_of(&path)
    if request.count > 3 or location is None:
        return LEFT
    if request.value == NULL:
        return say_nil(lane) if miss(lane) else LEFT
    text = small_match(request, location)
    if text is None:
        return LEFT
    lane.hits += 1
    used(lane, request)
    return say_match(lane, text, is_legacy(&path))


cdef list matches_at_keys(Lane lane, Request *request, Request *others, int count):
    """The match in each document of JSON.MGET, with None for a missing key; None if Python has to answer."""
    cdef list texts = []
    cdef int i
    location = location_of(&request.word[count + 1])
    if location is None:
        return None
    lane.fetch_ahead(others, &request.word[1], 1, count)
    for i in range(count):
        if i and (not lane.seek(&others[i], &request.word[i + 1]) or (lane.clustered and others[i].slot != request.slot)):
            return None
        text = small_match(&others[i], location)
        if text is None and (others[i].value != NULL or lane.attended):
            return None
        texts.append(text)
    return texts


cdef int mget(Lane lane, Request *request) except -1:
    cdef Request[SOUGHT_MOST] others
    cdef int i, count = request.count - 2
    if not 0 < count <= SOUGHT_MOST:
        return LEFT
    others[0] = request[0]
    for i in range(1, count):
        others[i].key = NULL
    try:
        texts = matches_at_keys(lane, request, others, count)
        if texts is None:
            return LEFT
        say_number(lane, c"*", count)
        for i in range(count):
            if texts[i] is None:
                lane.misses += 1
                say_nil(lane)
            else:
                lane.hits += 1
                used(lane, &others[i])
                say_match(lane, texts[i], is_legacy(&request.word[count + 1]))
    finally:
        for i in range(1, count):
            Py_XDECREF(others[i].key)
    return DONE


cdef int set_(Lane lane, Request *request) except -1:
    if request.count != 4:
        return LEFT
    root, location = root_of(request), location_of(&request.word[2])
    value = None if location is None else small_value(&request.word[3])
    if value is None:
        return LEFT
    if request.value == NULL and not location:
        lane.put(request, Document(value))
        lane.changed(request, 1)
    elif root is None or not stored(lane, request, replace_in_page(root, location, value)):
        return LEFT
    return say(lane, b"+OK\r\n", 5)


cdef object sum_of(bytes old, Word *increment):
    """The sum of two numbers; None if they are something else, or near the limits of their types."""
    cdef Word held = word(old, len(old))
    cdef long long first, second
    if integer(&held, &first) and integer(increment, &second):
        return first + second
    other = small_value(increment)
    if other is None or old[0] not in b"-0123456789" or other[0] not in b"-0123456789":
        return None
    total = PyNumber_Add(number(old), number(other))  # Cython's own addition keeps the sign in -0.0 + 0
    return total if type(total) is float and isfinite(<double>total) else None


cdef int numincrby(Lane lane, Request *request) except -1:
    if request.count != 4:
        return LEFT
    location = location_of(&request.word[2])
    old = small_match(request, location)
    total = None if old is None else sum_of(old, &request.word[3])
    if total is None:
        return LEFT
    text = dumps(total)
    if not stored(lane, request, replace_in_page(root_of(request), location, text)):
        return LEFT
    return lane.respond([total]) if lane.resp3 else say_match(lane, text, is_legacy(&request.word[2]))


cdef int arrappend(Lane lane, Request *request) except -1:
    cdef Py_ssize_t length = 0
    cdef int i
    if not 4 <= request.count <= 16:
        return LEFT
    root, location = root_of(request), location_of(&request.word[2])
    for i in range(3, request.count):
        value = None if root is None or location is None else small_value(&request.word[i])
        if value is None:
            return LEFT
        root = append_in_page(root, location, value, &length)
    if not stored(lane, request, root):
        return LEFT
    if not is_legacy(&request.word[2]):
        say_number(lane, c"*", 1)
    return say_integer(lane, length)


def install(Lane lane):
    """Let the lane answer these commands."""
    lane.add_path("json.get", get)
    lane.add_path("json.mget", mget)
    lane.add_path("json.set", set_)
    lane.add_path("json.numincrby", numincrby)
    lane.add_path("json.arrappend", arrappend)
