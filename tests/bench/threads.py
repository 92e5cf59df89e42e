"""``io-threads`` beside Valkey 9.1, by CPU time per thread: the busiest one limits a machine that has enough cores."""

from collections.abc import Iterator
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from tests.support.oracle import Valkey
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import SETTINGS, Plan, in_turns, run
from .workloads import WORKLOADS

THREADS: Final = (1, 2, 4)
#: By depth: the goal for our busiest thread, as a multiple of Valkey's.
MOST: Final = {1: 1.0, 16: 0.77}
#: The most that threads may multiply the node's total CPU time by.
TOTAL_MOST: Final = 1.25


class Cost(NamedTuple):
    """CPU microseconds per request."""

    busiest: float
    total: float


def _measure(server: Server, depth: int, plan: Plan) -> Cost:
    workloads = [workload for workload in WORKLOADS if workload.name in ("set", "get")]
    before = _nanoseconds(server)
    for workload in workloads:
        run(server, workload, depth, plan)
    requests = sum(plan.count(workload, depth) for workload in workloads)
    used = {task: (now - before.get(task, 0)) / requests / 1000 for task, now in _nanoseconds(server).items()}
    return Cost(max(used.values()), sum(used.values()))


def _nanoseconds(server: Server) -> dict[int, int]:
    used = {}
    for task in Path(f"/proc/{server.pid}/task").iterdir():
        with suppress(OSError):  # the thread has ended
            used[int(task.name)] = int((task / "schedstat").read_text().split()[0])
    return used


def figures(plan: Plan) -> Iterator[Figure]:
    """SET and GET together. All servers take turns, since the speed of a shared machine drifts."""
    with ExitStack() as stack:
        servers = [stack.enter_context(kind(**SETTINGS, io_threads=n)) for n in THREADS for kind in (Node, Valkey)]
        for depth in plan.requests:
            costs = in_turns(plan.rounds, partial(_measure, depth=depth, plan=plan), *servers)
            for threads, ours, theirs in zip(THREADS, costs[::2], costs[1::2], strict=True):
                name, most = f"io-threads {threads}, depth {depth}", MOST[depth] if threads > 1 else None
                yield Figure(f"{name}: the busiest thread, beside Valkey", "µs", ours.busiest, theirs.busiest, most)
                yield Figure(f"{name}: all threads, beside Valkey", "µs", ours.total, theirs.total)
                yield Figure(f"{name}: all threads, beside one", "µs", ours.total, costs[0].total, TOTAL_MOST)
