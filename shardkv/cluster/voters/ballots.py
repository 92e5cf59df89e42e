"""The conditions for any vote, whether for a failover or for a change of voters.

A voter has one vote for each shard in an epoch, so the failovers of different shards do not compete. A change of voters
concerns all shards, and so uses up all votes of its epoch and of the earlier ones.

A candidate may win, and be cut off before anyone hears of it. If the former primary simply went on, the winner would
replace it on its return, and undo all writes since. So a vote stays *open* until the voter knows a leader of that epoch
or a later one. Meanwhile the voter backs no primary of that shard, and the former one has to be elected again.
"""

from typing import TYPE_CHECKING

from .records import VoterList

if TYPE_CHECKING:
    from ..core import Core
    from ..topology.nodes import NodeId


def ballot_refusal(core: Core, candidate: NodeId, epoch: int, theirs: VoterList, shard: str = "") -> str:
    """Return why a node whose voter list is ``theirs`` gets no vote in ``epoch``, or an empty string if it may get
    one. Without ``shard``, the vote is for a change of voters."""
    view = core.view
    if not view.votes(view.me):
        return "I'm not a voter" if view.voter_list.ids else "I'm not a primary with slots"
    if epoch > view.current_epoch or (not shard and epoch < view.current_epoch):
        return f"reqEpoch ({epoch}) is not curEpoch({view.current_epoch})"
    if _has_voted(core, shard, epoch, candidate):
        return "already voted in this epoch"
    if _is_older(theirs, view.voter_list):
        return "its list of voters is out of date"
    return ""


def _has_voted(core: Core, shard: str, epoch: int, candidate: NodeId) -> bool:
    last = core.as_id.votes.last_votes.get(shard, (0, ""))
    closed = core.as_id.votes.closed_epoch if shard else core.view.last_vote_epoch
    return epoch <= max(closed, last[0]) and last != (epoch, candidate)


def _is_older(theirs: VoterList, mine: VoterList) -> bool:
    return theirs.version < mine.version


def cast_vote(core: Core, candidate: NodeId, epoch: int, shard: str = "", until: float = 0.0, offset: int = 0) -> None:
    """Record a vote, whose epoch is on disk before any message that follows. A manual failover runs ``until`` then.
    ``offset`` is the candidate's."""
    if epoch > core.view.last_vote_epoch:
        core.set_view(core.view.but(last_vote_epoch=epoch))
    if shard and epoch > core.view.open_votes.get(shard, 0):
        core.set_view(core.view.but(open_votes={**core.view.open_votes, shard: epoch}))
    core.as_id.votes.record_vote(shard, epoch, candidate, until, offset)


def open_vote(core: Core, shard: str) -> int:
    """Return the epoch of this node's open vote in a shard, or 0. A manual failover that is still running does not
    count, because its primary serves reads until the end. After FORCE that primary is not paused. So the vote counts as
    soon as it begins a handover that the candidate lacks. With a voter list, it therefore cannot give away a slot that
    the winner will serve."""
    epoch = core.view.open_votes.get(shard, 0)
    is_over = epoch and (core.now >= core.as_id.votes.running_until.get(shard, 0.0) or _is_fenced_out(core, shard))
    return epoch if is_over else 0


def _is_fenced_out(core: Core, shard: str) -> bool:
    """Whether this node's last candidate in a shard is behind the fence of its leader (``migration/fencing.py``)."""
    if (leader := core.view.leader_of(shard)) is None:
        return False
    fence = core.fence.offset if leader.id == core.view.myself else core.peers[leader.id].announced.fence
    return core.as_id.votes.voted_offsets.get(shard, 0) < fence
