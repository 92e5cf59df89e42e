"""Node addresses: how a node learns its own, and detects that a peer's has changed.

A wrong answer is a failed dial. If another node answers at a peer's address, the peer gets the flag NOADDR, as in
Redis. But that may be due to an outdated host name, so the address is kept. This node goes on dialling it, and sends
nothing there but one ping, until the peer answers there again or is heard of elsewhere.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Header
from ..bus.validation import valid_address
from ..events import Received
from ..peers import Peer
from ..topology.nodes import NOADDR, NodeId

if TYPE_CHECKING:
    from ..core import Core


def learn_own_address(core: Core, local_ip: str) -> None:
    """Take this node's IP address from the local end of an incoming connection."""
    core.bus.address_confirmed = True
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
    """Take a peer's client ports, and the IP address that it announces, from its answer. Once the cluster has its
    voters, that peer may never ping this node."""
    node = core.view.nodes[peer.id]
    there = (header.ip or node.ip, header.port, header.tls_port, node.bus_port)
    if there != (node.ip, node.port, node.tls_port, node.bus_port) and valid_address(*there):
        relocate(core, peer, *there)


def receive_wrong_answer(core: Core, peer: Peer, link: int, sender: NodeId) -> None:
    """Another node has answered on the link to a peer, which therefore counts as silent."""
    node = core.view.nodes[peer.id]
    peer.pings.expect_answer(core.now)
    if not node.flags & NOADDR:
        core.log("notice", f"PONG contains mismatching sender ID. About node {peer.id} ({node.address}): {sender}")
        core.set_view(core.view.with_nodes([node.without_address()]))
    core.cut(link)


def relocate(core: Core, peer: Peer, ip: str, port: int, tls_port: int, bus_port: int) -> None:
    """Record a known node's new address and reconnect to it."""
    old = core.view.nodes[peer.id]
    there = {"ip": ip, "port": port or old.port, "tls_port": tls_port, "bus_port": bus_port}
    core.set_view(core.view.amend(peer.id, **there, flags=old.flags & ~NOADDR, last_location=None))
    new = core.view.nodes[peer.id]
    if new is old:
        return
    if peer.links.outbound is not None:
        core.cut(peer.links.outbound)
    peer.links.allow_redial(core.now)
    core.schedule_check(peer, core.now)
    core.log("notice", f"Address updated for node {peer.id} ({new.human_nodename}), now {new.ip}:{new.port}")
    core.repeat_follow(peer.id)
