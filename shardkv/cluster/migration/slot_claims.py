"""Slot ownership: claims in headers, resolved by config epochs.

The leader of a shard (``leaders.py``) claims the shard's slots in each message, under its config epoch. Between two
shards the greater epoch wins. A stale claim is answered with ``Update``. ``losses`` handles the loser's keys. Epochs
must be unique for this to converge: on a collision, the primary with the smaller id takes a new one.

An election raises the epoch of all that the winner claims, including slots that may have moved meanwhile. So a claim is
*uncertain* while its primary is not confirmed (``confirmation.py``), and so is the claim to offered slots. An uncertain
claim takes nothing from another shard.

A slot taken by command (SETSLOT NODE on the target, or the end of an atomic migration) stays taken, although its epoch
is chosen without consensus and another node may already have a greater one. The invariant: *the new owner persists the
slot before announcing it, and the old owner releases it only afterwards. Until that release is seen, the new owner
ignores the old owner's claim and outbids its epoch.* So whichever node crashes, one of the two has a valid claim on
disk, and the owner reported to the operator stays the owner.
"""

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from ..bus.messages import UNCONFIRMED, UNSETTLED, Header, Pong, Update
from ..bus.validation import valid_id, valid_leader
from ..effects import CountKeys
from ..leases.confirmation import is_confirmed
from ..liveness.failure_detection import trust_elected
from ..timing import ANNOUNCE_DELAY
from ..topology.leaders import learn_leader
from ..topology.nodes import Node, NodeId, pack_bitmap, unpack_bitmap
from ..topology.view import ClusterView
from .losses import settle_losses

if TYPE_CHECKING:
    from ..core import Core


class Claim(NamedTuple):
    """The slots that a primary claims under a config epoch, and those of them to which its claim is uncertain."""

    epoch: int
    slots: int
    uncertain: int


def learn_current_epoch(core: Core, header: Header) -> None:
    """Keep the current epoch at or above the sender's, and above every config epoch even if the sender does not."""
    if (current := max(header.current_epoch, header.config_epoch)) > core.view.current_epoch:
        core.set_view(core.view.in_epoch(current))


def receive_slot_claims(core: Core, sender: NodeId, header: Header, link: int) -> bool:
    """Apply the slot claims in a known node's header. Returns whether all are resolved."""
    node, claimed = core.view.nodes[sender], unpack_bitmap(header.slots)
    if node.is_replica:
        if _counts_as_update(core, header, claimed):
            update = Update(header, header.primary or "", header.config_epoch, header.slots, node.shard_id)
            receive_update(core, replace(update, uncertain=header.slots))
    elif core.view.is_replaced(node):
        core.log("verbose", f"Ignoring the slots of {sender}, which has been replaced")
    elif header.current_epoch >= node.config_epoch:  # Otherwise an Update has overtaken this header.
        if core.view.taken:
            _note_release(core, sender, header, claimed)
        _apply(core, node, _claim_in(core, header))
        if core.view.nodes[sender].slots & ~node.slots:
            trust_elected(core, core.peers[sender])
        if header.mflags & UNCONFIRMED and claimed & ~core.view.nodes[sender].slots:
            core.log("verbose", f"Ignoring slots of {sender}, which is not confirmed")
    if (owner := outranking_owner(core, header)) is not None:
        core.log("verbose", f"Node {sender} has old slots configuration, sending an UPDATE message about {owner.id}")
        epoch, released = core.peers[sender].released
        core.send(link, _update_about(core, owner, released if epoch == header.config_epoch else 0))
    return owner is None and (node.is_replica or not claimed & ~core.view.nodes[sender].slots)


def _claim_in(core: Core, header: Header) -> Claim:
    """What a primary has claimed with certainty stays certain in that epoch, even when it loses its lease."""
    slots, offered, node = unpack_bitmap(header.slots), unpack_bitmap(header.strays), core.view.nodes[header.sender]
    certain = slots
    if header.mflags & UNCONFIRMED:
        certain = node.slots & ~core.view.uncertain if node.config_epoch == header.config_epoch else 0
    return Claim(header.config_epoch, slots, slots & (offered | ~certain))


