"""A node that stops or hands over finishes what it has begun: no job and no published message is lost on its way.

The timeouts are so long that only what a test does can end a wait. A large job stays on its way until it is read.
"""

import signal
import time
from collections.abc import Callable
from contextlib import suppress

import pytest

from shardkv.cluster.clients.front import FRONT_SLOT
from tests.support.any_cluster import any_cluster, ask
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client, request

pytestmark = [pytest.mark.wire, pytest.mark.extended]

LARGE = b"j" * 30_000_000
#: The first slot belongs to the front, and the second to the other shard.
NEAR, FAR = "{a}jobs", "{b}jobs"
_PATIENCE = """
from shardkv_node.clients import connections, late_closes
from shardkv_node.cluster import last_messages
from shardkv_node.endpoint import pipes, port
connections.LINGER_SECONDS = pipes.LINGER_SECONDS = port.LINGER_SECONDS = 600
late_closes._PATIENCE_SECONDS = last_messages.SLOW_ANSWER = 600
"""


class EndpointNode(Node):
    def __init__(self, **options: object) -> None:
        self.endpoint = free_port()
        usual = {"endpoint_port": self.endpoint, "shutdown_timeout": 600, "cluster_node_timeout": 600_000}
        super().__init__(**options | usual | {"shutdown_on_sigterm": "failover", "cluster_proxy": "yes"})


class Patient(EndpointNode):
    patch = _PATIENCE


class PatientAndPure(Patient):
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
        with suppress(ConnectionRefusedError, ConnectionResetError), node.client():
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
        front, other = cluster.owner_of(FRONT_SLOT), cluster.owner_of(0)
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


@pytest.mark.parametrize("kind", [Patient, PatientAndPure])
def test_a_relay_delivers_the_last_reply_of_a_front_that_has_exited(kind) -> None:
    job = LARGE[:500_000]  # It fits into the relay's socket, so the front does not wait for the client.
    with any_cluster(kind, 1, 1) as cluster:
        (front,) = cluster.primaries
        ask(front, "CONFIG", "SET", "shutdown-on-sigterm", "default")
        ask(front, "RPUSH", NEAR, job)
        with connect(cluster.replica_of(front)) as client:
            client.send("LPOP", NEAR)
            assert client.pending(60)
            front.signal(signal.SIGTERM)
            assert front.process.wait(60) == 0
            time.sleep(1)  # The relay looks at the connection several times, and sees no progress.
            client.send("PING")
            assert client.read() == job


def test_a_relay_leaves_a_frozen_front_that_was_replaced() -> None:
    with any_cluster(EndpointNode, 1, 1) as cluster:
        (front,) = cluster.primaries
        with connect(relay := cluster.replica_of(front)) as client:
            front.pause()
            ask(relay, "CLUSTER", "FAILOVER", "TAKEOVER")
            assert client.hung_up(60)
        front.resume()


def test_a_primary_hands_over_to_no_replica_that_has_closed_its_ports() -> None:
    with any_cluster(Patient, 1, 2) as cluster:
        (front,) = cluster.primaries
        stopping, other = (node for node in cluster.nodes if node is not front)
        with connect(stopping) as client:
            client.must("RPUSH", NEAR, LARGE)
            client.send("LPOP", NEAR)
            assert client.pending(60)
            stop_until_it_refuses(stopping)
            wait_for(lambda: b"slave,fail" in ask(front, "CLUSTER", "NODES"), 60)
            front.signal(signal.SIGTERM)
            wait_for(lambda: ask(other, "ROLE")[0] == b"master", 60)
            assert client.read() == LARGE
        assert (stopping.process.wait(60), front.process.wait(60)) == (0, 0)


def test_a_write_behind_shutdown_is_not_acknowledged() -> None:
    with any_cluster(Patient, 1, 1) as cluster:
        (front,) = cluster.primaries
        with front.client() as operator, front.client() as writer:
            operator.must("SET", "k", 1)
            operator.must("WAIT", 1, 0)
            writer.must("PING")
            operator.send("SHUTDOWN")
            wait_for(lambda: "User requested shutdown" in front.log, 60)
            with pytest.raises(ConnectionError):
                writer("SET", "k", 2)
        assert front.process.wait(60) == 0


def test_a_front_does_not_wait_for_a_shard_that_has_exited() -> None:
    with any_cluster(EndpointNode, 2) as cluster:
        front, other = cluster.owner_of(FRONT_SLOT), cluster.owner_of(0)
        with connect(front) as client:
            other.kill()
            client.send("MSET", NEAR, 1, FAR, 1)
            wait_for(lambda: client.pending() or b"cmd=mset" in ask(front, "CLIENT", "LIST"), 60)
            front.signal(signal.SIGTERM)
            assert front.process.wait(60) == 0


@pytest.mark.parametrize("option", [("save", "3600 1"), ("shutdown-on-sigterm", "save")])
def test_a_slow_client_does_not_hold_up_a_primarys_only_way_to_save_its_data(option) -> None:
    with any_cluster(Patient, 1, 0) as cluster:
        (node,) = cluster.primaries
        ask(node, "CONFIG", "SET", "appendonly", "no", *option)
        with connect(node) as client:
            client.pipeline([("SET", "precious", 1), ("RPUSH", NEAR, LARGE)])
            client.send("LPOP", NEAR)
            assert client.pending(60)
            node.signal(signal.SIGTERM)
            assert node.process.wait(60) == 0
        assert b"precious" in (node.folder / "dump.rdb").read_bytes()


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
