"""The compiled versions of ``HeldReplies``, ``RecentWrites`` and the reading of a replica's acknowledgements.

The state stays in the Python objects, whose methods define the behaviour. ``tests/properties/test_fast_path_quorum.py``
compares them.
"""

from collections import deque

cimport cython
from cpython.array cimport array
from cpython.mem cimport PyMem_Free, PyMem_Malloc
from cpython.object cimport PyObject
from libc.math cimport INFINITY
from libc.stdint cimport uint32_t, uint64_t
from libc.string cimport memcmp, memcpy

from ...cluster.quorum.in_sync import AwaitCopies
from ...replication.primary import Phase, Replica
from ...replication.stream import GETACK
from ...state.replication import key_scopes, pace, recent_writes
from ...state.replication.held_replies import Recipient
from ...state.replication.pace import Acked
from ...state.replication.quorum_acks import QuorumAcks
from ...state.replication.recent_writes import AT_ONCE, RecentWrites
from ...state.replication.synced_writes import SyncedWrites
from ...state.session import Session
from ...state.statistics.stats import CommandStats
from ...values.fields cimport (
    ArrayField, BoolField, DequeField, DictField, FloatField, IntField, ListField, ObjectField, StrField, array_field,
    bool_field, borrow_array, deque_field, dict_field, field_add, field_bool, field_deque, field_dict, field_float,
    field_get, field_int, field_list, field_set_str, field_store_float, field_store_int, field_str, float_field,
    int_field, list_field, object_field, str_field,
)
from .borrowed cimport Py_None, Py_SIZE
from .requests cimport Request, Turn, new_request, new_turn, parse_request

include "../../values/crc32.pxi"

cdef enum:
    WORDS = 4096  #: A longer request counts as concerning all keys.

cdef ObjectField ORDER = object_field(QuorumAcks, b"order", b"AwaitCopies")
cdef BoolField HOLDS = bool_field(QuorumAcks, b"holds", b"bool")
cdef IntField WRITTEN = int_field(QuorumAcks, b"written", b"int")
cdef IntField RELEASED = int_field(QuorumAcks, b"released", b"int")
cdef ListField AWAITED = list_field(QuorumAcks, b"_awaited", b"list[Acked]")
cdef DictField BY_COPY = dict_field(QuorumAcks, b"_copies", b"dict[Copy, Acked]")
cdef ObjectField RECENT = object_field(QuorumAcks, b"recent", b"RecentWrites")
cdef BoolField DISK_HOLDS = bool_field(SyncedWrites, b"holds", b"bool")
cdef BoolField DISK_IS_FAILING = bool_field(SyncedWrites, b"is_failing", b"bool")
cdef IntField AWAITED_PERIOD = int_field(SyncedWrites, b"awaited", b"int")
cdef IntField SAFE_PERIOD = int_field(SyncedWrites, b"safe", b"int")
cdef ObjectField RECENT_ON_DISK = object_field(SyncedWrites, b"recent", b"RecentWrites")
cdef ObjectField COPIES = object_field(AwaitCopies, b"copies", b"tuple[Copy, ...] | None")
cdef FloatField UNTIL = float_field(AwaitCopies, b"until", b"float")
cdef IntField OFFSET = int_field(Acked, b"offset", b"int")
cdef FloatField MOVED = float_field(Acked, b"moved", b"float")
cdef IntField TARGET = int_field(Acked, b"target", b"int")
cdef FloatField PASSED = float_field(Acked, b"passed", b"float")
cdef FloatField LOOK_AT = float_field(Acked, b"look_at", b"float")
cdef IntField LOOKS = int_field(Acked, b"looks", b"int")
cdef FloatField SLOW_AT = float_field(Acked, b"slow_at", b"float")
cdef StrField REFUSAL = str_field(AwaitCopies, b"refusal", b"str")
cdef IntField HELD = int_field(Recipient, b"held", b"int")
cdef IntField AWAITS = int_field(Recipient, b"awaits", b"int")
cdef IntField FLOOR = int_field(RecentWrites, b"floor", b"int")
cdef ArrayField TABLE = array_field(RecentWrites, b"table", b"array[int]")
cdef DequeField UNPARSED = deque_field(RecentWrites, b"unparsed", b"deque[tuple[int, bytes]]")
cdef ObjectField PHASE = object_field(Replica, b"phase", b"Phase | None")
cdef BoolField START_ON_ACK = bool_field(Replica, b"start_on_ack", b"bool")
cdef ObjectField COPY = object_field(Replica, b"copy", b"tuple[str, str] | None")
cdef IntField HEARD = int_field(Replica, b"heard", b"int")
cdef IntField ACKED = int_field(Replica, b"acked", b"int")
cdef IntField AOF_ACKED = int_field(Replica, b"aof_acked", b"int")
cdef IntField CALLS = int_field(CommandStats, b"calls", b"int")
cdef ObjectField REPLICA = object_field(Session, b"replica", b"Replica | None")
cdef IntField COMMANDS = int_field(Session, b"commands", b"int")
cdef IntField LAST_SEEN = int_field(Session, b"last_seen", b"int")
cdef StrField LAST_COMMAND = str_field(Session, b"last_command", b"str")

