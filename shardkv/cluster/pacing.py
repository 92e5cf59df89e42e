"""Spreads out the dials of a node in a large cluster with voters.

When a hundred nodes meet, or a third of them return, they open thousands of links. All those TLS handshakes at once
would starve the voters, on which the leases depend. So a node dials at once only the nodes that it needs
(``watching.py``). The others wait for their turn.

The node times the first handshake of each turn. If that is prompt, the next turn follows at once, with twice as many
dials. If it takes much longer than the network explains, a host is short of CPU. The node then dials one at a time,
with pauses that grow with the square of that delay. They are longer still while the voters answer late.
A primary makes no pauses while its shard cannot serve without further links.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from .nodes import FAILING, HANDSHAKE, NOADDR
from .peers import Peer
from .stalls import overload_delay

if TYPE_CHECKING:
    from .core import Core

_PROMPT = 0.015
"""Seconds that the handshakes of a link may take beyond their round trips."""
_ROUND_TRIPS = 5
_CONNECT_SECONDS = 0.25
"""The next turn waits this long for a host that does not accept the connection."""
_SLOW_DIAL = 1.0
_PAUSE_PER_NODE = 0.04
"""With this pause, all nodes together open about 25 links a second."""


def is_paced(core: Core, peer: Peer) -> bool:
    """Whether a dial of this peer must wait for its turn."""
    view = core.view
    if not core.is_large or view.myself in view.voter_list.ids:
        return False
    return peer.id not in core.watching.needed and not view.nodes[peer.id].flags & HANDSHAKE


def request_dial(core: Core, peer: Peer) -> None:
    """Dial a peer now, or in its turn."""
    if is_paced(core, peer):
        core.pacing.waiting.setdefault(peer.id, core.now + core.rng.random())
    else:
        core.pacing.waiting.pop(peer.id, None)
        core.dial(peer)


def next_turn(core: Core) -> float:
    """Return when ``take_turn`` is due."""
    pacing = core.pacing
    if not pacing.waiting:
        return inf
    return core.now if pacing.timed_link is None and _needs_links(core) else pacing.next_turn


def _needs_links(core: Core) -> bool:
    """A primary must reach most nodes to lead. If it was elected soon after a restart, it must also tell the others."""
    if not core.needs_lease or core.comparison.pending:
        return False
    if any(peer.born <= core.started and not peer.links.silent_links for peer in core.untried_peers()):
        return True
    if not (core.leadership.claim or core.leadership.asked):
        return False
    linked = sum(peer.links.is_up and not core.view.nodes[peer.id].flags & FAILING for peer in core.peers.values())
    return 1 + linked < core.view.majority_of_nodes


def take_turn(core: Core) -> None:
    """Dial the next peers if that is due. Those that are most likely to answer come first."""
    pacing, nodes = core.pacing, core.view.nodes
    if core.now < next_turn(core):
        return
    pacing.waiting = {node: lot for node, lot in pacing.waiting.items() if node in core.peers}

    def rank(peer: Peer) -> tuple[bool, bool, bool, float]:
        is_failing = bool(nodes[peer.id].flags & FAILING)
        return peer.links.inbound is None, bool(peer.links.redials), is_failing, pacing.waiting[peer.id]

    if is_slow := _is_slow(core):
        pacing.dials = 1
    pacing.timed_link = None
    for peer in sorted(map(core.peers.__getitem__, pacing.waiting), key=rank)[: pacing.dials]:
        del pacing.waiting[peer.id]
        if peer.links.outbound is None and not nodes[peer.id].flags & NOADDR:
            core.dial(peer)
            pacing.timed_link = pacing.timed_link or peer.links.outbound
        core.schedule_check(peer, core.now)
    pacing.next_turn = core.now + _CONNECT_SECONDS + is_slow * (_slow_pause(core) + _pause_for_overload(core))
    pacing.dials = 2 * pacing.dials if pacing.waiting else 1


def _is_slow(core: Core) -> bool:
    """A node that is short of CPU notices late that its connections are accepted, which looks like a distant host."""
    since, dials = core.now - _SLOW_DIAL, (peer.links for peer in core.peers.values() if not peer.links.is_up)
    return bool(overload_delay(core)) or any(links.is_accepted and links.dialled_at < since for links in dials)


def note_accepted(core: Core, peer: Peer) -> None:
    """The peer's host has accepted the connection, which takes one round trip."""
    pacing, seconds = core.pacing, core.now - peer.links.dialled_at
    peer.links.mark_accepted()
    peer.round_trip = min(peer.round_trip, seconds)
    if peer.links.outbound == pacing.timed_link:
        pacing.next_turn = core.now + core.settings.node_timeout + _slow_pause(core) + _pause_for_overload(core)
        pacing.dials_if_prompt, pacing.dials = pacing.dials, 1


def note_dial_ended(core: Core, peer: Peer) -> None:
    """The outbound link to a peer is up, or has failed."""
    pacing, nodes = core.pacing, core.view.nodes
    if peer.links.outbound != pacing.timed_link:
        return
    pacing.timed_link, pacing.next_turn = None, core.now
    if peer.links.is_accepted:
        round_trip = min(each.round_trip for each in core.peers.values() if nodes[each.id].ip == nodes[peer.id].ip)
        delay = core.now - peer.links.dialled_at - _ROUND_TRIPS * round_trip * (not _is_slow(core))
        if delay <= _PROMPT:
            pacing.dials = pacing.dials_if_prompt
        else:
            pacing.next_turn += min(delay**2 / _PROMPT, _slow_pause(core)) + delay + _pause_for_overload(core) / 2
    else:
        pacing.next_turn += _pause_for_overload(core) / 4  # The other nodes of that host would refuse just as fast.


def _slow_pause(core: Core) -> float:
    return len(core.peers) * _PAUSE_PER_NODE


def _pause_for_overload(core: Core) -> float:
    return min(overload_delay(core), 4 * _slow_pause(core))
