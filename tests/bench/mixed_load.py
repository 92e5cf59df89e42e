"""CPU time, memory and latency under a steady mixed load on a million small keys, beside Redis 8.8.

A fifth of the keys each are strings with an expiry, and hashes, lists, sets and sorted sets of a few elements. Every
millisecond a pipeline of 20 requests for random keys is due, while a *scene* happens to the server. Latency counts from
that moment, so a stall is charged to every pipeline that it delays. It means something only on a quiet machine.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import SETTINGS, Plan, cpu_seconds, info_field, resident
from .pipelines import Pipelines, encoded, send

#: CPU time, memory and the pages that a snapshot copies, as a multiple of Redis's.
MOST: Final = 1.25
#: The 99th percentile may be this multiple of Redis's, or this many milliseconds.
P99_TIMES: Final = 2.0
P99_MS: Final = 2.0
KEYS: Final = 1_000_000
#: Pipelines of a scene, one a millisecond, and the one before which its request is sent.
PIPELINES: Final = 9000
EVENT_AT: Final = 2000
DEPTH: Final = 20
CLIENTS: Final = 20

_VALUE: Final = "v" * 100
_MAKING: Final = (
    f"SET s:{{key}} {_VALUE} EX 3600",
    "HSET h:{key} name user-{key} n 1 mail {key}@example.org",
    "ZADD z:{key} " + " ".join(f"{number} m{number}" for number in range(8)),
    "RPUSH l:{key} " + " ".join(f"m{number}" for number in range(8)),
    "SADD e:{key} " + " ".join(f"m{number}" for number in range(8)),
)
_REQUESTS: Final = (
    *["GET s:{key}"] * 2,
    _MAKING[0],
    "HGETALL h:{key}",
    "HINCRBY h:{key} n 1",
    "ZADD z:{key} {score} m{member}",
    "ZRANGE z:{key} 0 4",
    "LMOVE l:{key} l:{key} LEFT RIGHT",
    "SISMEMBER e:{key} m1",
    "SADD e:{key} m{member}",
)


@dataclass(frozen=True, slots=True)
class Scene:
    """``prepare(server, keys)`` comes first, and ``event`` is sent under load. ``new``: requests of a pipeline that
    make a new string. ``counter``: a field of INFO that grows if the scene takes place."""

    name: str
    prepare: Callable[[Server, int], None] | None = None
    event: str = ""
    new: int = 0
    counter: str = "total_commands_processed"


@dataclass(frozen=True, slots=True)
class Figures:
    """One server in one scene. Memory is the growth since it was empty."""

    cpu_us: float
    p99_ms: float
    slowest_ms: float
    memory_mb: float
    copied_mb: float = 0.0  #: by a snapshot


def _add_expiring(server: Server, keys: int) -> None:
    at = b"%d" % (time.time() * 1000 + 6000)
    send(server, ((b"SET", b"x:%d" % number, b"v", b"PXAT", at) for number in range(keys // 2)))


def _thin_out(server: Server, keys: int) -> None:
    """Leave thinly used pages: add strings, and delete three in four of them while nothing is moved."""
    with server.client() as client:
        client.must("CONFIG", "SET", "activedefrag", "no", "active-defrag-ignore-bytes", "10mb")
        client.must("CONFIG", "SET", "maxmemory", 0, "active-defrag-cycle-min", 25)  # a node's effort
    send(server, ((b"SET", b"t:%d" % number, _VALUE.encode()) for number in range(keys)))
    send(server, ((b"DEL", b"t:%d" % number) for number in range(keys) if number % 4))


def _limit_memory(server: Server, keys: int) -> None:
    with server.client() as client:
        client.must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", info_field(server, "used_memory"))


SCENES: Final = (
    Scene("steady"),
    Scene("BGSAVE", event="BGSAVE", counter="rdb_saves"),
    Scene("the AOF is turned on", event="CONFIG SET appendonly yes", counter="aof_rewrites"),
    Scene("half as many keys expire at once", _add_expiring, counter="expired_keys"),
    Scene("evicting; half of the requests add a key", _limit_memory, new=DEPTH // 2, counter="evicted_keys"),
    Scene("compacting after deletions", _thin_out, "CONFIG SET activedefrag yes", counter="active_defrag_hits"),
)


def _load(keys: int, new: int) -> list[bytes]:
    rng = Random(1)

    def request(number: int) -> bytes:
        if number % DEPTH < new:
            return encoded(f"SET n:{number} {_VALUE}")
        key = rng.randrange(keys // len(_MAKING))
        return encoded(rng.choice(_REQUESTS).format(key=key, score=rng.random(), member=key % 9))

    return [b"".join(map(request, range(first, first + DEPTH))) for first in range(0, PIPELINES * DEPTH, DEPTH)]


def _play(server: Server, keys: int, scenes: Sequence[Scene], loads: dict[int, list[bytes]]) -> Iterator[Figures]:
    with ExitStack() as stack:
        clients = [stack.enter_context(Pipelines(server)) for _ in range(CLIENTS)]
        empty = resident(server)
        lines = (line.format(key=key) for key in range(keys // len(_MAKING)) for line in _MAKING)
        send(server, (tuple(line.encode().split()) for line in lines))
        for scene in scenes:
            if scene.prepare is not None:
                scene.prepare(server, keys)
            counted, before = info_field(server, scene.counter), cpu_seconds(server)
            waits = sorted(_waits(clients, loads[scene.new], scene.event))
            yield Figures(
                (cpu_seconds(server) - before) / len(waits) / DEPTH * 1e6,
                waits[len(waits) * 99 // 100],
                waits[-1],
                (resident(server) - empty) / 1e6,
                info_field(server, "rdb_last_cow_size") / 1e6 if scene.event == "BGSAVE" else 0.0,
            )
            assert info_field(server, scene.counter) > counted, f"{scene.name}: {scene.counter} has not grown"
            clients[0].run(encoded("CONFIG SET appendonly no"), 1)


def _waits(clients: Sequence[Pipelines], load: Sequence[bytes], event: str) -> Iterator[float]:
    """For each pipeline, the milliseconds from when it was due to its last reply."""
    began = time.perf_counter()
    for number, data in enumerate(load):
        if (early := began + number / 1000 - time.perf_counter()) > 0:
            time.sleep(early)
        client = clients[number % len(clients)]
        if event and number == EVENT_AT:
            client.run(encoded(event), 1)
        client.run(data, DEPTH)
        yield (time.perf_counter() - began) * 1000 - number


def figures(plan: Plan) -> Iterator[Figure]:
    """The scenes are played on one server after the other."""
    keys, scenes = plan.size(KEYS, 5), [scene for scene in SCENES if plan.cases in scene.name]
    loads, sides = {new: _load(keys, new) for new in {scene.new for scene in scenes}}, []
    for kind in (Node, Redis88):
        with kind(**SETTINGS) as server:
            sides.append(list(_play(server, keys, scenes, loads)))
    for scene, ours, theirs in zip(scenes, *sides, strict=True):
        yield Figure(f"{scene.name}: CPU per request", "µs", ours.cpu_us, theirs.cpu_us, MOST)
        yield Figure(f"{scene.name}: p99", "ms", ours.p99_ms, theirs.p99_ms, max(P99_TIMES, P99_MS / theirs.p99_ms))
        yield Figure(f"{scene.name}: the slowest reply", "ms", ours.slowest_ms, theirs.slowest_ms)
        yield Figure(f"{scene.name}: memory", "MB", ours.memory_mb, theirs.memory_mb, MOST)
        if theirs.copied_mb:
            yield Figure(f"{scene.name}: copied memory", "MB", ours.copied_mb, theirs.copied_mb, MOST)
