"""The fast path: runs requests that no gate could refuse, from their bytes to the bytes of their replies.

It parses a *window* of requests without creating objects for their words, prefetches their keys together, and answers
each by its command's *handler* (``strings.pyx`` and its siblings) or else by calling the Python command. Input that
needs more care (gates, a large incomplete request, a protocol error) is left to the host, in the order of arrival.

The Python commands are the reference; ``tests/properties`` checks that every handler replies and changes exactly the
same.

This file has the request loop. The fast path's other jobs are included from ``core_parts``, to compile as one unit.
"""

from cpython.bytes cimport PyBytes_FromStringAndSize
from cpython.exc cimport PyErr_Clear, PyErr_ExceptionMatches
from cpython.mem cimport PyMem_Free, PyMem_Malloc, PyMem_Realloc
from cpython.object cimport PyObject, PyObject_TypeCheck, PyTypeObject
from cpython.ref cimport Py_INCREF
from libc.string cimport memcmp, memcpy

from ...keyspace.database import Database
from ...keyspace.key_usage import READ_STAMPS_PAUSED
from ...keyspace.slots import SLOT_COUNT
from .borrowed cimport (
    PyByteArray_AS_STRING, PyBytes_AS_STRING, PyBytes_GET_SIZE, PyDict_GET_SIZE, PyDict_GetItemWithError, PyDict_Next,
    PyList_CheckExact, PyList_GET_ITEM, PyList_GET_SIZE, PyLong_AsLongLong, PyLong_CheckExact, Py_None, Py_XDECREF,
)
from .doubles cimport add_reply_double
from .keyspace cimport DIRTY, VALUES, Keyspace, is_locked, is_reported, table_at
from .output cimport DONE, FALLBACK, add_reply, add_reply_bulk, add_reply_integer, add_reply_nil, add_reply_number
from .replication cimport FastPathReplication
from .requests cimport (
    KEPT_MOST, Names, Request, Turn, Word, clear_requests, is_word, new_request, new_turn, parse_integer, parse_request,
    word, write_digits,
)
from ...keyspace.hash_slots cimport slot_of
from ...keyspace.table.compact cimport Key, Lookup, prefetch_keys

from ...acl.user import User
from ...commands import TABLE
from ...state.batch_time import BatchTime
from ...state.clients.limits import REQUEST_BYTES, WORD_BYTES
from ...state.context import Context
from ...state.mode import Mode
from ...state.replication.synced_writes import SyncedWrites
from ...state.session import Blocked, Session
from ...declaration.flags import Flags
from ...declaration.rights import patterns_for
from ...declaration.spec import CommandStats
from ...errors import ReplyError
from ...observation.durations import DIGITS, FINE, FINE_SCALE, LONGEST
from ...pubsub.channels import Channels
from ...pubsub.tracking import KEY_BYTES, TWO_READERS, InvalidationTable, Tracking
from ...replication.stream import GETACK
from ...resp.encoder import encode, respond
from ...resp.replies import NO_REPLY, OK, Encoded, EncodedParts, Named, Pairs, SetReply
from ...scripting.failure import ScriptError
from ...values.corruption import DamagedValue
from ...values.packs import LONGEST_MAX, ROWS_MAX
from ...values.quicklist import node_limits
from ...values.sets import INTSET_MAX
from ...state.observers.blocking import BlockedClients
from ...state.observers.interests import Interest
from ...state.observers.push_messages import Messages
from ...state.observers.watch import Watches
from ...state.replication.propagation import Propagation
from ...state.statistics.instruments import ALONE_SECONDS, EXACT_SECONDS
from ...state.statistics.stats import Stats
from ...values.fields cimport (
    BoolField, DequeField, DictField, FloatField, IntField, ListField, ObjectField, OptionalListField, StrField,
    TupleField, bool_field, borrow_dict, borrow_int, borrow_list, borrow_optional_list, deque_field, dict_field,
    field_add, field_bool, field_deque, field_deque_size, field_dict, field_dict_size, field_float, field_get,
    field_int, field_int_object, field_list, field_list_size, field_set, field_set_bool, field_set_float, field_set_int,
    field_set_list, field_set_optional_list, field_set_str, field_tuple_size, float_field, int_field, list_field,
    object_field, optional_list_field, str_field, tuple_field,
)
from ..gate_checks import SUBSCRIBER_COMMANDS
from .events import EVENTS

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
    WINDOW = 32  #: The most requests that are parsed at once, and whose keys are prefetched together.
    WORDS = 1 << 16  #: The most words in a window. Pages that no request has reached take no memory.
    UNTIMED_WORDS = 4096  #: A request with more words is timed for the slow log.
    BLOCK = 512 * 1024  #: A very large reply moves to its session in pieces of this many bytes.
    BLOCKS_FROM = 4 * 1024 * 1024
    #: The most bytes of an incomplete request with many arguments that waits for the next read.
    LONG_KEPT_MOST = 512 * 1024
    NEVER = 1 << 30  #: More words than any request has.
    LARGE_STRING = 64 * 1024
    PIECES_MOST = 96  #: With more pieces than this in ``session.out``, Python runs the rest of the pipeline.
    #: After this many bytes of replies to one client in a round, Python runs the rest in batches.
    OUTPUT_MOST = 256 * 1024

