"""``cluster-replica-max-lag``: a replica whose copy is older sends readers to its primary."""

import time
from collections.abc import Iterator
from typing import Any

import pytest
from redis.cluster import LoadBalancingStrategy
from shardkv_testing.cluster import Cluster, ClusterServer
from shardkv_testing.keys import slot_of

from tests.support.processes import wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal

pytestmark = pytest.mark.wire

LAG_MS = 300


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster(3, 1, cluster_replica_max_lag=LAG_MS, cluster_node_timeout=10_000) as made:
        yield made


def reader(replica: ClusterServer) -> Client:
    """A client that has sent READONLY."""
    client = Client("127.0.0.1", replica.port)
    assert client("READONLY") == "OK"
    return client


def wait_for_answer(client: Client, key: str, value: bytes | None) -> None:
    """Until the replica answers by itself."""
    wait_for(lambda: client("GET", key) == value, 20, f"{key} at the replica")


def test_readers_are_sent_to_the_primary_while_the_copy_is_older(cluster: Cluster) -> None:
    primary = cluster.primary_of("k")
    (replica,) = cluster.replicas_of(primary)
    with cluster.client(load_balancing_strategy=LoadBalancingStrategy.ROUND_ROBIN) as smart, reader(replica) as client:
        smart.set("k", "old")
        wait_for_answer(client, "k", b"old")
        time.sleep(2 * LAG_MS / 1000)
        wait_for_answer(client, "k", b"old")  # The copy of an idle primary does not become too old.

        primary.request("ACL", "SETUSER", "default", "-psync")
        primary.request("CLIENT", "KILL", "TYPE", "replica")
        smart.set("k", "new")
        time.sleep(2 * LAG_MS / 1000)
        told = client("GET", "k")
        assert isinstance(told, Refusal)
        assert told.text == f"ASK {slot_of('k')} 127.0.0.1:{primary.port}"
        assert [smart.get("k") for _ in range(10)] == [b"new"] * 10

        client.must("CONFIG", "SET", "cluster-replica-max-lag", 0)
        assert client("GET", "k") == b"old", "any age will do"
        client.must("CONFIG", "SET", "cluster-replica-max-lag", LAG_MS)
        primary.request("ACL", "SETUSER", "default", "+psync")
        wait_for_answer(client, "k", b"new")


def test_a_replica_that_was_frozen_serves_nothing_old(cluster: Cluster) -> None:
    primary = cluster.primary_of("k")
    (replica,) = cluster.replicas_of(primary)
    with cluster.client() as writer, reader(replica) as client:
        writer.set("k", "old")
        wait_for_answer(client, "k", b"old")
        replica.pause()
        try:
            writer.set("k", "new")
            time.sleep(2 * LAG_MS / 1000)
            client.send("GET", "k")
        finally:
            replica.resume()
        answer: Any = client.read()
        assert answer == b"new" or (isinstance(answer, Refusal) and answer.text.startswith("ASK "))
