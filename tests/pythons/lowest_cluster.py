"""A cluster's life that uses every dependency. ``test_lowest_versions`` runs it in an environment of its own."""

import subprocess
import sys
from http.client import HTTPConnection

import redis
from shardkv_testing.process import wait_for

from shardkv import Cluster
from tests.support.ports import free_port


def scrape(port):
    connection = HTTPConnection("127.0.0.1", port, timeout=60)
    connection.request("GET", "/metrics")
    response = connection.getresponse()
    assert response.status == 200
    return response.read()


def test_a_cluster_serves_fails_over_and_reports():
    cluster = Cluster(shards=3, replicas=1, single_endpoint=True, appendonly="yes", cluster_node_timeout=15_000)
    for node in cluster.nodes:
        node.options["metrics-port"] = free_port()
    with cluster, redis.Redis("127.0.0.1", cluster.primary_of("b").port) as client:
        ask = client.execute_command
        client.mset({"a": 1, "b": 2, "{a}text": "compressible " * 100})
        assert client.eval("return redis.call('incr', KEYS[1]) + redis.call('incr', KEYS[2])", 2, "a", "b") == 5
        assert client.restore("copy", 0, client.dump("{a}text")) == b"OK"
        assert len(ask("DIGEST", "copy")) == 16
        ask("FT.CREATE", "index", "ON", "JSON", "SCHEMA", "$.text", "AS", "text", "TEXT", "$.n", "AS", "n", "NUMERIC")
        ask("JSON.SET", "document", "$", '{"text": "running dogs", "n": 1, "tags": ["ab", "cd"]}')
        assert ask("JSON.GET", "document", '$.tags[?(@ =~ "a.")]') == b'["ab"]'
        wait_for(lambda: ask("FT.SEARCH", "index", "run @n:[0 2]", "NOCONTENT") == [1, b"document"], 60, "a hit")
        promoted = cluster.failover("a")
        assert client.mget("a", "b") == [b"2", b"3"]
        assert b"\nredis_cluster_stats_messages_auth_req_sent " in scrape(promoted.options["metrics-port"])
        admin = (sys.executable, "-c", "from shardkv_cli.admin_entry import main; main()")
        assert str(promoted.port) in subprocess.check_output(
            [*admin, "status", f"127.0.0.1:{promoted.port}"], text=True
        )
