"""Parsed requests, and the table of command names."""

from cpython.object cimport PyObject
from libc.stdint cimport uint64_t
from libc.string cimport memset

from ...keyspace.table.compact cimport Entry


cdef enum:
    #: The longest incomplete request that is kept for the next read; Python's parser buffers longer ones.
    KEPT_MOST = 16 * 1024


cdef struct Word:
    const char *text
    Py_ssize_t size


cdef struct Request:
    PyObject *cmd  #: The command's CommandEntry. NULL means that Python takes the input from this request on.
    Word *word  #: The command name and arguments.
    int count  #: The number of words.
    int turn  #: The index of the client's Turn.
    int slot  #: The slot of the first key.
    bint has_expiry  #: The first key has an expiry time, which has not passed.
    const char *start
    const char *end
    PyObject *key  #: The first key, or NULL.
    PyObject *table  #: The KeyTable of the first key's slot.
    Entry *entry  #: The entry of the first key, or NULL. It is valid until the key is changed.
    PyObject *value  #: The value of the first key, or NULL. In an entry handler, None stands for an embedded value.


cdef struct Turn:
    PyObject *session
    PyObject *owner  #: The connection, which is passed to the host.
    const char *begin
    const char *at  #: How far the client's input has been parsed.
    const char *end
    size_t first  #: The turn's replies are ``out[first:last]`` of the fast path.
    size_t last
    long answered
    bint handed_over  #: Python has taken over the rest of the input.
    bint spilled  #: Replies are in session.out, so later ones must go there too.
    bint keeps_partial  #: An incomplete request may be kept for the next read.
    bint cut_short  #: The last request is incomplete.
    const char *rest  #: The start of an incomplete request that is kept for the next read, or NULL.
    bint wrote  #: The turn has made a change that was propagated.
    bint awaits_round  #: The turn has a write command, so its replies wait for all writes of the round.


cdef struct Name:
    uint64_t[3] text  #: The name in lower case.
    PyObject *cmd


cdef class Names:
    """A case-insensitive hash table of command names."""

    cdef Name *table
    cdef int count

    cdef int add(self, bytes text, object cmd) except -1
    cdef PyObject *find(self, Word *name) noexcept


cdef bint parse_request(Turn *turn, Request *request, int room) noexcept


cdef inline void clear_requests(Request *requests, Py_ssize_t count) noexcept:
    """Set all fields of these requests to zero. Call this on a local array of requests before it is used."""
    memset(requests, 0, count * sizeof(Request))


cdef inline Request new_request() noexcept:
    """Return a ``Request`` whose fields are all zero."""
    cdef Request[1] made
    clear_requests(made, 1)
    return made[0]


cdef inline Turn new_turn() noexcept:
    """Return a ``Turn`` whose fields are all zero."""
    cdef Turn[1] made
    memset(made, 0, sizeof(Turn))
    return made[0]


cdef inline Word word(const char *text, Py_ssize_t size) noexcept:
    cdef Word made
    made.text = text
    made.size = size
    return made


cdef inline bint parse_integer(Word *word, long long *value) noexcept:
    """Parse a canonical integer of at most 18 digits. Return False for any other word, which Python must parse."""
    cdef const char *at = word.text
    cdef Py_ssize_t size = word.size
    cdef long long number = 0
    cdef bint minus = size > 0 and at[0] == c"-"
    if minus:
        at += 1
        size -= 1
    if size < 1 or size > 18 or (at[0] == c"0" and (size > 1 or minus)):
        return False
    while size:
        if at[0] < c"0" or at[0] > c"9":
            return False
        number = number * 10 + at[0] - c"0"
        at += 1
        size -= 1
    value[0] = -number if minus else number
    return True


cdef inline char *write_digits(char *at, unsigned long long number) noexcept nogil:
    """Write a number in decimal; returns the position after it."""
    cdef char *end = at + 1
    cdef unsigned long long rest = number
    while rest >= 10:
        rest //= 10
        end += 1
    at = end
    while True:
        at -= 1
        at[0] = <char>(48 + number % 10)
        number //= 10
        if not number:
            return end


cdef inline bint is_word(Word *word, const char *upper, Py_ssize_t size) noexcept:
    """Compare a word with ``upper``, which consists of capital letters, ignoring case."""
    cdef Py_ssize_t i
    if word.size != size:
        return False
    for i in range(size):
        if (word.text[i] & ~0x20) != upper[i]:
            return False
    return True
