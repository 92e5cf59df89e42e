"""Plays one workload on a node and on Redis, step by step, and judges what each has evicted."""

import re
from collections import defaultdict
from contextlib import ExitStack
from statistics import mean
from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server, wait_for

from .workload import Item, Step, Workload

#: The node's hit ratio may be so many points below Redis's.
HIT_POINTS: Final = 3
#: Under a random policy, chance decides which large values stay, and Redis's own hit ratio varies by up to seven points
#: between plays. If the node's is too low there, the mean of so many plays decides.
RANDOM_PLAYS: Final = 6
#: Like ``HIT_POINTS``, for the share of a database's most recently used keys that survive under LRU.
SURVIVOR_POINTS: Final = 10
#: After an eviction, memory may be below the limit by the largest evicted value and so many bytes.
SPARE_BYTES: Final = 1 << 20


class Cache:
    """One server with its applications, and what they have seen of it."""

    def __init__(self, kind: type[Server], workload: Workload, stack: ExitStack) -> None:
        self._limit = workload.maxmemory
        self._server = stack.enter_context(
            kind(save="", maxmemory=self._limit, maxmemory_policy=workload.policy, notify_keyspace_events="Ee")
        )
        self._client = stack.enter_context(self._server.client())
        self._listener = stack.enter_context(self._server.client())
        self._listener.must("PSUBSCRIBE", "__keyevent@*__:evicted")
        self._readers = stack.enter_context(ExitStack())
        self._used: dict[tuple[int, bytes], Item] = {}  #: in the order of their last use
        self._overhead = 0
        self.reads = self.hits = self.refusals = self.evictions = self.evictions_without_ttl = 0
        self.spare_bytes = 0  #: the most that an eviction has freed beyond the limit and its largest value

    @property
    def hit_ratio(self) -> float:
        """In percent, since the first eviction of either server."""
        return 100 * self.hits / max(1, self.reads)

    def play(self, step: Step, *, is_counted: bool) -> None:
        """STRLEN stands for a read, because it uses a key as GET does and spares the test the bytes."""
        self._client.must("SELECT", step.items[0].db)
        lengths = self._client.pipeline(("STRLEN", item.key) for item in step.items)
        missed = [item for item, length in zip(step.items, lengths, strict=True) if not length]
        if is_counted:
            self.reads += len(lengths)
            self.hits += len(lengths) - len(missed)
        for item in step.items:
            self._used[item.db, item.key] = self._used.pop((item.db, item.key), item)
        replies = self._client.pipeline(
            ("SET", item.key, bytes(item.size), *(("EX", item.ttl) if item.ttl else ()))
            for item in dict.fromkeys(missed)
        )
        self.refusals += sum(reply != "OK" for reply in replies)
        used, overhead = self._fields("memory", "used_memory", "used_memory_overhead")
        used += max(0, self._overhead - overhead)  # A database that changes its layout frees memory too.
        self._overhead = overhead
        if sizes := self._evicted_sizes():
            self.spare_bytes = max(self.spare_bytes, self._limit - used - max(sizes))
        if step.slow_readers:
            self._replace_readers(step.items[0], step.slow_readers)

    def _fields(self, section: str, *names: str) -> list[int]:
        text = self._client.raw("INFO", section).decode()
        return [int(re.findall(rf"\n{name}:(\d+)", text)[0]) for name in names]

    def _evicted_sizes(self) -> list[int]:
        """The sizes of the values that were evicted since the last call."""
        self._listener.send("PING")
        items = []
        while (message := self._listener.read())[0] == b"pmessage":
            items.append(self._used[int(re.findall(rb"\d+", message[2])[0]), message[3]])
        self.evictions += len(items)
        self.evictions_without_ttl += sum(not item.ttl for item in items)
        return [item.size for item in items]

    def _replace_readers(self, item: Item, count: int) -> None:
        self._readers.close()
        wait_for(lambda: self._fields("clients", "connected_clients") == [2])
        self._evicted_sizes()  # The memory that the readers have freed is not an eviction's doing.
        for _ in range(count):
            reader = self._readers.enter_context(self._server.client())
            reader.must("SELECT", item.db)
            reader.send("GET", item.key)
            assert reader.pending(20)

    def recent_survivors(self) -> dict[int, float]:
        """Take the most recently used keys that fill a fifth of the cache. For each database that has a hundred of
        them, return the percentage that exists."""
        recent, room = defaultdict[int, list[bytes]](list), self._limit // 5
        for item in reversed(self._used.values()):
            if (room := room - item.size) > 0:
                recent[item.db].append(item.key)
        return {
            db: 100 * self._client.pipeline([("SELECT", db), ("EXISTS", *keys)])[1] / len(keys)
            for db, keys in recent.items()
            if len(keys) >= 100
        }


def compare(seed: int) -> list[str]:
    """Return what the node does wrong in the workload of a seed."""
    plays = [_play(seed)]
    if plays[0][0] > HIT_POINTS and Workload(seed).policy.endswith("random"):
        plays += [_play(seed) for _ in range(RANDOM_PLAYS - 1)]
    faults = [fault for _, found in plays for fault in found]
    return [*faults, "the hit ratio is too low"] if mean(points for points, _ in plays) > HIT_POINTS else faults


def _play(seed: int) -> tuple[float, list[str]]:
    """Print the figures, the node's first. Return by how many points its hit ratio is lower, and its faults."""
    workload = Workload(seed)
    print(f"seed {seed}: {workload.policy}, databases {workload.databases}: ", end="", flush=True)
    with ExitStack() as stack:
        ours, theirs = (Cache(kind, workload, stack) for kind in (Node, Redis88))
        for step in workload.steps():
            is_counted = bool(ours.evictions or theirs.evictions)
            ours.play(step, is_counted=is_counted)
            theirs.play(step, is_counted=is_counted)
        kept, kept_by_redis = ours.recent_survivors(), theirs.recent_survivors()
    print(
        f"hits {ours.hit_ratio:.1f} / {theirs.hit_ratio:.1f} %, evictions {ours.evictions} / {theirs.evictions}, "
        f"spare {ours.spare_bytes >> 10} / {theirs.spare_bytes >> 10} KB"
    )
    faults = {
        "a write has evicted more than it needed": ours.spare_bytes > SPARE_BYTES,
        "writes were refused": ours.refusals > theirs.refusals,
        "keys without a TTL were evicted": workload.policy.startswith("volatile") and ours.evictions_without_ttl,
        f"recently used keys were evicted: {kept} % are left, and {kept_by_redis} % in Redis": (
            workload.policy.endswith("lru") and any(kept[db] < kept_by_redis[db] - SURVIVOR_POINTS for db in kept)
        ),
    }
    return theirs.hit_ratio - ours.hit_ratio, [fault for fault, is_found in faults.items() if is_found]
