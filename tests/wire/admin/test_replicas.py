"""shardkv-admin and replicas: a new cluster's replicas are in sync, and check reports those that are not."""

import json
import subprocess

import pytest

from tests.support.forks import run_admin
from tests.support.formed_clusters import Start, addresses
from tests.support.processes import Node, wait_for
from tests.support.replication import link_is_up, replication

pytestmark = pytest.mark.wire


def admin(*words: str | int) -> subprocess.CompletedProcess[str]:
    """Runs shardkv-admin to its end, with the password of the nodes."""
    return run_admin(*words, "-a", "pw")


def problems(node: Node) -> dict[str, str]:
    """What check finds, by kind."""
    return {
        found["kind"]: found["text"]
        for found in json.loads(admin("check", *addresses([node]), "--json").stdout)["problems"]
    }


def test_a_new_cluster_has_synced_replicas_and_check_reports_lost_ones(cluster_nodes: Start) -> None:
    """``repl-diskless-sync-delay`` ends early, because a primary knows when all its replicas have connected."""
    nodes = cluster_nodes(6, requirepass="pw", repl_diskless_sync_delay=600)
    refused = admin("create-cluster", *addresses(nodes), "--yes", "--replicas", 1)
    assert refused.returncode == 1
    assert "requirepass is set and masterauth is not" in refused.stderr
    clients = [node.client() for node in nodes]
    for client in clients:
        client.must("AUTH", "pw")
        assert "cluster_known_nodes:1\r\n" in client.must("CLUSTER", "INFO").decode()
        client.must("CONFIG", "SET", "masterauth", "pw")
    made = admin("create-cluster", *addresses(nodes), "--yes", "--replicas", 1)
    assert made.returncode == 0, made.stderr
    copying = [client for client in clients if replication(client)["role"] == "slave"]
    assert len(copying) == 3
    assert all(map(link_is_up, copying))
    assert problems(nodes[0]) == {}

    copying[0].must("CONFIG", "SET", "masterauth", "wrong")
    for client in clients:
        client.must("CLIENT", "KILL", "TYPE", "replica")
    wait_for(lambda: all(map(link_is_up, copying[1:])) and not link_is_up(copying[0]), 60)
    lost = nodes[clients.index(copying[0])]
    assert problems(nodes[0]) == {
        "unlinked": f"{addresses([lost])[0]} is not replicating: it has no link to its primary (see its log)"
    }
    for client in clients:
        client.close()
