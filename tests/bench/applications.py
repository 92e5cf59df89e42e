"""What unchanged applications cost per job beside Redis 8.8, alone and with replicas, and their rate on three shards.

Each program in ``jobs`` runs ``JOBS`` jobs on ``PORT``, checks their results, and prints the seconds that it took.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from shardkv_testing.cluster import Cluster

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server
from tests.support.production import APP, Host, Production, redis_like
from tests.support.replication import link_to
from tests.support.wire import Client

from .measure import RUN_LIMIT, SETTINGS, Sample, cpu_seconds, in_turns, median

#: A node's CPU time per job, as a multiple of Redis's; the jobs a second of three shards, as a share of one node's.
CPU_MAX: Final = 1.25
RATE_MIN: Final = 0.5
#: The CPU time of a primary and its replicas together, as a multiple of that of as many Redis servers.
REPLICATED_MAX: Final = 1.5
#: The same with quorum, beside a Redis that waits for no replica.
PRODUCTION_MAX: Final = 2.0
REPLICAS: Final = 2
#: The program of each application, and its number of jobs.
APPLICATIONS: Final = {
    "SET and GET": ("set_and_get.py", 3000),
    "a connection for each page": ("connection_per_page.py", 3000),
    "BullMQ": ("with_bullmq.py", 2000),
    "Celery": ("with_celery.py", 1000),
    "Django's cache": ("with_django.py", 2000),
    "dramatiq": ("with_dramatiq.py", 1000),
    "RQ": ("with_rq.py", 1000),
    "Sidekiq": ("with_sidekiq.rb", 3000),
    "FastStream": ("with_faststream.py", 2000),
    "streaq": ("with_streaq.py", 1000),
    "docket": ("with_docket.py", 1000),
    "taskiq": ("with_taskiq.py", 1000),
    "bee-queue": ("with_bee_queue.js", 3000),
}
#: The budgets of the last five: on one node or with replicas, and in production.
QUEUES: Final = dict.fromkeys(("FastStream", "streaq", "docket", "taskiq", "bee-queue"), (1.5, 2.2))
INTERPRETERS: Final = {".py": sys.executable, ".rb": "ruby", ".js": "node"}
#: Their programs take only a port.
WITHOUT_TLS: Final = ("a connection for each page", "Sidekiq")


@dataclass(frozen=True, slots=True)
class Row:
    """Jobs a second and microseconds of CPU per job."""

    application: str
    ours: Sample
    theirs: Sample
    sharded: Sample


def compare(rounds: int, scale: float, progress: Callable[[str], None], cases: str = "") -> list[Row]:
    """Measure the applications whose names contain ``cases``."""
    rows = []
    cluster = Cluster(shards=3, replicas=0, single_endpoint=True, save="", cluster_node_timeout=15_000)
    with Node(**SETTINGS) as node, Redis88(**SETTINGS) as redis, cluster:
        for name, program, jobs in chosen(cases, scale, progress):

            def measure(server: Server, program: str = program, jobs: int = jobs) -> Sample:
                return run_jobs(server, program, jobs)

            for server in (node, redis):
                measure(server, jobs=20)
            ours, theirs = in_turns(node, redis, rounds, measure, 0)
            rows.append(Row(name, ours, theirs, median(measure(cluster.nodes[0]) for _ in range(rounds))))
    return rows


def compare_replicated(
    rounds: int, scale: float, progress: Callable[[str], None], cases: str = ""
) -> dict[str, tuple[Sample, Sample]]:
    """By application, a node and Redis, each with replicas whose CPU time is included."""
    with ExitStack() as stack:
        replicas: dict[Server, list[Server]] = {}
        for kind in (Node, Redis88):
            primary = stack.enter_context(kind(**SETTINGS, repl_diskless_sync_delay=0))
            replicas[primary] = [stack.enter_context(kind(**SETTINGS)) for _ in range(REPLICAS)]
            for replica in replicas[primary]:
                with replica.client() as client:
                    link_to(primary, client)
        node, redis = replicas
        found = {}
        for name, program, jobs in chosen(cases, scale, progress):

            def measure(server: Server, program: str = program, jobs: int = jobs) -> Sample:
                return run_jobs(server, program, jobs, replicas[server])

            for server in replicas:
                measure(server, jobs=20)
            found[name] = in_turns(node, redis, rounds, measure, 0)
        return found


def compare_in_production(
    rounds: int, scale: float, progress: Callable[[str], None], cases: str = ""
) -> dict[str, tuple[Sample, Sample]]:
    """``compare_replicated`` in the manual's production configuration. Redis has all of that but the quorum."""
    with Production() as cluster, redis_like(cluster, Redis88, REPLICAS) as theirs:
        node, found = cluster.primary(), {}
        ports = {node: node.endpoint, theirs[0]: theirs[0].options["tls-port"]}
        replicas = {node: [host for host in cluster.hosts if host is not node], theirs[0]: theirs[1:]}
        for name, program, jobs in chosen(cases, scale, progress, WITHOUT_TLS):

            def measure(server: Server, program: str = program, jobs: int = jobs) -> Sample:
                place = f"{':'.join(APP)}@{server.host}:{ports[server]}"
                url = f"rediss://{place}/{{}}?{urlencode(cluster.client_options())}"
                return run_jobs(server, program, jobs, replicas[server], url)

            for server in replicas:
                measure(server, jobs=20)
            found[name] = in_turns(node, theirs[0], rounds, measure, 0)
        return found


