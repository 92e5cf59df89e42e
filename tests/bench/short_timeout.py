"""The production configuration with ``cluster-node-timeout 500`` and a gigabyte, under a mixed load.

For ten minutes, AOF rewrites and slow requests take turns. None of them may cause a failover. Then the primary is
killed.
"""

import itertools
import time
from collections.abc import Iterator
from random import Random
from typing import Final

from tests.support.production import Production
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.support.writers import Writer

from .figures import Figure
from .large_data import MEGABYTES, megabyte
from .measure import Plan

NODE_TIMEOUT_MS: Final = 500
SECONDS: Final = 600
REQUESTS_A_SECOND: Final = 2000
#: The goal for the seconds without an acknowledged write after kill -9.
PAUSE_MOST: Final = 1.0
_BATCH: Final = 20
_SECONDS_BETWEEN: Final = 10
_PATIENCE: Final = 600
_SPIN: Final = "local stop = os.clock() + 2 while os.clock() < stop do for _ = 1, 10000 do end end return 1"
#: These go to the primary. The replicas have to apply ZUNIONSTORE too.
_SLOW: Final = (
    ("KEYS", "job:77777*"),
    ("EVAL", _SPIN, 0),
    ("SORT", "queue", "ALPHA", "LIMIT", 0, 10),
    ("ZUNIONSTORE", "{ranking}halved", 1, "ranking", "WEIGHTS", 0.5),
    ("DEL", "{ranking}halved"),
)


def _send_mixed(client: Client, numbers: range) -> Iterator[int]:
    def request_of(number: int) -> tuple[object, ...]:
        key = number * 7919 % 70_000
        reads = ("GET", f"session:{key}"), ("HGETALL", f"job:{key}")
        writes = ("SET", f"session:{key}", "x" * 400, "EX", 86400), ("ZINCRBY", "ranking", 1, f"user:{key}")
        return (*reads, *writes)[number % 4]

    if not any(isinstance(reply, Refusal) for reply in client.pipeline(map(request_of, numbers))):
        yield from numbers


def _disturb(cluster: Production, seconds: float) -> Iterator[bool]:
    """Yield for each rewrite and slow request whether it was answered without an error. The hosts rewrite in turns."""
    until = time.monotonic() + seconds
    for rewriter in itertools.cycle(cluster.hosts):
        for words in (("BGREWRITEAOF",), *_SLOW):
            if time.monotonic() >= until:
                return
            try:
                yield not isinstance((cluster.primary() if words in _SLOW else rewriter).ask(*words), Refusal)
            except OSError, StopIteration:
                yield False
            time.sleep(_SECONDS_BETWEEN)


def _count_failovers(cluster: Production) -> int:
    return sum(host.log.count("Failover election won") for host in cluster.hosts)


def figures(plan: Plan) -> Iterator[Figure]:
    with Production(appendfsync="everysec", auto_aof_rewrite_percentage=0) as cluster:
        with cluster.at_front(timeout=_PATIENCE) as client:
            for at in range(plan.size(MEGABYTES)):
                client.pipeline(megabyte(Random(at), at))
        cluster.wait_until_healthy(_PATIENCE)
        for host in cluster.hosts:
            assert host.ask("CONFIG", "SET", "cluster-node-timeout", NODE_TIMEOUT_MS) == "OK"
        with Writer(cluster.client, _send_mixed, batch=_BATCH, pause=_BATCH / REQUESTS_A_SECOND, steady=True) as load:
            answered = list(_disturb(cluster, plan.size(SECONDS)))
        yield Figure("rewrites and slow requests", "", len(answered))
        yield Figure("rewrites and slow requests that failed", "", answered.count(False), most=0)
        yield Figure("other requests", "", load.sent)
        yield Figure("other requests that failed", "", load.sent - len(load.acknowledged), most=0)
        yield Figure("needless failovers", "", _count_failovers(cluster), most=0)
        cluster.wait_until_healthy(_PATIENCE)
        with Writer(cluster.client, _send_mixed, batch=4, pause=0.002) as probe:
            probe.goes_on()
            killed = time.monotonic()
            cluster.primary().kill()
            time.sleep(2 * PAUSE_MOST)
            probe.goes_on()
        yield Figure("the pause after kill -9", "s", probe.longest_pause(killed, time.monotonic()), most=PAUSE_MOST)
        for host in cluster.hosts:
            host.kill()  # otherwise their gigabytes would be compared
