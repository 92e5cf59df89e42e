"""Partial and full resynchronization, on the primary's side."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from ...config import Config
from ...errors import ReplyError
from ...releases import REFUSAL
from ...resp.replies import NO_REPLY
from ..batch_time import BatchTime
from ..clients.sessions import Sessions
from ..readiness import Readiness
from ..sharding.sharding import Sharding
from ..world import World
from .downstream import Downstream, replica_name

if TYPE_CHECKING:
    from ...replication.primary import Replica, Snapshot
    from ..session import Session

_QUIET_MS: Final = 60_000


class Synchronizing:
    """Answers PSYNC and SYNC. The counters are for INFO."""

    __slots__ = (
        "_config",
        "_downstream",
        "_is_stale",
        "_quiet_until",
        "_readiness",
        "_sessions",
        "_sharding",
        "_time",
        "_world",
        "full",
        "partial",
        "refused",
    )

    def __init__(
        self,
        config: Config,
        world: World,
        readiness: Readiness,
        time: BatchTime,
        sessions: Sessions,
        sharding: Sharding,
        downstream: Downstream,
        is_stale: Callable[[], bool],
    ) -> None:
        self._config = config
        self._world = world
        self._readiness = readiness
        self._time = time
        self._sessions = sessions
        self._sharding = sharding
        self._downstream = downstream
        self._is_stale = is_stale
        self._quiet_until = 0  #: until then, no further outdated replica is logged
        self.reset_stats()

    def reset_stats(self) -> None:
        """Reset the counters."""
        self.full = self.partial = self.refused = 0

    def refuse_outdated(self, session: Session) -> None:
        """Raise ReplyError for a replica of a release that is too old. It tries again each second."""
        if session.replica is None or not session.replica.is_outdated:
            return
        if self._time.now >= self._quiet_until:
            self._quiet_until = self._time.now + _QUIET_MS
            self._world.log("warning", f"Refusing the replica {replica_name(session.replica)}: {REFUSAL}")
        raise ReplyError(f"ERR {REFUSAL}")

    def synchronize(self, session: Session, replication_id: str | None, offset: int) -> Any:
        """PSYNC, or SYNC if ``replication_id`` is None: continue from ``offset`` or wait for a snapshot. Raises
        ReplyError."""
        replica = self._downstream.introduce(session)
        if replica.phase is not None:
            return NO_REPLY  # already a replica
        cluster = self._sharding.cluster
        if replica.follows and (cluster is None or cluster.view.myself != replica.follows):
            raise ReplyError("NOMASTERLINK This is not the replica's primary, but another node at its address")
        if cluster is not None and (refusal := cluster.why_give_no_sync(replaces_data=False)):
            raise ReplyError(refusal)
        if self._is_stale() and not replica.tail_only:
            raise ReplyError("NOMASTERLINK Can't SYNC while not connected with my master")
        if session.out or session.unsent:
            raise ReplyError("ERR SYNC and PSYNC are invalid with pending output")
        self._world.log("notice", f"Replica {replica_name(replica)} asks for synchronization")
        self._downstream.flush()
        missing = None if replication_id is None else self._downstream.history.blocks_since(replication_id, offset)
        replica.speaks = replication_id is not None
        if replica.tail_only and (missing is None or not self._downstream.history.known):
            raise ReplyError("NOMASTERLINK This node does not have the rest of that stream")
        if missing is None:
            if cluster is not None and replica.follows and (refusal := cluster.why_give_no_sync(replaces_data=True)):
                raise ReplyError(refusal)
            if replication_id not in (None, "?"):
                self.refused += 1
                self._world.log("notice", f"Partial resynchronization not accepted: {replication_id}:{offset}")
            self._full_sync(session, replica)
        else:
            self._partial_sync(session, replica, offset, missing)
        return NO_REPLY

    def _partial_sync(self, session: Session, replica: Replica, offset: int, missing: list[bytes]) -> None:
        self.partial += 1
        self._downstream.primary.attach_online(replica, offset - 1, self._time.now)
        self._become_replica(session)
        answer = f"+CONTINUE {self._downstream.history.id}\r\n" if replica.speaks_psync2 else "+CONTINUE\r\n"
        session.out += [answer.encode(), *missing]
        self._world.log(
            "notice",
            f"Partial resynchronization request from {replica_name(replica)} accepted. "
            f"Sending {sum(map(len, missing))} bytes of backlog starting from offset {offset}.",
        )
        self._downstream.check_min_replicas()

    def _full_sync(self, session: Session, replica: Replica) -> None:
        self.full += 1
        self._become_replica(session)
        if self._downstream.history.backlog is None:
            self._downstream.history.begin(self._downstream.new_id(), self._config.repl_backlog_size)
            self._downstream.listen()
        other = self._downstream.primary.attach_waiting(replica, self._time.now)
        if other is not None:
            replica.base = other.base
            self._announce(session, replica)
            self._world.log("notice", "Waiting for end of BGSAVE for SYNC")
            return
        if self.due_snapshot() is not None:
            self._downstream.transport.request_snapshot()

    def _become_replica(self, session: Session) -> None:
        session.is_replica = True
        session.refresh()
        self._downstream.transport.attached(self._downstream.introduce(session))

    # ---- snapshots

    def due_snapshot(self) -> Snapshot | None:
        """The snapshot that waiting replicas need now, if any."""
        return self._downstream.primary.snapshot_due(self._time.now, self._downstream.rules())

    def snapshot_begins(self, order: Snapshot) -> None:
        """Send FULLRESYNC with the snapshot's offset to its replicas."""
        self._downstream.flush()
        if not self._readiness.is_replica:
            self._downstream.history.stream.restart()  # new replicas need a SELECT
        self._downstream.primary.snapshot_begins(order.replicas, to_file=order.to_file)
        for replica in order.replicas:
            session = self._sessions.get(replica.id)
            if session is not None:
                replica.base = self._downstream.history.offset
                self._announce(session, replica)

    def _announce(self, session: Session, replica: Replica) -> None:
        if replica.speaks:
            session.out.append(f"+FULLRESYNC {self._downstream.history.id} {replica.base}\r\n".encode())
            self._world.wake(session)

    def snapshot_sent(self, replica: Replica, *, to_file: bool) -> None:
        """A replica has received its snapshot. The stream follows at once, or after its first ACK if diskless."""
        self._downstream.primary.sent(replica, self._time.now, wait_for_ack=not to_file)
        self._world.log("notice", f"Synchronization with replica {replica_name(replica)} succeeded")
        if replica.snapshot_only:
            self._world.close(self._sessions[replica.id])
        elif to_file:
            self.start(replica)
        self._downstream.check_min_replicas()

    def start(self, replica: Replica) -> None:
        """Send a replica the stream buffered since its snapshot."""
        self._downstream.flush()
        session = self._sessions[replica.id]
        session.out += self._downstream.primary.start_streaming(replica)
        self._world.wake(session)