def chosen(
    cases: str, scale: float, progress: Callable[[str], None], without: Collection[str] = ()
) -> Iterator[tuple[str, str, int]]:
    """The name, program and number of jobs of each installed application whose name contains ``cases``."""
    for name, (program, jobs) in APPLICATIONS.items():
        if name in without:
            continue
        if cases in name and program.endswith(".rb") and not shutil.which("sidekiq"):
            progress("Sidekiq is left out: it is not installed (Debian package: ruby-sidekiq)")
        elif cases in name and program.endswith(".js") and not _has_bee_queue():
            progress("bee-queue is left out: install it with npm, and name its node_modules in NODE_PATH")
        elif cases in name:
            progress(name)
            yield name, program, round(jobs * scale)


def _has_bee_queue() -> bool:
    probe = ["node", "-e", "require('bee-queue')"]
    return bool(shutil.which("node")) and not subprocess.run(probe, capture_output=True, check=False).returncode


def run_jobs(server: Server, program: str, jobs: int, replicas: Sequence[Server] = (), url: str = "") -> Sample:
    """One run of a program on an emptied server."""
    with server.client() if isinstance(server, Host) else Client(server.host, server.port) as client:
        client.must("FLUSHALL")
    command = [INTERPRETERS[Path(program).suffix], program]
    environment = os.environ | {"PORT": str(server.port), "JOBS": str(jobs), "C_FORCE_ROOT": "1"}
    environment["URL"] = url or f"redis://127.0.0.1:{server.port}/{{}}"
    folder, before = Path(__file__).with_name("jobs"), sum(map(cpu_seconds, [server, *replicas]))
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, timeout=RUN_LIMIT, check=False
    )
    if done.returncode:
        raise RuntimeError(f"{program} ended with {done.returncode}: {done.stderr}")
    used = sum(map(cpu_seconds, [server, *replicas])) - before
    return Sample(jobs / float(done.stdout.split()[-1]), used / jobs * 1e6)


def missed(rows: Sequence[Row]) -> list[str]:
    """One sentence for each missed target."""
    found = []
    for row in rows:
        most = QUEUES[row.application][0] if row.application in QUEUES else CPU_MAX
        if (cpu := row.ours.cpu_us / row.theirs.cpu_us) > most:
            found.append(f"{row.application}: {cpu:.2f} times Redis 8.8's CPU per job, promised {most}")
        if (rate := row.sharded.rps / row.ours.rps) < RATE_MIN:
            found.append(f"{row.application}: three shards run {rate:.2f} of one node's jobs, promised {RATE_MIN}")
    return found


def as_table(rows: Sequence[Row]) -> str:
    """All figures, a line for each application."""
    head = f"{'':<28}{'µs a job':>9}{'Redis 8.8':>11}{'ratio':>7}{'jobs/s':>9}{'of Redis':>10}{'three shards':>14}"
    lines = [
        f"{row.application:<28}{row.ours.cpu_us:>9.0f}{row.theirs.cpu_us:>11.0f}"
        f"{row.ours.cpu_us / row.theirs.cpu_us:>7.2f}{row.ours.rps:>9.0f}{row.ours.rps / row.theirs.rps:>10.2f}"
        f"{row.sharded.rps / row.ours.rps:>14.2f}"
        for row in rows
    ]
    return "\n".join([head, "-" * len(head), *lines])


def missed_replicated(found: dict[str, tuple[Sample, Sample]], *, in_production: bool = False) -> list[str]:
    """One sentence for each missed target."""
    how, most = ("in production", PRODUCTION_MAX) if in_production else ("with replicas", REPLICATED_MAX)
    budgets = dict.fromkeys(found, most) | {name: both[in_production] for name, both in QUEUES.items()}
    return [
        f"{name} {how}: {cpu:.2f} times Redis 8.8's CPU per job, promised {budgets[name]}"
        for name, (ours, theirs) in found.items()
        if (cpu := ours.cpu_us / theirs.cpu_us) > budgets[name]
    ]


def replicated_table(found: dict[str, tuple[Sample, Sample]]) -> str:
    """A line for each application."""
    head = f"{f'with {REPLICAS} replicas':<28}{'µs a job':>9}{'Redis 8.8':>11}{'ratio':>7}"
    lines = [
        f"{name:<28}{ours.cpu_us:>9.0f}{theirs.cpu_us:>11.0f}{ours.cpu_us / theirs.cpu_us:>7.2f}"
        for name, (ours, theirs) in found.items()
    ]
    return "\n".join([head, "-" * len(head), *lines])
