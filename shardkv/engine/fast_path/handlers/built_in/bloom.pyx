"""Handlers for the frequent commands of the probabilistic types.

They handle existing keys that need not grow. Everything else is left to the Python command, with nothing changed.
"""

from cpython.array cimport array
from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.object cimport PyObject
from libc.stdint cimport INT64_MAX, UINT32_MAX, uint64_t

from ...borrowed cimport type_of
from ...core cimport FastPath
from ...doubles cimport add_reply_double, parse_double
from ...keyspace cimport record_access
from ...output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from ...requests cimport Request, parse_integer

from .....types.bloom import kernels
from .....types.bloom.bf.value import BloomFilter
from .....types.bloom.cms.value import CountMinSketch
from .....types.bloom.cuckoo.value import CuckooFilter
from .....types.bloom.tdigest.value import TDigest
from .....types.bloom.topk.value import TopK

cdef object BLOOM = BloomFilter, CUCKOO = CuckooFilter, CMS = CountMinSketch, TOPK = TopK, TDIGEST = TDigest
cdef object bloom_add = kernels.bloom_add, bloom_contains = kernels.bloom_contains
cdef object cuckoo_insert = kernels.cuckoo_insert, cuckoo_count = kernels.cuckoo_count
cdef object cms_add = kernels.cms_add, topk_add = kernels.topk_add, tdigest_value = kernels.tdigest_value

cdef enum:
    #: The most words of a request; longer ones go to the Python command, which is timed for the slow log.
    WORDS_MOST = 1024


cdef inline bint holds(Request *request, object kind) noexcept:
    return request.value != NULL and type_of(request.value) == <PyObject *>kind and request.count <= WORDS_MOST


cdef inline bytes item_at(Request *request, int index):
    return PyBytes_FromStringAndSize(request.word[index].text, request.word[index].size)


cdef inline int add_reply_boolean(FastPath fast_path, bint true) except -1:
    if not fast_path.resp3:
        return add_reply_integer(fast_path, true)
    return add_reply(fast_path, b"#t\r\n", 4) if true else add_reply(fast_path, b"#f\r\n", 4)


cdef inline int finish_read(FastPath fast_path, Request *request) except -1:
    fast_path.hits += 1
    record_access(fast_path, request)
    return DONE


cdef inline int finish_write(FastPath fast_path, Request *request) except -1:
    fast_path.record_write(request, 1)
    return DONE


cdef bint parse_doubles(Request *request, double *numbers) noexcept:
    cdef int i
    for i in range(2, request.count):
        if not parse_double(&request.word[i], &numbers[i - 2]):
            return False
    return True


cdef int bf_add(FastPath fast_path, Request *request) except -1:
    if not holds(request, BLOOM):
        return FALLBACK
    added = bloom_add((<object>request.value).layers, item_at(request, 2))
    if added is None:
        return FALLBACK
    add_reply_boolean(fast_path, added)
    return finish_write(fast_path, request)


cdef int bf_madd(FastPath fast_path, Request *request) except -1:
    cdef int i
    if not holds(request, BLOOM):
        return FALLBACK
    layers = (<object>request.value).layers
    last = layers[len(layers) - 1]
    if <long long>last.capacity - <long long>last.items < request.count - 2:
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_boolean(fast_path, bloom_add(layers, item_at(request, i)))
    return finish_write(fast_path, request)


cdef int bf_exists(FastPath fast_path, Request *request) except -1:
    cdef int i
    if not holds(request, BLOOM):
        return FALLBACK
    layers = (<object>request.value).layers
    for i in range(2, request.count):
        add_reply_boolean(fast_path, bloom_contains(layers, item_at(request, i)))
    return finish_read(fast_path, request)


cdef int bf_mexists(FastPath fast_path, Request *request) except -1:
    if not holds(request, BLOOM):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    return bf_exists(fast_path, request)


cdef int cf_add(FastPath fast_path, Request *request) except -1:
    if not holds(request, CUCKOO):
        return FALLBACK
    cuckoo = <object>request.value
    if len(cuckoo.tables) >= fast_path.engine.config.cf_max_expansions:
        return FALLBACK
    if not cuckoo_insert(cuckoo.tables, cuckoo.bucket_size, cuckoo.iterations, item_at(request, 2)):
        return FALLBACK
    cuckoo.items += 1
    add_reply_boolean(fast_path, True)
    return finish_write(fast_path, request)


