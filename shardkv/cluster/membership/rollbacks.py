"""Recognizes a leader that has started from an older copy of its disk, and so has forgotten that it leads.

Such a node answers pings, but as a replica, as a node of another shard, under an earlier config epoch, or without the
list of voters that it had. If the other nodes believed it, its shard would lose its slots, or its replicas would follow
it and lose their data. So they ignore it. It then fails like a silent primary, and they listen to it again once a
replica has taken over.

A node that has missed the news may take a leader for rolled back after it has left an emptied shard. That ends when the
node hears from the new owners of the slots, or suspects the new owner that this leader now replicates.

An older disk may also say that its node has just taken a slot, and so should outbid the previous owner
(``slot_claims.py``). A node that has since heard it without that slot, in a later epoch, tells it that this is over.
Until it has dropped a slot that it is known to have given away, no voter gives it a lease.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..peers import Peer
from ..topology.nodes import FAILING, MASTER, Node, unpack_bitmap
from ..topology.view import ClusterView
from ..voters.records import NO_LIST

if TYPE_CHECKING:
    from ..core import Core


def check_for_rollback(core: Core, peer: Peer, header: Header) -> None:
    """Set ``peer.is_rolled_back`` and ``peer.released`` by the peer's latest header."""
    view, node, last = core.view, core.view.nodes[peer.id], peer.arrivals.applied_header
    if last is not None and last.process != header.process and (released := _released_since(last, header)):
        peer.released = header.config_epoch, released
    # A process forgets nothing while it runs, so one that has led has also stopped on purpose.
    has_led = last is not None and last.process == header.process and _is_of_primary(last, node)
    is_rolled_back = (
        not has_led
        and _can_be_replaced(view, node)
        and (_has_forgotten(view, node, header) or _has_forgotten_voters(last, header))
    )
    has_left_that_shard = header.shard_id != node.shard_id and header.config_epoch < node.config_epoch
    if is_rolled_back and has_left_that_shard and header.flags & MASTER:
        peer.released = header.config_epoch, unpack_bitmap(header.slots)
    if is_rolled_back and not peer.is_rolled_back:
        core.log(
            "notice", f"Ignoring {peer.id}, which does not know that it leads its shard. Is its disk an older one?"
        )
    peer.is_rolled_back = is_rolled_back


def _released_since(last: Header, header: Header) -> int:
    """The slots that a restarted node claims, but that its former process lacked at a later time. A node takes a slot
    under the greatest epoch that it knows, so a header with a greater one was sent after that."""
    if last.current_epoch <= header.config_epoch or not header.flags & MASTER:
        return 0
    return unpack_bitmap(header.slots) & ~(unpack_bitmap(last.slots) if last.shard_id == header.shard_id else 0)


def _is_of_primary(header: Header, node: Node) -> bool:
    """Whether the sender is a primary of the node's shard, with at least the node's config epoch."""
    return bool(header.flags & MASTER) and header.shard_id == node.shard_id and header.config_epoch >= node.config_epoch


def _can_be_replaced(view: ClusterView, node: Node) -> bool:
    return node.is_primary and view.leader_of(node.shard_id) is node and bool(view.replicas_of(node.id))


def _has_forgotten(view: ClusterView, leader: Node, header: Header) -> bool:
    slots, claimed = leader.slots & ~view.unclaimed, unpack_bitmap(header.slots)
    if header.shard_id != leader.shard_id:
        # A replica's older disk may give these slots to its primary, so its word counts only if that primary is silent.
        # A primary's header names no primary, and so its own claim always counts.
        primary = view.nodes.get(header.primary or "")
        is_later_claim = header.config_epoch > leader.config_epoch and (primary is None or primary.flags & FAILING)
        return bool(slots & ~claimed if is_later_claim else slots)
    if header.leader is not None and header.leader > view.leaders[leader.shard_id]:
        return False
    lacks_slots = not claimed and header.config_epoch == leader.config_epoch and slots & ~view.uncertain
    return bool(lacks_slots) or not _is_of_primary(header, leader)


def _has_forgotten_voters(last: Header | None, header: Header) -> bool:
    """Whether the sender has never had a list of voters, although its last header had one. If its disk is from when it
    was alone, it is its own majority, and gives itself a term that would outrank its replicas' data."""
    return header.voters == NO_LIST and last is not None and last.voters != NO_LIST
