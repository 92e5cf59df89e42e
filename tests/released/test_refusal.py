"""A node that is older than the last release is refused, and everyone is told the way on."""

import json

import pytest

from shardkv.releases import OLDEST_PEER, REFUSAL, WAY_ON
from tests.released.released import LAST, V0_8, V0_9, V0_11
from tests.support.any_cluster import OPTIONS, any_cluster, ask, place
from tests.support.forks import run_admin
from tests.support.plain_reads import assert_equal, data_of
from tests.support.processes import Node, wait_for

pytestmark = [pytest.mark.wire, pytest.mark.extended]

WRITES = [("RPUSH", key, 1) for key in "abc"]


def restart_as(node, program):
    node.program = program
    node.restart()


def test_the_oldest_peer_is_the_last_release():
    assert LAST.version == OLDEST_PEER


@pytest.mark.parametrize(
    ("release", "stops_all"),
    [
        (V0_9, True),
        (V0_11, False),
        pytest.param(V0_9, False, marks=pytest.mark.long),
        pytest.param(V0_11, True, marks=pytest.mark.long),
    ],
)
def test_a_careless_upgrade_is_explained_and_both_ways_on_lose_nothing(release, stops_all, tmp_path):
    with any_cluster(release, 3, appendonly="yes") as cluster:
        new, *old = cluster.nodes
        cluster.write(WRITES)
        expected = data_of(cluster.nodes)
        assert f"runs shardkv {release.version}" in run_admin("check", place(new)).stdout
        assert run_admin("voters", place(new)).returncode == 0
        assert REFUSAL in run_admin("voters", place(new), "--auto", "--yes").stderr
        assert run_admin("backup", place(new), tmp_path, "--yes").returncode == 0
        refused = run_admin("reshard", place(new), "--from", place(new), "--to", place(old[0]), "--slots", 1, "--yes")
        assert (refused.returncode, REFUSAL in refused.stderr) == (1, True)

        restart_as(new, Node.program)
        for node in cluster.nodes:
            wait_for(lambda node=node: REFUSAL in node.log, 30, "the advice is logged")
        for node in (new, old[0]):
            told = run_admin("check", place(node))
            assert (told.returncode, told.stdout.count("Cause:")) == (1, 1)
            assert f"{place(old[1])} runs shardkv {release.version}" in told.stdout
            assert WAY_ON in told.stdout.lower()
        problems = json.loads(run_admin("check", place(new), "--json").stdout)["problems"]
        assert {problem["remedy"].lower().rpartition(". ")[0] for problem in problems} == {WAY_ON}
        assert release.version in run_admin("status", place(new)).stdout

        if stops_all:
            for node in cluster.nodes:
                node.terminate()
            for node in cluster.nodes:
                node.program = Node.program
                node.start()
        else:
            for node in old:
                restart_as(node, LAST.command())
        cluster.settle()
        assert_equal(expected, data_of(cluster.nodes))


@pytest.mark.parametrize("release", [V0_9, V0_11])
def test_an_outdated_node_cannot_join(release):
    with release(**OPTIONS) as old, Node(**OPTIONS) as new:
        refused = run_admin("create-cluster", place(new), place(old), "--replicas", 1, "--yes")
        assert (refused.returncode, REFUSAL in refused.stderr) == (1, True)
        ask(old, "CLUSTER", "MEET", new.host, new.port)
        wait_for(lambda: REFUSAL in old.log and REFUSAL in new.log, 30, "the advice is logged")
        assert b"cluster_known_nodes:1" in ask(new, "CLUSTER", "INFO")


def test_a_replica_that_would_drop_data_gets_no_sync():
    with Node() as node, V0_8() as old:
        ask(old, "REPLICAOF", node.host, node.port)
        wait_for(lambda: WAY_ON in old.log and WAY_ON in node.log, 30, "the advice is logged")
        assert b"sync_full:0" in ask(node, "INFO", "stats")