def _apply(core: Core, claimant: Node, claim: Claim) -> None:
    if claim.epoch != claimant.config_epoch:
        core.set_view(core.view.amend(claimant.id, config_epoch=claim.epoch))
    if claim.slots != claimant.slots:
        take_slots(core, claimant.id, claim)
    view, held = core.view, core.view.nodes[claimant.id].slots
    unclaimed = view.unclaimed & ~held | held & ~claim.slots
    uncertain = view.uncertain & ~held | held & (claim.uncertain | ~claim.slots)
    if (unclaimed, uncertain) != (view.unclaimed, view.uncertain):
        core.set_view(view.but(unclaimed=unclaimed, uncertain=uncertain))


def _counts_as_update(core: Core, header: Header, claimed: int) -> bool:
    """Whether a replica's header counts as an ``Update``, because this node may not hear from its primary soon. With
    voters it does not ping the primaries of other shards, so their slots would stay without an owner here."""
    is_stranger = header.shard_id != core.view.me.shard_id
    return bool(core.relies_on_voters and is_stranger and claimed) and not claimed & core.view.assigned


def _note_release(core: Core, sender: NodeId, header: Header, claimed: int) -> None:
    """Leave the slots that their previous owner has released to the epochs alone. A header from before this node's
    epoch releases nothing, because it may be from a time when the sender did not own them yet."""
    me, released = core.view.me, core.view.taken_from(sender) & ~claimed
    if released and not header.mflags & UNSETTLED and header.current_epoch >= me.config_epoch and is_confirmed(core):
        if header.config_epoch > me.config_epoch:  # Its former claims may still be on their way.
            bump_without_consensus(core)
            announce_soon(core)
        core.set_view(core.view.without_taken_mark(released))


def take_slots(core: Core, claimant: NodeId, claim: Claim) -> None:
    """Give a shard's leader the slots that it claims, except those to which another shard has a better claim."""
    kept = _outbid(core, claimant, claim) if core.view.taken else 0
    before = core.view
    won = claim.slots & ~(before.nodes[claimant].slots | kept)
    for owner in before.nodes.values() if won & before.assigned else ():
        if (contested := owner.slots & won & ~before.unclaimed) and not before.is_replaced(owner):
            won &= ~(contested if owner.config_epoch >= claim.epoch else contested & claim.uncertain)
    if not won:
        return
    core.set_view(before.assign(claimant, won))
    if before.importing:
        core.set_view(_follow_source(before, core.view))
    if before.me.slots & won and not before.is_replaced(before.me):
        settle_losses(core, core.view.nodes[claimant], before.me.slots & won)
    # An unassigned slot may have keys here: after DELSLOTS, or after FORGET of the node it was being imported from.
    if before.me.is_primary and (unassigned := won & ~before.assigned):
        core.out.append(CountKeys(unassigned))


def _follow_source(before: ClusterView, view: ClusterView) -> ClusterView:
    """Update the source of importing slots that have changed owner."""
    importing = {
        slot: view.holder(slot) or there if before.holder(slot) == there else there
        for slot, there in view.importing.items()
    }
    return view if importing == view.importing else view.but(importing=importing)


def _outbid(core: Core, claimant: NodeId, claim: Claim) -> int:
    """The claimed slots that this node took from the claimant by command. Outbids its epoch if that would win."""
    kept = core.view.taken_from(claimant) & claim.slots
    if kept and claim.epoch >= core.view.me.config_epoch and is_confirmed(core):
        core.log("verbose", f"Outbidding {claimant}, which still claims slots that this node has taken")
        bump_without_consensus(core)
        announce(core)
    return kept


def outranking_owner(core: Core, header: Header) -> Node | None:
    """Return a primary whose claim shows that a header is stale. That is one which has some of the header's slots under
    a greater epoch, or the leader of a replica that has missed its last epoch."""
    view = core.view
    primary = view.nodes.get(header.primary or header.sender)
    leader = view.leader_of(header.shard_id)
    if header.primary and leader is not None and leader.slots and leader.config_epoch > header.config_epoch:
        return leader
    stale = unpack_bitmap(header.slots) & ~(0 if primary is None else primary.slots)
    for owner in view.nodes.values() if stale & view.assigned else ():
        is_contested = owner.slots & stale and (owner.shard_id == header.shard_id or stale & _certain(core, owner))
        if is_contested and owner.config_epoch > header.config_epoch:
            return owner
    return None


