"""Changes of the voter list, by reconfiguration without a log, as in MongoDB.

Every header carries its sender's list, and a node adopts and persists any greater version. The node that gets CLUSTER
SETVOTERS, or that lets the list follow the primaries (``following.py``), reaches its goal in steps of one voter:

1. It wins an election among the present voters, for an epoch *e*. As in a failover, a voter refuses a node whose list
   is older than its own.
2. It has a majority record the *unchanged* list as version (*e*, 0). No older or competing list can win a vote now.
3. It waits until no lease rests on an earlier list. Every lease needs one of any majority of the voters, so the nodes
   that such a majority backs must have said so. While other nodes grant leases too, all nodes must have said so.
   After a node timeout all those leases have ended. Meanwhile it passes on the records of the in-sync sets
   (``acceptors.py``).
4. It adds or removes one voter, as version (*e*, 1). Majorities of the two lists intersect.

The first list is the primaries with slots, who vote without one too. ``tests/model/competing_changes.pml`` checks these
steps with several nodes that make changes at once.
"""

from collections.abc import Collection
from math import inf
from typing import TYPE_CHECKING

from shardkv.errors import ReplyError
from shardkv.resp.replies import OK, Reply

from ..bus.messages import Pong, VotersAck, VotersRequest
from ..leases.write_lease import granted_by_majority_until
from ..quorum.durability import has_stored, learn
from ..quorum.leading import ask_anew
from ..retries import next_attempt
from ..timing import ELECTION_ROUND, GIVE_UP
from ..topology.nodes import FAILING, HANDSHAKE, NodeId
from .acceptors import have_all_records, next_acceptors
from .ballots import ballot_refusal, cast_vote
from .leases import granted_by_voters_until
from .primaries import primaries_as_voters
from .records import ALL_NODES, SWITCHING, VOTERS, VOTERS_MAX, VoterList
from .state import Change

if TYPE_CHECKING:
    from ..core import Core
    from ..orders import SetVoters
    from ..peers import Peer


def adopt_list(core: Core, voters: VoterList) -> None:
    """Use this voter list from now on. A lease that was granted under the former list lasts until it runs out or is
    given up. A node that may lack its records has none to keep."""
    if core.as_id.may_lack_records:
        core.as_primary.leases.limit(-inf)
    elif core.needs_lease:
        core.as_primary.leases.limit(min(granted_by_majority_until(core), core.now + core.settings.node_timeout))
    if voters.ids != core.view.voter_list.ids:
        core.log("notice", f"Voters as of epoch {voters.epoch}: {', '.join(voters.ids)}")
    if voters.acceptors == VOTERS != core.view.voter_list.acceptors:
        core.log("notice", "In-sync sets are now recorded by the voters.")
    core.set_view(core.view.but(voter_list=voters))
    core.voters_change_until = _step_deadline(core)
    core.as_id.proposer = core.as_id.unconfirmed = None
    ask_anew(core)
    core.election.withdraw()
    core.as_primary.leases.renew_at(core.now)
    core.health.assess_at(core.now)


def force_list(core: Core, ids: tuple[NodeId, ...], *, follows: bool = False) -> None:
    """Replace the list without a majority. A new cluster has no records that its voters could lack."""
    epoch, kind = core.view.next_epoch, min(core.view.voter_list.acceptors, SWITCHING)
    if follows or (not (core.view.assigned or core.view.in_sync) and next_acceptors(core.view) > kind):
        kind = VOTERS
    core.set_view(core.view.in_epoch(epoch))
    core.as_id.change = None
    core.log("warning", "Replacing the voters without the consent of a majority (user request).")
    adopt_list(core, VoterList(epoch, 1, ids, kind, follows))
    core.broadcast(Pong(core.header))


def drop_lost_voters(core: Core) -> None:
    """After CLUSTER FAILOVER TAKEOVER, if most chosen voters are lost, keep the remaining ones and add this node."""
    view = core.view
    left = view.reachable_voters()
    if view.voter_list.is_chosen and len(left) < view.quorum:
        force_list(core, tuple(sorted({*left, view.myself})))


