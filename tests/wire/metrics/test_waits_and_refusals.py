"""An operator sees what the clients of real nodes wait for, and why they are refused."""

from collections.abc import Callable

import pytest

import shardkv
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.wire.metrics.scraping import document, families, value

pytestmark = pytest.mark.wire


def test_the_wait_for_a_frozen_replica_is_shown_with_its_name() -> None:
    options = {"durability": "quorum", "min_replicas_to_write": 1, "cluster_node_timeout": 60_000}
    with shardkv.Cluster(shards=1, replicas=1, latency_monitor_threshold=100, **options) as cluster:
        primary, port = cluster.primary_of("k"), free_port()
        (replica,) = cluster.replicas_of(primary)
        with Client(primary.host, primary.port) as client:
            client.must("CONFIG", "SET", "metrics-port", port)
            wait_for(lambda: client("SET", "other", 1) == "OK" and document(port, "/node.json")["samples"], 60)
            client.pipeline([("LATENCY", "RESET"), ("CONFIG", "RESETSTAT")])
            replica.pause()
            client.send("SET", "k", 1)
            wait_for(lambda: value(families(port), "redis_db_keys") == 2)
            assert not client.pending(0.3)
            replica.resume()
            assert client.reply() == "OK"
            assert max(spike for _, spike in client.must("LATENCY", "HISTORY", "quorum-wait")) >= 300
            assert f"for the replica 127.0.0.1:{replica.port} ".encode() in client.raw("LATENCY", "DOCTOR")
        found, name = families(port), "redis_quorum_wait_seconds"
        assert value(found, f"{name}_count") > value(found, f"{name}_bucket", le="0.25")
        assert value(found, f"{name}_sum") >= 0.3
        column = document(port, "/node.json")["columns"].index("quorum_longest_us")
        wait_for(lambda: any((row[column] or 0) >= 250_000 for row in document(port, "/node.json")["samples"]), 30)


def test_a_lack_of_replicas_is_shown_whatever_a_replica_calls_itself(start_node: Callable[..., Node]) -> None:
    port = free_port()
    primary = start_node(metrics_port=port, min_replicas_to_write=1, repl_diskless_sync_delay=0)
    assert value(families(port), "redis_refusing", reason="too_few_replicas") == 1
    start_node(replicaof=(primary.host, primary.port), replica_announce_ip="a,b")
    wait_for(lambda: value(families(port), "redis_refusing", reason="too_few_replicas") == 0, 30)
    assert value(families(port), "redis_exporter_last_scrape_error") == 0
