"""Decides which nodes are the *acceptors*, who accept a shard's leader and record its in-sync set.

``quorum/durability.py`` has the protocol. The voter list says whose majority it needs:

- Without a list, a leader needs most of all nodes.
- With a list it needs only most voters. The other nodes are told of each set, but promise nothing.

A majority of new acceptors must know what earlier majorities have decided. Three rules ensure that:

1. A leader counts only the answers to requests that it has sent under its present list (``quorum/lease.py``).
2. Before each change of the list, the node that makes it gathers the records of a majority, and has a majority store
   their sum. A new voter must have stored it too (``changes.py``).
3. The switch from all nodes to the voters takes two such changes. Until the second one, both majorities count.

``tests/model/acceptors.pml`` checks these rules. It also shows that they fail if an operator forces new voters on the
cluster. To lose as little as possible then, both majorities count again until most nodes have told their records. A
list that follows the primaries does without that, because it must serve wherever Redis Cluster does.
"""

from collections.abc import Collection, Container, Mapping
from typing import TYPE_CHECKING

from ..topology.nodes import FAILING, NodeId
from .records import ALL_NODES, SWITCHING, VOTERS
from .unlisted import all_nodes

if TYPE_CHECKING:
    from ..topology.view import ClusterView


def acceptors(view: ClusterView) -> Collection[NodeId]:
    """Return the acceptors, failed ones included."""
    if view.voter_list.acceptors == VOTERS:
        return view.voter_list.ids
    return all_nodes(view)


def reached_by_majority(view: ClusterView, values: Mapping[NodeId, float]) -> float:
    """Return the greatest value that most acceptors and most listed voters have reached. A missing value is 0."""
    groups = filter(None, (acceptors(view), view.voter_list.ids))
    return min(sorted([values.get(node, 0.0) for node in group])[(len(group) - 1) // 2] for group in groups)


def are_majority(view: ClusterView, nodes: Container[NodeId]) -> bool:
    """Whether these nodes are enough to accept a leader or to record a set."""
    return bool(reached_by_majority(view, {node: node in nodes for node in acceptors(view)}))


def is_majority_reachable(view: ClusterView) -> bool:
    """Whether the nodes that this one does not suspect are enough for that."""
    return are_majority(view, _reachable(view))


def _reachable(view: ClusterView) -> set[NodeId]:
    return {node.id for node in view.nodes.values() if not node.flags & FAILING}


def have_all_records(view: ClusterView, nodes: Container[NodeId]) -> bool:
    """Whether these nodes together know every set that a majority has recorded. If most primaries know none, the
    cluster has not had quorum durability. Its dead nodes then need not tell their records."""
    if view.voter_list.follows and not any(noted.copies for noted in view.in_sync.values()):
        return sum(voter in nodes for voter in view.voter_list.ids) >= view.quorum
    return are_majority(view, nodes)


def next_acceptors(view: ClusterView) -> int:
    """Return the kind of acceptors that the next voter list should have."""
    present = view.voter_list.acceptors
    if present == ALL_NODES or (present == SWITCHING and not have_all_records(view, _reachable(view))):
        return SWITCHING
    return VOTERS
