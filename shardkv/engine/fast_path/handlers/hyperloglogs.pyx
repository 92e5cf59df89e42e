"""Handlers for HyperLogLogs (``values.hyperloglog``)."""

from cpython.bytearray cimport PyByteArray_CheckExact, PyByteArray_FromStringAndSize
from libc.math cimport floor
from libc.stdint cimport uint64_t, uint8_t
from libc.string cimport memcmp, memcpy, memmove, memset

from ....keyspace.key_usage import READ_STAMPS_PAUSED
from ....keyspace.table.compact cimport AS_OBJECT, AS_TEXT
from ....values.hyperloglog import new_sketch
from ....values.kernels cimport register_of, unite_registers
from ..core cimport FastPath
from ..keyspace cimport KEYS_MAX, count_hit, count_miss, is_reported, record_access
from .long_calls cimport begin_call, end_call
from .many_keys cimport drop_keys, make_keys, seek_keys
from ..output cimport DONE, FALLBACK, add_reply, add_reply_integer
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


cdef struct Mark:  #: An opcode of a sparse HyperLogLog, from which a search for a later register can start.
    Py_ssize_t offset
    int first  #: The first register that the opcode covers.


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


cdef inline int raise_sparse(HyperLogLog *hll, int index, int rank, Py_ssize_t limit, Mark *mark) noexcept:
    """Raise a register as ``SparseWriter.raise_to`` does. Return whether it has changed, or -1 if the HyperLogLog is
    corrupt or must become dense. ``mark`` must be the first opcode or end before the register. A change moves it to
    the opcode before the register."""
    cdef uint8_t *at = hll.text + mark.offset
    cdef uint8_t *end = hll.text + hll.size
    cdef uint8_t *before = at
    cdef uint8_t[GROWTH_MAX + 1] made
    cdef int wanted = index
    index -= mark.first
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
    mark[0] = Mark(before - hll.text, wanted - index - (0 if before == at else span_of(before)))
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


cdef inline bint unite(uint8_t *registers, HyperLogLog *hll) noexcept:
    """Raise registers of one byte each to those of a HyperLogLog. Return False if it is corrupt."""
    return unite_registers(registers, hll.text + <int>HEADER, hll.size - <int>HEADER, hll.is_sparse)


cdef inline bint read_registers(uint8_t *registers, HyperLogLog *hll) noexcept:
    memset(registers, 0, REGISTERS)
    return unite(registers, hll)


cdef void write_dense(uint8_t *text, const uint8_t *registers) noexcept:
    """Replace all registers of a dense HyperLogLog."""
    cdef uint8_t *at = text + <int>HEADER
    cdef uint64_t eight
    cdef int index
    for index in range(0, <int>REGISTERS, 8):
        memcpy(&eight, registers + index, 8)
        eight = eight & 0x003F003F003F003FULL | eight >> 2 & 0x0FC00FC00FC00FC0ULL
        eight = eight & 0x00000FFF00000FFFULL | eight >> 4 & 0x00FFF00000FFF000ULL
        eight = eight & 0x0000000000FFFFFFULL | eight >> 8 & 0x0000FFFFFF000000ULL
        memcpy(at, &eight, 6)
        at += 6


cdef bytearray replace_by_dense(HyperLogLog *hll, const uint8_t *registers):
    """Point ``hll`` at a new dense HyperLogLog with the same header and these registers, and return that."""
    cdef bytearray dense = PyByteArray_FromStringAndSize(NULL, DENSE)
    cdef uint8_t *text = dense
    memcpy(text, hll.text, HEADER)
    text[4] = 0
    write_dense(text, registers)
    hll[0] = HyperLogLog(text, DENSE, False, True)
    return dense


cdef bytearray make_dense(HyperLogLog *hll):
    """Point ``hll`` at a dense copy of itself, and return that copy. Return None if it is corrupt."""
    cdef uint8_t[REGISTERS] registers
    return replace_by_dense(hll, registers) if read_registers(registers, hll) else None


cdef inline Py_ssize_t sparse_limit(FastPath fast_path) noexcept:
    return min(fast_path.sparse_most, <long>SPARSE_MAX)


