"""Throughput under realistic conditions: an AOF, a replica, a memory limit, TTLs, larger values, many clients and mixed
pipelines. Each is compared with redis-server with the same options.
"""

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from itertools import product
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node, OptionValue, Server
from tests.support.replication import link_to
from tests.support.wire import request

from .figures import Figure
from .measure import CLIENTS, SETTINGS, Plan, in_turns, run
from .workloads import BY_NAME, RANDOM, Workload

#: Target throughput relative to redis-server in each condition, by pipeline depth.
LEAST: Final = {1: 0.9, 16: 1.1}
_WRITES: Final = tuple(BY_NAME[name] for name in ("set", "incr", "hset", "lpush"))
_BOTH: Final = (BY_NAME["set"], BY_NAME["get"])
_KILOBYTE: Final = "x" * 1024
_MIXED: Final = (("GET", "k"), ("SET", "k", "v"), ("HSET", "h", "f", "v"), ("LPUSH", "l", "v"), ("INCR", "n"))


@dataclass(frozen=True, slots=True)
class Condition:
    """A server configuration and its workload."""

    name: str
    workloads: tuple[Workload, ...]
    options: dict[str, OptionValue] = field(default_factory=dict)
    clients: int = CLIENTS
    followed: bool = False


CONDITIONS: Final = (
    Condition("appendonly", _WRITES, {"appendonly": "yes", "appendfsync": "everysec"}),
    Condition("a replica", _WRITES, {"repl_diskless_sync_delay": 0}, followed=True),
    Condition("maxmemory", _BOTH, {"maxmemory": "2gb"}),
    Condition(
        "expiry",
        (Workload("set ex", ("SET", f"key:{RANDOM}", "xxx", "EX", "1000")), BY_NAME["get"]),
    ),
    Condition("1 KB values", (Workload("set 1k", ("SET", f"key:{RANDOM}", _KILOBYTE)), BY_NAME["get"])),
    Condition("1,000 clients", _BOTH, clients=1000),
)


def _send_mixed(server: Server, depth: int, clients: int, count: int) -> float:
    """Requests a second. Each client has one pipeline in flight, which was built in advance."""
    requests = [_MIXED[number % len(_MIXED)] for number in range(depth * len(_MIXED))]
    batches = [requests[start : start + depth] for start in range(0, len(requests), depth)]
    data = [b"".join(request(*words) for words in batch) for batch in batches]
    lines = [sum(2 if words[0] == "GET" else 1 for words in batch) for batch in batches]
    with ExitStack() as stack:
        with server.client() as client:
            client.pipeline(requests)  # from now on GET finds something
        sockets = [
            stack.enter_context(socket.create_connection((server.host, server.port), 20)) for _ in range(clients)
        ]
        for sock in sockets:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        started = time.perf_counter()
        rounds = max(1, count // (depth * clients))
        for sock in sockets:
            sock.sendall(data[0])
        for number in range(rounds):
            for sock in sockets:
                _read_lines(sock, lines[number % len(lines)])
                if number + 1 < rounds:
                    sock.sendall(data[(number + 1) % len(data)])
        return rounds * depth * clients / (time.perf_counter() - started)


def _read_lines(sock: socket.socket, count: int) -> None:
    while count > 0:
        data = sock.recv(1 << 16)
        assert data, "the server has closed the connection"
        count -= data.count(b"\n")


def figures(plan: Plan) -> Iterator[Figure]:
    for condition in CONDITIONS:
        options = SETTINGS | condition.options
        with ExitStack() as stack:
            servers = stack.enter_context(Node(**options)), stack.enter_context(Redis(**options))
            for server in servers if condition.followed else ():
                link_to(server, stack.enter_context(stack.enter_context(type(server)(**options)).client()))
            for depth, workload in product(plan.requests, condition.workloads):
                measure = partial(run, workload=workload, depth=depth, plan=plan, clients=condition.clients)
                rates = (sample.rps for sample in in_turns(plan.rounds, measure, *servers))
                yield Figure(
                    f"{condition.name}: {workload.name}, depth {depth}", "a second", *rates, least=LEAST[depth]
                )
    with Node(**SETTINGS) as node, Redis(**SETTINGS) as redis:
        for depth, clients in product(plan.requests, (CLIENTS, 1)):
            measure = partial(_send_mixed, depth=depth, clients=clients, count=plan.requests[depth] // 2)
            rates = in_turns(plan.rounds, measure, node, redis)
            yield Figure(f"mixed commands, {clients} clients, depth {depth}", "a second", *rates, least=LEAST[depth])


def large_values(plan: Plan) -> Iterator[Figure]:
    """SET and GET of large values in pipelines of 16, where copying the bytes is most of the work."""
    with Node(**SETTINGS) as node, Redis(**SETTINGS) as redis:
        for kilobytes, test in product((100, 300, 1000), ("set", "get")):
            workload = Workload(test, (), weight=kilobytes, size=kilobytes * 1000)
            measure = partial(run, workload=workload, depth=16, plan=plan, keyspace=100, clients=10)
            ours, theirs = in_turns(plan.rounds, measure, node, redis)
            yield Figure(f"{test} of {kilobytes} KB", "a second", ours.rps, theirs.rps, least=1.0)
