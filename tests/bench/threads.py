"""``io-threads`` beside Valkey 9.1, by CPU time per thread: the busiest one limits a machine that has enough cores."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from typing import Final

from tests.support.oracle import Valkey
from tests.support.processes import Node, Server

from .measure import SETTINGS, Plan, run
from .workloads import WORKLOADS

THREADS: Final = (1, 2, 4)
#: By depth: the least ratio of Valkey's busiest thread to ours.
LEAST: Final = {1: 1.0, 16: 1.3}
#: The most that threads may multiply the node's total CPU time by.
TOTAL_MOST: Final = 1.25


@dataclass(frozen=True, slots=True)
class Cost:
    """CPU microseconds per request."""

    busiest: float
    main: float
    total: float


@dataclass(frozen=True, slots=True)
class Row:
    """The medians for SET and GET together."""

    threads: int
    depth: int
    ours: Cost
    theirs: Cost


def compare(plan: Plan, progress: Callable[[str], None]) -> list[Row]:
    """Measure both servers with each number of threads in turns, since the speed of a shared machine drifts."""
    rows = []
    with ExitStack() as stack:
        pairs = {
            threads: [stack.enter_context(kind(**SETTINGS, io_threads=threads)) for kind in (Node, Valkey)]
            for threads in THREADS
        }
        for depth in plan.requests:
            costs: dict[Server, list[Cost]] = {server: [] for pair in pairs.values() for server in pair}
            for turn in range(plan.rounds):
                progress(f"io-threads: depth {depth}, round {turn + 1}")
                for server, taken in costs.items():
                    taken.append(_measure(server, depth, plan))
            rows += [Row(threads, depth, *(_median(costs[one]) for one in pair)) for threads, pair in pairs.items()]
    return rows


def _measure(server: Server, depth: int, plan: Plan) -> Cost:
    workloads = [workload for workload in WORKLOADS if workload.name in ("set", "get")]
    before = _nanoseconds(server)
    for workload in workloads:
        run(server, workload, depth, plan)
    requests = sum(plan.count(workload, depth) for workload in workloads)
    used = {task: (now - before.get(task, 0)) / requests / 1000 for task, now in _nanoseconds(server).items()}
    return Cost(max(used.values()), used[server.pid], sum(used.values()))


def _nanoseconds(server: Server) -> dict[int, int]:
    used = {}
    for task in Path(f"/proc/{server.pid}/task").iterdir():
        with suppress(OSError):  # the thread has ended
            used[int(task.name)] = int((task / "schedstat").read_text().split()[0])
    return used


def _median(costs: Sequence[Cost]) -> Cost:
    return Cost(median(c.busiest for c in costs), median(c.main for c in costs), median(c.total for c in costs))


def as_table(rows: Sequence[Row]) -> str:
    """The rows in Markdown."""
    lines = [
        "| io-threads | in flight | shardkv, µs: busiest / main / all threads | Valkey 9.1 | ratio of the busiest |",
        "|---:|---:|---:|---:|---:|",
    ]
    for row in rows:
        costs = " | ".join(f"{c.busiest:.2f} / {c.main:.2f} / {c.total:.2f}" for c in (row.ours, row.theirs))
        lines.append(f"| {row.threads} | {row.depth} | {costs} | {row.theirs.busiest / row.ours.busiest:.2f} |")
    return "\n".join(lines)


def missed(rows: Sequence[Row]) -> list[str]:
    """The goals that are not reached."""
    single = {row.depth: row.ours.total for row in rows if row.threads == 1}
    complaints = []
    for row in rows:
        name = f"io-threads {row.threads}, {row.depth} in flight"
        if row.threads > 1 and (ratio := row.theirs.busiest / row.ours.busiest) < LEAST[row.depth]:
            complaints.append(f"{name}: the busiest thread reaches {ratio:.2f} of Valkey's, goal {LEAST[row.depth]}")
        if (growth := row.ours.total / single[row.depth]) > TOTAL_MOST:
            complaints.append(f"{name}: {growth:.2f} times the CPU time of one thread, goal {TOTAL_MOST}")
    return complaints
