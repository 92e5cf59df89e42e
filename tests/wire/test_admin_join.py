"""``shardkv-admin join``. ``make containers`` tests it in the pods of the manifest."""

from __future__ import annotations

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.forks import run_admin
from tests.support.ports import free_port

pytestmark = pytest.mark.wire


@pytest.mark.extended
def test_peers_form_a_cluster_once_and_only_when_all_answer(cluster_nodes):
    peers = [f"127.0.0.1:{node.port}" for node in cluster_nodes(3, repl_diskless_sync_delay=0)]
    absent = f"127.0.0.1:{free_port()}"
    alone = run_admin("join", peers[0], *peers[:2], absent, "--wait", 0.1)
    assert (alone.returncode, f"{absent} cannot be reached" in alone.stderr) == (1, True)
    with ThreadPoolExecutor() as pool:
        command = [sys.executable, "-m", "shardkv_cli.admin", "join", "--wait", "90"]
        runs = list(
            pool.map(lambda peer: subprocess.run([*command, peer, *peers], capture_output=True, check=False), peers)
        )
    assert [run.returncode for run in runs] == [0, 0, 0], runs
    assert [b"began a new cluster" in run.stderr for run in runs] == [True, False, False]
    assert len(json.loads(run_admin("voters", peers[2], "--json").stdout)["voters"]) == 3
    again = run_admin("join", peers[0], *peers)
    assert (again.returncode, again.stderr) == (0, "")