# The proposer -------------------------------------------------------------------------------------------------------


def set_voters(core: Core, order: SetVoters) -> Reply:
    """CLUSTER SETVOTERS. Raises ``ReplyError``."""
    view, goal = core.view, tuple(sorted(set(order.ids)))
    if len(goal) > VOTERS_MAX:
        raise ReplyError(f"ERR A cluster can have at most {VOTERS_MAX} voters")
    _check_nodes(core, goal)
    if order.force:
        force_list(core, goal)
    elif not view.voter_list.ids and not 0 < view.size <= VOTERS_MAX:
        raise ReplyError(f"ERR The first voters are the primaries with slots: there must be 1 to {VOTERS_MAX} of them")
    elif len(view.reachable_voters()) < view.quorum:
        raise ReplyError("ERR Most of the present voters are not reachable. If they are lost for good, use FORCE")
    else:
        is_reached = goal == view.voter_list.chosen_ids
        core.as_id.change = None if is_reached else Change(goal, _step_deadline(core), view.voter_list)
    return OK


def pursue(core: Core, primaries: tuple[NodeId, ...]) -> None:
    """Make these primaries the voters, unless an operator has asked this node for others."""
    if core.as_id.change is None:
        core.as_id.change = Change(primaries, _step_deadline(core), core.view.voter_list, follows=True)
    elif core.as_id.change.follows:
        core.as_id.change.goal = primaries


def switch_acceptors(core: Core) -> None:
    """As the first voter that can, begin a change that concerns only the acceptors. It gives way to a change that
    another node may be making."""
    view, voters = core.view, core.view.voter_list
    if (
        core.as_id.change is not None
        or view.myself not in voters.ids
        or len(reachable := view.reachable_voters()) < view.quorum
    ):
        return
    if any(node < view.myself for node in reachable):
        return
    if next_acceptors(view) > voters.acceptors and core.now >= core.voters_change_until:
        core.as_id.change = Change(voters.ids, _step_deadline(core), voters, voters.follows)


def _check_nodes(core: Core, goal: tuple[NodeId, ...]) -> None:
    view = core.view
    for identity in goal:
        node = view.nodes.get(identity)
        if node is None or node.flags & HANDSHAKE:
            raise ReplyError(f"ERR Unknown node {identity}")
        if node.flags & FAILING and not view.votes(node):
            raise ReplyError(f"ERR Node {identity} is not reachable, so it cannot become a voter")
    if 2 * sum(not view.nodes[identity].flags & FAILING for identity in goal) <= len(goal):
        raise ReplyError("ERR Most of these voters are not reachable: the cluster would stop")


def _step_deadline(core: Core) -> float:
    return core.now + core.settings.node_timeout + GIVE_UP


def change_voters(core: Core) -> None:
    """Advance this node's change of voters."""
    change = core.as_id.change
    assert change is not None
    if core.view.voter_list != change.known and core.view.voter_list.follows and not change.follows:
        change = core.as_id.change = Change(change.goal, change.gives_up_at, core.view.voter_list)  # The operator wins.
    if core.view.voter_list != change.known or core.now >= change.gives_up_at:
        reason = "no majority has agreed" if core.view.voter_list == change.known else "another node has changed them"
        core.log("notice" if change.follows else "warning", f"Giving up the change of voters: {reason}.")
        core.as_id.change = None
        return
    if not change.elected:
        _hold_election(core, change)
    if change.elected:
        _await_records(core, change)
    if core.as_id.change is not None and change.epoch and core.now >= change.due:
        change.due = next_attempt(core, change.asked_since)
        request = VotersRequest(core.header, change.epoch, change.records)
        for node in core.view.nodes.values():
            if not _has_answered(change, node.id) and (change.elected or core.view.votes(node)):
                core.send_to(node.id, request)


