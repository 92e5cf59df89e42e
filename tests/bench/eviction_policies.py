"""Each eviction policy beside Redis 8.8: the hit rate, and the CPU time of a SET on a full server.

All, a hundredth or none of the keys can be evicted. Under a volatile policy the others have no TTL. Under an allkeys
policy they are blessed; Redis 8.8 lacks BLESS, so it then runs the volatile policy of the same order. A server with no
evictable key refuses each SET.
"""

import socket
from collections.abc import Iterator, Sequence
from itertools import product
from typing import Final

from tests.compat.caches.workload import POLICIES
from tests.support.oracle import Redis88
from tests.support.processes import Node, Server, wait_for

from .eviction import VALUE, answers, hit_rate, trace
from .figures import Figure
from .measure import SETTINGS, Plan, cpu_seconds, info_field
from .pipelines import send

KEYS: Final = (50_000, 500_000)
SHARES: Final = {"all": 1, "a hundredth": 0.01, "none": 0}
#: The number of SETs that are measured at each pipeline depth.
WRITES: Final = {1: 5_000, 16: 16_000}
#: The goals, as multiples of Redis's figures. That of the hit rate allows for chance.
CPU_MOST: Final = 3.0
HITS_LEAST: Final = 0.98
#: Where few keys are evictable they are larger, so that they outweigh the changing buffers of a server.
PAGE: Final = b"v" * 2000
_TTL: Final = (b"EX", b"3600")


def _costs(kind: type[Server], policy: str, keys: int, share: float) -> list[float]:
    """Microseconds of CPU for a SET at each depth."""
    evictable, value = int(keys * share), PAGE if 0 < share < 1 else VALUE
    if kind is Redis88 and share < 1:
        policy = policy.replace("allkeys", "volatile")
    with kind(**SETTINGS, maxmemory="10gb", maxmemory_policy=policy) as server, server.client() as client:
        kept = [b"kept:%d" % number for number in range(keys - evictable)]
        send(server, ((b"SET", name, VALUE) for name in kept))
        if policy.startswith("allkeys"):
            send(server, ((b"BLESS", b"SET", name, b"NO-EVICT") for name in kept))
        send(server, ((b"SET", b"old:%d" % number, value, *_TTL) for number in range(evictable)))
        wait_for(lambda: info_field(server, "connected_clients") == 2)
        client.must("CONFIG", "SET", "maxmemory", info_field(server, "used_memory") // (1 if evictable else 2))
        costs = [
            _cost(server, [(b"SET", b"new:%d:%d" % (depth, number), value, *_TTL) for number in range(count)], depth)
            for depth, count in WRITES.items()
        ]
        assert (info_field(server, "evicted_keys") > sum(WRITES.values()) // 2) == bool(evictable)
    return costs


def _cost(server: Server, requests: Sequence[tuple[bytes, ...]], depth: int) -> float:
    with socket.create_connection((server.host, server.port)) as sock:
        before = cpu_seconds(server)
        for start in range(0, len(requests), depth):
            answers(sock, requests[start : start + depth])
        return (cpu_seconds(server) - before) / len(requests) * 1e6


def _hits(kind: type[Server], policy: str, plan: Plan) -> float:
    with kind(**SETTINGS, maxmemory="10gb", maxmemory_policy=policy) as server:
        return hit_rate(server, trace(plan.size(200_000), plan.size(100_000)), plan.size(10_000), _TTL)


def figures(plan: Plan) -> Iterator[Figure]:
    """``plan.cases`` has parts of the policies' names, separated by commas."""
    for policy in POLICIES:
        if not any(case in policy for case in plan.cases.split(",")):
            continue
        yield Figure(
            f"{policy}: hit rate", "%", _hits(Node, policy, plan), _hits(Redis88, policy, plan), least=HITS_LEAST
        )
        for keys, (name, share) in product(KEYS[:1] if plan.quick else KEYS, SHARES.items()):
            costs = (_costs(kind, policy, keys, share) for kind in (Node, Redis88))
            for depth, ours, theirs in zip(WRITES, *costs, strict=True):
                yield Figure(f"{policy}: {name} of {keys:,}, depth {depth}", "µs", ours, theirs, CPU_MOST)
