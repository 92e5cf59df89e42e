"""Keeps track of *stray* slots, of which a node holds keys without owning them, across failovers and restarts.

A primary has stray slots while it imports them, and after it has given slots away until their keys are deleted. Its
replicas hold these keys too, so the primary lists the slots in its header. A replica marks them as stray, and keeps the
mark until the slot is empty or belongs to its shard. A restarted node takes the marks from its nodes.conf.

A node deletes the keys of such a slot only while it is confirmed (``confirmation.py``), and only when the confirmed
leader of another shard claims the slot in a message. Until then these keys may be the only ones, because the node's own
shard may have taken the slot without its knowledge.

An older snapshot can bring deleted keys back. So nodes.conf lists a slot as stray until the node's shard owns or
imports it again, even when the slot is empty (``ClusterView.disowned``).
"""

from typing import TYPE_CHECKING

from ..bus.messages import UNCONFIRMED, Header, Pong
from ..bus.pings import ping_without_gossip
from ..leases.confirmation import is_confirmed
from ..topology.nodes import Node, bitmap_of, unpack_bitmap
from ..topology.view import ClusterView
from .losses import drop_slots, keep

if TYPE_CHECKING:
    from ..core import Core


def tend_strays(core: Core, before: ClusterView) -> None:
    """Tell the replicas of new stray slots, or take over the marks of the primary. ``before`` is the last view."""
    view = core.view
    if view is not before:
        if view.me.is_replica and before.me.is_primary:
            core.strays.inherited |= before.strays
        elif view.me.is_primary and before.me.is_primary and _moves_changed(view, before):
            _tell_replicas(core)
    if marked := core.strays.inherited | core.as_replica.primarys_strays:
        core.strays.inherited = marked & ~(view.my_shard_primary.slots | bitmap_of(view.importing))
        if core.strays.inherited & ~view.strays:
            core.set_view(view.but(strays=view.strays | core.strays.inherited))
    if core.view is not before:
        _remember_strays(core, before)
    if core.was_confirmed and not core.strays.owners_asked:
        _ask_owners(core)
    core.strays.owners_asked = core.was_confirmed


def _remember_strays(core: Core, before: ClusterView) -> None:
    view = core.view
    disowned = (view.disowned | before.strays) & ~(view.my_shard_primary.slots | bitmap_of(view.importing))
    if disowned != view.disowned:
        core.set_view(view.but(disowned=disowned))


def _moves_changed(view: ClusterView, before: ClusterView) -> bool:
    opened = view.migrating != before.migrating or view.importing != before.importing
    return opened or bool(view.strays & ~before.strays) or view.offers != before.offers


def _tell_replicas(core: Core) -> None:
    """Send the header at once: the next ping may come too late for a failover. A node of this shard that has just
    restarted may be replicating already, although it is not known as a replica or has no link yet."""
    me = core.view.me
    for node in core.view.nodes.values():
        peer = core.peers.get(node.id) if node.primary == me.id or node.shard_id == me.shard_id else None
        if peer is None:
            continue
        if peer.links.outbound is None:  # the first ping on the new link has the header
            peer.links.allow_redial(core.now)
            core.schedule_check(peer, core.now)
        elif peer.links.is_up:
            core.send(peer.links.outbound, Pong(core.header))


def _ask_owners(core: Core) -> None:
    for node in core.view.nodes.values() if core.strays.inherited else ():
        peer = core.peers.get(node.id)
        if node.slots & core.strays.inherited and peer is not None and peer.links.is_up:
            ping_without_gossip(core, peer)


def receive_strays(core: Core, sender: Node, header: Header) -> None:
    """Copy the marks of this node's primary, or delete the inherited keys of slots that the sender claims."""
    me = core.view.me
    if sender.id == me.primary:
        core.as_replica.primarys_strays = unpack_bitmap(header.strays)
    elif core.strays.inherited and is_confirmed(core) and not header.mflags & UNCONFIRMED:
        claimed = core.strays.inherited & sender.slots & unpack_bitmap(header.slots) & ~unpack_bitmap(header.strays)
        core.strays.inherited &= ~claimed
        shard = {node.id for node in core.view.nodes.values() if node.shard_id == me.shard_id}
        arriving = claimed & bitmap_of(slot for slot, target in header.migrating if target in shard)
        keep(core, arriving)  # MIGRATE has begun to move these here, so the sender lacks their keys
        if claimed & ~arriving:
            drop_slots(core, claimed & ~arriving)
