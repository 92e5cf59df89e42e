"""What happens to a node's keys when other nodes take its slots.

A claim names a slot's owner, not the node that has its keys: ADDSLOTS, or a fix of an interrupted move, may give it to
a node that has none of them. So the keys of a lost slot are deleted only if this node has offered the slot to the new
owner's shard, in an atomic migration. The source asks the target to take the slots only when it has all their keys.

Otherwise the keys stay and the slot is marked as importing from its owner, as for foreign keys found at startup.
``redis-cli --cluster check`` then reports them, and ``--cluster fix`` moves them.

A leader that loses its shard's last slot becomes a replica of the new owner when no keys are left. The other nodes of
the shard then follow it (``leaders.py``).
"""

from typing import TYPE_CHECKING

from ..effects import CountKeys, DropSlots
from ..leases.confirmation import is_confirmed
from ..topology.nodes import Node, NodeId, bitmap_of, slots_of

if TYPE_CHECKING:
    from ..core import Core


def settle_losses(core: Core, owner: Node, lost: int) -> None:
    """Handle the slots that the leader of another shard has taken from this primary."""
    received = lost & sum(offer.slots for offer in core.view.offers if core.view.taker_of(offer) is owner)
    core.strays.inherit(received)  # They are deleted when the owner itself claims them.
    core.set_view(core.view.but(strays=core.view.strays | received))
    core.out.append(CountKeys(lost & ~received))
    if not core.view.me.slots and (core.settings.allow_replica_migration or lost & ~received == owner.slots):
        core.losses.successor = owner.id


def follow_if_emptied(core: Core, owner: NodeId) -> None:
    """If this node has given its last slot away, replicate the new owner once no keys are left."""
    if not core.view.me.slots and core.settings.allow_replica_migration:
        core.losses.successor = owner
        core.out.append(CountKeys(0))


def drop_slots(core: Core, slots: int) -> None:
    """Delete the keys of slots that the confirmed leader of another shard has. The deletions reach the replicas, so a
    node that is not confirmed itself only hides the keys."""
    core.set_view(core.view.but(strays=core.view.strays | slots))
    if is_confirmed(core):
        core.out.append(DropSlots(slots_of(slots)))
    else:
        core.strays.inherit(slots)


def keep(core: Core, filled: int) -> None:
    """Keep the keys of lost slots, because the new owners may lack them."""
    view = core.view
    kept = filled & view.assigned & ~(view.me.slots | bitmap_of(view.importing))
    if not kept or view.me.is_replica or view.is_replaced(view.me):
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
    """Join the shard that took the last slot. That waits while keys remain here that it may lack, and until the
    replicas know that the slot has gone."""
    view, taker = core.view, core.view.nodes.get(core.losses.successor or "")
    if taker is None or view.me.slots or view.me.is_replica or core.succession.taking:
        core.losses.successor = None
        return
    leader = view.successor_of(taker)
    is_done = not (core.data.keys or view.importing or view.offers or core.is_unsettled)
    if is_done and leader.slots and is_confirmed(core) and not _waits_for_the_tool(core):
        core.log("verbose", f"{taker.id} has taken this shard's last slot.")
        core.log("notice", f"Configuration change detected. Reconfiguring myself as a replica of {leader.id}")
        core.losses.successor = None
        core.follow(leader.id)


def _waits_for_the_tool(core: Core) -> bool:
    """During a change of hosts, the tool gives each node of an emptied shard its place, and a full sync before that
    would be wasted. But it would take a voter without slots and replicas for a witness, and leave it without data."""
    view = core.view
    is_alone = all(node.failing for node in view.replicas_of(view.myself))
    return core.settings.changes_hosts and not (is_alone and view.myself in view.voter_list.chosen_ids)
