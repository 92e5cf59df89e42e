"""The write lease: a primary accepts writes only if it reached a majority within the last node timeout.

In Redis, an isolated primary accepts writes until it notices the silence, for up to 1.5 node timeouts, and writes
acknowledged after a failover are lost. Here each answered ping extends a lease to one node timeout after the ping was
*sent*. No node that answered suspects this one before then, and any majority for FAIL includes such a node. So there is
no other primary during the lease. An answer does not count if its sender suspects this primary already, or knows of
a successor.

Pings to *partners* renew the lease: enough other primaries with slots for a majority, plus spares. They are pinged
every quarter of a node timeout regardless of gossip, so the lease survives a stall of half a timeout.

With a voter list, the voters grant leases explicitly instead (``voters/leases.py``).
"""

from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..topology.leaders import has_successor
from ..topology.nodes import FAILING, MASTER, MYSELF, Node, NodeId
from ..voters.ballots import open_vote
from ..voters.leases import end_of_lease, granted_by_voters_until

if TYPE_CHECKING:
    from ..core import Core

_SPARE = 4
"""A primary has a quarter more partners than it needs, so that the failure of one does not end its lease."""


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


def granted_by_majority_until(core: Core) -> float:
    """When the lease expires unless more pings are answered. Infinite if this primary alone is a majority. Promotion
    also grants a lease."""
    answered = (
        granted_by_voters_until(core) if core.view.voter_list.ids else _last_backed(core) + core.settings.node_timeout
    )
    return max(answered, core.as_primary.leases.granted_until)


def is_renewed_since(core: Core, moment: float) -> bool:
    """Whether most voters have extended the lease in answer to a message of this time or a later one."""
    return (
        granted_by_voters_until(core) >= end_of_lease(core, moment)
        if core.view.voter_list.ids
        else _last_backed(core) >= moment
    )


def _last_backed(core: Core) -> float:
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


def accepts_requests_until(core: Core) -> float:
    """Until when this primary accepts requests. That may be after the end of its lease, because it then lets
    them wait until the lease is renewed (``quorum/replies.py``)."""
    return max(granted_by_majority_until(core), core.replies.asking_until)
