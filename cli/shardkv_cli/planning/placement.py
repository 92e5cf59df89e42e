"""Where the copies of a shard, the primaries and the votes belong. No I/O.

Nodes fail together if they share a host, which is an IP address, or an ``availability-zone``. ``overlap`` measures
that, and every command that places a node minimizes it. In this module a shard is the list of its live nodes, with the
primary first.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from itertools import product
from typing import NamedTuple, Protocol


class Placed(Protocol):
    """A node with its host, and its zone, which is empty if it has none."""

    @property
    def host(self) -> str: ...
    @property
    def zone(self) -> str: ...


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


def choose_shard[N: Placed](node: Placed, shards: Sequence[list[N]]) -> list[N]:
    """The shard that gets a further replica: of those with the fewest copies, the one that it overlaps least.

    The next node will probably come from the host with the fewest nodes, so that host's shards are served first.
    """
    nodes_on = Counter(copy.host for shard in shards for copy in shard)
    return min(shards, key=lambda shard: (len(shard), overlap(node, shard), sum(nodes_on[copy.host] for copy in shard)))


def choose_apart[N: Placed](nodes: Sequence[N], count: int) -> list[N]:
    """``count`` of the nodes that overlap as little as possible. Among equals, the earlier ones are chosen."""
    left, chosen = list(nodes), list[N]()
    while left and len(chosen) < count:
        chosen.append(left.pop(min(range(len(left)), key=lambda at: overlap(left[at], chosen))))
    return chosen


def uneven_primaries[N: Placed](shards: Sequence[list[N]], hosts: Iterable[str]) -> Iterator[tuple[str, list[list[N]]]]:
    """Each host, with the shards whose primary is on a host that has at least two primaries more. The host with the
    fewest primaries comes first, and so do the shards of the host with the most."""
    counts = Counter(shard[0].host for shard in shards)
    for host in sorted(set(hosts), key=lambda host: (counts[host], host)):
        if crowded := [shard for shard in shards if counts[shard[0].host] >= counts[host] + 2]:
            yield host, sorted(crowded, key=lambda shard: -counts[shard[0].host])


def next_failover[N: Placed](shards: Sequence[list[N]]) -> tuple[list[N], N] | None:
    """A shard and its replica to promote, if failovers can spread the primaries more evenly over the hosts.

    Say that A has two primaries and C none, but C has only a replica of B's primary. Then C takes over from B, and B
    from A. This returns the first failover of the shortest such chain.
    """
    counts = Counter(shard[0].host for shard in shards)
    copies_on: dict[str, list[tuple[list[N], N]]] = {}
    for shard in sorted(shards, key=lambda shard: -counts[shard[0].host]):
        for node in shard:
            copies_on.setdefault(node.host, []).append((shard, node))
    chains = []
    for needy, _ in uneven_primaries(shards, copies_on):
        paths: dict[str, list[tuple[list[N], N]]] = {needy: []}
        for host in (queue := [needy]):
            for shard, node in copies_on[host]:
                if shard[0].host not in paths:
                    paths[shard[0].host] = [*paths[host], (shard, node)]
                    queue.append(shard[0].host)
        chains += [path for host, path in paths.items() if counts[host] >= counts[needy] + 2]
    return min(chains, key=len)[0] if chains else None


def spreading_failovers[N: Placed](shards: Sequence[list[N]]) -> list[tuple[N, N]]:
    """The failovers that spread the primaries over the hosts, each as the replica and the primary that it replaces."""
    planned = [list(shard) for shard in shards]
    while (failover := next_failover(planned)) is not None:
        shard, replica = failover
        shard[:] = [replica, *_without(shard, replica)]
    return [(new[0], old[0]) for new, old in zip(planned, shards, strict=True) if new[0] is not old[0]]


def most_shards(nodes: Sequence[Placed], copies: int) -> int:
    """How many shards with so many copies these nodes can hold, if copies share a host only for a lack of hosts."""
    hosts = Counter(node.host for node in nodes)
    on_one_host = -(-copies // max(1, len(hosts)))
    return next(
        shards
        for shards in range(len(nodes) // copies, -1, -1)
        if sum(min(count, shards * on_one_host) for count in hosts.values()) >= shards * copies
    )


def most_shards_apart(nodes: Sequence[Placed], copies: int) -> int:
    """Like ``most_shards``, but if there are enough zones, each copy of a shard needs a zone of its own too."""
    zones = {node.zone for node in nodes}
    if "" in zones or len(zones) < copies:
        return most_shards(nodes, copies)
    return min(most_shards(nodes, copies), most_shards([_Place(node.zone, "") for node in nodes], copies))


class Flaws(NamedTuple):
    """A shard's missing copies, and its pairs of copies that share a host or a zone; or a change of these numbers."""

    missing: int = 0
    host: int = 0
    zone: int = 0

    def plus(self, other: Flaws, sign: int = 1) -> Flaws:
        return Flaws(self.missing + sign * other.missing, self.host + sign * other.host, self.zone + sign * other.zone)


