"""Saving, copying and restarting a gigabyte of mixed data beside Redis 8.8, while a client writes."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from random import Random
from typing import Final

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server, wait_for
from tests.support.replication import replication

from .figures import Figure
from .measure import Plan, memory_with_children

#: The goal for seconds and added memory, as a multiple of redis-server's.
MOST_RATIO: Final = 1.0
#: Less added memory than this is not compared.
NOTABLE_BYTES: Final = 100_000_000
MEGABYTES: Final = 1000
WRITES_A_SECOND: Final = 5000
_SESSIONS: Final = 700  #: in a megabyte
_BATCH: Final = 50
_PATIENCE: Final = 600
_POLL_SECONDS: Final = 0.02
#: Reading a process's memory walks its page tables.
_SAMPLE_SECONDS: Final = 0.5


@dataclass(frozen=True, slots=True)
class Cost:
    """``added``: the most bytes that the working server and its child have had beyond a filled primary's."""

    seconds: float
    added: int


def megabyte(rng: Random, at: int) -> Iterator[tuple[object, ...]]:
    """Roughly a third each of strings, of small hashes and of the elements of large collections."""
    for number in range(at * _SESSIONS, (at + 1) * _SESSIONS):
        yield _session(rng, number)
        yield "HSET", f"job:{number}", "data", rng.randbytes(150).hex(), "state", "queued"
    members = [f"user:{number}" for number in range(at * 1000, at * 1000 + 1000)]
    yield "ZADD", "ranking", *(word for member in members for word in (rng.random(), member))
    yield "SADD", f"followers:{at}", *members
    yield "HSET", f"counters:{at % 10}", *(word for member in members for word in (member, at))
    yield "RPUSH", "queue", *(rng.randbytes(75).hex() for _ in range(500))


def _session(rng: Random, number: int) -> tuple[object, ...]:
    return "SET", f"session:{number}", rng.randbytes(200).hex(), "EX", 86400


@contextmanager
def _overwriting(server: Server, megabytes: int) -> Iterator[None]:
    """Replace random sessions at a steady rate, which makes the kernel copy their pages for a child."""
    stopping = threading.Event()

    def write() -> None:
        rng, due = Random(2), time.monotonic()
        with server.client(timeout=_PATIENCE) as client:
            while not stopping.wait(max(0.0, due - time.monotonic())):
                due += _BATCH / WRITES_A_SECOND
                client.pipeline(_session(rng, rng.randrange(megabytes * _SESSIONS)) for _ in range(_BATCH))

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stopping.set()
        writer.join()


def _says(server: Server, section: str, **fields: str) -> bool:
    with server.client(timeout=_PATIENCE) as client:
        return fields.items() <= replication(client, section).items()


def _send(server: Server, *words: str | int) -> None:
    with server.client(timeout=_PATIENCE) as client:
        client.must(*words)


def _wait_for_aof(server: Server) -> None:
    wait_for(lambda: _says(server, "persistence", aof_rewrite_in_progress="0", aof_rewrite_scheduled="0"), _PATIENCE)


def _cost(server: Server, filled: int, begin: Callable[[], object], section: str, **done: str) -> Cost:
    """From ``begin`` until a section of the server's INFO has these fields."""
    began = due = time.monotonic()
    begin()
    highest = filled
    while not _says(server, section, **done):
        if (now := time.monotonic()) > began + _PATIENCE:
            raise TimeoutError(f"INFO never said {done}:\n{server.log}")
        if now >= due:
            highest, due = max(highest, memory_with_children(server.pid)), now + _SAMPLE_SECONDS
        time.sleep(_POLL_SECONDS)
    return Cost(time.monotonic() - began, max(highest, memory_with_children(server.pid)) - filled)


def _costs(kind: type[Server], megabytes: int) -> dict[str, Cost]:
    """The replica has an AOF, and is the one that is killed and restarted."""
    costs: dict[str, Cost] = {}
    with kind(save="", repl_diskless_sync_delay=0) as primary, kind(save="", appendonly="yes") as replica:

        def step(name: str, server: Server, begin: Callable[[], object], section: str, **done: str) -> None:
            costs[name] = _cost(server, filled, begin, section, **done)

        def follow() -> None:
            _send(replica, "REPLICAOF", primary.host, primary.port)

        rng = Random(1)
        with primary.client(timeout=_PATIENCE) as client:
            for at in range(megabytes):
                client.pipeline(megabyte(rng, at))
        filled = memory_with_children(primary.pid)
        with _overwriting(primary, megabytes):
            step("BGSAVE", primary, lambda: _send(primary, "BGSAVE"), "persistence", rdb_bgsave_in_progress="0")
            for name in ("a new replica", "a full sync of a replica with data"):
                step(name, replica, follow, "replication", master_link_status="up")
                _wait_for_aof(replica)
                _send(replica, "REPLICAOF", "NO", "ONE")
                _send(replica, "SET", "diverged", 1)
        replica.kill()
        step("a restart from the AOF", replica, lambda: replica.start(_PATIENCE), "persistence", loading="0")
    return costs


def figures(plan: Plan) -> Iterator[Figure]:
    megabytes = MEGABYTES // (10 if plan.quick else 4 if plan.short else 1)
    ours, theirs = (_costs(kind, megabytes) for kind in (Node, Redis88))
    for name, cost in ours.items():
        yield Figure(f"{name}: time", "s", cost.seconds, theirs[name].seconds, MOST_RATIO)
        most = MOST_RATIO if cost.added > NOTABLE_BYTES else None
        yield Figure(f"{name}: added memory", "MB", cost.added / 1e6, max(theirs[name].added, 1e6) / 1e6, most)
