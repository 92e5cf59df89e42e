"""What the tables share: runs of redis-benchmark, measuring in turns, and a server's CPU time and memory."""

import contextlib
import os
import re
import statistics
import subprocess
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.processes import OptionValue, Server
from tests.support.replication import replication

from .workloads import Workload

CLIENTS = 50
KEYSPACE = 100_000
RUN_LIMIT = 300.0  # seconds until one run of redis-benchmark counts as hung


class Sample(NamedTuple):
    """Requests a second, and the server's CPU time in microseconds a request."""

    rps: float
    cpu_us: float


@dataclass(frozen=True, slots=True)
class Plan:
    """What the command line asks for. ``requests`` is the length of a run at each pipeline depth, for weight 1."""

    rounds: int
    requests: dict[int, int]
    pin: bool = False
    quick: bool = False
    short: bool = False
    cases: str = ""
    tests: Sequence[str] = ()
    beside: Sequence[type[Server]] = ()

    def count(self, workload: Workload, depth: int) -> int:
        """Requests of one run: enough for the clients to be busy all the time, a multiple of the depth."""
        return max(self.requests[depth] // workload.weight, CLIENTS * depth * 4) // depth * depth

    def size(self, full: int, divisor: int = 10) -> int:
        """An amount of data, which is smaller with ``--quick``."""
        return full // divisor if self.quick else full

    def pinned(self, server: Server, core: int = 0) -> Server:
        """Keep the server on one core if ``--pin`` is given."""
        if self.pin:
            os.sched_setaffinity(server.pid, {core})
        return server


SETTINGS: dict[str, OptionValue] = {"save": "", "appendonly": "no", "appendfsync": "everysec"}


def in_turns(rounds: int, measure: Callable[[Any], Any], *subjects: object) -> list[Any]:
    """The medians for each subject. The subjects take turns in rotating order, so other load affects all equally."""
    taken: list[list[Any]] = [[] for _ in subjects]
    for turn in range(rounds):
        for step in range(len(subjects)):
            at = (turn + step) % len(subjects)
            taken[at].append(measure(subjects[at]))
    return list(map(medians, taken))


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


def cpu_seconds(*servers: Server) -> float:
    """CPU time of all threads of the servers, to the nanosecond; ``Server.cpu_seconds`` counts ticks of 10 ms."""
    return sum(time.clock_gettime(~server.pid << 3 | 2) for server in servers)  # as from clock_getcpuclockid(3)


def memory_with_children(pid: int) -> int:
    """The memory of a process and its children, with shared pages counted once."""
    total = 0
    for each in (pid, *Path(f"/proc/{pid}/task/{pid}/children").read_text().split()):
        with contextlib.suppress(OSError):
            total += sum(map(int, re.findall(r"^Pss: +(\d+)", Path(f"/proc/{each}/smaps_rollup").read_text(), re.M)))
    return total * 1024


def medians(taken: Sequence[Any]) -> Any:
    """The median of numbers, or of each field of named tuples."""
    if isinstance(taken[0], tuple):
        return taken[0]._make(map(statistics.median, zip(*taken, strict=True)))
    return statistics.median(taken)


def resident(server: Server) -> int:
    """The resident memory of a server in bytes."""
    return int(Path(f"/proc/{server.pid}/statm").read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def info_field(server: Server, name: str) -> int:
    """A number from the server's INFO."""
    with server.client(timeout=RUN_LIMIT) as client:
        return int(replication(client, "default")[name])
