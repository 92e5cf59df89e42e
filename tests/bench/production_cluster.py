"""18 nodes in the production configuration form on one machine, take light writes, and lose one of three hosts.
After its return, all of them are starved of CPU time for a minute."""

import os
import signal
import tempfile
import time
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import Final

from shardkv_cli.launcher.processes import read_record

from shardkv.keyspace.slots import key_slot
from tests.support.launched import Launched
from tests.support.processes import wait_for
from tests.support.wire import Client

from .figures import Figure
from .measure import Plan, cpu_seconds

NODES_PER_HOST: Final = 6
WRITES_PER_SECOND: Final = 4
_PATIENCE: Final = 300
#: A starved node runs for this many seconds in each turn, and then stands still for about a second.
_TURN_SECONDS: Final = 0.003


class Writes:
    """Appends numbers to one list in each shard, and remembers those that were acknowledged."""

    def __init__(self, cluster: Launched) -> None:
        self._cluster, self._numbers = cluster, count()
        self._clients: dict[str, Client] = {}
        self.acknowledged: dict[str, set[int]] = {}
        self.errors = 0
        self._refused: set[str] = set()

    def _ask(self, place: str, *words: object) -> object:
        try:
            if place not in self._clients:
                host, port = place.split(":")
                self._clients[place] = Client(host, int(port), tls=self._cluster.context, timeout=60)
                self._clients[place]("AUTH", self._cluster.password)
            return self._clients[place](*words)
        except OSError, EOFError:
            with suppress(KeyError):
                self._clients.pop(place).close()
            return None

    def owners(self) -> dict[str, str]:
        """Return a key of each shard, with the address of its primary."""
        found = {}
        for first, last, (host, port, *_), *_ in self._ask(self._cluster.hosts[0].nodes[-1], "CLUSTER", "SLOTS") or ():
            key = next(key for key in map(str, count()) if first <= key_slot(key.encode()) <= last)
            found[key] = f"{host.decode()}:{port}"
        return found

    def write_to_all(self, pause: float = 0.0, only: Collection[str] = ()) -> bool:
        """Return whether every shard, or those of the given keys, have acknowledged a write."""
        errors, owners = self.errors, self.owners()
        self._refused = set()
        for (key, place), number in zip(owners.items(), self._numbers, strict=False):
            if only and key not in only:
                continue
            if isinstance(self._ask(place, "RPUSH", key, number), int):
                self.acknowledged.setdefault(key, set()).add(number)
            else:
                self.errors += 1
                self._refused.add(key)
            time.sleep(pause)
        return bool(owners) and self.errors == errors

    def seconds_until_served(self, since: float) -> float:
        """Wait until all shards take a write in one round. The writes stay light, because the shards that have refused
        are asked first."""
        while (self._refused and not self.write_to_all(only=self._refused)) or not self.write_to_all():
            assert time.monotonic() < since + _PATIENCE, "some shards take no writes"
            time.sleep(0.5)
        return time.monotonic() - since

    def wait_for_replicas(self) -> None:
        for place in self._cluster.hosts[-1].nodes:
            wait_for(partial(self._is_linked, place), _PATIENCE, f"{place} follows its primary")

    def _is_linked(self, place: str) -> bool:
        time.sleep(1 / WRITES_PER_SECOND)
        role = self._ask(place, "ROLE")
        return isinstance(role, list) and b"connected" in role

    def count_lost(self) -> int:
        owners = self.owners()
        kept = {key: set(map(int, self._ask(owners[key], "LRANGE", key, 0, -1))) for key in self.acknowledged}
        return sum(len(numbers - kept[key]) for key, numbers in self.acknowledged.items())


def _failovers(folder: Path) -> int:
    return sum(log.read_text().count("Failover election won") for log in folder.glob("*/*/node.log"))


def _processes(cluster: Launched) -> list:
    return [node for host in cluster.hosts for _, node in read_record(host.folder).nodes]


def _starve(pids: list[int], seconds: float) -> float:
    """Throttle the nodes as a tiny CPU quota does, and return when that has ended."""
    end = time.monotonic() + seconds
    try:
        while time.monotonic() < end:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)
                time.sleep(_TURN_SECONDS)
                os.kill(pid, signal.SIGSTOP)
                time.sleep(1 / len(pids))
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)
    return time.monotonic()


def figures(plan: Plan) -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder, Launched(Path(folder), most_nodes=NODES_PER_HOST) as cluster:
        for ip in ("127.0.0.1", "127.0.0.2", "127.0.0.3"):
            cluster.start(cluster.add_host(ip, f"bind {ip}\nbind-source-addr {ip}\n", nodes=NODES_PER_HOST))
        began, writes = time.monotonic(), Writes(cluster)
        places = [place for host in cluster.hosts for place in host.nodes]
        options = ("--replicas", 2, "--yes", "--timeout", 30)
        cluster.run(*cluster.admin_words("create-cluster", *places, *options), timeout=_PATIENCE)
        yield Figure(f"create-cluster of {len(places)} nodes", "s", writes.seconds_until_served(began))
        failovers, errors, until = _failovers(cluster.folder), writes.errors, time.monotonic() + plan.size(60, 2)
        yield Figure("failovers meanwhile", "", failovers)
        began, used = time.monotonic(), cpu_seconds(*_processes(cluster))
        while time.monotonic() < until:
            writes.write_to_all(1 / WRITES_PER_SECOND)
        share = (cpu_seconds(*_processes(cluster)) - used) / (time.monotonic() - began) / len(places)
        yield Figure("under light writes: CPU of a node", "% of a core", 100 * share)
        yield Figure("under light writes: failovers", "", _failovers(cluster.folder) - failovers, most=0)
        yield Figure("under light writes: errors", "", writes.errors - errors, most=0)
        began = time.monotonic()
        cluster.hosts[-1].kill()
        yield Figure("loss of a host: until all shards serve", "s", writes.seconds_until_served(began), most=4)
        began = time.monotonic()
        cluster.start(cluster.hosts[-1])
        writes.wait_for_replicas()
        yield Figure("return of the host: until all shards serve", "s", writes.seconds_until_served(began))
        with ThreadPoolExecutor() as pool:
            errors, starving = (
                writes.errors,
                pool.submit(_starve, [each.pid for each in _processes(cluster)], plan.size(60, 2)),
            )
            while not starving.done():
                writes.write_to_all(0.05)
        yield Figure("starved of CPU: errors", "", writes.errors - errors)
        yield Figure("afterwards: until all shards serve", "s", writes.seconds_until_served(starving.result()), most=6)
        yield Figure("acknowledged writes", "", sum(map(len, writes.acknowledged.values())))
        yield Figure("acknowledged writes that are lost", "", writes.count_lost(), most=0)
