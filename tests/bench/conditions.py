"""Throughput under realistic conditions: an AOF, a replica, a memory limit, TTLs, larger values, many clients and mixed
pipelines. Each is compared with redis-server with the same options.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node, OptionValue, Server
from tests.support.replication import link_to
from tests.support.wire import request

from .measure import CLIENTS, SETTINGS, Plan, Row, Sample, in_turns, run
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


def compare(plan: Plan, progress: Callable[[str], None]) -> list[Row]:
    """Measures all conditions."""
    return [row for condition in CONDITIONS for row in _rows(condition, plan, progress)] + _mixed(plan, progress)


def _rows(condition: Condition, plan: Plan, progress: Callable[[str], None]) -> list[Row]:
    options = SETTINGS | condition.options
    with ExitStack() as stack:
        servers = stack.enter_context(Node(**options)), stack.enter_context(Redis(**options))
        if condition.followed:
            for server, kind in zip(servers, (Node, Redis), strict=True):
                link_to(server, stack.enter_context(stack.enter_context(kind(**options)).client()))
        rows = []
        for depth in plan.requests:
            for workload in condition.workloads:
                progress(f"{condition.name}: {workload.name}, depth {depth}")
                measure = partial(run, workload=workload, depth=depth, plan=plan, clients=condition.clients)
                ours, theirs = in_turns(*servers, plan.rounds, measure, LEAST[depth])
                rows.append(Row(f"{condition.name}: {workload.name}", depth, ours, theirs))
        return rows


def _mixed(plan: Plan, progress: Callable[[str], None]) -> list[Row]:
    """Pipelines of different commands, which redis-benchmark does not send."""
    rows = []
    with Node(**SETTINGS) as node, Redis(**SETTINGS) as redis:
        for depth in plan.requests:
            for clients in (CLIENTS, 1):
                name = "mixed pipeline" if clients > 1 else "mixed pipeline, alone"
                progress(f"a {name}, depth {depth}")
                measure = partial(_send_mixed, depth=depth, clients=clients, count=plan.requests[depth] // 2)
                ours, theirs = in_turns(node, redis, plan.rounds, measure, LEAST[depth])
                rows.append(Row(name, depth, ours, theirs))
    return rows


def _send_mixed(server: Server, depth: int, clients: int, count: int) -> Sample:
    """Each client has one pipeline in flight. Requests are built in advance, so that only the server is measured."""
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
        before, started = server.cpu_seconds(), time.perf_counter()
        rounds = max(1, count // (depth * clients))
        for sock in sockets:
            sock.sendall(data[0])
        for number in range(rounds):
            for sock in sockets:
                _read_lines(sock, lines[number % len(lines)])
                if number + 1 < rounds:
                    sock.sendall(data[(number + 1) % len(data)])
        seconds = time.perf_counter() - started
        answered = rounds * depth * clients
        return Sample(answered / seconds, (server.cpu_seconds() - before) / answered * 1e6)


def _read_lines(sock: socket.socket, count: int) -> None:
    while count > 0:
        data = sock.recv(1 << 16)
        assert data, "the server has closed the connection"
        count -= data.count(b"\n")


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each missed target."""
    return [
        f"{row.test}, depth {row.depth}: {row.ratio:.2f} of redis-server's throughput, promised {LEAST[row.depth]}"
        for row in rows
        if row.ratio < LEAST[row.depth]
    ]


def as_table(rows: Sequence[Row]) -> str:
    """All figures, a line each."""
    lines = [f"{'condition':<28}{'depth':>6}{'throughput':>12}{'CPU':>7}   ratios to redis-server, more is better"]
    lines.append("-" * len(lines[0]))
    lines += [f"{row.test:<28}{row.depth:>6}{row.ratio:>12.2f}{row.cpu_ratio:>7.2f}" for row in rows]
    return "\n".join(lines)
