"""When a node repeats a request that has not been answered.

The answer may only be late, because one of the two nodes is overloaded. Asking at a fixed short interval would add to
that load. So the pauses grow, and an answer to any of the attempts counts.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .stalls import extra_patience

if TYPE_CHECKING:
    from .bus.messages import SyncRequest
    from .core import Core
    from .nodes import NodeId

RENEWAL = 0.25
"""The interval between two renewals of a lease, as a fraction of the node timeout."""
_SHORTEST_PAUSE = 0.05
_EARLY = 0.001
"""A tick may come this many seconds before its time."""
_LONGEST_PAUSE = 1.0


def next_attempt(core: Core, first_attempt: float) -> float:
    """Return when to ask again. The pause is half the time since the first attempt, but no longer than that between
    two renewals of a lease."""
    pause = max((core.now - first_attempt) / 2, _SHORTEST_PAUSE)
    return core.now + min(pause, core.settings.node_timeout * RENEWAL, _LONGEST_PAUSE)


def ask(core: Core, node: NodeId, request: SyncRequest) -> None:
    """Send a request that always gets an answer. In a large cluster, seldom repeat it before that answer has come,
    because the requests of all leaders would pile up at a node that is slow."""
    peer = core.peers.get(node)
    if peer is None or not peer.links.is_up:
        return
    subject, (last, asked_at) = (peer.links.outbound, request.term, request.number), peer.last_request
    patience = core.settings.node_timeout / 2 + extra_patience(core, peer)
    is_unanswered = subject == last and peer.answered_request < asked_at
    if core.is_large and is_unanswered and core.now < asked_at + patience:
        return
    peer.last_request = subject, core.now
    core.send_to(node, request)


def is_backlogged(core: Core, node: NodeId) -> bool:
    """Whether a node of a large cluster has yet to answer a ping, so that a repeated request would only queue up."""
    return core.is_large and node in core.peers and 0 < core.peers[node].pings.unanswered_since < core.now


def is_renewal_due(core: Core, node: NodeId) -> bool:
    """Whether a node has not been asked since the last of the regular renewals was due."""
    return node in core.peers and core.peers[node].last_request[1] < on_beat(core, core.now)


def next_renewal(core: Core) -> float:
    """Return when to renew a lease that is being requested now."""
    return on_beat(core, core.now + core.settings.node_timeout * RENEWAL)


def on_beat(core: Core, latest: float) -> float:
    """Return the last multiple of the renewal interval that is not after ``latest``. All nodes send their regular
    messages at these times, because waking up costs an idle node more than handling several messages."""
    interval = core.settings.node_timeout * RENEWAL
    return (latest + _EARLY) // interval * interval