include "core_parts/fields.pxi"

cdef object ZERO = 0, ONE = 1, ERROR = ReplyError, ENCODED = Encoded, ENDPOINT = Mode.ENDPOINT, REPLICA = Mode.REPLICA
cdef long STEPS = FINE  #: The number of buckets in the histogram of short durations.
cdef double STEPS_PER_MICROSECOND = FINE_SCALE
cdef long long LONGEST_NANOSECONDS = LONGEST
cdef int SIGNIFICANT_BITS = DIGITS
cdef double HANDLER_SECONDS_MOST = EXACT_SECONDS, TIMED_ALONE_FROM = ALONE_SECONDS

#: A handler whose exception the caller checks for, which is cheaper than ``try``.
ctypedef int (*UncheckedHandler)(FastPath fast_path, Request *request) noexcept


cdef inline bint has_much_output(FastPath fast_path, Turn *turn) noexcept:
    if turn.spilled and field_list_size(turn.session, SESSION.out) > PIECES_MOST:
        return True
    return fast_path.size - turn.first > OUTPUT_MOST


cdef bint may_keep(FastPath fast_path, const char *start, Py_ssize_t size) except -1:
    """Whether an incomplete request waits for its rest, and is then parsed again here.

    Python's parser collects long strings more cheaply, but not a thousand arguments or more. It also measures requests
    for COMMANDLOG, and for the limits on input, which are at least a megabyte.
    """
    if size <= KEPT_MOST:
        return True
    if size > LONG_KEPT_MOST or not start[1:5].isdigit():
        return False
    config = fast_path.engine.config
    return not (config.maxmemory_clients or 0 <= config.commandlog_request_larger_than < 2 * LONG_KEPT_MOST)


cdef inline int run_handler(FastPath fast_path, CommandEntry cmd, Request *request) except -1:
    """Call a command's handler. Under the LRM policies, and while a child saves, a read must not stamp its keys."""
    cdef PyObject *usage = fast_path.usage
    cdef size_t before = fast_path.size
    cdef bint hidden = (
        usage != NULL and not cmd.writes and not cmd.keyless and (STAMPS_PAUSED[0] or fast_path.stamps_only_writes)
    )
    fast_path.writing = cmd.writes
    if hidden:
        fast_path.usage = NULL
    cdef int outcome = (<UncheckedHandler><void *>cmd.handler)(fast_path, request)
    if hidden:
        fast_path.usage = usage
    if outcome < 0 and PyErr_ExceptionMatches(DamagedValue):  # The Python command reports the damage.
        PyErr_Clear()
        fast_path.size = before
        return FALLBACK
    if outcome > 0 and cmd.tracked and field_get(fast_path.session, SESSION.tracking) != Py_None:
        remember_read(fast_path, cmd, request)
    return outcome


cdef const char *STAMPS_PAUSED = PyByteArray_AS_STRING(<PyObject *>READ_STAMPS_PAUSED)


include "core_parts/command_entry.pxi"
include "core_parts/counting.pxi"
include "core_parts/handover.pxi"
include "core_parts/encoding.pxi"
include "core_parts/python_commands.pxi"
include "core_parts/permissions.pxi"
include "core_parts/pipelines.pxi"
include "core_parts/messages.pxi"
include "core_parts/observers.pxi"
include "core_parts/following.pxi"
include "core_parts/batch_time.pxi"


