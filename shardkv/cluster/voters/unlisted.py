"""The majorities of a cluster that has no voter list yet, because it is being formed, has nodes of the last release, or
has started from the files of one without a list. The primaries with slots vote, and two things work differently.

In-sync sets need most of all nodes, because the primaries do not agree on who they are (``acceptors.py``).

Pings grant the write lease. Each answered ping extends it to one node timeout after the ping was *sent*. No node that
answered suspects this one before then, and any majority for FAIL includes such a node. So there is no other primary
during the lease. An answer does not count if its sender suspects this primary already, or knows of a successor.

Pings to *partners* renew that lease: enough other primaries with slots for a majority, plus spares. They are pinged
every quarter of a node timeout regardless of gossip, so the lease survives a stall of half a timeout.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..topology.leaders import has_successor
from ..topology.nodes import FAILING, HANDSHAKE, MASTER, MYSELF, Node, NodeId
from .ballots import open_vote

if TYPE_CHECKING:
    from ..core import Core
    from ..topology.view import ClusterView

_SPARE = 4
"""A primary has a quarter more partners than it needs, so that the failure of one does not end its lease."""


def all_nodes(view: ClusterView) -> list[NodeId]:
    """Return the acceptors of a cluster whose voters may lack records, failed ones included."""
    return [node.id for node in view.nodes.values() if not node.flags & HANDSHAKE]


def partners(core: Core) -> dict[NodeId, None]:
    """The lease partners of a primary: the next primaries with slots in id order. Empty if it needs no lease."""
    view, before = core.view, core.as_primary.partners.chosen_from
    if view.voter_list.ids or not core.needs_lease:
        core.as_primary.partners.chosen_from = None
        return {}
    if before is not None and view.nodes is before.nodes:
        return core.as_primary.partners.ids
    core.as_primary.partners.chosen_from = view
    if before is not None and all(_stands(old) == _stands(new) for old, new in view.changes_since(before)):
        return core.as_primary.partners.ids
    voters = sorted(node.id for node in view.nodes.values() if node.owns_slots and not node.flags & FAILING)
    start = next((index for index, node in enumerate(voters) if node > view.myself), 0)
    ring = [node for node in voters[start:] + voters[:start] if node != view.myself]
    needed = view.quorum - view.me.owns_slots
    core.as_primary.partners.ids = dict.fromkeys(ring[: needed + needed // _SPARE + 1])
    return core.as_primary.partners.ids


def _stands(node: Node | None) -> tuple[str, bool] | None:
    """The node's fields that affect the choice of partners; None if it is not eligible."""
    return (
        (node.id, bool(node.flags & MYSELF))
        if node is not None and node.owns_slots and not node.flags & FAILING
        else None
    )


def distrusts(core: Core, header: Header) -> bool:
    """Whether this node must not extend the sender's lease, because a replica has replaced it or may be about to."""
    view, sender = core.view, core.view.nodes.get(header.sender)
    if not header.flags & MASTER or view.voter_list.ids:
        return False
    is_suspected = sender is not None and sender.flags & FAILING and view.replicas_of(sender.id)
    elected_in = 0 if header.leader is None else header.leader.epoch
    return bool(is_suspected) or has_successor(core, header) or open_vote(core, header.shard_id) > elected_in


def last_backed(core: Core) -> float:
    """Return when the last pings were sent that a majority of the primaries with slots has answered."""
    view, peers = core.view, core.peers
    needed = view.quorum - view.me.owns_slots
    if needed <= 0:
        return float("inf")
    acked = sorted(
        (peers[node.id].pings.backed for node in view.nodes.values() if node.owns_slots and node.id in peers),
        reverse=True,
    )
    return acked[needed - 1] if len(acked) >= needed else 0.0
