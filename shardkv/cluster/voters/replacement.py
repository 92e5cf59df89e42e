"""Chooses the node that gets the vote of one that is forgotten."""

from ..topology.nodes import FAILING, HANDSHAKE, Node, NodeId
from ..topology.view import ClusterView


def voters_without(view: ClusterView, leaving: NodeId) -> tuple[NodeId, ...]:
    """Return the voters after one has left. If their number would be even, a running node joins them, if possible on a
    host and in a zone without a voter."""
    kept = tuple(voter for voter in view.voter_list.ids if voter != leaving)
    voters = [view.nodes[voter] for voter in kept if voter in view.nodes]
    others = [node for node in view.nodes.values() if not (view.votes(node) or node.flags & (FAILING | HANDSHAKE))]

    def rank(node: Node) -> tuple[int, int, bool, NodeId]:
        on_host = sum(voter.ip == node.ip for voter in voters)
        in_zone = sum(voter.zone == node.zone != "" for voter in voters)
        return on_host, in_zone, not (node.slots or node.primary), node.id

    return (*kept, min(others, key=rank).id) if others and len(kept) % 2 == 0 else kept
