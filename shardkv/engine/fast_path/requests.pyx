"""Parses requests without creating objects: words point into the input, and are valid as long as it is."""

from cpython.mem cimport PyMem_Free, PyMem_Malloc
from libc.stdint cimport uint32_t, uint64_t
from libc.string cimport memcmp, memcpy, memset

cdef enum:
    LINE_MOST = 512  #: The most bytes of an inline request that is parsed here.
    NAME_MAX = 23  #: The length of the longest command name that is looked up here.
    NAMES = 2048
    BULK_ALLOWED = 1024 * 1024  #: The least proto-max-bulk-len; Python's parser checks longer arguments.

# ---- case-insensitive command names

cdef inline uint64_t lower_letters(uint64_t eight) noexcept nogil:
    """Return eight bytes of a name in lower case. An underscore stays, although it has the bit of the letters."""
    cdef uint64_t underscores = ((eight & 0x1F1F1F1F1F1F1F1FULL) + 0x0101010101010101ULL) << 1
    return eight | (eight & ~underscores & 0x4040404040404040ULL) >> 1


cdef inline uint32_t fold_name(const char *text, Py_ssize_t size, uint64_t *folded) noexcept nogil:
    """Store a name in lower case, with its length, as three numbers in ``folded``. Return their hash."""
    cdef uint64_t first = 0
    cdef Py_ssize_t i
    # The bytes collect in a register, because loading what was just stored in pieces stalls the CPU.
    for i in range(min(size, 8)):
        first |= <uint64_t><unsigned char>text[i] << 8 * i
    folded[0] = lower_letters(first)
    folded[1] = folded[2] = 0
    if size > 8:
        for i in range(8, size):
            folded[i // 8] |= <uint64_t><unsigned char>text[i] << 8 * (i % 8)
        folded[1], folded[2] = lower_letters(folded[1]), lower_letters(folded[2])
    folded[2] |= <uint64_t>size << 56  # The length distinguishes padding from zero bytes.
    return <uint32_t>(((folded[0] ^ folded[1] * 31 ^ folded[2] * 7) * 0x9E3779B97F4A7C15ULL) >> 53)


cdef class Names:
    """See ``requests.pxd``."""

    def __cinit__(self):
        self.table = <Name *>PyMem_Malloc(NAMES * sizeof(Name))
        if self.table == NULL:
            raise MemoryError
        memset(self.table, 0, NAMES * sizeof(Name))

    def __dealloc__(self):
        PyMem_Free(self.table)

    cdef int add(self, bytes text, object cmd) except -1:
        """Add a command's lower-case name. The caller keeps ``cmd`` alive."""
        cdef uint64_t[3] folded
        cdef uint32_t place
        if len(text) > NAME_MAX or not text.translate(None, b".-_").isalnum() or self.count >= NAMES // 2:
            return 0  # Python will look this command up.
        place = fold_name(text, len(text), folded)
        while self.table[place].cmd != NULL:
            if memcmp(self.table[place].text, folded, sizeof(folded)) == 0:
                return 0
            place = (place + 1) % NAMES
        memcpy(self.table[place].text, folded, sizeof(folded))
        self.table[place].cmd = <PyObject *>cmd
        self.count += 1
        return 0

    cdef PyObject *find(self, Word *name) noexcept:
        """Return the command of this name, or NULL."""
        cdef uint64_t[3] folded
        cdef uint32_t place
        if not 0 < name.size <= NAME_MAX:
            return NULL
        place = fold_name(name.text, name.size, folded)
        while self.table[place].cmd != NULL:
            if (
                self.table[place].text[0] == folded[0]
                and self.table[place].text[1] == folded[1]
                and self.table[place].text[2] == folded[2]
            ):
                return self.table[place].cmd
            place = (place + 1) % NAMES
        return NULL


# ---- from bytes to words

#: ``parse_header`` returns this for incomplete input.
cdef const char *NEEDS_MORE = b"more"


cdef const char *parse_header(const char *at, const char *end, char sign, long *value) noexcept nogil:
    """Read ``*3\\r\\n`` in its canonical form. Returns the next position, NEEDS_MORE, or NULL if invalid."""
    cdef long number
    if at == end:
        return NEEDS_MORE
    if at[0] != sign:
        return NULL
    if end - at < 4:
        return NEEDS_MORE
    if at[1] < c"0" or at[1] > c"9":
        return NULL
    number = at[1] - c"0"
    at += 2
    while at < end and c"0" <= at[0] <= c"9":
        if not number or number > 99999999:
            return NULL
        number = number * 10 + at[0] - c"0"
        at += 1
    if end - at < 2:
        return NEEDS_MORE
    if at[0] != c"\r" or at[1] != c"\n":
        return NULL
    value[0] = number
    return at + 2


cdef bint parse_inline(Turn *turn, Request *request, int room) noexcept:
    """Parse a short inline request; quotes are left to Python."""
    cdef const char *at = turn.at
    cdef const char *end = min(turn.end, at + LINE_MOST)
    cdef int count = 0
    turn.cut_short = False
    while at < end and count < room:
        request.word[count].text = at
        while at < end and at[0] > c" " and at[0] != 127 and at[0] != c"\"" and at[0] != c"'":
            at += 1
        request.word[count].size = at - request.word[count].text
        if request.word[count].size == 0 or at == end:
            return False
        count += 1
        if at[0] == c" ":
            at += 1
            continue
        if at[0] == c"\r":
            at += 1
        if at == end or at[0] != c"\n":
            return False
        request.start = turn.at
        request.end = at + 1
        request.count = count
        turn.at = at + 1
        return True
    return False


cdef bint parse_request(Turn *turn, Request *request, int room) noexcept:
    """Parse the next request; False if it is incomplete or not canonical."""
    cdef const char *at
    cdef long count, size
    cdef int i
    if turn.at[0] != c"*":
        return parse_inline(turn, request, room)
    at = parse_header(turn.at, turn.end, c"*", &count)
    turn.cut_short = at == NEEDS_MORE
    if at == NULL or at == NEEDS_MORE or count < 1 or count > room:
        return False
    for i in range(count):
        at = parse_header(at, turn.end, c"$", &size)
        if at == NULL:
            return False
        if at == NEEDS_MORE or turn.end - at < size + 2:
            turn.cut_short = at == NEEDS_MORE or size <= BULK_ALLOWED
            return False
        if at[size] != c"\r" or at[size + 1] != c"\n":
            return False
        request.word[i].text = at
        request.word[i].size = size
        at += size + 2
    request.start = turn.at
    request.end = turn.at = at
    request.count = count
    return True
