"""Slot ownership: claims in headers, resolved by config epochs.

Every primary claims its slots in each message, under its config epoch, and the greater epoch wins. A stale claim is
answered with ``Update``. ``losses`` handles the loser's keys. Epochs must be unique for this to converge: on a
collision, the primary with the smaller id takes a new one.

A slot taken by command (SETSLOT NODE on the target, or the end of an atomic migration) stays taken, although its epoch
is chosen without consensus and another node may already have a greater one. The invariant: *the new owner persists the
slot before announcing it, and the old owner releases it only afterwards. Until that release is seen, the new owner
ignores the old owner's claim and outbids its epoch.* So whichever node crashes, one of the two has a valid claim on
disk, and the owner reported to the operator stays the owner.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .bus.messages import UNSETTLED, Header, Pong, Update
from .effects import CountKeys
from .failure_detection import trust_elected
from .migration.losses import settle_losses
from .nodes import MASTER, Node, NodeId, pack_bitmap, unpack_bitmap
from .view import ClusterView

if TYPE_CHECKING:
    from .core import Core

_MOMENT = 0.05


def learn_epochs(core: Core, sender: Node, header: Header) -> None:
    """Adopt greater epochs from a known node's header."""
    # Keep the current epoch at or above every config epoch, even if the sender does not.
    current = max(core.view.current_epoch, header.current_epoch, header.config_epoch)
    if current > core.view.current_epoch:
        core.set_view(core.view.in_epoch(current))
    # If the sender is known as a replica, this header predates its demotion.
    if header.flags & MASTER and sender.is_primary and header.config_epoch > sender.config_epoch:
        core.set_view(core.view.amend(sender.id, config_epoch=header.config_epoch))


def receive_slot_claims(core: Core, sender: NodeId, header: Header, link: int) -> bool:
    """Apply the slot claims in a known node's header. Returns whether all are resolved."""
    node = core.view.nodes[sender]
    core.peers[sender].unclaimed = 0
    speaks_for = core.view.nodes.get(node.primary) if node.primary is not None else node
    if speaks_for is None:
        return False
    claimed = unpack_bitmap(header.slots)
    if node.is_primary:
        core.peers[sender].unclaimed = node.slots & ~claimed
        if core.view.taken:
            _note_release(core, sender, header, claimed)
    if not claimed and _name_failed_owner(core, node, link):
        return False
    if claimed == speaks_for.slots:
        if node.is_primary:
            settle_losses(core, node)
        return True
    if node.is_primary:
        take_slots(core, sender, header.config_epoch, claimed)
        if core.view.nodes[sender].slots & ~node.slots:
            trust_elected(core, core.peers[sender])
        settle_losses(core, core.view.nodes[sender])
    elif _counts_as_update(core, header, claimed):
        receive_update(core, Update(header, header.primary or "", header.config_epoch, header.slots))
    return not _correct(core, speaks_for.id, header.config_epoch, claimed, link)


def _counts_as_update(core: Core, header: Header, claimed: int) -> bool:
    """Whether a replica's header counts as an ``Update``, because this node may not hear from its primary soon. With
    voters it does not ping the primaries of other shards, so their slots would stay without an owner here."""
    if not (core.watching.by_voters and claimed and header.primary in core.peers):
        return False
    if header.shard_id == core.view.me.shard_id:
        return _names_unreachable_successor(core, header, claimed)
    return not claimed & core.view.assigned


def _names_unreachable_successor(core: Core, header: Header, claimed: int) -> bool:
    """A primary that never heard of its successor would keep its lease."""
    me = core.view.me
    return claimed == me.slots and header.config_epoch > me.config_epoch and header.primary in core.suspects


