"""Prefetches the elements of large collections for a whole window of requests."""

from cpython.object cimport PyObject

from ...commands import TABLE
from ...values.compact_buckets cimport Search, prefetch_searches
from ...values.hashes import HashValue
from ...values.sets import SetValue
from ...values.zsets import ZSetValue
from ...keyspace.table.compact cimport AS_OBJECT, Entry, KeyTable, find_entry, object_of
from .borrowed cimport field_get, field_offset, type_of
from .buckets cimport as_text, is_buckets
from .core cimport CommandEntry, Lane
from .keyspace cimport first_key
from .requests cimport Request

cdef PyObject *HASH = <PyObject *>HashValue
cdef PyObject *SET = <PyObject *>SetValue
cdef PyObject *ZSET = <PyObject *>ZSetValue
cdef Py_ssize_t FIELDS = field_offset(HashValue, b"_data")
cdef Py_ssize_t MEMBERS = field_offset(SetValue, b"_data")
cdef Py_ssize_t SCORES = field_offset(ZSetValue, b"_scores")

cdef enum:
    WINDOW = 32  #: requests that the lane parses at once

#: Which word of a request names an element.
ELEMENTS = {
    "sadd": 2, "srem": 2, "sismember": 2, "hset": 2, "hget": 2, "hdel": 2, "hexists": 2, "hincrby": 3, "zadd": 3,
    "zscore": 2, "zincrby": 3, "zrem": 2, "zrank": 2,
}


cdef PyObject *buckets_at(Request *request) except? NULL:
    """The elements of a large collection, NULL for anything else."""
    cdef PyObject *value
    cdef PyObject *data
    cdef PyObject *kind
    cdef Entry *entry = find_entry(<KeyTable>request.table, first_key(request))
    if entry == NULL or entry.kind != AS_OBJECT:
        return NULL
    value = object_of(entry)
    kind = type_of(value)
    if kind == SET:
        data = field_get(value, MEMBERS)
    elif kind == HASH:
        data = field_get(value, FIELDS)
    elif kind == ZSET:
        data = field_get(value, SCORES)
    else:
        return NULL
    return data if is_buckets(data) else NULL


cdef int fetch_elements(Lane lane, Request *requests, int count) except -1:
    cdef Search[WINDOW] searches
    cdef Request *request
    cdef PyObject *key = NULL
    cdef PyObject *data = NULL
    cdef int i, place, seen = 0
    for i in range(count):
        request = &requests[i]
        if request.known == NULL or request.key == NULL:
            continue
        place = (<CommandEntry>request.known).element
        if place == 0 or place >= request.count:
            continue
        if request.key != key:
            key = request.key
            data = buckets_at(request)
        if data != NULL:
            searches[seen].buckets = data
            searches[seen].key = as_text(&request.word[place])
            seen += 1
    if seen > 1:
        prefetch_searches(searches, seen)
    return 0


def install(Lane lane):
    """Enable element prefetching."""
    for name, place in ELEMENTS.items():
        lane.entry_of_command(TABLE[name]).element = place
    lane.ahead = fetch_elements
