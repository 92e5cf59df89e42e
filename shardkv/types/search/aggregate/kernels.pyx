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


def count_rows(list counts not None, groups):
    cdef Py_ssize_t group
    for group in groups:
        counts[group] = <double>counts[group] + 1


def add_numbers(list states not None, groups, numbers):
    cdef Py_ssize_t at, group
    cdef list state
    for at, group in enumerate(groups):
        state = states[group]
        state[0] = <double>state[0] + <double>numbers[at]
        state[1] = <double>state[1] + 1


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
    for at, value in enumerate(values):
        if type(value) is not type(bound) or not (value > bound if ascends else value < bound):
            found.append(at)
    return found
