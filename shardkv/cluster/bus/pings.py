"""Asks a peer whether it is there. ``liveness/gossip.py`` has the pings that also carry news of other nodes."""

from typing import TYPE_CHECKING

from ..peers import Peer
from .messages import Ping

if TYPE_CHECKING:
    from ..core import Core


def ping_without_gossip(core: Core, peer: Peer) -> None:
    """Ping a peer without sending or requesting gossip."""
    assert peer.links.outbound is not None
    core.send(peer.links.outbound, Ping(core.header, briefly=True))
    peer.pings.record_ping(core.now)


def ping_unless_asked(core: Core, peer: Peer) -> None:
    """Do so if the peer is connected, and has answered the last ping."""
    if peer.links.is_up and not peer.pings.unanswered_since:
        ping_without_gossip(core, peer)
