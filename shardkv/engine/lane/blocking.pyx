"""Blocking pops and moves: their paths, how they begin to wait, and how a write ends the wait.

Each path runs that of the command that it is propagated as.
"""

from functools import partial

cimport cython
from cpython.object cimport PyObject
from libc.math cimport ceil
from libc.string cimport memmove

from ...keyspace.table.compact cimport Accounting, is_near_limit
from ...commands.keys.blocking import run_again
from ...keyspace.hash_slots cimport slot_of
from ...resp.replies import NO_REPLY, NullArray
from ...state.session import Blocked
from ...values.lists import ListValue
from ...values.zsets import ZSetValue
from .borrowed cimport PyList_GET_ITEM
from .core cimport CommandEntry, Lane, Path
from .keyspace cimport is_locked
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk
from .replication cimport encode_words
from .requests cimport Request, Word, new_request, word

cdef enum:
    KEYS_MAX = 16
    SOON = 200  #: milliseconds; the reactor learns of a later deadline in time by itself

cdef tuple SIDES = (b"LEFT", b"RIGHT")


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
    cdef Request other = new_request()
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
    cdef Request inner = new_request()
    cdef bytes encoded = b""
    cdef int i
    if lane.sinks:
        encoded = encode_words([words[i].text[: words[i].size] for i in range(count)])
    key = words[1].text[: words[1].size]
    inner.known, inner.word, inner.count, inner.turn = lane.names.find(&words[0]), words, count, 0
    inner.key, inner.slot = <PyObject *>key, slot_of(words[1].text, words[1].size)
    inner.start = encoded
    inner.end = inner.start + len(encoded)
    return FALLBACK if inner.known == NULL else lane.take(&inner)


cdef int pop(Lane lane, Request *request, Word name, bint scored) except -1:
    """The reply has the key, then the element; or with ``scored`` the two items of the other command's array."""
    cdef int at = find_first(lane, request, request.count - 2)
    cdef size_t before = lane.size, inner
    cdef Word[2] words
    if not at:
        return FALLBACK
    words[0], words[1] = name, request.word[at]
    add_reply(lane, b"*3\r\n" if scored else b"*2\r\n", 4)
    add_reply_bulk(lane, words[1].text, words[1].size)
    inner = lane.size
    if not run_as(lane, words, 2):
        lane.size = before
        return FALLBACK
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
        return FALLBACK
    words[0] = name
    for i in range(1, request.count - 1):
        words[i] = request.word[i]
    return run_as(lane, words, request.count - 1)


cdef int blmove(Lane lane, Request *request) except -1:
    return move(lane, request, word(b"LMOVE", 5))


cdef int brpoplpush(Lane lane, Request *request) except -1:
    return move(lane, request, word(b"RPOPLPUSH", 9))


@cython.final
cdef class Blocker:
    """The function of a blocking command: ``now_or_later`` for keys that do not exist."""

    cdef Lane lane
    cdef object plain, attempt
    cdef bint moves

    def __init__(self, Lane lane, plain, kind, bint moves):
        self.lane, self.plain, self.attempt, self.moves = lane, plain, partial(run_again, kind), moves

    def run(self, ctx, list words):
        cdef Lane lane = self.lane
        cdef list keys = words[1:2] if self.moves else words[1 : len(words) - 1]
        cdef bytes timeout = words[len(words) - 1]
        cdef Word given = word(timeout, len(timeout))
        if lane.applying_stream or not is_timeout(&given) or not self.are_missing(keys) or not has_sides(words, self.moves):
            lane.called_python = True
            return self.plain(ctx, words)
        cdef long long now = ctx.now, milliseconds = <long long>ceil(<double>float(timeout) * 1000)
        lane.called_python |= 0 < milliseconds < SOON
        deadline = now + milliseconds if milliseconds else None
        blocked = Blocked(tuple(keys), deadline, self.attempt, NullArray, ctx.db, ctx.command, words, now)
        blocked.needs_key = True
        lane.waiting.add(ctx.session, blocked)
        return NO_REPLY

    cdef bint are_missing(self, list keys) except -1:
        cdef Request other = new_request()
        cdef bytes key
        for key in keys:
            other.key, other.slot = <PyObject *>key, slot_of(key, len(key))
            self.lane.locate(&other)
            if other.value != NULL:
                return False
        return len(keys) == 1 or len(set(keys)) == len(keys)


