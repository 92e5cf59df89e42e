"""With ``durability quorum``, a long pipeline of writes goes at the pace of the replicas."""

import time
from contextlib import contextmanager, suppress
from threading import Thread

import pytest
from shardkv_node.clients.sending import LATE_SECONDS, UNACKNOWLEDGED_MAX, UNACKNOWLEDGED_MAX_IF_LATE
from shardkv_testing.cluster import Cluster

from tests.support.processes import wait_for
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire

WRITES = 8000


def connect(node):
    return Client("127.0.0.1", node.port)


def aof_bytes(node):
    """The size of the AOF shows what a node has run, while INFO would wait for the replicas."""
    return sum(path.stat().st_size for path in node.folder.rglob("*.incr.aof"))


@contextmanager
def loading(primary):
    """Yield a client that is sending 8 MB of writes."""

    def send():
        with suppress(OSError):
            client.send_bytes(request("RPUSH", "jobs", "x" * 1000) * WRITES)

    with connect(primary) as client:
        client.must("CLIENT", "SETNAME", "loader")
        sender = Thread(target=send)
        sender.start()
        try:
            wait_for(lambda: aof_bytes(primary) > UNACKNOWLEDGED_MAX_IF_LATE, 30, "the primary is ahead")
            yield client
        finally:
            sender.join()


@pytest.mark.parametrize(("waited", "limit"), [(0, UNACKNOWLEDGED_MAX), (LATE_SECONDS, UNACKNOWLEDGED_MAX_IF_LATE)])
def test_a_pipeline_stops_while_the_replica_stands_still_and_then_continues(waited, limit):
    with Cluster(shards=1, replicas=1, durability="quorum", appendonly="yes", cluster_node_timeout=60_000) as cluster:
        primary, replica = cluster.nodes
        replica.pause()
        with connect(primary) as first:
            size = aof_bytes(primary)
            first.send_bytes(request("SET", "first", "x" * 10_000))
            wait_for(lambda: aof_bytes(primary) > size + 10_000, 30, "a reply is held")
            time.sleep(waited)
        with loading(primary) as loader, connect(primary) as other:
            for _ in range(1000):  # In each of these rounds, the primary could read from the loader.
                assert other("PING") == "PONG"
            ahead = aof_bytes(primary)
            replica.resume()
            assert [loader.reply() for _ in range(WRITES)] == list(range(1, WRITES + 1))
        assert ahead < 2 * limit


def test_a_stopped_pipeline_is_disconnected_when_its_primary_loses_the_majority():
    with Cluster(shards=1, replicas=2, durability="quorum", appendonly="yes", cluster_node_timeout=4000) as cluster:
        primary, *replicas = cluster.nodes
        for replica in replicas:
            replica.pause()
        with loading(primary) as loader:
            assert loader.hung_up(30)
            for replica in replicas:
                replica.resume()
            wait_for(lambda: "loader" not in primary.request("CLIENT", "LIST"), 30, "the loader's session has ended")
