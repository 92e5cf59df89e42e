# The matchers of patterns; part of kernels.pyx.

# ---- glob patterns (globs.py)

cdef inline int small(int byte) noexcept:
    return byte + 32 if c"A" <= byte <= c"Z" else byte


cdef inline bint same_byte(int one, int other, bint nocase) noexcept:
    return one == other or (nocase and small(one) == small(other))


cdef Text after_class(Text at, Text end, unsigned char byte, bint nocase) noexcept:
    """The position after a class if it accepts the byte, else NULL. ``at`` is just after the opening bracket."""
    cdef bint negated = at < end and at[0] == c"^", found = False
    cdef int first, last
    at += negated
    while at < end:
        if at[0] == c"\\" and at + 1 < end:
            found |= at[1] == byte
            at += 2
        elif at[0] == c"]":
            at += 1
            break
        elif at + 2 < end and at[1] == c"-":
            first, last = min(<signed char>at[0], <signed char>at[2]), max(<signed char>at[0], <signed char>at[2])
            if nocase:
                found |= small(first) <= small(<signed char>byte) <= small(last)
            else:
                found |= first <= <signed char>byte <= last
            at += 3
        else:
            found |= same_byte(at[0], byte, nocase)
            at += 1
    return at if found != negated else NULL


cdef inline Text after_place(Text at, Text end, unsigned char byte, bint nocase) noexcept:
    """The position after one place of a pattern if it accepts the byte, else NULL."""
    if at[0] == c"?":
        return at + 1
    if at[0] == c"[":
        return after_class(at + 1, end, byte, nocase)
    at += at[0] == c"\\" and at + 1 < end
    return at + 1 if same_byte(at[0], byte, nocase) else NULL


def glob_matches(bytes pattern not None, bint nocase, bytes text not None, /):
    """After a mismatch only the last star takes another byte."""
    cdef Text at = <Text>PyBytes_AS_STRING(pattern), end = at + len(pattern), after_star = NULL
    cdef Text byte = <Text>PyBytes_AS_STRING(text), text_end = byte + len(text), resumed = byte
    if byte == text_end:
        return at == end
    while byte < text_end:
        if at < end and at[0] == c"*":
            at += 1
            if at == end:
                return True
            after_star, resumed = at, byte
            continue
        at = after_place(at, end, byte[0], nocase) if at < end else NULL
        if at != NULL:
            byte += 1
        elif after_star == NULL:
            return False
        else:
            resumed += 1
            at, byte = after_star, resumed
    while at < end and at[0] == c"*":
        at += 1
    return at == end


# ---- regular expressions (regex_search.py)

cdef enum:
    ACCEPT = 0

cdef enum:
    EDGE, WORD, OTHER


cdef inline int kind_of_byte(unsigned char byte) noexcept:
    return WORD if c"a" <= small(byte) <= c"z" or c"0" <= byte <= c"9" or byte == c"_" else OTHER


cdef class Automaton:
    """Follows all active nodes of an NFA in step. It needs no cache, whose misses would cost more than that."""

    cdef readonly Py_ssize_t size
    cdef int entry
    cdef array tests  #: by node: the offset of its bytes in ``sets``, or the complement of its assertion's mask
    cdef array edges, first_edge
    cdef bytes sets
    cdef unsigned char[256] starts  #: the bytes at which a match can begin
    cdef array seen, todo, active
    cdef uint64 step  #: ``seen`` has this number for the nodes that were visited at the current position

    def __init__(self, nfa):
        offsets, tests, edges, first_edge = {}, [], [], [0]
        for condition, following in nfa.nodes:
            is_set = isinstance(condition, frozenset)
            tests.append(offsets.setdefault(condition, 256 * len(offsets)) if is_set else ~condition)
            edges += following
            first_edge.append(len(edges))
        cdef bytearray sets = bytearray(256 * len(offsets))
        for members, offset in offsets.items():
            for byte in members:
                sets[<int>offset + <int>byte] = 1
        for byte in nfa.first_bytes():
            self.starts[<int>byte] = 1
        self.size, self.entry, self.sets = len(tests), nfa.entry, bytes(sets)
        self.tests, self.edges, self.first_edge = array("i", tests), array("i", edges), array("i", first_edge)
        self.seen, self.active = array("Q", [0]) * self.size, array("i", [0]) * self.size
        self.todo = array("i", [0]) * (self.size + len(edges) + 1)

    def search(self, bytes text not None):
        return self.follow(text, 0, len(text) + 1, 0) < 0

    def advance(self, active, bytes text not None, Py_ssize_t start, Py_ssize_t stop):
        cdef int count = 0
        for node in active:
            self.active.data.as_ints[count] = node
            count += 1
        count = self.follow(text, start, min(stop, len(text) + 1), count)
        return None if count < 0 else frozenset(self.active[:count])

    cdef int follow(self, bytes whole, Py_ssize_t at, Py_ssize_t stop, int count) noexcept:
        """Advance ``count`` active nodes. Returns their new number, or -1 for a match."""
        cdef Text text = <Text>PyBytes_AS_STRING(whole), sets = <Text>PyBytes_AS_STRING(self.sets)
        cdef Py_ssize_t size = len(whole)
        cdef int *tests = self.tests.data.as_ints
        cdef int *edges = self.edges.data.as_ints
        cdef int *first_edge = self.first_edge.data.as_ints
        cdef int *todo = self.todo.data.as_ints
        cdef int *active = self.active.data.as_ints
        cdef uint64 *seen = self.seen.data.as_ulonglongs
        cdef int left, node, edge, situation
        while at < stop:
            if not count and at < size and not self.starts[text[at]]:
                at += 1
                continue
            situation = 3 * (kind_of_byte(text[at - 1]) if at else EDGE) + (kind_of_byte(text[at]) if at < size else EDGE)
            self.step += 1
            memcpy(todo, active, count * sizeof(int))
            todo[count] = self.entry
            left, count = count + 1, 0
            while left:
                left -= 1
                node = todo[left]
                if node == ACCEPT:
                    return -1
                if seen[node] == self.step:
                    continue
                seen[node] = self.step
                if tests[node] >= 0:
                    if at < size and sets[tests[node] + text[at]]:
                        active[count] = edges[first_edge[node]]
                        count += 1
                elif ~tests[node] >> situation & 1:
                    for edge in range(first_edge[node], first_edge[node + 1]):
                        todo[left] = edges[edge]
                        left += 1
            at += 1
        return count
