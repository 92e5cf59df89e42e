"""Whom this node backs in each shard: one node at a time, until the promise has run out or is given back.

A voter's write lease (``voters/leases.py``) and a leader's lease (``quorum/durability.py``) are both such a promise.
While it runs, no other node of the shard gets a lease, leadership or an unforced vote from this one.
"""

from __future__ import annotations

from typing import NamedTuple

from .nodes import NodeId
from .view import ClusterView

LEASE_MAX = 3600.0
"""In seconds; an upper bound for any sensible node timeout."""


class Promise(NamedTuple):
    """``epoch``: the config epoch of the node when it asked."""

    node: NodeId
    epoch: int
    until: float


class Promises:
    """The table. Times are on the machine's clock."""

    def __init__(self, view: ClusterView, until: float) -> None:
        """Promises are not stored, but their holders are. So after a restart each is taken to run to ``until``."""
        self._by_shard = {shard: Promise(*holder, until) for shard, holder in view.holders.items()}
        for shard, noted in view.in_sync.items():
            known = self._by_shard.get(shard)
            if noted.copies and (known is None or known.node != noted.leader):
                # If they are two nodes, it is not known which of them has the promise.
                self._by_shard[shard] = Promise("" if known else noted.leader, noted.term, until)

    def objection(self, shard: str, node: NodeId, now: float) -> str:
        """Why this node cannot back ``node`` now; empty if it can."""
        promise = self._by_shard.get(shard)
        if promise is None or promise.node == node or now >= promise.until:
            return ""
        return f"{promise.node or 'another node'} has my lease for another {promise.until - now:.1f} s"

    def give(self, shard: str, node: NodeId, epoch: int, now: float, seconds: float) -> None:
        """Back a node, against which there is no objection."""
        assert not self.objection(shard, node, now)
        earlier = self._by_shard.get(shard)
        self._by_shard[shard] = Promise(node, epoch, max(now + seconds, earlier.until if earlier else now))

    def take_back(self, shard: str, node: NodeId, epoch: int) -> None:
        """A node has become the replica of a primary with this config epoch, and needs no earlier promise."""
        promise = self._by_shard.get(shard)
        if promise is not None and promise.node == node and epoch > promise.epoch:
            del self._by_shard[shard]

    def take_back_all(self, node: NodeId) -> None:
        """This node itself has no slots any more."""
        self._by_shard = {shard: promise for shard, promise in self._by_shard.items() if promise.node != node}