cdef bint is_imported(FastPath fast_path, CommandEntry cmd, Request *request) except -1:
    """Whether a command that implies ASKING may use a slot because that is being imported."""
    sharding = fast_path.engine.sharding
    return cmd.command.asks and request.slot in sharding.imported and not sharding.migrating_keys


cdef inline bint is_elsewhere(FastPath fast_path, CommandEntry cmd, Request *request) noexcept:
    """Whether this is a request for one key that is not served here."""
    return (
        cmd.single
        and request.key != NULL
        and not fast_path.served[request.slot]
        and cmd.fewest <= request.count <= cmd.most
    )


cdef inline bint has_locks(FastPath fast_path) except -1:
    return len(fast_path.locked) or len(<dict>fast_path.engine.sharding.locks.holds)


cdef inline bint is_gated(FastPath fast_path, CommandEntry cmd, Request *request) except -1:
    """Whether a state of the node or the client may have to refuse a request. Most scripts may start on a full node."""
    if not cmd.traits & fast_path.gated:
        return False
    if not cmd.scripted or fast_path.gated != TAKES_MEMORY or request.count < cmd.fewest:
        return True
    return fast_path.engine.scripts.store.takes_memory(
        <object>fast_path.session, cmd.command, words_of(fast_path, request)
    )


