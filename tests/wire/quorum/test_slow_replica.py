"""``durability quorum`` on real nodes while a replica stands still: who waits, and who is in the in-sync set."""

import os
import signal
import socket
from contextlib import contextmanager, suppress
from threading import Event, Thread

import pytest
import trio
from shardkv_cli.access import Access
from shardkv_cli.address import Address
from shardkv_cli.advice.examination import unlinked
from shardkv_cli.survey import asking as survey
from shardkv_cli.survey.node_info import awaited_in
from shardkv_testing.cluster import Cluster

from tests.support.forks import run_admin
from tests.support.key_changes import CHANGES, requests
from tests.support.processes import wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire

#: So long that only its speed takes a replica out of the set.
PATIENT = {"durability": "quorum", "cluster_node_timeout": 60_000, "endpoint": True}


def connect(node):
    return Client("127.0.0.1", node.endpoint_port)


def not_ready(node):
    with Client("127.0.0.1", node.port) as client:
        return client("INFO", "server").decode().partition("shardkv_not_ready:")[2].partition("\r")[0]


@contextmanager
def paused(*nodes):
    for node in nodes:
        node.pause()
    try:
        yield
    finally:
        for node in nodes:
            node.resume()


@pytest.fixture(scope="module")
def pair():
    """A primary, and its only replica."""
    with Cluster(shards=1, replicas=1, appendonly="yes", **PATIENT) as cluster:
        yield cluster.nodes


def send_and_see_it_run(client, primary, lines):
    """A PING on a new connection is read after these requests."""
    for words in requests(lines):
        client.send(*words)
    with connect(primary) as other:
        assert other("PING") == other("PING") == "PONG"


@pytest.mark.parametrize("appendfsync", ["everysec", "always"])
def test_only_a_read_of_a_changed_key_waits(pair, appendfsync):
    primary, replica = pair
    primary.request("CONFIG", "SET", "appendfsync", appendfsync)
    for name, way in CHANGES.items():
        with connect(primary) as writer, connect(primary) as reader, connect(primary) as other:
            writer.pipeline(requests(f"FLUSHALL;SET untouched 1;{way.setup}"))
            [read] = requests(way.read)
            before = reader(*read)
            with paused(replica):
                send_and_see_it_run(writer, primary, way.change)
                send_and_see_it_run(reader, primary, f"{way.read};PING")
                if way.names_its_keys:
                    assert other("GET", "untouched") == b"1", name
                assert not reader.pending(), name
            assert reader.read() != before, name
            assert reader.read() == "PONG"


def test_a_clients_replies_keep_their_order(pair):
    primary, replica = pair
    with connect(primary) as client:
        client.must("SET", "untouched", 1)
        with paused(replica):
            for line in ("SET k new", "GET untouched", "PING"):
                send_and_see_it_run(client, primary, line)
            assert not client.pending()
        assert [client.read() for _ in range(3)] == ["OK", b"1", "PONG"]


def test_a_read_that_passes_the_gates_waits_only_for_its_key(pair):
    primary, replica = pair
    with connect(primary) as writer, connect(primary) as reader:
        reader.pipeline(requests("SET untouched 1;SET k old;CLIENT NO-TOUCH ON"))
        with paused(replica):
            send_and_see_it_run(writer, primary, "SET k new")
            assert reader("GET", "untouched") == b"1"
            send_and_see_it_run(reader, primary, "GET k")
            assert not reader.pending()
        assert reader.read() == b"new"


@contextmanager
def steady_writes(node):
    """Increments on a node's endpoint port, until the connection ends. Yields the replies."""
    replies, done = [], Event()

    def write():
        with suppress(OSError), connect(node) as client:
            while not done.wait(0.01):
                replies.append(client("INCR", "n"))

    writer = Thread(target=write)
    writer.start()
    try:
        yield replies
    finally:
        done.set()
        writer.join()


@pytest.fixture
def with_a_standby():
    """The primary, the near replica and the standby, and the replies to steady writes."""
    with Cluster(shards=1, replicas=2, min_replicas_to_write=1, shutdown_on_sigterm="failover", **PATIENT) as cluster:
        primary, near, slow = cluster.nodes
        wait_for(lambda: primary.facts()["durability_copies_in_sync"] == "3", 60, "all copies are in sync")
        cluster.slow(slow, 200)
        with steady_writes(primary) as replies:
            wait_for(lambda: slow.facts()["durability_standby"] == "1", 30, "it is a standby")
            yield primary, near, slow, replies


