"""Says which nodes belong on a voter list that follows the primaries."""

from ..topology.nodes import FAILING, NodeId
from ..topology.view import ClusterView
from .records import VOTERS_MAX


def primaries_as_voters(view: ClusterView) -> tuple[NodeId, ...]:
    """Return the sorted IDs of the primaries with slots. A failed one keeps its vote, as in Redis Cluster, but gets
    none. If they are too many, the IDs of the shards decide, because those are random and outlast a failover."""
    owners = [node for node in view.nodes.values() if node.slots & ~view.unclaimed]
    chosen = sorted(owners, key=lambda node: (node.shard_id, node.id))[:VOTERS_MAX]
    return tuple(sorted(node.id for node in chosen if view.votes(node) or not node.flags & FAILING))