def _has_answered(change: Change, node: NodeId) -> bool:
    """A node that backs a silent one is asked again, until that lease has ended."""
    has_records = change.records is None or change.has_stored.get(node, False)
    return node in change.acks and has_records and all(each in change.acks for each in change.backed.get(node, ()))


def _has_majority(core: Core, acks: Collection[NodeId]) -> bool:
    view = core.view
    return sum(view.votes(view.nodes[node]) for node in acks if node in view.nodes) >= view.quorum


def _hold_election(core: Core, change: Change) -> None:
    """The voters refuse an epoch that has passed, and failovers and moves of slots begin new ones."""
    is_over = not change.epoch or core.now >= change.election_ends_at
    if is_over or (core.view.current_epoch > change.epoch and core.now >= change.due):
        change.epoch, change.acks, change.due = core.view.next_epoch, {}, core.now
        if is_over:
            seconds = ELECTION_ROUND * 2 ** min(len(change.rounds), 10) * (1 + core.rng.random())
            change.asked_since, change.election_ends_at = core.now, core.now + seconds
        change.rounds[change.epoch] = change.acks
        core.set_view(core.view.in_epoch(change.epoch))
        if _vote(core, core.view.myself, change.epoch, change.known):
            change.acks[core.view.myself] = None
    if won := [epoch for epoch, votes in change.rounds.items() if _has_majority(core, votes)]:
        view, change.epoch, change.rounds = core.view, won[-1], {}
        ids = view.voter_list.ids or primaries_as_voters(view) or change.goal
        kind = view.voter_list.acceptors if view.voter_list.ids else next_acceptors(core.view)
        _publish(core, change, VoterList(change.epoch, 0, ids, kind, change.follows))
        next_ids = _next_list(core, ids, change.goal)
        change.planned = VoterList(change.epoch, 1, next_ids, next_acceptors(core.view), change.follows)


def _await_records(core: Core, change: Change) -> None:
    if _has_switched(core):
        change.acks[core.view.myself], change.backed[core.view.myself] = None, _backed_nodes(core)
    if not _has_majority(core, change.acks):
        return
    change.recorded_at = min(change.recorded_at, core.now)
    if not (_pass_on_records(core, change) and _earlier_leases_ended(core, change)):
        return
    _publish(core, change, change.planned)
    core.broadcast(Pong(core.header))
    if change.known.ids == change.goal and change.known.acceptors == next_acceptors(core.view):
        core.as_id.change = None
    else:
        change.epoch, change.gives_up_at = 0, _step_deadline(core)


def _pass_on_records(core: Core, change: Change) -> bool:
    """Gather the records of a majority, and return whether enough nodes have stored their sum."""
    view, known, planned = core.view, change.known, change.planned
    if known.acceptors == ALL_NODES:
        return True
    if change.records is None:
        told = {view.myself, *change.has_stored}
        if not (have_all_records(view, told) if planned.acceptors == VOTERS else _has_majority(core, told)):
            return False
        change.records, change.due = tuple(view.in_sync.items()), core.now
    change.has_stored[view.myself] = has_stored(core, change.records)
    stored = {node for node, is_done in change.has_stored.items() if is_done}
    return _has_majority(core, stored) and (planned.acceptors != VOTERS or set(planned.ids) - set(known.ids) <= stored)


def _earlier_leases_ended(core: Core, change: Change) -> bool:
    nodes = core.view.nodes.values()
    everyone = all(node.id in change.acks or node.flags & HANDSHAKE for node in nodes)
    if everyone or core.now >= change.recorded_at + core.settings.node_timeout:
        return True
    cleared = [voter for voter, backed in change.backed.items() if all(node in change.acks for node in backed)]
    return change.known.acceptors == VOTERS and _has_majority(core, cleared)


def _publish(core: Core, change: Change, voters: VoterList) -> None:
    adopt_list(core, voters)
    change.known, change.acks, change.recorded_at, change.due = voters, {}, float("inf"), core.now
    change.records, change.has_stored, change.backed = None, {}, {}