def _note_release(core: Core, sender: NodeId, header: Header, claimed: int) -> None:
    """Leave the slots that their previous owner has released to the epochs alone. A header from before this node's
    epoch releases nothing, because it may be from a time when the sender did not own them yet."""
    me, released = core.view.me, core.view.taken_from(sender) & ~claimed
    if released and not header.mflags & UNSETTLED and header.current_epoch >= me.config_epoch:
        if header.config_epoch > me.config_epoch:  # Its former claims may still be on their way.
            bump_without_consensus(core)
            announce_soon(core)
        core.set_view(core.view.without_taken_mark(released))


def take_slots(core: Core, claimant: NodeId, epoch: int, claimed: int) -> None:
    """Give a primary the slots it claims wherever its epoch is greater than the owner's, and note what this node's
    shard loses by that."""
    kept = _outbid(core, claimant, epoch, claimed) if core.view.taken else 0
    before = core.view
    had = before.nodes[claimant].slots
    won = claimed & ~(had | kept)
    for owner in before.nodes.values() if won & before.assigned else ():
        contested = owner.slots & won
        if contested and owner.id != claimant and owner.config_epoch >= epoch:
            released_by = core.peers[owner.id].unclaimed if owner.id in core.peers else 0
            won &= ~contested | released_by
    if not won:
        return
    core.set_view(before.assign(claimant, won))
    if before.importing:
        core.set_view(_follow_source(before, core.view))
    lost = before.my_shard_primary.slots & won
    if lost and before.my_shard_primary.id != claimant:
        core.losses.record(claimant, lost)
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


def _outbid(core: Core, claimant: NodeId, epoch: int, claimed: int) -> int:
    """The claimed slots that this node took from the claimant by command. Outbids its epoch if that would win."""
    kept = core.view.taken_from(claimant) & claimed
    if kept and epoch >= core.view.me.config_epoch:
        bump_without_consensus(core)
        announce(core)
    return kept


def _correct(core: Core, claimant: NodeId, epoch: int, claimed: int, link: int) -> bool:
    """Send ``Update`` on ``link`` if the sender's shard claims slots of an owner with a greater epoch."""
    stale = claimed & ~core.view.nodes[claimant].slots
    if not stale & core.view.assigned:
        return False
    for owner in core.view.nodes.values():
        if owner.slots & stale and owner.config_epoch > epoch:
            core.log(
                "verbose", f"Node {claimant} has old slots configuration, sending an UPDATE message about {owner.id}"
            )
            core.send(link, Update(core.header, owner.id, owner.config_epoch, pack_bitmap(owner.slots)))
            return True
    return False


def _name_failed_owner(core: Core, sender: Node, link: int) -> bool:
    """Send ``Update`` to a replica of this shard that knows no owner of the shard's slots, if that owner has failed and
    cannot say so itself. Late messages can leave a replica in that state, and it may be the only one that can take
    over."""
    owner = core.view.my_shard_primary
    if not (sender.is_replica and owner.failing and owner.slots and sender.shard_id == owner.shard_id):
        return False
    core.send(link, Update(core.header, owner.id, owner.config_epoch, pack_bitmap(owner.slots)))
    return True


def receive_update(core: Core, update: Update) -> None:
    """Apply an ``Update`` from a known node if its epoch is newer."""
    node = core.view.nodes.get(update.node)
    if node is None or node.id == core.view.myself or node.config_epoch >= update.config_epoch:
        return
    if node.is_replica:
        core.set_view(core.view.promote(node.id))
    core.set_view(core.view.in_epoch(max(core.view.current_epoch, update.config_epoch)))
    core.set_view(core.view.amend(node.id, config_epoch=update.config_epoch))
    take_slots(core, node.id, update.config_epoch, unpack_bitmap(update.slots))


def settle_collision(core: Core, sender: NodeId, epoch: int) -> None:
    """Take a new epoch if another primary has ours and our id is the smaller."""
    view = core.view
    me = view.me
    if not (me.is_primary and view.nodes[sender].is_primary and epoch == me.config_epoch and me.id < sender):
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
    core.news_due = min(core.news_due, core.now + _MOMENT)
