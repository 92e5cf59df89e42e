"""Per-peer timers: connect, ping, reconnect and PFAIL.

Redis scans all nodes ten times a second. Here each peer has one entry in a time-ordered agenda, at the earliest time
that a rule could fire. Messages from a peer only make that time later, so an entry is checked when it is due and
rescheduled if there is nothing to do. A thousand idle peers cost nothing.

With a node timeout T, the rules are these:

- A node pings a peer that it watches (``watching.py``) and that has not answered any node for T/2. A primary pings a
  voter that has not answered its last lease request, and a voter pings a primary whose next request is overdue.
- Unless it relies on chosen voters, it also tells its news to one of five random peers each second. Redis's tools
  introduce a new node to only one member, and expect gossip to do the rest.
- It replaces a link older than 0.75 T on which nothing has arrived for T/2 since an unanswered ping. What the peer
  sends on its own link says nothing about this one. The bus finds the dead links on which no pings travel.
- It gives up a dial after T, or earlier if the peer has opened a link of its own. It dials a peer that it does not
  watch only once in T, and less often if that has failed. Most dials wait for their turn (``pacing.py``).
- While links are accepted but bring no answer, both of those limits double each time, up to ``LONGEST_HANDSHAKE``.
- It suspects a peer that is silent on both links for T since an unanswered ping. A voter expects a primary to speak
  by itself, so it counts from that primary's last message.
- It abandons a MEET after T or one second, whichever is longer, and retries every second until then. If the other
  host has accepted the connection, the node there may only be short of CPU, and gets ``LONGEST_HANDSHAKE``. While a
  MEET waits for a ban, the node asks every second (``membership/meetings.py``).

Silence counts only from a peer's last busy hint (``busy.py``). The time for which this node has stood still does not
count, and its lateness is added (``stalls.py``).
"""

from heapq import heappop
from typing import TYPE_CHECKING

from ..bus.pings import ping_without_gossip
from ..peers import Peer
from ..retries import next_renewal, on_beat
from ..timing import (
    HOUSEKEEPING,
    LATE,
    LONGEST_HANDSHAKE,
    LONGEST_SEARCH_PAUSE,
    RECONNECTING,
    RENEWAL,
    SHORTEST_PAUSE,
    SILENCE,
    SLOW_ANSWER,
)
from ..topology.nodes import FAILING, HANDSHAKE, NOADDR, Node
from ..voters.unlisted import partners
from .failure_detection import suspect
from .gossip import has_news_for, may_gossip, ping, ping_random_peer, report_suspicion
from .pacing import request_dial, take_turn
from .stalls import (
    measure_lateness,
)
from .watching import choose_watched, is_only_listened_to, is_watched

if TYPE_CHECKING:
    from ..core import Core

_NEVER = float("inf")


