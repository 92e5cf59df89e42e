"""A rolling restart of the production configuration with mixed data, while an application writes."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.support.processes import wait_for
from tests.support.production import Host, Production
from tests.support.replication import replication
from tests.support.wire import Client
from tests.support.writers import Writer

from .large_data import WRITES_A_SECOND, megabyte

_BATCH: Final = 50
_PATIENCE: Final = 600


@dataclass(frozen=True)
class Outcome:
    used_memory: int
    seconds: list[float]  #: for each node, from the signal until ``check`` passes
    rate: float  #: acknowledged writes a second
    snapshots: int
    lost: int
    digests: int  #: how many different ones


def _set_keys(client: Client, numbers: range) -> Iterator[int]:
    replies = client.pipeline(("SET", f"new:{number}", "x" * 100) for number in numbers)
    return (number for number, reply in zip(numbers, replies, strict=True) if reply == "OK")


def _field(host: Host, section: str, name: str) -> int:
    with host.client() as client:
        return int(replication(client, section)[name])


def _full_syncs(cluster: Production) -> int:
    return sum(host.log.count("Full resync from master") for host in cluster.hosts)


def _digests(cluster: Production) -> int:
    def agree() -> bool:
        return len({_field(host, "replication", "master_repl_offset") for host in cluster.hosts}) == 1

    # A digest may take longer than the lease lasts.
    cluster.admin("config", cluster.hosts[0].place, "set", "durability", "local")
    wait_for(agree, _PATIENCE, "equal offsets")
    digests = set()
    for host in cluster.hosts:
        with host.client(timeout=_PATIENCE) as client:
            digests.add(client.must("DEBUG", "DIGEST"))
    return len(digests)


def measure(megabytes: int, progress: Callable[[str], None]) -> Outcome:
    """Replicas first, as the manual says. The first node is killed, the others are stopped."""
    with Production(enable_debug_command="yes") as cluster:
        progress(f"filling {megabytes} MB")
        rng = Random(1)
        with cluster.at_front(timeout=_PATIENCE) as client:
            for at in range(megabytes):
                client.pipeline(megabyte(rng, at))
        cluster.wait_until_healthy(_PATIENCE)
        primary, synced, seconds = cluster.primary(), _full_syncs(cluster), []
        used_memory = _field(primary, "memory", "used_memory")
        started = time.monotonic()
        with Writer(cluster.client, _set_keys, batch=_BATCH, pause=_BATCH / WRITES_A_SECOND, steady=True) as writer:
            for host in sorted(cluster.hosts, key=lambda host: host is primary):
                progress(f"restarting {host.place}")
                began = time.monotonic()
                host.terminate(_PATIENCE) if seconds else host.kill()
                host.start(_PATIENCE)
                cluster.wait_until_healthy(_PATIENCE)
                seconds.append(time.monotonic() - began)
        keys = [f"new:{number}" for number in writer.numbers]
        rate, snapshots = len(keys) / (time.monotonic() - started), _full_syncs(cluster) - synced
        with cluster.client() as client:
            found = client.pipeline(("EXISTS", *keys[at : at + 1000]) for at in range(0, len(keys), 1000))
        return Outcome(used_memory, seconds, rate, snapshots, len(keys) - sum(found), _digests(cluster))


def as_text(outcome: Outcome) -> str:
    return (
        f"a rolling restart with {outcome.used_memory / 1e6:.0f} MB and {outcome.rate:.0f} writes a second: "
        f"{', '.join(f'{seconds:.1f}' for seconds in outcome.seconds)} s for each node, "
        f"{outcome.snapshots} snapshots, {outcome.lost} writes lost, "
        f"{'equal' if outcome.digests == 1 else 'different'} digests"
    )


def missed(outcome: Outcome) -> list[str]:
    return [] if (outcome.snapshots, outcome.lost, outcome.digests) == (0, 0, 1) else [as_text(outcome)]
