"""Per-peer timers: connect, ping, reconnect and PFAIL.

Redis scans all nodes ten times a second. Here each peer has one entry in a time-ordered agenda, at the earliest time
that a rule could fire. Messages from a peer only make that time later, so an entry is checked when it is due and
rescheduled if there is nothing to do. A thousand idle peers cost nothing.

With a node timeout T, the rules are these:

- A node pings a peer that has not answered any node for T/2, and every second one of five random peers. A primary also
  pings a voter that has not answered its last lease request.
- It replaces a link older than T on which nothing has arrived for T/2 since an unanswered ping. What the peer sends on
  its own link says nothing about this one.
- It suspects a peer that is silent on both links for T since an unanswered ping.
- It abandons a handshake after T or one second, whichever is longer, and retries every second until then.

Silence counts only from a peer's last busy hint (``busy.py``). The time for which this node has stood still
does not count (``stalls.py``).
"""

from __future__ import annotations

from heapq import heappop
from typing import TYPE_CHECKING

from .admission import forget_proof
from .failure_detection import suspect
from .gossip import may_gossip, notify_replicas, ping, ping_random_peer, ping_without_gossip
from .nodes import FAILING, HANDSHAKE, NOADDR, Node
from .peers import Peer
from .retries import RENEWAL
from .write_lease import partners

if TYPE_CHECKING:
    from .core import Core

_PING_EVERY = 1.0
_GREET_EVERY = 1.0
_NEVER = float("inf")
_LATE = 0.1
"""An answer is late after this fraction of the node timeout."""
_AGAIN = 0.01
"""Minimum seconds between two checks of a peer, so that rounding cannot cause a busy loop."""


def tend(core: Core) -> None:
    """Run the checks that are due."""
    if core.now >= core.next_random_ping:
        core.next_random_ping = core.now + _PING_EVERY
        ping_random_peer(core)
    agenda = core.agenda
    while agenda and agenda[0][0] <= core.now:
        due, _, node = heappop(agenda)
        peer = core.peers.get(node)
        if peer is not None and peer.links.check_at == due:
            _look(core, peer)
    _postpone(core)


def _postpone(core: Core) -> None:
    """Move the next checks back where pongs have made them needless, which saves a wake-up for each."""
    agenda = core.agenda
    while agenda and agenda[0][0] < core.next_random_ping:
        due, _, node = agenda[0]
        peer = core.peers.get(node)
        if peer is not None and peer.links.check_at == due:
            moment = _next_look(core, core.view.nodes[node], peer, core.settings.node_timeout)
            if peer.pings.unanswered_since or not peer.links.is_up or not due < moment < _NEVER:
                return
            core.schedule_check(peer, moment)
        heappop(agenda)


def deadline(core: Core) -> float:
    """When ``tend`` is next due."""
    return min(core.next_random_ping, core.agenda[0][0]) if core.agenda else core.next_random_ping


def link_up(core: Core, peer: Peer) -> None:
    """Send the first PING or MEET on a new outbound link."""
    peer.links.mark_up()
    if peer.pings.is_meeting or may_gossip(core):
        ping(core, peer)
    else:
        ping_without_gossip(core, peer)
    if core.view.nodes[peer.id].flags & HANDSHAKE:
        core.schedule_check(peer, core.now + _GREET_EVERY)


def link_lost(core: Core, link: int) -> None:
    """Handle a broken link. For an outbound link, the peer's timeout starts now."""
    peer = core.peers.get(core.links.get(link, ""))
    if peer is not None:
        # Failure detection counts from an unanswered ping; a ping that cannot be sent counts as one.
        peer.pings.expect_answer(core.now)
        forget_proof(peer)
    core.lose(link)


