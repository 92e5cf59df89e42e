"""Requests, as they are cut from what clients have sent, and the names of their commands."""

from cpython.object cimport PyObject
from libc.stdint cimport uint64_t

from ...keyspace.table.compact cimport Entry


cdef enum:
    #: Bytes of half a request that wait for the others here; Python's parser has larger ones.
    KEPT_MOST = 16 * 1024


cdef struct Word:
    const char *text
    Py_ssize_t size


cdef struct Request:
    PyObject *known  #: the Known of its command; NULL: this is where Python has to go on
    Word *word  #: its name and what follows
    int count  #: of words
    int turn  #: of whom
    int slot  #: of its first key
    bint timed  #: the first key has an expiry time, which has not passed
    const char *start
    const char *end
    PyObject *key  #: the first key, or NULL
    PyObject *table  #: the KeyTable of its slot
    Entry *entry  #: of the first key, or NULL; valid until the key is changed
    PyObject *value  #: at the first key, or NULL; in an entry path None stands for an embedded value


cdef struct Turn:
    PyObject *session
    PyObject *owner  #: who is told that Python has to go on: the connection
    const char *begin
    const char *at  #: how far its bytes are cut
    const char *end
    size_t first  #: its replies in the lane's output
    size_t last
    long answered
    bint over  #: Python has taken over
    bint spilled  #: replies wait in session.out, and all later ones have to stand behind them
    bint keeps  #: half a request may wait for the rest of it
    bint cut_short  #: the last request is not whole
    const char *rest  #: where it begins, if it waits
    bint wrote  #: it has changed something that was propagated


cdef struct Name:
    uint64_t[3] text  #: in lower case
    PyObject *known


cdef class Names:
    """The commands that go by a plain name, in any case."""

    cdef Name *table
    cdef int count

    cdef int add(self, bytes text, object known) except -1
    cdef PyObject *find(self, Word *name) noexcept


cdef bint cut(Turn *turn, Request *request, int room) noexcept


cdef inline Word word(const char *text, Py_ssize_t size) noexcept:
    cdef Word made
    made.text = text
    made.size = size
    return made


cdef inline bint integer(Word *word, long long *value) noexcept:
    """Reads a 64-bit integer in its canonical form that has at most 18 digits; others are for Python."""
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


cdef inline bint is_word(Word *word, const char *upper, Py_ssize_t size) noexcept:
    """Whether it is this one, in any case. ``upper`` consists of letters."""
    cdef Py_ssize_t i
    if word.size != size:
        return False
    for i in range(size):
        if (word.text[i] & ~0x20) != upper[i]:
            return False
    return True
