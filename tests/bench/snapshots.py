"""The CPU time of saving and loading snapshots and AOFs compared with redis-server, and client latency during a
background save.
"""

from __future__ import annotations

import random
import shutil
import statistics
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Final

from shardkv.persist.aof.marks import written_mark
from tests.support.oracle import Redis
from tests.support.processes import Node, OptionValue, Server, wait_for
from tests.support.wire import Client, Word, request
from tests.support.wire_replies import Verbatim

from .measure import SETTINGS

#: CPU limit for saving and loading, as a multiple of redis-server's.
MOST_RATIO: Final = 1.5
#: Limit for the p99.9 latency during a background save, in milliseconds.
MOST_MS: Final = 10.0
KEYS: Final = 500_000
#: Of the large collections of one type; with fewer, the time of a start would hide that of loading.
ELEMENTS: Final = 2_000_000
KEYS_IN_BACKGROUND: Final = 1_000_000
_BATCH: Final = 1000
_LETTERS: Final = "abcdefghijklmnopqrstuvwxyz"
_DUMP: Final = "dump.rdb"
_LOG: Final = "appendonlydir"
_LOGGING: Final[dict[str, OptionValue]] = {**SETTINGS, "appendonly": "yes", "auto_aof_rewrite_percentage": 0}


@dataclass(frozen=True, slots=True)
class Work:
    """CPU seconds for the same work, ours and Redis's."""

    name: str
    ours: float
    theirs: float

    @property
    def ratio(self) -> float:
        """How many times Redis's."""
        return self.ours / self.theirs


@dataclass(frozen=True, slots=True)
class Felt:
    """Milliseconds that requests took, at rest and while a child was saving."""

    quiet: list[float]
    saving: list[float]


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
                yield [
                    "HSET",
                    f"user:{number}",
                    "name",
                    word(8),
                    "email",
                    f"{word(12)}@example.com",
                    "age",
                    number % 100,
                ]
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


def compare_large(count: int, rounds: int, progress: Callable[[str], None]) -> Iterator[Work]:
    """Let both servers load Redis's snapshot of large collections, one type at a time; the medians."""
    for name, commands in large(count).items():
        with Redis(**SETTINGS) as theirs, Node(**SETTINGS) as ours:
            progress(f"large {name} into redis")
            _send(theirs, commands)
            _save(theirs)
            shutil.copy(theirs.folder / _DUMP, ours.folder / _DUMP)
            loaded = [statistics.median(_load(server, progress) for _ in range(rounds)) for server in (ours, theirs)]
        yield Work(f"load large {name}", *loaded)


def compare(count: int, rounds: int, progress: Callable[[str], None]) -> list[Work]:
    """Let both servers save and load the same keys; the medians."""
    with Redis(**SETTINGS) as theirs, Node(**SETTINGS) as ours:
        saved: dict[Server, float] = {}
        for server in (theirs, ours):
            _fill(server, count, progress)
            progress("saving")
            saved[server] = statistics.median(_save(server) for _ in range(rounds))
        # Both load Redis's file, whose keys are not ordered by slot.
        shutil.copy(theirs.folder / _DUMP, ours.folder / _DUMP)
        loaded = {
            server: statistics.median(_load(server, progress) for _ in range(rounds)) for server in (theirs, ours)
        }
        again = statistics.median(_save(ours) for _ in range(rounds))
        return [
            Work("save what was written", saved[ours], saved[theirs]),
            Work("load", loaded[ours], loaded[theirs]),
            Work("save what was loaded", again, saved[theirs]),
        ]


def compare_logs(count: int, rounds: int, progress: Callable[[str], None]) -> Work:
    """Let both servers load the AOF that redis-server has written of the same keys; the medians."""
    with Redis(**_LOGGING) as theirs, Node(**_LOGGING) as ours:
        _fill(theirs, count, progress)
        shutil.rmtree(ours.folder / _LOG)
        shutil.copytree(theirs.folder / _LOG, ours.folder / _LOG)
        loaded = [statistics.median(_load(server, progress, _LOG) for _ in range(rounds)) for server in (ours, theirs)]
        return Work("load a log", *loaded)


