"""``Query.walk`` for readers, compiled: runs a program (see ``programs``) over compact text and copies the matches.

It cannot pause, so it leaves large values and costly paths to Python, long before ``Budget`` is spent.
"""

cimport cython
from cpython.bytes cimport PyBytes_AS_STRING
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from libc.string cimport memcpy, strncmp

from . import nodes
from .filters import comparable
from .kernels cimport SIZE, Text, after_string, find, member_end
from .paging import text_of

cdef enum:
    KEYS, WILDCARD, SLICE, DESCENDANTS, FILTER, EXISTS, COMPARE

cdef enum:
    LESS = 1, EQUAL = 2, GREATER = 4, UNLIKE = 8

cdef enum:  # work, in bytes scanned
    MOST_WORK = 1_500_000, STEP = 24, PYTHON_CALL = 1000

cdef Py_ssize_t AT_ONCE = nodes.AT_ONCE


class LeftToPython(Exception):
    """The path is left to Python."""


cdef inline Text value_of(Text container, Text member) noexcept:
    return after_string(member) + 1 if container[0] == c"{" else member


cdef inline bint has_members(Text at) noexcept:
    return at[0] in b"[{" and at[1] not in b"]}"


cdef inline int outcome(double left, double right) noexcept:
    return LESS if left < right else GREATER if left > right else EQUAL


cdef inline char kind_of(Text at) noexcept:
    return c"0" if at[0] in b"-0123456789" else c"t" if at[0] == c"f" else at[0]


cdef bint short_number(Text at, double *number) noexcept:
    """Reads up to 15 digits without an exponent, which one division converts exactly."""
    cdef double digits = 0, scale = -1 if at[0] == c"-" else 1, step = 1
    at += at[0] == c"-"
    cdef Text start = at
    while at[0] in b".0123456789":
        if at[0] == c".":
            step = 10
        else:
            digits, scale = 10 * digits + (at[0] - c"0"), scale * step
        at += 1
    number[0] = digits / scale
    return at - start <= 15 and at[0] not in b"eE"


