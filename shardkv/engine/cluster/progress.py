"""Describes the state of an engine's data and replicas for the cluster machine."""

from typing import TYPE_CHECKING, Final

from ...cluster.events import Progress
from .migration.slot_state_stream import SlotStateStream

if TYPE_CHECKING:
    from ...cluster.machine import ClusterMachine
    from ..engine import Engine

#: A healthy disk can take this long for a sync, however short the node timeout is.
_LEAST_STALL_SECONDS: Final = 1.0


class ReplicatedData:
    """Implements ``bridge.Data`` with the engine's own replication."""

    def __init__(self, engine: Engine, machine: ClusterMachine) -> None:
        self._engine = engine
        self._slot_states = SlotStateStream(engine, machine)
        self.write_slot_state = self._slot_states.write
        self.is_starting = True  #: The node has not loaded its files yet.
        self._wait: tuple[int, float] | None = None  #: while writes wait for the disk: its last period, and since when
        self._was_stalled = False

    @property
    def offset(self) -> int:
        """See ``Data``."""
        return self._engine.replication.history.offset

    def progress(self, *, is_pausing: bool) -> Progress:
        """See ``Data``."""
        engine, slot_states = self._engine, self._slot_states
        replication = engine.replication
        keys = sum(database.shown for database in engine.keys.databases.opened)
        replication.flush()
        loading = self.is_starting or not replication.restored
        return Progress(
            replication.history.offset,
            keys=keys,
            silence=replication.silence,
            linked=replication.linked,
            loading=loading,
            copy_id="" if loading else replication.copy_id,
            earlier_copies=replication.earlier_copies,
            copies=replication.downstream.copies(),
            awaited=replication.quorum_acks.order.serial,
            transferring=bool(engine.sharding.migrating_keys) or is_pausing,
            position=slot_states.position(loading=loading),
            replicated=slot_states.replicated,
            replicated_offset=slot_states.replicated_offset,  # Reading ``replicated`` has brought it up to date.
            disk_fault=engine.readiness.disk_fault is not None or self._is_disk_stalled(),
            full_syncs=sum(bool(each.follows) and each.copy is None for each in replication.primary.replicas.values()),
            slot_state=engine.sharding.slot_state,
            is_discarded=replication.is_replacing,
            is_restored=replication.is_preloaded,
            has_last_write=bool(replication.history.written),
            is_resync_ordered=replication.is_resync_ordered,
        )

    def _is_disk_stalled(self) -> bool:
        """Whether writes have waited for one sync for the node timeout. The node still answers its peers meanwhile."""
        engine = self._engine
        synced = engine.replication.propagation.synced
        if not synced.is_behind:
            self._wait = None
            return False
        now = engine.time.stopwatch()
        if self._wait is None or self._wait[0] != synced.safe:
            self._wait, self._was_stalled = (synced.safe, now), False
        limit = max(_LEAST_STALL_SECONDS, engine.config.cluster_node_timeout / 1000)
        if not self._was_stalled and now - self._wait[1] > limit:
            self._was_stalled = True
            engine.world.log("warning", "A sync of the AOF has taken longer than cluster-node-timeout.")
        return self._was_stalled
