"""``shardkv-admin join``. ``make containers`` tests it in the pods of the manifest."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import wait_for

pytestmark = pytest.mark.wire

#: As in the manifest and in examples/node.conf.
OPTIONS = {"durability": "quorum", "min_replicas_to_write": 1, "repl_diskless_sync_delay": 0}


@pytest.mark.extended
def test_peers_form_a_cluster_once_and_only_when_all_answer(cluster_nodes):
    peers = [f"127.0.0.1:{node.port}" for node in cluster_nodes(3, **OPTIONS)]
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
    # Two nodes that join at once learn of each other by gossip.
    wait_for(lambda: len(json.loads(run_admin("voters", peers[2], "--json").stdout)["voters"]) == 3, 30)
    again = run_admin("join", peers[0], *peers)
    assert (again.returncode, again.stderr) == (0, "")


@pytest.mark.extended
def test_nodes_that_need_a_replica_for_writes_get_the_clusters_functions(cluster_nodes, tmp_path):
    first, replica, primary = cluster_nodes(3, **OPTIONS)
    with first.client() as client:
        client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        client.must("CONFIG", "SET", "min-replicas-to-write", 0)
        library = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
        wait_for(lambda: client("FUNCTION", "LOAD", library) == b"library", 30)
        client.must("CONFIG", "SET", "min-replicas-to-write", 1)
    member = f"127.0.0.1:{first.port}"
    own = library.replace("one", "own")
    with primary.client() as client:
        client.must("CONFIG", "SET", "min-replicas-to-write", 0)
        client.must("FUNCTION", "LOAD", own)
        client.must("CONFIG", "SET", "min-replicas-to-write", 1)
    for node, role in ((replica, ("--replica-of", member)), (primary, ())):
        added = run_admin("add-node", f"127.0.0.1:{node.port}", member, *role, "--yes", XDG_STATE_HOME=str(tmp_path))
        assert added.returncode == 0, added.stderr
        with node.client() as client:
            wait_for(lambda client=client: b"library" in client.raw("FUNCTION", "LIST"), 30)
            assert client("CONFIG", "GET", "min-replicas-to-write")[1] == b"1"
    assert [path.read_text() for path in tmp_path.rglob("*.lua")] == [own]
