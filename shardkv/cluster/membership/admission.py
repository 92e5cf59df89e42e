"""Decides which nodes may join a cluster.

A cluster that has a voter list does not admit a node of a release without voter lists, because that node would count
majorities differently.

If a cluster has a password but no ``cluster-auth-secret``, the handshake shows whether a peer shares a password with
this node (``Credential``). This node ignores an unknown peer that does not, so that peer learns no node ID. A node of
a version before 0.4.0 cannot prove a password. It can join only if an authenticated client sends CLUSTER MEET with its
address to a member.

A node that is already a member needs no proof. Passwords differ for a while when they are changed node by node, and
versions before 0.4.0 cannot give a proof at all. A member is recognized by its ID, which only the cluster and its
clients can read. As long as a member gives a proof at its own address, no link without a proof may use its ID.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..events import Credential, LinkUp, Received, is_outbound
from ..peers import Peer
from ..releases import release_of
from ..timing import LOG_INTERVAL, SLOW_ANSWER
from ..topology.nodes import HANDSHAKE

if TYPE_CHECKING:
    from ..core import Core

_REASONS = {
    Credential.MISSING: "it shares no password with this node (requirepass, masterauth)",
    Credential.UNSUPPORTED: "its release cannot prove a password; to admit it, send this node CLUSTER MEET with its "
    "address",
}


def admit_link(core: Core, peer: Peer, event: LinkUp) -> bool:
    """Whether a new outbound link may be used. A handshake with a node that lacks the password is given up."""
    node = core.view.nodes[peer.id]
    peer.proven_until = float("inf") if event.credential is Credential.PROVEN else 0.0
    if node.flags & HANDSHAKE and event.credential is Credential.MISSING:
        core.log("warning", f"The node at {node.ip}:{node.port} cannot join: {_REASONS[event.credential]}")
        core.remove_nodes([peer.id])
        return False
    return True


def forget_proof(peer: Peer) -> None:
    """Stop demanding a proof for the peer's ID, because the link on which it gave one has broken."""
    peer.proven_until = 0.0


def admit_message(core: Core, event: Received) -> bool:
    """Whether a message may be processed. If not, its link is closed."""
    if core.view.voter_list.ids and not release_of(event.message.header).knows_voters:
        _complain(core, event, "this cluster has voters, which its release does not know; upgrade it")
        core.cut(event.link)
        return False
    if is_outbound(event.link) or event.credential not in _REASONS:
        return True
    peer = core.peers.get(event.message.header.sender)
    if peer is None:
        _complain(core, event, _REASONS[event.credential])
    elif core.now >= peer.proven_until:
        return True
    elif peer.proven_until == float("inf"):  # an impostor, or its password has changed: a new link will tell
        peer.proven_until = core.now + SLOW_ANSWER
        if peer.links.outbound is not None:
            core.cut(peer.links.outbound)
    core.cut(event.link)
    return False


def _complain(core: Core, event: Received, reason: str) -> None:
    if core.now >= core.bus.refused_at + LOG_INTERVAL:
        core.bus.refused_at = core.now
        core.log("warning", f"A node at {event.peer_ip} cannot join: {reason}")
