"""CPU time, memory and latency under a steady mixed load on a million small keys, beside Redis 8.8.

A fifth of the keys each are strings with an expiry, and hashes, lists, sets and sorted sets of a few elements. Every
millisecond a pipeline of 20 requests for random keys is due, while a *scene* happens to the server. Latency counts from
that moment, so a stall is charged to every pipeline that it delays. It means something only on a quiet machine.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server

from .measure import SETTINGS, cpu_seconds
from .memory import resident, send
from .pipelines import Pipelines, encoded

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


@dataclass(frozen=True, slots=True)
class Row:
    """Both servers in one scene."""

    scene: str
    ours: Figures
    theirs: Figures


def _field(server: Server, name: str) -> int:
    with server.client() as client:
        text = client.must("INFO")
    assert isinstance(text, bytes)
    return int(re.findall(rf"\n{name}:(\d+)", text.decode())[0])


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
        client.must("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", _field(server, "used_memory"))


SCENES: Final = (
    Scene("steady"),
    Scene("BGSAVE", event="BGSAVE", counter="rdb_saves"),
    Scene("the AOF is turned on", event="CONFIG SET appendonly yes", counter="aof_rewrites"),
    Scene("half as many keys expire at once", _add_expiring, counter="expired_keys"),
    Scene("evicting; half of the requests add a key", _limit_memory, new=DEPTH // 2, counter="evicted_keys"),
    Scene("compacting after deletions", _thin_out, "CONFIG SET activedefrag yes", counter="active_defrag_hits"),
)


def compare(scale: float, progress: Callable[[str], None], cases: str = "") -> list[Row]:
    """Play the scenes whose names contain ``cases``, on one server after the other."""
    keys, scenes = int(KEYS * scale), [scene for scene in SCENES if cases in scene.name]
    loads = {new: _load(keys, new) for new in {scene.new for scene in scenes}}
    sides = []
    for kind in (Node, Redis88):
        with kind(**SETTINGS) as server:
            sides.append(list(_play(server, keys, scenes, loads, progress)))
    return [Row(scene.name, *figures) for scene, *figures in zip(scenes, *sides, strict=True)]


def _load(keys: int, new: int) -> list[bytes]:
    rng = Random(1)

    def request(number: int) -> bytes:
        if number % DEPTH < new:
            return encoded(f"SET n:{number} {_VALUE}")
        key = rng.randrange(keys // len(_MAKING))
        return encoded(rng.choice(_REQUESTS).format(key=key, score=rng.random(), member=key % 9))

    return [b"".join(map(request, range(first, first + DEPTH))) for first in range(0, PIPELINES * DEPTH, DEPTH)]


def _play(
    server: Server, keys: int, scenes: Sequence[Scene], loads: dict[int, list[bytes]], progress: Callable[[str], None]
) -> Iterator[Figures]:
    with ExitStack() as stack:
        clients = [stack.enter_context(Pipelines(server)) for _ in range(CLIENTS)]
        empty = resident(server.pid)
        lines = (line.format(key=key) for key in range(keys // len(_MAKING)) for line in _MAKING)
        send(server, (tuple(line.encode().split()) for line in lines))
        for scene in scenes:
            progress(f"mixed load: {type(server).__name__}, {scene.name}")
            if scene.prepare is not None:
                scene.prepare(server, keys)
            counted, before = _field(server, scene.counter), cpu_seconds(server)
            waits = sorted(_waits(clients, loads[scene.new], scene.event))
            yield Figures(
                (cpu_seconds(server) - before) / len(waits) / DEPTH * 1e6,
                waits[len(waits) * 99 // 100],
                waits[-1],
                (resident(server.pid) - empty) / 1e6,
                _field(server, "rdb_last_cow_size") / 1e6 if scene.event == "BGSAVE" else 0.0,
            )
            assert _field(server, scene.counter) > counted, f"{scene.name}: {scene.counter} has not grown"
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


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each missed target."""
    return [
        f"mixed load, {row.scene}: {what} is {ours:.1f}, promised {most:.1f} at most"
        for row in rows
        for what, ours, most in (
            ("CPU per request in µs", row.ours.cpu_us, MOST * row.theirs.cpu_us),
            ("p99 in ms", row.ours.p99_ms, max(P99_MS, P99_TIMES * row.theirs.p99_ms)),
            ("memory in MB", row.ours.memory_mb, MOST * row.theirs.memory_mb),
            ("copied memory in MB", row.ours.copied_mb, MOST * row.theirs.copied_mb),
        )
        if ours > most
    ]


def as_table(rows: Sequence[Row]) -> str:
    """The table of docs/performance.md."""
    lines = ["| shardkv / Redis | CPU per request, µs | p99, ms | slowest, ms | memory, MB |", "|---|" + "---:|" * 4]
    for row in rows:
        ours, theirs = row.ours, row.theirs
        lines.append(
            f"| {row.scene} | {ours.cpu_us:.1f} / {theirs.cpu_us:.1f} | {ours.p99_ms:.1f} / {theirs.p99_ms:.1f} "
            f"| {ours.slowest_ms:.0f} / {theirs.slowest_ms:.0f} | {ours.memory_mb:.0f} / {theirs.memory_mb:.0f} |"
        )
        if theirs.copied_mb:
            lines.append(f"| copied meanwhile | | | | {ours.copied_mb:.0f} / {theirs.copied_mb:.0f} |")
    return "\n".join(lines)
