"""Validates JSON and copies it without white space, several times faster than decoding and encoding it.

Most tokens are in their compact form already; msgspec rewrites the others. At an error, a repeated name or anything
else unusual it leaves the text to Python. No loop passes the NUL that ends every bytes object.
"""

cimport cython
from cpython.mem cimport PyMem_Calloc, PyMem_Free, PyMem_Malloc
from libc.stdint cimport uint32_t, uint64_t
from libc.string cimport memcpy, strncmp

from .codec import rewritten

ctypedef const unsigned char *Text

cdef enum:
    SPARE = 1024  #: bytes by which rewritten numbers may lengthen the text
    PROBES = 32

#: Whether a byte stands for itself in a string, and is ASCII.
cdef bint[256] LITERAL = [32 <= byte < 128 and byte not in (34, 92) for byte in range(256)]


@cython.final
cdef class Copier:
    """Each method takes the start of a token or value and returns its end, or NULL to leave it to Python."""

    cdef Text start
    cdef Text copied  #: the input before this is in the output
    cdef char *out
    cdef Py_ssize_t size
    cdef Py_ssize_t rewrites
    cdef uint32_t *seen  #: a hash table with a fingerprint of each name and its object
    cdef size_t slots

    def __dealloc__(self):
        PyMem_Free(self.out)
        PyMem_Free(self.seen)

    cdef inline void omit(self, Text start, Text end) noexcept:
        memcpy(self.out + self.size, self.copied, start - self.copied)
        self.size += start - self.copied
        self.copied = end

    cdef inline Text spaces(self, Text start) noexcept:
        cdef Text at = start
        while at[0] in b" \t\r\n":
            at += 1
        if at != start:
            self.omit(start, at)
        return at

    cdef Text rewrite(self, Text start, Text end) except? NULL:
        self.rewrites += 1
        if self.rewrites > 8 + (end - self.start) // 48:
            return NULL  # one call for the whole text is cheaper
        cdef bytes token = rewritten(start[:end - start])
        self.omit(start, end)
        if token is None or self.size + len(token) > end - self.start + SPARE:
            return NULL
        memcpy(self.out + self.size, <char *>token, len(token))
        self.size += len(token)
        return end

    cdef Text string(self, Text start, bint is_name) except? NULL:
        cdef Text at = start + 1
        cdef bint compact = True
        while True:
            while LITERAL[at[0]]:
                at += 1
            if at[0] == c'"':
                return at + 1 if compact else self.rewrite(start, at + 1)
            if at[0] >= 128:
                compact = False
                at += 1
            elif at[0] != c"\\":
                return NULL
            elif at[1] in b'"\\bfnrt':
                at += 2
            elif at[1] in b"u/" and not is_name:  # names are compared as they are written
                compact = False
                at += 2
            else:
                return NULL

    cdef Text number(self, Text start) except? NULL:
        cdef Text first = start + (start[0] == c"-")
        cdef Text point = after_digits(first)
        cdef Text at = point
        if point == first or (first[0] == c"0" and point > first + 1):
            return NULL
        if point[0] not in b".eE":
            return <Text>NULL if point - start >= 20 or (first > start and first[0] == c"0") else point
        if point[0] == c".":
            # Up to 15 digits survive the conversion to a double and back.
            at = after_digits(point + 1)
            if point + 1 < at <= first + 16 and at[0] not in b"eE" and not starts_with(first, b"0.00000", 7):
                if (at - 1)[0] != c"0" or at == point + 2:
                    return at
        while at[0] in b"-+eE0123456789":
            at += 1
        return self.rewrite(start, at)

    cdef Text name(self, Text start, Text container) except? NULL:
        """A name that is new in its object, and the colon."""
        cdef Text end = self.string(start, True) if start[0] == c'"' else <Text>NULL
        cdef uint64_t code = (container - self.start) * 0x9E3779B97F4A7C15ULL
        cdef uint32_t *slot
        cdef Py_ssize_t i
        if end == NULL:
            return NULL
        for i in range(1, end - start):
            code = (code ^ start[i]) * 0xFF51AFD7ED558CCDULL
        slot = self.seen + ((code >> 32) * self.slots >> 32)
        for i in range(PROBES):
            if slot[i] == <uint32_t>code | 1:
                break
            if not slot[i]:
                slot[i] = <uint32_t>code | 1
                end = self.spaces(end)
                return self.spaces(end + 1) if end[0] == c":" else <Text>NULL
        return NULL

    cdef Text container(self, Text start, int depth) except? NULL:
        cdef unsigned char closer = start[0] + 2
        cdef Text at = self.spaces(start + 1)
        if at[0] == closer:
            return at + 1
        while True:
            if start[0] == c"{":
                at = self.name(at, start)
            if at != NULL:
                at = self.value(at, depth - 1)
            if at == NULL:
                return NULL
            at = self.spaces(at)
            if at[0] != c",":
                return at + 1 if at[0] == closer else <Text>NULL
            at = self.spaces(at + 1)

    cdef inline Text value(self, Text at, int depth) except? NULL:
        if at[0] == c'"':
            return self.string(at, False)
        if at[0] in b"[{":
            return self.container(at, depth) if depth > 0 else <Text>NULL
        if at[0] <= c"9":
            return self.number(at)
        if starts_with(at, b"true", 4) or starts_with(at, b"null", 4):
            return at + 4
        return at + 5 if starts_with(at, b"false", 5) else <Text>NULL


cdef inline Text after_digits(Text at) noexcept:
    while c"0" <= at[0] <= c"9":
        at += 1
    return at


cdef inline bint starts_with(Text at, const char *word, size_t size) noexcept:
    return at[0] == word[0] and strncmp(<const char *>at, word, size) == 0


def compacted(bytes text not None, int max_depth):
    """The compact form of a valid text, or None."""
    cdef Copier copier = Copier.__new__(Copier)
    cdef Text end
    copier.start = copier.copied = text
    copier.slots = len(text) // 3
    copier.out = <char *>PyMem_Malloc(len(text) + SPARE)
    copier.seen = <uint32_t *>PyMem_Calloc(copier.slots + PROBES, sizeof(uint32_t))
    if copier.out == NULL or copier.seen == NULL:
        raise MemoryError
    end = copier.value(copier.spaces(copier.start), max_depth)
    if end != NULL:
        end = copier.spaces(end)
    if end != copier.start + len(text):
        return None
    if copier.copied == copier.start:
        return text
    copier.omit(end, end)
    return copier.out[:copier.size]
