"""Whether the resident memory of three nodes in the production configuration stops growing.

For half an hour they get writes of all types to a fixed set of keys, scrapes and new connections. The backlog fills in
the first half. In the last third, what a node holds beyond ``used_memory`` must be small and must not grow.
"""

import time
from base64 import b64encode
from collections.abc import Iterator
from itertools import count
from random import Random
from statistics import median
from typing import Final, NamedTuple
from urllib.request import ProxyHandler, Request, build_opener

from tests.support.production import Host, Production
from tests.support.replication import replication
from tests.support.sized_values import TYPES
from tests.support.wire_replies import Refusal

from .figures import Figure
from .measure import Plan

SECONDS: Final = 1800
#: The megabytes that a node may hold beyond 1.05 times ``used_memory``, and by which it may grow in the last third.
BESIDE_MOST: Final = 100
GROWTH_MOST: Final = 4
_KEYS_PER_TYPE: Final = 300
_SAMPLES: Final = 60


class Sample(NamedTuple):
    """The memory of one node, in bytes."""

    resident: int
    used: int
    backlog: int


def _sample(host: Host) -> Sample:
    with host.client() as client:
        memory = replication(client, "memory")
    return Sample(*(int(memory[name]) for name in ("used_memory_rss", "used_memory", "mem_replication_backlog")))


def _scrape(host: Host) -> None:
    login = b64encode(f"default:{host.cluster.password}".encode()).decode()
    request = Request(f"http://{host.host}:{host.metrics_port}/metrics", headers={"Authorization": f"Basic {login}"})
    with build_opener(ProxyHandler({})).open(request, timeout=30) as answer:
        answer.read()


def _write(cluster: Production, rng: Random, size: int) -> None:
    """Replace values until about ``size`` bytes are sent, on a new connection. Some of them expire."""
    with cluster.client(timeout=60) as client:
        while size > 0:
            requests = []
            for kind in (*rng.sample(list(TYPES), 4), "string", "hash", "JSON object"):
                key = b"%b:%d" % (kind.encode(), rng.randrange(_KEYS_PER_TYPE))
                most = 20_000 if kind in ("string", "JSON object") else 1500
                requests += [(b"DEL", key), *TYPES[kind](key, rng.randrange(100, most), rng)]
                requests += [(b"EXPIRE", key, b"30"), (b"INCR", b"count")][rng.random() > 0.1 :]
            assert not [reply for reply in client.pipeline(requests) if isinstance(reply, Refusal)]
            size -= sum(len(word) for words in requests for word in words)


def measure(seconds: int) -> list[list[Sample]]:
    """The samples of each node."""
    rng, samples = Random(1), list[list[Sample]]()
    with Production(appendfsync="everysec", cluster_node_timeout=15_000) as cluster:
        with cluster.hosts[0].client() as client:
            backlog = int(client.must("CONFIG", "GET", "repl-backlog-size")[1])
        began = time.monotonic()
        for second in count(1):
            try:
                _write(cluster, rng, 2 * backlog // seconds)
            except (OSError, AssertionError) as error:
                error.add_note("\n".join(f"{host.place}:\n{host.log[-3000:]}" for host in cluster.hosts))
                raise
            _scrape(cluster.hosts[second % 3])
            if time.monotonic() - began >= (len(samples) + 1) * seconds / _SAMPLES:
                samples.append(list(map(_sample, cluster.hosts)))
            if len(samples) == _SAMPLES:
                break
            time.sleep(max(0.0, began + second - time.monotonic()))
    assert all(sample.backlog == backlog for sample in samples[2 * _SAMPLES // 3]), "the backlog has not filled"
    return [list(of_node) for of_node in zip(*samples, strict=True)]


def figures(plan: Plan) -> Iterator[Figure]:
    for number, samples in enumerate(measure(plan.size(SECONDS)), 1):
        last_third = samples[2 * len(samples) // 3 :]
        earlier, later = (median(each.resident for each in part) / 2**20 for part in (last_third[:5], last_third[-5:]))
        beside = max(each.resident - 1.05 * each.used for each in last_third) / 2**20
        yield Figure(f"node {number}: resident memory at the end", "MB", later)
        yield Figure(f"node {number}: growth in the last third", "MB", later - earlier, most=GROWTH_MOST)
        yield Figure(f"node {number}: what used_memory does not explain", "MB", beside, most=BESIDE_MOST)
