"""Makes sure that a replica knows its primary's slots and migrations when it replaces that primary.

Messages on the bus can be late. If a promoted replica served a slot whose keys have already left, clients would create
those keys a second time. So a primary writes its ``SlotState`` into the replication stream and the AOF before it acts
on it, and snapshots contain it too. A replica that has received the deletion of a migrated key has therefore also
received the state that says where the key went. With ``durability quorum``, ASK and MOVED wait for the in-sync replicas
like any other reply, so every replica that can be elected knows of a redirection.

The slot state can be ahead of the bus, because it does not wait for the primary's disk. A replica's view may then give
a slot back to its previous owner. The replica must not spread a claim that a restart of its primary would undo, so it
leaves its view as it is. When it is promoted, the slot state decides its slots and the least epoch of its election.

Until every electable replica has the latest state, the primary sets the flag UNSETTLED in its header. Other nodes must
then not treat the slots that it does not claim as released, because its successor might claim them.

A replica that has no state of its primary yet copies the migrating and importing slots from the header.
"""

from collections.abc import Mapping
from functools import reduce
from operator import or_
from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..topology.nodes import Node, NodeId, bitmap_of
from ..topology.view import ClusterView
from .fencing import state_of_successors, tend_fence
from .handover import inherit_offers
from .losses import settle_losses
from .slot_claims import Claim, announce, take_slots
from .slot_state import SlotState
from .taking import complete_taking

if TYPE_CHECKING:
    from ..core import Core


def tend_succession(core: Core, before: ClusterView) -> None:
    """Keep a primary's state current, and a replica's view in line with it. ``before`` is the last view."""
    me, state = core.view.me, core.succession.state
    if me.is_replica:
        core.succession.taking, core.succession.unsettled = {}, False
        if before.me.is_primary:
            core.succession.state = None  # ``Inherited`` tells which one its data has
            tend_fence(core)
        elif state is not None and core.view is not before and _applies(core, state):
            _adopt(core, state, core.view.my_shard_primary.id)
        return
    if before.me.is_replica:
        core.succession.state = None
    elif core.view is not before:
        _note_left(core, before)
    _renew(core)
    tend_fence(core)
    if core.succession.taking and _may_claim(core):
        complete_taking(core)
        _renew(core)


# The primary --------------------------------------------------------------------------------------------------------


def _may_claim(core: Core) -> bool:
    return not core.succession.unsettled and state_of_successors(core) is core.succession.state


def _note_left(core: Core, before: ClusterView) -> None:
    me = core.view.me
    if me.slots == before.me.slots:
        return
    lost, left = before.me.slots & ~me.slots, dict(core.succession.left)
    for node in core.view.nodes.values() if lost else ():
        if node.slots & lost and node.shard_id != me.shard_id:
            left[node.id] = left.get(node.id, 0) | node.slots & lost
    core.succession.left = left


def _renew(core: Core) -> None:
    """Bring this primary's slot state up to date. A primary that is not confirmed, or has told its successor its
    final offset, must not add to its replication stream. A replica that got more of it than the successor would need a
    full sync."""
    view, awaited, term = core.view, core.replies.order.copies, _term(core)
    is_new_term = core.succession.state is not None and core.succession.state.term != term
    silent = not core.was_confirmed or core.manual.paused
    if not silent and (view is not core.succession.stated_view or is_new_term or core.succession.taking):
        core.succession.stated_view, me = view, view.me
        core.succession.left = {
            node: slots & ~me.slots for node, slots in core.succession.left.items() if slots & ~me.slots
        }
        moves = (view.migrating, view.importing, core.succession.left, view.offers, core.succession.taking, view.taken)
        state = SlotState(me.id, me.shard_id, me.config_epoch, me.slots, *moves, term, view.strays)
        if _needs_state(core) and state != core.succession.state:
            core.succession.state = state
    core.succession.unsettled = (
        silent or awaited is None or (bool(awaited) and core.data.replicated is not core.succession.state)
    )


def _needs_state(core: Core) -> bool:
    """Whether this primary writes slot states."""
    is_receiving = core.view.importing or core.succession.taking
    return bool(core.needs_lease or is_receiving or core.succession.state is not None)


def _term(core: Core) -> int:
    """Return the epoch since which this primary leads its shard, which is never 0. It orders the shard's writes."""
    view, noted = core.view, core.view.in_sync.get(core.view.me.shard_id)
    return core.as_primary.leadership.term or max(
        view.elected_in(view.me.shard_id), 1 if noted is None else noted.since[0], 1
    )


# The replica --------------------------------------------------------------------------------------------------------


def receive_slot_state(core: Core, state: SlotState | None) -> None:
    """Apply a slot state that has come with replicated or loaded data."""
    me = core.view.me
    if me.is_replica:
        core.succession.state = state
    if state is None:
        return
    if me.is_replica and _applies(core, state):
        if state.primary == me.primary and not core.view.is_replaced(core.view.my_shard_primary):
            take_slots(core, state.primary, Claim(state.epoch, state.slots, sum(offer.slots for offer in state.offers)))
        _adopt(core, state, core.view.my_shard_primary.id)
        core.strays.inherit(state.strays)
    elif me.is_primary and _is_of_shard(core, state) and state.primary in core.peers:
        # The stream is applied until the promotion is on disk.
        _adopt(core, state, me.id)
        _succeed(core, state)
        if core.view.me.slots & ~me.slots:
            announce(core)


