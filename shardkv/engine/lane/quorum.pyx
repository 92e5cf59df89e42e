"""``HeldReplies`` and a replica's acknowledgements without their Python calls, for the node's compiled rounds.

The state stays in the Python objects, whose methods define the behaviour. ``tests/laws/test_lane_quorum.py`` compares
them.
"""

from collections import deque

from cpython.object cimport PyObject
from libc.string cimport memcmp

from ...cluster.quorum.in_sync import AwaitCopies
from ...replication.primary import Phase, Replica
from ...state.replication.quorum_acks import Acked, QuorumAcks
from ...state.session import Session
from .borrowed cimport Py_None, Py_True, field_add, field_get, field_int, field_offset, field_set

cdef Py_ssize_t ORDER = field_offset(QuorumAcks, b"order"), HOLDS = field_offset(QuorumAcks, b"holds")
cdef Py_ssize_t WRITTEN = field_offset(QuorumAcks, b"written"), RELEASED = field_offset(QuorumAcks, b"released")
cdef Py_ssize_t AWAITED = field_offset(QuorumAcks, b"_awaited"), BY_COPY = field_offset(QuorumAcks, b"_copies")
cdef Py_ssize_t COPIES = field_offset(AwaitCopies, b"copies"), UNTIL = field_offset(AwaitCopies, b"until")
cdef Py_ssize_t OFFSET = field_offset(Acked, b"offset"), MOVED = field_offset(Acked, b"moved")
cdef Py_ssize_t PHASE = field_offset(Replica, b"phase"), START_ON_ACK = field_offset(Replica, b"start_on_ack")
cdef Py_ssize_t COPY = field_offset(Replica, b"copy"), HEARD = field_offset(Replica, b"heard")
cdef Py_ssize_t ACKED = field_offset(Replica, b"acked"), AOF_ACKED = field_offset(Replica, b"aof_acked")
cdef Py_ssize_t REPLICA = field_offset(Session, b"replica"), COMMANDS = field_offset(Session, b"commands")
cdef Py_ssize_t LAST_SEEN = field_offset(Session, b"last_seen"), LAST_COMMAND = field_offset(Session, b"last_command")

cdef object ONLINE = Phase.ONLINE, append = deque.append, pop_first = deque.popleft
cdef bytes ACK = b"\r\n$8\r\nREPLCONF\r\n$3\r\nACK\r\n", FACK = b"$4\r\nFACK\r\n"


cdef inline const char *after(const char *at, const char *end, bytes text) noexcept:
    """The end of ``text`` if the input goes on with it, else NULL."""
    return at + len(text) if at != NULL and end - at >= len(text) and memcmp(at, <char *>text, len(text)) == 0 else NULL


cdef const char *after_digits(const char *at, const char *end, long long *number) noexcept:
    """The end of a line of 1 to 18 digits, else NULL."""
    cdef const char *start = at
    number[0] = 0
    while at < end and at - start < 18 and c"0" <= at[0] <= c"9":
        number[0] = number[0] * 10 + at[0] - c"0"
        at += 1
    return at + 2 if at > start and end - at >= 2 and at[0] == c"\r" and at[1] == c"\n" else NULL


cdef const char *after_number(const char *at, const char *end, long long *number) noexcept:
    """The end of a bulk string of digits, else NULL."""
    cdef long long length
    if at == NULL or at == end or at[0] != c"$" or (at + 1 < end and at[1] == c"0"):
        return NULL
    cdef const char *start = after_digits(at + 1, end, &length)
    at = NULL if start == NULL else after_digits(start, end, number)
    return at if at != NULL and at - start == length + 2 else NULL


cdef class LaneQuorum:
    """Stands in for one ``HeldReplies``. Times are monotonic seconds."""

    def __init__(self, engine, held):
        self.acks, self.queue = held.acks, held.queue
        self.waits, self.failover = engine.replication.acks._waits, engine.replication.failover
        self.calls = engine.statistics.stats.by_command["replconf"]

    cdef bint holds(self) except -1:
        """Whether a new reply may have to wait."""
        return field_get(<PyObject *>self.acks, HOLDS) == Py_True or len(self.queue)

    cdef bint release(self, long long offset, double made) except -1:
        """``QuorumAcks.release``."""
        cdef PyObject *acks = <PyObject *>self.acks
        cdef PyObject *order = field_get(acks, ORDER)
        cdef list awaited = <list>field_get(acks, AWAITED)
        if field_get(order, COPIES) == Py_None or made >= <double><object>field_get(order, UNTIL):
            return False
        if not awaited and offset > field_int(acks, WRITTEN):
            return False
        for known in awaited:
            if offset > field_int(<PyObject *>known, OFFSET):
                return False
        if offset > field_int(acks, RELEASED):
            field_set(acks, RELEASED, offset)
        return True

    cpdef bint may_send(self, double now) except -1:
        """``HeldReplies.may_send``."""
        cdef PyObject *acks = <PyObject *>self.acks
        return not len(self.queue) and (field_get(acks, HOLDS) != Py_True or self.release(field_int(acks, WRITTEN), now))

    cpdef int keep(self, list replies, double now) except -1:
        """``HeldReplies.keep``."""
        append(self.queue, (<object>field_get(<PyObject *>self.acks, WRITTEN), now, replies))
        return 0

    cpdef list next_due(self):
        """One step of ``HeldReplies.due``: the oldest replies if they are safe, else None."""
        if not len(self.queue):
            return None
        cdef tuple first = self.queue[0]
        return (<tuple>pop_first(self.queue))[2] if self.release(first[0], first[1]) else None

    cpdef bint take_acks(self, object session, bytes data, long long now_ms, double now) except -1:
        """``Acknowledgements.take`` for the input of a copy's link. False, and nothing is changed, unless that consists
        of acknowledgements and only held replies wait for them."""
        cdef PyObject *replica = field_get(<PyObject *>session, REPLICA)
        cdef const char *at = data
        cdef const char *end = at + len(data)
        cdef long long offset = 0, fsynced = 0, number = 0, count = 0
        cdef bint has_fack
        if replica == Py_None or field_get(<PyObject *>self.acks, HOLDS) != Py_True or self.waits or self.failover.waiting:
            return False
        if field_get(replica, PHASE) != <PyObject *>ONLINE or field_get(replica, START_ON_ACK) == Py_True:
            return False
        known = (<dict>field_get(<PyObject *>self.acks, BY_COPY)).get(<object>field_get(replica, COPY))
        while known is not None and end - at > 2 and at[0] == c"*" and (at[1] == c"3" or at[1] == c"5"):
            has_fack = at[1] == c"5"
            at = after_number(after(at + 2, end, ACK), end, &number)
            offset, count = max(offset, number), count + 1
            if has_fack:
                at = after_number(after(at, end, FACK), end, &number)
                fsynced = max(fsynced, number)
            if at == NULL:
                return False
        if at != end or not count:
            return False
        heard = <object>now_ms
        field_set(replica, HEARD, heard)
        field_set(<PyObject *>session, LAST_SEEN, heard)
        if offset > field_int(replica, ACKED):
            field_set(replica, ACKED, offset)
        if fsynced > field_int(replica, AOF_ACKED):
            field_set(replica, AOF_ACKED, fsynced)
        if offset > field_int(<PyObject *>known, OFFSET):
            field_set(<PyObject *>known, OFFSET, offset)
            field_set(<PyObject *>known, MOVED, now)
        field_add(<PyObject *>session, COMMANDS, count)
        field_set(<PyObject *>session, LAST_COMMAND, "replconf")
        self.calls.calls += count
        return True
