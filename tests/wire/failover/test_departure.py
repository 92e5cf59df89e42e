"""A node that is asked to stop waits for its clients to move while it is in use, and no longer.

The timeouts are so long that only what a test does can end a wait.
"""

import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.endpoints import wait_for_endpoint
from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.voters import place
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.wire.admin.curing import ask
from tests.wire.failover.one_shard import role, shard

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {"shutdown_on_sigterm": "failover", "shutdown_timeout": 600}
WAITING = "Waiting for clients to move before shutting down."


#: A node that stays in use for ten minutes after a request.
PATIENT = "from shardkv.state.replication import departure; departure.QUIET_MS = 600_000"


def form(start: Callable[..., list[Node]]) -> list[Node]:
    primary, replica = nodes = shard(start, 2, **OPTIONS)
    ask(primary, "SET", "count", 1)
    wait_for(lambda: listed(primary) == listed(replica) == {primary.port, replica.port}, 60)
    return nodes


def patient(cluster_nodes: Callable[..., list[Node]]) -> Callable[..., list[Node]]:
    def start(count: int, **options: object) -> list[Node]:
        nodes = cluster_nodes(count, **options)
        for node in nodes:
            node.patch = PATIENT
        return [node.restart() for node in nodes]

    return start


@pytest.fixture
def pair(cluster_nodes) -> list[Node]:
    return form(patient(cluster_nodes))


def listed(node: Node, library: str = "some-library") -> set[int]:
    with node.client() as client:
        _, slots = client.pipeline([("CLIENT", "SETINFO", "LIB-NAME", library), ("CLUSTER", "SLOTS")])
    return {each[1] for each in slots[0][2:]}


def is_moved(reply: object) -> bool:
    return isinstance(reply, Refusal) and reply.code == "MOVED"


@contextmanager
def in_use(node: Node) -> Iterator[Client]:
    """A connection that has read a key."""
    with node.client() as client:
        client.pipeline([("READONLY",), ("GET", "count")])
        yield client


def stop_until_it_waits(node: Node) -> None:
    node.signal(signal.SIGTERM)
    wait_for(lambda: WAITING in node.log, 60)


@pytest.mark.parametrize("stopped", [0, 1], ids=["primary", "replica"])
def test_it_serves_its_readers_but_is_off_the_slot_maps_until_it_has_restarted(pair, stopped) -> None:
    node, other = pair[stopped], pair[1 - stopped]
    with in_use(node) as client:
        stop_until_it_waits(node)
        wait_for(lambda: role(node) == "slave" and b"master_link_status:up" in ask(node, "INFO"), 60)
        assert client("GET", "count") == b"1"
        assert client("INCR", "count") == Refusal(f"MOVED {key_slot(b'count')} {place(other)}")
        wait_for(lambda: listed(node) == listed(other) == {other.port}, 60)
        wait_for(lambda: listed(node, "") == listed(other, "") == {node.port, other.port}, 60)
        assert b"slave,fail" in ask(other, "CLUSTER", "NODES")
        assert b"shutdown_in_milliseconds" in ask(node, "INFO")
    node.restart()
    wait_for(lambda: ask(other, "INCR", "count") and listed(other) == {node.port, other.port}, 60)


def test_a_blocked_reader_is_not_redirected_and_does_not_hold_it(cluster_nodes) -> None:
    _, replica = form(cluster_nodes)
    with in_use(replica) as client:
        client.send("XREAD", "BLOCK", 0, "STREAMS", "events", "$")
        wait_for(lambda: b"blocked_clients:1" in ask(replica, "INFO"), 60)
        replica.signal(signal.SIGTERM)
        assert client.hung_up(60)
        assert replica.process.wait(60) == 0


def test_a_client_without_a_library_name_still_sees_a_stopping_node_beside_another_replica(cluster_nodes) -> None:
    primary, stopping, other = shard(patient(cluster_nodes), 3, **OPTIONS)
    wait_for(lambda: ask(primary, "INCR", "count") and len(listed(primary)) == 3, 60)
    with in_use(stopping):
        stop_until_it_waits(stopping)
        wait_for(lambda: listed(primary) == {primary.port, other.port}, 60)
        assert listed(primary, "") == {primary.port, stopping.port, other.port}


def test_a_publisher_counts_as_use(pair) -> None:
    _, replica = pair
    with replica.client() as publisher:
        publisher.must("PUBLISH", "news", 1)
        stop_until_it_waits(replica)


@pytest.mark.parametrize("last", [("MULTI",), ("WAIT", 0, 0), ("WAITAOF", 0, 0, 0)])
def test_a_client_whose_last_request_has_no_key_counts_as_use(pair, last) -> None:
    _, replica = pair
    with in_use(replica) as client:
        client(*last)
        stop_until_it_waits(replica)


def test_a_client_that_has_disconnected_counts_as_use(pair) -> None:
    _, replica = pair
    with in_use(replica):
        pass
    wait_for(lambda: b"connected_clients:2" in ask(replica, "INFO", "clients"), 60)  # its primary, and this one
    stop_until_it_waits(replica)


