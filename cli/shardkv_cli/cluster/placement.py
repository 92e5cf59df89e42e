"""Where the copies of a shard, the primaries and the votes belong. No I/O.

Nodes fail together if they share a host, which is an IP address, or an ``availability-zone``. ``overlap`` measures
that, and every command that places a node minimizes it. In this module a shard is the list of its live nodes, with the
primary first.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple, Protocol, TypeVar


class Placed(Protocol):
    """A node with its host, and its zone, which is empty if it has none."""

    @property
    def host(self) -> str: ...
    @property
    def zone(self) -> str: ...


N = TypeVar("N", bound=Placed)


class Overlap(NamedTuple):
    """How many other nodes are lost with a node's host, and how many with its zone. Less is better."""

    host: int
    zone: int


def overlap(node: Placed, nodes: Iterable[Placed]) -> Overlap:
    """Count the nodes that fail together with ``node``, which may be among them."""
    others = [other for other in nodes if other is not node]
    return Overlap(
        sum(other.host == node.host for other in others), sum(other.zone == node.zone != "" for other in others)
    )


def choose_shard(node: Placed, shards: Sequence[list[N]]) -> list[N]:
    """The shard that gets a further replica: of those with the fewest copies, the one that it overlaps least.

    The next node will probably come from the host with the fewest nodes, so that host's shards are served first.
    """
    nodes_on = Counter(copy.host for shard in shards for copy in shard)
    return min(shards, key=lambda shard: (len(shard), overlap(node, shard), sum(nodes_on[copy.host] for copy in shard)))


def choose_apart(nodes: Sequence[N], count: int) -> list[N]:
    """``count`` of the nodes that overlap as little as possible. Among equals, the earlier ones are chosen."""
    left, chosen = list(nodes), list[N]()
    while left and len(chosen) < count:
        chosen.append(left.pop(min(range(len(left)), key=lambda at: overlap(left[at], chosen))))
    return chosen


def uneven_primaries(shards: Sequence[list[N]], hosts: Iterable[str]) -> Iterator[tuple[str, list[list[N]]]]:
    """Each host, with the shards whose primary is on a host that has at least two primaries more. The host with the
    fewest primaries comes first, and so do the shards of the host with the most."""
    counts = Counter(shard[0].host for shard in shards)
    for host in sorted(set(hosts), key=lambda host: (counts[host], host)):
        if crowded := [shard for shard in shards if counts[shard[0].host] >= counts[host] + 2]:
            yield host, sorted(crowded, key=lambda shard: -counts[shard[0].host])


def spreading_failovers(shards: Sequence[list[N]]) -> list[tuple[N, N]]:
    """The failovers that spread the primaries over the hosts, each as the replica and the primary that it replaces."""
    planned, hosts = [list(shard) for shard in shards], {node.host for shard in shards for node in shard}

    def promote_one() -> bool:
        for host, crowded in uneven_primaries(planned, hosts):
            for shard in crowded:
                for at, node in enumerate(shard):
                    if node.host == host:
                        shard.insert(0, shard.pop(at))
                        return True
        return False

    while promote_one():
        pass
    return [(new[0], old[0]) for new, old in zip(planned, shards, strict=True) if new[0] is not old[0]]
