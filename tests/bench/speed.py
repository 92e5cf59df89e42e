"""redis-benchmark's tests on a node, on redis-server and on the servers of ``--beside``, all in one run."""

import argparse
import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack
from statistics import geometric_mean
from typing import Final

from tests.support.oracle import Redis, Redis88, Valkey
from tests.support.processes import Node, Server
from tests.support.replication import replication

from .figures import Figure
from .measure import SETTINGS, Plan, Sample, medians, run
from .workloads import LIST_LENGTH, QUICK, WORKLOADS

#: Servers that ``--beside`` accepts by name; ``make tools`` installs them.
NAMED: Final[dict[str, type[Server]]] = {"redis-8.8": Redis88, "valkey-9.1": Valkey}
#: Goals by pipeline depth for the mean throughput and the mean CPU time, beside redis-server and beside other servers.
MEANS: Final = {1: (1.0, 1.05), 16: (1.25, 0.67)}
MEANS_BESIDE: Final = {1: (1.05, 0.95), 16: (1.5, 0.67)}
#: The goal for the throughput of each test.
LEAST: Final = 0.85


def server_kind(program: str) -> type[Server]:
    """The server that an argument of ``--beside`` names."""
    if program in NAMED:
        return NAMED[program]
    if (path := shutil.which(program)) is None:
        raise argparse.ArgumentTypeError(f"{program} is neither an executable file nor one of {', '.join(NAMED)}")
    return type("Other", (Server,), {"program": (os.path.abspath(path),)})


def product(server: Server) -> str:
    """The name and version of a server."""
    with server.client() as client:
        fields = replication(client, "server")
    name = next(name for name in ("shardkv", "Valkey", "Redis") if f"{name.lower()}_version" in fields)
    return f"{name} {fields[f'{name.lower()}_version']}"


def figures(plan: Plan) -> Iterator[Figure]:
    """Each round starts with empty servers and runs the tests in order, since a test pops what another has pushed."""
    workloads = [each for each in WORKLOADS if each.name in (plan.tests or (QUICK if plan.quick else [each.name]))]
    with ExitStack() as stack:
        servers = [plan.pinned(stack.enter_context(kind(**SETTINGS))) for kind in (Node, Redis, *plan.beside)]
        for depth in plan.requests:
            taken: dict[Server, list[list[Sample]]] = {server: [[] for _ in workloads] for server in servers}
            for turn in range(plan.rounds):
                for server in servers:
                    with server.client() as client:
                        client.pipeline([("FLUSHALL",), ("RPUSH", "mylist", *["xxx"] * LIST_LENGTH)])
                for number, workload in enumerate(workloads):
                    first = (turn + number) % len(servers)
                    for server in servers[first:] + servers[:first]:
                        taken[server][number].append(run(server, workload, depth, plan))
            ours, *others = (list(map(medians, taken[server])) for server in servers)
            for server, theirs in zip(servers[1:], others, strict=True):
                where = f"depth {depth} beside {product(server)}"
                for workload, mine, other in zip(workloads, ours, theirs, strict=True):
                    yield Figure(f"{workload.name}, {where}", "a second", mine.rps, other.rps, least=LEAST)
                mine, other = (Sample(*map(geometric_mean, zip(*side, strict=True))) for side in (ours, theirs))
                least, most = (MEANS if server is servers[1] else MEANS_BESIDE)[depth]
                yield Figure(f"mean throughput, {where}", "a second", mine.rps, other.rps, least=least)
                yield Figure(f"mean CPU, {where}", "µs", mine.cpu_us, other.cpu_us, most=most)