@cython.final
cdef class Matcher:
    cdef tuple program
    cdef Py_ssize_t work, used, room
    cdef char *out  # each match after a comma

    def __dealloc__(self):
        PyMem_Free(self.out)

    cdef inline int spend(self, Py_ssize_t work) except -1:
        self.work += work
        if self.work > MOST_WORK:
            raise LeftToPython
        return 0

    cdef inline Text end_of(self, Text at) except NULL:
        cdef Text end = member_end(at)
        self.spend(STEP + (end - at))
        return end

    cdef int emit(self, Text at) except -1:
        cdef Py_ssize_t size = self.end_of(at) - at, needed = self.used + size + 2
        cdef char *grown
        if needed > self.room:
            grown = <char *>PyMem_Realloc(self.out, 2 * needed + 256)
            if grown == NULL:
                raise MemoryError
            self.out, self.room = grown, 2 * needed + 256
        self.out[self.used] = c","
        memcpy(self.out + self.used + 1, at, size)
        self.used += size + 1
        return 0

    cdef Py_ssize_t length(self, Text at) except -1:
        """Of an array that has members."""
        cdef Py_ssize_t count = 0
        while at[0] != c"]":
            at = self.end_of(at + 1)
            count += 1
        return count

    cdef Text child(self, Text at, object key) except? NULL:
        cdef Py_ssize_t index
        cdef Text name
        self.spend(STEP)
        if at[0] != (c"{" if type(key) is bytes else c"[") or not has_members(at):
            return NULL
        if type(key) is bytes:
            name = PyBytes_AS_STRING(key)
            while at[0] != c"}":
                if at[2] == name[1] and strncmp(at + 1, name, len(<bytes>key)) == 0:
                    return at + len(<bytes>key) + 2
                at = self.end_of(at + 1)
            return NULL
        index = key
        if index < 0:
            index += self.length(at)
        while index > 0 and at[0] != c"]":
            at = self.end_of(at + 1)
            index -= 1
        return <Text>NULL if at[0] == c"]" else at + 1

    cdef int run(self, Py_ssize_t step, Text at) except -1:
        """Applies the instructions from ``step`` on to a value."""
        if step == len(self.program):
            return self.emit(at)
        cdef tuple instruction = <tuple>self.program[step]
        cdef int code = instruction[0]
        cdef Text found, member = at
        self.spend(STEP)
        if code == KEYS:
            for key in <tuple>instruction[1]:
                found = self.child(at, key)
                if found != NULL:
                    self.run(step + 1, found)
        elif code == DESCENDANTS:
            self.descend(step + 1, at, (<tuple>self.program[step + 1])[0] == FILTER)
        elif code == SLICE:
            if at[0] == c"[" and has_members(at):
                self.cut(step + 1, at, instruction[1])
        elif has_members(at):
            while member[0] not in b"]}":
                found = value_of(at, member + 1)
                if code == WILDCARD or self.holds(instruction, found):
                    self.run(step + 1, found)
                member = self.end_of(found)
        elif code == FILTER and at[0] not in b"[{" and self.holds(instruction, at):
            self.run(step + 1, at)
        return 0

    cdef Text descend(self, Py_ssize_t step, Text at, bint scalars) except NULL:
        """Runs on a value and on all below it. Returns its end."""
        cdef Text member = at
        if scalars or at[0] in b"[{":
            self.run(step, at)
        if not has_members(at):
            return self.end_of(at)
        cdef Text value
        while member[0] not in b"]}":
            value = value_of(at, member + 1)
            self.spend(value - member)
            member = self.descend(step, value, scalars)
        return member + 1

    cdef int cut(self, Py_ssize_t step, Text at, slice bounds) except -1:
        cdef Py_ssize_t start, stop, stride, index = 0
        cdef bint from_end = (bounds.start or 0) < 0 or (bounds.stop or 0) < 0
        start, stop, stride = bounds.indices(self.length(at) if from_end else MOST_WORK)
        while index < stop and at[0] != c"]":
            if index >= start and (index - start) % stride == 0:
                self.run(step, at + 1)
            at = self.end_of(at + 1)
            index += 1
        return 0

    cdef Text operand(self, object operand, Text at) except? NULL:
        if type(operand) is bytes:
            return PyBytes_AS_STRING(operand)
        for key in <tuple>operand:
            at = self.child(at, key)
            if at == NULL:
                break
        return at

    cdef bint holds(self, tuple condition, Text at) except -1:
        cdef int code = condition[0]
        self.spend(STEP)
        if code == EXISTS:
            return self.operand(condition[1], at) != NULL
        if code == COMPARE:
            return <int>condition[1] & self.compare(self.operand(condition[2], at), self.operand(condition[3], at)) != 0
        for conditions in <tuple>condition[1]:
            for each in <tuple>conditions:
                if not self.holds(<tuple>each, at):
                    break
            else:
                return True
        return False

    cdef int compare(self, Text left, Text right) except -1:
        cdef double one, other
        cdef Py_ssize_t at = 1
        if left == NULL or right == NULL or kind_of(left) != kind_of(right):
            return UNLIKE
        if left[0] in b"[{":
            raise LeftToPython
        if left[0] in b"tfn":
            return outcome(left[0], right[0])
        if left[0] == c'"':  # UTF-8 has the order of its code points
            while left[at] == right[at] and left[at] not in b'"\\':
                at += 1
            self.spend(at)
            if left[at] != c"\\" and right[at] != c"\\":
                return outcome(
                    0 if left[at] == c'"' else <unsigned char>left[at],
                    0 if right[at] == c'"' else <unsigned char>right[at],
                )
        elif short_number(left, &one) and short_number(right, &other):
            return outcome(one, other)
        self.spend(PYTHON_CALL)
        first, second = comparable(left[:self.end_of(left) - left], right[:self.end_of(right) - right])
        return LESS if first < second else GREATER if first > second else EQUAL


def match_at_once(root, tuple start not None, tuple program not None):
    node = find(root, start)
    if node is None:
        return b"[]"
    if type(node) is not bytes and (<tuple>node)[SIZE] > AT_ONCE:
        return None
    cdef bytes text = node if type(node) is bytes else text_of(node)
    cdef Matcher matcher = Matcher.__new__(Matcher)
    matcher.program = program
    try:
        matcher.run(0, text)
    except LeftToPython:
        return None
    if not matcher.used:
        return b"[]"
    matcher.out[0], matcher.out[matcher.used] = c"[", c"]"
    return matcher.out[:matcher.used + 1]
