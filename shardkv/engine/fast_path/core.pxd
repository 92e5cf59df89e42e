"""Declarations of the fast path (see ``core.pyx``) and its command records."""

from cpython.object cimport PyObject

from .keyspace cimport Keyspace
from .requests cimport Names, Request, Turn, Word


#: Answers a request, or leaves it to the Python command, with nothing changed (FALLBACK).
ctypedef int (*Handler)(FastPath fast_path, Request *request) except -1

cdef enum:
    COUNTED = 16  #: commands whose calls are counted here before the engine's statistics are updated

cdef enum:  #: traits of a command, for which a state of the node or the client may have to refuse it
    NOT_A_READ = 1  #: a replica cannot answer it from its keys
    MAY_WRITE = 2
    TAKES_MEMORY = 4


cdef class CommandEntry:
    """The fast path's record of a command."""

    cdef Handler handler
    cdef readonly object command
    cdef object run, stats
    cdef str name
    cdef list fine  #: and ``coarse``: the parts of its ``Durations``
    cdef dict coarse
    cdef long fewest, most
    cdef bint reads_entries  #: its handler handles embedded values itself
    cdef bint writes
    cdef int traits
    cdef bint scripted
    cdef bint keyed  #: the first word is a key
    cdef bint single  #: and the only one
    cdef bint keyless
    cdef long calls  #: not yet in the engine's statistics
    cdef double microseconds  #: of those calls
    cdef int element  #: the word to look up in a large collection, 0 for none
    cdef bint queueable  #: MULTI can queue it without further checks
    cdef int first, last, step  #: the range of its keys; ``first`` is 0 if they are not a range
    cdef object event  #: the keyspace event of its handler, False for none; None if only the Python command knows
    cdef bint tracked  #: client-side caching remembers its keys
    cdef bint for_subscribers  #: a RESP2 subscriber may send it
    cdef bint delegates  #: its handler runs another command's, which checks and reports the keys
    cdef bint nests  #: its handler also works in transactions and scripts


#: Prefetches the memory that a window's requests will need.
ctypedef int (*Ahead)(FastPath fast_path, Request *requests, int count) except -1

#: Handles a request of a client in MULTI.
ctypedef int (*QueueUp)(FastPath fast_path, Turn *turn, Request *request) except -1

#: Forwards a request for one key of another node, or returns False with nothing changed.
ctypedef int (*Forward)(FastPath fast_path, Turn *turn, Request *request) except -1


cdef class FastPath(Keyspace):
    # ---- the engine
    cdef Ahead ahead
    cdef public bint skips_checks
    cdef bint refuses_writes  #: ``Readiness.refuses_only_writes``
    cdef object readable_slots  #: ``ReplicaReads.slots_for`` while this is a replica that may serve reads, else None
    cdef public long long begun  #: the time of the engine's batch; 0 while it applies a primary's stream or an AOF
    cdef public bint routing
    cdef public double slow
    cdef public double large_reply
    cdef public double long_output  #: output of at least this size is checked against limits in Python
    cdef public bint tracks
    cdef bint timed  #: each request is timed by itself
    cdef object slot_counts
    cdef Py_ssize_t tracked_most  #: keys in the table of client-side caching
    # limits of small collections
    cdef long hash_most, hash_longest, intset_most, set_most, set_longest, zset_most, zset_longest
    cdef long list_fill, node_size_most, node_count_most, sparse_most
    cdef object host, stopwatch, context, look_up, readiness, databases, stats, observer, messages, waiting, watches
    cdef dict woken  #: where the host collects the sessions that ``World.wake`` is called for; None if unknown
    cdef list unblocked  #: while it is a list: sessions whose wait has ended here, and that have further requests
    cdef dict entries
    cdef Names names
    # ---- the client whose turn it is
    cdef PyObject *session
    cdef int gated  #: its requests with one of these traits go through the gates
    cdef public bint clustered  #: all keys of a request have one slot
    cdef bint whole  #: ``Sharding.whole``: ``routing`` and ``clustered`` then depend on the client
    cdef object rest, engine_now
    cdef object restore  #: see ``cluster/restore_asking.py``
    # ---- a transaction
    cdef QueueUp queue_up
    cdef Py_ssize_t queued  #: bytes not yet added to the session's count
    cdef object ended  #: the queue that EXEC is running
    # ---- ``forwarding.pyx``
    cdef Forward forward
    cdef object forwarding
    cdef bint has_forwarded  #: it has requests to send
    # ---- a primary's stream
    cdef bint applying_stream  #: gates are skipped and replies discarded
    cdef public bint replaying  #: the stream is an AOF, whose calls are not counted
    cdef object disagree, failure
    cdef const char *left  #: the start of the input that is left to Python
    cdef const char *refused  #: the end of its first request
    cdef bint partial  #: that request is incomplete
    # ---- counting
    cdef CommandEntry last  #: the command of the run that is not accounted yet
    cdef long calls
    cdef double began
    cdef double stamp
    cdef bint stamped  #: no time has passed since ``stamp``
    cdef PyObject *unbooked[COUNTED]  #: commands with calls not yet in the engine's statistics
    cdef int counted
    # ---- the window
    cdef Word *words
    cdef Turn *turns
    cdef int turn_count
    cdef int current  #: the index of the running turn

    cdef CommandEntry entry_of_command(self, object command)
    cdef int add_handler(self, str name, Handler handler) except -1
    cdef int add_entry_handler(self, str name, Handler handler) except -1
    cdef int begin_batch(self, long long now) except -1
    cdef int run(self, Turn *turns, int count) except -1
    cdef bint cut(self, Turn *turn, Request *request, int room) noexcept
    cpdef bint accepts(self, object session) noexcept
    cdef int route_for(self, PyObject *session) except -1
    cdef bint enter(self, Turn *turn) except -1
    cdef bint queueing(self, PyObject *session) noexcept
    cdef bint permits(self, PyObject *session, CommandEntry known, Request *request) except -1
    cdef long publish(self, bytes channel, Word payload) except -1
    cdef bint is_blocked(self, PyObject *session) noexcept
    cpdef bytes feed(self, session, bytes data, owner=*)
    cdef int wake(self, object session) except -1
    cdef int end_messages(self) except -1
    cdef int execute(self, Turn *turn, Request *request) except -1
    cdef int follow(self, Turn *turn, Request *request) except -1
    cdef int take(self, Request *request) except -1
    cdef int record_call(self, Turn *turn, Request *request, size_t before) except -1
    cdef list words_of(self, Request *request)
    cdef bint served_here(self, Request *request, CommandEntry known, list words) except -1
    cdef int perform(self, Turn *turn, list words) except -1
    cdef int invoke(self, Turn *turn, CommandEntry known, list words) except -1
    cdef int fall_back(self, Turn *turn, const char *start) except -1
    cdef int respond(self, object reply) except -1
    cdef int sync(self, Turn *turn) except -1
    cdef double time(self) except -1
    cdef int count_calls(self, CommandEntry known, long calls, double microseconds) except -1
    cdef int close_run(self) except -1
    cdef int book_calls(self) except -1
    cpdef tuple apply_stream(self, session, bytes data, Py_ssize_t begin, disagree)
    cpdef tuple follow_primary(self, session, bytes data, Py_ssize_t begin, disagree)
