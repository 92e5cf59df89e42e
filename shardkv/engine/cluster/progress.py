"""Describes the state of an engine's data and replicas for the cluster machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...cluster.events import Progress
from .migration.slot_state_stream import SlotStateStream

if TYPE_CHECKING:
    from ...cluster.machine import ClusterMachine
    from ..engine import Engine


class ReplicatedData:
    """Implements ``bridge.Data`` with the engine's own replication."""

    def __init__(self, engine: Engine, machine: ClusterMachine) -> None:
        self._engine = engine
        self._slot_states = SlotStateStream(engine, machine)
        self.write_slot_state = self._slot_states.write
        self.is_starting = True  #: The node has not loaded its files yet.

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
            copies=replication.downstream.copies(),
            awaited=replication.quorum_acks.order.serial,
            transferring=bool(engine.sharding.migrating_keys) or is_pausing,
            position=slot_states.position(loading=loading),
            replicated=slot_states.replicated,
            replicated_offset=slot_states.replicated_offset,  # Reading ``replicated`` has brought it up to date.
            disk_fault=engine.readiness.disk_fault is not None,
            full_syncs=sum(bool(each.follows) and each.copy is None for each in replication.primary.replicas.values()),
            slot_state=engine.sharding.slot_state,
            is_discarded=replication.is_replacing,
            is_restored=replication.is_preloaded,
            has_last_write=bool(replication.history.written),
            is_resync_ordered=replication.is_resync_ordered,
        )
