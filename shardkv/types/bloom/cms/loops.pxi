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


def cms_merge(list sources not None, list weights not None):
    cdef int64_t[MERGE_BLOCK] totals
    cdef int64_t weight, term
    cdef Py_ssize_t start, count, i
    cdef array source, merged
    require(len(sources) > 0)
    merged = clone(sources[0], len(sources[0]), False)
    for start in range(0, len(merged), MERGE_BLOCK):
        count = min(<Py_ssize_t>MERGE_BLOCK, len(merged) - start)
        for i in range(count):
            totals[i] = 0
        for source, weight in zip(sources, weights):
            require(len(source) == len(merged))
            for i in range(count):
                if product_overflows(source.data.as_uints[start + i], weight, &term):
                    return None
                if sum_overflows(totals[i], term, &totals[i]):
                    return None
        for i in range(count):
            if <uint64_t>totals[i] > UINT32_MAX:
                return None
            merged.data.as_uints[start + i] = totals[i]
    return merged
