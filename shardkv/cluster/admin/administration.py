"""CLUSTER commands that change state. Each is a function that updates the core and returns the reply.

A refusal is a ``ReplyError`` raised before anything has changed.
"""

from collections.abc import Callable, Mapping
from ipaddress import ip_address
from typing import TYPE_CHECKING, Any, Final

from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply, Simple

from ..clients.publishing import send_batch, send_publish
from ..effects import Persist
from ..failover.manual_failover import fail_over
from ..failover.resignation import resign
from ..liveness.gossip import ban, lift_bans
from ..membership.given_up import give_up
from ..membership.identity import has_records, keep_records, take_new_id
from ..migration.handover import doubt_slots, give_slots, keep_slot, offer_slots, withdraw_slots
from ..migration.losses import follow_if_emptied, keep
from ..migration.slot_claims import announce, announce_soon, bump_without_consensus
from ..migration.taking import accept_slots, take_offer, take_without_offer
from ..orders import (
    AcceptSlots,
    AddSlots,
    AdminCommand,
    AnnounceStop,
    BumpEpoch,
    DelSlots,
    DoubtSlots,
    Failover,
    FlushSlots,
    ForgetNode,
    GiveSlots,
    GiveUpNode,
    MeetNode,
    NoteDiscovery,
    OfferSlots,
    Replicate,
    ResetNode,
    Resign,
    SaveConfig,
    SendPublish,
    SendPublishBatch,
    SetConfigEpoch,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
    SetVoters,
    TakeSlots,
    WithdrawSlots,
)
from ..topology.nodes import ALL_SLOTS, FAILING, HANDSHAKE, Node, NodeId, bitmap_of_range, ranges_of
from ..topology.view import ClusterView
from ..voters.changes import abandon_change, set_voters
from ..voters.following import allow_force
from ..voters.records import NO_LIST

if TYPE_CHECKING:
    from ..core import Core


def perform(core: Core, order: AdminCommand) -> Reply:
    """Execute an order. Raises ``ReplyError`` with Redis's text if it is refused."""
    return _PERFORMERS[type(order)](core, order)


def known(core: Core, node: NodeId, complaint: str) -> Node:
    """The node with this id. Raises ``ReplyError(complaint)`` if it is unknown or still in handshake."""
    found = core.view.nodes.get(node)
    if found is None or found.flags & HANDSHAKE:
        raise ReplyError(complaint)
    return found


# Membership ---------------------------------------------------------------------------------------------------------


def _meet(core: Core, order: MeetNode) -> Reply:
    try:
        ip = str(ip_address(order.ip))
    except ValueError:
        ip = ""
    if not ip or not 0 < order.port < 65536 or not 0 < order.bus_port < 65536:
        raise ReplyError(f"ERR Invalid node address specified: {order.ip}:{order.port}")
    if (handshake := core.handshake_at(ip, order.bus_port)) is None:
        handshake = core.new_id()
        core.admit([Node(handshake, ip=ip, port=order.port, bus_port=order.bus_port, flags=HANDSHAKE)])
    core.peers[handshake].pings.start_meeting()
    return OK


def _forget(core: Core, order: ForgetNode) -> Reply:
    node = order.node
    if node not in core.view.nodes and core.bus.forgotten.get(node, 0.0) > core.now:
        return OK  # already forgotten through gossip
    known(core, node, f"ERR Unknown node {node}")
    if node == core.view.myself:
        raise ReplyError("ERR I tried hard but I can't forget myself...")
    if node == core.view.me.primary:
        raise ReplyError("ERR Can't forget my master!")
    if node in core.view.voter_list.chosen_ids:
        raise ReplyError("ERR Can't forget a voter. Remove it with CLUSTER SETVOTERS first")
    ban(core, node, core.settings.forget_ttl)
    return OK


def _replicate(core: Core, order: Replicate) -> Reply:
    primary = known(core, order.primary, f"ERR Unknown node {order.primary}")
    me = core.view.me
    if primary.id == me.id:
        raise ReplyError("ERR Can't replicate myself")
    if primary.is_replica:
        raise ReplyError("ERR I can only replicate a master, not a replica.")
    if me.is_primary and (me.slots or core.succession.taking or not (order.empty or core.view.is_replaced(me))):
        raise ReplyError("ERR To set a master the node must be empty and without assigned slots.")
    core.follow(primary.id)
    return OK


def check_reset(view: ClusterView, order: ResetNode) -> None:
    """Raises ``ReplyError`` if CLUSTER RESET is refused. A node asks this before it empties its files."""
    if view.me.is_primary and not order.empty:
        raise ReplyError("ERR CLUSTER RESET can't be called with master nodes containing keys")


