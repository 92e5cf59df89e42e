"""What a node costs as its cluster grows, beside Redis 8.8. Each shard has a node on each of three hosts."""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from statistics import quantiles
from typing import Final

from tests.support.forks import run_admin
from tests.support.oracle import Redis88
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import Plan, cpu_seconds

SIZES: Final = (9, 18, 48)
MOST_RATIO: Final = 3
MOST_P99_MS: Final = {("GET", "key"): 1, ("SET", "key", "value"): 3}
#: Nodes wake up less often when they have had no request for some seconds.
SETTLE_SECONDS: Final = 6
#: Fewer requests would cost Redis less than its idle CPU time varies.
REQUESTS: Final = 3000
_OPTIONS: Final = {"cluster_enabled": "yes", "cluster_node_timeout": 2000, "save": "", "repl_diskless_sync_delay": 0}


def start_on_three_hosts(stack: ExitStack, kind: type[Server], size: int, options: dict[str, str]) -> list[Server]:
    servers = []
    for number in range(size):
        host = f"127.0.0.{1 + number % 3}"
        server = kind(bind=host, bind_source_addr=host, protected_mode="no", **_OPTIONS, **options)
        server.host = host
        servers.append(stack.enter_context(server))
    for server in servers:
        stack.callback(server.kill)
    places = [f"{server.host}:{server.port}" for server in servers]
    done = run_admin("create-cluster", *places, "--replicas", 2, "--yes")
    assert done.returncode == 0, done.stderr
    return servers


def _measure(plan: Plan, kind: type[Server], size: int, **options: str) -> dict[tuple[str, str], float]:
    with ExitStack() as stack:
        servers, seconds = start_on_three_hosts(stack, kind, size, options), plan.size(10, 2)
        time.sleep(SETTLE_SECONDS)
        before = cpu_seconds(*servers)
        time.sleep(seconds)
        idle = (cpu_seconds(*servers) - before) / seconds / size
        found = {("an idle node", "% of a core"): 100 * idle}
        with servers[-1].client() as client:
            for name, words, counted in (
                ("CLUSTER SLOTS", ("CLUSTER", "SLOTS"), servers[-1:]),
                ("PUBLISH, on all nodes", ("PUBLISH", "news", "text"), servers),
            ):
                before, began = cpu_seconds(*counted), time.monotonic()
                for _ in range(REQUESTS):
                    client.raw(*words)
                time.sleep(1)
                extra = cpu_seconds(*counted) - before - idle * len(counted) * (time.monotonic() - began)
                found[name, "µs"] = 1e6 * extra / REQUESTS
        return found


def _latencies(plan: Plan) -> Iterator[Figure]:
    """What the bus and the periodic jobs cost a client of three nodes that pauses for a millisecond each time."""
    with ExitStack() as stack:
        servers = start_on_three_hosts(
            stack, Node, 3, {"durability": "quorum", "appendonly": "yes", "maxmemory": "1gb"}
        )
        clients = [stack.enter_context(server.client()) for server in servers]
        primary = next(client for client in clients if client.must("ROLE")[0] == b"master")
        times: dict[tuple[str, ...], list[float]] = {words: [] for words in MOST_P99_MS}
        for words in list(times) * plan.size(4000, 100):
            time.sleep(0.001)
            began = time.perf_counter()
            primary.must(*words)
            times[words].append(1000 * (time.perf_counter() - began))
    for words, each in times.items():
        yield Figure(f"3 nodes, quorum: p99 of {words[0]}", "ms", quantiles(each, n=100)[-1], most=MOST_P99_MS[words])


def figures(plan: Plan) -> Iterator[Figure]:
    if plan.cases in "3 nodes":
        yield from _latencies(plan)
    for size in (size for size in SIZES[: 1 if plan.quick else None] if plan.cases in f"{size} nodes"):
        theirs = _measure(plan, Redis88, size)
        for durability, appendonly in (("local", "no"), ("quorum", "yes")):
            for (name, unit), ours in _measure(plan, Node, size, durability=durability, appendonly=appendonly).items():
                yield Figure(f"{size} nodes, {durability}: {name}", unit, ours, theirs[name, unit], MOST_RATIO)