def tend(core: Core) -> None:
    """Run the checks that are due."""
    if core.now >= (due := deadline(core)):
        measure_lateness(core, due)
    choose_watched(core)
    if core.now >= core.bus.next_random_ping:
        core.bus.next_random_ping = (core.now // HOUSEKEEPING + 1) * HOUSEKEEPING
        if core.view.voter_list.follows or not core.relies_on_voters:
            ping_random_peer(core)
    agenda = core.bus.agenda
    while agenda and agenda[0][0] <= core.now:
        due, _, node = heappop(agenda)
        peer = core.peers.get(node)
        if peer is not None and peer.links.check_at == due:
            _look(core, peer)
    take_turn(core)
    postpone_checks(core)


def postpone_checks(core: Core) -> None:
    """Move the next checks back where answers have made them needless, which saves a wake-up for each."""
    agenda = core.bus.agenda
    while agenda and agenda[0][0] < core.bus.next_random_ping:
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
    return min(
        core.bus.next_random_ping, core.bus.agenda[0][0] if core.bus.agenda else _NEVER, core.bus.pacing.next_turn
    )


def link_up(core: Core, peer: Peer) -> None:
    """Send the first PING or MEET on a new outbound link. That to a peer's last location is not used until the peer
    has answered (``addresses.py``)."""
    if core.view.nodes[peer.id].flags & NOADDR:
        ping_without_gossip(core, peer)
        return
    peer.links.mark_up()
    take_turn(core)
    core.schedule_check(peer, min(max(peer.links.check_at, core.now), core.now + core.settings.node_timeout * SILENCE))
    if peer.pings.is_meeting or (has_news_for(core, peer) and may_gossip(core)):
        ping(core, peer)
    else:
        ping_without_gossip(core, peer)
    if core.view.nodes[peer.id].flags & HANDSHAKE:
        core.schedule_check(peer, core.now + SLOW_ANSWER)


def link_lost(core: Core, link: int) -> None:
    """Handle a broken link. For an outbound link, the peer's timeout starts now."""
    peer = core.peers.get(core.bus.links.get(link, ""))
    if peer is not None:
        # Failure detection counts from an unanswered ping; a ping that cannot be sent counts as one.
        peer.pings.expect_answer(core.now)
    core.lose(link)
    take_turn(core)


def _look(core: Core, peer: Peer) -> None:
    node = core.view.nodes[peer.id]
    timeout = core.settings.node_timeout
    if node.flags & HANDSHAKE:
        if core.now >= _handshake_deadline(core, peer):
            core.remove_nodes([peer.id])
            return
        if peer.links.is_up and core.now >= peer.pings.last_sent + SLOW_ANSWER:
            ping(core, peer)
    elif peer.links.outbound is not None:
        _check_link(core, peer, timeout)
    if peer.links.outbound is None and core.now >= _redial_at(core, peer) and node.can_be_dialled:
        request_dial(core, peer)
    if (
        peer.pings.unanswered_since
        and not node.flags & (FAILING | HANDSHAKE)
        and core.now >= _suspect_at(core, peer, timeout)
    ):
        suspect(core, peer)
        report_suspicion(core, node)
    moment = _next_look(core, core.view.nodes[peer.id], peer, timeout)
    if moment < _NEVER:
        core.schedule_check(peer, max(moment, core.now + SHORTEST_PAUSE))


def _handshake_deadline(core: Core, peer: Peer) -> float:
    since = max(peer.born, peer.pings.put_off_at + SLOW_ANSWER)
    return since + max(core.settings.handshake_timeout, LONGEST_HANDSHAKE * peer.links.is_accepted)


def _redial_at(core: Core, peer: Peer) -> float:
    """A peer that is not watched is seldom dialled. If it has failed, it dials this node when it returns."""
    links = peer.links
    if not links.redials or is_watched(core, peer):
        return links.redial_at
    is_away = links.inbound is None and core.view.nodes[peer.id].failing
    return max(links.redial_at, links.dialled_at + (LONGEST_SEARCH_PAUSE if is_away else core.settings.node_timeout))


def _expects_lease_requests(core: Core, peer: Peer) -> bool:
    view = core.view
    is_voter = core.relies_on_voters and view.myself in view.voter_list.ids
    return is_voter and bool(view.nodes[peer.id].slots or view.replicas_of(peer.id))


def _check_link(core: Core, peer: Peer, timeout: float) -> None:
    """Ping if it is due, or close the link if a ping or the dial stays unanswered."""
    if peer.links.outbound is not None and _awaits_answer(peer) and core.now >= _link_stale_at(core, peer, timeout):
        core.cut(peer.links.outbound)
        peer.links.allow_redial(core.now)
    elif not peer.pings.unanswered_since:
        if core.now < _ping_due(core, peer, timeout):
            return
        if not peer.links.is_up:
            peer.pings.expect_answer(core.now)
        elif core.now >= peer.pings.last_gossip + timeout * SILENCE and has_news_for(core, peer) and may_gossip(core):
            ping(core, peer)
        else:
            ping_without_gossip(core, peer)
    elif peer.links.is_up and core.now >= peer.pings.last_sent + timeout * SILENCE + core.lateness:
        ping_without_gossip(core, peer)  # the link is young or carries other answers, so the ping may have been lost


def _awaits_answer(peer: Peer) -> bool:
    """Gossip can keep a ping from becoming due, but says nothing about this node's own dial."""
    return bool(peer.pings.unanswered_since) or not peer.links.is_up


def _ping_due(core: Core, peer: Peer, timeout: float) -> float:
    """When the next ping is due. A lease partner must answer directly; gossip about it does not count."""
    if peer.links.is_up and not is_watched(core, peer):
        return _NEVER
    due = peer.pings.pong_received + timeout * SILENCE
    if is_only_listened_to(core, peer) and not core.view.nodes[peer.id].flags & FAILING:
        due = max(peer.pings.pong_received, peer.arrivals.last) + timeout * (SILENCE + LATE)
    elif core.relies_on_voters:
        due = on_beat(core, due)
    if peer.id in core.view.meeting:
        due = min(due, peer.pings.last_sent + SLOW_ANSWER)
    if _expects_lease_requests(core, peer):
        due = min(due, peer.arrivals.last + timeout * (RENEWAL + LATE))
    if peer.id in core.view.voter_list.ids and core.needs_lease:
        return min(due, peer.arrivals.last_on_outbound + timeout * (RENEWAL + LATE))
    return min(due, peer.pings.acked + timeout * RENEWAL) if peer.id in partners(core) else due


def _unanswered_since(peer: Peer) -> float:
    return max(peer.pings.unanswered_since, peer.arrivals.last_on_outbound, peer.hints.received, peer.excused_until)


def _suspect_at(core: Core, peer: Peer, timeout: float) -> float:
    return _silent_since(core, peer, timeout) + timeout + core.lateness


def _silent_since(core: Core, peer: Peer, timeout: float) -> float:
    if _expects_lease_requests(core, peer) and peer.links.outbound is not None:
        heard = max(peer.arrivals.last + core.settings.watch_interval / 2, peer.hints.received, peer.excused_until)
        return max(heard, peer.pings.unanswered_since - timeout * (RENEWAL + LATE))
    return max(_unanswered_since(peer), peer.arrivals.last)


def _link_stale_at(core: Core, peer: Peer, timeout: float) -> float:
    """A host that accepts links and never answers may be short of CPU, and each new handshake would add to that."""
    links = peer.links
    life = timeout * RECONNECTING if links.is_up else timeout
    if links.is_accepted and links.silent_links > 1:
        life = max(life, min(life * 2.0 ** min(links.silent_links - 1, 10), LONGEST_HANDSHAKE))
    silent_until = _unanswered_since(peer) + timeout * SILENCE if links.is_up else 0.0
    return max(links.dialled_at + life, silent_until) + core.lateness


def _next_look(core: Core, node: Node, peer: Peer, timeout: float) -> float:
    """The earliest moment at which a rule could fire for this peer."""
    moments = []
    if node.flags & HANDSHAKE:
        moments.append(_handshake_deadline(core, peer))
        if peer.links.is_up:
            moments.append(peer.pings.last_sent + SLOW_ANSWER)
    elif peer.links.outbound is not None:
        if _awaits_answer(peer):
            moments.append(_link_stale_at(core, peer, timeout))
        if not peer.pings.unanswered_since:
            moments.append(_ping_due(core, peer, timeout))
        else:
            if peer.links.is_up:
                moments.append(peer.pings.last_sent + timeout * SILENCE + core.lateness)
            if core.relies_on_voters:
                moments.append(next_renewal(core))
            elif peer.id in partners(core) or (peer.id in core.view.voter_list.ids and core.needs_lease):
                # The pong will make the next ping due earlier than that.
                moments.append(max(peer.pings.last_sent, core.now) + timeout * RENEWAL)
    if peer.links.outbound is None and node.can_be_dialled and peer.id not in core.bus.pacing.waiting:
        moments.append(_redial_at(core, peer))
    if peer.pings.unanswered_since and not node.flags & (FAILING | HANDSHAKE):
        moments.append(_suspect_at(core, peer, timeout))
    return min(moments, default=_NEVER)
