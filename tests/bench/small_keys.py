"""CPU time and memory when requests are spread over many collections, as with one for each user, beside Redis 8.8.

Both servers are filled with a million elements, and then get reads and writes of random keys in pipelines of 16.
"""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import SETTINGS, Plan, cpu_seconds, resident
from .pipelines import Pipelines, encoded

#: CPU time and memory, as a multiple of Redis's.
MOST: Final = 1.25
ELEMENTS: Final = 1_000_000
REQUESTS: Final = 64_000
DEPTH: Final = 16
#: Pipelines that one server gets before it is the other's turn.
_TURN: Final = 500
#: Work that requests leave to the background is charged to them for this many seconds.
_AFTERMATH: Final = 1.0


@dataclass(frozen=True, slots=True)
class Shape:
    """A kind of key. The requests are lines, in which ``@`` stands for the key."""

    name: str
    elements: int
    making: Sequence[str]
    read: str
    write: str


def _each(pattern: str, count: int) -> str:
    return " ".join(pattern.format(number) for number in range(count))


def _hash(size: int, *more: str) -> Shape:
    name = f"hashes of {size}" + ", a field expires" * bool(more)
    making = [f"HSET @ {_each('member:{0} value-of-member:{0}', size)}", *more]
    return Shape(name, size, making, f"HGET @ member:{size // 2}", f"HSET @ member:{size // 2} another-value")


def _set(size: int) -> Shape:
    return Shape(f"sets of {size}", size, [f"SADD @ {_each('member:{}', size)}"], "SISMEMBER @ member:3", "SADD @ new")


def _list(size: int) -> Shape:
    making = [f"RPUSH @ {_each('member:{}', size)}"]
    return Shape(f"lists of {size}", size, making, f"LRANGE @ 0 {min(size // 2, 10) - 1}", "LSET @ 2 another")


def _sorted_set(size: int) -> Shape:
    making = [f"ZADD @ {_each('{0}.5 member:{0}', size)}"]
    return Shape(f"sorted sets of {size}", size, making, f"ZRANGE @ 0 {min(size // 2, 10) - 1}", "ZINCRBY @ 2 member:3")


SHAPES: Final = (
    _hash(8),
    _hash(8, "HEXPIRE @ 9999 FIELDS 1 member:1"),
    _hash(100),
    _hash(800),
    _set(8),
    Shape("sets of 100 integers", 100, [f"SADD @ {_each('100{:03}', 100)}"], "SISMEMBER @ 100050", "SADD @ 7"),
    _set(800),
    _list(8),
    _list(100),
    *map(_sorted_set, (8, 100, 800)),
    Shape(
        "streams of 8",
        16,
        [f"XADD @ * event member:{number}" for number in range(8)],
        "XREVRANGE @ + - COUNT 2",
        "XADD @ MAXLEN 8 * event x",
    ),
    Shape("HyperLogLogs of 20", 20, [f"PFADD @ {_each('member:{}', 20)}"], "PFCOUNT @", "PFADD @ another"),
)


def _for_key(line: str, number: int) -> bytes:
    return encoded(line.replace("@", f"user:{number}"))


def _measure(servers: Sequence[Server], shape: Shape, elements: int) -> list[list[float]]:
    keys, rng = elements // shape.elements, Random(1)
    taken: list[list[float]] = [[] for _ in servers]
    with Pipelines(servers[0]) as ours, Pipelines(servers[1]) as theirs:
        empty, step = [resident(server) for server in servers], 2000 // shape.elements
        for first in range(0, keys, step):
            requests = [_for_key(line, key) for key in range(first, min(first + step, keys)) for line in shape.making]
            for client in (ours, theirs):
                client.run(b"".join(requests), len(requests))
        time.sleep(_AFTERMATH)
        for line in (shape.read, shape.write):
            pipelines = [
                b"".join(_for_key(line, rng.randrange(keys)) for _ in range(DEPTH)) for _ in range(REQUESTS // DEPTH)
            ]
            before = [cpu_seconds(server) for server in servers]
            for first in range(0, len(pipelines), _TURN):
                for client in (ours, theirs):
                    for data in pipelines[first : first + _TURN]:
                        client.run(data, DEPTH)
            time.sleep(_AFTERMATH)
            for found, server, began in zip(taken, servers, before, strict=True):
                found.append((cpu_seconds(server) - began) / REQUESTS * 1e6)
        for found, server, size in zip(taken, servers, empty, strict=True):
            found.append((resident(server) - size) / keys)
    return taken


def figures(plan: Plan) -> Iterator[Figure]:
    """Each shape is measured on new servers."""
    for shape in (shape for shape in SHAPES if plan.cases in shape.name):
        with Node(**SETTINGS) as node, Redis88(**SETTINGS) as redis:
            sides = _measure((node, redis), shape, plan.size(ELEMENTS, 5))
        for what, unit, *pair in zip(("a read", "a write", "a key"), ("µs", "µs", "bytes"), *sides, strict=True):
            yield Figure(f"{shape.name}: {what}", unit, *pair, MOST)
