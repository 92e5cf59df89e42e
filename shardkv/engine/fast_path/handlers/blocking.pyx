"""Blocking pops, moves and reads of streams: how they begin to wait, and how a write or a timeout ends the wait.

The handler of a pop or a move runs that of the command that it is propagated as.
"""

from functools import partial
from heapq import heappush

cimport cython
from cpython.object cimport PyObject, PyTypeObject, Py_TYPE
from libc.math cimport ceil
from libc.string cimport memmove

from ....commands.keys.blocking import run_again
from ....commands.streams.idle_claims import next_look
from ....commands.streams.reading import read_again
from ....keyspace.database import Database
from ....keyspace.hash_slots cimport slot_of
from ....resp.replies import NO_REPLY, Encoded, NullArray
from ....state.context import Context
from ....state.observers.blocking import BlockedClients
from ....state.observers.deadlines import OBSOLETE_KEPT, Deadlines
from ....state.session import Blocked, Session, Waiters
from ....state.wake_up import WakeUp
from ....values.fields cimport (
    BoolField, DequeField, DictField, FloatField, IntField, ListField, ObjectField, OptionalIntField, TupleField,
    bool_field, deque_field, dict_field, field, field_add, field_bool, field_deque, field_dict, field_dict_size,
    field_float, field_get, field_int, field_int_object, field_list, field_optional_int, field_set, field_set_bool,
    field_set_int, field_set_list, field_set_optional_int, field_set_tuple, field_tuple, float_field, int_field,
    list_field, object_field, optional_int_field, tuple_field,
)
from ....values.lists import ListValue
from ....values.streams import StreamValue
from ....values.zsets import ZSetValue
from ..borrowed cimport PyList_GET_ITEM
from ..core cimport CommandEntry, FastPath, Handler
from ..keyspace cimport is_locked
from ..output cimport DONE, FALLBACK, add_reply, add_reply_bulk
from ..replication cimport encode_words
from ..requests cimport Request, Word, new_request, word
from ..sessions cimport set_blocked
from .streams.entries cimport Id, PyType_GenericAlloc, make_id, parse_id, read_id, write_id
from .streams.reading cimport ReadOptions, parse_read_options

cdef enum:
    KEYS_MAX = 16
    WORDS_MAX = KEYS_MAX + 2

cdef tuple SIDES = (b"LEFT", b"RIGHT")


cdef bint is_timeout(Word *given) noexcept:
    """Whether a word is a decimal number without a sign, and too short to be out of range as a timeout."""
    cdef int i, points = 0
    for i in range(min(given.size, 13)):
        if given.text[i] == c"." and i:
            points += 1
        elif not c"0" <= given.text[i] <= c"9":
            return False
    return 0 < given.size <= 12 and points < 2


cdef int find_first(FastPath fast_path, Request *request, int count) except -1:
    """The position of the first of ``add_to_count`` keys that exists; 0 if there is none, or the Python command has to
    look."""
    cdef Request other = new_request()
    cdef int at, found = 0
    if count > KEYS_MAX or not is_timeout(&request.word[request.count - 1]):
        return 0
    for at in range(1, 1 + count):
        key = request.word[at].text[: request.word[at].size]
        other.key, other.slot = <PyObject *>key, slot_of(request.word[at].text, request.word[at].size)
        if not fast_path.served[other.slot] or (fast_path.clustered and other.slot != request.slot):
            return 0
        if is_locked(fast_path, &other) or not fast_path.locate(&other):
            return 0
        if other.value != NULL and not found:
            found = at
    return found


cdef int run_as(FastPath fast_path, Word *words, int count) except -1:
    """Run another command's handler in place of the request's."""
    cdef Request inner = new_request()
    cdef bytes encoded = b""
    cdef int i
    if fast_path.sinks:
        encoded = encode_words([words[i].text[: words[i].size] for i in range(count)])
    key = words[1].text[: words[1].size]
    inner.cmd, inner.word, inner.count, inner.turn = fast_path.names.find(&words[0]), words, count, 0
    inner.key, inner.slot = <PyObject *>key, slot_of(words[1].text, words[1].size)
    inner.start = encoded
    inner.end = inner.start + len(encoded)
    return FALLBACK if inner.cmd == NULL else fast_path.try_handler(&inner)


cdef int pop(FastPath fast_path, Request *request, Word name, bint scored) except -1:
    """Run the pop command ``name`` on the first key that exists. Reply with the key and the element, and if ``scored``
    with the score too."""
    cdef int at = find_first(fast_path, request, request.count - 2)
    cdef size_t before = fast_path.size, inner
    cdef Word[2] words
    if not at:
        return FALLBACK
    words[0], words[1] = name, request.word[at]
    add_reply(fast_path, b"*3\r\n" if scored else b"*2\r\n", 4)
    add_reply_bulk(fast_path, words[1].text, words[1].size)
    inner = fast_path.size
    if not run_as(fast_path, words, 2):
        fast_path.size = before
        return FALLBACK
    if scored:
        fast_path.size -= 4
        memmove(fast_path.out + inner, fast_path.out + inner + 4, fast_path.size - inner)
    return DONE


cdef int blpop(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, word(b"LPOP", 4), False)


cdef int brpop(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, word(b"RPOP", 4), False)


cdef int bzpopmin(FastPath fast_path, Request *request) except -1:
    return pop(fast_path, request, word(b"ZPOPMIN", 7), True)


