"""Paths for blocking commands that need not wait. Each runs the path of the command that it is propagated as."""

from cpython.object cimport PyObject
from libc.string cimport memmove

from ...keyspace.hash_slots cimport slot_of
from .core cimport Lane
from .keyspace cimport is_locked
from .output cimport DONE, LEFT, add_reply, add_reply_bulk
from .requests cimport Request, Word, word

cdef enum:
    KEYS_MAX = 16


cdef bint is_timeout(Word *given) noexcept:
    """Whether these are digits, with a fraction or not, and too few to be out of range."""
    cdef int i, points = 0
    for i in range(min(given.size, 13)):
        if given.text[i] == c"." and i:
            points += 1
        elif not c"0" <= given.text[i] <= c"9":
            return False
    return 0 < given.size <= 12 and points < 2


cdef int find_first(Lane lane, Request *request, int count) except -1:
    """The position of the first of ``count`` keys that exists; 0 if there is none, or the plain command has to look."""
    cdef Request other
    cdef int at, found = 0
    if count > KEYS_MAX or not is_timeout(&request.word[request.count - 1]):
        return 0
    for at in range(1, 1 + count):
        key = request.word[at].text[: request.word[at].size]
        other.key, other.slot = <PyObject *>key, slot_of(request.word[at].text, request.word[at].size)
        if not lane.served[other.slot] or (lane.clustered and other.slot != request.slot):
            return 0
        if is_locked(lane, &other) or not lane.locate(&other):
            return 0
        if other.value != NULL and not found:
            found = at
    return found


cdef int run_as(Lane lane, Word *words, int count) except -1:
    """Run another command's path in place of the request's."""
    cdef Request inner
    cdef bytes encoded = b""
    cdef int i
    if lane.sinks:
        encoded = b"*%d\r\n" % count
        for i in range(count):
            encoded += b"$%d\r\n%b\r\n" % (words[i].size, words[i].text[: words[i].size])
    key = words[1].text[: words[1].size]
    inner.known, inner.word, inner.count, inner.turn = lane.names.find(&words[0]), words, count, 0
    inner.key, inner.slot = <PyObject *>key, slot_of(words[1].text, words[1].size)
    inner.start = encoded
    inner.end = inner.start + len(encoded)
    return LEFT if inner.known == NULL else lane.take(&inner)


cdef int pop(Lane lane, Request *request, Word name, bint scored) except -1:
    """The reply has the key, then the element; or with ``scored`` the two items of the other command's array."""
    cdef int at = find_first(lane, request, request.count - 2)
    cdef size_t before = lane.size, inner
    cdef Word[2] words
    if not at:
        return LEFT
    words[0], words[1] = name, request.word[at]
    add_reply(lane, b"*3\r\n" if scored else b"*2\r\n", 4)
    add_reply_bulk(lane, words[1].text, words[1].size)
    inner = lane.size
    if not run_as(lane, words, 2):
        lane.size = before
        return LEFT
    if scored:
        lane.size -= 4
        memmove(lane.out + inner, lane.out + inner + 4, lane.size - inner)
    return DONE


cdef int blpop(Lane lane, Request *request) except -1:
    return pop(lane, request, word(b"LPOP", 4), False)


cdef int brpop(Lane lane, Request *request) except -1:
    return pop(lane, request, word(b"RPOP", 4), False)


cdef int bzpopmin(Lane lane, Request *request) except -1:
    return pop(lane, request, word(b"ZPOPMIN", 7), True)


cdef int move(Lane lane, Request *request, Word name) except -1:
    cdef Word[5] words
    cdef int i
    if not find_first(lane, request, 1):
        return LEFT
    words[0] = name
    for i in range(1, request.count - 1):
        words[i] = request.word[i]
    return run_as(lane, words, request.count - 1)


cdef int blmove(Lane lane, Request *request) except -1:
    return move(lane, request, word(b"LMOVE", 5))


cdef int brpoplpush(Lane lane, Request *request) except -1:
    return move(lane, request, word(b"RPOPLPUSH", 9))


def install(Lane lane):
    """Register the paths, unless the names that they run could be those of other commands."""
    if lane.engine.config.rename_command:
        return
    lane.add_path("blpop", blpop)
    lane.add_path("brpop", brpop)
    lane.add_path("bzpopmin", bzpopmin)
    lane.add_path("blmove", blmove)
    lane.add_path("brpoplpush", brpoplpush)
    for name in ("blpop", "brpop", "bzpopmin", "blmove", "brpoplpush"):
        lane.known_of(lane.engine.commands.names.table[name]).delegates = True
