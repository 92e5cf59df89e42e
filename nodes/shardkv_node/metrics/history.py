"""The dashboard's history: a sample every two seconds for the last hour.

Each sample is serialized once for all viewers, as a JSON array in the order of ``COLUMNS``.
"""

import json
from bisect import bisect_left
from collections import deque
from copy import deepcopy
from itertools import accumulate, islice
from typing import Any, Final

from shardkv.commands.server.info.memory import in_use
from shardkv.engine.engine import Engine
from shardkv.observation.durations import Durations
from shardkv.observation.wait_histogram import WaitHistogram

STEP_SECONDS: Final = 2.0
KEPT: Final = 1800
#: ``at``: Unix seconds. ``*_us``: command latency in microseconds, null without commands or latency-tracking. Memory is
#: in bytes, ``cpu`` a fraction of one core. Clients and keys are counts; the rest are rates per second.
#: ``quorum_*_us``: how long replies were held, null if none was.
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
    "quorum_p50_us",
    "quorum_longest_us",
)

type Numbers = list[float]


class History:
    """The samples, numbered from 0 since the start."""

    def __init__(self) -> None:
        self.next = 0
        self._samples: deque[bytes] = deque(maxlen=KEPT)
        self._before: tuple[float, Numbers] | None = None
        self._waits = WaitHistogram()  #: the waits for a quorum up to the last sample

    def sample(self, engine: Engine, now: float) -> None:
        """Record the activity since the last call, at monotonic time ``now``. The first call only sets the baseline."""
        facts = engine.world.facts()
        stats = engine.statistics.stats
        hits, misses = stats.hits, stats.misses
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
        durations = _new_durations(engine)
        waits_before, self._waits = self._waits, deepcopy(stats.quorum_waits)
        if before is None or now <= before[0]:
            return
        passed = now - before[0]
        # A counter that decreased was reset by CONFIG RESETSTAT.
        commands, *others = (
            round((value - last if value >= last else value) / passed, 3)
            for value, last in zip(counters, before[1], strict=True)
        )
        row: list[Any] = [
            round(engine.time.now / 1000, 1),
            commands,
            *_latency(durations),
            in_use(engine.context)[0],
            facts["rss"],
            len(engine.clients.sessions) - len(engine.replication.primary),
            sum(database.size for database in engine.keys.databases.opened),
            *others,
            *_new_waits(self._waits, waits_before),
        ]
        self._samples.append(json.dumps(row, separators=(",", ":")).encode())
        self.next += 1

    def pause(self) -> None:
        """Stop recording. The next sample only sets the baseline."""
        self._before = None

    def since(self, number: int) -> bytes:
        """The samples from this number on that are still there, as a JSON array of arrays."""
        first = self.next - len(self._samples)
        skipped = number - first if first <= number <= self.next else 0
        return b"[" + b",".join(islice(self._samples, skipped, None)) + b"]"


def _new_durations(engine: Engine) -> Durations:
    """The durations of all commands since the last sample."""
    total = Durations()
    for stats in engine.statistics.stats.by_command.values():
        if stats.durations.fine or stats.durations.coarse:
            stats.durations.add_new_to(total)
    return total


def _latency(durations: Durations) -> list[float | None]:
    """The 50th and 99th percentile and the longest, in microseconds."""
    if not durations.calls:
        return [None, None, None]
    return [round(found, 1) for found in durations.percentiles((50, 99, 100))]


def _new_waits(waits: WaitHistogram, before: WaitHistogram) -> list[float | None]:
    """The median and the longest of the new waits, in microseconds. Each is its bucket's mean."""
    counts = [count - earlier for count, earlier in zip(waits.counts, before.counts, strict=True)]
    if min(counts) < 0:  # CONFIG RESETSTAT
        return _new_waits(waits, WaitHistogram())
    passed = list(accumulate(counts))
    if not passed[-1]:
        return [None, None]
    buckets = [bisect_left(passed, share * passed[-1]) for share in (0.5, 1)]
    return [round((waits.seconds[at] - before.seconds[at]) / counts[at] * 1e6, 1) for at in buckets]
