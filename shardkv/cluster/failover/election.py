"""Elects a replica in place of a primary that a majority has marked as failed.

The basic rules are those of Redis Cluster. A voter has one vote in each epoch, and writes it to disk before it sends
it. A candidate needs a majority of all voters, including the failed ones. The epoch of the election becomes the
winner's config epoch, and makes it the shard's leader (``leaders.py``). These rules differ from Redis's:

- A primary without slots is replaced like any other.
- After an election without a known winner, the former primary must be elected again (``voters/ballots.py``).
- If the cluster has a voter list (``voters``), replicas can be voters too. A candidate votes for itself under the same
  rules as for another node. A replica that is itself a candidate refuses a sibling with less data. The winner serves
  only after the voters have granted it a lease.
- A candidate does not wait for a fixed time. In Redis it waits half a second or more, so that the FAIL message can
  spread and the other replicas can report their offsets. Here the candidate sends FAIL ahead of its vote request on the
  same links, and replicas exchange their offsets as soon as their primary is silent (``primary_watch``). A candidate
  waits only ``ELECTION_ROUND`` for each sibling that has more data, or equal data and a smaller ID.
- A replica estimates how stale its data are (``replica_staleness``), and does not stand for election beyond a limit,
  which is small by default. If the shard has an in-sync set, membership in that set decides instead.
- A vote counts for a second from the time when it was requested, and the candidate keeps asking. A voter repeats
  its vote without writing to its disk again. So a slow disk delays an election, but does not make it fail. If
  answers come late, the candidate asks for votes that count longer.
- A candidate moves to a new epoch only after it has been refused. There is no message for a refusal. A link keeps
  messages in order, so the candidate concludes it from an answer to a later ping.
- A voter may vote for the same candidate in a later epoch, and for another candidate as soon as its earlier vote no
  longer counts. If it were bound for longer, two siblings that have split the votes could each keep their voters and
  retry forever.
- A voter has one vote for each shard (``voters/ballots.py``), so the replicas of several failed primaries are elected
  side by side. They choose different epochs.

A voter consults three records. ``Votes`` has its last vote in each shard, and so keeps it from voting twice in an
epoch. ``Peer.vote`` has the replica that it has chosen to replace that peer, for as long as the vote counts.
``Promises`` has the leases that it has granted.
"""

from typing import TYPE_CHECKING

from ..bus.messages import FORCEACK, AuthAck, AuthRequest, Fail, Header
from ..bus.pings import ping_unless_asked
from ..effects import Follow
from ..migration.slot_claims import announce, outranking_owner
from ..migration.succession import inherit_slots, slot_state_of_shard
from ..peers import Peer
from ..quorum.durability import evidence, guarding_set, may_stand, reason_to_refuse
from ..retries import next_attempt
from ..timing import ELECTION_ROUND, LOG_INTERVAL, LONGEST_VOTE_LIFE, QUICK_ANSWER, SILENCE, VOTE_LIFE
from ..topology.leaders import has_successor
from ..topology.nodes import FAIL, FAILING, MASTER, NOFAILOVER, Leader, Node, NodeId
from ..voters.acceptors import acceptors
from ..voters.ballots import ballot_refusal, cast_vote, open_vote
from ..voters.leases import renew_lease_now
from .copies import why_no_copy
from .state import Candidacy
from .tail import wait_for_tail

if TYPE_CHECKING:
    from ..core import Core


# The candidate ------------------------------------------------------------------------------------------------------


def campaign(core: Core) -> None:
    """Advance the election, if one is needed."""
    election, me = core.election, core.view.me
    election.due = float("inf")
    primary = core.view.nodes.get(me.primary or "")
    if primary is None or not _needs_failover(core, me, primary):
        election.candidacy = None
        return
    candidacy = election.candidacy
    if candidacy is None or candidacy.primary != primary.id:
        if not (core.manual.ordered or guarding_set(core) or _is_fresh(core, primary)):
            election.candidacy = None
            return
        candidacy = election.candidacy = _enter(core, primary)
    if not candidacy.epoch:
        _reconsider(core, candidacy)
        if core.now >= candidacy.election_at:
            if (until := wait_for_tail(core)) is not None:
                election.due = until
                return
            _become_candidate(core, candidacy)
    elif core.now >= candidacy.ask_again_at and _is_lost(core, candidacy):
        core.log("warning", f"Failover election for epoch {candidacy.epoch} failed: no majority of votes in time.")
        candidacy = election.candidacy = _enter_again(core, primary, candidacy)
    elif core.now >= candidacy.ask_again_at:
        _request(core, candidacy)
    if election.candidacy is not None:
        election.due = candidacy.ask_again_at if candidacy.epoch else candidacy.election_at


