"""Decides which peers a node pings regularly. It keeps links to all of them in any case.

Without a voter list every node watches every other. With one, only the voters do. Any other node watches the voters,
its own shard, and the few nodes on which it depends. It learns of the rest from broadcasts.

A broadcast can be lost. So every header has a summary of its sender's view (``summary.py``). A node that keeps
disagreeing with a voter watches the nodes in question until they agree, and gossip then tells of those nodes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .bus.messages import Publish
from .front import serving
from .nodes import FAIL, NodeId
from .peers import Peer
from .retries import RENEWAL
from .summary import differing_groups, group_of

if TYPE_CHECKING:
    from .core import Core


def is_watched(core: Core, peer: Peer) -> bool:
    """Whether this node pings a peer regularly, and dials it again promptly."""
    chosen = core.watching.chosen
    if chosen is None or peer.id in chosen or peer.id in core.suspects or core.now < peer.links.watched_until:
        return True
    return not (peer.announced.is_since_0_8 or core.view.nodes[peer.id].flags & FAIL)


def choose_watched(core: Core) -> None:
    """Bring the choice up to date. Called at every tick."""
    view, state = core.view, core.watching
    voters = view.voter_list.ids
    state.by_voters = bool(voters) and all(_sends_summaries(core, voter) for voter in voters)
    if core.sent[Publish] != state.published:  # A dead link would lose the messages.
        state.published, state.publishes_until = core.sent[Publish], core.now + core.settings.node_timeout
    watches_all = not state.by_voters or view.myself in voters or core.now < state.publishes_until
    if state.chosen_in is view.token and watches_all == (state.chosen is None):
        return
    before, state.chosen, state.chosen_in = state.chosen, None if watches_all else _needed_nodes(core), view.token
    for peer in core.peers.values() if before is not None and before != state.chosen else ():
        if before is not None and peer.id not in before and is_watched(core, peer):
            core.schedule_check(peer, core.now)


def _sends_summaries(core: Core, voter: NodeId) -> bool:
    """Versions before 0.8.0 send none."""
    peer = core.peers.get(voter)
    if peer is None:
        return voter == core.view.myself
    return peer.announced.is_since_0_8 or core.view.nodes[voter].failing


def _needed_nodes(core: Core) -> set[NodeId]:
    """Return the voters, the shard, the front, and the nodes with which this one moves slots."""
    view = core.view
    partners = {*view.taken, *view.migrating.values(), *view.importing.values()}
    nodes = [
        *view.shard_mates,
        view.my_shard_primary,
        serving(view) if core.settings.endpoint_port else None,
        *(view.successor_of(view.nodes[node]) for node in partners),
        *map(view.taker_of, view.offers),
        *(node for node in view.nodes.values() if node.slots & view.strays),
    ]
    return {*view.voter_list.ids, *(node.id for node in nodes if node is not None)}


def compare_with_voter(core: Core, voter: Peer) -> None:
    """Watch the nodes about which a voter has disagreed twice in a row. The first time, news may be on their way."""
    state, mine = core.watching, core.summary.of(core.view)
    if mine == voter.announced.summary:
        state.disagreements.pop(voter.id, None)
        return
    since, earlier = state.disagreements.get(voter.id, (0.0, set()))
    if core.now < since + core.settings.node_timeout * RENEWAL:
        return
    groups = differing_groups(mine, voter.announced.summary)
    state.disagreements[voter.id] = core.now, groups
    for peer in core.peers.values() if (lasting := groups & earlier) else ():
        if group_of(peer.id) in lasting:
            core.watch_peer(peer)
