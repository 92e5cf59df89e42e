"""The node's replication manager: performs the I/O for ``shardkv.state.replication.replication``."""

import socket
from collections.abc import Awaitable, Callable, Iterator
from math import inf
from typing import TYPE_CHECKING, Final

import trio

from shardkv.engine.engine import Engine
from shardkv.persist.aof.marks import ResumePoint
from shardkv.replication.history import ANCESTOR_FIELD, WRITTEN_FIELD
from shardkv.replication.primary import Replica

from ..clients.reactor import Reactor
from ..disk.loading import number
from ..disk.snapshots import Snapshots
from ..process import clock
from ..process.periodic import HAS_WORK, Rest, repeat
from ..process.tasks import start_task
from .fsync_reports import FsyncReports
from .replica_client import ReplicaClient
from .retention import Retention
from .snapshot_sending import SnapshotSender

if TYPE_CHECKING:
    from ..clients.tls import Tls
    from ..disk.aof import AppendOnly
    from ..disk.saving_child import Children

TICK_SECONDS: Final = 0.1


class ReplicationManager:
    """Implements ``shardkv.state.replication.transport.Transport``."""

    def __init__(
        self,
        engine: Engine,
        reactor: Reactor,
        snapshots: Snapshots,
        append_only: AppendOnly,
        children: Children,
        log: Callable[[str, str], None],
        tls: Tls,
    ) -> None:
        self._engine = engine
        self._reactor = reactor
        self._snapshots = snapshots
        self._append_only = append_only
        self._replication = engine.replication
        self.retention = Retention(engine, snapshots, append_only, children)
        self.client = ReplicaClient(
            engine, reactor, log, tls, append_only.writer.commit, snapshots.files, self.retention
        )
        self.sender = SnapshotSender(engine, reactor, snapshots, children, log)
        self.client.loaded.append(append_only.restart_after_sync)
        self._fsyncs = FsyncReports(engine, reactor, self._after_round)
        self._could_not_log = False
        self.role_changed: Callable[[], None] = lambda: None
        engine.replication.downstream.transport = self
        engine.replication.restored = False
        snapshots.replication_remarks = self._aux_fields
        if engine.config.replicaof is not None and not engine.config.cluster_enabled:
            engine.replication.replicate_from(*engine.config.replicaof)  # it connects once it has loaded its data

    def restore(self) -> None:
        """Restore the replication ids from the loaded files, and replicate the configured primary."""
        remarks = self._snapshots.remarks
        replication_id, offset = remarks.get(b"repl-id", b""), number(remarks.get(b"repl-offset"))
        written = number(remarks.get(WRITTEN_FIELD)) or offset or self._replication.history.written
        point = self._append_only.point
        if len(replication_id) == 40 and offset is not None:
            selected = number(remarks.get(b"repl-stream-db")) or 0
            point = ResumePoint(replication_id.decode("ascii", "replace"), offset, selected)
        left_out, self._snapshots.left_out = self._snapshots.left_out, []
        if point is not None and left_out is not None and point.database < self._engine.config.databases:
            self._replication.restore(point, left_out)
        if (address := self._replication.address or self._engine.config.replicaof) is not None:
            self._replication.replicate_from(*address)
        if self._engine.config.cluster_enabled:
            self._replication.resume(written)
        self._replication.restored = True

    async def run(self) -> None:
        """Until cancelled."""
        async with trio.open_nursery() as nursery:
            start_task(nursery, "Following the primary", self.client.run, vital=True)
            start_task(nursery, "Deleting replaced data", self.retention.run)
            await repeat(TICK_SECONDS, self._tick, self._rest)

    def _rest(self) -> Rest:
        if (
            self._could_not_log
            or self._engine.readiness.cannot_log
            or not (seconds := self._replication.seconds_to_tick())
        ):
            return HAS_WORK
        is_alone = seconds == inf and not self._engine.config.cluster_enabled and not self._replication.is_replica
        return Rest(seconds, every=inf if is_alone else 1.0)  # The tick also keeps the engine's time from getting old.

    def _tick(self) -> None:
        self._engine.time.begin(clock.unix_ms())
        self._fsyncs.note_offset()
        if self._could_not_log and not self._engine.readiness.cannot_log:
            self.client.resume_stream()
        self._could_not_log = self._engine.readiness.cannot_log
        self._replication.tick()
        self._reactor.flush_woken()

    def _after_round(self, name: str, work: Callable[[], Awaitable[None]]) -> None:
        """Run a task after the current round."""
        start_task(self.sender.nursery, name, work, vital=True)
        self._reactor.yield_soon()

    def _aux_fields(self) -> Iterator[tuple[bytes, bytes]]:
        """A snapshot's replication AUX fields."""
        replication = self._replication
        replication.flush()
        history = replication.history
        if history.known if replication.is_replica else history.backlog is not None:
            yield b"repl-stream-db", b"%d" % replication.selected
            yield b"repl-id", history.id.encode()
            yield b"repl-offset", b"%d" % history.offset
            if history.second_offset > 0:
                yield ANCESTOR_FIELD, b"%b:%d" % (history.id2.encode(), history.second_offset - 1)
        if self._engine.config.cluster_enabled and (written := replication.written()):
            yield WRITTEN_FIELD, b"%d" % written

    # ---- for the engine

    def follow(self) -> None:
        """See ``Transport``."""
        self.client.follow()
        self.role_changed()

    def send_to_primary(self, data: bytes) -> None:
        """See ``Transport``."""
        self.client.send_to_primary(data)

    def break_link(self) -> None:
        """See ``Transport``."""
        self.client.break_link()

    def resume_stream(self) -> None:
        """See ``Transport``."""
        self.client.resume_stream()

    def request_snapshot(self) -> None:
        """See ``Transport``."""
        self._after_round("Starting a full sync", self._begin_snapshot)

    async def _begin_snapshot(self) -> None:
        """Fork outside PSYNC, so that the other clients of that round get their replies first. The fork is the latency
        event ``fork``, as when it follows ``repl-diskless-sync-delay``. Replicas may have connected or disconnected
        meanwhile."""
        self._engine.time.begin(clock.unix_ms())
        order = self._replication.syncs.due_snapshot()
        if order is not None:
            self.sender.make(order)
            self._reactor.flush_woken()

    def attached(self, replica: Replica) -> None:
        """See ``Transport``."""
        if self._engine.config.repl_disable_tcp_nodelay:
            sock = self._reactor.duplicate(self._engine.clients.sessions[replica.id])
            if sock is not None:
                with sock:
                    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 0)

    def forget(self, replica: Replica) -> None:
        """See ``Transport``."""
        self.sender.forget(replica)

    def aof_offset(self) -> int | None:
        """See ``Transport``."""
        return self._replication.propagation.synced.on_disk.offset if self._append_only.state.enabled else None