def stand_again(core: Core) -> None:
    """Ask for votes as the primary, for as long as an open vote is later than its own election."""
    election, view = core.election, core.view
    election.due = float("inf")
    challenge = max(core.as_id.votes.challenged_in, open_vote(core, view.me.shard_id))
    is_yielding = core.comparison.pending or core.manual.pausing_for is not None or view.is_replaced(view.me)
    if challenge <= view.elected_in(view.me.shard_id) or is_yielding:
        election.candidacy = None
        return
    candidacy = election.candidacy = election.candidacy or Candidacy(view.myself, core.now, 0)
    if core.now >= candidacy.ask_again_at:
        if candidacy.epoch < challenge or _is_lost(core, candidacy):
            candidacy.epoch, candidacy.asked_at, candidacy.votes = choose_epoch(core, view.me), core.now, {}
            core.set_view(view.in_epoch(candidacy.epoch))
        _request(core, candidacy)
    election.due = candidacy.ask_again_at


def receive_open_vote(core: Core, epoch: int) -> None:
    """A voter refuses to back this primary, because it has voted in this epoch."""
    if core.view.me.is_primary and core.as_id.votes.challenged_in < epoch <= core.view.current_epoch:
        core.as_id.votes.challenged_in = epoch
        stand_again(core)


def _needs_failover(core: Core, me: Node, primary: Node) -> bool:
    """Whether the primary needs replacing and this replica is eligible."""
    if not (core.manual.ordered or (primary.flags & FAIL and not me.flags & NOFAILOVER)):
        return False
    if reason := why_no_copy(core):
        _complain(core, f"this node has no copy of its shard, because {reason}.")
        return False
    if may_stand(core):
        return True
    _complain(core, "my copy is not in the in-sync set. CLUSTER FAILOVER TAKEOVER takes over, but can lose writes.")
    return False


def _complain(core: Core, reason: str) -> None:
    if core.now >= core.election.complained_at + LOG_INTERVAL:
        core.election.complained_at = core.now
        core.log("warning", f"Currently unable to failover: {reason}")


def _is_fresh(core: Core, primary: Node) -> bool:
    """Whether this replica's data is recent enough for a failover."""
    peer = core.peers[primary.id]
    stale = core.as_replica.staleness.staleness(max(peer.arrivals.last_on_outbound, peer.pings.seen_alive))
    limit = core.settings.staleness_limit
    if core.as_replica.staleness.whole and stale <= limit:
        return True
    what = f"is not a complete copy of my primary {primary.id}"
    if core.as_replica.staleness.whole:
        what = (
            f"lacks the last {stale:.1f} s of my primary {primary.id}, more than the {limit:.1f} s "
            "that cluster-replica-validity-factor allows"
        )
    _complain(core, f"my data {what}. CLUSTER FAILOVER FORCE takes over regardless.")
    return False


def _enter(core: Core, primary: Node) -> Candidacy:
    rank = 0 if core.manual.ordered else rank_of(core, primary.id)
    candidacy = Candidacy(primary.id, core.now + rank * ELECTION_ROUND, rank)
    if rank:
        core.log("notice", f"Start of election delayed for {rank * ELECTION_ROUND:.1f} seconds (rank #{rank}).")
    return candidacy


def _enter_again(core: Core, primary: Node, lost: Candidacy) -> Candidacy:
    """Stagger the retries of competing candidates by the life of a vote, so that the best-ranked one runs alone."""
    candidacy = _enter(core, primary)
    candidacy.vote_seconds = lost.vote_seconds
    candidacy.election_at = core.now + candidacy.rank * lost.vote_seconds + core.rng.random() * ELECTION_ROUND
    return candidacy


def choose_epoch(core: Core, primary: Node) -> int:
    """Return the next epoch of this shard. The shards take turns in the order of their slots."""
    view, state = core.view, slot_state_of_shard(core)
    first = 1 + (view.current_epoch if state is None else state.last_epoch(view.current_epoch))
    turn = sum(0 < node.slots < primary.slots for node in view.nodes.values())
    return first + (turn - first) % view.size if view.size else first


