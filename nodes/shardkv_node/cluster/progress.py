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
    copies, serial = replication.downstream.copies(), replication.quorum_acks.order.serial
    offset, copy_id = replication.history.offset, "" if loading else replication.copy_id
    transferring = bool(engine.sharding.migrating_keys) or is_pausing
    silence, linked = replication.silence, replication.linked
    position, replicated = slot_states.position(loading=loading), slot_states.replicated
    data = (offset, keys, silence, linked, loading, copy_id, copies, serial, transferring, position, replicated)
    syncs = sum(bool(replica.follows) and replica.copy is None for replica in replication.primary.replicas.values())
    has_fault = engine.readiness.disk_fault is not None
    origin = (
        replication.is_replacing,
        replication.is_preloaded,
        bool(replication.history.written),
        replication.is_resync_ordered,
    )
    return Progress(*data, has_fault, syncs, slot_states.replicated_offset, engine.sharding.slot_state, *origin)
