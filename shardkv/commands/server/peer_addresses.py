"""The addresses of a node's primary and replicas in INFO and ROLE.

Clients connect to what they find there. So one that sees a standalone server (``hides_cluster``) gets ports at which it
sees the same.
"""

from ...replication.primary import Replica
from ...state.context import Context


def primary_address(ctx: Context, *, hides_cluster: bool) -> tuple[str, int]:
    """Of this replica's primary."""
    address, cluster = ctx.replication.address, ctx.sharding.cluster
    assert address is not None
    if cluster is None or not hides_cluster:
        return address
    return address[0], cluster.view.my_shard_primary.endpoint_port or address[1]


def replica_address(ctx: Context, replica: Replica, *, hides_cluster: bool) -> tuple[str, int]:
    """Of a connected replica. One that is no node of the cluster keeps the address that it has given."""
    given, cluster = (replica.shown_address, replica.port), ctx.sharding.cluster
    if cluster is None or not hides_cluster or not replica.follows:
        return given
    view = cluster.view
    nodes = [node for node in view.replicas_of(view.myself) if replica.port in (node.port, node.tls_port)]
    if len(nodes) > 1:
        nodes = [node for node in nodes if node.ip == given[0] or node.id in (replica.copy or ())]
    port = nodes and (nodes[0].replica_port or nodes[0].endpoint_port)
    return (replica.announced_address or nodes[0].ip, port) if port else given