cdef bint has_sides(list words, bint moves) except -1:
    """Whether a BLMOVE names valid ends."""
    return not moves or len(words) == 4 or (words[3].upper() in SIDES and words[4].upper() in SIDES)


@cython.final
cdef class Unblocker:
    """Serves a blocked client by its command's path, where nothing but watches is concerned."""

    cdef Lane lane

    def __init__(self, Lane lane):
        self.lane = lane

    def serve(self, session, blocked):
        cdef Lane lane = self.lane
        cdef CommandEntry known = lane.entry_of_command(blocked.command)
        cdef list words = blocked.words
        cdef bint served = (
            known.delegates
            and len(words) <= KEYS_MAX + 2
            and lane.readiness.calm
            and not (lane.applying_stream or lane.reports_changes or lane.timed or lane.propagation_size)
            and not (blocked.elsewhere or session.reply_off or session.no_touch)
            and not is_near_limit(<Accounting>lane.databases.accounting)  # otherwise ``open`` would evict
            and self.try_path(session, blocked, known, words)
        )
        lane.called_python |= not served
        return served

    cdef bint try_path(self, session, blocked, CommandEntry known, list words) except -1:
        cdef Lane lane = self.lane
        cdef Word[KEYS_MAX + 2] texts
        cdef Request request = new_request()
        cdef PyObject *outer = lane.session
        cdef size_t before = lane.size
        cdef bint propagated = lane.propagated, resp3 = lane.resp3
        cdef int i
        for i in range(len(words)):
            texts[i] = word(<bytes>words[i], len(<bytes>words[i]))
        request.known, request.word, request.count, request.turn = <PyObject *>known, texts, len(words), 0
        request.key, request.slot = PyList_GET_ITEM(<PyObject *>words, 1), slot_of(texts[1].text, texts[1].size)
        db = blocked.db
        lane.stale = True
        if not lane.permits(<PyObject *>session, known, &request) or not lane.open(<PyObject *>db):
            return False
        cdef double started = lane.time()
        # The client's own wait is no reason to report the change.
        own = blocked.woken_by if lane.observed.get(blocked.woken_by) == 1 else None
        if own is not None:
            del lane.observed[own]
        lane.session, lane.resp3 = <PyObject *>session, session.resp3
        try:
            if not lane.take(&request):
                return False
            reply = lane.out[before : lane.size]
        finally:
            lane.session, lane.resp3, lane.size, lane.propagated, lane.stale = outer, resp3, before, propagated, True
            if own is not None:
                lane.observed[own] = 1
        lane.waiting.remove(session)
        if lane.propagation_size:
            lane.flush_propagation()
            session.written = lane.propagation.offset()
        cdef double seconds = lane.time() - started, spent = <double>blocked.spent + seconds
        lane.count_calls(known, 1, spent * 1e6)
        lane.book_calls()
        if spent >= lane.slow:
            lane.observer.held_up("command-unblocking", seconds)
            lane.observer.note_slow(session, known.command, words, spent)
        if len(reply) >= lane.large_reply:
            lane.observer.answered(session, words, None, len(reply))
        session.out.append(reply)
        lane.engine.world.wake(session)
        return True


cdef int register(Lane lane, str name, Path path, kind, bint moves) except -1:
    cdef CommandEntry known = lane.entry_of_command(lane.engine.commands.names.table[name])
    known.path, known.delegates, known.run = path, True, Blocker(lane, known.run, kind, moves).run
    return 0


def install(Lane lane):
    """Register the paths, unless the names that they run could be those of other commands."""
    if lane.engine.config.rename_command:
        return
    register(lane, "blpop", blpop, ListValue, False)
    register(lane, "brpop", brpop, ListValue, False)
    register(lane, "bzpopmin", bzpopmin, ZSetValue, False)
    register(lane, "blmove", blmove, ListValue, True)
    register(lane, "brpoplpush", brpoplpush, ListValue, True)
    lane.waiting.serve_on_lane = Unblocker(lane).serve
