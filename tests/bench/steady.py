"""Whether the resident memory of three nodes in the production configuration stops growing.

For half an hour they get writes of all types to a fixed set of keys, scrapes and new connections. The backlog fills in
the first half. In the last third, what a node holds beyond ``used_memory`` must be small and must not grow.
"""

from __future__ import annotations

import time
from base64 import b64encode
from collections.abc import Callable
from itertools import count
from random import Random
from statistics import median
from typing import Final, NamedTuple
from urllib.request import ProxyHandler, Request, build_opener

from tests.support.production import Host, Production
from tests.support.replication import replication
from tests.support.sized_values import TYPES
from tests.support.wire_replies import Refusal

SECONDS: Final = 1800
#: What a node may hold beyond 1.05 times ``used_memory``, and by how much it may grow in the last third.
BESIDE_MOST: Final = 100 * 2**20
GROWTH_MOST: Final = 4 * 2**20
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


def measure(seconds: int, progress: Callable[[str], None]) -> list[list[Sample]]:
    """The samples of each node."""
    rng, samples = Random(1), list[list[Sample]]()
    with Production(cluster_node_timeout=15_000) as cluster:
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
                progress(f"steady: {time.monotonic() - began:.0f} s: {_shown(samples[-1])}")
            if len(samples) == _SAMPLES:
                break
            time.sleep(max(0.0, began + second - time.monotonic()))
    assert all(sample.backlog == backlog for sample in samples[2 * _SAMPLES // 3]), "the backlog has not filled"
    return [list(of_node) for of_node in zip(*samples, strict=True)]


def _shown(samples: list[Sample]) -> str:
    return ", ".join(f"{each.resident / 2**20:.0f} MB (used {each.used / 2**20:.0f})" for each in samples)


def missed(nodes: list[list[Sample]]) -> list[str]:
    """One sentence for each node that grows, or holds too much."""
    found = []
    for number, samples in enumerate(nodes):
        last_third = samples[2 * len(samples) // 3 :]
        earlier, later = (median(each.resident for each in part) for part in (last_third[:5], last_third[-5:]))
        if later - earlier > GROWTH_MOST:
            found.append(f"steady: node {number} has grown by {(later - earlier) / 2**20:.0f} MB in the last third")
        if any(each.resident > 1.05 * each.used + BESIDE_MOST for each in last_third):
            found.append(f"steady: node {number} holds more than used_memory explains: {_shown(last_third)}")
    return found


def as_table(nodes: list[list[Sample]]) -> str:
    """The resident memory of each node after each sixth of the time."""
    return "\n".join(_shown([samples[at] for samples in nodes]) for at in range(9, _SAMPLES, 10))
