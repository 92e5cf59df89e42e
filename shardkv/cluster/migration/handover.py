"""Changes the owner of a slot, in such a way that no failure of the source or the target leaves two nodes serving it.

With ``durability quorum``, the target takes slots only after every replica that could replace it knows that it is about
to (``succession.py``). If such a replica is promoted, it takes the slots itself. Without quorum the target does not
wait.

The source of an atomic migration still has the keys when it asks the target to take the slots. If it gets no answer, it
cannot know whether the request or the reply was lost. So from that request on, the slots are *in doubt*, and the source
does not serve them. After a restart or a failover of the source, all slots that it has offered are in doubt.

The doubt ends when the target's shard claims the slots. It also ends when the target's primary answers a ping, no
longer holds the slots' keys, and says that its replicas know its latest state. Without ``durability quorum`` the doubt
also ends after a node timeout.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from ..bus.messages import UNSETTLED, Header
from ..gossip import ping_without_gossip
from ..nodes import NodeId, unpack_bitmap
from ..peers import Peer
from ..slot_claims import announce, announce_soon, bump_without_consensus

if TYPE_CHECKING:
    from ..core import Core

_ASK_EVERY = 0.05


# The target ---------------------------------------------------------------------------------------------------------


def begin_taking(core: Core, slots: int, previous: Iterable[NodeId]) -> None:
    """Take slots from their ``previous`` owners, as soon as the replicas know of it."""
    core.succession.begin_taking(slots, previous)
    if not core.settings.quorum or (core.replies.order.copies == () and not core.succession.unsettled):
        complete_taking(core)


def complete_taking(core: Core) -> None:
    """Take the slots. The new owner's claim must beat the old one's on every node, so the epoch is bumped."""
    taking = core.succession.end_taking()
    view, opened = core.view, core.view.importing
    for node, slots in taking.items():
        view = view.take(slots, [node] if node in view.nodes else [])
    core.set_view(view.but(importing={slot: there for slot, there in opened.items() if not view.me.slots >> slot & 1}))
    imported = sorted(opened.keys() - core.view.importing.keys())
    if bump_without_consensus(core) and imported:
        core.log("warning", f"configEpoch updated after importing slot {imported[0]}")
    (announce_soon if imported else announce)(core)


# The source ---------------------------------------------------------------------------------------------------------


def doubt(core: Core, target: NodeId, slots: int, patience: float = 0.0) -> None:
    """Stop serving slots that ``target`` may have taken. This node asks the target about them after ``patience``
    seconds."""
    core.set_view(core.view.but(doubted=core.view.doubted | slots))
    core.doubts.since[target] = core.doubts.due = core.now + patience


def tend_doubts(core: Core) -> None:
    """Ask the targets, and end the doubts that are over. Called after every event while there are any."""
    doubted, is_due = 0, core.now >= core.doubts.due
    for target, since in list(core.doubts.since.items()):
        slots = core.view.offered.get(target, 0) & core.view.doubted & core.view.me.slots
        if slots and not core.settings.quorum and core.now >= since + core.settings.node_timeout:
            _resume(core, target, slots, "does not answer")
        elif slots:
            doubted |= slots
            peer = core.peers.get(core.view.successor_of(core.view.nodes[target]).id)
            if (
                is_due
                and core.now >= since
                and peer is not None
                and peer.links.is_up
                and not peer.pings.unanswered_since
            ):
                ping_without_gossip(core, peer)
        else:
            del core.doubts.since[target]
    if doubted != core.view.doubted:
        core.set_view(core.view.but(doubted=doubted))
    if is_due or not core.doubts.since:
        core.doubts.due = core.now + _ASK_EVERY if core.doubts.since else float("inf")


def hear_target(core: Core, peer: Peer, header: Header) -> None:
    """End the doubts about a target that has answered a ping. Its claims must have been applied already."""
    view, claimed = core.view, unpack_bitmap(header.slots)
    sender = view.nodes[peer.id]
    if header.mflags & UNSETTLED or not sender.is_primary or (sender.slots and not claimed):
        return
    for target, since in core.doubts.since.items():
        slots = view.offered.get(target, 0) & view.doubted & ~(claimed | unpack_bitmap(header.strays))
        if slots and peer.pings.acked >= since and view.successor_of(view.nodes[target]).id == sender.id:
            _resume(core, target, slots, "has not taken them")


def _resume(core: Core, target: NodeId, slots: int, reason: str) -> None:
    core.log("warning", f"Serving {slots.bit_count()} slot(s) again that were offered to {target}, which {reason}.")
    core.set_view(core.view.withdraw_offer(target, slots))
