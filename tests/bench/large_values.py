"""SET and GET of large values in pipelines, where copying the bytes is most of the work."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node

from .measure import SETTINGS, Plan, Row, in_turns, run
from .workloads import Workload

#: Target throughput relative to redis-server.
LEAST: Final = 1.0
KILOBYTES: Final = (100, 300, 1000)
_DEPTH: Final = 16
_KEYS: Final = 100
_CLIENTS: Final = 10


def compare(plan: Plan, progress: Callable[[str], None]) -> list[Row]:
    """Measure both servers alternately with each size."""
    rows = []
    with Node(**SETTINGS) as node, Redis(**SETTINGS) as redis:
        for kilobytes in KILOBYTES:
            for test in ("set", "get"):
                progress(name := f"{test} of {kilobytes} KB")
                workload = Workload(test, (), weight=kilobytes, size=kilobytes * 1000)
                measure = partial(run, workload=workload, depth=_DEPTH, plan=plan, keyspace=_KEYS, clients=_CLIENTS)
                rows.append(Row(name, _DEPTH, *in_turns(node, redis, plan.rounds, measure, 0)))
    return rows


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each missed target."""
    return [
        f"{row.test}: {row.ratio:.2f} of redis-server's throughput, the goal {LEAST}"
        for row in rows
        if row.ratio < LEAST
    ]