def test_check_says_that_it_is_stopping(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_waits(replica)
        wait_for(lambda: listed(primary) == {primary.port}, 60)
        said = run_admin("check", place(primary)).stdout
    assert ("a shutdown has begun" in said, "network" in said) == (True, False), said


def test_monitoring_subscribers_the_tool_and_the_endpoint_port_hold_no_node_up(pair) -> None:
    _, replica = pair
    for node in pair:
        ask(node, "CONFIG", "SET", "endpoint-port", port := free_port())
    wait_for_endpoint(replica.host, port)
    with replica.client() as monitor, replica.client() as subscriber, replica.client() as tool:
        subscriber("SUBSCRIBE", "news")
        tool.pipeline([("CLIENT", "CAPA", "cluster"), ("READONLY",), ("GET", "count")])
        monitor.pipeline([("PING",), ("CLUSTER", "NODES"), ("DBSIZE",), ("INFO",)])
        with Client(replica.host, port, timeout=60) as relayed:
            relayed.must("INCR", "count")
            replica.signal(signal.SIGTERM)
            assert replica.process.wait(60) == 0
    assert WAITING not in replica.log


def test_a_client_that_has_not_logged_in_holds_no_node_up(pair) -> None:
    _, replica = pair
    ask(replica, "CONFIG", "SET", "requirepass", "secret")
    with replica.client() as client:
        assert client("GET", "count").code == "NOAUTH"
        replica.signal(signal.SIGTERM)
        assert replica.process.wait(60) == 0


def test_a_forwarded_client_counts_as_use_only_if_it_has_read_the_slot_map(pair) -> None:
    _, replica = pair
    replica.options["cluster-proxy"] = "yes"
    for reads_map in (False, True):
        with replica.restart().client() as client:
            wait_for(lambda: isinstance(client("INCR", "count"), int), 60)
            if reads_map:
                client.pipeline([("CLUSTER", "SLOTS"), ("INCR", "count")])
                stop_until_it_waits(replica)
            else:
                replica.signal(signal.SIGTERM)
                assert replica.process.wait(60) == 0


def shut_down_now(node: Node) -> None:
    with node.client() as client:
        client.send("SHUTDOWN", "NOW")
        assert client.hung_up(60)


ENDS = {
    "the timeout": lambda node: ask(node, "CONFIG", "SET", "shutdown-timeout", 1),
    "a second signal": lambda node: node.signal(signal.SIGTERM),
    "SHUTDOWN NOW": shut_down_now,
}


@pytest.mark.parametrize("end", ENDS)
def test_a_client_that_never_moves_holds_it_only_until(pair, end) -> None:
    primary, _ = pair
    with in_use(primary):
        stop_until_it_waits(primary)
        ENDS[end](primary)
        assert primary.process.wait(60) == 0


def test_a_fixture_does_not_wait_for_clients(pair) -> None:
    primary, replica = pair
    with in_use(primary):
        assert primary.terminate(60) == 0
    assert (WAITING in primary.log, role(replica)) == (False, "master")


def test_an_aborted_shutdown_brings_the_readers_back(pair) -> None:
    primary, replica = pair
    with in_use(replica), replica.client() as client:
        stop_until_it_waits(replica)
        wait_for(lambda: listed(primary) == {primary.port}, 60)
        client.must("SHUTDOWN", "ABORT")
        wait_for(lambda: listed(primary) == {primary.port, replica.port})


def test_a_node_that_is_elected_meanwhile_hands_over_again(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_waits(replica)
        ask(replica, "CLUSTER", "FAILOVER")
        wait_for(lambda: ask(replica, "INCR", "count") and listed(replica) == {primary.port, replica.port}, 60)
        replica.signal(signal.SIGTERM)
        assert replica.process.wait(60) == 0
    assert "Asking a replica to take over" in replica.log


def test_it_stops_waiting_when_its_primary_has_exited(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_waits(replica)
        primary.kill()
        assert replica.process.wait(60) == 0


def test_it_stops_waiting_when_the_cluster_is_down(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_waits(replica)
        ask(primary, "CLUSTER", "DELSLOTS", 0)
        ask(replica, "CLUSTER", "DELSLOTS", 0)
        assert replica.process.wait(60) == 0


def test_a_removed_node_redirects_too(pair) -> None:
    primary, replica = pair
    assert run_admin("remove-node", place(primary), place(replica), "--yes", "--allow-data-loss").returncode == 0
    assert ask(replica, "CLUSTER", "SLOTS") == []
    with in_use(replica), replica.client() as client:
        stop_until_it_waits(replica)
        assert is_moved(moved := client("GET", "count"))
        assert client("CLUSTER", "SLOTS") == ask(primary, "CLUSTER", "SLOTS")
        assert client("EVAL", "return redis.call('INCR', 'count')", 0) == moved


def test_a_loading_node_does_not_wait_for_clients(pair) -> None:
    primary, replica = pair
    ask(primary, "MSET", *(word for number in range(1000) for word in (f"{{count}}{number}", "x" * 1000)))
    wait_for(lambda: ask(replica, "DBSIZE") > 1000, 60)
    ask(replica, "SAVE")
    replica.kill()
    replica.options |= {"key-load-delay": 100_000, "loading-process-events-interval-bytes": 1024}
    replica.begin()
    wait_for(lambda: is_loading(replica), 60)
    with in_use(replica):
        replica.signal(signal.SIGTERM)
        assert replica.process.wait(120) == 0
    assert WAITING not in replica.log


def is_loading(node: Node) -> bool:
    with suppress(OSError):
        return b"loading:1" in ask(node, "INFO", "persistence")
    return False
