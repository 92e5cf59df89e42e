"""How long WAITAOF takes on an idle cluster in the production configuration, as Redisson 3 sends it for each lock."""

import time
from collections.abc import Iterator
from statistics import quantiles
from typing import Final

from tests.support.production import Production

from .figures import Figure
from .measure import Plan

MILLISECONDS_MOST: Final = 20
#: The seconds between two writes. They do not divide a second, so the writes meet the periodic fsync at any phase.
_REST: Final = 0.13


def figures(plan: Plan) -> Iterator[Figure]:
    with Production(appendfsync="everysec") as cluster, cluster.at_front() as client:
        for replicas in (0, 2):
            times = []
            for _ in range(plan.size(100, 3)):
                time.sleep(_REST)
                client.must("INCR", "lock")
                began = time.perf_counter()
                assert client.must("WAITAOF", 1, replicas, 0) >= [1, replicas]
                times.append(1000 * (time.perf_counter() - began))
            tenths = quantiles(times, n=10)
            yield Figure(f"WAITAOF 1 {replicas}, median", "ms", tenths[4], most=MILLISECONDS_MOST)
            yield Figure(f"WAITAOF 1 {replicas}, p90", "ms", tenths[8], most=MILLISECONDS_MOST)
