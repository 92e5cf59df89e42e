"""Describes the state of a node's data and replicas for the cluster machine."""

from __future__ import annotations

from shardkv.cluster.events import Progress
from shardkv.engine.engine import Engine

from .migration.slot_state_stream import SlotStateStream


def measure_progress(engine: Engine, slot_states: SlotStateStream, *, is_starting: bool, is_pausing: bool) -> Progress:
    """Return the current ``Progress``. ``is_starting`` says that the node has not loaded its files yet, and
    ``is_pausing`` that the pause of a manual failover still waits for running transactions."""
    replication = engine.replication
    keys = sum(database.shown for database in engine.keys.databases.opened)
    replication.flush()
    loading = is_starting or not replication.restored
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
