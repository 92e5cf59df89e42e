"""The endpoint port of three shards: what the order of pipelines and scripts with a hash tag cost."""

import os
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from shardkv_testing.cluster import Cluster

from tests.support.processes import Node, Server
from tests.support.wire import Client

from .figures import Figure
from .measure import Plan, cpu_seconds, in_turns

#: BullMQ's CPU time on the owner of its tag, as a multiple of a standalone node's.
AT_THE_OWNER_MAX: Final = 1.5


def _cpu(side: tuple[Sequence[Server], int], work: Callable[[int], None]) -> float:
    """The CPU time of some servers while the work goes to a port."""
    servers, port = side
    before = cpu_seconds(*servers)
    work(port)
    return cpu_seconds(*servers) - before


def _pipelines(port: int, length: int, count: int) -> None:
    with Client("127.0.0.1", port) as client:
        for turn in range(count):
            client.pipeline([("GET", f"key:{turn}:{number}") for number in range(length)])


def _jobs(port: int, tag: str, count: int) -> None:
    environment = os.environ | {"PORT": str(port), "JOBS": str(count), "PREFIX": tag}
    program = Path(__file__).with_name("jobs") / "with_bullmq.py"
    subprocess.run([sys.executable, program], env=environment, stdout=subprocess.DEVNULL, check=True)


def figures(plan: Plan) -> Iterator[Figure]:
    """The CPU time of all nodes together."""
    cluster = Cluster(shards=3, replicas=0, endpoint=True, single_endpoint=True, save="", cluster_node_timeout=15_000)
    with cluster, Node(save="") as alone:
        front, count = cluster.nodes[1], plan.size(500, 5)
        ours = cluster.nodes, front.endpoint_port
        for length in (2, 16, 100):
            measure = partial(_cpu, work=partial(_pipelines, length=length, count=count))
            seconds = in_turns(plan.rounds, measure, ours, (cluster.nodes, front.port))
            yield Figure(f"pipelines of {length} GETs, beside the same without order", "s", *seconds)
        for where, tag, most in (("the front", "{c}", AT_THE_OWNER_MAX), ("another shard", "{a}", None)):
            measure = partial(_cpu, work=partial(_jobs, tag=tag, count=count))
            seconds = in_turns(plan.rounds, measure, ours, ([alone], alone.port))
            yield Figure(f"BullMQ with a tag of {where}, beside a standalone node", "s", *seconds, most)
