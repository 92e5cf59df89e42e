"""Declarations of the fast path (see ``core.pyx``) and of its command entries."""

from cpython.object cimport PyObject

from .keyspace cimport Keyspace
from .requests cimport Names, Request, Turn, Word


#: A handler answers a request, or changes nothing and returns FALLBACK.
ctypedef int (*Handler)(FastPath fast_path, Request *request) except -1

cdef enum:
    UNFLUSHED_MOST = 16  #: The most commands whose calls are counted here before the engine's statistics are updated.

cdef enum:  #: The traits of a command that can make a node refuse it.
    NOT_A_READ = 1  #: A replica cannot answer the command from its keys.
    MAY_WRITE = 2
    TAKES_MEMORY = 4


cdef class CommandEntry:
    """What the fast path knows about a command."""

    cdef Handler handler
    cdef readonly object command
    cdef object run, stats
    cdef str name
    cdef list fine  #: ``fine`` and ``coarse`` are the two histograms of the command's ``Durations``.
    cdef dict coarse
    cdef long fewest, most  #: The least and the most words of a request.
    cdef bint reads_entries  #: The handler reads embedded values from the key's entry itself.
    cdef bint writes
    cdef int traits
    cdef bint scripted  #: The command runs a script or a function.
    cdef bint keyed  #: The first argument is a key.
    cdef bint single  #: The first argument is the only key.
    cdef bint keyless
    cdef long calls  #: The calls that are not yet in the engine's statistics.
    cdef double microseconds  #: The time that is not yet in the engine's statistics.
    cdef int element  #: The index of the word that names an element to prefetch, or 0.
    cdef bint queueable  #: MULTI can queue the command without further checks.
    cdef int first, last, step  #: The positions of the keys. ``first`` is 0 if they are not a range.
    #: The handler's keyspace event. False if it has none, and None if only the Python command knows it.
    cdef object event
    cdef bint tracked  #: Client-side caching remembers the command's keys.
    cdef bint for_subscribers  #: A RESP2 subscriber may send the command.
    cdef bint delegates  #: The handler runs another command's handler, which checks and reports the keys.
    cdef bint nests  #: The handler also works in transactions and scripts.


#: Prefetches the memory that a window's requests will need.
ctypedef int (*Prefetch)(FastPath fast_path, Request *requests, int count) except -1

#: Handles a request of a client in MULTI.
ctypedef int (*QueueUp)(FastPath fast_path, Turn *turn, Request *request) except -1

#: Forwards a request for one key of another node, or returns False with nothing changed.
ctypedef int (*Forward)(FastPath fast_path, Turn *turn, Request *request) except -1


