"""One shard behind endpoint ports beside a standalone node, each with two replicas; and relaying beside HAProxy."""

import shutil
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from types import SimpleNamespace
from typing import Any, Final

from tests.support.endpoints import Front, wait_for_replicas
from tests.support.processes import Node, Server
from tests.support.wire import Client

from . import applications
from .figures import Figure
from .measure import SETTINGS, Plan, Sample, cpu_seconds, in_turns, run
from .workloads import BY_NAME

#: Beside the standalone node: the primary's CPU time per job, and the jobs a second at its port and at another node's.
CPU_MAX: Final = 1.15
DIRECT_MIN: Final = 0.9
RELAYED_MIN: Final = 0.7
#: A relay's CPU time, as a multiple of HAProxy's.
RELAY_MAX: Final = 1.0
#: The same for a new connection with one request, together with the front's; and how many of them come a second.
CONNECTION_MAX: Final = 2.0
CONNECTION_RATE: Final = 500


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
    began, before = time.monotonic(), cpu_seconds(middle, front)
    for number in range(count):
        time.sleep(max(0.0, began + number / CONNECTION_RATE - time.monotonic()))
        with Client(middle.host, middle.port) as client:
            client.must("GET", "page")
    used = cpu_seconds(middle, front) - before
    return Sample(count / (time.monotonic() - began), used / count * 1e6)


def figures(plan: Plan) -> Iterator[Figure]:
    with ExitStack() as stack:
        alone, front = stack.enter_context(Node(**SETTINGS, repl_diskless_sync_delay=0)), Front(**SETTINGS)
        replicas = [stack.enter_context(Node(**SETTINGS, replicaof=(alone.host, alone.port))) for _ in range(2)]
        wait_for_replicas(replicas)
        ports = stack.enter_context(front).endpoint_ports
        runs = [partial(applications.run_jobs, each) for each in (alone, _at(ports[0], front), _at(ports[1], front))]
        for name, *work in applications.chosen(plan):
            standalone, direct, relayed = applications.samples(plan, runs, *work)
            yield Figure(f"{name}: the primary's CPU per job", "µs", direct.cpu_us, standalone.cpu_us, CPU_MAX)
            yield Figure(f"{name}: jobs at the primary", "a second", direct.rps, standalone.rps, least=DIRECT_MIN)
            yield Figure(f"{name}: jobs at another node", "a second", relayed.rps, standalone.rps, least=RELAYED_MIN)
        if not shutil.which("haproxy"):
            print("HAProxy is left out: it is not installed (Debian package: haproxy)", file=sys.stderr)
            return
        middles = _at(ports[1], front.replicas[0]), stack.enter_context(HAProxy(ports[0]))
        for depth in plan.requests:
            ours, theirs = in_turns(
                plan.rounds, partial(run, workload=BY_NAME["get"], depth=depth, plan=plan), *middles
            )
            yield Figure(f"relaying GET, depth {depth}, beside HAProxy", "µs", ours.cpu_us, theirs.cpu_us, RELAY_MAX)
        ours, theirs = in_turns(plan.rounds, partial(_connections, front=front, count=plan.size(3000, 3)), *middles)
        yield Figure("a connection, with the front, beside HAProxy", "µs", ours.cpu_us, theirs.cpu_us, CONNECTION_MAX)
