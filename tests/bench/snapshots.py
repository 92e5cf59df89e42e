"""The CPU time of saving and loading snapshots and AOFs compared with redis-server, and client latency during a
background save.
"""

import random
import shutil
import time
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, islice
from statistics import median
from typing import Final

from shardkv.persist.aof.marks import written_mark
from tests.support.oracle import Redis
from tests.support.processes import Node, OptionValue, Server, wait_for
from tests.support.wire import Client, Word, request

from .figures import Figure
from .measure import SETTINGS, Plan, in_turns, info_field
from .modules import load

#: The goal for the CPU time of saving and loading, as a multiple of redis-server's.
MOST_RATIO: Final = 1.5
#: The goal for the p99.9 latency during a background save, in milliseconds.
MOST_MS: Final = 10.0
KEYS: Final = 500_000
#: Of the large collections of one type; with fewer, the time of a start would hide that of loading.
ELEMENTS: Final = 2_000_000
KEYS_IN_BACKGROUND: Final = 1_000_000
#: The slowest request of a single save mostly shows the machine's other load, so the figure is the median of this many.
SAVES: Final = 21
_LETTERS: Final = "abcdefghijklmnopqrstuvwxyz"
_DUMP: Final = "dump.rdb"
_LOG: Final = "appendonlydir"
_LOGGING: Final[dict[str, OptionValue]] = {**SETTINGS, "appendonly": "yes", "auto_aof_rewrite_percentage": 0}


def mixed(count: int, seed: int = 7) -> Iterator[list[Word]]:
    """Commands that create the given number of keys: half of them strings, the rest small collections of every type."""
    rng = random.Random(seed)

    def word(length: int) -> str:
        return "".join(rng.choices(_LETTERS, k=length))

    for number in range(count):
        match number % 10:
            case 0 | 1 | 2:
                yield ["SET", f"user:{number}:name", word(rng.randrange(4, 40))]
            case 3:
                yield ["SET", f"counter:{number}", rng.randrange(10**9)]
            case 4:
                yield ["SET", f"session:{number}", word(32), "PX", 10**9 + number]
            case 5:
                person = "name", word(8), "email", f"{word(12)}@example.com", "age", number % 100
                yield ["HSET", f"user:{number}", *person]
            case 6:
                yield ["RPUSH", f"queue:{number}", *(f"job:{word(6)}:{place}" for place in range(8))]
            case 7:
                yield ["SADD", f"tags:{number}", *(word(7) for _ in range(8))]
            case 8:
                scores = [rng.randrange(10_000) if number % 20 == 8 else round(rng.random(), 3) for _ in range(8)]
                yield ["ZADD", f"board:{number}", *(part for score in scores for part in (score, f"player:{word(5)}"))]
            case _ if number % 20 == 19:
                for entry in range(4):
                    yield ["XADD", f"events:{number}", f"{number + 1}-{entry}", "kind", word(5), "at", entry]
            case _:
                yield ["SADD", f"ids:{number}", *(rng.randrange(100_000) for _ in range(10))]


def large(count: int) -> dict[str, Iterator[list[Word]]]:
    """For each type, commands that put about so many elements into a few keys."""
    batches = [range(first, first + 100) for first in range(0, count, 100)]
    return {
        "sorted sets": (["ZADD", "z", *(w for n in run for w in (n * 7919 % 100_003, f"user:{n}"))] for run in batches),
        "hashes": (["HSET", f"h:{run[0] % 700}", *(w for n in run for w in (f"item:{n}", n))] for run in batches),
        "sets": (["SADD", f"s:{run[0] // 1000}", *(f"user:{n}" for n in run)] for run in batches),
        "lists": (["RPUSH", "l", *(f"job:{n}:{n**7:x}" for n in run)] for run in batches),
        "streams": (["XADD", f"x:{n % 10}", "*", "user", n, "what", f"{n**7:x}"] for n in range(count)),
    }


def _save(server: Server) -> float:
    with server.client(timeout=120) as client:
        before = server.cpu_seconds()
        client.must("SAVE")
        return server.cpu_seconds() - before