@pytest.mark.extended
def test_a_standby_is_healthy_and_takes_over_on_request(with_a_standby):
    primary, _, slow, replies = with_a_standby
    assert not_ready(slow) == ""
    place = f"127.0.0.1:{primary.port}"
    assert "standby (slower)" in run_admin("status", place, COLUMNS="250").stdout
    assert "in-sync set" not in run_admin("check", place).stdout
    run_admin("failover", f"127.0.0.1:{slow.port}", "--yes").check_returncode()
    with connect(slow) as client:
        assert int(client("GET", "n")) >= max(reply for reply in replies if isinstance(reply, int))


@pytest.mark.extended
@pytest.mark.parametrize("how", ["kill", "terminate"])
def test_a_standby_replaces_the_near_replica_and_no_write_fails(with_a_standby, how):
    _, near, slow, replies = with_a_standby
    os.kill(near.pid, signal.SIGKILL if how == "kill" else signal.SIGTERM)
    wait_for(lambda: slow.facts()["durability_in_sync"] == "1", 30, "the standby is admitted")
    count = len(replies)
    wait_for(lambda: len(replies) > count + 2, 30, "writes go on")
    assert replies[: count + 2] == list(range(1, count + 3))


def test_writes_wait_for_the_replicas_of_a_new_primary_and_do_not_fail():
    with Cluster(shards=1, replicas=2, min_replicas_to_write=1, **PATIENT) as cluster:
        successor = cluster.nodes[1]
        with Client("127.0.0.1", successor.port) as client:
            client.must("CLUSTER", "FAILOVER")
            replies = []

            def is_served():
                replies.append(client("INCR", "n"))
                return replies[-1] == 1

            wait_for(is_served, 30)
        assert {reply.code for reply in replies[:-1]} <= {"MOVED", "CLUSTERDOWN"}


@pytest.mark.extended
def test_the_successor_of_a_restarted_primary_fetches_the_last_write_from_the_other_replica():
    with Cluster(shards=1, replicas=2, min_replicas_to_write=2, repl_backlog_size="64mb", **PATIENT) as cluster:
        primary, successor, ahead = cluster.nodes
        wait_for(lambda: primary.facts()["durability_copies_in_sync"] == "3", 60, "all copies are in sync")
        ahead.request("CONFIG", "SET", "cluster-replica-no-failover", "yes")
        with connect(primary) as client:
            client.must("SET", "first", 1)
            wait_for(lambda: "nofailover" in primary.request("CLUSTER", "NODES"), 60, "the primary knows the option")
            with paused(successor):
                client.send("SET", "last", bytes(40_000_000))  # This is more than the socket buffers hold.
                wait_for(lambda: ahead.request("DBSIZE") == 2, 30, "one replica has the write")
                primary.kill()
        primary.start()
        wait_for(lambda: successor.is_primary, 30, "the successor has taken over")
        assert successor.request("DBSIZE") == 2, cluster.log
        wait_for(lambda: "Fetching the last" in cluster.log, 30, "it has logged the fetch")


def is_open(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.extended
def test_a_node_that_is_cut_from_the_primary_alone_closes_its_endpoint_port():
    with Cluster(shards=1, replicas=2, durability="quorum", endpoint=True, cluster_node_timeout=2000) as cluster:
        primary, cut, _ = cluster.nodes
        primary.request("DEBUG", "PARTITION", cut.id)
        cut.request("DEBUG", "PARTITION", primary.id)
        wait_for(lambda: not is_open(cut.endpoint_port), 30, "the port is closed")
        assert not_ready(cut).startswith("it cannot reach the primary")
        cluster.heal()
        wait_for(lambda: is_open(cut.endpoint_port), 30, "the port is open again")
        with connect(cut) as client:
            assert client("PING") == "PONG"


@pytest.mark.extended
def test_a_survey_asks_again_if_the_set_changes_between_two_answers(monkeypatch):
    with Cluster(shards=1, replicas=2, min_replicas_to_write=1, **PATIENT) as cluster:
        primary, _, slow = cluster.nodes

        def is_in_sync():
            return primary.facts()["durability_copies_in_sync"] == "3" and slow.facts()["durability_in_sync"] == "1"

        async def ask_the_replica_last(lines, ask):
            monkeypatch.undo()
            slow.pause()
            with steady_writes(primary):
                wait_for(lambda: slow.id not in awaited_in(primary.facts()), 30, "the replica has left the set")
            early = [await ask(line) for line in lines if line.id != slow.id]
            slow.resume()
            wait_for(is_in_sync, 60)
            return early + [await ask(line) for line in lines if line.id == slow.id]

        wait_for(is_in_sync, 60)
        monkeypatch.setattr(survey, "each", ask_the_replica_last)
        assert not list(unlinked(trio.run(survey.survey, Address("127.0.0.1", primary.port), Access(timeout=30))))
