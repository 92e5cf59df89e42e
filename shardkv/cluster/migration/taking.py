"""The target's part in the handover of slots, whose rules are in ``handover.py``.

A target decides to take slots when the source asks, and never goes back on that. It claims them once its replicas know
of the decision (``succession.py``). If one of them is promoted first, it claims the slots itself.

Without ``durability quorum`` the target waits for the replicas that are connected, and only until the source asks for
the outcome. The others can then no longer be elected (``fencing.py``).
"""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply

from ..bus.messages import OfferOutcome, WithdrawOffer
from ..leases.confirmation import is_confirmed
from ..orders import AcceptSlots, TakeSlots
from ..peers import Peer
from ..phases import Phase
from ..topology.nodes import BITMAP_BYTES, NodeId, unpack_bitmap
from .fencing import raise_fence, state_of_successors
from .slot_claims import announce, announce_soon, bump_without_consensus

if TYPE_CHECKING:
    from ..core import Core

_REMEMBERED = 1024
"""How many accepted offers a target remembers. It cannot take one that it has forgotten."""


def accept_slots(core: Core, order: AcceptSlots) -> Reply:
    """Return the number for an offer that this node could take now. Raises ``ReplyError``."""
    _require_ability(core, order.slots, order.source)
    number = core.rng.getrandbits(62) + 1
    earlier = list(core.accepted.items())[-_REMEMBERED:]
    core.accepted = {each: 0 if slots & order.slots else slots for each, slots in earlier} | {number: order.slots}
    return number


def take_offer(core: Core, order: TakeSlots) -> Reply:
    """Decide to take the slots of an offer. Raises ``ReplyError``."""
    if core.accepted.get(order.number) != order.slots:
        raise ReplyError("ERR the offer of these slots was withdrawn")
    _require_ability(core, order.slots, order.source)
    core.log("notice", f"Atomic migration: taking over {order.slots.bit_count()} slot(s) from {order.source}")
    del core.accepted[order.number]
    core.set_view(core.view.in_epoch(max(core.view.current_epoch, order.epoch)))
    core.succession.begin_taking(order.slots, [order.source])
    return OK


def _require_ability(core: Core, slots: int, source: NodeId) -> None:
    if core.view.me.is_replica:
        raise ReplyError("ERR Target node is not a master")
    if source not in core.peers or slots & ~core.view.nodes[source].slots:
        raise ReplyError("ERR the slots are not owned by the source node, according to this node")
    if reason := _reason_to_refuse_writes(core):
        raise ReplyError(f"TRYAGAIN this node takes no writes: {reason}")


def _reason_to_refuse_writes(core: Core) -> str:
    order = core.replies.order
    if core.data.disk_fault:
        return "it cannot write to its disk"
    if core.manual.pausing_for is not None:
        return "a replica is taking over"
    is_waiting = order.gathering or not speaks_for_shard(core)
    return core.standing.reason or order.refusal or ("it waits for its lease or its replicas" if is_waiting else "")


def speaks_for_shard(core: Core) -> bool:
    """Whether this node is confirmed, has its in-sync set if it needs one, and is not stepping down."""
    return core.standing.phase in (Phase.SERVING, Phase.IDLE) and is_confirmed(core)


def take_without_offer(core: Core, slots: int, previous: Iterable[NodeId]) -> None:
    """Take slots from their ``previous`` owners, for CLUSTER SETSLOT NODE. This waits only for the replicas of an
    in-sync set."""
    core.succession.begin_taking(slots, previous)
    if not core.settings.quorum or (core.replies.order.copies == () and not core.succession.unsettled):
        complete_taking(core)


def complete_taking(core: Core) -> None:
    """Claim the slots. The new owner's claim must beat the old one's on every node, so the epoch is bumped."""
    taking = core.succession.end_taking()
    view, opened = core.view, core.view.importing
    for node, slots in taking.items():
        view = view.take(slots, [node] if node in view.nodes else [])
    core.set_view(view.but(importing={slot: there for slot, there in opened.items() if not view.me.slots >> slot & 1}))
    imported = sorted(opened.keys() - core.view.importing.keys())
    if bump_without_consensus(core) and imported:
        core.log("warning", f"configEpoch updated after importing slot {imported[0]}")
    (announce_soon if imported else announce)(core)


def receive_withdrawal(core: Core, source: Peer, request: WithdrawOffer, link: int) -> None:
    """Make an offer void unless it was taken, and tell its outcome if that is certain. The source asks again."""
    if len(request.slots) != BITMAP_BYTES:
        return
    slots, between = unpack_bitmap(request.slots), request.between and (core.view.myself, source.id)
    if request.number in core.accepted:
        core.accepted[request.number] = 0
        core.send(link, OfferOutcome(core.header, request.number, False, between))
        return
    if not speaks_for_shard(core) or core.succession.unsettled:
        return
    if core.succession.taking or not (slots & core.view.me.slots or state_of_successors(core) is core.succession.state):
        raise_fence(core, core.data.offset)  # The source has given up, so this node waits for no replica any more.
        return
    is_taken = not slots & ~core.view.me.slots
    if is_taken or not slots & ~core.view.nodes[source.id].slots:
        core.send(link, OfferOutcome(core.header, request.number, is_taken, between))
