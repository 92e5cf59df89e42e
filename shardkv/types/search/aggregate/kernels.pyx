# cython: language_level=3, wraparound=False, annotation_typing=False
"""plain_kernels.py, compiled."""


def look_up(dict table not None, keys):
    return [table.get(key) for key in keys]


def has_none(values):
    for value in values:
        if value is None:
            return True
    return False


def all_of_type(values, kind):
    for value in values:
        if type(value) is not kind:
            return False
    return True


def count_rows(double[::1] counts, groups):
    cdef Py_ssize_t group
    for group in groups:
        counts[group] += 1


def add_numbers(double[::1] sums, groups, numbers):
    cdef Py_ssize_t at, group
    for at, group in enumerate(groups):
        sums[group] += <double>numbers[at]


def keep_least(list least not None, groups, numbers, double sign):
    cdef Py_ssize_t at, group
    cdef double number
    for at, group in enumerate(groups):
        number = sign * <double>numbers[at]
        if number < <double>least[group]:
            least[group] = number


def not_beyond(values, bound, bint ascends):
    cdef Py_ssize_t at
    cdef list found = []
    cdef bint numeric = type(bound) is float
    cdef double sign = 1 if ascends else -1, limit = sign * <double>bound if numeric else 0
    for at, value in enumerate(values):
        if numeric and type(value) is float:
            if not sign * <double>value > limit:
                found.append(at)
        elif type(value) is not type(bound) or not (value > bound if ascends else value < bound):
            found.append(at)
    return found


def gather(dict blocks not None, int bits, dict column not None, const unsigned int[::1] docs):
    """A block is a list, or an array of doubles with NaN for None."""
    cdef Py_ssize_t at, current = -1, mask = (1 << bits) - 1
    cdef const double[::1] numbers
    cdef list found = [None] * docs.shape[0]
    cdef double number
    for at in range(docs.shape[0]):
        if docs[at] >> bits != current:
            current = docs[at] >> bits
            block = blocks.get(current)
            if block is not None and type(block) is not list:
                numbers = block
        if block is None:
            found[at] = column.get(docs[at])
        elif type(block) is list:
            found[at] = (<list>block)[docs[at] & mask]
        else:
            number = numbers[docs[at] & mask]
            if number == number:
                found[at] = number
    return found