cdef int move(FastPath fast_path, Request *request, Word name) except -1:
    cdef Word[5] words
    cdef int i
    if not find_first(fast_path, request, 1):
        return FALLBACK
    words[0] = name
    for i in range(1, request.count - 1):
        words[i] = request.word[i]
    return run_as(fast_path, words, request.count - 1)


cdef int blmove(FastPath fast_path, Request *request) except -1:
    return move(fast_path, request, word(b"LMOVE", 5))


cdef int brpoplpush(FastPath fast_path, Request *request) except -1:
    return move(fast_path, request, word(b"RPOPLPUSH", 9))


include "blocking_parts/deadlines.pxi"
include "blocking_parts/waits.pxi"


@cython.final
cdef class Blocker:
    """Replaces the Python function of a blocking pop or move. If no key exists, it blocks the client as
    ``now_or_later`` does."""

    cdef Waits waits
    cdef FastPath fast_path
    cdef object in_python, attempt
    cdef bint moves

    def __init__(self, Waits waits, in_python, kind, bint moves):
        self.waits, self.fast_path = waits, waits.fast_path
        self.in_python, self.attempt, self.moves = in_python, partial(run_again, kind), moves

    def run(self, ctx, list words):
        cdef FastPath fast_path = self.fast_path
        cdef list keys = words[1:2] if self.moves else words[1 : len(words) - 1]
        cdef bytes timeout = words[len(words) - 1]
        cdef Word given = word(timeout, len(timeout))
        if (
            fast_path.applying_stream
            or not is_timeout(&given)
            or not self.are_missing(keys)
            or not has_sides(words, self.moves)
        ):
            fast_path.called_python = True
            return self.in_python(ctx, words)
        blocked = new_wait(ctx, tuple(keys), self.attempt)
        field_set_bool(<PyObject *>blocked, NEEDS_KEY, True)
        self.waits.begin(ctx, blocked, True, <long long>ceil(<double>float(timeout) * 1000))
        return NO_REPLY

    cdef bint are_missing(self, list keys) except -1:
        cdef Request other = new_request()
        cdef bytes key
        for key in keys:
            other.key, other.slot = <PyObject *>key, slot_of(key, len(key))
            self.fast_path.locate(&other)
            if other.value != NULL:
                return False
        return len(keys) == 1 or len(set(keys)) == len(keys)


cdef bint has_sides(list words, bint moves) except -1:
    """Whether a BLMOVE names valid ends."""
    return not moves or len(words) == 4 or (words[3].upper() in SIDES and words[4].upper() in SIDES)


@cython.final
cdef class StreamBlocker:
    """Replaces the Python function of XREAD or XREADGROUP. If the handler finds nothing to read in one stream, the
    client blocks."""

    cdef Waits waits
    cdef CommandEntry cmd
    cdef object in_python

    def __init__(self, Waits waits, CommandEntry cmd):
        self.waits, self.cmd, self.in_python = waits, cmd, cmd.run

    def run(self, ctx, list words):
        cdef FastPath fast_path = self.waits.fast_path
        cdef Word[WORDS_MAX] texts
        cdef Request request = new_request()
        cdef ReadOptions reading
        cdef size_t before = fast_path.size
        if read_words(&request, self.cmd, words, texts) and not fast_path.applying_stream:
            # Without bytes the request counts as nested, so the handler replies with a null and does not wait.
            request.start = request.end = texts[0].text
            if parse_read_options(&request, &reading) and reading.timeout >= 0 and fast_path.try_handler(&request):
                reply, fast_path.size = fast_path.out[before : fast_path.size], before
                fast_path.flush_calls()  # This adds the handler's keyspace hits to the statistics.
                if len(reply) > 5:
                    return Encoded(reply)
                self.block(ctx, words[len(words) - 2], &reading)
                return NO_REPLY
        fast_path.called_python = True
        return self.in_python(ctx, words)

    cdef int block(self, ctx, bytes key, ReadOptions *reading) except -1:
        cdef Id id
        blocked = new_wait(ctx, (key,), read_again)
        if reading.group == NULL:
            blocked.after = make_id(id) if parse_id(reading.id, &id, 0) else ctx.db.get(key).last_id
        elif reading.least_idle < 0:
            blocked.group = reading.group.text[: reading.group.size]
        else:
            group = ctx.db.get(key).groups[reading.group.text[: reading.group.size]]
            blocked.again = next_look([group], reading.least_idle, ctx.now)
        return self.waits.begin(ctx, blocked, blocked.group, reading.timeout, blocked.again)


cdef int register(Waits waits, str name, Handler handler, kind, bint moves) except -1:
    cdef CommandEntry cmd = waits.fast_path.entry_of_command(waits.fast_path.engine.commands.names.table[name])
    cmd.handler, cmd.delegates, cmd.run = handler, True, Blocker(waits, cmd.run, kind, moves).run
    return 0


def install(FastPath fast_path):
    """Register the handlers. They run other commands by name, so there are none under ``rename-command``."""
    cdef CommandEntry cmd
    if fast_path.engine.config.rename_command:
        return
    cdef Waits waits = Waits(fast_path)
    register(waits, "blpop", blpop, ListValue, False)
    register(waits, "brpop", brpop, ListValue, False)
    register(waits, "bzpopmin", bzpopmin, ZSetValue, False)
    register(waits, "blmove", blmove, ListValue, True)
    register(waits, "brpoplpush", brpoplpush, ListValue, True)
    for name in ("xread", "xreadgroup"):
        cmd = fast_path.entry_of_command(fast_path.engine.commands.names.table[name])
        cmd.delegates, cmd.run = True, StreamBlocker(waits, cmd).run
    fast_path.waiting.on_fast_path = waits