cdef class FastPath(Keyspace):
    # ---- the engine
    cdef Prefetch prefetch
    cdef public bint skips_checks  #: No state of the node requires the gates.
    cdef bint refuses_writes  #: A copy of ``Readiness.refuses_only_writes``.
    cdef object readable_slots  #: ``ReplicaReads.slots_for`` while this is a replica that may serve reads, else None.
    cdef public long long begun  #: The time of the engine's batch; 0 while it applies a primary's stream or an AOF.
    cdef public bint routing  #: Keys may belong to other nodes.
    cdef public double slow  #: A call of at least this many seconds is reported as slow.
    cdef public double large_reply  #: A reply of at least this many bytes is reported to COMMANDLOG.
    cdef public double long_output  #: Output of at least this size is checked against limits in Python.
    cdef public bint tracks  #: ``latency-tracking`` is on.
    cdef bint times_each_call  #: Each request is timed by itself.
    cdef object slot_counts
    cdef Py_ssize_t tracked_most  #: The value of ``tracking-table-max-keys``.
    # These options limit the compact encodings.
    cdef long hash_most, hash_longest, intset_most, set_most, set_longest, zset_most, zset_longest
    cdef bint makes_bitmaps  #: ``bitmap-default-roaring``, under which Python serves the writes of bits.
    cdef long list_fill, node_size_most, node_count_most, sparse_most
    cdef object host, stopwatch, context, look_up, readiness, databases, stats, observer, messages, waiting, watches
    cdef dict woken  #: Where the host collects the sessions that ``World.wake`` is called for; None if unknown.
    cdef list unblocked  #: Unless it is None, this collects the unblocked sessions that have further requests.
    cdef dict entries
    cdef Names names
    # ---- the client whose turn it is
    cdef PyObject *session
    cdef int gated  #: The client's requests go through the gates if they have one of these traits.
    cdef public bint clustered  #: All keys of a request must be in one slot.
    cdef bint whole  #: A copy of ``Sharding.whole``. If it is set, ``routing`` and ``clustered`` depend on the client.
    cdef object rest, engine_now
    cdef object restore  #: The function that decodes the payload of RESTORE-ASKING (``cluster/restore_asking.py``).
    # ---- a transaction
    cdef QueueUp queue_up
    cdef Py_ssize_t queued  #: The queued bytes that are not yet in ``Session.queue_bytes``.
    cdef object exec_queue  #: The queue that EXEC is running.
    # ---- ``forwarding.pyx``
    cdef Forward forward
    cdef object forwarding
    cdef bint has_forwarded  #: Forwarded requests are waiting to be sent.
    # ---- a primary's stream
    #: A primary's stream or an AOF is being applied, so gates are skipped and replies discarded.
    cdef bint applying_stream
    cdef public bint replaying  #: The stream is an AOF, whose calls are not counted.
    cdef object disagree, failure  #: The function that is told of errors in the stream, and the last command's error.
    cdef const char *left  #: The start of the input that is left to Python.
    cdef const char *refused  #: The end of the first request that is left to Python.
    cdef bint partial  #: The first request that is left to Python is incomplete.
    # ---- counting
    cdef CommandEntry last  #: The command of the current streak, which is a series of calls that are timed together.
    cdef long calls  #: The number of calls in the current streak.
    cdef double began  #: When the current streak began.
    cdef double stamp  #: The latest reading of the clock.
    cdef bint stamped  #: No time has passed since ``stamp``.
    cdef PyObject *unflushed[UNFLUSHED_MOST]  #: Commands with calls not yet in the engine's statistics.
    cdef int unflushed_count
    # ---- the window
    cdef Word *words
    cdef Turn *turns
    cdef int turn_count
    cdef int current  #: The index of the running turn.

    cdef CommandEntry entry_of_command(self, object command)
    cdef int add_handler(self, str name, Handler handler) except -1
    cdef int add_entry_handler(self, str name, Handler handler) except -1
    cdef int begin_batch(self, long long now) except -1
    cdef int run(self, Turn *turns, int count) except -1
    cdef bint parse_command(self, Turn *turn, Request *request, int room) noexcept
    cpdef bint accepts(self, object session) noexcept
    cdef int route_for(self, PyObject *session) except -1
    cdef bint enter(self, Turn *turn) except -1
    cdef bint is_queueing(self, PyObject *session) noexcept
    cdef bint permits(self, PyObject *session, CommandEntry cmd, Request *request) except -1
    cdef long publish(self, bytes channel, Word payload) except -1
    cdef bint is_blocked(self, PyObject *session) noexcept
    cpdef bytes feed(self, session, bytes data, owner=*)
    cdef int wake(self, object session) except -1
    cdef int end_messages(self) except -1
    cdef int execute(self, Turn *turn, Request *request) except -1
    cdef int apply_request(self, Turn *turn, Request *request) except -1
    cdef int try_handler(self, Request *request) except -1
    cdef int record_call(self, Turn *turn, Request *request, size_t before) except -1
    cdef list words_of(self, Request *request)
    cdef bint is_served_here(self, Request *request, CommandEntry cmd, list words) except -1
    cdef int run_gated(self, Turn *turn, list words) except -1
    cdef int invoke(self, Turn *turn, CommandEntry cmd, list words) except -1
    cdef int fall_back(self, Turn *turn, const char *start) except -1
    cdef int respond(self, object reply) except -1
    cdef int sync_session(self, Turn *turn) except -1
    cdef double read_clock(self) except -1
    cdef int count_calls(self, CommandEntry cmd, long calls, double microseconds) except -1
    cdef int flush_streak(self) except -1
    cdef int flush_calls(self) except -1
    cpdef tuple apply_stream(self, session, bytes data, Py_ssize_t begin, disagree)
    cpdef tuple follow_primary(self, session, bytes data, Py_ssize_t begin, disagree)