cdef class FastPath(Keyspace):
    """The fast path of one engine. It calls these methods of ``host``:

    - ``fall_back(owner, data)``: run the rest of this client's input;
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
        self.readiness, self.databases = engine.readiness, engine.keys.databases
        self.stats = engine.statistics.stats
        self.observer = engine.statistics.instruments
        self.sinks = engine.replication.propagation.sinks
        self.messages = engine.observers.messages
        self.waiting = engine.observers.waiting
        self.propagation = FastPathReplication(engine.replication)
        self.watches = engine.observers.watches
        self.observed = engine.observers.observed.counts
        self.locked = engine.sharding.locks.keys
        self.entries = {}
        self.learn_commands()
        self.configure()

    def __dealloc__(self):
        PyMem_Free(self.words)

    # ---- set-up

    def learn_commands(self):
        """Serve the commands that the engine has now."""
        cdef CommandEntry cmd
        for command, cmd in self.entries.items():
            # Requests that are already parsed may refer to an unloaded command. NEVER has them looked up again.
            cmd.fewest = (
                min(command.fewest, NEVER) if self.engine.commands.names.table.get(cmd.name) is command else NEVER
            )
        self.names = Names()
        for spelling, command in self.engine.commands.names.commands.items():
            if spelling.islower():
                self.names.add(spelling, self.entry_of_command(command))  # ``self.entries`` keeps the entry alive.

    cdef CommandEntry entry_of_command(self, command):
        cmd = self.entries.get(command)
        if cmd is None:
            cmd = self.entries[command] = CommandEntry(command, self.stats.by_command[command.name])
        return cmd

    cdef int add_handler(self, str name, Handler handler) except -1:
        """Register a command's handler."""
        self.entry_of_command(self.engine.commands.names.table[name]).handler = handler
        return 0

    cdef int add_entry_handler(self, str name, Handler handler) except -1:
        """Register a handler that reads ``request.entry`` itself, so that no object is made of an embedded value."""
        self.entry_of_command(self.engine.commands.names.table[name]).reads_entries = True
        return self.add_handler(name, handler)

    def handlers(self):
        """The names of the commands that have a handler."""
        return {command.name for command, cmd in self.entries.items() if (<CommandEntry>cmd).handler != NULL}

    def configure(self):
        """Copy the engine's current state and options."""
        engine = self.engine
        self.skips_checks, self.refuses_writes = engine.readiness.opens_fast_path, engine.readiness.refuses_only_writes
        self.pressed = engine.keys.memory.pressed
        self.readable_slots = engine.sharding.replica_reads.slots_for if engine.sharding.replica_reads.open else None
        self.routing = engine.sharding.routing
        self.clustered = engine.sharding.cluster is not None
        self.whole = engine.sharding.whole or (self.clustered and engine.readiness.is_replica)
        self.slow = engine.statistics.instruments.slow_seconds
        self.large_reply = engine.statistics.instruments.large_reply
        self.slot_counts = engine.statistics.slot_counts
        self.times_each_call = self.slow < HANDLER_SECONDS_MOST or self.slot_counts is not None
        self.reports_changes = Interest.MESSAGES in engine.observers.interests
        self.reports_details = Interest.DETAILS in engine.observers.interests
        self.followed_prefixes = engine.keys.services.feed.prefixes
        self.long_output = engine.statistics.instruments.long_output
        self.tracks = engine.statistics.instruments.tracks_durations
        config = engine.config
        self.tracked_most = config.tracking_table_max_keys
        self.hash_most = min(config.hash_max_listpack_entries, ROWS_MAX)
        self.hash_longest = min(config.hash_max_listpack_value, LONGEST_MAX)
        self.list_fill = config.list_max_listpack_size
        self.node_size_most, self.node_count_most = node_limits(self.list_fill)
        self.makes_bitmaps = config.bitmap_default_roaring
        self.sparse_most = config.hll_sparse_max_bytes
        self.intset_most = min(config.set_max_intset_entries, INTSET_MAX)
        self.set_most = min(config.set_max_listpack_entries, ROWS_MAX)
        self.set_longest = min(config.set_max_listpack_value, LONGEST_MAX)
        self.zset_most = min(config.zset_max_listpack_entries, ROWS_MAX)
        self.zset_longest = min(config.zset_max_listpack_value, LONGEST_MAX)
        self.stale = True

    # ---- a round

    cdef int begin_batch(self, long long now) except -1:
        """The compiled version of ``BatchTime.begin``."""
        return begin_batch(self, now, False)

    cdef int run(self, Turn *turns, int count) except -1:
        """Run the clients' input in order. The replies of each turn that is neither ``spilled`` nor ``handed_over`` are
        in ``out[first:last]``."""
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
            turns[i].handed_over = turns[i].spilled = turns[i].wrote = turns[i].awaits_round = turns[i].cut_short = (
                False
            )
            turns[i].rest = NULL
        while t < count:
            n = objects = seen = words = 0
            before = NULL
            while n < WINDOW and t < count:
                turn = &turns[t]
                if turn.at == turn.end or turn.handed_over:
                    t += 1
                    continue
                request = &requests[n]
                clear_requests(request, 1)
                request.turn = t
                request.word = self.words + words
                if not self.parse_command(turn, request, WORDS - words):
                    if n and WORDS - words < WORDS // 2:
                        break  # The next window may have room for this request.
                    request.cmd = NULL
                    request.start = turn.at
                    turn.at = turn.end
                    before = NULL  # The next request has no slot and table to copy from this one.
                    n += 1
                    t += 1
                    continue
                words += request.count
                n += 1
                if request.cmd != NULL and (<CommandEntry>request.cmd).keyed and request.count > 1:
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
                        held = table_at(borrow_list(field_get(turn.session, SESSION.db), VALUES), request.slot)
                        request.table = held
                        lookups[seen].table = held
                        lookups[seen].key = Key(request.word[1].text, request.word[1].size)
                        seen += 1
                else:
                    before = NULL
            if seen > 1:
                prefetch_keys(lookups, seen)
            if n > 1 and self.prefetch != NULL:
                self.prefetch(self, requests, n)
            try:
                for i in range(n):
                    request = &requests[i]
                    index = request.turn
                    turn = &turns[index]
                    if turn.handed_over:
                        continue
                    if index != current:
                        if current >= 0:
                            finish_turn(self, &turns[current])
                        current = self.current = index
                        turn.first = self.size
                        self.stale = True
                    mark = self.size
                    try:
                        entered = self.enter(turn)
                        if not entered and is_first_login(self, turn.session, request):
                            invoke(self, turn, <CommandEntry>request.cmd, words_of(self, request))
                        elif not entered and request.cmd != NULL and is_blocked(self, turn.session):
                            hold_back(self, turn, request)
                        elif not (entered or self.is_queueing(turn.session)) or has_much_output(self, turn):
                            fall_back(self, turn, request.start)
                        elif request.cmd != NULL:
                            if entered:
                                self.execute(turn, request)
                            else:
                                self.queue_up(self, turn, request)
                        elif (
                            turn.keeps_partial
                            and turn.cut_short
                            and may_keep(self, request.start, turn.end - request.start)
                        ):
                            turn.rest = request.start  # The client has yet to send the rest of this request.
                        else:
                            self.partial = turn.cut_short
                            fall_back(self, turn, request.start)
                    except Exception as error:
                        self.stale = True
                        self.size = mark  # Discard a partial reply.
                        spill(self, turn)
                        turn.handed_over = True
                        if turn.owner == Py_None:
                            raise
                        self.host.raised(<object>turn.owner, error)
            finally:
                for i in range(objects):
                    Py_XDECREF(keys[i])
        if current >= 0:
            finish_turn(self, &turns[current])
        self.turns = NULL
        if self.has_copies:
            self.drop_copies()
        flush_streak(self)
        if self.propagation_size:
            self.flush_propagation()
        if self.propagated:
            self.propagated = False
            for i in range(count):
                if turns[i].wrote:
                    note_write(self, turns[i].session)
        if self.has_forwarded:
            self.has_forwarded = False
            self.forwarding.send()
        return 0

    cdef bint parse_command(self, Turn *turn, Request *request, int room) noexcept:
        """Parse the next request and find its command; False if it is incomplete or not canonical. Inline writes are
        refused too, because they must be propagated as arrays."""
        cdef CommandEntry cmd
        cdef bint line = turn.at[0] != c"*"
        if not parse_request(turn, request, room):
            return False
        request.cmd = self.names.find(&request.word[0])
        if request.cmd == NULL:
            request.cmd = <PyObject *>UNKNOWN
        if line:
            cmd = <CommandEntry>request.cmd
            if cmd.handler == NULL or cmd.writes:
                turn.at = request.start
                return False
        return True

    cpdef bint accepts(self, object session) noexcept:
        """Whether the fast path can run any of this session's requests now."""
        if field_bool(<PyObject *>session, SESSION.on_fast_path):
            return self.skips_checks or self.refuses_writes or self.readable_slots is not None
        return self.is_queueing(<PyObject *>session) or is_new_client(self, <PyObject *>session)

    cdef int route_for(self, PyObject *session) except -1:
        """Turn routing off for a primary's stream, and for a client of the endpoint or replica port that
        ``stands_alone``. Turn it on for any other client, and while there are locks or remote watches, because Python
        must handle those."""
        cdef PyObject *mode
        if self.whole and self.applying_stream:
            self.routing = self.clustered = has_locks(self)
        elif self.whole:
            mode = field_get(session, SESSION.mode)
            self.routing = self.clustered = (
                (mode != <PyObject *>ENDPOINT and mode != <PyObject *>REPLICA)
                or has_locks(self)
                or len(<dict>self.engine.sharding.forwarder.watching)
            )
        return 0

    cdef bint enter(self, Turn *turn) except -1:
        """Open the session's database; False if its requests must pass the gates."""
        cdef PyObject *session
        if not self.stale:
            return True
        session = self.session = turn.session
        self.route_for(session)
        slots = None
        self.gated = 0
        if not self.applying_stream:
            if not field_bool(session, SESSION.on_fast_path) or field_deque_size(session, SESSION.waiting):
                return False
            if field_bool(session, SESSION.readonly):
                self.gated = NOT_A_READ
            if self.refuses_writes:
                self.gated |= MAY_WRITE
            elif not self.skips_checks:
                if self.readable_slots is not None:
                    slots = self.readable_slots(<object>session)
                if slots is None:
                    return False
                self.gated = NOT_A_READ
        if field_list_size(session, SESSION.out):
            turn.spilled = True
        self.resp3 = field_bool(session, SESSION.resp3)
        self.stale = False
        if not self.open(field_get(session, SESSION.db)):
            self.stale = True
            return False
        if self.applying_stream:
            self.served = ALL_SERVED
        elif slots is not None:
            self.served = PyByteArray_AS_STRING(<PyObject *>slots)
        if self.full and not self.applying_stream:
            self.gated |= TAKES_MEMORY
        return True

    cdef bint is_queueing(self, PyObject *session) noexcept:
        """Whether a client is in MULTI, and no gate could reject what it queues."""
        return (
            self.skips_checks
            and borrow_optional_list(session, SESSION.queue) != Py_None
            and field_bool(session, SESSION.queues_on_fast_path)
            and not field_bool(session, SESSION.queue_broken)
            and not field_bool(session, SESSION.watch_broken)
            and not field_deque_size(session, SESSION.waiting)
        )

    cdef int execute(self, Turn *turn, Request *request) except -1:
        """Run one request with its handler, or else with the Python command."""
        cdef size_t before = self.size
        cdef CommandEntry cmd = <CommandEntry>request.cmd
        if self.applying_stream:
            return self.apply_request(turn, request)
        if is_gated(self, cmd, request) or (
            cmd.fewest <= request.count <= cmd.most and not is_permitted(self, turn.session, cmd, request)
        ):
            return run_gated(self, turn, words_of(self, request))
        if (
            try_timed_handler(self, turn, request)
            if self.times_each_call or request.count > UNTIMED_WORDS
            else self.try_handler(request)
        ):
            self.record_call(turn, request, before)
            return end_long_call(self, turn) if self.stale or self.size > BLOCKS_FROM else 0
        if is_elsewhere(self, cmd, request) and self.forward(self, turn, request):
            return 0
        if self.gated & NOT_A_READ or self.slot_counts is not None or (self.routing and has_locks(self)):
            return run_gated(self, turn, words_of(self, request))
        return run_unhandled(self, turn, request)

    cdef int apply_request(self, Turn *turn, Request *request) except -1:
        return apply_request(self, turn, request)

    cdef int try_handler(self, Request *request) except -1:
        """Try a request's handler, without counting the call."""
        cdef CommandEntry cmd = <CommandEntry>request.cmd
        if cmd.handler == NULL or not cmd.fewest <= request.count <= cmd.most:
            return FALLBACK
        if request.key == NULL or cmd.delegates:
            if not run_handler(self, cmd, request):
                return FALLBACK
            self.check_memory()
            return DONE
        if not (self.served[request.slot] or is_imported(self, cmd, request)):
            return FALLBACK
        cdef bint reported = cmd.writes and is_reported(self, request)
        if (reported and (cmd.event is None or self.reports_details)) or is_locked(self, request):
            return FALLBACK
        if not (self.locate(request) if cmd.reads_entries else self.find(request)):
            return FALLBACK
        if not (run_reported(self, cmd, request) if reported else run_handler(self, cmd, request)):
            return FALLBACK
        if cmd.writes and self.followed_prefixes:
            self.feed_key(request)
        if cmd.writes:
            self.weigh_change(request)
        return DONE

    cdef int record_call(self, Turn *turn, Request *request, size_t before) except -1:
        """Count a request that its handler has answered."""
        cdef CommandEntry cmd = <CommandEntry>request.cmd
        self.stamped = False
        turn.answered += 1
        if self.propagated:
            turn.wrote = True
            turn.awaits_round |= cmd.writes
        if cmd is self.last:
            self.calls += 1
        else:
            end_streak(self)
            self.last = cmd
            self.calls = 1
        if self.size - before >= self.large_reply:
            self.observer.log_large_reply(<object>turn.session, words_of(self, request), None, self.size - before)
        return serve_observers(self, turn) if has_observers_to_serve(self) else 0

    # ---- functions of ``core_parts`` that other modules call

    cdef bint permits(self, PyObject *session, CommandEntry cmd, Request *request) except -1:
        return is_permitted(self, session, cmd, request)

    cdef long publish(self, bytes channel, Word payload) except -1:
        return publish(self, channel, payload)

    cdef bint is_blocked(self, PyObject *session) noexcept:
        return is_blocked(self, session)

    cdef int wake(self, object session) except -1:
        return wake(self, session)

    cdef int end_messages(self) except -1:
        return end_messages(self)

    cdef inline double read_clock(self) except -1:
        return read_clock(self)

    cdef int count_calls(self, CommandEntry cmd, long calls, double microseconds) except -1:
        return count_calls(self, cmd, calls, microseconds)

    cdef int flush_streak(self) except -1:
        return flush_streak(self)

    cdef int flush_calls(self) except -1:
        return flush_calls(self)

    cdef int sync_session(self, Turn *turn) except -1:
        return sync_session(self, turn)

    def give_way(self):
        return give_way(self)

    def unanswered(self):
        return unanswered(self)

    cdef list words_of(self, Request *request):
        return words_of(self, request)

    cdef int run_gated(self, Turn *turn, list words) except -1:
        return run_gated(self, turn, words)

    cdef bint is_served_here(self, Request *request, CommandEntry cmd, list words) except -1:
        return is_served_here(self, request, cmd, words)

    cdef int invoke(self, Turn *turn, CommandEntry cmd, list words) except -1:
        return invoke(self, turn, cmd, words)

    cdef int fall_back(self, Turn *turn, const char *start) except -1:
        return fall_back(self, turn, start)

    cdef int respond(self, object reply) except -1:
        return write_reply(self, reply, 0)

    # ---- without a socket

    cpdef bytes feed(self, session, bytes data, owner=None):
        """Run the requests in ``data`` and append their replies to ``session.out``. Returns the bytes that are left.

        With an ``owner`` the host takes what the fast path cannot run, so only an incomplete last request is left.
        """
        cdef Turn turn = new_turn()
        turn.session = <PyObject *>session
        turn.owner = <PyObject *>owner
        turn.keeps_partial = owner is not None
        turn.at = PyBytes_AS_STRING(<PyObject *>data)
        turn.end = turn.at + PyBytes_GET_SIZE(<PyObject *>data)
        self.rest = b""
        try:
            self.run(&turn, 1)
        finally:
            self.turns = NULL
        if self.size:
            turn.first = 0
            spill(self, &turn)
        return self.rest if turn.rest == NULL else turn.rest[:turn.end - turn.rest]

    cpdef tuple apply_stream(self, session, bytes data, Py_ssize_t begin, disagree):
        """Apply a primary's writes from offset ``begin``. Returns the offset reached, and the end of the next request,
        which is for Python: 0 if it or its transaction is incomplete, -1 if it is long or unusual. Errors go to
        ``disagree(words, error)``."""
        cdef const char *text = PyBytes_AS_STRING(<PyObject *>data)
        cdef Turn turn = new_turn()
        turn.session = <PyObject *>session
        turn.owner = Py_None
        turn.keeps_partial = False
        turn.at = text + begin
        turn.end = text + PyBytes_GET_SIZE(<PyObject *>data)
        self.refused = NULL
        self.partial = False
        self.left = turn.end
        self.applying_stream = self.stale = True
        self.disagree = disagree
        try:
            self.run(&turn, 1)
        finally:
            self.turns = NULL
            self.applying_stream = False
            self.stale = True
            if self.replaying:
                self.hits = self.misses = 0
            self.disagree = self.failure = self.exec_queue = None
        if self.refused != NULL:
            return self.left - text, self.refused - text
        return self.left - text, 0 if self.partial or self.left == turn.end else -1

    def replay(self, session, bytes data not None, Py_ssize_t begin, disagree):
        """Apply the commands of an AOF, and skip the annotations of offsets and checksums that follow them. Return the
        two results of ``apply_stream``, and the position of the last offset annotation or -1."""
        cdef const char *text = data
        cdef Py_ssize_t done, size, marked = -1
        self.replaying = True
        try:
            while True:
                done, end = self.apply_stream(session, data, begin, disagree)
                size = offset_mark_size(text + done, text + len(data)) if done > begin else 0
                if not size:
                    return done, end, marked
                marked, begin = done, done + size
                begin += checksum_mark_size(text + begin, text + len(data))
        finally:
            self.replaying = False

    cpdef tuple follow_primary(self, session, bytes data, Py_ssize_t begin, disagree):
        """Apply a primary's stream on a replica, and pass the applied bytes on. No key counts as expired meanwhile.
        Return the two results of ``apply_stream``, and the replication offset before the last applied GETACK or
        None."""
        self.propagation.last_getack = NULL
        begin_batch(self, batch_now(self), True)
        try:
            reached = self.apply_stream(session, data, begin, disagree)
        finally:
            begin_batch(self, batch_now(self), False)
        del field_list(<PyObject *>session, SESSION.out)[:]
        cdef Py_ssize_t done = reached[0]
        asked_at = None
        if self.propagation.last_getack != NULL:
            asked_at = self.propagation.offset() + (self.propagation.last_getack - <char *>data - begin)
        if done > begin:
            self.propagation.pass_on(data if done - begin == len(data) else data[begin:done])
        return done, reached[1], asked_at