def rank_of(core: Core, primary: NodeId) -> int:
    """Return how many siblings stand for election before this replica. Those have more data, or equal data and a
    smaller ID. One outside the in-sync set cannot stand."""
    mine, noted, rank = (-core.data.offset, core.view.myself), guarding_set(core), 0
    for node in core.view.replicas_of(primary):
        peer = core.peers.get(node.id)
        may_win = not node.flags & (FAIL | NOFAILOVER) and (noted is None or noted.names(node.id))
        rank += peer is not None and may_win and (-peer.announced.offset, node.id) < mine
    return rank


def _reconsider(core: Core, candidacy: Candidacy) -> None:
    """Delay the election further if more siblings have turned out to be ahead of this replica, or if it has voted for
    one of them."""
    if core.manual.ordered:
        candidacy.election_at = core.now
        return
    rank = rank_of(core, candidacy.primary)
    if rank > candidacy.rank:
        candidacy.election_at += (rank - candidacy.rank) * ELECTION_ROUND
        candidacy.rank = rank
    if _voted_for_another(core, candidacy.primary, core.view.myself):
        candidacy.election_at = max(candidacy.election_at, core.peers[candidacy.primary].vote.counts_until)


def _become_candidate(core: Core, candidacy: Candidacy) -> None:
    candidacy.epoch = choose_epoch(core, core.view.nodes[candidacy.primary])
    candidacy.asked_at = core.now
    primary = core.peers[candidacy.primary]
    core.set_view(core.view.but(current_epoch=candidacy.epoch))
    core.log("notice", f"Starting a failover election for epoch {candidacy.epoch}.")
    if core.view.nodes[primary.id].flags & FAIL and primary.pings.acked <= primary.failure.failed_at:
        # FAIL may not have reached every voter, so send it ahead of the vote request. Skip that if the primary has
        # answered since: nodes that cleared FAIL would set it again.
        for node in acceptors(core.view):
            core.send_to(node, Fail(core.header, primary.id))
    _request(core, candidacy)


def _request(core: Core, candidacy: Candidacy) -> None:
    """Request the votes that are missing, or will not count much longer."""
    candidacy.ask_again_at = max(
        core.now + QUICK_ANSWER, min(next_attempt(core, candidacy.asked_at), core.now + candidacy.vote_seconds / 2)
    )
    view, votes, seconds = core.view, candidacy.votes, candidacy.vote_seconds
    message, proof = AuthRequest(core.header, core.now, candidacy.epoch, seconds), evidence(core)
    if not _refusal(core, message):
        _vote(core, message)
        votes[view.myself] = core.now + seconds
    for peer in core.peers.values():
        if view.votes(view.nodes[peer.id]) and core.now >= votes.get(peer.id, 0.0) - seconds / 2:
            if proof is not None:
                core.send_to(peer.id, proof)
            core.send_to(peer.id, message)
            if core.now > candidacy.asked_at:
                ping_unless_asked(core, peer)
    _count(core, candidacy)


def _is_lost(core: Core, candidacy: Candidacy) -> bool:
    """Whether this epoch cannot be won any more. Rounds are short, because siblings can split the votes. They
    grow with the life of a vote while the voters are slow."""
    view, shortest = core.view, min(max(ELECTION_ROUND, core.settings.node_timeout * SILENCE), VOTE_LIFE)
    if core.now < candidacy.asked_at + max(shortest, candidacy.vote_seconds - VOTE_LIFE):
        return False
    refused = possible = 0
    for node in filter(view.votes, view.nodes.values()):
        heard = core.now if node.id == view.myself else core.peers[node.id].pings.acked
        if heard >= candidacy.votes.get(node.id, candidacy.asked_at + shortest / 2):
            refused += 1
        else:
            possible += not node.flags & FAILING
    return refused > 0 and possible < view.quorum


def receive_vote(core: Core, voter: Peer, vote: AuthAck) -> None:
    """Count a vote if it is valid. A late one asks for longer votes, even if its election is over."""
    candidacy = core.election.candidacy
    if candidacy is None or not core.view.votes(core.view.nodes[voter.id]):
        return
    if core.now > vote.sent + vote.seconds / 2:
        candidacy.vote_seconds = max(candidacy.vote_seconds, min(2 * vote.seconds, LONGEST_VOTE_LIFE))
    if candidacy.epoch and vote.epoch == candidacy.epoch and candidacy.asked_at <= vote.sent <= core.now:
        candidacy.votes[voter.id] = max(vote.sent + vote.seconds, candidacy.votes.get(voter.id, 0.0))
        voter.pings.record_answer(vote.sent)
        _count(core, candidacy)