cdef int cf_exists(FastPath fast_path, Request *request) except -1:
    if not holds(request, CUCKOO):
        return FALLBACK
    cuckoo = <object>request.value
    add_reply_boolean(fast_path, cuckoo_count(cuckoo.tables, cuckoo.bucket_size, item_at(request, 2)))
    return finish_read(fast_path, request)


cdef int cms_incrby(FastPath fast_path, Request *request) except -1:
    cdef long long[WORDS_MOST] increments
    cdef uint64_t added = 0
    cdef int i
    if not holds(request, CMS) or request.count & 1:
        return FALLBACK
    sketch = <object>request.value
    counters, width = sketch.counters, sketch.width
    for i in range(2, request.count, 2):
        if not parse_integer(&request.word[i + 1], &increments[i]) or increments[i] < 0:
            return FALLBACK
        added += increments[i]
        if added + <uint64_t>cms_add(counters, width, item_at(request, i), 0) >= UINT32_MAX:
            return FALLBACK  # The counter may overflow, and a handler never replies with an error.
    add_reply_number(fast_path, c"*", request.count // 2 - 1)
    for i in range(2, request.count, 2):
        add_reply_integer(fast_path, cms_add(counters, width, item_at(request, i), increments[i]))
    sketch.total = <uint64_t>sketch.total + added
    return finish_write(fast_path, request)


cdef int cms_query(FastPath fast_path, Request *request) except -1:
    cdef int i
    if not holds(request, CMS):
        return FALLBACK
    sketch = <object>request.value
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        add_reply_integer(fast_path, cms_add(sketch.counters, sketch.width, item_at(request, i), 0))
    return finish_read(fast_path, request)


cdef int topk_add_items(FastPath fast_path, Request *request) except -1:
    cdef bytes expelled
    cdef int i
    if not holds(request, TOPK):
        return FALLBACK
    add_reply_number(fast_path, c"*", request.count - 2)
    for i in range(2, request.count):
        expelled = topk_add(<object>request.value, item_at(request, i), 1)
        if expelled is None:
            add_reply_nil(fast_path)
        else:
            add_reply_bulk(fast_path, expelled, len(expelled))
    return finish_write(fast_path, request)


cdef int tdigest_add(FastPath fast_path, Request *request) except -1:
    cdef double[WORDS_MOST] values
    if not holds(request, TDIGEST) or not parse_doubles(request, values):
        return FALLBACK
    digest = <object>request.value
    cdef array means = digest.means, weights = digest.weights
    cdef long long nodes = digest.nodes, weight = digest.weight, count = request.count - 2, i
    if weight > INT64_MAX - count:
        return FALLBACK
    for i in range(count):
        if nodes + 1 >= len(means):  # The buffer has to be merged or enlarged.
            digest.nodes, digest.weight = nodes, weight + i
            digest.add(((values[i], 1.0),))
            nodes = digest.nodes
            continue
        means.data.as_doubles[nodes], weights.data.as_doubles[nodes] = values[i], 1
        nodes += 1
        if values[i] < <double>digest.minimum:
            digest.minimum = values[i]
        if values[i] > <double>digest.maximum:
            digest.maximum = values[i]
    digest.nodes, digest.weight = nodes, weight + count
    add_reply(fast_path, b"+OK\r\n", 5)
    return finish_write(fast_path, request)


cdef int tdigest_quantile(FastPath fast_path, Request *request) except -1:
    cdef double[WORDS_MOST] fractions
    cdef int i, count = request.count - 2
    if not holds(request, TDIGEST) or not parse_doubles(request, fractions):
        return FALLBACK
    digest = <object>request.value
    cdef double weight = <long long>digest.weight
    for i in range(count):
        if not weight or not 0 <= fractions[i] <= 1:
            return FALLBACK
    if digest.merged != digest.nodes:
        digest.compress()
    add_reply_number(fast_path, c"*", count)
    for i in range(count):
        add_reply_double(fast_path, tdigest_value(digest.means, digest.weights, digest.nodes, fractions[i] * weight))
    return finish_read(fast_path, request)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_handler("bf.add", bf_add)
    fast_path.add_handler("bf.madd", bf_madd)
    fast_path.add_handler("bf.exists", bf_exists)
    fast_path.add_handler("bf.mexists", bf_mexists)
    fast_path.add_handler("cf.add", cf_add)
    fast_path.add_handler("cf.exists", cf_exists)
    fast_path.add_handler("cms.incrby", cms_incrby)
    fast_path.add_handler("cms.query", cms_query)
    fast_path.add_handler("topk.add", topk_add_items)
    fast_path.add_handler("tdigest.add", tdigest_add)
    fast_path.add_handler("tdigest.quantile", tdigest_quantile)
