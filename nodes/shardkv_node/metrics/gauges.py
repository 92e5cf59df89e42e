"""What a node contributes to its cluster's safety, and why it refuses requests, as metrics for alerts."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from shardkv.cluster.clients.routing import client_port
from shardkv.cluster.topology.nodes import FAILING, NOFAILOVER
from shardkv.engine.engine import Engine
from shardkv.state.readiness import CheckReason

#: The gauges of a cluster node, with their labels and meanings.
STANDING: Final = {
    "cluster_voter": (("ip",), "1 if the node votes in elections, else 0."),
    "cluster_copy": (
        ("ip", "shard"),
        "1 for a primary and a healthy replica that may be elected, 0 for another replica.",
    ),
    "cluster_failing_nodes": ((), "Nodes that this one suspects or has marked as failed."),
    "cluster_failing_node": (("member", "address"), "1 for each of those nodes, with its ID and address."),
    "cluster_open_slots": ((), "Slots in migrating or importing state."),
    "cluster_last_backup_timestamp_seconds": ((), "When the cluster's last good backup was completed, or 0."),
    "durability_quorum": ((), "1 with durability quorum, else 0."),
    "durability_refusing": ((), "1 while a primary refuses keys because the quorum cannot be met."),
    "durability_copies_in_sync": ((), "The size of a primary's in-sync set, itself included."),
}


class Reading(NamedTuple):
    """One gauge of ``STANDING``."""

    name: str
    value: int
    labels: tuple[str, ...] = ()


def readings(engine: Engine) -> Iterator[Reading]:
    """The gauges that apply to this node."""
    if engine.sharding.cluster is None:
        return
    machine = engine.sharding.cluster.machine
    view, me = machine.view, machine.view.me
    yield Reading("cluster_voter", int(view.votes(me)), (me.ip,))
    if view.my_shard_primary.slots:
        current = engine.replication.linked and (machine.is_in_sync or machine.is_standby)
        able = me.is_primary or (current and not me.flags & NOFAILOVER)
        yield Reading("cluster_copy", int(able), (me.ip, view.my_shard_primary.shard_id))
    failing = [node for node in view.nodes.values() if node.flags & FAILING]
    yield Reading("cluster_failing_nodes", len(failing))
    for node in failing:
        yield Reading("cluster_failing_node", 1, (node.id, f"{node.ip}:{client_port(node, tls=False)}"))
    yield Reading("cluster_open_slots", len(view.migrating) + len(view.importing))
    yield Reading("cluster_last_backup_timestamp_seconds", engine.sharding.cluster.shared.config.last_backup)
    quorum = engine.config.durability == "quorum"
    yield Reading("durability_quorum", int(quorum))
    if quorum and me.owns_slots:
        yield Reading("durability_refusing", int(engine.replication.quorum_acks.order.refuses_all))
        yield Reading("durability_copies_in_sync", machine.copies_in_sync)


def refusals(engine: Engine) -> dict[str, bool]:
    """The reasons to refuse requests that no other metric shows, each with whether it applies now."""
    readiness = engine.readiness
    return {
        "too_few_replicas": readiness.lacks_replicas and _takes_writes(engine),
        "no_lease": CheckReason.NO_LEASE in readiness.check_reasons,
        "slots_in_doubt": bool(engine.sharding.migrating_keys.overdue),
        "busy_script": readiness.busy is not None,
        "loading": readiness.loading and _takes_writes(engine),
    }


def _takes_writes(engine: Engine) -> bool:
    """Whether clients depend on this node. They do not on a replica, or on a cluster node without slots."""
    cluster = engine.sharding.cluster
    return not engine.readiness.is_replica if cluster is None else cluster.view.me.owns_slots