cdef int store_changed(FastPath fast_path, Request *request, HyperLogLog *hll, bytearray converted) except -1:
    """Store a HyperLogLog whose registers may have changed. ``converted`` is its new dense value, or None."""
    hll.text[<int>HEADER - 1] |= 0x80
    return store(fast_path, request, hll) if converted is None else fast_path.put(request, converted)


cdef int pfadd(FastPath fast_path, Request *request) except -1:
    cdef uint8_t[SPARSE_MAX] buffer
    cdef HyperLogLog hll = HyperLogLog(EMPTY, len(EMPTY), True, False)
    cdef bytearray converted = None
    cdef Mark mark
    cdef int i, index, rank, raised, changes = request.value == NULL
    if request.value != NULL and not open_hyperloglog(request, &hll):
        return FALLBACK
    cdef bint is_editable = make_editable(&hll, buffer)
    if hll.is_sparse and not is_editable:
        return FALLBACK
    for i in range(2, request.count):
        index = register_of(request.word[i].text, request.word[i].size, &rank)
        if hll.is_sparse:
            mark = Mark(HEADER, 0)
            raised = raise_sparse(&hll, index, rank, sparse_limit(fast_path), &mark)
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
        store_changed(fast_path, request, &hll, converted)
        fast_path.record_write(request, changes)
    else:
        record_access(fast_path, request)
    return add_reply_integer(fast_path, changes > 0)


# ---- counting

cdef void count_registers(const uint8_t *registers, int *counts) noexcept:
    """Count how many registers of one byte each have each value."""
    cdef int[4][64] parts  # With one table, each increment would wait for the previous one of the same value.
    cdef uint64_t eight
    cdef int index, part, zeros = 0
    memset(parts, 0, sizeof(parts))
    for index in range(0, <int>REGISTERS, 8):
        memcpy(&eight, registers + index, 8)
        if not eight:
            zeros += 8
            continue
        for part in range(4):
            parts[part][registers[index + part]] += 1
            parts[part][registers[index + part + 4]] += 1
    for index in range(64):
        counts[index] = parts[0][index] + parts[1][index] + parts[2][index] + parts[3][index]
    counts[0] += zeros


cdef bint count_ranks(HyperLogLog *hll, int *counts) noexcept:
    """Count how many registers have each value. Return False if the HyperLogLog is corrupt."""
    cdef uint8_t *at = hll.text + <int>HEADER
    cdef uint8_t *end = hll.text + hll.size
    cdef int left = REGISTERS
    cdef uint8_t[REGISTERS] registers
    if not hll.is_sparse:
        read_registers(registers, hll)
        count_registers(registers, counts)
        return True
    memset(counts, 0, 64 * sizeof(int))
    while left > 0 and at < end and at + opcode_size(at) <= end:
        counts[value_in(at)] += span_of(at)
        left -= span_of(at)
        at += opcode_size(at)
    return not left and at == end


cdef inline bint is_very_large(int *counts) noexcept:
    """Whether a count may need the further cases of ``hyperloglog.cardinality``."""
    return counts[<int>RANK_BITS + 1] or not counts[0] + counts[1] + counts[2]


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


cdef int count_one(FastPath fast_path, Request *request) except -1:
    """Handle PFCOUNT of one key. If the cached count is stale, store the new one and propagate the request."""
    cdef uint8_t[SPARSE_MAX] buffer
    cdef int[64] counts
    cdef HyperLogLog hll
    cdef uint64_t count
    if request.value == NULL:
        return count_miss(fast_path) and add_reply_integer(fast_path, 0)
    if not open_hyperloglog(request, &hll):
        return FALLBACK
    memcpy(&count, hll.text + <int>COUNT_AT, 8)
    if count >> 63:
        if is_reported(fast_path, request) or fast_path.followed_prefixes or not make_editable(&hll, buffer):
            return FALLBACK
        if not count_ranks(&hll, counts) or is_very_large(counts):
            return FALLBACK
        count = estimate(counts)
        memcpy(hll.text + <int>COUNT_AT, &count, 8)
        store(fast_path, request, &hll)
        fast_path.add_dirty(1)
        fast_path.propagate(request.start, request.end - request.start)
    count_hit(fast_path, request)
    return add_reply_integer(fast_path, count)


# ---- unions

cdef struct Union:
    Request *keys
    int count
    bint has_dense
    uint8_t[REGISTERS] registers

