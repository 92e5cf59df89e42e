"""One shard behind endpoint ports beside a standalone node, each with two replicas; and relaying beside HAProxy."""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Any, Final

from tests.support.endpoints import Front, wait_for_replicas
from tests.support.processes import Node, Server
from tests.support.wire import Client

from . import applications
from .measure import SETTINGS, Plan, Sample, cpu_seconds, median, run
from .workloads import WORKLOADS

#: Beside the standalone node: the primary's CPU time per job, and the jobs a second at its port and at another node's.
CPU_MAX: Final = 1.15
DIRECT_MIN: Final = 0.9
RELAYED_MIN: Final = 0.7
#: A relay's CPU time, as a multiple of HAProxy's.
RELAY_MAX: Final = 1.0
#: The same for a new connection with one request, together with the front's; and how many of them come a second.
CONNECTION_MAX: Final = 2.0
CONNECTION_RATE: Final = 500


@dataclass(frozen=True, slots=True)
class Jobs:
    """An application's jobs a second, and the primary's microseconds of CPU per job."""

    application: str
    alone: Sample
    direct: Sample
    relayed: Sample


@dataclass(frozen=True, slots=True)
class Relayed:
    """What a relay and HAProxy take for the same work, and the ratio that is promised."""

    work: str
    most: float
    ours: Sample
    haproxy: Sample


class HAProxy(Server):
    """In TCP mode, with one thread."""

    def __init__(self, target: int) -> None:
        super().__init__()
        timeouts = "".join(f"  timeout {kind} 60s\n" for kind in ("connect", "client", "server"))
        listen = f"listen redis\n  mode tcp\n  bind {self.host}:{self.port}\n  server front {self.host}:{target}\n"
        (self.folder / "haproxy.cfg").write_text(f"global\n  nbthread 1\n  maxconn 200\n{listen}{timeouts}")

    @property
    def command_line(self) -> list[str]:
        return ["haproxy", "-db", "-f", "haproxy.cfg"]


def _at(port: int, measured: Server) -> Any:
    """A port to connect to, and the process whose CPU time counts."""
    return SimpleNamespace(host=measured.host, port=port, pid=measured.pid)


def _connections(middle: Any, front: Server, count: int) -> Sample:
    """As PHP connects: once for each page. The pauses let the servers go to sleep, which costs them CPU time too."""
    began, before = time.monotonic(), cpu_seconds(middle) + cpu_seconds(front)
    for number in range(count):
        time.sleep(max(0.0, began + number / CONNECTION_RATE - time.monotonic()))
        with Client(middle.host, middle.port) as client:
            client.must("GET", "page")
    used = cpu_seconds(middle) + cpu_seconds(front) - before
    return Sample(count / (time.monotonic() - began), used / count * 1e6)


def _in_turns(rounds: int, measure: Callable[[Any], Sample], *servers: Any) -> list[Sample]:
    taken: list[list[Sample]] = [[] for _ in servers]
    for turn in range(rounds):
        for step in range(len(servers)):
            at = (turn + step) % len(servers)
            taken[at].append(measure(servers[at]))
    return list(map(median, taken))


def compare(
    plan: Plan, scale: float, progress: Callable[[str], None], cases: str = ""
) -> tuple[list[Jobs], list[Relayed]]:
    """Measure the applications whose names contain ``cases``, and relaying."""
    with ExitStack() as stack:
        alone, front = stack.enter_context(Node(**SETTINGS, repl_diskless_sync_delay=0)), Front(**SETTINGS)
        replicas = [stack.enter_context(Node(**SETTINGS, replicaof=(alone.host, alone.port))) for _ in range(2)]
        wait_for_replicas(replicas)
        stack.enter_context(front)
        direct, relayed = front.endpoint_ports[:2]
        jobs = []
        for name, program, count in applications.chosen(cases, scale, progress):
            servers = alone, _at(direct, front), _at(relayed, front)
            for server in servers[:2]:
                applications.run_jobs(server, program, 20)
            samples = _in_turns(plan.rounds, lambda s, p=program, n=count: applications.run_jobs(s, p, n), *servers)
            jobs.append(Jobs(name, *samples))
        if not shutil.which("haproxy"):
            progress("HAProxy is left out: it is not installed (Debian package: haproxy)")
            return jobs, []
        middles = _at(relayed, front.replicas[0]), stack.enter_context(HAProxy(direct))
        get = next(workload for workload in WORKLOADS if workload.name == "get")
        progress("relaying")
        rows = []
        for depth in plan.requests:
            samples = _in_turns(plan.rounds, lambda server, depth=depth: run(server, get, depth, plan), *middles)
            rows.append(Relayed(f"GET at depth {depth}", RELAY_MAX, *samples))
        samples = _in_turns(plan.rounds, lambda middle: _connections(middle, front, int(3000 * scale)), *middles)
        return jobs, [*rows, Relayed("a connection, with the front", CONNECTION_MAX, *samples)]


def missed(jobs: Sequence[Jobs], relayed: Sequence[Relayed]) -> list[str]:
    """One sentence for each missed target."""
    found = []
    for row in jobs:
        if (cpu := row.direct.cpu_us / row.alone.cpu_us) > CPU_MAX:
            found.append(f"{row.application}: {cpu:.2f} times a standalone node's CPU per job, promised {CPU_MAX}")
        for where, sample, least in (("the primary", row.direct, DIRECT_MIN), ("a relay", row.relayed, RELAYED_MIN)):
            if (rate := sample.rps / row.alone.rps) < least:
                found.append(f"{row.application}: {rate:.2f} of a standalone node's jobs at {where}, promised {least}")
    for each in relayed:
        if (cpu := each.ours.cpu_us / each.haproxy.cpu_us) > each.most:
            found.append(f"relaying {each.work}: {cpu:.2f} times HAProxy's CPU, promised {each.most}")
    return found


def as_table(jobs: Sequence[Jobs], relayed: Sequence[Relayed]) -> str:
    """All figures."""
    head = f"{'':<16}{'µs a job':>9}{'standalone':>12}{'ratio':>7}{'jobs/s':>9}{'at the primary':>16}{'relayed':>9}"
    lines = [
        f"{row.application:<16}{row.direct.cpu_us:>9.0f}{row.alone.cpu_us:>12.0f}"
        f"{row.direct.cpu_us / row.alone.cpu_us:>7.2f}{row.alone.rps:>9.0f}"
        f"{row.direct.rps / row.alone.rps:>16.2f}{row.relayed.rps / row.alone.rps:>9.2f}"
        for row in jobs
    ]
    lines += [
        f"relaying {each.work}: {each.ours.cpu_us:.2f} µs, HAProxy {each.haproxy.cpu_us:.2f}, "
        f"ratio {each.ours.cpu_us / each.haproxy.cpu_us:.2f}"
        for each in relayed
    ]
    return "\n".join([head, "-" * len(head), *lines])