def _reset(core: Core, order: ResetNode) -> Reply:
    before, me = core.view, core.view.me
    check_reset(before, order)
    if me.is_replica:
        core.follow(None)
    # Its data will diverge from its former shard's, so it needs a new shard id.
    core.set_view(core.view.amend(me.id, shard_id=core.new_id()))
    core.losses.forget()
    core.remove_nodes(list(core.peers))
    lift_bans(core)
    core.set_view(core.view.unassign(ALL_SLOTS).but(migrating={}, importing={}, offers=(), disowned=0))
    core.set_view(core.view.but(voter_list=NO_LIST, holders={}, given_up=frozenset()), is_reset=True)
    abandon_change(core)
    if order.hard:
        core.set_view(core.view.amend(me.id, config_epoch=0).but(current_epoch=0, last_vote_epoch=0), is_reset=True)
    core.set_view(core.view.but(leaders={}, open_votes={}).with_first_leaders())
    if order.hard or before.is_given_up:
        take_new_id(core)
        core.log("notice", f"Node {'hard' if order.hard else 'soft'} reset, now I'm {core.view.myself}")
    elif has_records(before):
        keep_records(core, before)
    return OK


# Slot ownership -----------------------------------------------------------------------------------------------------


def _collect(core: Core, ranges: tuple[tuple[int, int], ...], adding: bool) -> int:
    """Return the slots of these ranges as a set. Raises ``ReplyError`` for the first slot that cannot be added or
    deleted."""
    taken, asked = core.view.assigned, 0
    for start, end in ranges:
        run = bitmap_of_range(start, end)
        wrong = run & taken if adding else run & ~taken
        # Redis checks slot by slot and reports the first that fails either check.
        twice = run & asked
        if wrong or twice:
            slot = next(ranges_of(wrong | twice))[0]
            if wrong >> slot & 1:
                raise ReplyError(f"ERR Slot {slot} is already {'busy' if adding else 'unassigned'}")
            raise ReplyError(f"ERR Slot {slot} specified multiple times")
        asked |= run
    return asked


def _add_slots(core: Core, order: AddSlots) -> Reply:
    slots = _collect(core, order.ranges, adding=True)
    if core.view.me.is_replica:
        raise ReplyError("ERR A replica cannot own slots. Assign them to a master.")
    view = core.view.assign(core.view.myself, slots)
    core.set_view(view.but(importing={slot: node for slot, node in view.importing.items() if not slots >> slot & 1}))
    allow_force(core)
    if view.voter_list.ids:  # Most nodes do not ping this one.
        announce_soon(core)
    return OK


def _del_slots(core: Core, order: DelSlots) -> Reply:
    core.set_view(core.view.unassign(_collect(core, order.ranges, adding=False)))
    allow_force(core)
    return OK


def _flush_slots(core: Core, order: FlushSlots) -> Reply:
    if not order.empty:
        raise ReplyError("ERR DB must be empty to perform CLUSTER FLUSHSLOTS.")
    core.set_view(core.view.unassign(core.view.me.slots))
    return OK


def _set_slot_importing(core: Core, order: SetSlotImporting) -> Reply:
    _primaries_only(core)
    _refuse_if_paused(core)
    if core.view.holder(order.slot) == core.view.myself:
        raise ReplyError(f"ERR I'm already the owner of hash slot {order.slot}")
    source = known(core, order.source, f"ERR I don't know about node {order.source}")
    if source.is_replica:
        raise ReplyError("ERR Target node is not a master")
    core.set_view(core.view.but(importing={**core.view.importing, order.slot: source.id}))
    return OK


def _set_slot_migrating(core: Core, order: SetSlotMigrating) -> Reply:
    _primaries_only(core)
    _refuse_if_paused(core)
    if core.view.holder(order.slot) != core.view.myself:
        raise ReplyError(f"ERR I'm not the owner of hash slot {order.slot}")
    target = known(core, order.target, f"ERR I don't know about node {order.target}")
    if target.is_replica:
        raise ReplyError("ERR Target node is not a master")
    # From now on the target may claim the slot, even if this node took it from that same target.
    core.set_view(
        core.view.without_taken_mark(1 << order.slot).but(migrating={**core.view.migrating, order.slot: target.id})
    )
    return OK


def _set_slot_stable(core: Core, order: SetSlotStable) -> Reply:
    _primaries_only(core)
    _refuse_if_paused(core)
    keep_slot(core, order.slot)
    core.set_view(
        core.view.but(
            migrating=_less(core.view.migrating, order.slot), importing=_less(core.view.importing, order.slot)
        )
    )
    return OK


