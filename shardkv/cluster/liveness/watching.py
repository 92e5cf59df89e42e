"""Decides which peers a node pings regularly. It keeps links to all of them in any case.

While all nodes are acceptors (``voters/acceptors.py``), each watches every other. Otherwise only the voters do.
Any other node then watches the voters, its own shard, and the few nodes on which it depends. It learns of the rest
from broadcasts. A voter is therefore pinged by all nodes, and pings the others only when they fall silent.

A broadcast can be lost. So every header has a summary of its sender's view (``summary.py``). A node that keeps
disagreeing with a voter watches the nodes in question until they agree, and gossip then tells of those nodes.
"""

from typing import TYPE_CHECKING

from ..clients.front import front_of
from ..peers import Peer
from ..timing import RENEWAL
from ..topology.nodes import FAILING, NodeId
from ..topology.summary import differing_groups, group_of

if TYPE_CHECKING:
    from ..core import Core

_DISPUTED_AT_ONCE = 3


def is_watched(core: Core, peer: Peer) -> bool:
    """Whether this node pings a peer regularly, and dials it again promptly. It watches a new one until it is heard."""
    state = core.bus.watching
    if (
        state.watches_all
        or peer.id in state.needed
        or peer.id in core.bus.suspects
        or peer.pings.is_meeting
        or core.now < peer.links.watched_until
    ):
        return True
    return not (peer.arrivals.last or core.view.nodes[peer.id].failing)


def is_only_listened_to(core: Core, peer: Peer) -> bool:
    """Whether this voter leaves it to a peer to ping."""
    is_voter = core.relies_on_voters and core.view.is_acceptor
    return is_voter and peer.id not in core.bus.watching.needed and core.now >= peer.links.watched_until


def choose_watched(core: Core) -> None:
    """Bring the choice up to date. Called at every tick."""
    view, state = core.view, core.bus.watching
    if state.chosen_in is view.identity:
        return
    needed = _needed_nodes(core)
    added = set(core.peers) if view.is_acceptor and not state.watches_all else needed - state.needed
    state.needed, state.watches_all, state.chosen_in = needed, view.is_acceptor, view.identity
    for node in sorted(added & core.peers.keys()):
        core.schedule_check(core.peers[node], core.now)


def _needed_nodes(core: Core) -> set[NodeId]:
    """Return the listed voters, the shard, the front, and the nodes with which this one moves slots. A replica needs
    the other replicas only when its primary fails. The shard's last leader is needed even after it has left, because
    only its pong lets this node leave too (``leaders.py``)."""
    view = core.view
    leader = view.leaders.get(view.me.shard_id)
    nodes = [
        view.my_shard_primary,
        None if leader is None else view.nodes.get(leader.node),
        *(view.shard_mates if view.me.is_primary or view.my_shard_primary.flags & FAILING else ()),
        front_of(view) if core.settings.endpoint_port else None,
        *(view.successor_of(view.nodes[node]) for node in view.migration_partners),
        *map(view.taker_of, view.offers),
        *view.owners_of_foreign_keys,
    ]
    return {*view.voter_list.ids, *(node.id for node in nodes if node is not None)}


def compare_with_voter(core: Core, voter: Peer) -> None:
    """Watch some nodes about which a voter has disagreed twice in a row. The first time, news may be on their way."""
    state, mine = core.bus.watching, core.bus.summary.of(core.view)
    if mine == voter.announced.summary:
        state.disagreements.pop(voter.id, None)
        return
    since, earlier = state.disagreements.get(voter.id, (0.0, set()))
    if core.now < since + core.settings.node_timeout * RENEWAL:
        return
    groups = differing_groups(mine, voter.announced.summary)
    state.disagreements[voter.id] = core.now, groups
    if (lasting := groups & earlier) and not core.bus.pacing.waiting:
        disputed = [peer for peer in core.peers.values() if group_of(peer.id) in lasting]
        for peer in core.rng.sample(disputed, min(len(disputed), _DISPUTED_AT_ONCE)):
            core.watch_peer(peer)
