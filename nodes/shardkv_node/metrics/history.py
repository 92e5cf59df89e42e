"""What the node did in the last hour: a sample every two seconds, for whoever opens the dashboard after something has
happened.

A sample is made once, however many look at it, and kept as the JSON that they are sent: an array in the order of
``COLUMNS``.
"""

from __future__ import annotations

import json
from collections import deque
from itertools import islice
from operator import sub
from typing import Any, Final, TypeAlias

from shardkv.engine.engine import Engine
from shardkv.engine.info.memory import in_use
from shardkv.observation.durations import Durations

STEP_SECONDS: Final = 2.0
KEPT: Final = 1800
#: ``at``: Unix seconds; what ends in ``_us``: microseconds that commands took, none without one (or without
#: latency-tracking); memory in bytes; ``cpu``: share of one core; the others but clients and keys: a second.
COLUMNS: Final = (
    "at",
    "commands",
    "p50_us",
    "p99_us",
    "longest_us",
    "memory",
    "resident",
    "clients",
    "keys",
    "received",
    "sent",
    "hits",
    "misses",
    "expired",
    "evicted",
    "errors",
    "cpu",
)

Numbers: TypeAlias = list[float]


class History:
    """The samples, numbered from 0 since the start."""

    def __init__(self) -> None:
        self.next = 0
        self._samples: deque[bytes] = deque(maxlen=KEPT)
        self._before: tuple[float, Numbers] | None = None
        self._durations = Durations()

    def sample(self, engine: Engine, now: float) -> None:
        """Note what has happened since the last call, at ``now`` by a clock that only grows. The first one only begins
        to measure."""
        facts = engine.world.facts()
        stats, (hits, misses) = engine.stats, engine.hits_and_misses()
        counters: Numbers = [
            stats.commands,
            stats.bytes_in,
            stats.bytes_out,
            hits,
            misses,
            stats.expired,
            stats.evicted,
            stats.error_replies,
            facts["cpu_user"] + facts["cpu_sys"],
        ]
        before, self._before = self._before, (now, counters)
        durations, self._durations = self._durations, _all_durations(engine)
        if before is None or now <= before[0]:
            return
        passed = now - before[0]
        # After CONFIG RESETSTAT a counter stands lower than before: it has begun anew.
        commands, *others = (
            round((value - last if value >= last else value) / passed, 3)
            for value, last in zip(counters, before[1], strict=True)
        )
        row: list[Any] = [
            round(engine.now / 1000, 1),
            commands,
            *_latency(_between(durations, self._durations)),
            in_use(engine, facts["rss"] - facts["rss_startup"])[0],
            facts["rss"],
            len(engine.sessions) - len(engine.replication.primary),
            sum(database.size for database in engine.databases.opened),
            *others,
        ]
        self._samples.append(json.dumps(row, separators=(",", ":")).encode())
        self.next += 1

    def pause(self) -> None:
        """Nothing is noted for a while: the next sample only begins to measure."""
        self._before = None

    def since(self, number: int) -> bytes:
        """The samples from this number on that are still there, as a JSON array of arrays."""
        first = self.next - len(self._samples)
        skipped = number - first if first <= number <= self.next else 0
        return b"[" + b",".join(islice(self._samples, skipped, None)) + b"]"


def _all_durations(engine: Engine) -> Durations:
    """The durations of all commands together."""
    total = Durations()
    each = [stats.durations for stats in engine.stats.by_command.values()]
    total.fine = list(map(sum, zip(total.prepare(), *(one.fine for one in each if one.fine), strict=True)))
    for durations in each:
        for place, count in durations.coarse.items():
            total.coarse[place] = total.coarse.get(place, 0) + count
    return total


def _between(before: Durations, after: Durations) -> Durations:
    """What has come to them; all of it when they have begun anew."""
    passed = Durations()
    passed.fine = list(map(sub, after.fine, before.fine))
    passed.coarse = {place: count - before.coarse.get(place, 0) for place, count in after.coarse.items()}
    fewer = min(passed.fine) < 0 or min(passed.coarse.values(), default=0) < 0 or before.coarse.keys() - after.coarse
    return after if fewer else passed


def _latency(durations: Durations) -> list[float | None]:
    """The 50th and 99th percentile and the longest, in microseconds."""
    if not durations.calls:
        return [None, None, None]
    return [round(found, 1) for found in durations.percentiles((50, 99, 100))]
