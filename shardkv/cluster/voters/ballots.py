"""The conditions for any vote, whether for a failover or for a change of voters.

A voter has one vote for each shard in an epoch, so the failovers of different shards do not compete. A change of voters
concerns all shards, and so uses up all votes of its epoch and of the earlier ones.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from .records import NO_LIST, VoterList

if TYPE_CHECKING:
    from ..core import Core
    from ..nodes import NodeId


def ballot_refusal(core: Core, candidate: NodeId, epoch: int, theirs: VoterList | None, shard: str = "") -> str:
    """Return why a node whose voter list is ``theirs`` gets no vote in ``epoch``, or an empty string if it may get
    one. Without ``shard``, the vote is for a change of voters."""
    view = core.view
    if not view.votes(view.me):
        return "I'm not a voter" if view.voter_list.ids else "I'm not a primary with slots"
    if epoch > view.current_epoch or (not shard and epoch < view.current_epoch):
        return f"reqEpoch ({epoch}) is not curEpoch({view.current_epoch})"
    if _has_voted(core, shard, epoch, candidate):
        return "already voted in this epoch"
    if _is_older(theirs or NO_LIST, view.voter_list):
        return "its list of voters is out of date"
    return ""


def _has_voted(core: Core, shard: str, epoch: int, candidate: NodeId) -> bool:
    last = core.election.last_votes.get(shard, (0, ""))
    closed = core.election.closed_epoch if shard else core.view.last_vote_epoch
    return epoch <= max(closed, last[0]) and last != (epoch, candidate)


def _is_older(theirs: VoterList, mine: VoterList) -> bool:
    return theirs < mine


def cast_vote(core: Core, candidate: NodeId, epoch: int, shard: str = "") -> None:
    """Record a vote. The greatest epoch of any vote is on disk before any message that follows."""
    if epoch > core.view.last_vote_epoch:
        core.set_view(core.view.but(last_vote_epoch=epoch))
    core.election.record_vote(shard, epoch, candidate)
