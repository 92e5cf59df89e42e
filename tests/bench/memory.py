"""What data costs in memory: the growth of the resident memory of each server for the same data."""

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import SETTINGS, Plan, resident
from .pipelines import Words, send
from .speed import product

#: Seconds in which a server may give back what it needed while it was filled.
REST_SECONDS: Final = 2.0


@dataclass(frozen=True, slots=True)
class Data:
    """A data set, created by ``requests(scale)``; the node may take ``most`` times the memory of Redis."""

    name: str
    most: float
    elements: int
    requests: Callable[[], Iterator[Words]]


def _one_hash(fields: int) -> Iterator[Words]:
    return ((b"HSET", b"hash", b"field:%d" % number, b"value-%d" % number) for number in range(fields))


def _one_set(members: int) -> Iterator[Words]:
    return ((b"SADD", b"set", b"member:%d" % number) for number in range(members))


def _one_zset(members: int) -> Iterator[Words]:
    return ((b"ZADD", b"zset", b"%d" % (number * 7 % 1000), b"member:%d" % number) for number in range(members))


def _jobs(keys: int) -> Iterator[Words]:
    """Hashes with one value that is too long for a listpack."""
    for number in range(keys):
        yield b"HSET", b"job:%d" % number, b"name", b"send", b"data", b"x" * 140, b"timestamp", b"%d" % number


def _strings(keys: int, pattern: bytes, *options: bytes) -> Iterator[Words]:
    for number in range(keys):
        yield b"SET", b"key:%d" % number, pattern % number, *options


def _churn(keys: int) -> Iterator[Words]:
    """Every key is replaced ten times by a new one, in random order, while the sizes of values drift."""
    rng = Random(1)
    order = list(range(keys))
    for turn in range(11):
        rng.shuffle(order)
        longest = (40, 400, 120)[turn % 3]
        for number in order:
            yield b"DEL", b"key:%d:%d" % (turn - 1, number)
            yield b"SET", b"key:%d:%d" % (turn, number), bytes(rng.randrange(longest))


def data(scale: float = 1.0) -> list[Data]:
    """The data sets: single collections of 400,000 elements, and strings. ``small_keys`` has small collections."""
    small = int(100_000 * scale)
    strings = int(1_000_000 * scale)
    return [
        Data("one large hash", 1.2, 4 * small, lambda: _one_hash(4 * small)),
        Data("one large set", 1.2, 4 * small, lambda: _one_set(4 * small)),
        Data("one large zset", 1.2, 4 * small, lambda: _one_zset(4 * small)),
        Data("job hashes", 1.2, small, lambda: _jobs(small)),
        Data("integers", 1.0, strings, lambda: _strings(strings, b"%d")),
        Data("strings of 32", 1.0, strings, lambda: _strings(strings, b"v%031d")),
        Data("with an expiry", 1.0, strings, lambda: _strings(strings, b"value-%d", b"EX", b"3600")),
        Data("after churn", 1.0, small, lambda: _churn(small)),
        Data("small strings", 1.0, 5 * strings, lambda: _strings(5 * strings, b"value-%d")),
    ]


def _fill(server: Server, one: Data) -> int:
    """Load a data set. Returns the resident memory before."""
    send(server, [(b"SET", b"first", b"x")])
    time.sleep(0.5)
    before = resident(server)
    send(server, one.requests())
    return before


def figures(plan: Plan) -> Iterator[Figure]:
    """Each data set goes into a new node, a new redis-server, and new servers of ``--beside``."""
    for one in (one for one in data(0.1 if plan.quick else 1.0) if plan.cases in one.name):
        with ExitStack() as stack:
            servers = [stack.enter_context(kind(**SETTINGS)) for kind in (Node, Redis, *plan.beside)]
            before = {server: _fill(server, one) for server in servers}
            time.sleep(REST_SECONDS)
            ours, *others = ((resident(server) - before[server]) / one.elements for server in servers)
            for server, theirs in zip(servers[1:], others, strict=True):
                name, most = f"{one.name}, beside {product(server)}", one.most if server is servers[1] else None
                yield Figure(name, "bytes an element", ours, theirs, most)
                yield Figure(f"{name}: the whole process", "MB", resident(servers[0]) / 2**20, resident(server) / 2**20)
