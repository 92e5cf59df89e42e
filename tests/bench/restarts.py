"""A rolling restart of the production configuration with mixed data, and ``check --data``, while a client writes."""

import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from random import Random
from typing import Final

from tests.support.production import Production
from tests.support.wire import Client
from tests.support.writers import Writer

from .figures import Figure
from .large_data import MEGABYTES, WRITES_A_SECOND, megabyte
from .measure import Plan, cpu_seconds, info_field

_BATCH: Final = 50
_PATIENCE: Final = 600
#: The goals of ``check --data``: its seconds, and the milliseconds of a node's CPU time while a client waits.
CHECK_MOST: Final = 120
DELAY_MOST: Final = 10
#: ``megabyte`` adds to a sorted set, a list and ten hashes. Each is read in one step, to which the goal does not apply.
_VERY_LARGE_KEYS: Final = 12


def _set_keys(client: Client, numbers: range) -> Iterator[int]:
    replies = client.pipeline(("SET", f"new:{number}", "x" * 100) for number in numbers)
    return (number for number, reply in zip(numbers, replies, strict=True) if reply == "OK")


def _full_syncs(cluster: Production) -> int:
    return sum(host.log.count("Full resync from master") for host in cluster.hosts)


def _check_data(cluster: Production) -> Iterator[Figure]:
    """The command raises an error if the nodes differ."""
    primary, began, waits = cluster.primary(), time.monotonic(), []
    with ThreadPoolExecutor(1) as pool, primary.client() as client:
        checking = pool.submit(cluster.admin, "check", primary.place, "--data")
        while not checking.done():
            client.send("PING")
            sent = cpu_seconds(primary)
            client.read()
            waits.append(1000 * (cpu_seconds(primary) - sent))
            time.sleep(0.002)
    checking.result()
    yield Figure("check --data", "s", time.monotonic() - began, most=CHECK_MOST)
    yield Figure("check --data: the primary's CPU time while a PING waits for the largest key", "ms", max(waits))
    others = sorted(waits)[:-_VERY_LARGE_KEYS]
    yield Figure("check --data: the same for any key that is not very large", "ms", others[-1], most=DELAY_MOST)


def restart_all(megabytes: int) -> Iterator[Figure]:
    """Replicas come first, as the manual says. The first node is killed, the others are stopped."""
    with Production(appendfsync="everysec") as cluster:
        rng = Random(1)
        with cluster.at_front(timeout=_PATIENCE) as client:
            for at in range(megabytes):
                client.pipeline(megabyte(rng, at))
        cluster.wait_until_healthy(_PATIENCE)
        primary, synced, started = cluster.primary(), _full_syncs(cluster), time.monotonic()
        yield Figure("used_memory", "MB", info_field(primary, "used_memory") / 1e6)
        with Writer(cluster.client, _set_keys, batch=_BATCH, pause=_BATCH / WRITES_A_SECOND, steady=True) as writer:
            for number, host in enumerate(sorted(cluster.hosts, key=lambda host: host is primary), 1):
                began = time.monotonic()
                host.terminate(_PATIENCE) if number > 1 else host.kill()
                host.start(_PATIENCE)
                cluster.wait_until_healthy(_PATIENCE)
                yield Figure(f"node {number}, from the signal until check passes", "s", time.monotonic() - began)
            yield from _check_data(cluster)
        keys = [f"new:{number}" for number in writer.numbers]
        yield Figure("acknowledged writes", "a second", len(keys) / (time.monotonic() - started))
        yield Figure("full syncs", "", _full_syncs(cluster) - synced, most=0)
        with cluster.client() as client:
            found = client.pipeline(("EXISTS", *keys[at : at + 1000]) for at in range(0, len(keys), 1000))
        yield Figure("lost writes", "", len(keys) - sum(found), most=0)


def figures(plan: Plan) -> Iterator[Figure]:
    return restart_all(plan.size(MEGABYTES))