def _certain(core: Core, owner: Node) -> int:
    """Return the slots that a primary is known to claim with certainty."""
    if owner.id == core.view.myself:
        return owner.slots & ~core.view.offered_slots if core.has_certain_claims else 0
    return owner.slots & ~core.view.uncertain


def _update_about(core: Core, owner: Node, released: int) -> Update:
    slots, shard = owner.slots & ~core.view.unclaimed, owner.shard_id
    uncertain, leader = pack_bitmap(slots & ~_certain(core, owner)), core.view.leaders.get(shard)
    stale = pack_bitmap(released & slots) if released & slots else b""
    return Update(core.header, owner.id, owner.config_epoch, pack_bitmap(slots), shard, uncertain, leader, stale)


def receive_update(core: Core, update: Update) -> None:
    """Apply an ``Update`` from a known node, unless its epoch is old or its primary has been replaced."""
    node, epoch = core.view.nodes.get(update.node), update.config_epoch
    if node is None or node.id == core.view.myself or not node.config_epoch <= epoch <= update.header.current_epoch:
        return
    shard, peer = update.shard if valid_id(update.shard) else node.shard_id, core.peers[node.id]
    if update.leader is not None and valid_leader(update.leader, update.header.current_epoch):
        learn_leader(core, shard, update.leader)
    heard = peer.arrivals.applied_header
    if node.is_replica and heard is not None and heard.current_epoch > epoch and heard.shard_id != shard:
        return  # It has left that shard since.
    view = core.view.promote(node.id).amend(node.id, shard_id=shard)
    if view.is_replaced(view.nodes[node.id]):
        return
    core.set_view(view.without_taken_mark(unpack_bitmap(update.released)) if update.released else view)
    slots, uncertain = unpack_bitmap(update.slots), unpack_bitmap(update.uncertain)
    if epoch == node.config_epoch:  # This node's own knowledge may be the later one, so the Update only adds to it.
        certain = _certain(core, node) | slots & ~uncertain
        slots, uncertain = (slots | node.slots) & ~(node.slots & view.unclaimed), ~certain
    _apply(core, view.nodes[node.id], Claim(epoch, slots, slots & uncertain))


def settle_collision(core: Core, sender: NodeId, epoch: int) -> None:
    """Take a new epoch if another primary has ours and our id is the smaller."""
    view = core.view
    me = view.me
    if not (me.is_primary and view.nodes[sender].is_primary and epoch == me.config_epoch and me.id < sender):
        return
    if not is_confirmed(core):
        return
    # The current epoch is never below a known config epoch, so incrementing it suffices.
    core.set_view(view.in_epoch(view.current_epoch + 1).amend(me.id, config_epoch=view.current_epoch + 1))
    core.log(
        "verbose",
        f"WARNING: configEpoch collision with node {sender} ({view.nodes[sender].human_nodename})."
        f" configEpoch set to {core.view.me.config_epoch}",
    )


def bump_without_consensus(core: Core) -> bool:
    """Bump the config epoch without consensus, unless it is already the greatest. Returns whether it changed."""
    view = core.view
    if view.me.config_epoch and view.me.config_epoch == view.max_epoch:
        return False
    core.set_view(view.bump())
    core.log("notice", f"New configEpoch set to {core.view.me.config_epoch}")
    return True


def announce(core: Core) -> None:
    """Broadcast this node's configuration without waiting for the next ping."""
    core.news_due = float("inf")
    core.broadcast(Pong(core.header))


def announce_soon(core: Core) -> None:
    """Broadcast after a short delay, to batch changes. Resharding tools notify every primary of each slot anyway, and
    one broadcast per slot would cost more than the moves."""
    core.news_due = min(core.news_due, core.now + ANNOUNCE_DELAY)
