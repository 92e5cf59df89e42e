# Compiled versions of loops_pure.py; part of kernels.pyx.

cdef enum:
    SORT_BUDGET = 512

cdef struct Node:
    double mean
    double weight


cdef inline double *doubles_of(array numbers, Py_ssize_t count) except NULL:
    require(0 < count <= len(numbers))
    return numbers.data.as_doubles


cdef inline double blend(double low, double high, double share, double estimate) noexcept:
    if not isfinite(estimate):
        estimate = low * (1 - share) + high * share
    return low if estimate < low else high if estimate > high else estimate


cdef inline double margin(double weight) noexcept:
    return 0.5 if weight == 1 else 0.0


cdef int compare_nodes(const void *left, const void *right) noexcept nogil:
    cdef Node one = (<Node *>left)[0], other = (<Node *>right)[0]
    if one.mean != other.mean:
        return -1 if one.mean < other.mean else 1
    return (one.weight > other.weight) - (one.weight < other.weight)


cdef Py_ssize_t quicksort(Node *nodes, Py_ssize_t first, Py_ssize_t last, Py_ssize_t budget) noexcept:
    """Returns what is left of the budget. Only the smaller part is sorted by recursion, which bounds the depth."""
    cdef Py_ssize_t middle, split, index
    cdef Node pivot
    while first < last and budget >= 0:
        budget -= last - first
        middle, split = (first + last) // 2, first
        pivot = nodes[middle]
        nodes[middle] = nodes[last]
        for index in range(first, last):
            if nodes[index].mean < pivot.mean:
                nodes[index], nodes[split] = nodes[split], nodes[index]
                split += 1
        nodes[last] = nodes[split]
        nodes[split] = pivot
        if split < middle:
            budget = quicksort(nodes, first, split - 1, budget)
            first = split + 1
        else:
            budget = quicksort(nodes, split + 1, last, budget)
            last = split - 1
    return budget


def tdigest_compress(array all_means, array all_weights, Py_ssize_t count, double total, double compression):
    cdef double *means = doubles_of(all_means, count)
    cdef double *weights = doubles_of(all_weights, count)
    cdef double scale = compression / (2 * M_PI * total * log(total)), before = 0, mean, weight, joint, start, end
    cdef Py_ssize_t i, last = 0
    cdef Node *nodes = <Node *>PyMem_Malloc(count * sizeof(Node))
    if nodes == NULL:
        raise MemoryError
    for i in range(count):
        nodes[i] = Node(means[i], weights[i])
    if quicksort(nodes, 0, count - 1, SORT_BUDGET * count) < 0:
        qsort(nodes, count, sizeof(Node), compare_nodes)
    means[0], weights[0] = nodes[0].mean, nodes[0].weight
    for i in range(1, count):
        mean, weight = nodes[i].mean, nodes[i].weight
        joint = weights[last] + weight
        start, end = before / total, (before + joint) / total
        if joint * scale <= start * (1 - start) and joint * scale <= end * (1 - end):
            means[last] = blend(means[last], mean, weight / joint, means[last] + (mean - means[last]) * weight / joint)
            weights[last] = joint
        else:
            before += weights[last]
            last += 1
            means[last], weights[last] = mean, weight
    PyMem_Free(nodes)
    return last + 1


def tdigest_value(array all_means, array all_weights, Py_ssize_t count, double rank):
    cdef double *means = doubles_of(all_means, count)
    cdef double *weights = doubles_of(all_weights, count)
    cdef double centre = weights[0] / 2, next_centre, low, high, behind, ahead
    cdef Py_ssize_t left
    for left in range(count - 1):
        next_centre = centre + (weights[left] + weights[left + 1]) / 2
        if next_centre > rank:
            low, high = means[left], means[left + 1]
            behind, ahead = rank - centre - margin(weights[left]), next_centre - rank - margin(weights[left + 1])
            if behind < 0 or ahead <= 0:
                return low if behind < 0 else high
            return blend(low, high, behind / (ahead + behind), (low * ahead + high * behind) / (ahead + behind))
        centre = next_centre
    return means[count - 1]


def tdigest_rank(array all_means, array all_weights, Py_ssize_t count, double value):
    cdef double *means = doubles_of(all_means, count)
    cdef double *weights = doubles_of(all_weights, count)
    cdef double below = 0, equal = 0, low, high, start, span
    cdef Py_ssize_t right = 0
    while right < count and means[right] <= value:
        if means[right] < value:
            below += weights[right]
        else:
            equal += weights[right]
        right += 1
    if equal or right == 0 or right == count:
        return below + equal / 2
    low, high = means[right - 1], means[right]
    start = below - weights[right - 1] / 2 + margin(weights[right - 1])
    span = below + weights[right] / 2 - margin(weights[right]) - start
    if isfinite(span * (high - low)):
        return start + span * (value - low) / (high - low)
    return start + span * ((value / 2 - low / 2) / (high / 2 - low / 2))