def _load(server: Server, name: str) -> float:
    """CPU seconds of a start with the file, or an AOF directory, minus those of one without."""
    file, aside = server.folder / name, server.folder / "aside"
    server.kill()
    file.rename(aside)
    server.start()
    empty = server.cpu_seconds()
    server.kill()
    shutil.rmtree(file, ignore_errors=True)  # a server with appendonly has created a new one
    aside.rename(file)
    server.start()
    with server.client(timeout=120) as client:
        wait_for(lambda: client("PING") == "PONG", 120)
        return server.cpu_seconds() - empty


def _times(client: Client, rng: random.Random, count: int, more: Callable[[int], bool]) -> list[float]:
    times: list[float] = []
    while more(len(times)):
        key = f"key:{rng.randrange(count)}"
        words: list[Word] = ["SET", key, "another value"] if len(times) % 2 else ["GET", key]
        began = time.perf_counter()
        client(*words)
        times.append(1000 * (time.perf_counter() - began))
    return times


def _loading(what: str, plan: Plan, servers: tuple[Server, Server], name: str = _DUMP) -> Figure:
    return Figure(f"load {what}", "s", *in_turns(plan.rounds, partial(_load, name=name), *servers), MOST_RATIO)


def _snapshots(plan: Plan, count: int) -> Iterator[Figure]:
    """Both servers load Redis's file, whose keys are not ordered by slot."""
    with Node(**SETTINGS) as ours, Redis(**SETTINGS) as theirs:
        for server in (ours, theirs):
            load(server, mixed(count))
        yield Figure("save what was written", "s", *in_turns(plan.rounds, _save, ours, theirs), MOST_RATIO)
        shutil.copy(theirs.folder / _DUMP, ours.folder / _DUMP)
        yield _loading("mixed keys", plan, (ours, theirs))
        yield Figure("save what was loaded", "s", *in_turns(plan.rounds, _save, ours, theirs), MOST_RATIO)
    for name, commands in () if plan.quick else large(ELEMENTS).items():
        with Node(**SETTINGS) as ours, Redis(**SETTINGS) as theirs:
            load(theirs, commands)
            _save(theirs)
            shutil.copy(theirs.folder / _DUMP, ours.folder / _DUMP)
            yield _loading(f"large {name}", plan, (ours, theirs))


def _logs(plan: Plan, count: int) -> Iterator[Figure]:
    """Redis's AOF, and that of a cluster node, in which an annotation follows each write or each script's effects."""
    with Node(**_LOGGING) as ours, Redis(**_LOGGING) as theirs:
        load(theirs, mixed(count))
        shutil.rmtree(ours.folder / _LOG)
        shutil.copytree(theirs.folder / _LOG, ours.folder / _LOG)
        yield _loading("an AOF", plan, (ours, theirs), _LOG)
    for name, size in (("writes", 1), ("transactions", 4)):
        with Node(**_LOGGING) as ours, Redis(**_LOGGING) as theirs:
            commands, parts = (request(*words) for words in mixed(count)), []
            while data := b"".join(islice(commands, size)):
                parts += data if size == 1 else request("MULTI") + data + request("EXEC"), written_mark(len(parts) + 1)
            for server in (ours, theirs):
                next((server.folder / _LOG).glob("*.incr.aof")).write_bytes(b"".join(parts))
            yield _loading(f"marked {name}", plan, (ours, theirs), _LOG)


def figures(plan: Plan) -> Iterator[Figure]:
    yield from _snapshots(plan, plan.size(KEYS))
    yield from _logs(plan, plan.size(KEYS))
    with Node(**SETTINGS, enable_debug_command="yes") as node, node.client(timeout=120) as client:
        rng, count = random.Random(1), plan.size(KEYS_IN_BACKGROUND)
        client.must("DEBUG", "POPULATE", count)
        times, quiet, saving = partial(_times, client, rng, count), [], []
        for _ in range(SAVES):
            quiet.append(times(lambda asked: asked < 2000))
            client.must("BGSAVE")
            saving.append(times(lambda n: n % 200 or not n or info_field(node, "rdb_bgsave_in_progress")))
    for name, runs, most in (("at rest", quiet, None), ("during BGSAVE", saving, MOST_MS)):
        ordered = sorted(chain.from_iterable(runs))
        yield Figure(f"p99.9 of requests {name}", "ms", ordered[len(ordered) * 999 // 1000], most=most)
        yield Figure(f"the slowest request {name}", "ms", median(map(max, runs)))
