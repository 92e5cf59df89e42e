"""CPU time at rest: one server, and the six of a cluster together, beside redis-server in the same seconds."""

from __future__ import annotations

import time
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from tests.support.debian_packages import run
from tests.support.oracle import Redis
from tests.support.processes import Node, Server

#: The most that a node may use, as a multiple of redis-server, by the number of nodes and the node timeout.
BUDGET: Final = {(1, 15_000): 2.5, (6, 15_000): 3.5, (6, 2000): 7.5}
SETTLE_SECONDS: Final = 10

#: Percent of one core for each of these: shardkv, redis-server.
Shares = dict[tuple[int, int], tuple[float, float]]


def _start(stack: ExitStack, kind: type[Server], count: int, timeout: int) -> list[Server]:
    options = {"cluster_enabled": "yes" if count > 1 else "no", "cluster_node_timeout": timeout}
    servers = [stack.enter_context(kind(save="", repl_diskless_sync_delay=0, **options)) for _ in range(count)]
    if count > 1:
        addresses = [f"{server.host}:{server.port}" for server in servers]
        run("redis-cli", "--cluster", "create", *addresses, "--cluster-replicas", "1", "--cluster-yes")
    return servers


def _cpu_seconds(servers: list[Server]) -> float:
    """From the scheduler's nanoseconds: ticks of 10 ms are too coarse here."""
    files = [file for server in servers for file in Path(f"/proc/{server.pid}/task").glob("*/schedstat")]
    return sum(int(file.read_text().split()[0]) for file in files) / 1e9


def compare(seconds: float) -> Shares:
    with ExitStack() as stack:
        groups = {(kind, case): _start(stack, kind, *case) for kind in (Node, Redis) for case in BUDGET}
        time.sleep(SETTLE_SECONDS)
        before = {name: _cpu_seconds(servers) for name, servers in groups.items()}
        time.sleep(seconds)
        used = {name: 100 * (_cpu_seconds(servers) - before[name]) / seconds for name, servers in groups.items()}
    return {case: (used[Node, case], used[Redis, case]) for case in BUDGET}


def as_table(shares: Shares) -> str:
    rows = [f"{count:5}  {ms:7}  {ours:7.2f}  {theirs:12.2f}" for (count, ms), (ours, theirs) in shares.items()]
    return "\n".join(["nodes  timeout  shardkv  redis-server  (percent of a core, at rest)", *rows])


def missed(shares: Shares) -> list[str]:
    return [
        f"{case[0]} node(s) at rest, timeout {case[1]}: {ours / theirs:.1f} times Redis's CPU, over {BUDGET[case]}"
        for case, (ours, theirs) in shares.items()
        if ours > BUDGET[case] * theirs
    ]
