"""During a rolling upgrade, keeps data from being created that a replica of an earlier release would drop."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...errors import ReplyError

if TYPE_CHECKING:
    from .context import Context


def require_current_replicas(ctx: Context, feature: str) -> None:
    """Raises ReplyError while an earlier shardkv replicates this node. Call it before the first change.

    Such a replica is known by its capabilities, or as a member of the cluster. Redis does not announce its version.
    """
    if ctx.obeying:
        return
    cluster = ctx.host.cluster
    for replica in ctx.host.replication.primary.replicas.values():
        if replica.reads_extended or not replica.port:
            continue
        members = () if cluster is None else cluster.view.nodes.values()
        if replica.reads_redis or any(replica.port in (node.port, node.tls_port) for node in members):
            address = f"{replica.shown_address}:{replica.port}"
            raise ReplyError(f"ERR replica {address} runs an earlier shardkv without {feature}; upgrade it first")
