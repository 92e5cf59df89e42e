"""Counts the answers to a leader's ``SyncRequest``: whether a majority has its set, and until when it has a lease.

A majority of all nodes must record each set, and their answers are a lease. In a cluster with a voter list, the leader
renews that lease with the voters alone, under three rules:

1. A new leader has no lease until most voters have granted one. They have then recorded its ballot, and their promises
   to its predecessor have ended.
2. After each change of the voter list, a majority of all nodes must confirm the leader once more. New voters may not
   have heard of a successor.
3. The other nodes of the shard run version 0.8.0 or a later one, since older ones do not keep the first rule.

The voters' answers are also the primary's write lease (``voters/leases.py``). ``tests/model/leases.pml`` checks these
rules. It also shows that they fail if an operator forces new voters on the cluster while the old ones still run.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING

from ..bus.messages import SyncAck
from ..voters.leases import count_grant, end_of_lease
from .durability import is_recorded
from .state import Backing

if TYPE_CHECKING:
    from ..core import Core
    from ..nodes import NodeId


def forget_answers(core: Core) -> None:
    """Begin to count anew, for another ballot or after the request to lead."""
    core.backing = Backing(core.view.voter_list, timeout_changed_at=core.backing.timeout_changed_at)


def count_answer(core: Core, sender: NodeId, ack: SyncAck) -> None:
    """Count a node's agreement."""
    backing = core.backing
    number, until = backing.answers.get(sender, (-1, 0.0))
    if ack.number and ack.sent > backing.timeout_changed_at:
        until = max(until, end_of_lease(core, min(ack.sent, core.now)))
        if sender in core.view.voter_list.ids:
            count_grant(core, sender, until)
    backing.answers[sender] = (max(number, ack.number), until)
    if ack.number > number or not backing.is_by_voters:
        backing.majorities.clear()


def backed_by_most_nodes(core: Core, number: int) -> float | None:
    """Return None unless a majority of all nodes has recorded this change of the set, or a later one. Otherwise return
    a time until which the lease from that majority lasts."""
    view, backing = core.view, core.backing
    if backing.counted_among is not view.nodes:
        backing.counted_among, backing.majorities = view.nodes, {}
    needed = view.majority_of_nodes - is_recorded(core, view.me.shard_id, (core.leadership.term, view.myself, number))
    if (number, needed) not in backing.majorities:
        ends = [end for node, (noted, end) in backing.answers.items() if noted >= number and node in view.nodes]
        backing.majorities[number, needed] = None if len(ends) < needed else sorted([*ends, inf])[-needed - 1]
    return backing.majorities[number, needed]


def _backed_by_voters(core: Core) -> float:
    view, answers = core.view, core.backing.answers
    ends = [inf if voter == view.myself else answers.get(voter, (0, 0.0))[1] for voter in view.voter_list.ids]
    return sorted(ends)[-view.quorum] if ends else inf


def is_up_to_date(core: Core) -> bool:
    """Whether the answers since the last ``update_lease`` have changed neither a majority nor the lease."""
    backing = core.backing
    return backing.is_by_voters and bool(backing.majorities) and backing.until == _backed_by_voters(core)


def update_lease(core: Core) -> bool:
    """Work out until when this leader has a lease, and return whether it must ask all nodes again at once."""
    view, backing = core.view, core.backing
    if is_new_list := backing.voter_list != view.voter_list:
        backing.voter_list, backing.confirmed_after = view.voter_list, end_of_lease(core, core.now)
        core.replies.record_delay(core.now)
    by_nodes, by_voters = backed_by_most_nodes(core, 1) or 0.0, _backed_by_voters(core)
    backing.has_voters_consent |= bool(by_nodes and by_voters)
    backing.is_by_voters = (
        bool(view.voter_list.ids)
        and by_nodes > backing.confirmed_after
        and all(core.peers[node.id].announced.is_since_0_8 for node in view.shard_mates)
    )
    if backing.is_by_voters:
        backing.until = by_voters if by_voters < inf else core.leases.held.get(view.myself, 0.0)
    elif backing.has_voters_consent:
        # The voters' lease lasts to its end when nodes join, who may never have answered.
        backing.until = by_nodes if is_new_list or backing.until == inf else max(by_nodes, backing.until)
    return is_new_list


def shorten_lease(core: Core) -> None:
    """The node timeout has changed. The present lease never becomes longer than it was granted. It may become shorter,
    because a restarted node before 0.8.0 keeps its promises for only one node timeout."""
    backing, latest = core.backing, end_of_lease(core, core.now)
    backing.answers = {node: (number, min(end, latest)) for node, (number, end) in backing.answers.items()}
    backing.majorities, backing.until = {}, min(backing.until, latest)
    backing.timeout_changed_at, backing.confirmed_after = core.now, latest


def leads_until(core: Core) -> float:
    """When this leader's lease ends; 0 if it has none."""
    return core.backing.until if core.leadership.term else 0.0
