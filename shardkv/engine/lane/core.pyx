# cython: language_level=3, boundscheck=False, wraparound=False, cdivision=True, initializedcheck=False, annotation_typing=False
"""The lane: runs requests that no gate could refuse, from their bytes to the bytes of their replies.

It parses a *window* of requests without creating objects for their words, prefetches their keys together, and answers
each by its command's *path* (``strings.pyx`` and its siblings) or else by calling the plain command. Input that needs
more care (gates, a large incomplete request, a protocol error) is left to the host, in the order of arrival.

The plain commands are the reference; ``tests/laws`` checks that every path replies and changes exactly the same.

This file has the request loop. The lane's other jobs are included from ``core_parts``, to compile as one unit.
"""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_Clear, PyErr_ExceptionMatches
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject, PyObject_TypeCheck, PyTypeObject
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp

from ...keyspace.key_usage import Modification
from .borrowed cimport (
    PyByteArray_AS_STRING, PyBytes_AS_STRING, PyBytes_CheckExact, PyBytes_GET_SIZE, PyDict_GET_SIZE, PyList_CheckExact,
    PyList_GET_ITEM, PyList_GET_SIZE, PyLong_AsLongLong, Py_None, Py_SIZE, Py_True, Py_XDECREF,
    slot_add, slot_get, slot_offset, slot_set,
)
from .keyspace cimport DIRTY, VALUES, Keyspace
from .output cimport DONE, LEFT, say, say_bulk, say_integer, say_nil, say_number
from .requests cimport KEPT_MOST, Names, Request, Turn, Word, cut
from ...keyspace.hash_slots cimport slot_of
from ...keyspace.table.compact cimport Key, Lookup, prefetch_keys

from ...cluster.proxy.plans import OF_ALL_SHARDS
from ...state.context import Context
from ...state.upgrades import outdated_replica
from ...state.session import Session
from ...declaration.flags import Flags
from ...declaration.spec import CommandStats
from ...errors import ReplyError
from ...observation.durations import FINE, FINE_SCALE
from ...resp.encoder import encode, respond
from ...resp.replies import NO_REPLY, OK
from ...scripting.failure import ScriptError
from ...values.corruption import DamagedValue
from ...state.observers.blocking import Waiting
from ...state.observers.push_messages import Messages
from ...state.statistics.instruments import EXACT_SECONDS
from ...state.statistics.stats import Stats

cdef extern from *:
    """
    #include <time.h>
    static inline double seconds_now(void) {
        struct timespec t;
        clock_gettime(CLOCK_MONOTONIC, &t);
        return (double)t.tv_sec + t.tv_nsec * 1e-9;
    }
    """
    double seconds_now() noexcept

cdef enum:
    WINDOW = 32  #: requests whose keys are fetched together
    WORDS = 4096  #: words of a window
    NEVER = 1 << 30  #: more words than any request has
    LARGE_STRING = 64 * 1024
    PIECES_MOST = 96  #: pieces in ``session.out`` from which Python runs the rest of a pipeline of large replies
    OUTPUT_MOST = 256 * 1024  #: bytes of one client's replies per round; Python runs the rest in batches

# ---- fields of objects with __slots__

cdef struct SessionSlots:
    Py_ssize_t db, plain, reader, resp3, waiting, out, last_seen, last_command, commands, written, ends
    Py_ssize_t plain_but_for_queue, queue, queue_broken, watch_broken, queue_bytes
cdef struct ContextSlots:
    Py_ssize_t session, db, dirty, effects, inside, command, words, client
cdef struct MessagesSlots:
    Py_ssize_t held
cdef struct StatsSlots:
    Py_ssize_t hits, misses, commands
cdef struct CommandStatsSlots:
    Py_ssize_t calls, microseconds, failed

cdef SessionSlots SESSION
cdef ContextSlots CONTEXT
cdef MessagesSlots MESSAGES
cdef StatsSlots STATS
cdef CommandStatsSlots CALLS

