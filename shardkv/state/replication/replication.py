"""The node's replication role, and its link to a primary.

The protocol's state machines are in ``shardkv.replication``; this package connects them to sessions and databases.
Sockets, files and forks belong to the ``Transport``. An embedded engine has none, so it cannot serve replicas.
"""

from collections.abc import Callable, Iterable, Sequence
from pathlib import PurePath
from typing import TYPE_CHECKING, Final

from ...acl.node_login import login_of
from ...config import Config
from ...config.redaction import redact
from ...errors import ReplyError
from ...extensions import SharedField
from ...persist.aof.marks import ResumePoint
from ...replication.primary import (
    Drop,
    EndBacklog,
    KeepWaiting,
    Ping,
    Snapshot,
)
from ...replication.replica import PAUSE, PAUSE_MAX, ReplicaLink, Settings, State, acknowledgement
from ...replication.stream import PING
from ...resp.request_bytes import pack_request
from ...utf8 import to_bytes
from ..batch_time import BatchTime
from ..clients.clients import Clients
from ..clients.sessions import Sessions
from ..keys.keys import Keys
from ..observers.blocking import BlockedClients
from ..readiness import CheckReason, Readiness
from ..session import Session
from ..sharding.sharding import Sharding
from ..statistics.stats import Stats
from ..world import World
from .acknowledgements import Acknowledgements
from .downstream import Downstream, replica_name
from .failover import Failover
from .full_sync import Synchronizing
from .propagation import Propagation, deletion
from .redirection import Endpoint, redirection
from .shutdown import Stopping
from .upstream import Upstream

if TYPE_CHECKING:
    from ...declaration.spec import Command


#: The seconds before a replica in a cluster first repeats a refused handshake. Writes may be waiting for that replica.
_FIRST_PAUSE: Final = 0.01
_FORCED: Final = ReplyError(
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
)