def _count(core: Core, candidacy: Candidacy) -> None:
    if sum(core.now < until for until in candidacy.votes.values()) < core.view.quorum:
        return
    if candidacy.primary == core.view.myself:
        core.log("notice", f"Elected again in epoch {candidacy.epoch}, after an election without a known winner.")
        core.set_view(core.view.led_by(core.view.me.shard_id, Leader(candidacy.epoch, core.view.myself)))
        core.election.candidacy = None
        announce(core)
        renew_lease_now(core)
        return
    core.log("notice", f"Failover election won: I'm the new master, epoch {candidacy.epoch}.")
    if core.view.voter_list.ids:
        # The promotion grants a lease only while the primary is known to be paused, and no other replica can win.
        core.as_primary.leases.grant(min(core.manual.paused_until, sorted(candidacy.votes.values())[-core.view.quorum]))
    if core.now < core.manual.paused_until:
        core.replies.record_handover(core.now)
    become_primary(core, candidacy.epoch)


def become_primary(core: Core, epoch: int) -> None:
    """Lead this shard from ``epoch`` on, take over its slots, and broadcast the change."""
    me = core.view.me
    assert me.is_replica
    core.set_view(core.view.promote(me.id).amend(me.id, config_epoch=epoch).led_by(me.shard_id, Leader(epoch, me.id)))
    core.out.append(Follow(None))
    inherit_slots(core)
    announce(core)


# The voter ----------------------------------------------------------------------------------------------------------


def receive_vote_request(core: Core, candidate: Peer, request: AuthRequest, link: int) -> None:
    """Grant a replica's vote request, or log why it is denied."""
    named = f"{candidate.id} ({core.view.nodes[candidate.id].human_nodename})"
    if refusal := _refusal(core, request):
        core.log("warning", f"Failover auth denied to {named} for epoch {request.epoch}: {refusal}")
        _break_tie(core, candidate.id, request.header, request.epoch)
        return
    if (request.epoch, candidate.id) not in core.as_id.votes.last_votes.values():
        core.log("notice", f"Failover auth granted to {named} for epoch {request.epoch}")
    _vote(core, request)
    core.send(link, AuthAck(core.header, request.sent, request.epoch, request.seconds))


def _break_tie(core: Core, rival: NodeId, header: Header, epoch: int) -> None:
    """If two siblings have each voted for themselves in one epoch, the better one asks again at once."""
    candidacy = core.election.candidacy
    if candidacy is None or candidacy.epoch != epoch or core.view.myself not in candidacy.votes:
        return
    if candidacy.primary == header.primary and (-core.data.offset, core.view.myself) < (-header.offset, rival):
        core.election.candidacy = Candidacy(candidacy.primary, core.now, rank_of(core, candidacy.primary))


def _vote(core: Core, request: AuthRequest) -> None:
    candidate, until = request.header.sender, core.now + request.seconds
    primary = core.peers.get(core.view.nodes[candidate].primary or "")
    if (
        core.election.candidacy is not None
        and core.view.myself in core.election.candidacy.votes
        and _is_rival(core, candidate)
    ):
        core.election.candidacy = None  # it gives up its own election
    if primary is not None:
        _keep_backing(core, core.view.nodes[primary.id])
        primary.vote.counts_until, primary.vote.candidate = max(until, primary.vote.counts_until), candidate
        if not request.header.mflags & FORCEACK:
            primary.vote.opposed_until = primary.vote.counts_until
    runs_until = until if request.header.mflags & FORCEACK else 0
    cast_vote(core, candidate, request.epoch, request.header.shard_id, runs_until, request.header.offset)


def _is_rival(core: Core, node: NodeId) -> bool:
    return node != core.view.myself and core.view.nodes[node].shard_id == core.view.me.shard_id


def _refusal(core: Core, request: AuthRequest) -> str:
    """Why a candidate does not get the vote; empty if it does."""
    header = request.header
    if reason := ballot_refusal(core, header.sender, request.epoch, header.voters, header.shard_id):
        return reason
    if _is_invalid(core, request):
        return "its request is invalid or out of date"
    if header.flags & MASTER:
        return "another node may be replacing it" if _is_contested(core, header) else ""
    node = core.view.nodes[header.sender]
    if (primary := core.view.nodes.get(node.primary or "")) is None:
        return "it is a primary, or its primary is not known"
    against_failover = _against_manual_failover if header.mflags & FORCEACK else _against_automatic_failover
    return (
        _follows_no_leader(core, primary, header)
        or against_failover(core, primary, header)
        or _has_a_rival(core, primary, header)
        or _claims_stale_slots(core, header)
        or reason_to_refuse(core, node)
    )


