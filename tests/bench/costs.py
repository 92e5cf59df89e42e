"""How the cost of an operation grows with the data. It must be constant or logarithmic where it is in Redis.

The benchmark runs on the manual's production configuration, and a test runs in process. Only the order of growth
matters, so the fastest batch counts.
"""

import gc
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path
from random import Random
from typing import Final

from shardkv.config import Config
from shardkv.engine.engine import Engine
from tests.support.engine_client import BEGIN, FakeWorld
from tests.support.production import Production
from tests.support.wire import Client, request

from .figures import Figure
from .measure import Plan

Words = list[bytes]

LARGE: Final = 1_000_000
BATCH: Final = 100  # operations that are timed together
ROUNDS: Final = 7
SMALL: Final = 1_000  # data of this size are filled again before each batch of removals, which could empty them
#: Allowed slowdown from the smallest to the largest data. It leaves room for cache misses and logarithms; a linear
#: operation would be hundreds of times slower.
MOST: Final = 60.0
#: The same for each key of a request that names a tenth of all keys.
MOST_FOR_EACH_KEY: Final = 5.0


class Subject:
    """An engine with data of one size, filled when first asked for."""

    def __init__(self, size: int, client: Client | None = None) -> None:
        """With a ``client``, its server is emptied and takes the engine's place."""
        self.size, self.client = size, client
        if client is not None:
            client.must("FLUSHALL")
        self.rng = Random(size)
        world = FakeWorld()
        self.engine = world.engine = Engine(Config(), world, Random(0), time.perf_counter)
        self.engine.time.begin(BEGIN)
        self.session = self.engine.clients.open()
        self._filled: set[str] = set()

    def need(self, kind: str) -> None:
        """Create this kind of data if it is missing."""
        if kind not in self._filled:
            self._filled.add(kind)
            for start in range(0, self.size, 1000):
                self.run(_FILL[kind](range(start, min(start + 1000, self.size))))

    def run(self, requests: Sequence[Words]) -> None:
        """Run requests. Raises RuntimeError for an error among the replies."""
        if self.client is not None:
            self.client.send_bytes(b"".join(request(*words) for words in requests))
            replies = [self.client.read_raw() for _ in requests]
        else:
            self.engine.time.begin(BEGIN)
            self.engine.run(self.session, list(requests))
            replies = self.session.out[:]
            self.session.out.clear()
        if wrong := next((reply for reply in replies if reply.startswith(b"-")), None):
            raise RuntimeError(wrong.decode())

    def time(self, needs: str, line: str) -> float:
        """Microseconds of one operation: the quickest of some batches, the first of which only warms up."""
        taken, wide = [], "..." in line
        # On a busy machine every long batch is interrupted, which only the CPU time leaves out.
        clock = time.thread_time if self.client is None else time.perf_counter
        for _ in range(ROUNDS + 1):
            if line.startswith("-") and self.size <= SMALL:
                self.run([[b"FLUSHALL"]])
                self._filled.clear()
                self.need(needs)
            batch = [_request(line, self.rng, self.size) for _ in range(1 if wide else BATCH)]
            begun = clock()
            self.run(batch)
            taken.append(clock() - begun)
        return min(taken[1:]) / (self.size // 10 if wide else BATCH) * 1e6


def _named(numbers: Iterable[int]) -> list[bytes]:
    return [b"element:%d" % number for number in numbers]


_FILL: Final[dict[str, Callable[[range], list[Words]]]] = {
    "zset": lambda part: [
        [b"ZADD", b"zset", *(word for n in part for word in (b"%d" % (n * 7919 % 1_000_003), b"element:%d" % n))],
        [b"ZADD", b"ranked", *(word for name in _named(range(8)) for word in (b"1", name))],
    ],
    "list": lambda part: [[b"RPUSH", b"list", *_named(part)]],
    "set": lambda part: [[b"SADD", b"set", *_named(part)], [b"SADD", b"few", *_named(range(8))]],
    "hash": lambda part: [[b"HSET", b"hash", *(word for name in _named(part) for word in (name, b"x"))]],
    "stream": lambda part: [[b"XADD", b"stream", b"%d-1" % (n + 1), b"field", b"%d" % n] for n in part],
    "keys": lambda part: [[b"SET", b"renamed", b"x"], *([b"SET", name, b"x"] for name in _named(part))],
    "ending": lambda part: [[b"SET", name, b"x", b"EX", b"%d" % (1000 + n)] for n, name in enumerate(_named(part))],
    "intset": lambda part: [[b"SADD", b"numbers", *(b"%d" % n for n in part)]],
    "names": lambda part: [[b"ZADD", b"names", *(word for name in _named(part) for word in (b"0", name))]],
    "places": lambda part: [
        [
            b"GEOADD",
            b"places",
            *(
                word
                for n in part
                for word in (b"%.6f" % (n * 0.618034 % 360 - 180), b"%.6f" % (n * 0.414214 % 170 - 85), b"place:%d" % n)
            ),
        ]
    ],
    "fields with times": lambda part: [
        [b"HSET", b"timed", *(word for name in _named(part) for word in (name, b"x"))],
        [b"HEXPIRE", b"timed", b"100000", b"FIELDS", b"%d" % len(part), *_named(part)],
    ],
    "pending": lambda part: [
        [b"XGROUP", b"CREATE", b"read", b"group", b"$", b"MKSTREAM"] if part.start == 0 else [b"PING"],
        *([b"XADD", b"read", b"%d-1" % (n + 1), b"field", b"%d" % n] for n in part),
        [b"XREADGROUP", b"GROUP", b"group", b"me", b"COUNT", b"%d" % len(part), b"STREAMS", b"read", b">"],
    ],
    "bytes": lambda part: [[b"APPEND", b"bytes", b"x" * 100 * len(part)]],
}


def _request(line: str, rng: Random, size: int) -> Words:
    """One request from a line of ``costs.txt``, whose first lines explain the placeholders."""
    head, _, repeated = line.lstrip("-").partition(" ... ")
    at, half = rng.randrange(1, size - 10), rng.randrange(size // 2 - 10)
    values = {"n": at, "n9": at + 9, "half": half, "half9": half + 9, "size": size, "twice": 2 * size}
    values |= {"near": rng.randrange(100), "x": rng.uniform(-170, 170), "y": rng.uniform(-80, 80)}
    tails = (repeated.format(n=n) for n in rng.sample(range(size), size // 10 if repeated else 0))
    return " ".join([head.format(**values), *tails]).encode().split()


def measure(sizes: Sequence[int], cluster: Production | None = None) -> Iterator[Figure]:
    """The cost on the largest data beside that on the smallest, in process or as the application of a cluster."""
    lines = Path(__file__).with_name("costs.txt").read_text().splitlines()
    times = {tuple(line.split(": ", 1)): [] for line in lines if line and not line.startswith("#")}
    for size in sizes:
        with cluster.at_front(timeout=120) if cluster else nullcontext() as client:
            subject = Subject(size, client)
            for needs, line in sorted(times, key=lambda cost: cost[1].startswith("-")):
                subject.need(needs)
                gc.collect(0)
                gc.disable()  # as on a node, where long-lived objects are not scanned
                try:
                    times[needs, line].append(subject.time(needs, line))
                finally:
                    gc.enable()
    for (_, line), (small, large) in times.items():
        yield Figure(line.lstrip("-"), "µs", large, small, MOST_FOR_EACH_KEY if "..." in line else MOST)


def figures(plan: Plan) -> Iterator[Figure]:
    with Production(appendfsync="everysec") as cluster:
        yield from measure((SMALL, plan.size(LARGE, 30)), cluster)
