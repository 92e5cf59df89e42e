"""The endpoint port of three shards: what the order of pipelines and scripts with a hash tag cost."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from statistics import median
from typing import Final

from shardkv_testing.cluster import Cluster

from tests.support.processes import Node
from tests.support.wire import Client

#: BullMQ's CPU time on the owner of its tag, as a multiple of a standalone node's.
AT_THE_OWNER_MAX: Final = 1.5
_AT_THE_OWNER: Final = "BullMQ, tag at the front, beside a standalone node"
_ROUNDS: Final = 3


def _cpu(pids: Sequence[int], work: Callable[[], None]) -> int:
    paths = [path for pid in pids for path in Path(f"/proc/{pid}/task").glob("*/schedstat")]
    before = sum(int(path.read_text().split()[0]) for path in paths)
    work()
    return sum(int(path.read_text().split()[0]) for path in paths) - before


def _pipelines(port: int, length: int, count: int) -> None:
    with Client("127.0.0.1", port) as client:
        for turn in range(count):
            client.pipeline([("GET", f"key:{turn}:{number}") for number in range(length)])


def _jobs(port: int, tag: str, count: int) -> None:
    environment = os.environ | {"PORT": str(port), "JOBS": str(count), "PREFIX": tag}
    program = Path(__file__).with_name("jobs") / "with_bullmq.py"
    subprocess.run([sys.executable, program], env=environment, stdout=subprocess.DEVNULL, check=True)


def measure(count: int, progress: Callable[[str], None]) -> dict[str, float]:
    """Ratios of the CPU time of all nodes, for ``count`` pipelines or jobs."""
    cluster = Cluster(shards=3, replicas=0, endpoint=True, single_endpoint=True, save="", cluster_node_timeout=15_000)
    ratios = {}
    with cluster, Node(save="") as alone:
        front, pids = cluster.nodes[1], [node.pid for node in cluster.nodes]

        def compare(name: str, work: Callable[[int], None], other_pids: Sequence[int], other_port: int) -> None:
            progress(name)
            ours, theirs = partial(work, front.endpoint_port), partial(work, other_port)
            ratios[name] = median(_cpu(pids, ours) / _cpu(other_pids, theirs) for _ in range(_ROUNDS))

        for length in (2, 16, 100):
            work = partial(_pipelines, length=length, count=count)
            compare(f"pipeline of {length} GETs, beside one without order", work, pids, front.port)
        compare(_AT_THE_OWNER, partial(_jobs, tag="{c}", count=count), [alone.pid], alone.port)
        compare("BullMQ, tag on another shard", partial(_jobs, tag="{a}", count=count), [alone.pid], alone.port)
    return ratios


def missed(ratios: dict[str, float]) -> list[str]:
    """One sentence for each missed target."""
    ratio = ratios[_AT_THE_OWNER]
    return [f"{_AT_THE_OWNER}: {ratio:.1f} times the CPU, promised {AT_THE_OWNER_MAX}"] * (ratio > AT_THE_OWNER_MAX)


def as_table(ratios: dict[str, float]) -> str:
    """A line for each ratio."""
    return "\n".join(f"{name:<55}{ratio:>6.1f}" for name, ratio in ratios.items())
