"""Ignores a second process that uses the ID of a running node, as happens when a copy of that node's disk is started.

The *original* is the process that answers at the node's known address. A node that has restarted or moved is a new
process too, but then the original no longer answers. So a new process is ignored only as long as the original answers,
or may yet do so. Until that is decided, this node closes each link on which it ignores a message. The new process then
connects again and repeats its requests, instead of waiting for answers that will never come.
"""

from typing import TYPE_CHECKING

from ..bus.messages import Duplicate
from ..bus.pings import ping_unless_asked
from ..events import Received, is_outbound
from ..peers import Peer
from ..timing import LOG_INTERVAL, SILENCE, SLOW_ANSWER
from ..topology.nodes import FAILING, NOADDR

if TYPE_CHECKING:
    from ..core import Core

_MAX_CLONES = 64
"""How many new processes are remembered for each peer."""


def admit_process(core: Core, event: Received) -> bool:
    """Whether a message may be processed, as far as its sender's process is concerned."""
    header = event.message.header
    peer = core.peers.get(header.sender)
    if peer is None or header.process == peer.processes.original:
        return True
    if is_outbound(event.link):
        if event.link == peer.links.outbound:
            peer.processes.accept(header.process)
        return True
    node = core.view.nodes[peer.id]
    has_moved = (header.ip or event.peer_ip, header.bus_port) != (node.ip, node.bus_port)
    is_linked = peer.links.is_up and peer.arrivals.answered_on == peer.links.outbound
    if node.flags & (FAILING | NOADDR) or not (is_linked or has_moved) or not _may_answer(core, peer):
        return True
    ping_unless_asked(core, peer)
    if peer.pings.acked >= _first_heard(core, peer, header.process):
        _report(core, peer, event)
    else:
        core.cut(event.link)
    return False


def _first_heard(core: Core, peer: Peer, process: int) -> float:
    """Remember a new process, and return the time of its first message."""
    clones = peer.processes.clones
    if process not in clones and len(clones) == _MAX_CLONES:
        del clones[next(iter(clones))]
    return clones.setdefault(process, core.now)


def _may_answer(core: Core, peer: Peer) -> bool:
    """Whether nothing shows yet that the original is gone."""
    asked = peer.pings.unanswered_since or (core.now if peer.links.is_up else peer.links.dialled_at or core.started)
    patience = min(SLOW_ANSWER, core.settings.node_timeout * SILENCE)
    return not peer.links.redials and core.now < max(asked, peer.hints.received) + patience


def _report(core: Core, peer: Peer, event: Received) -> None:
    """Warn both sides. The original has answered a ping that was sent after the new process first spoke."""
    header, node = event.message.header, core.view.nodes[peer.id]
    original, clone = f"{node.ip}:{node.port or node.tls_port}", f"{event.peer_ip}:{header.port or header.tls_port}"
    core.send(event.link, Duplicate(core.header, original))
    _warn(core, f"Two processes have the node ID {peer.id}. Ignoring the one at {clone} while {original} answers.")


def receive_duplicate(core: Core, message: Duplicate) -> None:
    """Tell the operator that this process is the second one."""
    _warn(
        core,
        f"The cluster ignores this process, because another one with the same node ID runs at {message.address!r:.80}. "
        "Stop this one. To use a copy of a node's directory, delete its nodes.conf first.",
    )


def _warn(core: Core, text: str) -> None:
    if core.now >= core.bus.clone_logged_at + LOG_INTERVAL:
        core.bus.clone_logged_at = core.now
        core.log("warning", text)
