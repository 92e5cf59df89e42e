"""Documents on real nodes: through a failover, a reshard and restarts."""

import json

import pytest
from shardkv_testing.server import wait_for

import shardkv

pytestmark = pytest.mark.wire

#: Large enough to be parsed in several slices.
LARGE = {"rows": [{"id": n, "name": f"row {n}"} for n in range(30_000)]}


def test_documents_survive_a_failover_and_a_reshard() -> None:
    with shardkv.Cluster(shards=3, replicas=1) as cluster, cluster.client() as client:
        documents = client.json()
        documents.set("user:1", "$", {"name": "ada", "langs": ["py"]})
        documents.set("{user:1}:large", "$", LARGE)
        promoted = cluster.failover("user:1")
        assert documents.arrappend("user:1", "$.langs", "c") == [2]
        cluster.wait_until_ok()
        target = next(node for node in cluster.nodes if node.is_primary and node is not promoted)
        cluster.reshard("user:1", target)
        cluster.wait_until_ok()
        assert cluster.primary_of("user:1") is target
        cluster.failover("user:1")
        assert documents.get("user:1", "$.langs") == [["py", "c"]]
        assert documents.get("{user:1}:large") == LARGE


def test_the_aof_restores_documents_after_a_crash() -> None:
    with shardkv.Server(appendonly="yes", appendfsync="always") as server:
        with server.client(protocol=3) as client:
            client.json().set("k", "$", LARGE)
            client.execute_command("JSON.ARRPOP", "k", "FORMAT", "EXPAND", "$.rows")
            client.json().delete("k", "$.rows[:20000]")
        server.kill()
        server.restart()
        wait_for(lambda: "\nloading:0" in server.request("INFO", "persistence"), 60, "the AOF is loaded")
        assert json.loads(server.request("JSON.GET", "k", ".rows")) == LARGE["rows"][20_000:-1]
