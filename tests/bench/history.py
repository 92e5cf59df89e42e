"""What the AOF's history costs writes, and how long clients wait during ``backup --at`` and during BGSAVE."""

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import Final

from shardkv_testing.cluster import Cluster

from tests.support.processes import Node, wait_for
from tests.support.replication import replication
from tests.support.wire import Client

from .figures import Figure
from .large_data import MEGABYTES, megabyte
from .measure import Plan, in_turns, run
from .workloads import BY_NAME

MOST_CPU: Final = 1.02
_PATIENCE: Final = 600
_TIMED: Final = {"save": "", "appendonly": "yes", "appendfsync": "everysec", "aof_timestamp_enabled": "yes"}


def _write_costs(plan: Plan) -> Iterator[Figure]:
    """Each run causes a few rewrites."""
    options = _TIMED | {"auto_aof_rewrite_min_size": "8mb"}
    with Node(**options) as kept, Node(**options, aof_history_ttl=0) as deleted:
        for depth in plan.requests:

            def measure(node: Node, depth: int = depth) -> float:
                return run(node, BY_NAME["set"], depth, plan).cpu_us

            costs = in_turns(plan.rounds, measure, kept, deleted)
            yield Figure(f"CPU time of SET at depth {depth}, with and without a history", "µs", *costs, MOST_CPU)


def _waits_during(host: str, port: int, work: Callable[[], object]) -> tuple[float, list[float]]:
    """The seconds of some work, and the milliseconds that each of a client's writes has taken meanwhile, in order."""
    began, waits = time.monotonic(), []
    with ThreadPoolExecutor(1) as pool, Client(host, port, timeout=_PATIENCE) as client:
        working = pool.submit(work)
        while not working.done():
            sent = time.monotonic()
            client.must("INCR", "probe")
            waits.append(1000 * (time.monotonic() - sent))
            time.sleep(0.001)
    working.result()
    return time.monotonic() - began, sorted(waits)


def _delays(megabytes: int) -> Iterator[Figure]:
    def wait_until_idle() -> None:
        works = "rdb_bgsave", "aof_rewrite"
        wait_for(
            lambda: not any(replication(client, "persistence")[f"{work}_in_progress"] == "1" for work in works),
            _PATIENCE,
        )

    def save() -> None:
        client.must("BGSAVE")
        wait_until_idle()

    with ExitStack() as stack:
        (node,) = stack.enter_context(Cluster(shards=1, replicas=0, **_TIMED)).nodes
        client = stack.enter_context(Client(node.host, node.port, timeout=_PATIENCE))
        folder, rng = stack.enter_context(TemporaryDirectory()), Random(1)
        for at in range(megabytes):
            client.pipeline(megabyte(rng, at))
        second = int(time.time())
        wait_until_idle()
        program = Path(sys.executable).with_name("shardkv-admin")
        words = [program, "backup", f"{node.host}:{node.port}", f"{folder}/earlier", "--at", str(second)]
        _, theirs = _waits_during(node.host, node.port, save)
        seconds, ours = _waits_during(
            node.host, node.port, lambda: subprocess.run(words, check=True, stdout=subprocess.DEVNULL)
        )
    yield Figure("backup --at", "s", seconds)
    yield Figure("the longest wait of a client during backup --at and during BGSAVE", "ms", ours[-1], theirs[-1], 1)
    yield Figure("the same for 99 % of its requests", "ms", *(each[len(each) * 99 // 100] for each in (ours, theirs)))


def figures(plan: Plan) -> Iterator[Figure]:
    yield from _write_costs(plan)
    yield from _delays(plan.size(MEGABYTES))
