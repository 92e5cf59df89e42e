"""Acknowledgements from replicas, and the clients that wait for them (WAIT, WAITAOF)."""

from typing import TYPE_CHECKING, Any, Final, NamedTuple

from ...cluster.quorum.in_sync import Copy
from ...errors import ReplyError
from ...replication.primary import NO_AOF
from ..batch_time import BatchTime
from ..statistics.stats import Stats
from .downstream import Downstream
from .failover import Failover
from .full_sync import Synchronizing
from .synced_writes import SyncedWrites

if TYPE_CHECKING:
    from ..observers.blocking import BlockedClients
    from ..session import Blocked, Session

NO_LOCAL_AOF: Final = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."


class _Wait(NamedTuple):
    """What one request waits for. It is void as soon as its client is no longer blocked in that request."""

    blocked: Blocked
    replicas: int
    local_aofs: int  #: -1 for WAIT


class Acknowledgements:
    """Handles REPLCONF ACK on a primary."""

    __slots__ = ("_downstream", "_failover", "_stats", "_synced", "_syncs", "_time", "_waiting", "_waits")

    def __init__(
        self,
        time: BatchTime,
        stats: Stats,
        waiting: BlockedClients,
        downstream: Downstream,
        syncs: Synchronizing,
        failover: Failover,
        synced: SyncedWrites,
    ) -> None:
        self._time = time
        self._stats = stats
        self._waiting = waiting
        self._downstream = downstream
        self._syncs = syncs
        self._failover = failover
        self._synced = synced
        self._waits: dict[Session, _Wait] = {}

    @property
    def has_waits(self) -> bool:
        """Whether a client may be blocked in WAIT or WAITAOF."""
        return bool(self._waits)

    def forget(self, session: Session) -> None:
        """Drop a disconnected client."""
        self._waits.pop(session, None)

    def forget_all(self) -> None:
        """All waits have been ended."""
        self._waits.clear()

    def take(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """Handle consecutive REPLCONF ACK requests from index ``at`` without the gates. Returns the next index."""
        start = at
        for words in requests[at:]:
            match words:
                case [b"REPLCONF", b"ACK", offset]:
                    fsynced = b""
                case [b"REPLCONF", b"ACK", offset, b"FACK", fsynced]:
                    pass
                case _:
                    break
            if not (offset.isdigit() and (len(words) == 3 or fsynced.isdigit())) or max(len(offset), len(fsynced)) > 18:
                break  # the command checks that the numbers fit into 64 bits
            self.acknowledged(session, int(offset), int(fsynced or NO_AOF))
            at += 1
        if at > start:
            self._stats.by_command["replconf"].calls += at - start
            session.commands += at - start
            session.last_command = "replconf"
        return at

    def acknowledged(self, session: Session, offset: int, aof_offset: int) -> None:
        """REPLCONF ACK of a replica."""
        replica = session.replica
        if replica is None or replica.phase is None:
            return
        shows_its_aof = replica.aof_acked == NO_AOF != aof_offset
        if self._downstream.primary.acknowledged(replica, offset, aof_offset, self._time.now):
            self._syncs.start(replica)
        if shows_its_aof:
            for waiter, (_, count, logs) in list(self._waits.items()):
                if logs >= 0:
                    self.hasten_fsyncs(waiter, count, logs)
        if replica.copy is not None:
            self._downstream.confirmed(session, Copy(*replica.copy), offset)
        self._downstream.check_min_replicas()
        if self._waits:
            self.serve_waits()
        if self._failover.waiting:
            self._failover.look(self._time.now)

    def wait(self, session: Session, count: int, logs: int) -> None:
        """Register a client blocked in WAIT (``logs`` is -1) or WAITAOF, and request acknowledgements."""
        assert session.blocked is not None
        self._waits[session] = _Wait(session.blocked, count, logs)
        self._downstream.ask()

    def hasten_fsyncs(self, session: Session, count: int, logs: int) -> None:
        """Start the fsyncs that a client's WAITAOF lacks. If too few replicas have an AOF, no fsync can end that wait,
        so the periodic ones are enough."""
        if count > self._downstream.primary.replicas_with_aof:
            return
        here, there = self.fsynced(session)
        if here < logs:
            self._synced.demand()
        if there < count:
            self._synced.on_demand_of_replicas()

    def reached(self, session: Session) -> int:
        """How many replicas have acknowledged a client's last write."""
        return self._downstream.primary.reached(session.written)

    def fsynced(self, session: Session) -> tuple[int, int]:
        """How many AOFs have fsynced a client's last write: the local one (0 or 1), and those of replicas."""
        here = self._synced.on_disk.period >= session.aof_period
        # A replica that has synced nothing reports 0, which is also the offset of the writes before any replica came.
        return int(here), self._downstream.primary.fsynced(max(session.written, 1))

    def serve_waits(self) -> None:
        """Unblock the clients that have enough acknowledgements."""
        for session, (blocked, count, logs) in list(self._waits.items()):
            if session.blocked is not blocked:
                del self._waits[session]
                continue
            reply: Any
            if logs < 0:
                reply = self.reached(session)
                enough = reply >= count
            elif logs and self._downstream.transport.aof_offset() is None:
                reply, enough = ReplyError(NO_LOCAL_AOF), True
            else:
                here, there = self.fsynced(session)
                reply, enough = [here, there], here >= logs and there >= count
            blocked.on_timeout = reply
            if enough:
                del self._waits[session]
                self._waiting.end(session, reply)
