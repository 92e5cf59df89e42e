"""Counts the answers to a leader's ``SyncRequest``: whether a majority has its set, and until when it has a lease.

``voters/acceptors.py`` says which majority that is. The voters' answers are also the primary's write lease
(``voters/leases.py``).
"""

from math import inf
from typing import TYPE_CHECKING

from ..bus.messages import SyncAck
from ..voters.acceptors import are_majority, reached_by_majority
from ..voters.leases import count_grant, end_of_lease
from .durability import is_recorded
from .state import Backing

if TYPE_CHECKING:
    from ..core import Core
    from ..topology.nodes import NodeId


def forget_answers(core: Core) -> None:
    """Begin to count anew, for another ballot or after the request to lead."""
    core.as_primary.backing = Backing(since=core.as_primary.backing.since)


def count_later_answers(core: Core) -> None:
    """Count only the answers to future requests, because the voter list or the node timeout has changed. The lease
    lasts meanwhile, but for one node timeout at most."""
    core.as_primary.backing = Backing(
        since=core.now, until=min(core.as_primary.backing.until, end_of_lease(core, core.now))
    )


def count_answer(core: Core, sender: NodeId, ack: SyncAck) -> None:
    """Count a node's agreement."""
    backing = core.as_primary.backing
    if ack.sent <= backing.since:
        return
    backing.numbers[sender] = max(backing.numbers.get(sender, 0), ack.number)
    if ack.number:
        backing.ends[sender] = max(backing.ends.get(sender, 0.0), end_of_lease(core, min(ack.sent, core.now)))
        if sender in core.view.voter_list.ids:
            count_grant(core, sender, backing.ends[sender])
        backing.counted_among = None
        update_lease(core)


def is_agreed(core: Core, number: int) -> bool:
    """Whether a majority has recorded this change of the set, or a later one. Number 0 is the request to lead."""
    view = core.view
    nodes = {node for node, recorded in core.as_primary.backing.numbers.items() if recorded >= number}
    if is_recorded(core, view.me.shard_id, (core.as_primary.leadership.term, view.myself, number)):
        nodes.add(view.myself)
    return are_majority(view, nodes)


def update_lease(core: Core) -> None:
    """Work out until when this leader has a lease. One that others have granted lasts to its end when nodes join."""
    view, backing = core.view, core.as_primary.backing
    if backing.counted_among is not view.nodes:
        until = reached_by_majority(view, {**backing.ends, view.myself: inf})
        backing.counted_among, backing.is_granted = view.nodes, bool(until)
        backing.until = until if backing.until == inf else max(until, backing.until)


def is_up_to_date(core: Core) -> bool:
    """Whether this leader waits for no majority, and the engine knows the end of its lease."""
    return (
        not core.as_primary.leadership.asked
        and core.as_primary.backing.is_granted
        and core.as_primary.backing.until == core.replies.order.until
    )


def granted_by_acceptors_until(core: Core) -> float:
    """When this leader's lease ends; 0 if it has none."""
    return core.as_primary.backing.until if core.as_primary.leadership.term else 0.0