class Replication:
    """One node's replication. ``address`` is the primary that it follows, None for a primary."""

    __slots__ = ("__dict__", "feed_in", "loaded")  # the fast path reads them by their offsets

    def __init__(
        self,
        config: Config,
        world: World,
        readiness: Readiness,
        time: BatchTime,
        stats: Stats,
        sessions: Sessions,
        sharding: Sharding,
        propagation: Propagation,
        waiting: BlockedClients,
        clients: Clients,
        keys: Keys,
        downstream: Downstream,
        stopping: Stopping,
    ) -> None:
        self._config = config
        self._world = world
        self._readiness = readiness
        self._time = time
        self._stats = stats
        self._sessions = sessions
        self._sharding = sharding
        self._waiting = waiting
        self._clients = clients
        self._keys = keys
        self.propagation = propagation
        self.downstream = downstream
        self.history = downstream.history
        self.primary = downstream.primary
        self.quorum_acks = downstream.quorum_acks
        self.flush = downstream.flush
        self.address: Endpoint | None = None
        self.sibling = ""  #: the ID of the node at ``address``, while that is another replica of the same primary
        self.link: ReplicaLink | None = None
        self.feed_in: SharedField[Upstream | None] = None
        self.restored = True  #: False until the data on disk are loaded
        self.loaded: SharedField[int | None] = None  #: ``written`` of a primary that has yet to serve
        self._restarted_at: ResumePoint | None = None  #: of the loaded data, until this node follows a primary
        self.copy_id = downstream.new_id()  #: identifies this node's copy of the data (``cluster.quorum.in_sync``)
        self.earlier_copies: tuple[str, ...] = ()  #: those that it has restored from a whole AOF
        self.is_preloaded = False  #: that copy began with ``preload-file``
        self._awaits_data = False  #: it has had no link since it became a replica, or since it discarded its data
        self.is_replacing = False  #: a full sync has discarded the last copy, and has not brought a new one
        self.sync_refusal = ""  #: why this replica has refused the last snapshot of its primary
        self.is_resync_ordered = False  #: CLUSTER RESYNC has overruled that refusal, until this primary's data arrive
        #: Returns the folders with files from before a full sync that the operator may need.
        self.replaced_data: Callable[[], Iterable[PurePath]] = tuple
        #: by client of this replica: the name of its comparison, and the answers that it has yet to fetch
        self.comparisons: dict[Session, tuple[bytes, list[bytes]]] = {}
        self.failover = Failover(
            world, readiness, time, downstream, sharding.migrating_keys, self.replicate_from, self.promote
        )
        self.syncs = Synchronizing(config, world, readiness, time, sessions, sharding, downstream, lambda: self.stale)
        self.acks = Acknowledgements(time, stats, waiting, downstream, self.syncs, self.failover, propagation.synced)
        self.stopping = stopping
        clients.on_disconnect = self.gone
        readiness.on_unpause = self._unpaused
        downstream.check_min_replicas()

    def configure(self) -> None:
        """Call after the role, the link's state or ``replica-serve-stale-data`` has changed."""
        refuses_reads = self._holds_back_reads or not self._config.replica_serve_stale_data
        self._readiness.require_checks(CheckReason.STALE, self.stale and refuses_reads)
        self._keys.memory.configure()

    def _unpaused(self) -> None:
        if self.is_replica:
            self.downstream.transport.resume_stream()

    def pass_on(self, data: bytes) -> None:
        """Append applied bytes of the primary to the backlog, and send them unchanged to sub-replicas."""
        if self.feed_in is not None:
            self.feed_in.session.out.clear()
        self.history.append(data)
        if self.primary.replicas:
            self.downstream.share(data)

    def gone(self, session: Session) -> None:
        """Clean up after a disconnected client, which may have been a replica, blocked in WAIT, or comparing copies."""
        self.stopping.note_closed(session)
        self.acks.forget(session)
        self.comparisons.pop(session, None)
        replica = session.replica
        if replica is None or replica.phase is None:
            return
        self.flush()
        self.primary.detach(replica, self._time.now)
        self.downstream.transport.forget(replica)
        self._log("notice", f"Connection with replica {replica_name(replica)} lost.")
        self.downstream.check_min_replicas()
        if replica.copy is not None:
            self.downstream.copies_changed()

    @property
    def selected(self) -> int:
        """The database that the stream has selected."""
        if self.feed_in is not None:
            return self.feed_in.session.db.index
        return max(self.history.stream.database, 0)

    # ---- as a replica

    @property
    def is_replica(self) -> bool:
        """Whether this node is a replica."""
        return self.address is not None

    @property
    def stale(self) -> bool:
        """Whether this node is a replica that has lost its primary."""
        return self.address is not None and not self.linked

    @property
    def _holds_back_reads(self) -> bool:
        """A given ``replica-serve-stale-data yes`` asks for replies before the first sync too, as in Redis."""
        return self._awaits_data and not self._config.is_given(Config.replica_serve_stale_data)

    def lacks_data_for(self, command: Command) -> bool:
        """Whether this standalone replica would report each key as missing, because its primary's data have not
        arrived. Scripts poll DBSIZE to wait for the data."""
        if not self._holds_back_reads or self._readiness.loading:
            return False
        if not command.uses_data or command.is_write or command.name == "dbsize":
            return False
        return not any(database.size for database in self._keys.databases.opened)

    @property
    def linked(self) -> bool:
        """Whether this node is a replica whose link is up."""
        return self.link is not None and self.link.state is State.CONNECTED

    @property
    def silence(self) -> float | None:
        """Seconds since the primary last sent data; None without a complete copy of its data."""
        link = self.link
        if link is None or link.streamed is None or not self.history.known:
            return None
        return self._time.stopwatch() - link.streamed

    def replicate_from(self, host: str, port: int, *, sibling: str = "") -> None:
        """Become a replica of this address. Loaded data are offered for a partial resynchronization. Sub-replicas stay
        connected until the replication ID changes or the data are replaced."""
        was_primary = self.address is None
        if was_primary:
            self._awaits_data = self._sharding.cluster is None and not self.failover.in_progress
            self.flush()
            if self.restored:
                self.history.known = True
                self.history.keep(self._config.repl_backlog_size)
        if self.loaded is not None:
            self.history.written, self.loaded = self.loaded, None
        self.address, self.sibling, self.sync_refusal, self.is_resync_ordered = (host, port), sibling, "", False
        self._readiness.set_replica(True)
        self._remember(self.address)
        self.downstream.listen()
        self.quorum_acks.step_down(self.history.offset)
        self._waiting.end_all(_FORCED, None if self._sharding.cluster is not None else redirection((host, port)))
        self.acks.forget_all()
        if self.feed_in is None:
            self.feed_in = Upstream(self._clients.open(address="", is_primary=True))
            self._stats.connections -= 1
        self._return_to_loaded_history(self.feed_in.session)
        self.feed_in.restart()
        self.feed_in.session.address = f"{host}:{port}"
        self.link = ReplicaLink(self.settings(), self._time.stopwatch(), failover=self.failover.in_progress)
        self.configure()
        self.downstream.transport.follow()

    def _return_to_loaded_history(self, link: Session) -> None:
        """A node that has written nothing since its start is still a copy of the history in its files."""
        history, point, self._restarted_at = self.history, self._restarted_at, None
        if point is None or point.offset != history.offset or point.id != history.id2:
            return
        if not self.primary.replicas:
            history.id, history.known = point.id, True
            history.forget_second()
        link.db = self._keys.databases.open(point.database)

    def point(self) -> ResumePoint | None:
        """Where the data is in the stream, for the AOF; None if the two differ."""
        history = self.history
        is_copy = history.known if self.is_replica else history.backlog is not None
        if not is_copy or self.propagation.diverges:
            return None
        return ResumePoint(history.id, history.offset, self.selected)

    def promote(self) -> None:
        """Become a primary, with a new replication ID that continues the old history."""
        if self.address is None:
            return
        self.address, self.sibling, self.sync_refusal, self.is_replacing = None, "", "", False
        self._remember(None)
        self.link, self._awaits_data = None, False
        if self.feed_in is not None:
            self._clients.disconnect(self.feed_in.session)
            self.feed_in = None
        self.downstream.disconnect_replicas()
        if self._sharding.cluster is not None:
            self.loaded = self.history.written
        self.history.resume(self._config.repl_backlog_size)
        self.history.branch(self.downstream.new_id())
        self.quorum_acks.begin(self.history.offset)
        self.primary.empty_since = self._time.now
        self._readiness.set_replica(False)
        self._keys.expiring.remembered.clear()
        self.downstream.listen()
        self.configure()
        self.downstream.transport.follow()

    def _remember(self, address: Endpoint | None) -> None:
        """Update ``replicaof`` for CONFIG GET and REWRITE. A cluster node keeps its role in nodes.conf."""
        if self._sharding.cluster is None:
            self._config.assign(Config.replicaof, address)

    def settings(self) -> Settings:
        """The options of the link as they are now."""
        config, cluster = self._config, self._sharding.cluster
        primary = "" if cluster is None else self.sibling or cluster.machine.view.me.primary or ""
        user, password = login_of(config, by_secret=cluster is not None and cluster.machine.shares_secret(primary))
        return Settings(
            timeout=config.repl_timeout,
            user=user,
            password=password,
            announce_ip=to_bytes(config.replica_announce_ip),
            announce_port=config.replica_announce_port or (config.tls_port if config.tls_replication else config.port),
            primary=primary.encode(),
            tail_only=bool(self.sibling),
            pauses=(PAUSE, PAUSE_MAX) if cluster is None else (_FIRST_PAUSE, cluster.machine.settings.node_timeout / 4),
        )

    def offer(self) -> Endpoint | None:
        """The replication ID and offset for PSYNC, if known."""
        return (self.history.id, self.history.offset) if self.history.known else None

    def continued(self, replication_id: str) -> None:
        """The primary has accepted a partial resynchronization."""
        if self.history.renamed(replication_id):
            self._log("warning", f"Master replication ID changed to {replication_id}")
            self.downstream.disconnect_replicas()
        self.history.keep(self._config.repl_backlog_size)
        self.failover.succeeded()

    def restore(self, point: ResumePoint, deleted: Sequence[tuple[int, bytes]] = ()) -> None:
        """Continue the history of the loaded data under a new ID, whatever this node's role is. ``replicate_from``
        returns to the old ID. ``deleted``: the expired keys that were not loaded, which the replicas must delete too.

        The stream's encoder knows no selected database, so the first write is preceded by SELECT."""
        history = self.history
        history.offset, self._restarted_at = point.offset, point
        history.id2, history.second_offset = point.id, point.offset + 1
        history.backlog = None
        history.keep(self._config.repl_backlog_size)
        self.primary.empty_since = self._time.now
        self.downstream.listen()
        verb = deletion(lazily=self._config.lazyfree_lazy_expire)
        for index, key in deleted:
            self.downstream.feed(self._keys.databases.open(index), [verb, key])
        self.flush()

    def resume(self, written: int) -> None:
        """A cluster node has loaded data whose last write had this offset."""
        self.history.written = written
        if not self.is_replica:
            self.loaded = written
            self.history.resume(self._config.repl_backlog_size)
            self.primary.empty_since = self._time.now
            self.downstream.listen()

    def written(self) -> int:
        """``History.written``. Keys that expire while a primary compares it with that of other copies do not make
        its data any newer."""
        self.flush()
        if self.loaded is not None:
            cluster = self._sharding.cluster
            if cluster is not None and cluster.checks_replicas:
                return self.loaded
            self.loaded = None
        return self.history.written

    def discard_copy(self) -> None:
        """End this node's copy, whatever the reason. Call this before the data change: the cluster must no longer count
        on them, and no replica may continue from them."""
        self.copy_id, self.is_preloaded, self.loaded, self.sync_refusal = self.downstream.new_id(), False, None, ""
        self.earlier_copies = ()
        self.history.known, self.history.written = False, 0
        self.downstream.disconnect_replicas()
        if self._sharding.cluster is not None:
            self._sharding.cluster.copy_changed()

    def replacing(self) -> None:
        """A full sync is about to replace all data. A FAILOVER has succeeded by then."""
        self.failover.succeeded()
        self.is_replacing, self._awaits_data = True, self._sharding.cluster is None
        self.discard_copy()

    def mark_diverged(self) -> None:
        """The data have diverged from the primary's: rule out partial resynchronization in both directions."""
        self.history.end(self.downstream.new_id())
        self.discard_copy()

    def replaced(self, replication_id: str, offset: int, selected: int, written: int = 0) -> None:
        """The primary's snapshot has been loaded."""
        name = replication_id or self.downstream.new_id()
        self.history.replace(name, offset, self._config.repl_backlog_size, written)
        self.history.known, self.is_replacing = bool(replication_id), False
        if self.feed_in is not None:
            self.feed_in.restart()
            self.feed_in.session.db = self._keys.databases.open(selected)
            self.feed_in.fsynced = None

    def online(self) -> None:
        """The link is up."""
        self.sync_refusal, self.is_resync_ordered, self._awaits_data = "", False, False
        if self.feed_in is not None:
            self.feed_in.restart()
            self.feed_in.fsynced = self.downstream.transport.aof_offset()  # WAITAOF must learn that there is an AOF.
        if self._sharding.cluster is not None:
            self._sharding.cluster.copy_changed()
        self.announce_copy()
        self.configure()

    def offline(self) -> None:
        """The link is down."""
        if self.feed_in is not None:
            self.feed_in.restart()
        self.configure()

    def acknowledge(self, offset: int) -> None:
        """Answer REPLCONF GETACK. If the answer must wait for the disk, ``acknowledge_fsync`` gives it."""
        if self.propagation.synced.acknowledgeable(offset) == offset:
            self._send_acknowledgement(offset)

    def acknowledge_fsync(self) -> None:
        """An fsync has ended that the primary waits for."""
        self._send_acknowledgement(self.acknowledgeable)

    def _send_acknowledgement(self, offset: int) -> None:
        self.downstream.transport.send_to_primary(acknowledgement(offset, self.downstream.transport.aof_offset()))

    @property
    def acknowledgeable(self) -> int:
        """The offset that this replica may acknowledge now."""
        return self.propagation.synced.acknowledgeable(self.history.offset)

    def announce_copy(self) -> None:
        """Identify this copy to the primary, under ``durability quorum``, once a restart would find it. After a full
        sync the AOF has the former data until it is rewritten."""
        cluster, upstream = self._sharding.cluster, self.feed_in
        if cluster is None or upstream is None or upstream.announced or self._readiness.aof.awaiting_base:
            return
        if self._config.durability == "quorum" and self.linked and not self.sibling:
            upstream.announced = True
            copy = f"{cluster.view.myself}/{self.copy_id}".encode()
            self.downstream.transport.send_to_primary(
                pack_request((b"REPLCONF", b"ACK", b"%d" % self.acknowledgeable, b"COPY", copy))
            )

    def disagreed(self, words: list[bytes], error: ReplyError) -> None:
        """Report a command that succeeded on the primary and failed here."""
        self._stats.unexpected_errors += 1
        name, text = words[0].decode("ascii", "backslashreplace"), redact(self._config, error.text)
        self._log(
            "warning",
            f"== CRITICAL == This replica is sending an error to its master: '{text}' after processing the "
            f"command '{name}'",
        )
        if self._config.propagation_error_behavior != "ignore" and self._config.replica_read_only:
            self._world.panic("The propagated command failed, and propagation-error-behavior requires the node to stop")

    # ---- time

    @property
    def _is_quiet(self) -> bool:
        """Whether it sends no PING. One that the successor of a failover lacks, or the last snapshot of this node,
        costs the other nodes a full sync."""
        is_handing_over = self.failover.waiting or self._readiness.pausing.is_for_failover
        return self.address is not None or is_handing_over or self.stopping.has_stopped

    @property
    def _keeps_backlog(self) -> bool:
        """Whether this node is a primary with a backlog, which ``repl-backlog-ttl`` can end."""
        return self.history.backlog is not None and self.address is None

    def seconds_to_tick(self) -> float:
        """For how long ``tick`` has nothing to do, unless a command or an event comes."""
        is_changing = self.failover.active or self.stopping.waiting or (self.is_replica and not self.linked)
        lacks_replicas = self.primary.replicas and CheckReason.MIN_REPLICAS in self._readiness.check_reasons
        if is_changing or lacks_replicas or self.acks.has_waits:
            return 0.0
        due = self.primary.next_due(self.downstream.rules(), quiet=self._is_quiet, has_backlog=self._keeps_backlog)
        # A deadline that has just passed is no sign of a missed event.
        return due and max(due - self._time.now, 1) / 1000

    def tick(self) -> None:
        """Do what is due. Call it ten times a second, except for a pause of ``seconds_to_tick``."""
        self.flush()
        for due in self.primary.due(
            self._time.now, self.downstream.rules(), quiet=self._is_quiet, has_backlog=self._keeps_backlog
        ):
            match due:
                case Ping():
                    self.downstream.feed_raw(PING)
                case KeepWaiting(replica):
                    session = self._sessions[replica.id]
                    session.out.append(b"\n")
                    self._world.wake(session)
                case Drop(replica):
                    self._log("warning", f"Disconnecting timedout replica (streaming sync): {replica_name(replica)}")
                    self._world.close(self._sessions[replica.id])
                case Snapshot():
                    self.downstream.transport.request_snapshot()
                case EndBacklog():
                    self._log("notice", "Replication backlog freed: no replica has been connected for repl-backlog-ttl")
                    self.history.end(self.downstream.new_id())
                    self.downstream.listen()
        self.announce_copy()
        self.downstream.check_min_replicas()
        self.acks.serve_waits()
        self.downstream.enforce_output_limit()
        self.failover.look(self._time.now)
        self.stopping.look(self._time.now)

    def options_changed(self, names: frozenset[str]) -> None:
        """Apply changed replication options."""
        if self.history.backlog is not None:
            self.history.backlog.resize(self._config.repl_backlog_size)
        if self.link is not None:
            self.link.settings = self.settings()
        self.downstream.check_min_replicas()
        self.announce_copy()

    def reset_stats(self) -> None:
        """CONFIG RESETSTAT."""
        self.syncs.reset_stats()

    def _log(self, level: str, text: str) -> None:
        self._world.log(level, text)
