"""Per-peer timers: connect, ping, reconnect and PFAIL.

Redis scans all nodes ten times a second. Here each peer has one entry in a time-ordered agenda, at the earliest time
that a rule could fire. Messages from a peer only make that time later, so an entry is checked when it is due and
rescheduled if there is nothing to do. A thousand idle peers cost nothing.

With a node timeout T, the rules are these:

- A node pings a peer that it watches (``watching.py``) and that has not answered any node for T/2, and now and then one
  of five random peers. A primary also pings a voter that has not answered its last lease request, and a voter pings a
  primary whose next request is overdue.
- It replaces a link older than 0.7 T on which nothing has arrived for T/2 since an unanswered ping. What the peer sends
  on its own link says nothing about this one. While new links bring no answer, they are kept ever longer. In a
  large cluster a link is kept for up to 8 T while the other host's TCP answers, because the handshakes of all nodes
  would overwhelm a peer that is only slow.
- It suspects a peer that is silent on both links for T since an unanswered ping. A voter expects a primary to speak
  by itself, so it counts from that primary's last message.
- It abandons a handshake after T or one second, whichever is longer, and retries every second until then. If the
  other host has accepted the connection, the node may only be short of CPU, and gets a minute.

Silence counts only from a peer's last busy hint (``busy.py``). The time for which this node has stood still
does not count (``stalls.py``). In a large cluster most dials wait for their turn (``pacing.py``), and a failed node is
seldom dialled, because it dials the others when it returns.
"""

from __future__ import annotations

from heapq import heappop
from typing import TYPE_CHECKING

from .admission import forget_proof
from .effects import ProbeLink
from .failure_detection import suspect
from .gossip import has_news_for, may_gossip, ping, ping_random_peer, ping_without_gossip, report_suspicion
from .nodes import FAIL, FAILING, HANDSHAKE, NOADDR, Node
from .pacing import is_paced, next_turn, note_dial_ended, request_dial, take_turn
from .peers import Peer
from .retries import RENEWAL, next_renewal, on_beat
from .stalls import (
    delay_of_wait,
    delay_to_save_cpu,
    extra_patience,
    note_backlog,
    note_lost_peer,
    note_overload,
    note_slow_handshakes,
    overload_delay,
)
from .watching import choose_watched, is_only_listened_to, is_watched, ping_interval
from .write_lease import partners

if TYPE_CHECKING:
    from .core import Core

_PING_EVERY = 1.0
_GREET_EVERY = 1.0
_SLOW_HANDSHAKE = 60.0
_MOST_SILENT_TIMEOUTS = 8
_UNWATCHED_REDIAL = 30.0
"""Seconds between two dials of an unreachable node that is not watched. That node dials this one when it returns."""
_NEVER = float("inf")
_LATE = 0.1
"""An answer is late after this fraction of the node timeout."""
_AGAIN = 0.01
"""Minimum seconds between two checks of a peer, so that rounding cannot cause a busy loop."""


