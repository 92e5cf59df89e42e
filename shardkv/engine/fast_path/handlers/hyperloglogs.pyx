"""Handlers for HyperLogLogs (``values.hyperloglog``)."""

from cpython.bytearray cimport PyByteArray_CheckExact
from libc.math cimport floor
from libc.stdint cimport uint64_t, uint8_t
from libc.string cimport memcmp, memcpy, memmove, memset

from ....keyspace.table.compact cimport AS_OBJECT, AS_TEXT
from ....values.hyperloglog import become_dense, new_sketch
from ....values.kernels cimport register_of
from ..core cimport FastPath
from ..keyspace cimport count_hit, count_miss, is_reported, record_access
from ..output cimport FALLBACK, add_reply_integer
from .string_ranges cimport view_string
from ..requests cimport Request

cdef enum:
    HEADER = 16
    COUNT_AT = 8  #: The offset of the cached count, whose highest bit marks it as stale.
    REGISTERS = 16384
    DENSE = HEADER + 12288  #: The bytes of a dense HyperLogLog. A register has six bits, the lowest first.
    RANK_BITS = 50
    VALUE_MAX = 32  #: The largest value of a sparse register.
    JOINED = 5  #: The number of opcodes that are checked for merging after a change.
    SPARSE_MAX = 4096  #: The most bytes of a sparse HyperLogLog that is edited here.
    GROWTH_MAX = 4  #: The most bytes that one changed register adds to a sparse HyperLogLog.

cdef bytes EMPTY = bytes(new_sketch())


cdef struct HyperLogLog:
    uint8_t *text
    Py_ssize_t size
    bint is_sparse
    bint is_mutable  #: The value is a ``bytearray``.


cdef bint open_hyperloglog(Request *request, HyperLogLog *hll) except -1:
    hll.is_mutable = request.entry.kind == AS_OBJECT and PyByteArray_CheckExact(<object>request.value)
    if not view_string(request, <char **>&hll.text, &hll.size):
        return False
    if hll.size < HEADER or memcmp(hll.text, b"HYLL", 4) != 0:
        return False
    hll.is_sparse = hll.text[4] == 1
    return hll.is_sparse or (hll.text[4] == 0 and hll.size == DENSE)


cdef bint make_editable(HyperLogLog *hll, uint8_t *buffer) noexcept:
    """Prepare a HyperLogLog for changes, or return False. A dense one is changed in place, a sparse one in ``buffer``,
    which has SPARSE_MAX bytes."""
    if not hll.is_sparse:
        return hll.is_mutable
    if hll.is_mutable or hll.size > SPARSE_MAX:
        return False
    hll.text = <uint8_t *>memcpy(buffer, hll.text, hll.size)
    return True


cdef int store(FastPath fast_path, Request *request, HyperLogLog *hll) except -1:
    return fast_path.embed(request, AS_TEXT, hll.text, hll.size, 0) if hll.is_sparse else 0


# ---- registers

cdef inline int dense_register(uint8_t *text, int index) noexcept:
    cdef uint8_t *at = text + <int>HEADER + (index * 6 >> 3)
    cdef int shift = index * 6 & 7
    return (at[0] | at[<int>(shift > 2)] << 8) >> shift & 63  # The last register ends in the last byte.


cdef bint raise_dense(uint8_t *text, int index, int rank) noexcept:
    cdef uint8_t *at = text + <int>HEADER + (index * 6 >> 3)
    cdef int shift = index * 6 & 7, old = dense_register(text, index)
    if old < rank:
        at[0] ^= <uint8_t>((old ^ rank) << shift)
        at[<int>(shift > 2)] ^= <uint8_t>((old ^ rank) << shift >> 8)
    return old < rank


cdef inline int opcode_size(uint8_t *at) noexcept:
    return 2 if at[0] & 0xC0 == 0x40 else 1


cdef inline int span_of(uint8_t *at) noexcept:
    return (at[0] & 3 if at[0] & 0x80 else (at[0] & 0x3F) << 8 | at[1] if at[0] & 0x40 else at[0]) + 1


cdef inline int value_in(uint8_t *at) noexcept:
    return (at[0] >> 2 & 31) + 1 if at[0] & 0x80 else 0


cdef uint8_t *write_run(uint8_t *at, int value, int length) noexcept:
    if not length:
        return at
    if not value and length > 64:
        at[0] = 0x40 | (length - 1) >> 8
        at += 1
    at[0] = <uint8_t>(0x80 | (value - 1) << 2 | length - 1 if value else length - 1)
    return at + 1


cdef int raise_sparse(HyperLogLog *hll, int index, int rank, Py_ssize_t limit) noexcept:
    """Raise a register as ``SparseWriter.raise_to`` does. Return whether it has changed, or -1 if the HyperLogLog is
    corrupt or must become dense."""
    cdef uint8_t *at = hll.text + <int>HEADER
    cdef uint8_t *end = hll.text + hll.size
    cdef uint8_t *before = at
    cdef uint8_t[GROWTH_MAX + 1] made
    while at < end and at + opcode_size(at) <= end and index >= span_of(at):
        index -= span_of(at)
        before, at = at, at + opcode_size(at)
    if at == end or at + opcode_size(at) > end or rank > VALUE_MAX:
        return -1
    cdef int value = value_in(at), old = opcode_size(at)
    if value >= rank:
        return False
    cdef int size = write_run(write_run(write_run(made, value, index), rank, 1), value, span_of(at) - index - 1) - made
    if size > old and hll.size + size - old > limit:
        return -1
    memmove(at + size, at + old, end - at - old)
    memcpy(at, made, size)
    end += size - old
    at = before
    for _ in range(JOINED):
        if at + 1 >= end:
            break
        if at[0] & 0x80 and at[0] | 3 == at[1] | 3 and span_of(at) + span_of(at + 1) <= 4:
            at[0] += span_of(at + 1)
            end -= 1
            memmove(at + 1, at + 2, end - at - 1)
        else:
            at += opcode_size(at)
    hll.size = end - hll.text
    return True


