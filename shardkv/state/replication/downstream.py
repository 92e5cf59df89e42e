"""The replication stream to this node's replicas. Without a backlog it is not registered as a sink, and adds no cost to
writes."""

from collections.abc import Callable
from math import inf
from typing import TYPE_CHECKING

from ...cluster.clients.routing import CLUSTER_DOWN_BECAUSE
from ...cluster.quorum.in_sync import AwaitCopies, Copy, CopyState
from ...cluster.topology.nodes import FAIL
from ...config import Config
from ...errors import ReplyError
from ...extensions import SharedField
from ...keyspace.database import Database
from ...replication.history import History
from ...replication.primary import Primary, Replica, Rules
from ...replication.stream import GETACK
from ..batch_time import BatchTime
from ..client_pause import FOREVER, Reason
from ..clients.sessions import Sessions
from ..command_lookup import Names
from ..late_modules import quorum_replies
from ..readiness import CheckReason, Readiness
from ..session import Session
from ..sharding.sharding import Sharding
from ..statistics.stats import Stats
from ..world import World
from .propagation import Propagation
from .quorum_acks import QuorumAcks
from .synced_writes import FSYNC_REQUEST
from .transport import NoTransport, Transport

if TYPE_CHECKING:
    from random import Random


class Downstream:
    """Feeds the backlog and the replicas, and tracks whether enough of them are in sync."""

    __slots__ = ("__dict__", "_asked")  # the fast path writes it by its offset

    def __init__(
        self,
        config: Config,
        world: World,
        rng: Random,
        readiness: Readiness,
        time: BatchTime,
        stats: Stats,
        sessions: Sessions,
        history: History,
        primary: Primary,
        sharding: Sharding,
        propagation: Propagation,
        names: Names,
    ) -> None:
        self._config = config
        self._world = world
        self._rng = rng
        self._readiness = readiness
        self._time = time
        self._stats = stats
        self._sessions = sessions
        self._sharding = sharding
        self._propagation = propagation
        self.history = history
        self.primary = primary
        self.transport: Transport = NoTransport()
        self.quorum_acks = QuorumAcks(names.look_up)
        #: called when a replica has come, gone or fallen behind, so that the in-sync set changes without delay
        self.copies_changed: Callable[[], None] = lambda: None
        self._asked: SharedField[bool] = False  #: GETACK was sent after the last write
        self._sink = propagation.stream_sink = self.feed

    def new_id(self) -> str:
        """A random replication ID."""
        return self._rng.randbytes(20).hex()

    def feed(self, database: Database | None, words: list[bytes]) -> None:
        """Append a command to the stream. It is sent by the next ``flush``."""
        self.history.offset += self.history.stream.feed(database, words)

    def _feed_encoded(self, database: Database, data: bytes) -> None:
        """Append encoded commands for one database."""
        self.history.offset += self.history.stream.feed_encoded(database, data)

    def feed_raw(self, data: bytes) -> None:
        """Append an encoded command that needs no database."""
        self.history.offset += self.history.stream.add(data)

    def flush(self, *, ask: bool = False) -> None:
        """Pass the appended commands to the backlog and the replicas. Called once a round, before replies are sent.
        A GETACK follows them if replies wait for the replicas, or with ``ask``."""
        wrote, offset = bool(self.history.stream.pieces), self.history.offset
        if not (wrote or ask):
            return
        self._asked = ask or bool(self.quorum_acks.order.copies)
        if self._asked:
            self.feed_raw(GETACK)
        data = self.history.gather()
        if wrote:
            self.quorum_acks.wrote(offset, data)
        self.share(data)

    def share(self, data: bytes) -> None:
        """Send bytes of the stream to the replicas, or buffer them for those that await a snapshot."""
        sessions, wake = self._sessions, self._world.wake
        for replica in self.primary.share(data):
            session = sessions[replica.id]
            session.out.append(data)
            wake(session)
            self._stats.replication_bytes_out += len(data)

    def listen(self) -> None:
        """Register as a sink if this is a primary with a backlog, and unregister otherwise."""
        wanted = not self._readiness.is_replica and self.history.backlog is not None
        if wanted and self.feed not in self._propagation.sinks:
            self._propagation.sinks.append(self._sink)
            self._propagation.listeners.append(self._sink)
            self._propagation.encoded[self.feed] = self._feed_encoded
        elif not wanted and self.feed in self._propagation.sinks:
            self.flush()
            self._propagation.sinks.remove(self.feed)
            self._propagation.listeners.remove(self.feed)
            del self._propagation.encoded[self.feed]

    def introduce(self, session: Session) -> Replica:
        """A client's replica record, created on first use."""
        if session.replica is None:
            session.replica = Replica(session.id, session.address.rpartition(":")[0].strip("[]"))
        return session.replica

    def identify(self, session: Session, copy: tuple[str, str]) -> None:
        """Record which copy a replica has. Close the link that this copy has given up, if its end was not noticed."""
        replica = self.introduce(session)
        replica.copy = copy
        for other in list(self.primary.replicas.values()):
            if other.copy == copy and other.id < replica.id:
                self._world.close(self._sessions[other.id])

    def answered(self, session: Session) -> None:
        """Disconnect a replica whose request produced a reply, which would corrupt its stream."""
        message = f"Replica generated a reply to command '{session.last_command}', disconnecting it: {session.address}"
        self._world.log("warning", message)
        session.close_after_reply = True

    def disconnect_replicas(self) -> None:
        """Close all replica links, so that the replicas resynchronize."""
        self.flush()
        for replica in list(self.primary.replicas.values()):
            self._world.close(self._sessions[replica.id])

    def check_min_replicas(self) -> None:
        """Check ``min-replicas-to-write`` again."""
        config = self._config
        wanted = config.min_replicas_to_write if config.min_replicas_max_lag else 0
        enough = not wanted or self.good_replicas() >= wanted
        self._readiness.require_checks(CheckReason.MIN_REPLICAS, not enough)

    def good_replicas(self) -> int:
        """With quorum durability, how many replicas have every acknowledged write; otherwise, how many lag little."""
        if self.quorum_acks.waits and self._config.durability == "quorum":
            return len(self.quorum_acks.order.copies or ()) - self.quorum_acks.order.missing
        return self.primary.near(self._time.now, self._config.min_replicas_max_lag)

    def await_copies(self, order: AwaitCopies) -> None:
        """Set the replicas whose acknowledgements replies wait for."""
        self.flush()
        before = self.quorum_acks.order
        self.quorum_acks.apply_order(order)
        if order.copies and order.copies != before.copies:
            self.ask()
        self._readiness.require_checks(CheckReason.NO_QUORUM, bool(order.refusal))
        self._readiness.require_checks(CheckReason.NO_LEASE, order.lacks_lease)
        self._readiness.require_checks(CheckReason.RENEWING_LEASE, order.renewing)
        self.check_min_replicas()
        if (order.gathering, order.renewing) != (before.gathering, before.renewing):
            if before.gathering:
                self._readiness.unpause(Reason.REPLICAS)
            if order.gathering:
                self._readiness.pause(FOREVER, True, Reason.REPLICAS)

    def confirmed(self, session: Session, copy: Copy, offset: int) -> None:
        """Record a replica's acknowledgement, which may release replies."""
        if self.quorum_acks.acknowledged_by(copy) < 0:
            self.copies_changed()
        self.quorum_acks.acknowledged(copy, offset, self._time.stopwatch())
        self._world.wake(session)  # starts a round, which sends them

    @property
    def deadline(self) -> float | None:
        """When ``check_pace`` is due, in Unix milliseconds."""
        look_at = self.quorum_acks.look_at if self.quorum_acks.holds else inf
        if look_at == inf:
            return None
        return self._world.microseconds() / 1000 + (look_at - self._time.stopwatch()) * 1000

    def check_pace(self) -> None:
        """Report an in-sync replica that has fallen behind another replica."""
        if self.quorum_acks.holds and self.quorum_acks.look(self._time.stopwatch()):
            self.copies_changed()

    def copies(self) -> tuple[CopyState, ...]:
        """The progress of the replicas that have identified their copy."""
        linked = [Copy(*replica.copy) for replica in self.primary.replicas.values() if replica.copy is not None]
        if not self.quorum_acks.awaits(linked):
            self.ask()  # a replica joins the in-sync set once it has caught up
        return self.quorum_acks.states(linked, self._time.stopwatch())

    def rules(self) -> Rules:
        """The options of a primary as they are now."""
        config = self._config
        return Rules(
            timeout=config.repl_timeout * 1000,
            ping_period=config.repl_ping_replica_period * 1000,
            backlog_ttl=config.repl_backlog_ttl * 1000,
            diskless=config.repl_diskless_sync,
            diskless_delay=config.repl_diskless_sync_delay * 1000,
            diskless_max=config.repl_diskless_sync_max_replicas,
            max_lag=config.min_replicas_max_lag,
            followers=self._followers(),
        )

    def _followers(self) -> int:
        """The number of healthy replicas in the cluster view. A diskless sync waits for no more than these."""
        if self._sharding.cluster is None or not self.primary.replicas:
            return 0
        view = self._sharding.cluster.view
        return sum(not node.flags & FAIL for node in view.replicas_of(view.myself))

    def enforce_output_limit(self) -> None:
        """A replica that gets its snapshot too slowly is dropped before its queue outgrows the output limit."""
        hard, _, _ = self._config.client_output_buffer_limit.get("replica", (0, 0, 0))
        if not hard:
            return
        hard = max(hard, self._config.repl_backlog_size)
        for replica in list(self.primary.replicas.values()):
            if replica.queued > hard:
                self._world.log(
                    "warning",
                    f"Client id={replica.id} addr={replica_name(replica)} scheduled to be closed ASAP for "
                    "overcoming of output buffer limits.",
                )
                self._stats.output_limit_disconnections += 1
                self._world.close(self._sessions[replica.id])

    def ask(self) -> None:
        """Send REPLCONF GETACK, unless one already follows the last write."""
        if self._asked and not self.history.stream.pieces:
            return
        if self.primary.replicas and not self._readiness.is_replica:
            self.flush(ask=True)

    def ask_for_fsync(self) -> None:
        """Have the replicas fsync their AOFs now, and acknowledge that. During a pause the offset must stand still."""
        if self.primary.replicas and self._readiness.pausing.until is None:
            self.feed_raw(FSYNC_REQUEST)

    def quorum_refusal(self) -> ReplyError | None:
        """The error for reads and writes while ``durability quorum`` cannot be guaranteed, or None."""
        refusal = self.quorum_acks.order.refusal
        if not refusal or self._readiness.is_replica or self._readiness.loading:
            return None
        if refusal == quorum_replies.TOO_FEW_REPLICAS:
            return ReplyError(f"NOREPLICAS durability quorum cannot be met now: {refusal}.")
        return ReplyError(CLUSTER_DOWN_BECAUSE.format(refusal))


def replica_name(replica: Replica) -> str:
    """A replica's address, for the log."""
    return f"{replica.shown_address}:{replica.port}"
