"""Acknowledgements from replicas, and the clients that wait for them (WAIT, WAITAOF)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ...cluster.quorum.in_sync import Copy
from ..batch_time import BatchTime
from ..statistics.stats import Stats
from .downstream import Downstream
from .failover import Failover
from .full_sync import Synchronizing

if TYPE_CHECKING:
    from ..observers.blocking import BlockedClients
    from ..session import Session


class Acknowledgements:
    """Handles REPLCONF ACK on a primary."""

    __slots__ = ("_downstream", "_failover", "_stats", "_syncs", "_time", "_waiting", "_waits")

    def __init__(
        self,
        time: BatchTime,
        stats: Stats,
        waiting: BlockedClients,
        downstream: Downstream,
        syncs: Synchronizing,
        failover: Failover,
    ) -> None:
        self._time = time
        self._stats = stats
        self._waiting = waiting
        self._downstream = downstream
        self._syncs = syncs
        self._failover = failover
        self._waits: dict[Session, tuple[int, int, int]] = {}  #: offset, replicas and local AOFs that each client needs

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
                    fsynced = b"0"
                case [b"REPLCONF", b"ACK", offset, b"FACK", fsynced]:
                    pass
                case _:
                    break
            if not (offset.isdigit() and fsynced.isdigit()):
                break
            self.acknowledged(session, int(offset), int(fsynced))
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
        if self._downstream.primary.acknowledged(replica, offset, aof_offset, self._time.now):
            self._syncs.start(replica)
        if replica.copy is not None:
            self._downstream.confirmed(session, Copy(*replica.copy), offset)
        self._downstream.check_min_replicas()
        if self._waits:
            self.serve_waits()
        if self._failover.waiting:
            self._failover.look(self._time.now)

    def wait(self, session: Session, count: int, logs: int) -> None:
        """Register a client blocked in WAIT (``logs`` is -1) or WAITAOF, and request acknowledgements."""
        self._waits[session] = (session.written, count, logs)
        self._downstream.ask()

    def reached(self, session: Session) -> int:
        """How many replicas have acknowledged a client's last write."""
        return self._downstream.primary.reached(session.written)

    def fsynced(self, session: Session) -> tuple[int, int]:
        """How many AOFs have fsynced a client's last write: the local one (0 or 1), and those of replicas."""
        here = self._downstream.transport.aof_offset()
        return int(here is not None and here >= session.written), self._downstream.primary.fsynced(session.written)

    def serve_waits(self) -> None:
        """Unblock the clients that have enough acknowledgements."""
        for session, (_, count, logs) in list(self._waits.items()):
            blocked = session.blocked
            if blocked is None:
                del self._waits[session]
                continue
            reply: Any
            if logs < 0:
                reply = self.reached(session)
                enough = reply >= count
            else:
                here, there = self.fsynced(session)
                reply, enough = [here, there], here >= logs and there >= count
            blocked.on_timeout = reply
            if enough:
                del self._waits[session]
                self._waiting.end(session, reply)
