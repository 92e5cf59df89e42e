"""Elements of collections, in whichever form a collection is held: a dict, ``Buckets``, or packed by msgpack."""

from cpython cimport array
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.string cimport memcmp

from ...values import random_picks
from ...values.compact_buckets cimport (
    Bucket, CompactBuckets, Element, Text, bytes_of, element_at, key_of, prefetch_elements, value_of,
)
from .borrowed cimport (
    PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyDict_CheckExact, PyDict_GET_SIZE,
    PyDict_GetItemWithError, PyDict_Next,
)
from .buckets cimport as_text, is_buckets
from .output cimport DONE, FALLBACK, add_reply_bulk, add_reply_number
from .requests cimport integer

cdef long LARGE = random_picks.LARGE
cdef long SPARSE = random_picks._SPARSE

cdef enum:
    DRAWN = 4096  #: maximum random elements; larger replies are left to Python

# ---- packed

cdef const unsigned char *packed_elements(PyObject *data, Py_ssize_t *count) noexcept:
    """The first element of what msgpack has packed, and how many there are (pairs of a map)."""
    cdef const unsigned char *at = <const unsigned char *>PyBytes_AS_STRING(data)
    cdef unsigned char head = at[0]
    if 0x80 <= head < 0xA0:
        count[0] = head & 15
        return at + 1
    if head & 1:  # 32 bits after 0xDD and 0xDF, 16 after 0xDC and 0xDE
        count[0] = <Py_ssize_t>at[1] << 24 | at[2] << 16 | at[3] << 8 | at[4]
        return at + 5
    count[0] = at[1] << 8 | at[2]
    return at + 3


cdef const unsigned char *next_element(const unsigned char *at, Word *element) noexcept:
    """Reads a string and returns the position after it; NULL if it is not a string."""
    cdef unsigned char head = at[0]
    if (head & 0xE0) == 0xA0:
        element.size = head & 31
        at += 1
    elif head == 0xDA:
        element.size = at[1] << 8 | at[2]
        at += 3
    elif head == 0xDB:
        element.size = <Py_ssize_t>at[1] << 24 | at[2] << 16 | at[3] << 8 | at[4]
        at += 5
    else:
        return NULL
    element.text = <const char *>at
    return at + element.size


# ---- integers

cdef Found find_number(PyObject *data, Word *member) except *:
    """Look for a member of an intset: a sorted array of numbers."""
    cdef array.array numbers = <array.array>data
    cdef Py_ssize_t low = 0, high = len(numbers), middle
    cdef long long number, at
    cdef char code = numbers.ob_descr.typecode
    if not integer(member, &number):
        return UNKNOWN if member.size > 18 else MISSING
    while low < high:
        middle = (low + high) // 2
        if code == c"h":
            at = numbers.data.as_shorts[middle]
        elif code == c"i":
            at = numbers.data.as_ints[middle]
        else:
            at = numbers.data.as_longlongs[middle]
        if at == number:
            return THERE
        if at < number:
            low = middle + 1
        else:
            high = middle
    return MISSING


# ---- any form

cdef Py_ssize_t count_of(PyObject *data) except -1:
    """The number of elements (pairs of a map). -1 is returned only with an exception."""
    cdef Py_ssize_t count
    if PyDict_CheckExact(data):
        return PyDict_GET_SIZE(data)
    if PyBytes_CheckExact(data):
        packed_elements(data, &count)
        return count
    return (<CompactBuckets>data).count if is_buckets(data) else len(<object>data)


