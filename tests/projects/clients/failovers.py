"""Runs all programs at once through each fault, and compares what they could do afterwards."""

import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.faults.three_hosts.deployments import HOSTS, NAME, Trio, deployed
from tests.support.processes import Server, wait_for
from tests.support.wire import Client

from .libraries import LIBRARIES, Program

#: The deployments, as ``three_hosts`` names them.
OURS, THEIRS = "defaults", "sentinel"
#: A client works if this many steps in a row have succeeded. It has this many seconds for that.
STEPS: Final = 25
PATIENCE: Final = 30.0
DATABASE: Final = 3


def _fail_over(trio: Trio, host: int) -> None:
    words = ("CLUSTER", "FAILOVER") if trio.sentinels is trio.servers else ("SENTINEL", "FAILOVER", NAME)
    with trio.sentinels[host - 1].client() as client:
        wait_for(lambda: client(*words) == "OK", 30, "the failover begins")


def _signal_host(number: int) -> Callable[[Trio, int], None]:
    def fault(trio: Trio, host: int) -> None:
        for process in trio.processes(host):
            process.signal(number)

    return fault


#: The primary's host stays dead or frozen.
FAULTS: Final[dict[str, Callable[[Trio, int], None]]] = {
    "planned": _fail_over,
    "kill -9": _signal_host(signal.SIGKILL),
    "frozen": _signal_host(signal.SIGSTOP),
}


@dataclass
class Run:
    """A program that runs. ``since``: the steps that no longer count."""

    key: str
    way: str
    log: Path
    since: int = 0
    works: bool = False
    lost: int = 0  #: acknowledged writes

    def steps(self) -> list[str]:
        return [line for line in self.log.read_text().split("\n")[:-1] if line.startswith(("ok ", "error "))]

    def look(self) -> bool:
        last = self.steps()[self.since :][-STEPS:]
        self.works = self.works or (len(last) == STEPS and all(step.startswith("ok ") for step in last))
        return self.works

    def __str__(self) -> str:
        return "fails" if not self.works else f"loses {self.lost}" if self.lost else "works"


def _wait_for(runs: Sequence[Run]) -> None:
    """Until all work, or time is up."""
    deadline = time.monotonic() + PATIENCE
    while [run for run in runs if not run.look()] and time.monotonic() < deadline:
        time.sleep(0.2)


def _at_primary(server: Server) -> Client:
    client = Client(server.host, int(str(server.options.get("endpoint-port", server.port))))
    client.must("SELECT", DATABASE)
    return client


def _successor(trio: Trio, former: int) -> Server:
    """The server that the other hosts name as the primary, once that is a new one."""
    others = [host for host in range(len(HOSTS)) if host != former]

    def named_by(host: int) -> bytes | None:
        with suppress(OSError), trio.sentinels[host].client() as client:
            place = client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME)
            return place[0] if isinstance(place, list) else None
        return None

    def agreed() -> bool:
        places = set(map(named_by, others))
        found[:] = [trio.servers[host] for host in others if places == {trio.servers[host].host.encode()}]
        return bool(found)

    found: list[Server] = []
    wait_for(agreed, 90, "another primary")
    return found[0]


def play(kind: str, fault: str, programs: dict[str, Program], folder: Path) -> dict[tuple[str, str], Run]:
    """The outcome for each library and way. Redis has nothing like the endpoint port."""
    runs: dict[tuple[str, str], Run] = {}
    with deployed(kind) as trio, ExitStack() as running:
        struck = trio.primary()
        with _at_primary(trio.servers[struck]) as client:
            client.pipeline([("MSET", "a", 1, "b", 2), ("WAIT", 2, 10_000)])
        hosts = [(struck + step) % len(HOSTS) for step in (1, 0, 2)]  # a client that is sent on meets the struck one
        sentinels = [f"{trio.sentinels[host].host}:{trio.sentinels[host].port}" for host in hosts]
        spared = trio.servers[hosts[0]]
        for name, program in programs.items():
            for way in (way for way in program.ways if way != "endpoint" or kind == OURS):
                run = runs[name, way] = Run(
                    f"{name} {way}", way, folder / f"{name}-{way}-{kind}-{fault.split()[0]}.log"
                )
                places = [f"{spared.host}:{spared.options['endpoint-port']}"] if way == "endpoint" else sentinels
                with run.log.open("w") as log:
                    environment = program.environment | {"KEY": run.key}
                    process = subprocess.Popen(
                        [*program.command, way, *places], env=environment, stdout=log, stderr=log
                    )
                running.callback(process.wait)
                running.callback(process.kill)
        _wait_for(list(runs.values()))
        started = [run for run in runs.values() if run.works and (run.way != "replica" or "ok slave" in run.steps())]
        FAULTS[fault](trio, struck)
        primary = _successor(trio, struck)
        for run in runs.values():
            run.since, run.works = len(run.steps()), False
        _wait_for(started)
        running.close()
        with _at_primary(primary) as client:
            for run in (run for run in started if run.way != "replica"):
                acknowledged = {step[3:].encode() for step in run.steps() if step.startswith("ok ")}
                run.lost = len(acknowledged.difference(client.must("SMEMBERS", run.key)))
    return runs


def compare(names: Sequence[str], folder: Path) -> list[str]:
    """Print a table. Returns the libraries that lose a write on shardkv, or fail where they do not with Sentinel.
    Raises Failed if one cannot be installed."""
    (logs := folder / "logs").mkdir(parents=True, exist_ok=True)
    programs = {name: LIBRARIES[name](folder) for name in names}
    outcomes = {(fault, kind): play(kind, fault, programs, logs) for fault in FAULTS for kind in (OURS, THEIRS)}
    print(f"{'shardkv / Redis with Sentinel':32}" + "".join(f"{fault:22}" for fault in FAULTS))
    differing = {}
    for name, program in programs.items():
        for way in program.ways:
            pairs = [(outcomes[fault, OURS][name, way], outcomes[fault, THEIRS].get((name, way))) for fault in FAULTS]
            cells = "".join(f"{ours} / {theirs or '-'}".ljust(22) for ours, theirs in pairs)
            print(f"{f'{name} {program.version}':22}{way:10}{cells}", flush=True)
            failures = [theirs is None or theirs.works for ours, theirs in pairs if not ours.works]
            if any(failures) or len(failures) == len(pairs) or any(ours.lost for ours, _ in pairs):
                differing[name] = None
    return list(differing)
