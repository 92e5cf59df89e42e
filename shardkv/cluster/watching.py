"""Decides which peers a node pings regularly. It keeps links to all of them in any case.

Without a voter list every node watches every other. With one, only the voters do. Any other node watches the voters,
its own shard, and the few nodes on which it depends. It learns of the rest from broadcasts. A voter is therefore
pinged by all nodes, and pings the others only when they fall silent.

In a large cluster most of those pings become rarer while there is no news. That delays no failover, because a primary
still asks the voters for its lease, and its replicas still ping it. When it falls silent, they check their other links.

A broadcast can be lost. So every header has a summary of its sender's view (``summary.py``). A node that keeps
disagreeing with a voter watches the nodes in question until they agree, and gossip then tells of those nodes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .bus.messages import Publish
from .front import serving
from .gossip import has_news_for
from .nodes import FAIL, NodeId
from .peers import Peer
from .retries import RENEWAL
from .stalls import overload_delay
from .summary import differing_groups, group_of

if TYPE_CHECKING:
    from .core import Core

_DISPUTED_AT_ONCE = 3
_PEERS_PER_TIMEOUT = 32
_MOST_TIMEOUTS = 2


def is_watched(core: Core, peer: Peer) -> bool:
    """Whether this node pings a peer regularly, and dials it again promptly."""
    state = core.watching
    if state.watches_all or peer.id in state.needed or peer.id in core.suspects or core.now < peer.links.watched_until:
        return True
    return not (peer.announced.is_since_0_8 or core.view.nodes[peer.id].flags & FAIL)


def is_only_listened_to(core: Core, peer: Peer) -> bool:
    """Whether this voter leaves it to a peer to ping, or to dial when it returns."""
    state = core.watching
    if not state.by_voters or peer.id in state.needed or core.view.myself not in core.view.voter_list.ids:
        return False
    return peer.announced.is_since_0_8 and core.now >= max(peer.links.watched_until, state.publishes_until)


def ping_interval(core: Core, peer: Peer) -> float:
    """Return the seconds between two regular pings, of this node or of a peer to which this voter only listens."""
    state, timeout = core.watching, core.settings.node_timeout
    if core.is_large and (is_only_listened_to(core, peer) or not (state.watches_all or _is_urgent(core, peer))):
        return timeout * min(len(core.peers) / _PEERS_PER_TIMEOUT, _MOST_TIMEOUTS)
    return timeout / 2


def _is_urgent(core: Core, peer: Peer) -> bool:
    """One voter is enough to exchange news with, and they can wait while the cluster is short of CPU."""
    if peer.id in core.watching.close or core.now < peer.links.watched_until:
        return True
    voters = core.view.voter_list.ids
    is_own_voter = peer.id == voters[group_of(core.view.myself) % len(voters)]
    return is_own_voter and not overload_delay(core) and has_news_for(core, peer)


def choose_watched(core: Core) -> None:
    """Bring the choice up to date. Called at every tick."""
    view, state = core.view, core.watching
    voters = view.voter_list.ids
    state.by_voters = bool(voters) and all(_sends_summaries(core, voter) for voter in voters)
    if core.sent[Publish] != state.published:  # A dead link would lose the messages.
        state.published, state.publishes_until = core.sent[Publish], core.now + core.settings.node_timeout
    watches_all = not state.by_voters or view.myself in voters or core.now < state.publishes_until
    if state.chosen_in is view.token and watches_all == state.watches_all:
        return
    close = _close_nodes(core) if voters else set()
    needed = close | _other_needed_nodes(core) if voters else set()
    added = set(core.peers) if watches_all and not state.watches_all else needed - state.needed
    added |= close - state.close
    state.close, state.needed, state.watches_all, state.chosen_in = close, needed, watches_all, view.token
    for node in sorted(added & core.peers.keys()):
        core.schedule_check(core.peers[node], core.now)


def _sends_summaries(core: Core, voter: NodeId) -> bool:
    """Versions before 0.8.0 send none. A node of a large cluster assumes a later one until it has heard the voter,
    because all nodes of a restarted host would otherwise begin by watching every other."""
    peer = core.peers.get(voter)
    if peer is None:
        return voter == core.view.myself
    return peer.announced.is_since_0_8 or core.view.nodes[voter].failing or (core.is_large and not peer.arrivals.last)


def _other_needed_nodes(core: Core) -> set[NodeId]:
    """Return the voters, the shard and the front."""
    view = core.view
    nodes = (*view.shard_mates, serving(view) if core.settings.endpoint_port else None)
    return {*view.voter_list.ids, *(node.id for node in nodes if node is not None)}


def _close_nodes(core: Core) -> set[NodeId]:
    """Return the shard's primary, and the nodes with which this one moves slots."""
    view = core.view
    partners = {*view.taken, *view.migrating.values(), *view.importing.values()}
    nodes = [
        view.my_shard_primary,
        *(view.successor_of(view.nodes[node]) for node in partners),
        *map(view.taker_of, view.offers),
        *(node for node in view.nodes.values() if node.slots & view.strays),
    ]
    return {node.id for node in nodes if node is not None}


def compare_with_voter(core: Core, voter: Peer) -> None:
    """Watch some nodes about which a voter has disagreed twice in a row. The first time, news may be on their way."""
    state, mine = core.watching, core.summary.of(core.view)
    if mine == voter.announced.summary:
        state.disagreements.pop(voter.id, None)
        return
    since, earlier = state.disagreements.get(voter.id, (0.0, set()))
    if core.now < since + core.settings.node_timeout * RENEWAL + overload_delay(core):
        return
    groups = differing_groups(mine, voter.announced.summary)
    state.disagreements[voter.id] = core.now, groups
    if (lasting := groups & earlier) and not any(core.untried_peers()):
        disputed = [peer for peer in core.peers.values() if group_of(peer.id) in lasting]
        for peer in core.rng.sample(disputed, min(len(disputed), _DISPUTED_AT_ONCE)):
            core.watch_peer(peer)