cdef Found find_element(PyObject *data, Word *key, Word *value, bint pairs) except *:
    """Look for a key, and for its value in a map of ``pairs``."""
    cdef const unsigned char *at
    cdef Word one
    cdef Py_ssize_t i, count
    cdef PyObject *held
    cdef Element *element
    if PyBytes_CheckExact(data):
        at = packed_elements(data, &count)
        for i in range(count):
            at = next_element(at, &one)
            if pairs and at != NULL:
                at = next_element(at, value)
            if at == NULL:
                return UNKNOWN
            if one.size == key.size and memcmp(one.text, key.text, one.size) == 0:
                return THERE
        return MISSING
    if is_buckets(data):
        element = (<CompactBuckets>data).find(as_text(key))
        if element != NULL and pairs:
            value.text, value.size = value_of(element).start, value_of(element).size
        return MISSING if element == NULL else THERE
    if not PyDict_CheckExact(data):
        return find_number(data, key) if isinstance(<object>data, array.array) else UNKNOWN
    text = PyBytes_FromStringAndSize(key.text, key.size)
    held = PyDict_GetItemWithError(data, <PyObject *>text)
    if held == NULL:
        return MISSING
    if pairs:
        value.text = PyBytes_AS_STRING(held)
        value.size = PyBytes_GET_SIZE(held)
    return THERE


cdef inline int add_reply_text(Lane lane, Text text) except -1:
    return add_reply_bulk(lane, text.start, text.size)


cdef int add_reply_bucket(Lane lane, Bucket *bucket, bint keys, bint values) except -1:
    cdef unsigned int place
    prefetch_elements(bucket)
    for place in range(bucket.count):
        if keys:
            add_reply_text(lane, key_of(element_at(bucket, place)))
        if values:
            add_reply_text(lane, value_of(element_at(bucket, place)))
    return DONE


cdef bint add_reply_elements(Lane lane, PyObject *data, bint pairs, bint keys, bint values) except -1:
    """Write all keys, all values, or both, without a header; a map is packed as ``pairs``.

    False, with nothing written, if Python must handle it.
    """
    cdef const unsigned char *at
    cdef Word key, value
    cdef Py_ssize_t i, count, place
    cdef PyObject *name
    cdef PyObject *text
    cdef size_t before = lane.size
    if PyBytes_CheckExact(data):
        at = packed_elements(data, &count)
        for i in range(count):
            at = next_element(at, &key)
            if at != NULL and pairs:
                at = next_element(at, &value)
            if at == NULL:
                lane.size = before
                return False
            if keys:
                add_reply_bulk(lane, key.text, key.size)
            if values:
                add_reply_bulk(lane, value.text, value.size)
        return True
    if is_buckets(data):
        for i in range((<CompactBuckets>data).bucket_count):
            add_reply_bucket(lane, &(<CompactBuckets>data).buckets[i], keys, values)
        return True
    if not PyDict_CheckExact(data):
        return False
    place = 0
    while PyDict_Next(data, &place, &name, &text):
        if keys:
            add_reply_bulk(lane, PyBytes_AS_STRING(name), PyBytes_GET_SIZE(name))
        if values:
            add_reply_bulk(lane, PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
    return True


cdef int add_reply_random(Lane lane, PyObject *data, Word *wanted) except -1:
    """Write a random key, or ``wanted`` distinct ones if they are a small part of the collection."""
    cdef PyObject *key = NULL
    cdef PyObject *value
    cdef Py_ssize_t at = 0
    cdef long long count
    cdef dict found = {}
    rng = lane.engine.rng
    if wanted == NULL and PyDict_CheckExact(data):
        for _ in range(<Py_ssize_t>(<double>rng.random() * PyDict_GET_SIZE(data)) + 1):
            PyDict_Next(data, &at, &key, &value)
        return add_reply_bulk(lane, PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key))
    if not is_buckets(data):
        return FALLBACK
    cdef CompactBuckets held = <CompactBuckets>data
    if wanted == NULL:
        return add_reply_text(lane, key_of(held.draw(rng)))
    if not integer(wanted, &count) or not 0 < count <= DRAWN or held.count <= LARGE or count * SPARSE > held.count:
        return FALLBACK
    while len(found) < count:
        found[bytes_of(key_of(held.draw(rng)))] = None
    add_reply_number(lane, c"*", count)
    for name in found:
        add_reply_bulk(lane, PyBytes_AS_STRING(<PyObject *>name), PyBytes_GET_SIZE(<PyObject *>name))
    return DONE