cdef object ONLINE = Phase.ONLINE, append = deque.append, pop_first = deque.popleft
cdef bytes ACK = b"\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n", FACK = b"$4\r\nFACK\r\n", GETACK_REQUEST = GETACK
cdef long long NO_WAIT = AT_ONCE
cdef uint32_t TABLE_SIZE = recent_writes.TABLE_SIZE
cdef double PACE = pace.PACE, SECOND_LOOK = pace.SECOND_LOOK


cdef struct Scope:
    int first, last, step  #: ``step`` is 0 if the command can concern any key.


@cython.final
cdef class Scopes:
    """What ``key_scopes.py`` says about a command."""

    cdef Scope changed, revealed
    cdef dict subcommands

    def __init__(self, command):
        self.changed.first, self.changed.last, self.changed.step = key_scopes.changed_by(command) or (0, 0, 0)
        self.revealed.first, self.revealed.last, self.revealed.step = key_scopes.revealed_by(command) or (0, 0, 0)
        self.subcommands = {name: Scopes(each) for name, each in command.subcommands.items()} or None


cdef inline Py_ssize_t size_of(object queue) noexcept:
    """Return the length of a deque."""
    return Py_SIZE(<PyObject *>queue)


cdef inline int pass_by(PyObject *acked, long long offset, double now) except -1:
    """Record that another copy has reached ``offset`` before this one, as ``Acked.pass_by`` does."""
    if field_int(acked, OFFSET) < offset and field_float(acked, PASSED) == INFINITY:
        field_store_int(acked, TARGET, offset)
        field_store_float(acked, PASSED, now)
        field_store_float(acked, LOOK_AT, now + PACE - SECOND_LOOK)
    return 0


cdef int compare_pace(PyObject *acked, dict copies, long long written) except -1:
    """Compare a copy that has just acknowledged with the other copies, as ``pace.compare`` does."""
    cdef long long offset = field_int(acked, OFFSET)
    cdef double now = field_float(acked, MOVED), passed = field_float(acked, PASSED)
    if passed != INFINITY and offset >= field_int(acked, TARGET):
        if now - passed > PACE:
            field_store_float(acked, SLOW_AT, now)
        field_store_float(acked, PASSED, INFINITY)
        field_store_float(acked, LOOK_AT, INFINITY)
        field_store_int(acked, LOOKS, 0)
    for other in copies.values():
        if <PyObject *>other == acked:
            continue
        pass_by(<PyObject *>other, min(offset, written), now)
        pass_by(acked, min(field_int(<PyObject *>other, OFFSET), written), field_float(<PyObject *>other, MOVED))
    return 0


cdef inline const char *skip_text(const char *at, const char *end, bytes text) noexcept:
    """Return the position after ``text`` if the input continues with it, or else NULL."""
    return at + len(text) if at != NULL and end - at >= len(text) and memcmp(at, <char *>text, len(text)) == 0 else NULL


cdef const char *parse_digit_line(const char *at, const char *end, long long *number) noexcept:
    """Parse a line of 1 to 18 digits. Return the position after it, or NULL."""
    cdef const char *start = at
    number[0] = 0
    while at < end and at - start < 18 and c"0" <= at[0] <= c"9":
        number[0] = number[0] * 10 + at[0] - c"0"
        at += 1
    return at + 2 if at > start and end - at >= 2 and at[0] == c"\r" and at[1] == c"\n" else NULL