def _is_invalid(core: Core, request: AuthRequest) -> bool:
    last_epoch = max(request.header.config_epoch, core.view.elected_in(request.header.shard_id))
    return not 0 < request.seconds <= LONGEST_VOTE_LIFE or request.epoch <= last_epoch


def _is_contested(core: Core, header: Header) -> bool:
    """Whether a primary that asks to be elected again has a successor, or may be about to get one."""
    return has_successor(core, header) or _voted_for_another(core, header.sender, header.sender)


def _follows_no_leader(core: Core, primary: Node, header: Header) -> str:
    leader = core.view.leaders.get(header.shard_id)
    return "its primary does not lead its shard" if leader is not None and leader.node != primary.id else ""


def _against_automatic_failover(core: Core, primary: Node, header: Header) -> str:
    """The primary must have failed and have no lease from this node, and the candidate must have the data."""
    if not primary.flags & FAIL:
        return "its primary is up"
    if reason := _backs_another(core, primary, header.sender) or _has_more_data(core, primary.id, header):
        return reason
    if header.offset < core.peers[primary.id].announced.fence:
        return "it has missed a handover of slots. CLUSTER FAILOVER FORCE takes over regardless"
    return "I recently voted for its primary" if _seconds_on_my_vote(core, primary) else ""


def _against_manual_failover(core: Core, primary: Node, header: Header) -> str:
    """The operator has chosen the candidate, so only the lease of an earlier primary stands in its way."""
    return _backs_a_predecessor(core, primary, header.sender)


def _has_a_rival(core: Core, primary: Node, header: Header) -> str:
    is_bound = _voted_for_another(core, primary.id, header.sender)
    return "I recently voted for another replica of its primary" if is_bound else ""


def _claims_stale_slots(core: Core, header: Header) -> str:
    owner = outranking_owner(core, header)
    return "" if owner is None else f"it claims slots that {owner.id} has under a greater epoch"


def _backs_another(core: Core, primary: Node, candidate: NodeId) -> str:
    return core.promises.reason_to_refuse(primary.shard_id, candidate, core.now)


def _backs_a_predecessor(core: Core, primary: Node, candidate: NodeId) -> str:
    """The winner of a manual failover serves at once, because its primary is paused (``_count``). That is safe only if
    no earlier primary still has a lease."""
    is_another = core.view.voter_list.ids and _backs_another(core, primary, candidate)
    return _backs_another(core, primary, primary.id) if is_another else ""


def _seconds_on_my_vote(core: Core, primary: Node) -> float:
    """Return for how long this node's vote in a manual failover still counts as the primary's lease (``_count``)."""
    votes, shard = core.as_id.votes, primary.shard_id
    seconds = votes.running_until.get(shard, 0.0) - core.now
    return seconds if seconds > 0 and core.view.voter_list.ids and votes.last_votes[shard][1] == primary.id else 0.0


def _keep_backing(core: Core, primary: Node) -> None:
    """Turn a vote that still counts as the primary's lease into a promise, before the next vote replaces it. The winner
    of CLUSTER FAILOVER FORCE then gets no lease from this node while that primary may still serve."""
    shard, seconds = primary.shard_id, _seconds_on_my_vote(core, primary)
    if seconds and not _backs_another(core, primary, primary.id):
        core.promises.give(shard, primary.id, core.view.elected_in(shard), core.now, seconds)


def _has_more_data(core: Core, primary: NodeId, header: Header) -> str:
    standing = core.election.candidacy is not None and core.election.candidacy.primary == primary
    return "I stand too, with more data" if standing and core.data.offset > header.offset else ""


def _voted_for_another(core: Core, primary: NodeId, candidate: NodeId) -> bool:
    if primary == core.view.myself:  # It votes only in manual failovers, and has no record of itself as a peer.
        votes, shard = core.as_id.votes, core.view.me.shard_id
        return core.now < votes.running_until.get(shard, 0.0) and votes.last_votes[shard][1] != candidate
    peer = core.peers.get(primary)
    if peer is None or peer.vote.candidate in ("", candidate, core.view.myself):
        return False
    chosen = core.view.nodes.get(peer.vote.candidate)
    gone = chosen is None or bool(chosen.flags & FAIL)
    return not gone and core.now < peer.vote.counts_until