SESSION.db = slot_offset(Session, b"db")
SESSION.plain = slot_offset(Session, b"plain")
SESSION.reader = slot_offset(Session, b"reader")
SESSION.resp3 = slot_offset(Session, b"resp3")
SESSION.waiting = slot_offset(Session, b"waiting")
SESSION.out = slot_offset(Session, b"out")
SESSION.last_seen = slot_offset(Session, b"last_seen")
SESSION.last_command = slot_offset(Session, b"last_command")
SESSION.commands = slot_offset(Session, b"commands")
SESSION.ends = slot_offset(Session, b"close_after_reply")
SESSION.written = slot_offset(Session, b"written")
SESSION.plain_but_for_queue = slot_offset(Session, b"plain_but_for_queue")
SESSION.queue = slot_offset(Session, b"queue")
SESSION.queue_broken = slot_offset(Session, b"queue_broken")
SESSION.watch_broken = slot_offset(Session, b"watch_broken")
SESSION.queue_bytes = slot_offset(Session, b"queue_bytes")
CONTEXT.session = slot_offset(Context, b"session")
CONTEXT.db = slot_offset(Context, b"db")
CONTEXT.dirty = slot_offset(Context, b"dirty")
CONTEXT.effects = slot_offset(Context, b"effects")
CONTEXT.inside = slot_offset(Context, b"inside")
CONTEXT.command = slot_offset(Context, b"command")
CONTEXT.words = slot_offset(Context, b"words")
CONTEXT.client = slot_offset(Context, b"client")
MESSAGES.held = slot_offset(Messages, b"held")
STATS.hits = slot_offset(Stats, b"hits")
STATS.misses = slot_offset(Stats, b"misses")
STATS.commands = slot_offset(Stats, b"commands")
CALLS.calls = slot_offset(CommandStats, b"calls")
CALLS.microseconds = slot_offset(CommandStats, b"microseconds")
CALLS.failed = slot_offset(CommandStats, b"failed")

cdef Py_ssize_t IN_SCRIPT = slot_offset(Context, b"in_script")
cdef Py_ssize_t READY = slot_offset(Waiting, b"ready")

cdef object ZERO = 0, ONE = 1, ERROR = ReplyError
cdef long STEPS = FINE  #: of the histogram of short durations
cdef double STEPS_PER_MICROSECOND = FINE_SCALE
cdef double EXACT = EXACT_SECONDS
#: A call of at least this many seconds is timed by itself instead of with its neighbours.
cdef double ALONE = 10e-6

cdef bint is_large(PyObject *reply) noexcept:
    """Whether a reply contains a string that is too long to copy."""
    cdef Py_ssize_t i
    if isinstance(<object>reply, bytes):
        return PyBytes_GET_SIZE(reply) > LARGE_STRING
    if PyList_CheckExact(reply):
        for i in range(PyList_GET_SIZE(reply)):
            if PyBytes_CheckExact(PyList_GET_ITEM(reply, i)) and is_large(PyList_GET_ITEM(reply, i)):
                return True
    return False


#: A path whose exception the caller checks for, which is cheaper than ``try``.
ctypedef int (*UncheckedPath)(Lane lane, Request *request) noexcept


cdef inline bint has_much_output(Lane lane, Turn *turn) noexcept:
    if turn.spilled and PyList_GET_SIZE(slot_get(turn.session, SESSION.out)) > PIECES_MOST:
        return True
    return lane.size - turn.first > OUTPUT_MOST


cdef inline int run_path(Lane lane, Known known, Request *request) except -1:
    """Call a command's path. Under the LRM policies a read must not count as a use of its keys."""
    cdef PyObject *usage = lane.usage
    cdef size_t before = lane.size
    cdef bint hidden = usage != NULL and not known.writes and not known.keyless and type(<object>usage) is MODIFICATION
    if hidden:
        lane.usage = NULL
    cdef int outcome = (<UncheckedPath><void *>known.path)(lane, request)
    if hidden:
        lane.usage = usage
    if outcome < 0 and PyErr_ExceptionMatches(DamagedValue):  # the plain command reports it
        PyErr_Clear()
        lane.size = before
        return LEFT
    return outcome


cdef inline bint creates_for_outdated_replica(Lane lane, Known known, Request *request) except -1:
    """Whether the plain command has to refuse a module's new key. While one exists, no such replica can synchronise."""
    if request.value != NULL or not known.writes or not lane.sinks or not known.command.module:
        return False
    return outdated_replica(lane.context) is not None


cdef object MODIFICATION = Modification


cdef class Known:
    """A command as the lane knows it."""

    def __init__(self, command, stats):
        self.command = command
        self.run = command.run
        self.name = command.name
        self.stats = stats
        self.queueable = command.queueable
        self.fewest = command.fewest if command.fewest < NEVER else NEVER
        self.most = command.most if command.most < NEVER else NEVER
        self.writes = command.is_write
        self.scripted = command.runs_script
        self.keyless = not command.keys
        self.keyed = command.simple_range and command.first == 1
        self.single = self.keyed and command.last == 1
        self.reads = self.keyed and command.flags & (Flags.READONLY | Flags.MAY_REPLICATE) == Flags.READONLY
        self.path = NULL


class Nothing:
    """A placeholder for commands that are not in the lane's name table."""

    name = "NULL"
    run = None
    fewest = most = 1 << 62
    first = last = 0
    keys = ()
    is_write = runs_script = simple_range = queueable = False


cdef Known UNKNOWN = Known(Nothing, CommandStats())


cdef inline object subcommand_of(Known known, list words):
    """The subcommand that a request names, if its container cannot have been unloaded; else None."""
    if known is UNKNOWN or len(words) < 2 or known.command.module:
        return None
    return known.command.subcommands.get(words[1].lower())