#: Answers a request from the union of its keys, or changes nothing and returns FALLBACK.
ctypedef int (*UseUnion)(FastPath fast_path, Request *request, Union *united) except -1


cdef int with_union(FastPath fast_path, Request *request, UseUnion use) except -1:
    """Unite the HyperLogLogs at all keys of a request, and let ``use`` answer it."""
    cdef Request[KEYS_MAX] few
    cdef Union united
    cdef HyperLogLog hll
    cdef int i
    united.count, united.has_dense = request.count - 1, False
    cdef double started = begin_call(fast_path, <long long>united.count * <int>REGISTERS)
    united.keys = make_keys(request, few, united.count)
    fast_path.writing = False  # The further keys are only read.
    try:
        if not seek_keys(fast_path, united.keys, 1, united.count):
            return FALLBACK
        memset(united.registers, 0, REGISTERS)
        for i in range(united.count):
            if united.keys[i].value == NULL:
                if fast_path.reports_details:
                    return FALLBACK  # The miss may need a keyspace event.
            elif open_hyperloglog(&united.keys[i], &hll) and unite(united.registers, &hll):
                united.has_dense |= not hll.is_sparse
            else:
                return FALLBACK
        return use(fast_path, request, &united) and end_call(fast_path, request, started)
    finally:
        drop_keys(united.keys, united.count)


cdef int count_lookups(FastPath fast_path, Union *united) except -1:
    cdef int i
    for i in range(united.count):
        if united.keys[i].value == NULL:
            count_miss(fast_path)
        else:
            count_hit(fast_path, &united.keys[i])
    return DONE


cdef int count_union(FastPath fast_path, Request *request, Union *united) except -1:
    cdef int[64] counts
    count_registers(united.registers, counts)
    if is_very_large(counts):
        return FALLBACK
    return count_lookups(fast_path, united) and add_reply_integer(fast_path, estimate(counts))


cdef bint merge_sparse(HyperLogLog *hll, const uint8_t *registers, Py_ssize_t limit) noexcept:
    """Raise the registers of a valid sparse HyperLogLog in ascending order. Return False if it must become dense."""
    cdef uint8_t[REGISTERS] own
    cdef Mark mark = Mark(HEADER, 0)
    cdef int start, index
    read_registers(own, hll)
    for start in range(0, <int>REGISTERS, 8):
        if memcmp(own + start, registers + start, 8) == 0:
            continue
        for index in range(start, start + 8):
            if registers[index] > own[index]:
                if index < mark.first + span_of(hll.text + mark.offset):
                    mark = Mark(HEADER, 0)
                if raise_sparse(hll, index, registers[index], limit, &mark) < 0:
                    return False
    return True


cdef int store_union(FastPath fast_path, Request *request, Union *united) except -1:
    """Store the union at the first key, which is a part of it."""
    cdef uint8_t[SPARSE_MAX] buffer
    cdef HyperLogLog hll = HyperLogLog(EMPTY, len(EMPTY), True, False)
    cdef bytearray converted = None
    if request.value != NULL:
        open_hyperloglog(request, &hll)
    if not make_editable(&hll, buffer):
        return FALLBACK
    if not hll.is_sparse:
        write_dense(hll.text, united.registers)
    elif united.has_dense or not merge_sparse(&hll, united.registers, sparse_limit(fast_path)):
        if not united.has_dense and fast_path.sparse_most > SPARSE_MAX:
            return FALLBACK
        converted = replace_by_dense(&hll, united.registers)
    count_lookups(fast_path, united)
    store_changed(fast_path, request, &hll, converted)
    fast_path.record_write(request, 1)
    return add_reply(fast_path, b"+OK\r\n", 5)


cdef int pfcount(FastPath fast_path, Request *request) except -1:
    return count_one(fast_path, request) if request.count == 2 else with_union(fast_path, request, count_union)


cdef int pfmerge(FastPath fast_path, Request *request) except -1:
    if fast_path.usage != NULL and READ_STAMPS_PAUSED[0]:
        return FALLBACK  # The handler of a write would stamp the keys that it only reads.
    return with_union(fast_path, request, store_union)


def install(FastPath fast_path):
    """Register the handlers."""
    fast_path.add_entry_handler("pfadd", pfadd)
    fast_path.add_entry_handler("pfcount", pfcount)
    fast_path.add_entry_handler("pfmerge", pfmerge)