def _is_of_shard(core: Core, state: SlotState) -> bool:
    return state.is_of(core.view.me.shard_id)


def _applies(core: Core, state: SlotState) -> bool:
    """Whether a slot state is of this node's shard. The state of a former primary applies until the next one arrives,
    because this replica may be promoted before that."""
    primary = core.view.my_shard_primary
    return _is_of_shard(core, state) and primary.is_primary and state.is_of(primary.shard_id)


def _adopt(core: Core, state: SlotState, owner: NodeId) -> None:
    """Apply a state to ``owner``, which has the shard's slots."""
    view = core.view
    for node, slots in state.left.items():
        if (gone := slots & view.nodes[owner].slots) and node in view.nodes:
            heir = view.successor_of(view.nodes[node])
            if heir.is_primary and heir.id != owner:
                view = view.assign(heir.id, gone)
    mine = view.nodes[owner].slots
    migrating = {slot: there for slot, there in state.migrating.items() if there in view.nodes and mine >> slot & 1}
    importing = {slot: there for slot, there in state.importing.items() if there in view.nodes and not mine >> slot & 1}
    core.set_view(_with_moves(view, migrating, importing))


def slot_state_of_shard(core: Core) -> SlotState | None:
    """Return the slot state of this node's data, unless that data is still from another shard."""
    state = core.succession.state
    return state if state is not None and _is_of_shard(core, state) else None


def inherit_slots(core: Core) -> None:
    """Give a replica that has just been promoted the slots of its shard, before it claims anything. Where its view is
    not certain of a slot, the slot state decides."""
    view, state = core.view, slot_state_of_shard(core)
    slots = sum(node.slots for node in view.shard_mates)
    unsure = view.unclaimed if state is None else reduce(or_, state.left.values(), view.uncertain)
    core.set_view(view.assign(view.myself, slots).unassign(slots & unsure & ~bitmap_of(view.migrating)))
    if state is not None:
        _succeed(core, state)
    if not core.view.me.slots:
        core.log("verbose", "Taking over a shard without slots")


def _succeed(core: Core, state: SlotState) -> None:
    """Apply the former primary's slot state, and continue the handovers of slots that it had begun.

    A forced failover can promote a replica with an old state, so a certain claim in a later epoch beats the state. With
    quorum durability the previous owner of a taken slot loses it whatever its epoch."""
    view = core.view
    later = sum(node.slots for node in view.nodes.values() if node.config_epoch > state.epoch) & ~view.uncertain
    stated = reduce(or_, state.taking.values(), state.slots)
    view = view.assign(view.myself, stated & ~later & ~bitmap_of(state.migrating))
    for node, slots in (*state.taken.items(), *state.taking.items()):
        if node in core.peers and (previous := view.successor_of(view.nodes[node])).id != view.myself:
            core.log("verbose", f"Continuing the handover of slots from {node}")
            taken = slots & (view.me.slots | (previous.slots if core.settings.quorum else 0))
            view = view.take(taken, [previous.id]) if taken else view
    importing = {slot: there for slot, there in view.importing.items() if not view.me.slots >> slot & 1}
    core.set_view(view.but(importing=importing, offers=state.offers))
    for owner in view.nodes.values():
        if lost := owner.slots & state.slots & ~view.me.slots:
            settle_losses(core, owner, lost)
    core.strays.inherit(state.strays)
    core.succession.left = state.left
    inherit_offers(core, state.offers)


# Headers ------------------------------------------------------------------------------------------------------------


def learn_moves(core: Core, sender: Node, header: Header) -> None:
    """Continue migrations with the new primary of the other shard, or copy the open slots of a primary whose state
    has not arrived."""
    view, state = core.view, core.succession.state
    if view.me.is_primary and (view.migrating or view.importing):
        heirs = {
            there: view.successor_of(view.nodes[there]).id
            for there in {*view.migrating.values(), *view.importing.values()}
            if view.nodes[there].shard_id == sender.shard_id != view.me.shard_id
        }
        migrating = {slot: heirs.get(there, there) for slot, there in view.migrating.items()}
        importing = {slot: heirs.get(there, there) for slot, there in view.importing.items()}
    elif sender.id == view.me.primary and (state is None or not _applies(core, state)):
        # A slot that it has given away stays migrating here until the new owner claims it.
        unclaimed = sender.slots & view.unclaimed
        migrating = {slot: there for slot, there in view.migrating.items() if unclaimed >> slot & 1}
        migrating |= {slot: there for slot, there in header.migrating if there in view.nodes}
        importing = {slot: there for slot, there in header.importing if there in view.nodes}
    else:
        return
    core.set_view(_with_moves(view, migrating, importing))


def _with_moves(view: ClusterView, migrating: Mapping[int, NodeId], importing: Mapping[int, NodeId]) -> ClusterView:
    same = (migrating, importing) == (view.migrating, view.importing)
    return view if same else view.but(migrating=migrating, importing=importing)
