"""Keeps the primaries with slots on the voter list, unless an operator has chosen the voters.

The cluster then serves while most primaries are up, as Redis Cluster does. Their majority alone would not be safe,
because the two sides of a partition can disagree on who the primaries are (``tests/sim/test_majorities.py``). So the
list follows them by the steps of ``changes.py``. If most of its voters fail before it has followed, the cluster stops.

The primary with the smallest ID makes the changes. Each of the others waits a node timeout more than the one before it.
A former primary that is still on the list steps in after a second, because it may be waiting to stop.

An operator can bring Redis Cluster back without a majority: by CLUSTER FAILOVER TAKEOVER, by forgetting the lost
primaries, or by assigning their slots to others. After such a command, a node forces the list as soon as Redis Cluster
would serve again. That can lose writes if the former voters still run.
"""

from collections.abc import Collection
from math import inf
from typing import TYPE_CHECKING

from ..bus.pings import ping_without_gossip
from ..leases.confirmation import is_confirmed
from ..quorum.wishes import Wish
from ..timing import ANNOUNCE_DELAY, RECHECK, SLOW_ANSWER
from ..topology.nodes import ALL_SLOTS, FAILING, NodeId
from ..topology.view import ClusterView
from .changes import abandon_change, force_list, pursue
from .primaries import primaries_as_voters
from .records import NO_LIST, VoterList

if TYPE_CHECKING:
    from ..core import Core


def follow_primaries(core: Core) -> None:
    """Compare the list with the primaries a moment after the view has changed, and for as long as the two differ."""
    state, view = core.as_id.following, core.view
    if is_foreign(view, view.voter_list) or (view.voter_list.follows and not (core.peers or view.me.slots)):
        _put_list_aside(core)
    voters = core.view.voter_list
    is_concerned = view.me.slots or view.myself in voters.ids or state.may_force or core.as_id.change is not None
    if voters.is_chosen or not (is_concerned and (core.peers or voters.ids)):
        state.due = state.differs_since = inf
        return
    if state.seen is not view.identity:
        state.seen, state.due = view.identity, min(state.due, core.now + ANNOUNCE_DELAY)
    if core.now >= state.due:
        _compare(core)


def is_foreign(view: ClusterView, voters: VoterList) -> bool:
    """Whether a list follows the primaries of a cluster of which this node knows neither a voter nor a slot."""
    return voters.follows and not view.assigned and view.nodes.keys().isdisjoint(voters.ids)


def _put_list_aside(core: Core) -> None:
    """A node without slots that has forgotten the others has left its cluster, as by a soft reset. It must not bring
    those voters into its next one."""
    abandon_change(core)
    core.as_id.following.may_force = False
    core.set_view(core.view.but(voter_list=NO_LIST, voters_before_reset=core.view.voter_list), is_reset=True)


def _compare(core: Core) -> None:
    state, voters, wanted = core.as_id.following, core.view.voter_list, primaries_as_voters(core.view)
    if not wanted or (wanted == voters.ids and voters.step and core.as_id.change is None):
        state.may_force &= not _reaches_most(core, voters.ids)
        state.due, state.differs_since = core.now + RECHECK if state.may_force else inf, inf
        return
    state.due, state.differs_since = core.now + RECHECK, min(state.differs_since, core.now)
    if not _reaches_most(core, wanted):
        return
    if not voters.ids and not _is_formed(core):
        state.differs_since = inf
    elif voters.ids and state.may_force and _has_outlived_voters(core, wanted):
        force_list(core, wanted, follows=True)
    elif voters.ids and not _reaches_most(core, voters.ids):
        return
    elif core.as_id.change is not None or _has_turn(core, wanted):
        pursue(core, wanted)


def _has_outlived_voters(core: Core, wanted: tuple[NodeId, ...]) -> bool:
    """Ping the voters and the primaries, and return whether most primaries answer although most voters do not. The link
    to a node that is frozen or cut off stays up, so it shows neither."""
    voters, answering, possible = core.view.voter_list.ids, {core.view.myself}, {core.view.myself}
    for node in dict.fromkeys((*voters, *wanted)):
        if node != core.view.myself and _reaches(core, node):
            peer = core.peers[node]
            if not peer.pings.unanswered_since:
                ping_without_gossip(core, peer)
            if core.now < peer.pings.unanswered_since + SLOW_ANSWER:
                possible.add(node)
            if core.now < peer.arrivals.last + SLOW_ANSWER / 2:
                answering.add(node)
    return _has_heard_all(core) and _are_most(answering, wanted) and not _are_most(possible | answering, voters)


def _are_most(some: set[NodeId], nodes: Collection[NodeId]) -> bool:
    return 2 * len(some.intersection(nodes)) > len(nodes)


def _has_turn(core: Core, wanted: tuple[NodeId, ...]) -> bool:
    """Whether this node should begin a change. A cluster that is being formed may be about to get more primaries."""
    view, waited = core.view, core.now - core.as_id.following.differs_since
    if _is_being_changed(core):
        return False
    if view.myself not in wanted:
        return view.myself in view.voter_list.ids and waited >= SLOW_ANSWER and _has_heard_all(core)
    rank = sum(node < view.myself and _reaches(core, node) for node in wanted)
    patience = 0.0 if view.voter_list.ids or view.assigned == ALL_SLOTS else SLOW_ANSWER
    return is_confirmed(core) and waited >= rank * core.settings.node_timeout + patience


def _is_being_changed(core: Core) -> bool:
    """Whether another node is in the middle of a step, and has not stopped since."""
    voters, proposer = core.view.voter_list, core.as_id.proposer
    is_unfinished = bool(voters.ids) and not voters.step and core.now < core.voters_change_until
    return is_unfinished and (proposer is None or _reaches(core, proposer))


def _is_formed(core: Core) -> bool:
    """Whether the cluster is ready for its first list. All nodes must be able to follow it, and the primaries must know
    that they are members, or they would take their disks for outdated (``membership/identity.py``)."""
    nodes, peers = core.view.nodes, core.peers.values()
    owners = (peer for peer in peers if nodes[peer.id].slots and not nodes[peer.id].flags & FAILING)
    return (
        _has_heard_all(core)
        and all(peer.announced.wish is not Wish.UNSPOKEN for peer in peers)
        and all(peer.pings.is_recognised or peer.links.inbound is not None for peer in owners)
    )


def _has_heard_all(core: Core) -> bool:
    """A node that has just started or joined must not take the others for lost."""
    return all(peer.arrivals.last or core.view.nodes[peer.id].flags & FAILING for peer in core.peers.values())


def _reaches(core: Core, node: NodeId) -> bool:
    peer = core.peers.get(node)
    if peer is None:
        return node == core.view.myself
    return peer.links.is_up and not core.view.nodes[node].flags & FAILING


def _reaches_most(core: Core, nodes: Collection[NodeId]) -> bool:
    return _are_most({node for node in nodes if _reaches(core, node)}, nodes)


def is_about_to_leave(core: Core) -> bool:
    """Whether this node is still a voter although it has no slots, and the nodes that can change that are there."""
    view, voters = core.view, core.view.voter_list
    if not voters.follows or view.me.slots or view.myself not in voters.ids:
        return False
    wanted = primaries_as_voters(view)
    newcomers = set(wanted) - set(voters.ids)
    is_possible = _reaches_most(core, voters.ids) and _reaches_most(core, wanted)
    return is_possible and all(_reaches(core, node) for node in newcomers)