class _Place(NamedTuple):
    host: str
    zone: str


def flaws(shard: Iterable[Placed], copies: int) -> Flaws:
    """The flaws of the best ``copies`` nodes of a shard. So a further node never makes a shard worse."""
    return _flaws(tuple(sorted((node.host, node.zone) for node in shard)), copies)


@lru_cache(maxsize=1 << 16)
def _flaws(places: tuple[tuple[str, str], ...], copies: int) -> Flaws:
    best = choose_apart([_Place(*place) for place in places], copies)
    shared = [overlap(place, best[:at]) for at, place in enumerate(best)]
    return Flaws(copies - len(best), sum(each.host for each in shared), sum(each.zone for each in shared))


class Improvement[N: Placed](NamedTuple):
    """``node`` joins the shard with the index ``joins``, for the sake of the shard ``helps``.

    If those are different shards, it takes the place of the node ``frees``, which can then join the other one.
    ``change`` is what both moves together do to the flaws of all shards.
    """

    node: N
    joins: int
    helps: int
    change: Flaws
    frees: N | None = None


def improvements[N: Placed](shards: Sequence[list[N]], spares: Sequence[N], copies: int) -> Iterator[Improvement[N]]:
    """The ways to lessen the flaws with a spare or a surplus copy. No shard falls below ``copies`` nodes by them.

    For example, the spares of a new host D cannot form a shard together. But one of them can join the shard on A, B and
    C, which frees that shard's node on A for the new shard.
    """
    before = [flaws(shard, copies) for shard in shards]

    def change(index: int, nodes: Iterable[N]) -> Flaws:
        return flaws(nodes, copies).plus(before[index], -1)

    free = [(spare, -1, Flaws()) for spare in {spare.host: spare for spare in reversed(spares)}.values()]
    for source, shard in enumerate(shards):
        free += [(node, source, change(source, _without(shard, node))) for node in shard if len(shard) > copies]
    # With fewer zones than copies every shard has flaws, and trying them all would be slow.
    fewest = flaws({node.host: node for nodes in (spares, *shards) for node in nodes}.values(), copies)
    needy = [index for index, found in enumerate(before) if found > (Flaws() if fewest.missing else fewest)]
    for (node, source, loss), helped in product(free, needy):
        rest, elsewhere = _without(shards[helped], node), Flaws() if helped == source else loss
        if (total := elsewhere.plus(change(helped, [*rest, node]))) < Flaws():
            yield Improvement(node, helped, helped, total)
        if loss.host or not any(overlap(node, rest)):
            continue
        for between, shard in enumerate(shards):
            for freed in shard if len(shard) >= copies and between not in (source, helped) else ():
                exchange = elsewhere.plus(change(between, [*_without(shard, freed), node]))
                if (total := exchange.plus(change(helped, [*rest, freed]))) < Flaws():
                    yield Improvement(node, between, helped, total, freed)


def _without[N: Placed](shard: Sequence[N], node: N) -> list[N]:
    return [other for other in shard if other is not node]
