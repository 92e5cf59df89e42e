"""shardkv-admin with clusters of one shard: creating them, their voters, and their endpoint ports."""

import pytest

from tests.support.forks import run_admin
from tests.support.ports import free_run_of_ports
from tests.support.processes import Node, start_nodes, wait_for
from tests.support.voters import admin, place, voters_at
from tests.support.wire import Client

pytestmark = pytest.mark.wire


@pytest.fixture
def nodes():
    started = start_nodes(4, cluster_node_timeout="1000", repl_diskless_sync_delay="0")
    yield started
    for node in started:
        node.stop()


@pytest.mark.extended
def test_two_hosts_and_a_witness_fail_over_and_a_new_node_gets_the_lost_vote(nodes):
    primary, replica, witness, new = nodes
    port = free_run_of_ports(4)
    words = [place(primary), place(replica), "--replicas", 1, "--witness", place(witness), "--endpoint-port", port]
    admin("create-cluster", *words, "--yes")
    assert voters_at(witness) == set(map(place, nodes[:3]))
    assert admin("check", place(primary))["warnings"] == []
    assert admin("rebalance", place(primary), "--use-empty", "--dry-run")["result"] != "planned"
    with Node(save="") as source:
        for named in map(place, (witness, replica)):
            plan = run_admin("import", f"redis://{place(source)}", "--to", named, "--dry-run")
            assert f"into {named}: cluster of 1 primaries" in plan.stdout
    with Client("127.0.0.1", port + 2) as client:
        assert client.pipeline([("SELECT", 9), ("MSET", "a", 1, "b", 2), ("WAIT", 1, 20_000)]) == ["OK", "OK", 1]
    primary.kill()
    with Client("127.0.0.1", port + 2) as client:
        assert client.pipeline([("SELECT", 9), ("INCR", "b")]) == ["OK", 3]

    refused = run_admin("add-node", place(new), place(replica), "--replica", "--yes")
    assert "start it with --endpoint-port" in refused.stderr
    with new.client() as client:
        client.must("CONFIG", "SET", "endpoint-port", port + 3)
    admin("add-node", place(new), place(replica), "--replica", "--yes")
    admin("remove-node", place(replica), place(primary), "--yes")
    assert voters_at(new) == set(map(place, nodes[1:]))
    wait_for(lambda: run_admin("check", place(new)).returncode == 0)


def test_a_cluster_is_given_voters_and_keeps_a_majority_when_it_shrinks(nodes):
    admin("create-cluster", *map(place, nodes[:3]), "--yes")
    assert voters_at(nodes[0]) == set()
    assert "names no node" in run_admin("voters", place(nodes[0]), place(nodes[3]), "--yes").stderr
    assert admin("voters", place(nodes[0]), "--auto", "--yes")["result"] == "done"
    assert admin("voters", place(nodes[1]), "--auto", "--yes")["result"] == "unchanged"
    admin("remove-node", place(nodes[0]), place(nodes[2]), "--yes")
    assert len(voters_at(nodes[0])) == 1
    admin("add-node", place(nodes[3]), place(nodes[0]), "--replica", "--yes")
    assert voters_at(nodes[0]) == {place(nodes[0]), place(nodes[1]), place(nodes[3])}


def test_two_nodes_are_no_cluster(nodes, tmp_path):
    refused = run_admin("create-cluster", place(nodes[0]), place(nodes[1]), "--replicas", 1, "--yes")
    assert (refused.returncode, "--witness" in refused.stderr) == (1, True)
    refused = run_admin("up", "--shards", 1, "--replicas", 1, "--dir", tmp_path)
    assert (refused.returncode, "at least 3 nodes" in refused.stderr) == (2, True)


def test_a_long_node_timeout_delays_no_step_and_join_adds_no_stranger(cluster_nodes):
    *peers, stranger = cluster_nodes(4, durability="quorum", cluster_node_timeout=600_000, repl_diskless_sync_delay=0)
    admin("create-cluster", *map(place, peers), "--replicas", 2, "--yes", "--timeout", 30)
    refused = run_admin("join", place(stranger), *map(place, peers), "--wait", 0.1)
    assert (refused.returncode, "is not one of the peers" in refused.stderr) == (1, True)
    assert len(admin("check", place(peers[0]))["nodes"]) == 3