cdef const char *parse_bulk_number(const char *at, const char *end, long long *number) noexcept:
    """Parse a bulk string of digits. Return the position after it, or NULL."""
    cdef long long length
    if at == NULL or at == end or at[0] != c"$" or (at + 1 < end and at[1] == c"0"):
        return NULL
    cdef const char *start = parse_digit_line(at + 1, end, &length)
    at = NULL if start == NULL else parse_digit_line(start, end, number)
    return at if at != NULL and at - start == length + 2 else NULL


@cython.final
cdef class FastPathQuorum:
    """Stands in for one ``HeldReplies``. Times are monotonic seconds."""

    def __cinit__(self):
        self.words = <Word *>PyMem_Malloc(WORDS * sizeof(Word))
        if self.words == NULL:
            raise MemoryError

    def __dealloc__(self):
        PyMem_Free(self.words)

    def __init__(self, engine, held):
        self.acks, self.synced, self.queue = held.acks, held.synced, held.queue
        self.commands = engine.commands.names
        self.waits, self.failover = engine.replication.acks._waits, engine.replication.failover
        self.calls = engine.statistics.stats.by_command["replconf"]

    cdef bint holds_replies(self) noexcept:
        """Whether a new reply may have to wait."""
        if field_bool(<PyObject *>self.acks, HOLDS) or field_bool(<PyObject *>self.synced, DISK_HOLDS):
            return True
        return size_of(self.queue) or field_int(<PyObject *>self.synced, AWAITED_PERIOD) != NO_WAIT

    cdef bint is_disk_failing(self) noexcept:
        return field_bool(<PyObject *>self.synced, DISK_IS_FAILING)

    cdef long long safe_offset(self) noexcept:
        """Return the offset that all awaited copies have acknowledged, as ``QuorumAcks.safe`` does."""
        cdef PyObject *acks = <PyObject *>self.acks
        cdef list awaited = field_list(acks, AWAITED)
        if field_get(field_get(acks, ORDER), COPIES) == Py_None:
            return -1
        cdef long long lowest = field_int(<PyObject *>awaited[0], OFFSET) if awaited else field_int(acks, WRITTEN)
        for acked in awaited:
            lowest = min(lowest, field_int(<PyObject *>acked, OFFSET))
        return lowest

    cdef bint release(self, long long offset, double made) except -1:
        """Allow the replies up to an offset to be sent if they are safe, and return whether they are
        (``QuorumAcks.release``)."""
        cdef PyObject *acks = <PyObject *>self.acks
        if made >= field_float(field_get(acks, ORDER), UNTIL) or offset > self.safe_offset():
            return False
        if offset > field_int(acks, RELEASED):
            field_store_int(acks, RELEASED, offset)
        return True

    cdef double pace_check_time(self) noexcept:
        """Return the time at which ``Downstream.check_pace`` is due."""
        cdef double due = INFINITY
        if field_bool(<PyObject *>self.acks, HOLDS):
            for acked in field_list(<PyObject *>self.acks, AWAITED):
                due = min(due, field_float(<PyObject *>acked, LOOK_AT))
        return due

    cdef double oldest_hold(self) except? -1:
        """Return when the first of the held replies was made, or infinity if none is held."""
        return (<tuple>self.queue[0])[1] if size_of(self.queue) else INFINITY

    # ---- the keys of requests

    cdef int learn_commands(self) except -1:
        self.table, self.names, self.scopes = self.commands.table, Names(), {}
        for spelling, command in self.commands.commands.items():
            if spelling.islower():
                self.scopes[spelling] = Scopes(command)
                self.names.add(spelling, self.scopes[spelling])
        return 0

    cdef bint find_keys(self, const char *at, const char *end, list keys, long long *table, long long offset) except -1:
        """Find the keys of encoded requests, as ``key_scopes.keys_in`` does. Return False if the requests can concern
        any key.

        Without a ``table``, add the revealed keys to ``keys``. With one, set its entries for the changed keys to
        ``offset``.
        """
        cdef Turn turn = new_turn()
        cdef Request request = new_request()
        cdef Word *words = self.words
        cdef PyObject *found
        cdef Scopes scopes
        cdef Scope scope
        cdef int place, last
        if self.commands.table is not self.table:
            self.learn_commands()
        turn.at, turn.end, request.word = at, end, words
        while turn.at < end:
            if table != NULL and skip_text(turn.at, end, GETACK_REQUEST) != NULL:
                turn.at += len(GETACK_REQUEST)
                continue
            if not parse_request(&turn, &request, WORDS):
                return False
            found = self.names.find(&words[0])
            scopes = <Scopes>found if found != NULL else self.scopes.get(words[0].text[: words[0].size].lower())
            if scopes is not None and scopes.subcommands is not None and request.count > 1:
                scopes = scopes.subcommands.get(words[1].text[: words[1].size].lower())
            if scopes is None:
                return False
            scope = scopes.revealed if table == NULL else scopes.changed
            if not scope.step:
                return False
            place, last = (
                scope.first,
                request.count + scope.last if scope.last < 0 else min(scope.last, request.count - 1),
            )
            while place <= last:
                if table == NULL:
                    keys.append(words[place].text[: words[place].size])
                else:
                    table[compute_crc32(words[place].text, words[place].size) % TABLE_SIZE] = offset
                place += scope.step
        return True

    cdef list revealed_by(self, const char *begin, const char *end):
        """The keys that the replies to these encoded requests can reveal; None if they can reveal any."""
        cdef list keys = []
        return keys if self.find_keys(begin, end, keys, NULL, 0) else None

    def keys_revealed_by(self, bytes requests not None):
        """Call ``revealed_by`` from Python."""
        return self.revealed_by(requests, <char *>requests + len(requests))

    cdef long long find_last_write(self, object writes, list keys, long long safe) except -2:
        """Return an offset that covers the last write to any of these keys, as ``RecentWrites.last_write`` does."""
        cdef PyObject *recent = <PyObject *>writes
        cdef array entries = <array>borrow_array(recent, TABLE)
        cdef bytes data
        cdef long long offset
        if not len(entries):
            return writes.last_write(keys, safe)
        cdef long long *table = entries.data.as_longlongs
        unparsed = field_deque(recent, UNPARSED)
        while size_of(unparsed):
            offset, data = <tuple>pop_first(unparsed)
            if offset <= safe or not self.find_keys(data, <char *>data + len(data), None, table, offset):
                field_store_int(recent, FLOOR, offset)
        offset = field_int(recent, FLOOR)
        for data in keys:
            offset = max(offset, table[compute_crc32(data, len(data)) % TABLE_SIZE])
        return offset

    # ---- the queue

    cpdef bint may_send(self, double now) except -1:
        """The compiled version of ``HeldReplies.may_send``."""
        if size_of(self.queue) or field_int(<PyObject *>self.synced, AWAITED_PERIOD) != NO_WAIT:
            return False
        return self.replicas_have_all(now)

    cdef bint replicas_have_all(self, double now) except -1:
        cdef PyObject *acks = <PyObject *>self.acks
        cdef Py_ssize_t size = size_of(self.queue)
        if size and <long long>(<tuple>self.queue[size - 1])[0] != NO_WAIT:
            return False
        return not field_bool(acks, HOLDS) or self.release(field_int(acks, WRITTEN), now)

    cdef bint must_wait(self, object client, list keys, double now) except -1:
        """``HeldReplies.awaited``, which leaves its result in ``offset`` and ``period``."""
        cdef PyObject *synced = <PyObject *>self.synced
        cdef long long safe = field_int(synced, SAFE_PERIOD)
        self.offset, self.period = self.awaited_offset(client, keys, now), field_int(synced, AWAITED_PERIOD)
        if self.period != NO_WAIT and keys is not None:
            if not keys or self.find_last_write(<object>field_get(synced, RECENT_ON_DISK), keys, safe) <= safe:
                self.period = NO_WAIT
        if self.offset != NO_WAIT or self.period != NO_WAIT or field_int(<PyObject *>client, HELD):
            return True
        return keys is None and size_of(self.queue) and <long long>(<tuple>self.queue[0])[0] == NO_WAIT

    def awaited(self, client, list keys, double now):
        """Call ``must_wait`` from Python."""
        return (self.offset, self.period) if self.must_wait(client, keys, now) else None

    cpdef long long awaited_offset(self, object client, list keys, double now) except -2:
        """The compiled version of ``HeldReplies.awaited_offset``."""
        cdef PyObject *acks = <PyObject *>self.acks
        cdef bint waits = field_int(<PyObject *>client, HELD) != 0
        if (keys is not None and not keys) or field_str(field_get(acks, ORDER), REFUSAL):
            return field_int(<PyObject *>client, AWAITS) if waits else NO_WAIT
        if keys is None or not field_bool(acks, HOLDS):
            return NO_WAIT if self.replicas_have_all(now) else field_int(acks, WRITTEN)
        cdef long long offset = self.find_last_write(<object>field_get(acks, RECENT), keys, self.safe_offset())
        if waits:
            return max(offset, field_int(<PyObject *>client, AWAITS))
        return NO_WAIT if self.release(offset, now) else offset

    cpdef int keep(self, object client, bytes data, long long offset, double now, long long period=-1) except -1:
        """The compiled version of ``HeldReplies.keep``."""
        cdef Py_ssize_t size = size_of(self.queue), at = size
        cdef tuple before = None
        field_add(<PyObject *>client, HELD, len(data))
        field_store_int(<PyObject *>client, AWAITS, offset)
        while at:
            before = self.queue[at - 1]
            if <long long>before[0] <= offset:
                break
            at -= 1
        if at and <long long>before[0] == offset and <double>before[1] == now and <long long>before[3] == period:
            (<list>before[2]).append((client, data))
        elif at == size:
            append(self.queue, (offset, now, [(client, data)], period))
        else:
            self.queue.insert(at, (offset, now, [(client, data)], period))
        return 0

    cpdef tuple next_due(self):
        """Remove and return the queue's first entry if it is safe, or else return None. This is one step of
        ``HeldReplies.due``. The caller subtracts each reply from its client's ``held``."""
        if not size_of(self.queue):
            return None
        cdef tuple first = self.queue[0]
        if <long long>first[3] > field_int(<PyObject *>self.synced, SAFE_PERIOD):
            return None
        return <tuple>pop_first(self.queue) if <long long>first[0] == NO_WAIT or self.release(first[0], first[1]) else None

    cpdef bint take_acks(self, object session, bytes data, long long now_ms, double now) except -1:
        """Record the acknowledgements in a replica's input, as ``Acknowledgements.take`` does. Return False, with
        nothing changed, if the input has anything else, or if more than held replies waits for them."""
        cdef PyObject *replica = field_get(<PyObject *>session, REPLICA)
        cdef const char *at = data
        cdef const char *end = at + len(data)
        cdef long long offset = 0, fsynced = -1, number = 0, count = 0
        cdef bint has_fack
        if replica == Py_None or not field_bool(<PyObject *>self.acks, HOLDS) or self.waits or self.failover.waiting:
            return False
        if field_get(replica, PHASE) != <PyObject *>ONLINE or field_bool(replica, START_ON_ACK):
            return False
        acked = field_dict(<PyObject *>self.acks, BY_COPY).get(<object>field_get(replica, COPY))
        while acked is not None and end - at > 2 and at[0] == c"*" and (at[1] == c"3" or at[1] == c"5"):
            has_fack = at[1] == c"5"
            at = parse_bulk_number(skip_text(at + 2, end, ACK), end, &number)
            offset, count = max(offset, number), count + 1
            if has_fack:
                at = parse_bulk_number(skip_text(at, end, FACK), end, &number)
                fsynced = max(fsynced, number)
            if at == NULL:
                return False
        if at != end or not count:
            return False
        field_store_int(replica, HEARD, now_ms)
        field_store_int(<PyObject *>session, LAST_SEEN, now_ms)
        if offset > field_int(replica, ACKED):
            field_store_int(replica, ACKED, offset)
        if fsynced > field_int(replica, AOF_ACKED):
            field_store_int(replica, AOF_ACKED, fsynced)
        if offset > field_int(<PyObject *>acked, OFFSET):
            field_store_int(<PyObject *>acked, OFFSET, offset)
            field_store_float(<PyObject *>acked, MOVED, now)
            compare_pace(
                <PyObject *>acked, field_dict(<PyObject *>self.acks, BY_COPY), field_int(<PyObject *>self.acks, WRITTEN)
            )
        field_add(<PyObject *>session, COMMANDS, count)
        field_set_str(<PyObject *>session, LAST_COMMAND, "replconf")
        field_add(<PyObject *>self.calls, CALLS, count)
        return True
