"""One run: clients, faults, healing, and the verdict."""

import shutil
import tempfile
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Final

from tests.faults.slot_moves import close_slots
from tests.faults.storm import Storm
from tests.support.anomalies import anomalies
from tests.support.history import Key
from tests.support.namespaces import Network, why_not
from tests.support.processes import Server, shows_crash, wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

from .clients import LIBRARY, Workload
from .deployments import Deployed, Deployment

BOUT: Final = 6.0  #: seconds
RECOVERY: Final = 90.0  #: seconds that a healed cluster has for each sign of health


@dataclass
class Verdict:
    """The result of a run."""

    outcomes: Counter[str]
    faults: dict[str, int]
    anomalies: dict[str, list[str]]
    evidence: Path | None = None  #: the logs and the history, if there are anomalies

    def __str__(self) -> str:
        lines = [f"  transactions: {dict(self.outcomes)}", f"  faults: {self.faults}"]
        for kind, cases in self.anomalies.items():
            lines += [f"  WRONG: {kind}, {len(cases)} times", *(f"    {case[:3000]}" for case in cases[:4])]
        return "\n".join([*lines, f"  logs and history: {self.evidence}" if self.evidence else "  no anomaly"])


def let_clients_work(load: Workload) -> None:
    """Wait until the cluster is whole, and has run some more transactions."""
    before = load.done
    wait_for(lambda: load.done > before + 50 and load.world.settled(), RECOVERY, "more transactions")


def in_bouts(seconds: float, storm: Storm, load: Workload) -> None:
    """Random faults. Between the bouts the cluster recovers, or few transactions would be under way."""
    while load.now() < seconds:
        storm.rage(BOUT)
        wait_for(load.world.settled, RECOVERY, "the cluster is whole again")
        close_slots(load.world.servers[0], by_redis=False)
        let_clients_work(load)


def run(deployment: Deployment, seed: int, strike: Callable[[Storm, Workload], None]) -> Verdict:
    """Judge a deployment under the faults of ``strike``, which leaves all nodes running and connected."""
    with ExitStack() as stack:
        network = None if why_not() else stack.enter_context(Network(*deployment.hosts))
        world = stack.enter_context(Deployed(deployment, network))
        storm = Storm(world, network, Random(seed), moves_whole=True, moves=deployment.shards > 1)
        with Client(*world.entrances[0]) as client:
            wait_for(lambda: client.must("FUNCTION", "LOAD", "REPLACE", LIBRARY), RECOVERY)
        load = Workload(world, seed)
        try:
            with load:
                strike(storm, load)
            found = anomalies(load.history, _read_after_healing(world, load))
        except (AssertionError, OSError) as failure:
            found = {"no recovery": [f"{failure!r} {failure.__cause__ or ''}"]}
        found["an unexpected reply"] = [f"{times} times {text}" for text, times in load.surprises.most_common()]
        found["a crash"] = [server.log[-2000:] for server in world.servers if _has_crashed(server)]
        found["no success"] = [] if load.done > len(load.history) / 10 else [f"{load.done} of {len(load.history)}"]
        outcomes = Counter(transaction.outcome.value for transaction in load.history)
        verdict = Verdict(outcomes, storm.counted, {kind: cases for kind, cases in found.items() if cases})
        if verdict.anomalies:
            verdict.evidence = _keep_evidence(world, load)
        return verdict


def _read_after_healing(world: Deployed, load: Workload) -> dict[Key, list[int]]:
    """The final lists. Raises AssertionError unless all locks end, every key answers and the replicas are equal."""
    wait_for(world.settled, RECOVERY, "the cluster is whole again")
    close_slots(world.servers[0], by_redis=False)
    wait_for(lambda: not any(map(_has_locks, world.servers)), RECOVERY, "no lock stays")
    keys = list({step.key for transaction in load.history for step in transaction.steps})
    final: dict[Key, list[int]] = {}

    def read_the_rest() -> bool:
        with Client(*world.entrances[0]) as client:
            for key in keys[len(final) :]:
                reply = client(*key.reading())
                if isinstance(reply, Refusal):
                    return False
                final[key] = key.numbers(reply)
        return True

    wait_for(read_the_rest, RECOVERY, "every key answers")
    wait_for(lambda: _replicas_are_equal(world), RECOVERY, "replicas equal their primaries")
    return final


def _has_locks(server: Server) -> bool:
    with server.client() as client:
        lines = client.must("INFO", "cluster").split()
    return any(line.startswith(b"cross_shard_locked_keys:") and not line.endswith(b":0") for line in lines)


def _replicas_are_equal(world: Deployed) -> bool:
    digests: dict[bytes, set[str]] = {}
    for server in world.servers:
        with server.client() as client:
            own = next(line for line in client.must("CLUSTER", "NODES").splitlines() if b"myself" in line).split()
            digests.setdefault(own[0] if own[3] == b"-" else own[3], set()).add(client.must("DEBUG", "DIGEST"))
    return all(len(shard) == 1 for shard in digests.values())


def _has_crashed(server: Server) -> bool:
    log = server.log
    return server.ended or shows_crash(log) or "has lost a part" in log


def _keep_evidence(world: Deployed, load: Workload) -> Path:
    folder = Path(tempfile.mkdtemp(prefix="shardkv-histories-"))
    for server in world.servers:
        shutil.copytree(server.folder, folder / f"{server.host}-{server.port}", ignore=shutil.ignore_patterns("temp*"))
    lines = [f"started at {load.started}", *map(str, sorted(load.history, key=lambda each: each.began))]
    (folder / "history").write_text("\n".join(lines))
    return folder
