"""The conditions for any vote, whether for a failover or for a change of voters."""

from __future__ import annotations

from typing import TYPE_CHECKING

from .records import NO_LIST, VoterList

if TYPE_CHECKING:
    from ..core import Core
    from ..nodes import NodeId


def ballot_refusal(core: Core, candidate: NodeId, epoch: int, theirs: VoterList | None) -> str:
    """Return why a node whose voter list is ``theirs`` gets no vote in ``epoch``, or an empty string if it may get
    one."""
    view = core.view
    if not view.votes(view.me):
        return "I'm not a voter" if view.voter_list.ids else "I'm not a primary with slots"
    if epoch < view.current_epoch:
        return f"reqEpoch ({epoch}) < curEpoch({view.current_epoch})"
    if _has_voted(core, candidate):
        return "already voted in this epoch"
    if _is_older(theirs or NO_LIST, view.voter_list):
        return "its list of voters is out of date"
    return ""


def _has_voted(core: Core, candidate: NodeId) -> bool:
    epoch = core.view.current_epoch
    return core.view.last_vote_epoch >= epoch and core.election.last_vote != (epoch, candidate)


def _is_older(theirs: VoterList, mine: VoterList) -> bool:
    return theirs < mine


def cast_vote(core: Core, candidate: NodeId) -> None:
    """Record this node's vote of the current epoch. It is on disk before any message that follows."""
    core.set_view(core.view.but(last_vote_epoch=core.view.current_epoch))
    core.election.record_vote(core.view.current_epoch, candidate)
