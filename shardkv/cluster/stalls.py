"""Notices that this node has stood still, for example inside a slow request.

A node knows that from an event that comes long after its deadline. It does not count that time against its peers, whose
answers may be waiting in its sockets. A little of each stall does count, so that a node that is always late still
notices failures.

In a large cluster many nodes share a host, so a stall is a sign that other nodes are short of CPU too. So is a late
answer of a voter, and so is the loss of peers, because all nodes deal with that at once. New links and competing
elections would add to the load. For a while the node therefore puts off work that is not urgent. It also waits longer
for a silent peer, but only if such a sign appears during that wait. So an overload that is over delays no failover.

The voters need more CPU time than the other nodes, but get no more on a host that is fully loaded. Without their
answers all primaries lose their leases. If every node then worked harder, the overload would never end. So a node that
has seen delays dials, gossips and polls less often, for up to eight node timeouts after the last delay.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .nodes import FAIL

if TYPE_CHECKING:
    from .core import Core
    from .peers import Peer

STALL_SECONDS = 0.2
"""A node that is this late, or a tenth of the node timeout if that is less, has stood still."""
_MOST_EXTRA_TIMEOUTS = 8
_PATIENCE_PER_STALL = 10
_STALL_PER_LOST_PEER = 0.025


def overload_delay(core: Core) -> float:
    """Return how many more seconds than usual other nodes may take. That is at most eight node timeouts."""
    return core.overload_seconds if core.now < core.overloaded_until else 0.0


def is_short_of_cpu(core: Core) -> bool:
    """Whether this node has recently seen delays that show an overload. Lost peers only make one likely."""
    return core.now < core.short_of_cpu_until


def delay_to_save_cpu(core: Core) -> float:
    """Return by how many seconds this node puts off work that is not urgent."""
    return overload_delay(core) if is_short_of_cpu(core) else 0.0


def delay_of_wait(core: Core, since: float) -> float:
    """Return how many more seconds than usual a wait may last that began at this time."""
    delay = overload_delay(core)
    return delay if delay and (core.last_delay_began > since or _has_lost_voter(core)) else 0.0


def _has_lost_voter(core: Core) -> bool:
    """The loss of a host is a sign that lasts, but not for the voters (see ``note_lost_peer``)."""
    nodes, voters = core.view.nodes, core.view.voter_list.ids
    return core.view.myself not in voters and any(nodes[voter].flags & FAIL for voter in voters if voter in nodes)


def extra_patience(core: Core, peer: Peer) -> float:
    """Return how many more seconds than usual a peer may be silent. One that cannot be dialled gets none."""
    links = peer.links
    is_reachable = links.is_up or links.is_accepted or links.inbound is not None or not links.redials
    return delay_of_wait(core, max(peer.arrivals.last_on_outbound, peer.excused_until)) if is_reachable else 0.0


def note_overload(core: Core, seconds: float) -> None:
    """This node, or a voter's answer to it, has been late by so much."""
    if core.is_large and seconds > 0:
        _extend_overload(core, seconds)
        core.short_of_cpu_until = core.overloaded_until


def _extend_overload(core: Core, seconds: float) -> None:
    most = _MOST_EXTRA_TIMEOUTS * core.settings.node_timeout
    core.overload_seconds = min(max(core.overloaded_until - core.now, 0.0) + _PATIENCE_PER_STALL * seconds, most)
    core.overloaded_until = core.now + core.overload_seconds
    core.last_delay_began = max(core.last_delay_began, core.now - seconds)


def note_backlog(core: Core, due: float) -> None:
    """A node that has too many messages never stands still, but its checks of the peers come late."""
    if core.now > core.stalled_until:
        note_overload(core, core.now - due - STALL_SECONDS)


def note_slow_handshakes(core: Core) -> None:
    """A voter whose host has accepted a link, but which does not finish the handshake, is late too."""
    view = core.view
    if not core.is_large or view.votes(view.me):
        return
    for peer in filter(None, map(core.peers.get, view.voter_list.ids)):
        links = peer.links
        is_late = links.is_accepted and not links.is_up and core.now > links.dialled_at + core.settings.node_timeout
        if is_late and not view.nodes[peer.id].failing:
            note_overload(core, core.now - links.dialled_at)


def note_lost_peer(core: Core) -> None:
    """A link has broken, or a node has failed. Voters ignore that, because they must find the other failed nodes."""
    if core.is_large and core.view.myself not in core.view.voter_list.ids:
        _extend_overload(core, _STALL_PER_LOST_PEER)


def discount_stall(core: Core, deadline: float) -> None:
    """Excuse the peers if the present event is late. Called before every event."""
    seconds = core.now - deadline - min(STALL_SECONDS, core.settings.node_timeout / 10)
    if seconds > 0:
        core.stalled_until = core.now
        note_overload(core, seconds)
        core.replies.record_delay(core.now)
        for peer in core.peers.values():
            since = max(peer.excused_until, peer.pings.unanswered_since, peer.arrivals.last_on_outbound)
            peer.excused_until = min(since + seconds, core.now)
