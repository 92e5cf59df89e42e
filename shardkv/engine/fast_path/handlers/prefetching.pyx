"""Prefetches the elements of large collections for a whole window of requests."""

from cpython.object cimport PyObject, PyObject_TypeCheck, PyTypeObject

from ....commands import TABLE
from ....values.compact_buckets cimport CompactBuckets, Search, prefetch_searches
from ....values.packs import Collection
from ....keyspace.table.compact cimport AS_OBJECT, Entry, KeyTable, find_entry, object_of
from ....values.fields cimport ObjectField, field_get, object_field
from ..borrowed cimport type_of
from ..core cimport CommandEntry, FastPath
from .elements cimport as_text
from ..keyspace cimport first_key
from ..requests cimport Request

cdef PyTypeObject *COLLECTION = <PyTypeObject *>Collection
cdef ObjectField DATA = object_field(Collection, b"_data", b"Any")

cdef enum:
    WINDOW = 32  #: The most requests that the fast path parses at once.

#: Which word of a request names an element.
ELEMENTS = {
    "sadd": 2, "srem": 2, "sismember": 2, "hset": 2, "hget": 2, "hdel": 2, "hexists": 2, "hincrby": 3, "zadd": 3,
    "zscore": 2, "zincrby": 3, "zrem": 2, "zrank": 2,
}


cdef PyObject *buckets_at(Request *request) except? NULL:
    """The elements of a large collection, NULL for anything else."""
    cdef Entry *entry = find_entry(<KeyTable>request.table, first_key(request))
    if entry == NULL or entry.kind != AS_OBJECT or not PyObject_TypeCheck(<object>object_of(entry), COLLECTION):
        return NULL
    cdef PyObject *data = field_get(object_of(entry), DATA)
    return data if type_of(data) == <PyObject *>CompactBuckets else NULL


cdef int prefetch_elements(FastPath fast_path, Request *requests, int count) except -1:
    cdef Search[WINDOW] searches
    cdef Request *request
    cdef PyObject *key = NULL
    cdef PyObject *data = NULL
    cdef int i, place, seen = 0
    for i in range(count):
        request = &requests[i]
        if request.cmd == NULL or request.key == NULL:
            continue
        place = (<CommandEntry>request.cmd).element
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


def install(FastPath fast_path):
    """Enable element prefetching."""
    for name, place in ELEMENTS.items():
        fast_path.entry_of_command(TABLE[name]).element = place
    fast_path.prefetch = prefetch_elements
