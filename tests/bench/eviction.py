"""Eviction: hit rates, adherence to the memory limit, and CPU cost.

Hit rates come from a cache-aside workload (GET, then SET on a miss). Both servers get the same Zipf trace and hold the
same number of keys.
"""

import random
import socket
import time
from bisect import bisect
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from itertools import accumulate
from typing import Final

import hiredis

from tests.support.oracle import Redis
from tests.support.processes import Node, Server

from .figures import Figure
from .measure import SETTINGS, Plan, in_turns, info_field, resident, run
from .pipelines import send
from .workloads import RANDOM, Workload

#: Keys in the trace, keys in the cache, requests, and the Zipf exponent.
KEYS: Final = 100_000
HELD: Final = 10_000
REQUESTS: Final = 400_000
SKEW: Final = 0.9
SAMPLES: Final = 10
VALUE: Final = b"v" * 100
#: Requests that are sent together.
_CHUNK: Final = 50
#: The limit is adjusted after this many batches, by this many bytes per surplus key.
_STEADY: Final = 20
_KEY_BYTES: Final = 200
#: The goal for the hit rate, as a share of redis-server's. It allows for chance.
HITS_LEAST: Final = 0.99

#: Of memory: the limit, and by how much it may be exceeded.
LIMIT: Final = 100 * 2**20
MOST_OVER: Final = 0.05
#: The goals for the CPU time of SET, as multiples of its time without a limit.
EVICTING_MOST: Final = 2.0
LIMITED_MOST: Final = 1.33
_WRITE: Final = Workload("set", ("SET", f"key:{RANDOM}", "v" * 100))
_KEYSPACE: Final = 100_000_000  # nearly every write is one of a new key


def trace(requests: int, keys: int, seed: int = 1) -> list[int]:
    """The numbers of the keys in their order."""
    rng = random.Random(seed)
    names = list(range(keys))
    rng.shuffle(names)
    sums = list(accumulate(1 / rank**SKEW for rank in range(1, keys + 1)))
    return [names[bisect(sums, rng.random() * sums[-1])] for _ in range(requests)]


def hit_rate(server: Server, asked: Sequence[int], held: int, expiry: Sequence[bytes] = ()) -> float:
    """The hit rate in percent. The first half of the trace fills the cache and the second is measured.

    Key sizes differ between servers, so the limit is adjusted continuously to hold a fixed number of keys.
    """
    half, hits = len(asked) // 2, 0
    with server.client() as client, socket.create_connection((server.host, server.port)) as sock:
        send(server, ((b"SET", b"other:%012d" % number, VALUE, *expiry) for number in range(held)))
        limit = info_field(server, "used_memory")
        for start in range(0, len(asked), _CHUNK):
            if start % (_CHUNK * _STEADY) == 0:
                keys = int(client.must("DBSIZE"))
                limit += (held - keys) * _KEY_BYTES
                client.must("CONFIG", "SET", "maxmemory", limit)
            found = _cached(sock, [b"key:%012d" % number for number in asked[start : start + _CHUNK]], expiry)
            if start >= half:
                hits += found
    return 100 * hits / (len(asked) - half)


def _cached(sock: socket.socket, names: Sequence[bytes], expiry: Sequence[bytes]) -> int:
    """GET, and SET what was missed; how many were hits."""
    replies = answers(sock, [(b"GET", name) for name in names])
    missed = dict.fromkeys(name for name, reply in zip(names, replies, strict=True) if reply is None)
    answers(sock, [(b"SET", name, VALUE, *expiry) for name in missed])
    return len(names) - replies.count(None)


def answers(sock: socket.socket, requests: Sequence[tuple[bytes, ...]]) -> list[object]:
    if not requests:
        return []
    packed = [hiredis.pack_command(words) for words in requests]  # type: ignore[arg-type]  # annotated for one word
    sock.sendall(b"".join(packed))
    reader = hiredis.Reader()
    replies: list[object] = []
    while len(replies) < len(requests):
        reader.feed(sock.recv(1 << 16))
        while (reply := reader.gets()) is not False:
            replies.append(reply)
    return replies


def _sizes(count: int) -> Iterator[tuple[bytes, ...]]:
    """Strings of many lengths, and small hashes and lists among them."""
    rng = random.Random(7)
    for number in range(count):
        size = rng.randrange(20, 200)
        if number % 10 == 0:
            yield b"HSET", b"hash:%d" % number, b"one", b"x" * size, b"two", b"y" * 20
        elif number % 10 == 1:
            yield b"RPUSH", b"list:%d" % number, b"x" * size, b"y"
        else:
            yield b"SET", b"key:%d" % number, b"x" * size


def _fullness(limit: int) -> Iterator[Figure]:
    """Write four times the limit at full speed, and sample the memory."""
    with Node(**SETTINGS, maxmemory=limit, maxmemory_policy="allkeys-lru") as server, ThreadPoolExecutor(1) as pool:
        before, used, grown = resident(server), 0, 0
        writing = pool.submit(send, server, _sizes(4 * limit // 200))
        while not writing.done():
            time.sleep(0.05)
            grown, used = max(grown, resident(server) - before), max(used, info_field(server, "used_memory"))
        writing.result()
        assert info_field(server, "evicted_keys")
    yield Figure("used_memory beside maxmemory", "bytes", used, limit, 1 + MOST_OVER)
    yield Figure("growth of the process beside maxmemory", "bytes", grown, limit, 1 + MOST_OVER)


def _price(limit: str, kind: type[Server], depth: int, plan: Plan) -> float:
    """Microseconds of CPU for a SET of a new key."""
    with kind(**SETTINGS, maxmemory_policy="allkeys-lru") as server, server.client() as client:
        if limit != "none":
            client.must("CONFIG", "SET", "maxmemory", "10gb")
        if limit == "reached":
            send(server, ((b"SET", b"key:%012d" % number, VALUE) for number in range(20_000)))
            client.must("CONFIG", "SET", "maxmemory", info_field(server, "used_memory"))
        return run(server, _WRITE, depth, plan, keyspace=_KEYSPACE).cpu_us


def figures(plan: Plan) -> Iterator[Figure]:
    asked = trace(plan.size(REQUESTS), plan.size(KEYS))
    for policy in ("allkeys-lru", "allkeys-lfu"):
        options = SETTINGS | {"maxmemory": "10gb", "maxmemory_policy": policy, "maxmemory_samples": SAMPLES}
        with Node(**options) as ours, Redis(**options) as theirs:
            rates = [hit_rate(server, asked, plan.size(HELD)) for server in (ours, theirs)]
        yield Figure(f"hit rate of {policy}", "%", *rates, least=HITS_LEAST)
    yield from _fullness(plan.size(LIMIT, 2))
    for depth in plan.requests:
        measure = partial(_price, kind=Node, depth=depth, plan=plan)
        free, limited, evicting = in_turns(plan.rounds, measure, "none", "far", "reached")
        yield Figure(f"SET below a limit and without one, depth {depth}", "µs", limited, free, LIMITED_MOST)
        yield Figure(f"SET that evicts and without a limit, depth {depth}", "µs", evicting, free, EVICTING_MOST)
        yield Figure(
            f"SET that evicts, beside Redis, depth {depth}", "µs", evicting, _price("reached", Redis, depth, plan)
        )
