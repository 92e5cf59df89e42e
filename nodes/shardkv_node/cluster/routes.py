"""Tells the engine which slots a view of the cluster lets it serve."""

from shardkv.cluster.clients.routing import exported_slots, imported_slots, readable_bitmap, served_bitmap
from shardkv.cluster.topology.nodes import ALL_SLOTS
from shardkv.cluster.topology.view import ClusterView
from shardkv.engine.cluster.migration.leaving_slots import leave_slots
from shardkv.engine.engine import Engine


def apply_routes(engine: Engine, before: ClusterView, view: ClusterView) -> None:
    """Make the engine route by ``view`` instead of ``before``, and end what clients do in the slots that it loses."""
    sharding = engine.sharding
    sharding.migrating_keys.route(served_bitmap(view))
    sharding.serve_all(_serves_all(view))
    sharding.migrating_keys.seal(view.doubted, view.overdue)
    sharding.imported, sharding.exported = imported_slots(view), exported_slots(view)
    sharding.replica_reads.route(readable_bitmap(view), lacks_copy=view.unreadable == ALL_SLOTS)
    # A replica serves the shard channels of its primary's slots. Subscriptions made after ASKING are for slots that are
    # still being imported.
    shard = view.my_shard_primary.id
    engine.end_shard_channels(lambda slot: view.owners[slot] == shard or slot in view.importing)
    leave_slots(engine.context, before, view)


def _serves_all(view: ClusterView) -> bool:
    """Whether this node may run requests as a standalone server does. With peers, that needs a voter list."""
    is_stable = view.state == "ok" and not view.migrating and not view.importing
    return is_stable and view.me.slots == ALL_SLOTS and (bool(view.voter_list.ids) or len(view.nodes) == 1)
