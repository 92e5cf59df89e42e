"""Runs redis-benchmark against one server, or alternately against two."""

from __future__ import annotations

import contextlib
import os
import re
import statistics
import subprocess
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.support.oracle import Redis
from tests.support.processes import Node, OptionValue, Server
from tests.support.wire_replies import Refusal

from .workloads import LIST_LENGTH, Workload

CLIENTS = 50
KEYSPACE = 100_000
RUN_LIMIT = 300.0  # seconds until one run of redis-benchmark counts as hung
DOUBT = 3  # factor for extra rounds when a target seems missed, to rule out noise


@dataclass(frozen=True, slots=True)
class Sample:
    """Requests a second, and the server's CPU time in microseconds a request."""

    rps: float
    cpu_us: float


@dataclass(frozen=True, slots=True)
class Row:
    """The medians of one test at one depth, ours and Redis's."""

    test: str
    depth: int
    ours: Sample
    theirs: Sample

    @property
    def ratio(self) -> float:
        """Our throughput over Redis's."""
        return self.ours.rps / self.theirs.rps

    @property
    def cpu_ratio(self) -> float:
        """Redis's CPU time for a request over ours: more is better, as of throughput."""
        return self.theirs.cpu_us / self.ours.cpu_us


@dataclass(frozen=True, slots=True)
class Plan:
    """How much to measure: rounds of which the median counts, and requests a run at each depth (for weight 1)."""

    rounds: int
    requests: dict[int, int]
    pin: bool = False

    def count(self, workload: Workload, depth: int) -> int:
        """Requests of one run: enough for the clients to be busy all the time, a multiple of the depth."""
        return max(self.requests[depth] // workload.weight, CLIENTS * depth * 4) // depth * depth


SETTINGS: dict[str, OptionValue] = {"save": "", "appendonly": "no"}


def in_turns(
    ours: Server, theirs: Server, rounds: int, measure: Callable[[Server], Sample], least: float
) -> tuple[Sample, Sample]:
    """The medians of both servers. ``least``: the ratio of throughput under which more rounds are measured.

    The servers are measured back to back, in alternating order, so that other load affects both equally.
    """
    taken: dict[Server, list[Sample]] = {ours: [], theirs: []}
    for turn in range(DOUBT * rounds):
        if turn == rounds and median(taken[ours]).rps >= least * median(taken[theirs]).rps:
            break
        for server in (ours, theirs) if turn % 2 == 0 else (theirs, ours):
            taken[server].append(measure(server))
    return median(taken[ours]), median(taken[theirs])


def side_by_side(
    workloads: Sequence[Workload], plan: Plan, least: float, progress: Callable[[str], None]
) -> tuple[list[Row], list[str]]:
    """Measures both servers as ``in_turns`` does, all tests in each round, and returns the rows and the names of the
    tests that the node doesn't support.
    """
    with Node(**SETTINGS) as ours, Redis(**SETTINGS) as theirs:
        servers: tuple[Server, Server] = (ours, theirs)
        if plan.pin:
            for server in servers:
                os.sched_setaffinity(server.pid, {0})
        known = [workload for workload in workloads if _knows(ours, workload)]
        skipped = [workload.name for workload in workloads if workload not in known]
        rows: list[Row] = []
        for depth in plan.requests:
            taken: dict[Workload, dict[Server, list[Sample]]] = {load: {ours: [], theirs: []} for load in known}
            asked = known
            for turn in range(DOUBT * plan.rounds):
                if turn == plan.rounds:
                    asked = [load for load in known if _row(load, depth, *taken[load].values()).ratio < least]
                if not asked:
                    break
                progress(
                    f"depth {depth}, round {turn + 1}" + (": " + ", ".join(w.name for w in asked)) * (asked != known)
                )
                for server in servers:
                    prepare(server, known)
                for workload in asked:
                    for server in servers if turn % 2 == 0 else servers[::-1]:
                        taken[workload][server].append(run(server, workload, depth, plan))
            rows += [_row(load, depth, *taken[load].values()) for load in known]
        return rows, skipped


def _row(workload: Workload, depth: int, ours: Sequence[Sample], theirs: Sequence[Sample]) -> Row:
    return Row(workload.name, depth, median(ours), median(theirs))


def run(
    server: Server,
    workload: Workload,
    depth: int,
    plan: Plan,
    keyspace: int = KEYSPACE,
    clients: int = CLIENTS,
    program: Sequence[str] = ("redis-benchmark",),
) -> Sample:
    """One run of redis-benchmark. Raises RuntimeError with its output if it fails."""
    count = plan.count(workload, depth)
    command = ["taskset", "-c", "1"] if plan.pin else []
    command += [program[0], "-h", server.host, "-p", str(server.port), *program[1:], "--csv"]
    command += ["-c", str(clients), "-P", str(depth), "-n", str(count), "-r", str(keyspace)]
    command += workload.words or ("-t", workload.name, "-d", str(workload.size))
    before = cpu_seconds(server)
    done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_LIMIT, check=False)
    used = cpu_seconds(server) - before
    if done.returncode != 0 or not done.stdout:
        raise RuntimeError(f"{' '.join(command)} ended with {done.returncode}: {done.stdout}{done.stderr}")
    # The columns are read from the right: the first is the command, in which quotes are not escaped.
    head, row = (line.strip('"').split('","')[::-1] for line in done.stdout.splitlines())
    return Sample(rps=float(row[head.index("rps")]), cpu_us=used / count * 1e6)


def cpu_seconds(server: Server) -> float:
    """CPU time of all of a server's threads, to the nanosecond; ``Server.cpu_seconds`` counts ticks of 10 ms."""
    return time.clock_gettime(~server.pid << 3 | 2)  # the id that clock_getcpuclockid(3) returns on Linux


def memory_with_children(pid: int) -> int:
    """The memory of a process and its children, with shared pages counted once."""
    total = 0
    for each in (pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()):
        with contextlib.suppress(OSError):
            total += sum(map(int, re.findall(r"^Pss: +(\d+)", Path(f"/proc/{each}/smaps_rollup").read_text(), re.M)))
    return total * 1024


def _knows(server: Server, workload: Workload) -> bool:
    with server.client() as client:
        reply = client(*workload.probe)
    return not (isinstance(reply, Refusal) and "unknown command" in reply.text)


def prepare(server: Server, workloads: Iterable[Workload]) -> None:
    """Reset the data before a round: empty, except for LRANGE's list if no other test pushes."""
    names = {workload.name for workload in workloads}
    with server.client() as client:
        client.must("FLUSHALL")
        if any(name.startswith("lrange") for name in names):
            client.must("RPUSH", "mylist", *["xxx"] * LIST_LENGTH)


def median(samples: Iterable[Sample]) -> Sample:
    """The separate medians of throughput and CPU time."""
    taken = list(samples)
    return Sample(statistics.median(s.rps for s in taken), statistics.median(s.cpu_us for s in taken))