def _look(core: Core, peer: Peer) -> None:
    node = core.view.nodes[peer.id]
    timeout = core.settings.node_timeout
    if node.flags & HANDSHAKE:
        if core.now >= peer.born + core.settings.handshake_timeout:
            core.remove_nodes([peer.id])
            return
        if peer.links.is_up and core.now >= peer.pings.last_sent + _GREET_EVERY:
            ping(core, peer)
    elif peer.links.outbound is not None:
        _check_link(core, peer, timeout)
    if peer.links.outbound is None and core.now >= peer.links.redial_at and not node.flags & NOADDR:
        core.dial(peer)
    if (
        peer.pings.unanswered_since
        and not node.flags & (FAILING | HANDSHAKE)
        and core.now >= _suspect_at(peer, timeout)
    ):
        suspect(core, peer)
        notify_replicas(core, node)
    moment = _next_look(core, core.view.nodes[peer.id], peer, timeout)
    if moment < _NEVER:
        core.schedule_check(peer, max(moment, core.now + _AGAIN))


def _check_link(core: Core, peer: Peer, timeout: float) -> None:
    """Ping if it is due, or close the link if a ping stays unanswered."""
    if not peer.pings.unanswered_since:
        if core.now < _ping_due(core, peer, timeout):
            return
        if not peer.links.is_up:
            peer.pings.expect_answer(core.now)
        elif core.now >= peer.pings.last_gossip + timeout / 2 and may_gossip(core):
            ping(core, peer)
        else:
            ping_without_gossip(core, peer)
    elif peer.links.outbound is not None and core.now >= _link_stale_at(peer, timeout):
        core.cut(peer.links.outbound)
        peer.links.allow_redial(core.now)
    elif peer.links.is_up and core.now >= peer.pings.last_sent + timeout / 2:
        ping_without_gossip(core, peer)  # the link is young or carries other answers, so the ping may have been lost


def _ping_due(core: Core, peer: Peer, timeout: float) -> float:
    """When the next ping is due. A lease partner must answer directly; gossip about it does not count."""
    due = peer.pings.pong_received + timeout / 2
    if peer.id in core.view.voter_list.ids and core.view.me.slots:
        return min(due, peer.arrivals.last_on_outbound + timeout * (RENEWAL + _LATE))
    return min(due, peer.pings.acked + timeout * RENEWAL) if peer.id in partners(core) else due


def _unanswered_since(peer: Peer) -> float:
    return max(peer.pings.unanswered_since, peer.arrivals.last_on_outbound, peer.hints.received, peer.excused_until)


def _suspect_at(peer: Peer, timeout: float) -> float:
    return max(_unanswered_since(peer), peer.arrivals.last) + timeout


def _link_stale_at(peer: Peer, timeout: float) -> float:
    if not peer.links.is_up:
        return peer.links.dialled_at + timeout  # the connect hangs
    return max(peer.links.dialled_at + timeout, _unanswered_since(peer) + timeout / 2)


def _next_look(core: Core, node: Node, peer: Peer, timeout: float) -> float:
    """The earliest moment at which a rule could fire for this peer."""
    moments = []
    if node.flags & HANDSHAKE:
        moments.append(peer.born + core.settings.handshake_timeout)
        if peer.links.is_up:
            moments.append(peer.pings.last_sent + _GREET_EVERY)
    elif peer.links.outbound is not None:
        if not peer.pings.unanswered_since:
            moments.append(_ping_due(core, peer, timeout))
        else:
            moments.append(_link_stale_at(peer, timeout))
            if peer.links.is_up:
                moments.append(peer.pings.last_sent + timeout / 2)
            if peer.id in partners(core) or (peer.id in core.view.voter_list.ids and core.view.me.slots):
                # The pong will make the next ping due earlier than that.
                moments.append(max(peer.pings.last_sent, core.now) + timeout * RENEWAL)
    if peer.links.outbound is None and not node.flags & NOADDR:
        moments.append(peer.links.redial_at)
    if peer.pings.unanswered_since and not node.flags & (FAILING | HANDSHAKE):
        moments.append(_suspect_at(peer, timeout))
    return min(moments, default=_NEVER)
