# Compiled versions of loops_pure.py; part of kernels.pyx.

cdef extern from *:
    bint product_overflows "__builtin_mul_overflow"(int64_t, int64_t, int64_t *) noexcept
    bint sum_overflows "__builtin_add_overflow"(int64_t, int64_t, int64_t *) noexcept

cdef enum:
    MERGE_BLOCK = 1024  #: counters that are summed together


def cms_add(array counters not None, size_t width, bytes item not None, uint64_t increment):
    cdef uint32_t least = UINT32_MAX
    cdef uint32_t *counter
    cdef size_t row
    require(width > 0)
    for row in range(len(counters) // width):
        counter = <uint32_t *>counters.data.as_uints + cell_of(item, len(item), width, row)
        if increment:
            counter[0] = min(counter[0] + increment, <uint64_t>UINT32_MAX)
        least = min(least, counter[0])
    return least


cdef inline uint64_t cell_max(int size) noexcept:
    return (<uint64_t>1 << min(8 * size, 63)) - 1


cdef inline int64_t read_cell(array counters, int size, size_t cell) noexcept:
    if size == 4:
        return counters.data.as_uints[cell]
    if size == 8:
        return counters.data.as_longlongs[cell]
    return counters.data.as_ushorts[cell] if size == 2 else counters.data.as_uchars[cell]


cdef inline void write_cell(array counters, int size, size_t cell, int64_t count) noexcept:
    if size == 4:
        counters.data.as_uints[cell] = count
    elif size == 8:
        counters.data.as_longlongs[cell] = count
    elif size == 2:
        counters.data.as_ushorts[cell] = count
    else:
        counters.data.as_uchars[cell] = count


def cms_change(array counters not None, size_t width, bytes item not None, int64_t increment):
    cdef int size = counters.itemsize
    cdef int64_t count, least = cell_max(size)
    cdef size_t row, cell
    require(width > 0)
    for row in range(len(counters) // width):
        cell = cell_of(item, len(item), width, row)
        if sum_overflows(read_cell(counters, size, cell), increment, &count) or <uint64_t>count > cell_max(size):
            return None
        least = min(least, count)
    for row in range(len(counters) // width if increment else 0):
        cell = cell_of(item, len(item), width, row)
        write_cell(counters, size, cell, read_cell(counters, size, cell) + increment)
    return least


def cms_merge(list sources not None, list weights not None):
    cdef int64_t[MERGE_BLOCK] totals
    cdef int64_t weight, term
    cdef Py_ssize_t start, count, i
    cdef array source, merged
    require(len(sources) > 0)
    merged = clone(sources[0], len(sources[0]), False)
    cdef int size = merged.itemsize
    for start in range(0, len(merged), MERGE_BLOCK):
        count = min(<Py_ssize_t>MERGE_BLOCK, len(merged) - start)
        for i in range(count):
            totals[i] = 0
        for source, weight in zip(sources, weights):
            require(len(source) == len(merged) and source.itemsize == size)
            for i in range(count):
                if product_overflows(read_cell(source, size, start + i), weight, &term):
                    return None
                if sum_overflows(totals[i], term, &totals[i]):
                    return None
        for i in range(count):
            if <uint64_t>totals[i] > cell_max(size):
                return None
            write_cell(merged, size, start + i, totals[i])
    return merged
