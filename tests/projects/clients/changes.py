"""Runs all cluster clients at once through the changes of a cluster, and compares shardkv with Redis."""

import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from .applications import CRASH, FAILED, KINDS, SHORT_SCAN, WRONG, Applications, Harm, running
from .clusters import Redis, Released, Setup, Shardkv, write_java_stores
from .libraries import Program
from .workers import Workers

Cluster = Shardkv | Redis
KILL: Final = "a killed host"
#: Seconds for which a host stays down.
_DOWN: Final = 2
#: A client hangs if it has not answered for this many seconds.
_HANGS_AFTER: Final = 45


def _restart_in_turn(cluster: Cluster, applications: Applications) -> None:
    for host in range(3):
        cluster.stop_host(host)
        time.sleep(_DOWN)
        cluster.start_host(host)
        applications.go_on()
        applications.scan()
    cluster.spread()


def _kill(cluster: Cluster, _: Applications) -> None:
    cluster.spread()  # Redis cannot replace two of three primaries.
    cluster.kill_host(1)
    time.sleep(_DOWN)
    cluster.start_host(1)


STEPS: Final[dict[str, Callable[[Cluster, Applications], None]]] = {
    "a rolling restart": _restart_in_turn,
    "a failover": lambda cluster, _: cluster.fail_over(),
    "a reshard": lambda cluster, _: cluster.reshard(),
    "add-host": lambda cluster, _: cluster.grow(),
    "remove-host": lambda cluster, _: cluster.shrink(),
    KILL: _kill,
}


@dataclass
class Outcome:
    """What the clients of one cluster have noticed."""

    harm: list[Harm] = field(default_factory=list)
    requests: Counter[tuple[str, str]] = field(default_factory=Counter)  #: by client and mode
    jobs: int = 0
    lost_jobs: Counter[str] = field(default_factory=Counter)  #: by step

    def count(self, client: str, mode: str, kind: str, *, planned: bool) -> int:
        return sum(
            (each.client, each.mode, each.kind, each.step != KILL) == (client, mode, kind, planned)
            for each in self.harm
        )


def play(cluster: Cluster, programs: Mapping[str, Program], steps: Sequence[str]) -> Outcome:
    """Form a cluster, and take these steps. After each, all clients go on for a while and then scan the cluster."""
    outcome = Outcome()
    cluster.form()
    with (
        running(programs, cluster.access, patience=_HANGS_AFTER) as applications,
        Workers(cluster.connectors()) as workers,
    ):
        for step in steps:
            print(f"{time.strftime('%X')} {type(cluster).__name__}: {step}", file=sys.stderr, flush=True)
            applications.begin(step)
            STEPS[step](cluster, applications)
            cluster.wait_until_healthy()
            applications.go_on(5)
            applications.scan()
            outcome.lost_jobs[step] = workers.take_lost()
        outcome.harm, outcome.jobs = applications.harm, len(workers.done)
        for each in applications:
            outcome.requests[each.client, each.habit.mode] += each.requests
    return outcome


def play_both(
    setup: Setup, programs: Mapping[str, Program], steps: Sequence[str], folder: Path, release: Path | None = None
) -> tuple[Outcome, Outcome]:
    """The outcomes of shardkv, and of Redis or the release with that Python. Both run at the same time, so they share
    the machine's load."""
    with (
        Shardkv(folder, setup) as ours,
        Released(folder / "release", setup, release) if release else Redis(ours) as theirs,
        ThreadPoolExecutor() as threads,
    ):
        for certificates in {ours.access.folder, theirs.access.folder} if "jedis" in programs else ():
            write_java_stores(certificates)
        first, second = (threads.submit(play, cluster, programs, steps) for cluster in (ours, theirs))
        return first.result(), second.result()


#: What a client suffers on Redis too, and perhaps more often on shardkv: the start of its name, its mode, the kind of
#: harm, and the steps in which that happens. docs/clients.md gives the reason for each.
KNOWN_CASES: Final = (
    ("ioredis", "replicas", SHORT_SCAN, STEPS),
    ("node-redis old", "default", FAILED, [KILL]),
    ("node-redis old", "replicas", FAILED, [KILL]),
    ("phpredis", "default", CRASH, ["remove-host"]),
    ("phpredis", "replicas", CRASH, STEPS),
    ("phpredis", "replicas", FAILED, STEPS),
    ("phpredis", "replicas", SHORT_SCAN, STEPS),
    ("redis-py old", "replicas", SHORT_SCAN, ["add-host", "remove-host"]),
    ("redis-rb", "default", FAILED, ["a rolling restart", "remove-host", KILL]),
    ("redis-rb old", "replicas", FAILED, STEPS),
    ("redis-rb old", "replicas", SHORT_SCAN, STEPS),
    ("valkey-py", "replicas", SHORT_SCAN, ["add-host", "remove-host"]),
)


def _is_known(harm: Harm) -> bool:
    return any(
        harm.client.startswith(name) and (harm.mode, harm.kind) == (mode, kind) and harm.step in steps
        for name, mode, kind, steps in KNOWN_CASES
    )


def _is_worse(ours: int, theirs: int, kind: str) -> bool:
    """Whether a count exceeds the other server's by more than runs vary."""
    return ours > 2 * theirs + (10 if kind == FAILED else 2)


def faults(ours: Outcome, theirs: Outcome, other_server: str) -> Iterator[str]:
    """What shardkv must not do to its clients."""
    for step, lost in ours.lost_jobs.items():
        if lost and step != KILL:
            yield f"{step} has lost {lost} jobs"
    unexplained = Outcome([harm for harm in ours.harm if not _is_known(harm)])
    for client, mode in ours.requests:
        for kind in KINDS:
            is_forbidden = kind in (WRONG, CRASH) or (kind, mode) == (FAILED, "default")
            for planned in (True, False):
                mine, other = (each.count(client, mode, kind, planned=planned) for each in (unexplained, theirs))
                if (mine and planned and is_forbidden) or _is_worse(mine, other, kind):
                    when = "planned work" if planned else KILL
                    yield f"{client} ({mode}), {kind} in {when}: {mine}, and {other} on {other_server}"


def table(programs: Mapping[str, Program], ours: Outcome, theirs: Outcome, other_server: str) -> Iterator[str]:
    """Lines with the counts of shardkv and of the other server."""
    yield f"{'shardkv / ' + other_server:48}{'planned work':60}{KILL}"
    yield f"{'':22}{'mode':10}{'requests':16}" + "".join(f"{kind:12}" for kind in KINDS * 2)
    for client, mode in ours.requests:
        counts = [
            [each.count(client, mode, kind, planned=planned) for each in (ours, theirs)]
            for planned in (True, False)
            for kind in KINDS
        ]
        requests = f"{ours.requests[client, mode]} / {theirs.requests[client, mode]}"
        cells = "".join(f"{mine} / {other}".ljust(12) for mine, other in counts)
        yield f"{f'{client.split()[0]} {programs[client].version}':22}{mode:10}{requests:16}{cells}"
    lost = ", ".join(f"{step} {ours.lost_jobs[step]} / {theirs.lost_jobs[step]}" for step in ours.lost_jobs)
    yield f"jobs: {ours.jobs} / {theirs.jobs}; lost: {lost}"