def compare_marked_logs(count: int, rounds: int, progress: Callable[[str], None]) -> Iterator[Work]:
    """The same for the AOF of a cluster node whose rounds have one request each, which an annotation follows. The
    effects of a script are logged as a transaction."""
    for name, size in (("writes", 1), ("transactions", 4)):
        with Redis(**_LOGGING) as theirs, Node(**_LOGGING) as ours:
            commands, parts = (request(*words) for words in mixed(count)), []
            while data := b"".join(islice(commands, size)):
                parts += data if size == 1 else request("MULTI") + data + request("EXEC"), written_mark(len(parts) + 1)
            for server in (ours, theirs):
                next((server.folder / _LOG).glob("*.incr.aof")).write_bytes(b"".join(parts))
            loaded = [statistics.median(_load(each, progress, _LOG) for _ in range(rounds)) for each in (ours, theirs)]
        yield Work(f"load marked {name}", *loaded)


def _fill(server: Server, count: int, progress: Callable[[str], None]) -> None:
    progress(f"{count} mixed keys into {type(server).__name__.lower()}")
    _send(server, mixed(count))


def _send(server: Server, commands: Iterator[list[Word]]) -> None:
    with server.client(timeout=120) as client:
        batch: list[list[Word]] = []
        for words in commands:
            batch.append(words)
            if len(batch) == _BATCH:
                client.pipeline(batch)
                batch.clear()
        client.pipeline(batch or [["PING"]])


def _save(server: Server) -> float:
    with server.client(timeout=120) as client:
        before = server.cpu_seconds()
        client.must("SAVE")
        return server.cpu_seconds() - before


def _load(server: Server, progress: Callable[[str], None], name: str = _DUMP) -> float:
    """CPU seconds of a start with the file, or an AOF directory, minus those of one without."""
    progress(f"{type(server).__name__.lower()} loads")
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


def feel(count: int, progress: Callable[[str], None]) -> Felt:
    """Measure the latency of sequential requests, at rest and during a background save."""
    with Node(**(SETTINGS | {"enable_debug_command": "yes"})) as node, node.client(timeout=120) as client:
        progress(f"{count} keys, and a snapshot of them in the background")
        client.must("DEBUG", "POPULATE", count)
        rng = random.Random(1)
        quiet = _times(client, rng, count, lambda asked: asked < 20_000)
        client.must("BGSAVE")
        saving = _times(client, rng, count, lambda asked: asked % 200 != 0 or asked == 0 or _is_saving(client))
        return Felt(quiet, saving)


def _times(client: Client, rng: random.Random, count: int, more: Callable[[int], bool]) -> list[float]:
    times: list[float] = []
    while more(len(times)):
        key = f"key:{rng.randrange(count)}"
        words: list[Word] = ["SET", key, "another value"] if len(times) % 2 else ["GET", key]
        began = time.perf_counter()
        client(*words)
        times.append(1000 * (time.perf_counter() - began))
    return times


def _is_saving(client: Client) -> bool:
    reply = client.must("INFO", "persistence")
    text = reply.text if isinstance(reply, Verbatim) else reply
    assert isinstance(text, bytes)
    return b"rdb_bgsave_in_progress:1" in text


def percentile(times: list[float], per_mille: int) -> float:
    """The latency at a quantile given in thousandths."""
    return sorted(times)[min(len(times) - 1, len(times) * per_mille // 1000)]


def as_table(works: list[Work], felt: Felt) -> str:
    """Both for a terminal."""
    lines = [f"{'snapshots':<24} {'shardkv, s':>11} {'redis, s':>9} {'ratio':>6}"]
    lines += [f"{work.name:<24} {work.ours:>11.2f} {work.theirs:>9.2f} {work.ratio:>6.2f}" for work in works]
    for name, times in (("at rest", felt.quiet), ("during BGSAVE", felt.saving)):
        shown = [f"p{mille / 10:g} {percentile(times, mille):.2f}" for mille in (500, 990, 999)]
        lines.append(f"requests {name}, ms: {', '.join(shown)}, worst {max(times):.2f} of {len(times)}")
    return "\n".join(lines)


def missed(works: list[Work], felt: Felt) -> list[str]:
    """One sentence for each missed target."""
    complaints = [
        f"snapshots: to {work.name} takes {work.ratio:.2f} times Redis's CPU time, promised {MOST_RATIO:g} at most"
        for work in works
        if work.ratio > MOST_RATIO
    ]
    if (slow := percentile(felt.saving, 999)) > MOST_MS:
        complaints.append(f"snapshots: during BGSAVE p99.9 is {slow:.1f} ms, promised {MOST_MS:g} at most")
    return complaints
