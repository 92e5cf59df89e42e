"""A node that stops or hands over finishes what it has begun: no job and no published message is lost on its way.

The timeouts are so long that only what a test does can end a wait. A large job stays on its way until it is read.
"""

from __future__ import annotations

import signal
import sys
from collections.abc import Callable
from contextlib import suppress

import pytest

from tests.support.any_cluster import any_cluster, ask
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client, request

pytestmark = [pytest.mark.wire, pytest.mark.extended]

LARGE = b"j" * 30_000_000
#: The first slot belongs to the front, and the second to the other shard.
NEAR, FAR = "{b}jobs", "{a}jobs"
_PATIENCE = (
    "from shardkv_node.clients import connections as c, late_closes as l; "
    "from shardkv_node.cluster import last_messages as m; "
    "c.LINGER_SECONDS = l._PATIENCE_SECONDS = m.SLOW_ANSWER = 600; "
)
_RUN = "import runpy; runpy.run_module('shardkv_cli.node', run_name='__main__')"


class EndpointNode(Node):
    def __init__(self, **options: object) -> None:
        self.endpoint = free_port()
        usual = {"endpoint_port": self.endpoint, "shutdown_timeout": 600, "cluster_node_timeout": 600_000}
        super().__init__(**options | usual | {"shutdown_on_sigterm": "failover", "cluster_proxy": "yes"})


class Patient(EndpointNode):
    program = (sys.executable, "-c", _PATIENCE + _RUN)


class PatientAndPure(EndpointNode):
    program = ("env", "SHARDKV_PURE=1", *Patient.program)


def connect(node: EndpointNode, port: int = 0) -> Client:
    client = Client(node.host, port or node.endpoint, timeout=60)
    client.must("CLIENT", "SETINFO", "LIB-NAME", "worker")  # It is not the client that has read the slot map.
    wait_for(lambda: client("SET", FAR + "probe", 1) == "OK", 60)
    return client


def blocked_on(node: Node) -> bool:
    return b"total_blocking_keys:0" not in ask(node, "INFO", "clients")


def stop_until_it_refuses(node: Node) -> None:
    def refuses() -> bool:
        with suppress(ConnectionRefusedError), node.client():
            return False
        return True

    node.signal(signal.SIGTERM)
    wait_for(refuses, 60)


#: For each way, the node that stops, and the port by which its clients come.
WAYS: dict[str, Callable[[Node, Node], tuple[Node, int]]] = {
    "relayed": lambda front, replica: (replica, replica.endpoint),
    "forwarded": lambda front, replica: (replica, replica.port),
    "at the front": lambda front, replica: (front, front.endpoint),
}


@pytest.mark.parametrize(
    ("way", "kind", "durability"),
    [
        ("relayed", Patient, "quorum"),
        ("relayed", PatientAndPure, "local"),
        ("forwarded", Patient, "local"),
        ("at the front", Patient, "quorum"),
    ],
)
def test_a_taken_job_arrives_and_a_blocked_worker_is_withdrawn(way, kind, durability) -> None:
    with any_cluster(kind, 2, 1, durability=durability) as cluster:
        front, other = cluster.owner_of(0), cluster.owner_of(16383)
        node, port = WAYS[way](front, cluster.replica_of(front))
        with connect(node, port) as taking, connect(node, port) as near, connect(node, port) as far:
            ask(other, "RPUSH", FAR + "large", LARGE)
            near.send_bytes(request("BLPOP", NEAR, 0) + request("INCR", FAR + "never"))
            far.send("BLPOP", FAR, 0)
            taking.send("LPOP", FAR + "large")
            wait_for(lambda: blocked_on(front) and blocked_on(other) and taking.pending(), 60)
            stop_until_it_refuses(node)
            taking.send("PING")  # Closing with unread input would reset the connection.
            assert far.hung_up(60)
            assert not blocked_on(other)
            assert near.hung_up(60)
            assert node is front or not blocked_on(front)
            assert taking.read() == LARGE
            assert node.process.wait(60) == 0
        assert ask(other, "EXISTS", FAR + "never") == 0


@pytest.mark.parametrize("way", ["relayed", "forwarded"])
def test_a_client_that_reads_nothing_holds_no_node_up(way) -> None:
    with any_cluster(EndpointNode, 1, 1) as cluster:
        (front,) = cluster.primaries
        node, port = WAYS[way](front, cluster.replica_of(front))
        with connect(node, port) as client:
            client.must("RPUSH", NEAR, LARGE)
            client.send("LPOP", NEAR)
            assert client.pending(60)
            node.signal(signal.SIGTERM)
            assert node.process.wait(60) == 0


@pytest.mark.parametrize("end", ["the timeout", "a second signal"])
def test_a_frozen_primary_holds_a_relay_only_until(end) -> None:
    with any_cluster(Patient, 1, 1) as cluster:
        (front,) = cluster.primaries
        relay = cluster.replica_of(front)
        if end == "the timeout":
            ask(relay, "CONFIG", "SET", "shutdown-timeout", 1)
        with connect(relay):
            front.pause()
            stop_until_it_refuses(relay)
            if end == "a second signal":
                relay.signal(signal.SIGTERM)
            assert relay.process.wait(60) == 0
        front.resume()


def test_a_failed_snapshot_opens_the_ports_again_after_the_last_replies() -> None:
    with any_cluster(Patient, 1, 1) as cluster:
        relay = cluster.replica_of(cluster.primaries[0])
        (relay.folder / "dump.rdb").unlink(missing_ok=True)
        (relay.folder / "dump.rdb").mkdir()
        with connect(relay) as relayed, relay.client() as idle, relay.client() as operator:
            idle.must("PING")
            assert operator("SHUTDOWN", "SAVE").code == "ERR"
            assert (relayed.hung_up(60), idle.hung_up(60)) == (True, True)
        connect(relay).close()


@pytest.mark.parametrize("size", [100_000, 1_500_000, 12_000_000])
def test_an_acknowledged_message_arrives(size) -> None:
    with any_cluster(Patient, 2) as cluster, cluster.nodes[1].client() as subscriber:
        subscriber("SUBSCRIBE", "news")
        with cluster.nodes[0].client() as publisher:
            publisher.must("PUBLISH", "news", b"x" * size)
        cluster.nodes[0].signal(signal.SIGTERM)
        assert subscriber.read() == [b"message", b"news", b"x" * size]
        assert cluster.nodes[0].process.wait(60) == 0
