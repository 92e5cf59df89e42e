"""Keeps the primaries with slots on the voter list, unless an operator has chosen the voters.

The cluster then serves while most primaries are up, as Redis Cluster does. Their majority alone would not be safe,
because the two sides of a partition can disagree on who the primaries are (``tests/sim/test_majorities.py``). So the
list follows them by the steps of ``changes.py``. If most of its voters fail before it has followed, the cluster stops.

The primary with the smallest ID makes the changes. Each of the others waits a node timeout more than the one before it.
A former primary that is still on the list steps in after a second, because it may be waiting to stop.

An operator can bring Redis Cluster back without a majority: by CLUSTER FAILOVER TAKEOVER, by forgetting the lost
primaries, or by assigning their slots to others. After such a command, a node forces the list as soon as Redis Cluster
would serve again, also if it has restarted meanwhile. That can lose writes if the former voters still run.
"""

from collections.abc import Collection, Container
from math import inf
from typing import TYPE_CHECKING

from ..bus.pings import ping_unless_asked
from ..leases.confirmation import is_confirmed
from ..quorum.wishes import Wish
from ..timing import ANNOUNCE_DELAY, JUST_HEARD, RECHECK, SLOW_ANSWER
from ..topology.nodes import ALL_SLOTS, FAILING, NodeId
from ..topology.view import ClusterView
from .changes import abandon_change, force_list, pursue
from .primaries import primaries_as_voters
from .records import NO_LIST, VoterList

if TYPE_CHECKING:
    from ..core import Core


def allow_force(core: Core) -> None:
    """Let the list follow even if most voters are lost, because an operator has changed the primaries."""
    if core.view.voter_list.follows:
        core.set_view(core.view.but(may_force=True))


def follow_primaries(core: Core) -> None:
    """Compare the list with the primaries a moment after the view has changed, and for as long as the two differ."""
    if _has_left(core):
        _put_list_aside(core)
    if not core.view.voter_list.follows:
        _forbid_force(core)
    state, view, voters = core.as_id.following, core.view, core.view.voter_list
    is_concerned = view.me.slots or view.myself in voters.ids or view.may_force or core.as_id.change is not None
    if voters.is_chosen or not (is_concerned and (core.peers or voters.ids)):
        state.due = state.differs_since = inf
        return
    if state.seen is not view.identity:
        state.seen, state.due = view.identity, min(state.due, core.now + ANNOUNCE_DELAY)
    if core.now >= state.due:
        _compare(core)


def is_foreign(view: ClusterView, voters: VoterList) -> bool:
    """Whether a list follows the primaries of a cluster of which this node knows neither a slot nor most voters."""
    return voters.follows and not view.assigned and not _are_most(view.nodes, voters.ids)


def _has_left(core: Core) -> bool:
    """Whether this node has no slots, and has forgotten the cluster of its list."""
    view = core.view
    return is_foreign(view, view.voter_list) or (view.voter_list.follows and not (core.peers or view.me.slots))


def _put_list_aside(core: Core) -> None:
    """As after a soft reset, the node must not bring its former voters into its next cluster."""
    abandon_change(core)
    core.set_view(core.view.but(voter_list=NO_LIST, voters_before_reset=core.view.voter_list), is_reset=True)


def _forbid_force(core: Core) -> None:
    if core.view.may_force:
        core.set_view(core.view.but(may_force=False))


def _compare(core: Core) -> None:
    state, voters, wanted = core.as_id.following, core.view.voter_list, primaries_as_voters(core.view)
    if not wanted or (wanted == voters.ids and voters.step and core.as_id.change is None):
        if _reaches_most(core, voters.ids):
            _forbid_force(core)
        state.due, state.differs_since = core.now + RECHECK if core.view.may_force else inf, inf
        return
    state.due, state.differs_since = core.now + RECHECK, min(state.differs_since, core.now)
    if not _reaches_most(core, wanted):
        return
    if core.view.may_force and _try_to_force(core, wanted):
        return
    if not voters.ids and not _is_formed(core):
        state.differs_since = inf
    elif voters.ids and not _reaches_most(core, voters.ids):
        return
    elif core.as_id.change is not None or _has_turn(core, wanted):
        pursue(core, wanted)


def _try_to_force(core: Core, wanted: tuple[NodeId, ...]) -> bool:
    """Force the list if most primaries answer although most voters do not, and return whether that is so. The link to
    a node that is frozen or cut off stays up, so only pings show that."""
    voters, myself = core.view.voter_list.ids, core.view.myself
    peers = [core.peers[node] for node in dict.fromkeys((*voters, *wanted)) if node != myself and _reaches(core, node)]
    for peer in peers:
        ping_unless_asked(core, peer)
    heard = {myself, *(peer.id for peer in peers if core.now < peer.arrivals.last + JUST_HEARD)}
    awaited = {peer.id for peer in peers if core.now < peer.pings.unanswered_since + SLOW_ANSWER}
    if not (_has_heard_all(core) and _are_most(heard, wanted)) or _are_most(heard | awaited, voters):
        return False
    force_list(core, wanted, follows=True)
    return True


def _are_most(some: Container[NodeId], nodes: Collection[NodeId]) -> bool:
    return 2 * sum(node in some for node in nodes) > len(nodes)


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
