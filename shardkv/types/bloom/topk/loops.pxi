# Compiled versions of loops_pure.py; part of kernels.pyx.

cdef enum:
    TOPK_SEED = 1919

cdef struct Cell:
    uint32_t fingerprint
    uint32_t count


cdef inline Cell *pairs_of(array numbers, size_t count) except NULL:
    require(0 < count == <size_t>len(numbers) // 2)
    return <Cell *>numbers.data.as_uints


cdef inline double next_draw(uint32_t *draws) noexcept:
    draws[0] += 1
    cdef uint64_t counter = draws[0]
    return ((murmur64(<char *>&counter, 8, TOPK_SEED) >> 12) + 0.5) / <double>(1ULL << 52)


cdef inline uint32_t failures(double chance, double draw, uint32_t trials) noexcept:
    if draw < chance:
        return 0
    if trials == 1 or chance == 0:
        return trials
    return <uint32_t>min(log(1 - draw) / log1p(-chance), <double>trials)


cdef uint32_t count_in(Cell *cell, uint32_t fingerprint, uint32_t increment, double decay, uint32_t *draws) noexcept:
    while cell.count and cell.fingerprint != fingerprint:
        if increment:
            increment -= failures(pow(decay, cell.count), next_draw(draws), increment)
        if not increment:
            return 0
        cell.count -= 1
        if cell.count:
            increment -= 1
    cell.fingerprint = fingerprint
    cell.count = min(<uint64_t>cell.count + increment, <uint64_t>UINT32_MAX)
    return cell.count


cdef int sift_down(Cell *heap, list items, Py_ssize_t start) except -1:
    cdef Py_ssize_t parent = start, child
    while 2 * parent + 1 < len(items):
        child = 2 * parent + 1
        if child + 1 < len(items) and heap[child].count > heap[child + 1].count:
            child += 1
        if heap[child].count > heap[parent].count or (heap[child].count == heap[parent].count and parent != start):
            break
        heap[parent], heap[child] = heap[child], heap[parent]
        items[parent], items[child] = items[child], items[parent]
        parent = child
    return 0


cdef Py_ssize_t index_in(Cell *heap, list items, bytes item, uint32_t fingerprint) except -2:
    cdef Py_ssize_t index
    for index in range(len(items)):
        if heap[index].fingerprint == fingerprint and items[index] == item:
            return index
    return -1


def topk_find(top, bytes item not None):
    cdef list items = top.items
    return index_in(pairs_of(top.heap, len(items)), items, item, murmur32(item, len(item), TOPK_SEED))


def topk_add(top, bytes item not None, uint32_t increment):
    cdef list items = top.items
    cdef size_t width = top.width, depth = top.depth, row
    cdef Cell *table = pairs_of(top.table, width * depth)
    cdef Cell *heap = pairs_of(top.heap, len(items))
    cdef uint32_t fingerprint = murmur32(item, len(item), TOPK_SEED), draws = top.draws, count = 0
    cdef double decay = top.decay
    cdef Py_ssize_t index
    for row in range(depth):
        count = max(count, count_in(table + cell_of(item, len(item), width, row), fingerprint, increment, decay, &draws))
    top.draws = draws
    if count < heap[0].count:
        return None
    index, expelled = index_in(heap, items, item, fingerprint), None
    if index < 0:
        index, expelled = 0, items[0]
        items[0], heap[0].fingerprint = item, fingerprint
        top.item_bytes += len(item) - len(expelled or b"")
    heap[index].count = count
    sift_down(heap, items, index)
    return expelled


def topk_count(top, bytes item not None):
    cdef size_t width = top.width, depth = top.depth, row
    cdef Cell *table = pairs_of(top.table, width * depth)
    cdef uint32_t fingerprint = murmur32(item, len(item), TOPK_SEED), count = 0
    cdef Cell cell
    for row in range(depth):
        cell = table[cell_of(item, len(item), width, row)]
        if cell.fingerprint == fingerprint:
            count = max(count, cell.count)
    return count
