"""What happens to a node's keys when other nodes take its slots.

A claim names a slot's owner, not the node that has its keys: ADDSLOTS, or a fix of an interrupted move, may give it to
a node that has none of them. So keys of a lost slot are deleted only when the new owner is known to have received them:

- by replication, because it belongs to the shard that lost the slot (a failover);
- by atomic migration (``OfferSlots``): the source offers the slots when the target has nearly all data, and asks it to
  take them when it has the rest.

Otherwise the keys stay and the slot is marked as importing from its owner, as for foreign keys found at startup.
``redis-cli --cluster check`` then reports them, and ``--cluster fix`` moves them.

A node that loses its last slot becomes a replica of the new owner, which discards its data. It does so at once if both
are in the same shard, otherwise when no keys are left. Only a message from the owner itself triggers this, since only
that identifies its shard reliably. An ``Update`` from a third node just reassigns the slots.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..effects import CountKeys, DropSlots
from ..nodes import FAILING, Node, NodeId, bitmap_of, slots_of
from ..phases import Phase

if TYPE_CHECKING:
    from ..core import Core


def settle_losses(core: Core, owner: Node) -> None:
    """On a message from a primary, handle the slots that it has taken from this node's shard."""
    lost = core.losses.unclaimed.pop(owner.id, 0) & owner.slots if core.losses.unclaimed else 0
    me, mine = core.view.me, core.view.my_shard_primary
    related = owner.shard_id == me.shard_id and owner.id != mine.id
    if not lost and not (related and owner.slots and not mine.slots):
        return
    deposed = not mine.slots and (core.settings.allow_replica_migration or lost == owner.slots)
    if deposed and related:
        core.log("notice", f"Configuration change detected. Reconfiguring myself as a replica of {owner.id}")
        core.follow(owner.id)
        return
    if me.is_primary:
        received = lost if related else lost & _offered_to(core, owner)
        if received:
            hand_over(core, received)
        # Two primaries of one shard that both serve hold different keys from now on.
        core.losses.split = core.losses.split or related
        core.out.append(CountKeys(lost & ~received))
    if deposed:
        core.losses.successor = owner.id


def _offered_to(core: Core, owner: Node) -> int:
    """Return the slots that were offered to a node, or to one that it has replaced."""
    return sum(offer.slots for offer in core.view.offers if core.view.taker_of(offer) is owner)


def follow_if_emptied(core: Core, owner: NodeId) -> None:
    """If this node has given its last slot away, replicate the new owner once no keys are left."""
    if not core.view.me.slots and core.settings.allow_replica_migration:
        core.losses.lose_last_slot(owner)
        core.out.append(CountKeys(0))


def hand_over(core: Core, slots: int) -> None:
    """Another node owns these slots and has received all of their keys: delete them here."""
    core.set_view(core.view.but(strays=core.view.strays | slots))
    if may_delete_keys(core):
        core.out.append(DropSlots(slots_of(slots)))
    else:
        core.strays.inherit(slots)


def may_delete_keys(core: Core) -> bool:
    """Whether this node decides what its shard holds. A primary that loads, or waits to be confirmed, may have been
    replaced without knowing it."""
    return core.view.me.is_primary and core.standing.phase in (Phase.SERVING, Phase.RESIGNING, Phase.IDLE)


def keep(core: Core, filled: int) -> None:
    """Keep the keys of lost slots, because the new owners may lack them."""
    view = core.view
    kept = filled & view.assigned & ~(view.me.slots | bitmap_of(view.importing))
    if not kept or view.me.is_replica:
        return
    sources = {slot: owner for slot in slots_of(kept) if (owner := view.owners[slot]) is not None}
    for owner in dict.fromkeys(sources.values()):
        count = sum(1 for source in sources.values() if source == owner)
        core.log(
            "warning",
            f"I have keys of {count} slot(s) that are assigned to {owner} now. They stay here, and the slots are set to"
            " importing state, until the keys are moved: redis-cli --cluster fix does that.",
        )
    core.set_view(view.but(importing={**view.importing, **sources}))


def follow_successor(core: Core) -> None:
    """Become a replica of the node that took the last slot, unless keys remain here that it may lack."""
    view = core.view
    successor = view.nodes.get(core.losses.successor or "")
    if successor is None or view.my_shard_primary.slots or successor.id == view.me.primary:
        core.losses.successor = None
    elif successor.is_replica:
        core.losses.successor = successor.primary  # it has been replaced by a failover
    elif not core.data.keys and not core.data.loading and not view.importing and not _led(core):
        core.log("notice", f"Configuration change detected. Reconfiguring myself as a replica of {successor.id}")
        core.losses.successor = None
        core.follow(successor.id)


def follow_failed_heir(core: Core) -> None:
    """Follow a node of this shard that has taken its slots but cannot say so itself, because it has failed or is out
    of reach. Only a replica can stand for election, and only as a replica does this node give its lease back."""
    me = core.view.me
    if core.view.my_shard_primary.slots:
        return
    for heir in core.view.nodes.values():
        if heir.slots and heir.flags & FAILING and heir.shard_id == me.shard_id:
            core.log("notice", f"Configuration change detected. Reconfiguring myself as a replica of {heir.id}")
            core.follow(heir.id)
            return


def _led(core: Core) -> bool:
    """Whether this node is a replica whose primary is up. That primary must follow the new owner first."""
    primary = core.view.nodes.get(core.view.me.primary or "")
    return primary is not None and not primary.failing


def prepare_to_serve(core: Core) -> None:
    """Leave a shard that has a second primary, before accepting writes that it will lack."""
    if core.view.me.slots:
        core.set_view(core.view.amend(core.view.myself, shard_id=core.new_id()))
    core.losses.split = False
