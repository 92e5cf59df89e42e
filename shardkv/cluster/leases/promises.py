"""Records which node of each shard this node has promised to back. It backs one at a time, until the promise runs out
or is given back.

Two things are such a promise: the write lease that a voter grants (``voters/leases.py``), and the lease of a shard's
leader (``quorum/durability.py``). While a promise runs, this node gives no other node of that shard a lease,
leadership, or a vote in an automatic failover.
"""

from math import ceil
from typing import NamedTuple

from ..topology.nodes import NodeId
from ..topology.view import ClusterView


class Promise(NamedTuple):
    """A promise to one node. ``epoch`` is that of the node's election."""

    node: NodeId
    epoch: int
    until: float
    seconds: float
    """The length of the lease that ends at ``until``."""


class Promises:
    """This node's promises, by shard. Times are on the machine's clock."""

    def __init__(self, view: ClusterView, now: float, seconds: float) -> None:
        """nodes.conf says to whom this node has made promises, and how long the longest is. After a restart, each
        is assumed to run for that many ``seconds`` more."""
        until = now + seconds
        self._by_shard = {shard: Promise(*holder, until, seconds) for shard, holder in view.holders.items()}
        for shard, noted in view.in_sync.items():
            known = self._by_shard.get(shard)
            if noted.copies and (known is None or known.node != noted.leader):
                # If they are two nodes, it is not known which of them has the promise.
                self._by_shard[shard] = Promise("" if known else noted.leader, noted.term, until, seconds)

    def reason_to_refuse(self, shard: str, node: NodeId, now: float) -> str:
        """Why this node cannot back ``node`` now; empty if it can."""
        promise = self._by_shard.get(shard)
        if promise is None or promise.node == node or now >= promise.until:
            return ""
        return f"{promise.node or 'another node'} has my lease for another {promise.until - now:.1f} s"

    def give(self, shard: str, node: NodeId, epoch: int, now: float, seconds: float) -> None:
        """Promise to back a node. The caller must have checked that no other promise stands in the way."""
        assert not self.reason_to_refuse(shard, node, now)
        earlier = self._by_shard.get(shard)
        end = (
            (earlier.until, earlier.seconds) if earlier and earlier.until > now + seconds else (now + seconds, seconds)
        )
        self._by_shard[shard] = Promise(node, epoch, *end)

    def backed_nodes(self, now: float) -> list[NodeId]:
        """Return the nodes whose promises have not run out."""
        return [each.node for each in self._by_shard.values() if now < each.until]

    def longest_ms(self, now: float) -> int:
        """Return the length of the longest lease that has not ended."""
        return ceil(1000 * max((each.seconds for each in self._by_shard.values() if now < each.until), default=0))

    def take_back(self, shard: str, node: NodeId, epoch: int) -> None:
        """Forget the promise to a node that has become the replica of a primary that was elected in this epoch."""
        promise = self._by_shard.get(shard)
        if promise is not None and promise.node == node and epoch > promise.epoch:
            del self._by_shard[shard]

    def break_for(self, shard: str, node: NodeId) -> None:
        """Forget a promise that stands in the way of a node, although its holder may still rely on it."""
        if shard in self._by_shard and self._by_shard[shard].node != node:
            del self._by_shard[shard]

    def take_back_all(self, node: NodeId) -> None:
        """Forget the promises that this node has made to itself, because it needs no lease any more."""
        self._by_shard = {shard: promise for shard, promise in self._by_shard.items() if promise.node != node}