def tend(core: Core) -> None:
    """Run the checks that are due."""
    note_backlog(core, min(core.next_random_ping, core.agenda[0][0] if core.agenda else _NEVER))
    note_slow_handshakes(core)
    choose_watched(core)
    if core.now >= core.next_random_ping:
        core.next_random_ping = (core.now // _PING_EVERY + 1) * _PING_EVERY
        if (pinged := ping_random_peer(core)) is not None and not is_watched(core, pinged):
            core.schedule_check(pinged, next_renewal(core))
    agenda = core.agenda
    while agenda and agenda[0][0] <= core.now:
        due, _, node = heappop(agenda)
        peer = core.peers.get(node)
        if peer is not None and peer.links.check_at == due:
            _look(core, peer)
    take_turn(core)
    postpone_checks(core)


def postpone_checks(core: Core) -> None:
    """Move the next checks back where answers have made them needless, which saves a wake-up for each."""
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
    return min(core.next_random_ping, core.agenda[0][0] if core.agenda else _NEVER, next_turn(core))


def link_up(core: Core, peer: Peer) -> None:
    """Send the first PING or MEET on a new outbound link."""
    note_dial_ended(core, peer)
    peer.links.mark_up()
    core.schedule_check(peer, min(max(peer.links.check_at, core.now), core.now + core.settings.node_timeout / 2))
    if peer.pings.is_meeting or (not core.pacing.waiting and may_gossip(core)):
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
        note_dial_ended(core, peer)
        if peer.links.is_up:
            note_lost_peer(core)
    core.lose(link)


def link_works(core: Core, link: int) -> None:
    """Keep a silent link for a while. A voter gives the peer itself no more time, because it may be frozen."""
    if (peer := core.peers.get(core.links.get(link, ""))) is None:
        return
    peer.failed_probe, peer.link_kept_until = None, core.now + core.settings.node_timeout / 2
    if not (core.view.votes(core.view.me) or core.view.nodes[peer.id].failing):
        note_overload(core, (core.now - _unanswered_since(peer)) / 2)


def _look(core: Core, peer: Peer) -> None:
    node = core.view.nodes[peer.id]
    timeout = core.settings.node_timeout
    if node.flags & HANDSHAKE:
        if core.now >= _handshake_deadline(core, peer):
            core.remove_nodes([peer.id])
            return
        if peer.links.is_up and core.now >= peer.pings.last_sent + _GREET_EVERY:
            ping(core, peer)
    elif peer.links.outbound is not None:
        _check_link(core, peer, timeout)
    if peer.links.outbound is None and core.now >= _redial_at(core, peer) and not node.flags & NOADDR:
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
        core.schedule_check(peer, max(moment, core.now + _AGAIN))


def _handshake_deadline(core: Core, peer: Peer) -> float:
    return peer.born + max(core.settings.handshake_timeout, _SLOW_HANDSHAKE * peer.links.is_accepted)


def _redial_at(core: Core, peer: Peer) -> float:
    """A peer that is away dials this node when it returns. So it is seldom dialled if it is not watched, or while the
    cluster is overloaded."""
    links = peer.links
    is_watching, has_no_links = is_watched(core, peer), core.is_large and links.inbound is None
    if is_watching and not (core.is_large and is_only_listened_to(core, peer)):
        pause = overload_delay(core) / 2 if has_no_links and links.redials else 0.0
        return max(links.redial_at, links.dialled_at + pause)
    if links.redials or (has_no_links and core.view.nodes[peer.id].flags & FAIL):
        return max(links.redial_at, links.dialled_at) + _UNWATCHED_REDIAL
    if has_no_links and not is_watching and is_paced(core, peer):  # Its host may have failed, as the voters will tell.
        return links.redial_at + 2 * core.settings.node_timeout + overload_delay(core)
    return links.redial_at


def _expects_lease_requests(core: Core, peer: Peer) -> bool:
    view = core.view
    is_voter = core.watching.by_voters and view.myself in view.voter_list.ids
    return is_voter and bool(view.nodes[peer.id].slots or view.replicas_of(peer.id))


def _check_link(core: Core, peer: Peer, timeout: float) -> None:
    """Ping if it is due, or close the link if a ping stays unanswered."""
    if not peer.pings.unanswered_since:
        if core.now < _ping_due(core, peer, timeout):
            return
        if not peer.links.is_up:
            peer.pings.expect_answer(core.now)
        elif core.now >= _gossip_due(core, peer, timeout) and has_news_for(core, peer) and may_gossip(core):
            ping(core, peer)
        else:
            ping_without_gossip(core, peer)
    elif peer.links.outbound is not None and core.now >= _link_stale_at(core, peer, timeout):
        _replace_link(core, peer, peer.links.outbound)
    elif peer.links.is_up and core.now >= peer.pings.last_sent + timeout / 2 + extra_patience(core, peer):
        ping_without_gossip(core, peer)  # the link is young or carries other answers, so the ping may have been lost


def _gossip_due(core: Core, peer: Peer, timeout: float) -> float:
    """While CPU time is short, only the gossip on which a failover depends keeps its pace."""
    voters = core.view.voter_list.ids
    is_urgent = core.watch.alerted or (peer.id in voters and core.view.myself in voters)
    return peer.pings.last_gossip + timeout / 2 + (0.0 if is_urgent else delay_to_save_cpu(core))


def _replace_link(core: Core, peer: Peer, link: int) -> None:
    is_young = core.now < _unanswered_since(peer) + _MOST_SILENT_TIMEOUTS * core.settings.node_timeout
    if core.is_large and peer.links.is_up and is_young and peer.failed_probe != link:
        peer.failed_probe, peer.link_kept_until = link, core.now + _AGAIN
        core.out.append(ProbeLink(link))
    else:
        core.cut(link)
        peer.links.allow_redial(core.now)


def _ping_due(core: Core, peer: Peer, timeout: float) -> float:
    """When the next ping is due. A lease partner must answer directly; gossip about it does not count."""
    if not is_watched(core, peer):
        return _NEVER
    due = peer.pings.pong_received + timeout / 2
    if is_only_listened_to(core, peer) and not core.view.nodes[peer.id].flags & FAILING:
        due = max(peer.pings.pong_received, peer.arrivals.last) + ping_interval(core, peer) + timeout * _LATE
        due += min(extra_patience(core, peer), timeout)
    elif core.watching.by_voters:
        is_failing = core.view.nodes[peer.id].flags & FAILING
        due = on_beat(core, due if is_failing else peer.pings.pong_received + ping_interval(core, peer))
    if _expects_lease_requests(core, peer):
        due = min(due, peer.arrivals.last + timeout * (RENEWAL + _LATE))
    if peer.id in core.view.voter_list.ids and core.needs_lease:
        return min(due, peer.arrivals.last_on_outbound + timeout * (RENEWAL + _LATE))
    return min(due, peer.pings.acked + timeout * RENEWAL) if peer.id in partners(core) else due


def _unanswered_since(peer: Peer) -> float:
    return max(peer.pings.unanswered_since, peer.arrivals.last_on_outbound, peer.hints.received, peer.excused_until)


def _suspect_at(core: Core, peer: Peer, timeout: float) -> float:
    if not (peer.links.is_up or peer.links.redials) and is_paced(core, peer):
        return _NEVER  # No dial has failed yet.
    if core.is_large and peer.links.is_accepted and not (peer.arrivals.last or core.view.nodes[peer.id].slots):
        return peer.born + _SLOW_HANDSHAKE
    return _silent_since(core, peer, timeout) + timeout + extra_patience(core, peer)


def _silent_since(core: Core, peer: Peer, timeout: float) -> float:
    if _expects_lease_requests(core, peer) and peer.links.outbound is not None:
        heard = max(peer.arrivals.last + core.settings.watch_interval / 2, peer.hints.received, peer.excused_until)
        return max(heard, peer.pings.unanswered_since - timeout * (RENEWAL + _LATE))
    return max(_unanswered_since(peer), peer.arrivals.last)


def _link_stale_at(core: Core, peer: Peer, timeout: float) -> float:
    if not peer.links.is_up:
        since = peer.links.dialled_at
        return since + max(timeout + delay_of_wait(core, since), _SLOW_HANDSHAKE * peer.links.is_accepted)
    life = 0.7 * timeout * 2.0 ** min(max(peer.links.silent_links - 1, 0), 3)
    silent_until = _unanswered_since(peer) + timeout / 2 + extra_patience(core, peer)
    return max(peer.links.dialled_at + life, silent_until, peer.link_kept_until)


def _next_look(core: Core, node: Node, peer: Peer, timeout: float) -> float:
    """The earliest moment at which a rule could fire for this peer."""
    moments = []
    if node.flags & HANDSHAKE:
        moments.append(_handshake_deadline(core, peer))
        if peer.links.is_up:
            moments.append(peer.pings.last_sent + _GREET_EVERY)
    elif peer.links.outbound is not None:
        if not peer.pings.unanswered_since:
            moments.append(_ping_due(core, peer, timeout))
        else:
            moments.append(_link_stale_at(core, peer, timeout))
            if peer.links.is_up:
                moments.append(peer.pings.last_sent + timeout / 2 + extra_patience(core, peer))
            if core.watching.by_voters:
                moments.append(next_renewal(core))
            elif peer.id in partners(core) or (peer.id in core.view.voter_list.ids and core.needs_lease):
                # The pong will make the next ping due earlier than that.
                moments.append(max(peer.pings.last_sent, core.now) + timeout * RENEWAL)
    if peer.links.outbound is None and not node.flags & NOADDR and peer.id not in core.pacing.waiting:
        moments.append(_redial_at(core, peer))
    if peer.pings.unanswered_since and not node.flags & (FAILING | HANDSHAKE):
        moments.append(_suspect_at(core, peer, timeout))
    return min(moments, default=_NEVER)