def _next_list(core: Core, ids: tuple[NodeId, ...], goal: tuple[NodeId, ...]) -> tuple[NodeId, ...]:
    """Return a list that is one voter nearer to the goal. Failed voters leave first, so that the majority does not come
    to depend on a new one. Then the new ones join while there is room, and then the other voters leave."""
    reachable = core.view.reachable_voters() or ids  # The list must not become empty.
    differing = set(ids) ^ set(goal) if len(ids) < VOTERS_MAX else set(ids) - set(goal)
    changes = sorted(differing, key=lambda node: (node in reachable, node not in ids, node))
    return tuple(sorted(set(ids) ^ set(changes[:1])))


def receive_voters_ack(core: Core, sender: Peer, ack: VotersAck) -> None:
    """Count a vote, or after the election, a node that has recorded the list."""
    change = core.as_id.change
    if change is None or ack.recorded != change.elected:
        return
    acks = change.acks if ack.epoch == change.epoch else change.rounds.get(ack.epoch)
    if acks is not None and sender.id not in acks:
        acks[sender.id], change.gives_up_at = None, _step_deadline(core)
    if ack.backed is not None and ack.epoch == change.epoch:
        change.backed[sender.id] = ack.backed
    if ack.records is not None and ack.epoch == change.epoch:
        change.has_stored[sender.id] = ack.has_stored
        for shard, noted in ack.records if change.records is None else ():
            learn(core, shard, noted)


# The other nodes ----------------------------------------------------------------------------------------------------


def receive_voters_request(core: Core, proposer: Peer, request: VotersRequest, link: int) -> None:
    """Vote, or confirm the list in the request's header, which has been adopted if it was newer."""
    theirs = request.header.voters
    if theirs.epoch != request.epoch:
        if _vote(core, proposer.id, request.epoch, theirs):
            core.send(link, VotersAck(core.header, request.epoch, False))
    elif theirs.version == core.view.voter_list.version:
        for shard, noted in request.records or ():
            learn(core, shard, noted)
        core.as_id.proposer, core.as_id.unconfirmed = proposer.id, (link, request)


def confirm_list(core: Core) -> None:
    """Answer the proposer as soon as this node has switched to its list, and has stored its records."""
    assert core.as_id.unconfirmed is not None
    link, request = core.as_id.unconfirmed
    if _has_switched(core) and has_stored(core, request.records or ()):
        core.as_id.unconfirmed, is_gathering = None, request.records is None
        mine = tuple(core.view.in_sync.items()) if is_gathering and core.view.is_acceptor else ()
        core.send(link, VotersAck(core.header, request.epoch, True, mine, not is_gathering, _backed_nodes(core)))


def _vote(core: Core, proposer: NodeId, epoch: int, theirs: VoterList) -> bool:
    if ballot_refusal(core, proposer, epoch, theirs):
        return False
    cast_vote(core, proposer, epoch)
    return True


def _has_switched(core: Core) -> bool:
    """Whether this node has no lease that rests on an earlier list. It gives one up once the present voters back it."""
    if core.needs_lease and core.now < granted_by_voters_until(core):
        core.as_primary.leases.limit(-inf)
        core.health.assess_at(core.now)
    granted_by_acceptors_until = 0.0 if core.as_primary.backing.is_granted else core.as_primary.backing.until
    return not core.needs_lease or core.now >= max(core.as_primary.leases.granted_until, granted_by_acceptors_until)


def _backed_nodes(core: Core) -> tuple[NodeId, ...]:
    """Return the nodes whose lease may rest on this one. A vote in a manual failover is its winner's first lease."""
    votes = core.as_id.votes
    elected = (votes.last_votes[shard][1] for shard, until in votes.running_until.items() if core.now < until)
    return (*core.promises.backed_nodes(core.now), *elected)


def abandon_change(core: Core) -> None:
    """Take no further part in a change of voters."""
    core.as_id.change = core.as_id.unconfirmed = None
