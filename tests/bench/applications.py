"""What unchanged applications cost per job beside Redis 8.8, alone and with replicas, and their rate on three shards.

Each program in ``jobs`` runs ``JOBS`` jobs on ``PORT``, checks their results, and prints the seconds that it took.
"""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from shardkv_testing.cluster import Cluster

from tests.support.oracle import Redis88
from tests.support.processes import Node, Server
from tests.support.production import APP, Host, Production, redis_like
from tests.support.replication import link_to
from tests.support.wire import Client

from .figures import Figure
from .measure import RUN_LIMIT, SETTINGS, Plan, Sample, cpu_seconds, in_turns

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
#: The goals of the last five: on one node or with replicas, and in production.
QUEUES: Final = dict.fromkeys(("FastStream", "streaq", "docket", "taskiq", "bee-queue"), (1.5, 2.2))
INTERPRETERS: Final = {".py": sys.executable, ".rb": "ruby", ".js": "node"}
#: Their programs take only a port.
WITHOUT_TLS: Final = ("a connection for each page", "Sidekiq")


def chosen(plan: Plan, without: Collection[str] = ()) -> Iterator[tuple[str, str, int]]:
    """The name, program and number of jobs of each installed application whose name contains ``plan.cases``."""
    for name, (program, jobs) in APPLICATIONS.items():
        if name in without or plan.cases not in name:
            continue
        if program.endswith(".rb") and not shutil.which("sidekiq"):
            print("Sidekiq is left out: it is not installed (Debian package: ruby-sidekiq)", file=sys.stderr)
        elif program.endswith(".js") and not _has_bee_queue():
            print("bee-queue is left out: install it with npm, and name its node_modules in NODE_PATH", file=sys.stderr)
        else:
            yield name, program, round(jobs * (0.3 if plan.short else 1))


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
    folder, before = Path(__file__).with_name("jobs"), cpu_seconds(server, *replicas)
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, text=True, timeout=RUN_LIMIT, check=False
    )
    if done.returncode:
        raise RuntimeError(f"{program} ended with {done.returncode}: {done.stderr}")
    used = cpu_seconds(server, *replicas) - before
    return Sample(jobs / float(done.stdout.split()[-1]), used / jobs * 1e6)


def samples(plan: Plan, runs: Sequence[Callable[..., Sample]], program: str, jobs: int) -> list[Sample]:
    """The medians of several ways to call ``run_jobs``, after a short run of each that loads the server's code."""
    for each in runs:
        each(program, 20)
    return in_turns(plan.rounds, lambda each: each(program, jobs), *runs)


def figures(plan: Plan) -> Iterator[Figure]:
    """One node beside Redis, and three shards beside one node."""
    cluster = Cluster(shards=3, replicas=0, single_endpoint=True, save="", cluster_node_timeout=15_000)
    with Node(**SETTINGS) as node, Redis88(**SETTINGS) as redis, cluster:
        runs = [partial(run_jobs, server) for server in (node, redis, cluster.nodes[0])]
        for name, *work in chosen(plan):
            ours, theirs, sharded = samples(plan, runs, *work)
            yield Figure(f"{name}: CPU per job", "µs", ours.cpu_us, theirs.cpu_us, QUEUES.get(name, [CPU_MAX])[0])
            yield Figure(f"{name}: jobs on three shards and on one", "a second", sharded.rps, ours.rps, least=RATE_MIN)


def with_replicas(plan: Plan) -> Iterator[Figure]:
    """A node beside Redis, each with replicas whose CPU time is included."""
    with ExitStack() as stack:
        runs = []
        for kind in (Node, Redis88):
            primary = stack.enter_context(kind(**SETTINGS, repl_diskless_sync_delay=0))
            replicas = [stack.enter_context(kind(**SETTINGS)) for _ in range(REPLICAS)]
            for replica in replicas:
                with replica.client() as client:
                    link_to(primary, client)
            runs.append(partial(run_jobs, primary, replicas=replicas))
        for name, *work in chosen(plan):
            ours, theirs = samples(plan, runs, *work)
            yield Figure(name, "µs", ours.cpu_us, theirs.cpu_us, QUEUES.get(name, [REPLICATED_MAX])[0])


def in_production(plan: Plan) -> Iterator[Figure]:
    """``with_replicas`` in the manual's production configuration. Redis has all of that but the quorum."""
    with (
        Production(appendfsync="everysec") as cluster,
        redis_like(cluster, Redis88, REPLICAS) as (redis, *its_replicas),
    ):
        node, runs = cluster.primary(), []
        others = [host for host in cluster.hosts if host is not node]
        for server, port, replicas in ((node, node.endpoint, others), (redis, redis.options["tls-port"], its_replicas)):
            url = f"rediss://{':'.join(APP)}@{server.host}:{port}/{{}}?{urlencode(cluster.client_options())}"
            runs.append(partial(run_jobs, server, replicas=replicas, url=url))
        for name, *work in chosen(plan, WITHOUT_TLS):
            ours, theirs = samples(plan, runs, *work)
            yield Figure(name, "µs", ours.cpu_us, theirs.cpu_us, QUEUES.get(name, [PRODUCTION_MAX])[-1])