cdef inline int restart_clocks(Lane lane) except -1:
    """Read the clocks again after time has passed that the next command must not be charged with. No run is open."""
    lane.began = lane.stamp = lane.time()
    lane.stamped = True
    lane.engine_now = lane.engine.time.now
    return 0


cdef bint is_imported(Lane lane, Known known, Request *request) except -1:
    """Whether a command that implies ASKING may use a slot because that is being imported."""
    sharding = lane.engine.sharding
    return known.command.asks and request.slot in sharding.imported and not sharding.migrating_keys


cdef class Lane(Keyspace):
    """The lane of one engine. It calls these methods of ``host``:

    - ``leave(owner, data)``: run the rest of this client's input;
    - ``answered(owner)``: there are replies in ``session.out``;
    - ``raised(owner, error)``: a command raised an unexpected exception.
    """

    def __cinit__(self):
        self.words = <Word *>PyMem_Malloc(WORDS * sizeof(Word))
        if self.words == NULL:
            raise MemoryError
        self.names = Names()

    def __init__(self, engine, host, stopwatch=None):
        self.engine = engine
        self.host = host
        self.stopwatch = stopwatch
        self.context = engine.context
        self.look_up = engine.commands.look_up
        self.stats = engine.statistics.stats
        self.observer = engine.statistics.instruments
        self.sinks = engine.replication.propagation.sinks
        self.messages = engine.observers.messages
        self.waiting = engine.observers.waiting
        self.propagation = engine.replication.propagation
        self.observed = PyByteArray_AS_STRING(<PyObject *>engine.observers.observed.slots)  # kept alive by the engine
        self.known_by_command = {}
        self.learn_commands()
        self.configure()

    def __dealloc__(self):
        PyMem_Free(self.words)

    # ---- set-up

    def learn_commands(self):
        """Serve the commands that the engine has now."""
        cdef Known known
        for command, known in self.known_by_command.items():
            # Requests that are already cut may refer to an unloaded command: NEVER has them looked up again.
            known.fewest = min(command.fewest, NEVER) if self.engine.commands.names.table.get(known.name) is command else NEVER
        self.names = Names()
        for spelling, command in self.engine.commands.names.commands.items():
            if spelling.islower():
                self.names.add(spelling, self.known_of(command))  # known_by_command keeps it

    cdef Known known_of(self, command):
        known = self.known_by_command.get(command)
        if known is None:
            known = self.known_by_command[command] = Known(command, self.stats.by_command[command.name])
        return known

    cdef int add_path(self, str name, Path path) except -1:
        """Answer a command by this path from now on."""
        self.known_of(self.engine.commands.names.table[name]).path = path
        return 0

    cdef int add_entry_path(self, str name, Path path) except -1:
        """Like ``add_path``, for a path that reads ``request.entry``: no object is made of an embedded value."""
        self.known_of(self.engine.commands.names.table[name]).reads_entries = True
        return self.add_path(name, path)

    def configure(self):
        """Copy the engine's current state and options."""
        engine = self.engine
        self.calm = engine.readiness.calm
        self.readable_slots = engine.sharding.replica_reads.slots_for if engine.sharding.replica_reads.open else None
        self.routing = engine.sharding.routing
        self.clustered = engine.sharding.cluster is not None
        self.slow = engine.statistics.instruments.slow
        self.large_reply = engine.statistics.instruments.large_reply
        self.attended = engine.observers.interests.any_key_observed
        self.followed = engine.keys.services.feed.prefixes
        self.long_output = engine.statistics.instruments.long_output
        self.tracks = engine.statistics.instruments.tracks
        config = engine.config
        self.hash_most = config.hash_max_listpack_entries
        self.hash_longest = config.hash_max_listpack_value
        self.list_fill = config.list_max_listpack_size
        self.intset_most = config.set_max_intset_entries
        self.set_most = config.set_max_listpack_entries
        self.set_longest = config.set_max_listpack_value
        self.zset_most = config.zset_max_listpack_entries
        self.zset_longest = config.zset_max_listpack_value
        self.stale = True

    # ---- a round

    cdef int run(self, Turn *turns, int count) except -1:
        """Run the clients' input in order. The replies of each turn that is neither ``spilled`` nor ``over`` are in
        ``out[first:last]``."""
        cdef Request[WINDOW] requests
        cdef PyObject *keys[WINDOW]
        cdef Lookup[WINDOW] lookups
        cdef Request *request
        cdef Turn *turn
        cdef PyObject *before
        cdef PyObject *held
        cdef int current = -1, t = 0, n, i, objects, seen, words, index
        cdef bint entered
        cdef size_t mark
        self.begin_replies()
        restart_clocks(self)
        self.turns, self.turn_count = turns, count
        for i in range(count):
            turns[i].begin = turns[i].at
            turns[i].first = turns[i].last = 0
            turns[i].answered = 0
            turns[i].over = turns[i].spilled = turns[i].wrote = turns[i].cut_short = False
            turns[i].rest = NULL
        while t < count:
            n = objects = seen = words = 0
            before = NULL
            while n < WINDOW and t < count:
                turn = &turns[t]
                if turn.at == turn.end or turn.over:
                    t += 1
                    continue
                request = &requests[n]
                request.turn = t
                request.key = NULL
                request.word = self.words + words
                if not self.cut(turn, request, WORDS - words):
                    if n and WORDS - words < WORDS // 2:
                        break  # there may be room for it in the next window
                    request.known = NULL
                    request.start = turn.at
                    turn.at = turn.end
                    n += 1
                    t += 1
                    continue
                words += request.count
                n += 1
                if request.known != NULL and (<Known>request.known).keyed and request.count > 1:
                    if (
                        before != NULL
                        and PyBytes_GET_SIZE(before) == request.word[1].size
                        and memcmp(PyBytes_AS_STRING(before), request.word[1].text, request.word[1].size) == 0
                    ):
                        request.key = before
                        request.slot = requests[n - 2].slot
                        request.table = requests[n - 2].table
                    else:
                        text = PyBytes_FromStringAndSize(request.word[1].text, request.word[1].size)
                        Py_INCREF(text)
                        before = request.key = keys[objects] = <PyObject *>text
                        objects += 1
                        request.slot = slot_of(request.word[1].text, request.word[1].size)
                        held = PyList_GET_ITEM(slot_get(slot_get(turn.session, SESSION.db), VALUES), request.slot)
                        request.table = held
                        lookups[seen].table = held
                        lookups[seen].key = Key(request.word[1].text, request.word[1].size)
                        seen += 1
                else:
                    before = NULL
            if seen > 1:
                prefetch_keys(lookups, seen)
            if n > 1 and self.ahead != NULL:
                self.ahead(self, requests, n)
            try:
                for i in range(n):
                    request = &requests[i]
                    index = request.turn
                    turn = &turns[index]
                    if turn.over:
                        continue
                    if index != current:
                        if current >= 0:
                            self.finish(&turns[current])
                        current = self.current = index
                        turn.first = self.size
                        self.stale = True
                    mark = self.size
                    try:
                        entered = self.enter(turn)
                        if not (entered or self.queueing(turn.session)) or has_much_output(self, turn):
                            self.leave(turn, request.start)
                        elif request.known != NULL:
                            if entered:
                                self.execute(turn, request)
                            else:
                                self.queue_up(self, turn, request)
                        elif turn.keeps and turn.cut_short and turn.end - request.start <= KEPT_MOST:
                            turn.rest = request.start  # it waits for the rest of the request
                        else:
                            self.partial = turn.cut_short
                            self.leave(turn, request.start)
                    except Exception as error:
                        self.stale = True
                        self.size = mark  # discard a partial reply
                        self.spill(turn)
                        turn.over = True
                        if turn.owner == Py_None:
                            raise
                        self.host.raised(<object>turn.owner, error)
            finally:
                for i in range(objects):
                    Py_XDECREF(keys[i])
        if current >= 0:
            self.finish(&turns[current])
        self.turns = NULL
        self.close_run()
        if self.log_size:
            self.flush_log()
        if self.logged:
            self.logged = False
            written = self.engine.replication.history.offset
            for i in range(count):
                if turns[i].wrote:
                    slot_set(turns[i].session, SESSION.written, written)
        return 0

    cdef bint cut(self, Turn *turn, Request *request, int room) noexcept:
        """Parse the next request and find its command; False if it is incomplete or not canonical. Inline writes are
        refused too, because they must be propagated as arrays."""
        cdef Known known
        cdef bint line = turn.at[0] != c"*"
        if not cut(turn, request, room):
            return False
        request.known = self.names.find(&request.word[0])
        if request.known == NULL:
            request.known = <PyObject *>UNKNOWN
        if line:
            known = <Known>request.known
            if known.path == NULL or known.writes:
                turn.at = request.start
                return False
        return True

    cpdef bint accepts(self, object session) noexcept:
        """Whether the lane can run any of this session's requests now."""
        if slot_get(<PyObject *>session, SESSION.reader) == Py_True:
            return self.calm or self.readable_slots is not None
        return self.queueing(<PyObject *>session)

    cdef bint enter(self, Turn *turn) except -1:
        """Open the session's database; False if its requests must pass the gates."""
        cdef PyObject *session
        if not self.stale:
            return True
        session = self.session = turn.session
        slots = None
        if not self.obeying:
            if slot_get(session, SESSION.reader) != Py_True or Py_SIZE(slot_get(session, SESSION.waiting)):
                return False
            self.reads_only = not self.calm or slot_get(session, SESSION.plain) != Py_True
            if not self.calm:
                if self.readable_slots is not None:
                    slots = self.readable_slots(<object>session)
                if slots is None:
                    return False
        if PyList_GET_SIZE(slot_get(session, SESSION.out)):
            turn.spilled = True
        self.resp3 = slot_get(session, SESSION.resp3) == Py_True
        self.stale = False
        if not self.open(slot_get(session, SESSION.db)):
            self.stale = True
            return False
        if slots is not None:
            self.served = PyByteArray_AS_STRING(<PyObject *>slots)
        return True

    cdef bint queueing(self, PyObject *session) noexcept:
        """Whether a client is in MULTI, and no gate could object to what it queues."""
        return (
            self.calm
            and slot_get(session, SESSION.queue) != Py_None
            and slot_get(session, SESSION.plain_but_for_queue) == Py_True
            and slot_get(session, SESSION.queue_broken) != Py_True
            and slot_get(session, SESSION.watch_broken) != Py_True
            and not Py_SIZE(slot_get(session, SESSION.waiting))
        )

    cdef int execute(self, Turn *turn, Request *request) except -1:
        """One request: by its path, or by the plain command."""
        cdef size_t before = self.size
        if self.obeying:
            return self.follow(turn, request)
        if self.reads_only:
            if (<Known>request.known).reads and self.take(request):
                return self.book(turn, request, before)
            return self.perform(turn, self.words_of(request))
        if self.take(request):
            return self.book(turn, request, before)
        return self.call(turn, request)

    cdef int follow(self, Turn *turn, Request *request) except -1:
        """Apply a request of a primary. The reply is discarded, but an error is reported."""
        cdef Known known = <Known>request.known
        cdef size_t before = self.size
        if known.writes and self.take(request):
            self.size = before
            return self.book(turn, request, before)
        if not known.writes or not known.keyed or known.scripted or not known.fewest <= request.count <= known.most:
            self.refused = request.end
            return self.leave(turn, request.start)
        words = self.words_of(request)
        self.invoke(turn, known, words)
        if self.failure is not None:
            error, self.failure = self.failure, None
            self.disagree(words, error)
        return 0

    cdef int take(self, Request *request) except -1:
        """Try a request's path, without counting the call."""
        cdef Known known = <Known>request.known
        if known.path == NULL or not known.fewest <= request.count <= known.most:
            return LEFT
        self.writing = known.writes
        if request.key == NULL:
            return run_path(self, known, request)
        if not (self.served[request.slot] or is_imported(self, known, request)):
            return LEFT
        if known.writes and (self.attended or self.observed[request.slot]):
            return LEFT
        if not (self.locate(request) if known.reads_entries else self.find(request)):
            return LEFT
        if creates_for_outdated_replica(self, known, request) or not run_path(self, known, request):
            return LEFT
        if known.writes and self.followed:
            self.feed_key(request)
        if known.writes and self.accounting != NULL:
            self.settle(request)
        return DONE

    cdef int book(self, Turn *turn, Request *request, size_t before) except -1:
        """Count a request that its path has answered."""
        cdef Known known = <Known>request.known
        self.stamped = False
        turn.answered += 1
        if self.logged:
            turn.wrote = True
        if known is self.last:
            self.calls += 1
        else:
            self.end_run()
            self.last = known
            self.calls = 1
        if self.size - before >= self.large_reply:
            self.observer.answered(<object>turn.session, self.words_of(request), None, self.size - before)
        return 0

    # ---- the plain command

    cdef list words_of(self, Request *request):
        cdef list words = []
        cdef int i
        for i in range(request.count):
            if i == 1 and request.key != NULL:
                words.append(<object>request.key)
            else:
                words.append(PyBytes_FromStringAndSize(request.word[i].text, request.word[i].size))
        return words

    cdef int call(self, Turn *turn, Request *request) except -1:
        """Let the plain command answer."""
        cdef Known known
        cdef list words = self.words_of(request)
        cdef size_t before = self.size
        known = <Known>request.known
        if known.fewest == NEVER or request.count > known.most:  # COMMAND is a container, too
            command = subcommand_of(known, words) or self.look_up(words)
            known = None if command is None else self.known_of(command)
            # A command with an unusual name (rename-command) comes this way too, without the key that its path needs.
            has_path = known is not None and known.path != NULL and not known.keyed
            if has_path and known.fewest <= request.count <= known.most:
                request.known = <PyObject *>known  # the path of a subcommand looks up its key itself
                if run_path(self, known, request):
                    return self.book(turn, request, before)
        if known is None or not known.fewest <= request.count <= known.most or not self.served_here(request, known, words):
            return self.perform(turn, words)
        return self.invoke(turn, known, words)

    cdef int perform(self, Turn *turn, list words) except -1:
        """Run a request through the gates."""
        self.hand_over(turn)
        self.spill(turn)
        self.stale = self.busy = True
        self.close_run()
        self.engine.perform(<object>turn.session, words)
        return restart_clocks(self)

    cdef bint served_here(self, Request *request, Known known, list words) except -1:
        if not self.routing or (known.keyless and known.name not in OF_ALL_SHARDS):
            return True
        if known.scripted and request.count > 3 and words[2] == b"1":
            return self.served[slot_of(request.word[3].text, request.word[3].size)] != 0
        if known.single and request.key != NULL:
            return self.served[request.slot] != 0
        return self.engine.commands.routes.refusal(<object>self.session, known.command, words) is None

    cdef int invoke(self, Turn *turn, Known known, list words) except -1:
        """Call the plain command, with timing, propagation and reply. This mirrors ``Engine.call``."""
        cdef PyObject *session = turn.session
        cdef PyObject *context = <PyObject *>self.context
        cdef PyObject *db
        cdef PyObject *changes
        cdef double started, ended, seconds
        cdef size_t before = self.size
        cdef Py_ssize_t told
        cdef bint failed = False, silent
        if known is not self.last or known.keyless:
            self.close_run()
        if known.scripted and not (turn.answered or turn.wrote or self.queued or self.log_size):
            slot_set(session, SESSION.last_seen, self.engine_now)  # statistics are booked when a script could see them
        else:
            self.hand_over(turn)
        self.stale = True
        db = slot_get(session, SESSION.db)
        slot_set(context, CONTEXT.session, <object>session)
        slot_set(context, CONTEXT.db, <object>db)
        slot_set(context, CONTEXT.dirty, ZERO)
        slot_set(context, CONTEXT.effects, None)
        slot_set(context, CONTEXT.inside, ONE if self.replaying else ZERO)  # commands of an AOF never block
        slot_set(context, CONTEXT.command, known.command)
        slot_set(context, CONTEXT.words, words)
        slot_set(context, CONTEXT.client, <object>session)
        slot_set(session, SESSION.last_command, known.name)
        slot_add(session, SESSION.commands, 1)
        if known.scripted:
            slot_set(context, IN_SCRIPT, True)
        told = PyList_GET_SIZE(slot_get(session, SESSION.out))
        started = self.time()
        try:
            reply = known.run(self.context, words)
        except ReplyError as error:
            reply = error
            failed = True
        finally:
            if known.scripted:
                slot_set(context, IN_SCRIPT, False)
        ended = self.time()
        seconds = ended - started
        if failed or PyObject_TypeCheck(reply, <PyTypeObject *>ERROR):
            if self.obeying:
                self.failure = reply
            if not self.replaying:
                slot_add(<PyObject *>known.stats, CALLS.failed, 1)
                if type(reply) is not ScriptError or not reply.counted:
                    self.stats.error(reply.code)
        self.stamped = True
        if seconds >= ALONE or known is not self.last or not self.calls:
            self.stamp = started  # where the run before this call ends
            self.close_run()
            self.began = started
            self.last = known
        self.stamp = ended
        if reply is NO_REPLY and (<object>session).blocked is not None:
            (<object>session).blocked.spent = seconds  # the call is counted when the wait ends
        else:
            self.calls += 1
        if seconds >= ALONE:
            self.close_run()
            if seconds >= self.slow and (<object>session).blocked is None and not self.replaying:
                self.observer.took(<object>session, known.command, words, seconds)
        changes = slot_get(context, CONTEXT.dirty)
        if changes != <PyObject *>ZERO or (PyList_GET_SIZE(<PyObject *>self.sinks) and self.propagation.pending):
            if PyList_GET_SIZE(<PyObject *>self.sinks):
                self.busy = True
                self.propagation.send_effects(self.context, words)
            else:
                slot_add(slot_get(context, CONTEXT.db), DIRTY, PyLong_AsLongLong(changes))
        if seconds >= EXACT:
            self.engine.time.catch_up()
        if PyDict_GET_SIZE(slot_get(<PyObject *>self.waiting, READY)):
            self.close_run()
            self.waiting.serve()
        if PyList_GET_SIZE(slot_get(session, SESSION.out)) > told:
            # The command has queued output itself; the earlier replies must precede it.
            out = <object>slot_get(session, SESSION.out)
            out.insert(told, PyBytes_FromStringAndSize(self.out + turn.first, self.size - turn.first))
            before = self.size = turn.first
            turn.spilled = True
        # CLIENT REPLY, alone or in a transaction, applies to this reply already.
        silent = slot_get(session, SESSION.plain) != Py_True and ((<object>session).reply_off or (<object>session).reply_skip)
        if reply is not NO_REPLY and not self.obeying and not silent:
            self.resp3 = slot_get(session, SESSION.resp3) == Py_True  # HELLO answers in the protocol it has chosen
            if is_large(<PyObject *>reply):
                self.spill(turn)
                out = <object>slot_get(session, SESSION.out)
                told = PyList_GET_SIZE(<PyObject *>out)
                respond(out, reply, self.resp3)
                before = sum(map(len, out[told:]))
            else:
                self.respond(reply)
                before = self.size - before
            if before >= self.large_reply:
                self.observer.answered(<object>session, words, reply, before, self.ended)
        if slot_get(<PyObject *>self.messages, MESSAGES.held) != Py_None:
            self.spill(turn)
            self.messages.replied()
        if silent and (<object>session).reply_skip:
            (<object>session).reply_skip -= 1
            (<object>session).refresh()
        return 0 if self.calls else restart_clocks(self)

    cdef int respond(self, object reply) except -1:
        """Encode a reply."""
        cdef PyObject *item
        cdef Py_ssize_t i, count
        if type(reply) is bytes:
            return say_bulk(self, PyBytes_AS_STRING(<PyObject *>reply), PyBytes_GET_SIZE(<PyObject *>reply))
        if type(reply) is int:
            return say_integer(self, reply)
        if reply is None:
            return say_nil(self)
        if reply is OK:
            return say(self, b"+OK\r\n", 5)
        if type(reply) is list:
            count = PyList_GET_SIZE(<PyObject *>reply)
            say_number(self, c"*", count)
            for i in range(count):
                item = PyList_GET_ITEM(<PyObject *>reply, i)
                if PyBytes_CheckExact(item):
                    say_bulk(self, PyBytes_AS_STRING(item), PyBytes_GET_SIZE(item))
                else:
                    self.respond(<object>item)
            return DONE
        text = encode(reply, self.resp3)
        return say(self, PyBytes_AS_STRING(<PyObject *>text), PyBytes_GET_SIZE(<PyObject *>text))

    # ---- handing over

    cdef int sync(self, Turn *turn) except -1:
        """Update the session's counters and last command."""
        if turn.answered:
            slot_add(turn.session, SESSION.commands, turn.answered)
            turn.answered = 0
            slot_set(turn.session, SESSION.last_command, self.last.name)
        if self.queued:
            slot_add(turn.session, SESSION.queue_bytes, self.queued)
            self.queued = 0
            self.engine.clients.limits.bound_input(<object>turn.session)
        return 0

    cdef int hand_over(self, Turn *turn) except -1:
        """Update counters and propagate pending writes before Python continues, so that WAIT covers them and no later
        write overtakes them."""
        self.sync(turn)
        slot_set(turn.session, SESSION.last_seen, self.engine_now)
        if self.counted:
            self.book_calls()
        if self.log_size:
            self.flush_log()
        if turn.wrote:
            turn.wrote = False
            slot_set(turn.session, SESSION.written, self.engine.replication.history.offset)
        return 0

    cdef int spill(self, Turn *turn) except -1:
        """Move a client's replies to its session, where later ones will follow."""
        turn.spilled = True
        if self.size > turn.first:
            (<list>slot_get(turn.session, SESSION.out)).append(
                PyBytes_FromStringAndSize(self.out + turn.first, self.size - turn.first)
            )
            self.size = turn.first
        return 0

    cdef int leave(self, Turn *turn, const char *start) except -1:
        """Leave the client's input from ``start`` on to Python."""
        self.hand_over(turn)
        self.spill(turn)
        self.close_run()
        turn.over = True
        self.stale = self.busy = True
        if self.obeying:
            self.left = start
            return restart_clocks(self)
        rest = PyBytes_FromStringAndSize(start, turn.end - start)
        if turn.owner == Py_None:
            self.rest = rest
        else:
            self.host.leave(<object>turn.owner, rest)
        return restart_clocks(self)

    def give_way(self):
        """During a busy script: release the replies of this round's earlier clients, and leave the later clients' input
        to Python."""
        cdef Turn *turns = self.turns
        cdef Turn *turn
        cdef int i
        if turns == NULL:
            return
        self.turns = NULL  # once is enough
        self.busy = True
        for i in range(self.turn_count):
            turn = &turns[i]
            if i < self.current and turn.last > turn.first:
                (<object>slot_get(turn.session, SESSION.out)).append(
                    PyBytes_FromStringAndSize(self.out + turn.first, turn.last - turn.first)
                )
                turn.last = turn.first
                self.host.answered(<object>turn.owner)
            if i < self.current and turn.rest != NULL:  # the rest of this request may be read meanwhile
                rest, turn.rest = turn.rest[:turn.end - turn.rest], NULL
                self.host.leave(<object>turn.owner, rest)
            elif i > self.current and not turn.over:
                turn.over = True
                self.host.leave(<object>turn.owner, PyBytes_FromStringAndSize(turn.begin, turn.end - turn.begin))

    cdef int finish(self, Turn *turn) except -1:
        """A client's turn has ended."""
        self.sync(turn)
        slot_set(turn.session, SESSION.last_seen, self.engine_now)
        if turn.spilled or slot_get(turn.session, SESSION.ends) == Py_True:
            self.spill(turn)
            if not turn.over and turn.owner != Py_None:
                self.host.answered(<object>turn.owner)
        turn.last = self.size
        return 0

    # ---- counting

    cdef inline double time(self) except -1:
        return seconds_now() if self.stopwatch is None else self.stopwatch()

    cdef int end_run(self) except -1:
        """Count a run of consecutive calls of one command."""
        cdef double now, microseconds
        if not self.calls:
            return 0
        now = self.stamp if self.stamped else self.time()
        microseconds = (now - self.began) * 1e6
        self.began = self.stamp = now
        self.stamped = True
        self.count_calls(self.last, self.calls, microseconds)
        self.calls = 0
        return 0

    cdef int count_calls(self, Known known, long calls, double microseconds) except -1:
        """Record a number of calls and their total duration."""
        cdef double each
        cdef long place
        if self.replaying:
            return 0
        if not known.calls:
            if self.counted == COUNTED:
                self.book_calls()
            self.unbooked[self.counted] = <PyObject *>known
            self.counted += 1
        known.calls += calls
        known.microseconds += microseconds
        if self.tracks:
            each = microseconds / calls
            place = <long>(each * STEPS_PER_MICROSECOND)
            if 0 <= place < STEPS:
                if known.fine is None:
                    known.fine = known.stats.durations.prepare()
                (<list>known.fine)[place] += calls
            else:
                known.stats.durations.add(each, calls)
        return 0

    cdef int close_run(self) except -1:
        """End the run and update the engine's statistics."""
        self.end_run()
        return self.book_calls() if self.counted else 0

    cdef int book_calls(self) except -1:
        """Add the recorded calls to the engine's statistics."""
        cdef Known known
        cdef PyObject *stats
        cdef int i
        for i in range(self.counted):
            known = <Known>self.unbooked[i]
            stats = <PyObject *>known.stats
            slot_add(stats, CALLS.calls, known.calls)
            slot_set(stats, CALLS.microseconds, <double>(<object>slot_get(stats, CALLS.microseconds)) + known.microseconds)
            slot_add(<PyObject *>self.stats, STATS.commands, known.calls)
            known.calls = 0
            known.microseconds = 0
        self.counted = 0
        if self.hits:
            slot_add(<PyObject *>self.stats, STATS.hits, self.hits)
            self.hits = 0
        if self.misses:
            slot_add(<PyObject *>self.stats, STATS.misses, self.misses)
            self.misses = 0
        return 0

    # ---- without a socket

    def feed(self, session, bytes data, owner=None):
        """Run the requests in ``data`` and append their replies to ``session.out``. Returns the bytes that are left.

        With an ``owner`` the host takes what the lane cannot run, so only an incomplete last request is left.
        """
        cdef Turn turn
        turn.session = <PyObject *>session
        turn.owner = <PyObject *>owner
        turn.keeps = owner is not None
        turn.at = PyBytes_AS_STRING(<PyObject *>data)
        turn.end = turn.at + PyBytes_GET_SIZE(<PyObject *>data)
        self.rest = b""
        try:
            self.run(&turn, 1)
        finally:
            self.turns = NULL
        if self.size:
            turn.first = 0
            self.spill(&turn)
        return self.rest if turn.rest == NULL else turn.rest[:turn.end - turn.rest]

    def obey(self, session, bytes data, Py_ssize_t begin, disagree):
        """Apply a primary's writes from offset ``begin``. Returns the offset reached, and the end of the next request,
        which is for Python: 0 if it is incomplete, -1 if it is long or unusual. Errors go to ``disagree(words, error)``."""
        cdef const char *text = PyBytes_AS_STRING(<PyObject *>data)
        cdef Turn turn
        turn.session = <PyObject *>session
        turn.owner = Py_None
        turn.keeps = False
        turn.at = text + begin
        turn.end = text + PyBytes_GET_SIZE(<PyObject *>data)
        self.refused = NULL
        self.partial = False
        self.left = turn.end
        self.obeying = self.stale = True
        self.disagree = disagree
        try:
            self.run(&turn, 1)
        finally:
            self.turns = NULL
            self.obeying = False
            self.stale = True
            if self.replaying:
                self.hits = self.misses = 0
            self.disagree = self.failure = None
        if self.refused != NULL:
            return self.left - text, self.refused - text
        return self.left - text, 0 if self.partial or self.left == turn.end else -1