cdef bytearray make_dense(HyperLogLog *hll):
    """Point ``hll`` at a dense copy of itself, and return that copy. Return None if it is corrupt."""
    cdef int[64] counts
    if not count_ranks(hll, counts):
        return None
    cdef bytearray dense = bytearray(hll.text[: hll.size])
    become_dense(dense)
    hll[0] = HyperLogLog(dense, len(dense), False, True)
    return dense


cdef int pfadd(FastPath fast_path, Request *request) except -1:
    cdef uint8_t[SPARSE_MAX] buffer
    cdef HyperLogLog hll = HyperLogLog(EMPTY, len(EMPTY), True, False)
    cdef bytearray converted = None
    cdef int i, index, rank, raised, changes = request.value == NULL
    if request.value != NULL and not open_hyperloglog(request, &hll):
        return FALLBACK
    cdef bint is_editable = make_editable(&hll, buffer)
    if hll.is_sparse and not is_editable:
        return FALLBACK
    for i in range(2, request.count):
        index = register_of(request.word[i].text, request.word[i].size, &rank)
        if hll.is_sparse:
            raised = raise_sparse(&hll, index, rank, min(fast_path.sparse_most, <long>SPARSE_MAX))
            if raised < 0 and fast_path.sparse_most <= SPARSE_MAX and (converted := make_dense(&hll)) is not None:
                raised = raise_dense(hll.text, index, rank)
        elif is_editable:
            raised = raise_dense(hll.text, index, rank)
        else:
            raised = -<int>(dense_register(hll.text, index) < rank)
        if raised < 0:
            return FALLBACK
        changes += raised
    if changes:
        hll.text[<int>HEADER - 1] |= 0x80
        if converted is None:
            store(fast_path, request, &hll)
        else:
            fast_path.put(request, converted)
        fast_path.record_write(request, changes)
    else:
        record_access(fast_path, request)
    return add_reply_integer(fast_path, changes > 0)


# ---- counting

cdef bint count_ranks(HyperLogLog *hll, int *counts) noexcept:
    """Count how many registers have each value. Return False if the HyperLogLog is corrupt."""
    cdef uint8_t *at = hll.text + <int>HEADER
    cdef uint8_t *end = hll.text + hll.size
    cdef int index, left = REGISTERS
    memset(counts, 0, 64 * sizeof(int))
    if not hll.is_sparse:
        for index in range(REGISTERS):
            counts[dense_register(hll.text, index)] += 1
        return True
    while left > 0 and at < end and at + opcode_size(at) <= end:
        counts[value_in(at)] += span_of(at)
        left -= span_of(at)
        at += opcode_size(at)
    return not left and at == end


cdef uint64_t estimate(int *counts) noexcept:
    """Estimate the count with the same operations as ``hyperloglog.cardinality``. No register may be full."""
    cdef double total = 0, share = counts[0] / <double>REGISTERS, sigma = share, before = -1, weight = 1
    cdef int rank
    if share == 1:
        return 0
    for rank in range(RANK_BITS, 0, -1):
        total = (total + counts[rank]) * 0.5
    while sigma != before:
        share *= share
        before = sigma
        sigma += share * weight
        weight += weight
    total = 0.721347520444481703680 * <double>REGISTERS * <double>REGISTERS / (total + <double>REGISTERS * sigma)
    return <uint64_t>floor(total) + (total - floor(total) >= 0.5)


cdef int pfcount(FastPath fast_path, Request *request) except -1:
    """Handle PFCOUNT of one key. If the cached count is stale, store the new one and propagate the request."""
    cdef uint8_t[SPARSE_MAX] buffer
    cdef int[64] counts
    cdef HyperLogLog hll
    cdef uint64_t count
    if request.count != 2:
        return FALLBACK
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    if not open_hyperloglog(request, &hll):
        return FALLBACK
    memcpy(&count, hll.text + <int>COUNT_AT, 8)
    if count >> 63:
        if is_reported(fast_path, request) or fast_path.followed_prefixes or not make_editable(&hll, buffer):
            return FALLBACK
        if not count_ranks(&hll, counts) or counts[<int>RANK_BITS + 1] or not counts[0] + counts[1] + counts[2]:
            return FALLBACK  # The estimate has more cases for very large counts.
        count = estimate(counts)
        memcpy(hll.text + <int>COUNT_AT, &count, 8)
        store(fast_path, request, &hll)
        fast_path.add_dirty(1)
        fast_path.propagate(request.start, request.end - request.start)
    count_hit(fast_path, request)
    return add_reply_integer(fast_path, count)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("pfadd", pfadd)
    fast_path.add_entry_handler("pfcount", pfcount)
