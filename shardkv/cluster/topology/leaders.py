"""Who leads each shard. ``slot_claims.py`` decides separately which shard owns each slot.

Every node stores the ``Leader`` of each shard, which is a node and the epoch of its election. Each header names the
leader of its sender's shard, a pong corrects a header that is out of date, and the later election wins.

1. Only an election or CLUSTER FAILOVER TAKEOVER changes the leader. A config epoch never does, and it does not matter
   whether the shard has slots.
2. Slots and offers belong to the shard, and pass to its next leader. A leader acts on them only while it is confirmed
   (``confirmation.py``). A node that knows a primary's successor ignores that primary's claims, and gives it no lease.
3. All other nodes of a shard replicate its leader, wherever their former slots are now. They leave the shard only
   after its last leader, who does so when the shard has no slots.
4. The offset of a copy counts only in the shard whose data it has (``Core.record_progress``). Nor does a node take
   an in-sync set along into another shard (``Core.left_shard_at``).
5. A node deletes a slot's keys, or gets a full sync, only on the word of a confirmed leader (``confirmation.py``).
   The replica also checks the snapshot itself (``failover/copies.py``).
6. A leader that has forgotten that it leads has failed, even if it answers (``membership/rollbacks.py``).

``tests/model/handover.pml`` states the first two rules for a model checker.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Header, Pong
from ..bus.validation import valid_leader
from .nodes import Leader, Node, unpack_bitmap

if TYPE_CHECKING:
    from ..core import Core


def learn_leader(core: Core, shard: str, leader: Leader | None) -> None:
    """Record the winner of an election, unless a later one is known. The winner gets the shard's slots."""
    view, known = core.view, core.view.leaders.get(shard)
    if leader is None or leader.node not in view.nodes or (known is not None and leader <= known):
        return
    core.set_view(view.led_by(shard, leader))


def later_leader(core: Core, header: Header) -> Leader | None:
    """Return the leader of the sender's shard, if the sender has not heard of its election."""
    known, named = core.view.leaders.get(header.shard_id), header.leader
    return known if known is not None and (named is None or named < known) else None


def has_successor(core: Core, header: Header) -> bool:
    """Whether another node than the sender leads its shard, as far as either side knows."""
    leader = later_leader(core, header) or header.leader
    return leader is not None and leader.node != header.sender


def claims_released_slots(core: Core, header: Header) -> bool:
    """Whether a known primary claims slots that only its older disk has (``membership/rollbacks.py``)."""
    epoch, released = core.peers[header.sender].released
    if epoch != header.config_epoch:
        return False
    return bool(released & unpack_bitmap(header.slots) & ~core.view.nodes[header.sender].slots)


def receive_correction(core: Core, sender: Node, pong: Pong) -> None:
    """Learn from the answer to a ping who leads this shard, or that its last leader has left it."""
    if pong.later_leader is not None:
        shard, leader = pong.later_leader
        if shard == core.view.me.shard_id and valid_leader(leader, pong.header.current_epoch):
            learn_leader(core, shard, leader)
            _learn_of_forgotten_successor(core, leader)
    elif has_left(core, sender):
        primary = core.view.successor_of(sender)
        if primary.is_primary and primary.id != core.view.myself:
            core.log("notice", f"{sender.id} has left this shard. Reconfiguring myself as a replica of {primary.id}")
            core.follow(primary.id)


def _learn_of_forgotten_successor(core: Core, leader: Leader) -> None:
    """A primary's successor may have given all slots away and left the cluster. The keys here are out of date all the
    same, so they must not count as those of an interrupted migration (``losses.py``)."""
    view, me = core.view, core.view.me
    if leader.node not in view.nodes and me.is_primary and not me.slots and leader.epoch > view.elected_in(me.shard_id):
        core.log("warning", f"This primary was replaced by {leader.node}, which it does not know.")
        core.set_view(view.led_by(me.shard_id, leader).but(importing={}))


def has_left(core: Core, node: Node) -> bool:
    """Whether a node is in another shard, although it is the last leader of this one that this node knows."""
    me, leader = core.view.me, core.view.leaders.get(core.view.me.shard_id)
    return node.shard_id != me.shard_id and node.id == (me.primary if leader is None else leader.node)


def follow_leader(core: Core) -> None:
    """Replicate the leader of this shard. If it has failed, this node can then stand for election."""
    me, leader = core.view.me, core.view.leader_of(core.view.me.shard_id)
    if leader is not None and leader.id not in (me.id, me.primary):
        core.log("notice", f"Configuration change detected. Reconfiguring myself as a replica of {leader.id}")
        core.follow(leader.id)
