"""Limits how many links a node opens at a time.

When many nodes meet or return, they open thousands of links. All those TLS handshakes at once would starve the voters,
on which the leases depend. So a node dials at once only the nodes that it needs (``watching.py``), and those that will
probably not answer anyway. The others wait for their turn.
"""

from heapq import nsmallest
from math import inf
from typing import TYPE_CHECKING

from ..peers import Peer
from ..timing import HANDSHAKES_AT_ONCE, QUICK_ANSWER
from ..topology.nodes import FAILING, HANDSHAKE

if TYPE_CHECKING:
    from ..core import Core


def request_dial(core: Core, peer: Peer) -> None:
    """Dial a peer now, or in its turn."""
    if peer.id in core.bus.watching.needed or core.view.nodes[peer.id].flags & (FAILING | HANDSHAKE):
        core.bus.pacing.waiting.pop(peer.id, None)
        core.dial(peer)
    else:
        core.bus.pacing.waiting.setdefault(peer.id, core.now + core.rng.random())


def take_turn(core: Core) -> None:
    """Dial as many of the waiting peers as the limit allows."""
    pacing = core.bus.pacing
    pacing.dialling = [node for node in pacing.dialling if core.now < _turn_ends_at(core, node)]
    for node in nsmallest(HANDSHAKES_AT_ONCE - len(pacing.dialling), pacing.waiting, key=pacing.waiting.__getitem__):
        del pacing.waiting[node]
        pacing.dialling.append(node)
        if (peer := core.peers.get(node)) is not None:
            if peer.links.outbound is None and core.view.nodes[node].can_be_dialled:
                core.dial(peer)
            core.schedule_check(peer, core.now)
    pacing.next_turn = min(_turn_ends_at(core, node) for node in pacing.dialling) if pacing.waiting else inf


def _turn_ends_at(core: Core, node: str) -> float:
    """A turn lasts to the end of the handshake, unless the peer's host does not even accept the connection."""
    peer = core.peers.get(node)
    if peer is None or peer.links.outbound is None or peer.links.is_up:
        return core.now
    return inf if peer.links.is_accepted else peer.links.dialled_at + QUICK_ANSWER + core.lateness
