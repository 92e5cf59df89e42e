"""Decides which nodes may join a cluster.

If a cluster has a password but no ``cluster-auth-secret``, the handshake shows whether a peer shares a password with
this node (``Credential``). This node ignores an unknown peer that does not, so that peer learns no node ID.

A node that is already a member needs no proof. Passwords differ for a while when they are changed node by node. A
member is recognized by its ID, which only the cluster and its clients can read. As long as a member gives a proof at
its own address, no link without a proof may use its ID.
"""

from typing import TYPE_CHECKING

from ..events import Credential, LinkUp, Received, is_outbound
from ..peers import Peer
from ..timing import LOG_INTERVAL, SLOW_ANSWER
from ..topology.nodes import HANDSHAKE

if TYPE_CHECKING:
    from ..core import Core

_NO_PASSWORD = "it shares no password with this node (requirepass, masterauth)"


def admit_link(core: Core, peer: Peer, event: LinkUp) -> bool:
    """Whether a new outbound link may be used. A handshake with a node that lacks the password is given up."""
    node = core.view.nodes[peer.id]
    peer.proven_until = float("inf") if event.credential is Credential.PROVEN else 0.0
    if node.flags & HANDSHAKE and event.credential is Credential.MISSING:
        core.log("warning", f"The node at {node.ip}:{node.port} cannot join: {_NO_PASSWORD}")
        core.remove_nodes([peer.id])
        return False
    return True


def forget_proof(peer: Peer) -> None:
    """Stop demanding a proof for the peer's ID, because the link on which it gave one has broken."""
    peer.proven_until = 0.0


def admit_message(core: Core, event: Received) -> bool:
    """Whether a message may be processed. If not, its link is closed."""
    if is_outbound(event.link) or event.credential is not Credential.MISSING:
        return True
    peer = core.peers.get(event.message.header.sender)
    if peer is None:
        _complain(core, event)
    elif core.now >= peer.proven_until:
        return True
    elif peer.proven_until == float("inf"):  # an impostor, or its password has changed: a new link will tell
        peer.proven_until = core.now + SLOW_ANSWER
        if peer.links.outbound is not None:
            core.cut(peer.links.outbound)
    core.cut(event.link)
    return False


def _complain(core: Core, event: Received) -> None:
    if core.now >= core.bus.refused_at + LOG_INTERVAL:
        core.bus.refused_at = core.now
        core.log("warning", f"A node at {event.peer_ip} cannot join: {_NO_PASSWORD}")
