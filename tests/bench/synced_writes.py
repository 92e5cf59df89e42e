"""Requests a second with ``appendfsync always``, beside the better of Redis 8.8 and Valkey 9.1.

The servers' files are in TMPDIR. The goal holds for any disk. On a slow one, the ratios are larger.
"""

import selectors
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import partial
from random import Random
from statistics import quantiles
from typing import Final

from tests.support.oracle import Redis88, Valkey
from tests.support.processes import Node, Server
from tests.support.wire import request

from .figures import Figure
from .measure import KEYSPACE, Plan, in_turns

LEAST: Final = 1.1
_OPTIONS: Final = {"save": "", "appendonly": "yes", "appendfsync": "always", "auto_aof_rewrite_percentage": 0}
_VALUE: Final = "v" * 100


def _writers(server: Server, clients: int, depth: int, *words: object) -> list[str]:
    words = ("-p", server.port, "-t", "set", "-d", len(_VALUE), "-r", KEYSPACE, "-c", clients, "-P", depth, *words)
    return ["redis-benchmark", "--csv", *map(str, words)]


def _sets_a_second(clients: int, depth: int, server: Server) -> float:
    done = subprocess.run(
        _writers(server, clients, depth, "-n", 500 * clients * depth), capture_output=True, check=True
    )
    return float(done.stdout.splitlines()[-1].split(b",")[1].strip(b'"'))


def _latencies(server: Server, clients: int, share_of_sets: float, seconds: float) -> list[float]:
    """Each client sends its next request when it has a reply."""
    rng, taken, end = Random(0), [], time.perf_counter() + seconds
    keys = [f"key:{rng.randrange(KEYSPACE):012}" for _ in range(10_000)]
    requests = [request("SET", key, _VALUE) if rng.random() < share_of_sets else request("GET", key) for key in keys]
    with ExitStack() as stack, selectors.DefaultSelector() as selector:
        for _ in range(clients):
            sock = stack.enter_context(server.client()).socket
            selector.register(sock, selectors.EVENT_READ, [time.perf_counter()])
            sock.send(rng.choice(requests))
        while time.perf_counter() < end:
            for key, _ in selector.select():
                assert key.fileobj.recv(4096)[:1] in (b"+", b"$")
                taken.append((now := time.perf_counter()) - key.data[0])
                key.data[0] = now
                key.fileobj.send(requests[len(taken) % len(requests)])
    return taken


def _reader_p99_ms(server: Server) -> float:
    with subprocess.Popen(_writers(server, 8, 1, "-n", 10**9), stdout=subprocess.DEVNULL) as writers:
        try:
            time.sleep(0.1)
            return 1000 * quantiles(_latencies(server, 1, 0.0, 1.0), n=100)[-1]
        finally:
            writers.kill()


RATES: Final[dict[str, Callable[[Server], float]]] = {
    **{f"SET, {count} client{'s' * (count > 1)}": partial(_sets_a_second, count, 1) for count in (1, 8, 50, 200)},
    "SET, 50 pipelines of 16": partial(_sets_a_second, 50, 16),
    "90 % GET, 50 clients": lambda server: len(_latencies(server, 50, 0.1, 1.0)),
}


def figures(plan: Plan) -> Iterator[Figure]:
    with Node(**_OPTIONS) as node, Redis88(**_OPTIONS) as redis, Valkey(**_OPTIONS) as valkey:
        for name, measure in RATES.items():
            ours, *theirs = in_turns(plan.rounds, measure, node, redis, valkey)
            yield Figure(name, "a second", ours, max(theirs), least=LEAST)
        ours, *theirs = in_turns(plan.rounds, _reader_p99_ms, node, redis, valkey)
        yield Figure("a reader's p99 beside 8 writers", "ms", ours, min(theirs), most=1 / LEAST)
    with Node() as node, Redis88(save="3600 1 300 100 60 10000", appendonly="no") as redis:
        for name in "SET, 1 client", "SET, 50 clients":
            yield Figure(
                f"{name}, with the defaults of each", "a second", *in_turns(plan.rounds, RATES[name], node, redis)
            )
