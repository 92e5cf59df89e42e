"""One host at a time starts from an older copy of its disk or is reset, and an operator pastes what ``check`` says."""

import shutil
import subprocess
import tempfile
import time
from itertools import takewhile
from pathlib import Path

from tests.faults.storm import Storm
from tests.faults.world import NODE_TIMEOUT_MS
from tests.support.forks import run_admin
from tests.support.processes import Server, wait_for

from .clients import Workload
from .run import RECOVERY, let_clients_work


def lose_files_of_one_host(seconds: float, storm: Storm, load: Workload) -> None:
    """Run rounds for this long, and at least one. Each host has one node."""
    world, rng = load.world, storm.rng
    snapshots: dict[bytes, list[Path]] = {}
    with tempfile.TemporaryDirectory() as store:
        while not storm.counted or load.now() < seconds:
            let_clients_work(load)
            for server in world.servers:
                snapshots.setdefault(_id_of(server), []).append(_take_snapshot(server, store))
            victim, witness = rng.sample(world.servers, 2)
            run_admin("failover", _place(rng.choice([victim, victim, witness])), "--yes")
            wait_for(lambda witness=witness: _obey_check(witness), RECOVERY, "every copy could take over")
            let_clients_work(load)
            if world.is_primary(victim) or rng.random() < 0.4:
                storm.count(f"older disk of a {'primary' if world.is_primary(victim) else 'replica'}")
                snapshot = rng.choice(snapshots[_id_of(victim)][-4:])
                victim.kill()
                shutil.rmtree(victim.folder)
                shutil.copytree(snapshot, victim.folder)
                world.start(victim)
            else:
                storm.count(f"{(mode := rng.choice(['soft', 'hard']))} reset")
                with victim.client() as client:
                    client.must("CLUSTER", "RESET", mode)
            time.sleep(3 * NODE_TIMEOUT_MS / 1000)
            wait_for(lambda witness=witness: _obey_check(witness), RECOVERY, "the cluster is healthy")
    let_clients_work(load)


def _place(server: Server) -> str:
    return f"{server.host}:{server.port}"


def _id_of(server: Server) -> bytes:
    with server.client() as client:
        return client.must("CLUSTER", "MYID")


def _take_snapshot(server: Server, store: str) -> Path:
    server.pause()
    try:
        return shutil.copytree(server.folder, Path(tempfile.mkdtemp(dir=store)), dirs_exist_ok=True)
    finally:
        server.resume()


def _obey_check(server: Server) -> bool:
    """Return True if the cluster is healthy. Otherwise run the advised commands, without their alternatives, and raise
    AssertionError."""
    checked = run_admin("check", _place(server))
    lines = (line.split() for line in checked.stdout.splitlines() if checked.returncode)
    for words in takewhile(lambda words: words[:1] != ["Or"], lines):
        if words[:1] == ["shardkv-admin"]:
            run_admin(*words[1:], "--yes")
        elif words[:1] == ["redis-cli"]:
            subprocess.run(words, capture_output=True, timeout=60, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr
    return True
