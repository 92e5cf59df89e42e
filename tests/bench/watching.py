"""The cost of monitoring a node: CPU time, and the longest step that blocks clients."""

import statistics
import time
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import Final

from shardkv_node.metrics.documents import cluster, node, slow_commands
from shardkv_node.metrics.history import KEPT, History
from shardkv_node.metrics.metrics import steps

from shardkv.commands import TABLE
from tests.support.engine_client import EngineClient
from tests.support.painted_cluster import paint, thirty_shards

from .figures import Figure
from .measure import Plan

ROUNDS: Final = 200
#: The number of distinct commands on a typical node.
COMMANDS: Final = 40
#: After a long time each has taken every time from a microsecond to a second, which fills all buckets.
DURATIONS: Final = tuple(1.003**step for step in range(4700))
#: The goal for one step, in microseconds.
STEP_MOST: Final = 2000.0


def figures(plan: Plan) -> Iterator[Figure]:
    """Run each task ``ROUNDS`` times, on an engine whose latency histograms are full."""
    engine = EngineClient().engine
    paint(engine, thirty_shards())
    for command in list(TABLE.values())[:COMMANDS]:
        engine.statistics.stats.by_command[command.name].calls += 1
        for microseconds in DURATIONS:
            engine.statistics.stats.by_command[command.name].durations.add(microseconds)
    history = History()
    for second in range(KEPT + 1):
        history.sample(engine, second)

    def sample() -> Iterator[None]:
        history.sample(engine, time.perf_counter() + KEPT)
        yield

    works: dict[str, Callable[[], Iterator[object]]] = {
        "a sample, every two seconds": sample,
        "what is new, for a page every two seconds": lambda: node(engine, history, history.next - 1),
        "the last hour, for a page that is opened": lambda: node(engine, history, 0),
        "a cluster of 60 nodes, for a page every five seconds": lambda: cluster(engine, history, 0),
        "the slow log, when it has grown": lambda: slow_commands(engine, history, 0),
        "a scrape of /metrics": lambda: steps(engine),
    }
    for name, work in works.items():
        yield from _timed(name, work)


def _timed(name: str, work: Callable[[], Iterator[object]]) -> Iterator[Figure]:
    wholes, longest = [], []
    for _ in range(ROUNDS):
        times = [time.process_time_ns()]
        for _ in work():
            times.append(time.process_time_ns())
        wholes.append(times[-1] - times[0])
        longest.append(max(after - before for before, after in pairwise(times)))
    yield Figure(name, "µs", statistics.median(wholes) / 1000)
    yield Figure(f"{name}: the longest step", "µs", statistics.median(longest) / 1000, most=STEP_MOST)