def _set_slot_node(core: Core, order: SetSlotNode) -> Reply:
    _primaries_only(core)
    slot, view = order.slot, core.view
    owner = known(core, order.owner, f"ERR Unknown node {order.owner}")
    if owner.is_replica:
        raise ReplyError("ERR Target node is not a master")
    had = view.holder(slot)
    was_mine = had == view.myself
    if was_mine and owner.id != view.myself and order.keys:
        raise ReplyError(
            f"ERR Can't assign hashslot {slot} to a different node while I still hold keys for this hash slot."
        )
    if was_mine and slot not in view.migrating:
        _refuse_if_paused(core)
    if had is None or view.nodes[had].flags & FAILING:
        allow_force(core)
    if not order.keys:
        view = view.but(migrating=_less(view.migrating, slot))
    if owner.id == view.myself:
        _take_slot(core, view, slot)
        return OK
    core.set_view(view.assign(owner.id, 1 << slot))
    if was_mine:
        core.set_view(core.view.but(disowned=core.view.disowned | 1 << slot))
        follow_if_emptied(core, owner.id)
        announce_soon(core)
    elif order.keys:
        keep(core, 1 << slot)
    return OK


def _take_slot(core: Core, view: ClusterView, slot: int) -> None:
    """Assign the slot to this node, which was importing it (a crash may have lost the importing state)."""
    others = [node for node in (view.holder(slot), view.importing.get(slot)) if node and node != view.myself]
    if not others:
        core.set_view(view.assign(view.myself, 1 << slot))
        return
    core.set_view(view)
    take_without_offer(core, 1 << slot, others)


def _primaries_only(core: Core) -> None:
    if core.view.me.is_replica:
        raise ReplyError("ERR Please use SETSLOT only with masters.")


def _refuse_if_paused(core: Core) -> None:
    """After its final offset, a primary cannot tell its successor where the keys of a slot go (``succession.py``)."""
    if core.manual.paused:
        raise ReplyError("ERR A replica is taking over from this node. Send SETSLOT to the new primary")


def _less(moves: Mapping[int, NodeId], slot: int) -> dict[int, NodeId]:
    return {other: node for other, node in moves.items() if other != slot}


# Epochs and other commands ------------------------------------------------------------------------------------------


def _set_config_epoch(core: Core, order: SetConfigEpoch) -> Reply:
    if order.epoch < 0:
        raise ReplyError(f"ERR Invalid config epoch specified: {order.epoch}")
    if len(core.view.nodes) > 1:
        raise ReplyError("ERR The user can assign a config epoch only when the node does not know any other node.")
    if core.view.me.config_epoch:
        raise ReplyError("ERR Node config epoch is already non-zero")
    view = core.view.but(current_epoch=max(core.view.current_epoch, order.epoch))
    core.set_view(view.amend(view.myself, config_epoch=order.epoch))
    core.log("warning", f"configEpoch set to {order.epoch} via CLUSTER SET-CONFIG-EPOCH")
    return OK


def _bump_epoch(core: Core, order: BumpEpoch) -> Reply:
    bumped = bump_without_consensus(core)
    if bumped:
        announce(core)  # otherwise peers may assume that their own epoch is the greatest
    return Simple(f"{'BUMPED' if bumped else 'STILL'} {core.view.me.config_epoch}")


def _save_config(core: Core, order: SaveConfig) -> Reply:
    core.out.append(Persist(core.view))
    return OK


def _announce_stop(core: Core, order: AnnounceStop) -> Reply:
    core.is_stopping = order.is_stopping
    announce(core)
    return OK


def _note_discovery(core: Core, order: NoteDiscovery) -> Reply:
    core.discovered = True
    announce(core)
    return OK


def _send_publish(core: Core, order: SendPublish) -> Reply:
    send_publish(core, order)
    return OK


def _send_batch(core: Core, order: SendPublishBatch) -> Reply:
    send_batch(core, order)
    return OK


_PERFORMERS: Final[dict[type, Callable[[Core, Any], Reply]]] = {
    MeetNode: _meet,
    ForgetNode: _forget,
    GiveUpNode: give_up,
    Replicate: _replicate,
    Failover: fail_over,
    Resign: resign,
    AnnounceStop: _announce_stop,
    NoteDiscovery: _note_discovery,
    SetVoters: set_voters,
    ResetNode: _reset,
    AddSlots: _add_slots,
    DelSlots: _del_slots,
    FlushSlots: _flush_slots,
    SetSlotImporting: _set_slot_importing,
    SetSlotMigrating: _set_slot_migrating,
    SetSlotStable: _set_slot_stable,
    SetSlotNode: _set_slot_node,
    AcceptSlots: accept_slots,
    OfferSlots: offer_slots,
    DoubtSlots: doubt_slots,
    TakeSlots: take_offer,
    GiveSlots: give_slots,
    WithdrawSlots: withdraw_slots,
    SetConfigEpoch: _set_config_epoch,
    BumpEpoch: _bump_epoch,
    SaveConfig: _save_config,
    SendPublish: _send_publish,
    SendPublishBatch: _send_batch,
}
