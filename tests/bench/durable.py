"""What ``durability quorum`` costs: SET on a primary with one replica on the same machine, with the option and without,
in turns on the same nodes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from tests.support.processes import Node, Server, wait_for
from tests.support.replication import link_is_up, replication
from tests.support.wire import Client

from .clustered import cluster
from .measure import CLIENTS, Plan, Sample, median, run
from .workloads import BY_NAME

#: The share of its throughput that a primary keeps, by pipeline depth.
LEAST: Final = {16: 0.6}
ROUNDS: Final = 5


@dataclass(frozen=True, slots=True)
class Price:
    """SET from a number of clients at one pipeline depth, ``durability local`` and ``quorum``."""

    clients: int
    depth: int
    local: Sample
    quorum: Sample

    @property
    def share(self) -> float:
        """How much of the throughput is left."""
        return self.quorum.rps / self.local.rps


def compare(plan: Plan, progress: Callable[[str], None]) -> list[Price]:
    """Measure a single client for latency, then the usual number for throughput."""
    prices = []
    with (
        cluster(Node, 1) as [primary],
        Node(cluster_enabled="yes", save="", repl_diskless_sync_delay=0) as replica,
        primary.client() as client,
        replica.client() as other,
    ):
        _join(primary, client, other)
        for clients, depth in ((1, 1), *((CLIENTS, depth) for depth in plan.requests)):
            samples: dict[str, list[Sample]] = {"local": [], "quorum": []}
            for turn in range(max(plan.rounds, ROUNDS)):
                progress(f"durability: {clients} clients, depth {depth}, round {turn + 1}")
                for durability in samples if turn % 2 == 0 else reversed(samples):
                    _switch(client, other, durability)
                    count = {depth: plan.requests.get(depth, 100_000) // (10 if clients == 1 else 1)}
                    asked = Plan(plan.rounds, count, plan.pin)
                    samples[durability].append(run(primary, BY_NAME["set"], depth, asked, clients=clients))
            prices.append(Price(clients, depth, *map(median, samples.values())))
    return prices


def _join(primary: Server, client: Client, replica: Client) -> None:
    """Have a node replicate the only primary."""
    name = client.must("CLUSTER", "MYID")
    assert isinstance(name, bytes)
    replica.must("CLUSTER", "MEET", primary.host, primary.port)
    wait_for(lambda: replica("CLUSTER", "REPLICATE", name) == "OK", 30, "the replica knows its primary")
    wait_for(lambda: link_is_up(replica), 30, "the replica is linked")


def _switch(client: Client, replica: Client, durability: str) -> None:
    for node in (client, replica):
        node.must("CONFIG", "SET", "durability", durability)
    if durability == "quorum":
        wait_for(lambda: replication(client).get("durability_copies_in_sync") == "2", 30, "both copies are in sync")


def missed(prices: Sequence[Price]) -> list[str]:
    """One sentence for each missed target."""
    return [
        f"depth {price.depth}: durability by quorum leaves {price.share:.2f} of SET, promised {LEAST[price.depth]:.2f}"
        for price in prices
        if price.clients > 1 and price.share < LEAST.get(price.depth, 0.0)
    ]


def as_table(prices: Sequence[Price]) -> str:
    """Throughput, and the primary's CPU time for a write."""
    head = f"{'SET, 1 replica':<16}{'depth':>6}{'local':>10}{'quorum':>10}{'share':>7}{'us/op':>8}{'quorum':>8}"
    lines = [head, "-" * len(head)]
    lines += [
        f"{f'{price.clients} clients':<16}{price.depth:>6}{price.local.rps:>10,.0f}{price.quorum.rps:>10,.0f}"
        f"{price.share:>7.2f}{price.local.cpu_us:>8.2f}{price.quorum.cpu_us:>8.2f}"
        for price in prices
    ]
    return "\n".join(lines)
