"""Says in whole sentences what a failure can lose of the writes that this node has acknowledged."""

from shardkv.engine.engine import Engine
from shardkv.persist.losses import ON_DISK, ON_REPLICA, WITH_QUORUM, persistence_of, without_quorum


def what_can_be_lost(engine: Engine) -> str:
    """In a crash of this node, and in a failover if it is part of a cluster."""
    in_crash = ON_REPLICA if engine.readiness.is_replica else ON_DISK[persistence_of(engine.config)]
    return f"{in_crash} {what_failover_loses(engine)}".strip()


def what_failover_loses(engine: Engine) -> str:
    """Empty outside a cluster, and in the moment before a node turns quorum on."""
    cluster = engine.sharding.cluster
    if cluster is None:
        return ""
    if engine.config.durability == "quorum":
        return WITH_QUORUM
    no_quorum = cluster.machine.why_no_quorum
    return "" if no_quorum is None else without_quorum(no_quorum.text)
