"""CPU time at rest: one server, and the six of a cluster together, beside redis-server in the same seconds."""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Final

from tests.support.debian_packages import run
from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import Plan, cpu_seconds

#: The most that a node may use, as a multiple of redis-server, by the number of nodes and the node timeout.
GOALS: Final = {(1, 15_000): 2.5, (6, 15_000): 3.5, (6, 2000): 7.5}
SETTLE_SECONDS: Final = 10


def _start(stack: ExitStack, kind: type[Server], count: int, timeout: int) -> list[Server]:
    options = {"cluster_enabled": "yes" if count > 1 else "no", "cluster_node_timeout": timeout}
    servers = [stack.enter_context(kind(save="", repl_diskless_sync_delay=0, **options)) for _ in range(count)]
    if count > 1:
        addresses = [f"{server.host}:{server.port}" for server in servers]
        run("redis-cli", "--cluster", "create", *addresses, "--cluster-replicas", "1", "--cluster-yes")
    return servers


def figures(plan: Plan) -> Iterator[Figure]:
    seconds = plan.size(60, 4)
    with ExitStack() as stack:
        groups = {(kind, case): _start(stack, kind, *case) for kind in (Node, Redis) for case in GOALS}
        time.sleep(SETTLE_SECONDS)
        before = {name: cpu_seconds(*servers) for name, servers in groups.items()}
        time.sleep(seconds)
        used = {name: 100 * (cpu_seconds(*servers) - before[name]) / seconds for name, servers in groups.items()}
    for case, most in GOALS.items():
        yield Figure(f"{case[0]} at rest, timeout {case[1]}", "% of a core", used[Node, case], used[Redis, case], most)
