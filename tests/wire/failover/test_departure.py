"""A node that is asked to stop redirects its clients while it is in use, and no longer.

The timeouts are so long that only what a test does can end a wait.
"""

from __future__ import annotations

import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.forks import run_admin
from tests.support.ports import free_port
from tests.support.processes import Node, wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.wire.admin.test_remedies import ask
from tests.wire.admin.test_voters import place
from tests.wire.failover.test_shutdown_failover import role, shard

pytestmark = [pytest.mark.wire, pytest.mark.extended]

OPTIONS = {"shutdown_on_sigterm": "failover", "shutdown_timeout": 600}
REDIRECTING = "Redirecting clients before shutting down."


#: A node that stays in use for ten minutes after a request.
PATIENT = (
    sys.executable,
    "-c",
    "import runpy; from shardkv.state.replication import departure; departure.QUIET_MS = 600_000; "
    "runpy.run_module('shardkv_cli.node', run_name='__main__')",
)


def form(start: Callable[..., list[Node]]) -> list[Node]:
    primary, replica = nodes = shard(start, 2, **OPTIONS)
    ask(primary, "SET", "count", 1)
    wait_for(lambda: listed(primary) == listed(replica) == {primary.port, replica.port}, 60)
    return nodes


@pytest.fixture
def pair(cluster_nodes) -> list[Node]:
    def start(count: int, **options: object) -> list[Node]:
        nodes = cluster_nodes(count, **options)
        for node in nodes:
            node.program = PATIENT
        return [node.restart() for node in nodes]

    return form(start)


def listed(node: Node) -> set[int]:
    return {each[1] for each in ask(node, "CLUSTER", "SLOTS")[0][2:]}


def is_moved(reply: object) -> bool:
    return isinstance(reply, Refusal) and reply.code == "MOVED"


@contextmanager
def in_use(node: Node) -> Iterator[Client]:
    """A connection that has read a key."""
    with node.client() as client:
        client.pipeline([("READONLY",), ("GET", "count")])
        yield client


def stop_until_it_redirects(node: Node) -> None:
    node.signal(signal.SIGTERM)
    wait_for(lambda: REDIRECTING in node.log, 60)


@pytest.mark.parametrize("stopped", [0, 1], ids=["primary", "replica"])
def test_it_is_off_the_slot_maps_and_redirects_until_it_has_restarted(pair, stopped) -> None:
    node, other = pair[stopped], pair[1 - stopped]
    with in_use(node) as client:
        stop_until_it_redirects(node)
        assert client("GET", "count") == Refusal(f"MOVED {key_slot(b'count')} {place(other)}")
        wait_for(lambda: listed(node) == listed(other) == {other.port}, 60)
        assert b"slave,fail" in ask(other, "CLUSTER", "NODES")
        assert b"shutdown_in_milliseconds" in ask(node, "INFO")
    node.restart()
    wait_for(lambda: ask(other, "INCR", "count") and listed(other) == {node.port, other.port}, 60)


def test_it_redirects_a_blocked_reader_and_exits_when_the_requests_have_ended(cluster_nodes) -> None:
    _, replica = form(cluster_nodes)
    with in_use(replica) as client:
        client.send("XREAD", "BLOCK", 0, "STREAMS", "events", "$")
        wait_for(lambda: b"blocked_clients:1" in ask(replica, "INFO"), 60)
        replica.signal(signal.SIGTERM)
        assert is_moved(client.read())
        assert replica.process.wait(60) == 0


def test_a_publisher_counts_as_use(pair) -> None:
    _, replica = pair
    with replica.client() as publisher:
        publisher.must("PUBLISH", "news", 1)
        stop_until_it_redirects(replica)


@pytest.mark.parametrize("last", [("MULTI",), ("WAIT", 0, 0), ("WAITAOF", 0, 0, 0)])
def test_a_client_whose_last_request_has_no_key_counts_as_use(pair, last) -> None:
    _, replica = pair
    with in_use(replica) as client:
        client(*last)
        stop_until_it_redirects(replica)


def test_a_client_that_has_disconnected_counts_as_use(pair) -> None:
    _, replica = pair
    with in_use(replica):
        pass
    wait_for(lambda: b"connected_clients:2" in ask(replica, "INFO", "clients"), 60)  # its primary, and this one
    stop_until_it_redirects(replica)


def test_check_says_that_it_is_stopping(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_redirects(replica)
        wait_for(lambda: listed(primary) == {primary.port}, 60)
        said = run_admin("check", place(primary)).stdout
    assert ("a shutdown has begun" in said, "network" in said) == (True, False), said


def test_monitoring_subscribers_the_tool_and_the_endpoint_port_hold_no_node_up(pair) -> None:
    _, replica = pair
    for node in pair:
        ask(node, "CONFIG", "SET", "endpoint-port", port := free_port())
    with replica.client() as monitor, replica.client() as subscriber, replica.client() as tool:
        subscriber("SUBSCRIBE", "news")
        tool.pipeline([("CLIENT", "CAPA", "cluster"), ("READONLY",), ("GET", "count")])
        monitor.pipeline([("PING",), ("CLUSTER", "NODES"), ("DBSIZE",), ("INFO",)])
        with Client(replica.host, port, timeout=60) as relayed:
            relayed.must("INCR", "count")
            replica.signal(signal.SIGTERM)
            assert replica.process.wait(60) == 0
    assert REDIRECTING not in replica.log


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
        stop_until_it_redirects(primary)
        ENDS[end](primary)
        assert primary.process.wait(60) == 0


def test_a_fixture_does_not_wait_for_clients(pair) -> None:
    primary, replica = pair
    with in_use(primary):
        assert primary.terminate(60) == 0
    assert (REDIRECTING in primary.log, role(replica)) == (False, "master")


def test_an_aborted_shutdown_brings_the_readers_back(pair) -> None:
    primary, replica = pair
    with in_use(replica), replica.client() as client:
        stop_until_it_redirects(replica)
        client.must("READONLY")
        assert is_moved(client("GET", "count"))
        client.must("SHUTDOWN", "ABORT")
        assert client("GET", "count") == b"1"
        wait_for(lambda: listed(primary) == {primary.port, replica.port})


def test_a_node_that_is_elected_meanwhile_hands_over_again(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_redirects(replica)
        ask(replica, "CLUSTER", "FAILOVER")
        wait_for(lambda: ask(replica, "INCR", "count") and listed(replica) == {primary.port, replica.port}, 60)
        replica.signal(signal.SIGTERM)
        assert replica.process.wait(60) == 0
    assert "Asking a replica to take over" in replica.log


def test_it_stops_waiting_when_its_primary_has_exited(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_redirects(replica)
        primary.kill()
        assert replica.process.wait(60) == 0


def test_it_stops_waiting_when_the_cluster_is_down(pair) -> None:
    primary, replica = pair
    with in_use(replica):
        stop_until_it_redirects(replica)
        ask(primary, "CLUSTER", "DELSLOTS", 0)
        ask(replica, "CLUSTER", "DELSLOTS", 0)
        assert replica.process.wait(60) == 0


def test_a_removed_node_redirects_too(pair) -> None:
    primary, replica = pair
    assert run_admin("remove-node", place(primary), place(replica), "--yes", "--allow-data-loss").returncode == 0
    with in_use(replica), replica.client() as client:
        stop_until_it_redirects(replica)
        assert is_moved(client("GET", "count"))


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
    assert REDIRECTING not in replica.log


def is_loading(node: Node) -> bool:
    with suppress(OSError):
        return b"loading:1" in ask(node, "INFO", "persistence")
    return False
