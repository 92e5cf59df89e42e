"""Node addresses: how a node learns its own, and detects that a peer's has changed."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..bus.validation import valid_address
from ..events import Received
from ..peers import Peer
from ..topology.nodes import NOADDR

if TYPE_CHECKING:
    from ..core import Core


def learn_own_address(core: Core, local_ip: str) -> None:
    """Take this node's IP address from the local end of an incoming connection."""
    core.address_confirmed = True
    if core.settings.announce_ip or not local_ip or core.view.me.ip == local_ip:
        return
    core.set_view(core.view.amend(core.view.myself, ip=local_ip))
    core.log("warning", f"IP address for this node updated to {local_ip}")


def update_address(core: Core, peer: Peer, event: Received, header: Header) -> None:
    """Update a peer's address from the connection that its message arrived on."""
    ip = header.ip or event.peer_ip
    node = core.view.nodes[peer.id]
    there = (ip, header.port, header.tls_port, header.bus_port)
    if not ip or there == (node.ip, node.port, node.tls_port, node.bus_port) or not valid_address(*there):
        return
    relocate(core, peer, *there)


def update_from_pong(core: Core, peer: Peer, header: Header) -> None:
    """Take a peer's client ports, and the IP address that it announces, from its answer. In a cluster with voters that
    peer may seldom ping this node."""
    node = core.view.nodes[peer.id]
    there = (header.ip or node.ip, header.port, header.tls_port, node.bus_port)
    if there != (node.ip, node.port, node.tls_port, node.bus_port) and valid_address(*there):
        relocate(core, peer, *there)


def relocate(core: Core, peer: Peer, ip: str, port: int, tls_port: int, bus_port: int) -> None:
    """Record a known node's new address and reconnect to it."""
    old = core.view.nodes[peer.id]
    core.set_view(
        core.view.amend(
            peer.id, ip=ip, port=port or old.port, tls_port=tls_port, bus_port=bus_port, flags=old.flags & ~NOADDR
        )
    )
    new = core.view.nodes[peer.id]
    if new is old:
        return
    if peer.links.outbound is not None:
        core.cut(peer.links.outbound)
    peer.links.allow_redial(core.now)
    core.schedule_check(peer, core.now)
    core.log("notice", f"Address updated for node {peer.id} ({new.human_nodename}), now {new.ip}:{new.port}")
    core.repeat_follow(peer.id)
