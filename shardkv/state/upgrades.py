"""During a rolling upgrade, keeps data from being created that a replica older than 0.1.0 (06737c1) would drop."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from ..errors import ReplyError

if TYPE_CHECKING:
    from ..replication.primary import Replica
    from .context import Context


#: The only module, and the only type of a module, that versions before 0.1.0 (06737c1) have.
RELEASED_MODULE: Final = "vectorset"


def outdated_replica(ctx: Context) -> Replica | None:
    """A connected replica that runs an earlier shardkv, if there is one.

    It is known by its capabilities, or as a member of the cluster. Redis does not announce its version.
    """
    for replica in ctx.replication.primary.replicas.values():
        if replica.port and not replica.reads_extended:
            members = () if ctx.sharding.cluster is None else ctx.sharding.cluster.view.nodes.values()
            if replica.reads_redis or any(replica.port in (node.port, node.tls_port) for node in members):
                return replica
    return None


def require_current_replicas(ctx: Context, feature: str) -> None:
    """Raises ReplyError while there is an outdated replica. Call it before the first change."""
    replica = outdated_replica(ctx)
    if replica is not None and not ctx.applying_stream:
        address = f"{replica.shown_address}:{replica.port}"
        raise ReplyError(f"ERR replica {address} runs an earlier shardkv without {feature}; upgrade it first")
