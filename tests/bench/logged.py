"""The cost of the AOF: SET with ``appendfsync everysec`` and without an AOF, on a node and on redis-server."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .measure import SETTINGS, Plan, Sample, median, run
from .workloads import BY_NAME

#: The share of its throughput that a node may lose.
MOST: Final = 0.25
ROUNDS: Final = 5


@dataclass(frozen=True, slots=True)
class Cost:
    """SET at one pipeline depth, without and with an AOF."""

    server: str
    depth: int
    without: Sample
    with_log: Sample

    @property
    def share(self) -> float:
        """The share of throughput that the AOF costs, by server CPU time, which other load affects least."""
        return 1.0 - self.without.cpu_us / self.with_log.cpu_us


def compare(plan: Plan, progress: Callable[[str], None]) -> list[Cost]:
    """Measure both servers."""
    return [cost for kind in (Node, Redis) for cost in _costs(kind, plan, progress)]


def _costs(kind: type[Server], plan: Plan, progress: Callable[[str], None]) -> list[Cost]:
    with kind(**SETTINGS) as without, kind(**(SETTINGS | {"appendonly": "yes"})) as with_log:
        servers = (without, with_log)
        if plan.pin:
            for server in servers:
                os.sched_setaffinity(server.pid, {0})
        costs = []
        for depth in plan.requests:
            samples: dict[Server, list[Sample]] = {without: [], with_log: []}
            for turn in range(max(plan.rounds, ROUNDS)):
                progress(f"log of writes: {kind.__name__.lower()}, depth {depth}, round {turn + 1}")
                for server in servers if turn % 2 == 0 else servers[::-1]:
                    samples[server].append(run(server, BY_NAME["set"], depth, plan))
            costs.append(Cost(kind.__name__.lower(), depth, median(samples[without]), median(samples[with_log])))
        return costs


def missed(costs: Sequence[Cost]) -> list[str]:
    """One sentence for each depth at which the node's AOF costs too much."""
    return [
        f"depth {cost.depth}: the log costs {cost.share:.0%} of SET, promised {MOST:.0%} at most"
        for cost in costs
        if cost.server == "node" and cost.share > MOST
    ]


def as_table(costs: Sequence[Cost]) -> str:
    """Both servers, by depth."""
    lines = [f"{'SET, everysec':<14}{'depth':>6}{'us/op':>8}{'logged':>8}{'rps':>10}{'logged':>10}{'cost':>7}"]
    lines.append("-" * len(lines[0]))
    lines += [
        f"{cost.server:<14}{cost.depth:>6}{cost.without.cpu_us:>8.2f}{cost.with_log.cpu_us:>8.2f}"
        f"{cost.without.rps:>10,.0f}{cost.with_log.rps:>10,.0f}{cost.share:>7.0%}"
        for cost in costs
    ]
    return "\n".join(lines)
