"""``durability quorum`` on real nodes: no acknowledged write is lost, and other features still work."""

import json
import socket
import time
from collections.abc import Iterator
from threading import Thread
from typing import Any

import pytest
from shardkv_node.clients.sending import UNACKNOWLEDGED_MAX
from shardkv_testing.cluster import Cluster

from tests.faults.stories import Story, cut_a_primary_off, kill_a_primary, order_a_failover, stop_a_primary, tell
from tests.faults.world import NODE_TIMEOUT_MS, World
from tests.support.forks import run_admin
from tests.support.namespaces import Network, why_not
from tests.support.processes import Node, Server, wait_for
from tests.support.wire import Client
from tests.support.wire_replies import Refusal
from tests.wire.clients.threaded import threaded_clients

pytestmark = pytest.mark.wire

TAG = "b"


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    """Three shards of two copies."""
    with World(Node, durability="quorum", io_threads=2) as made:
        yield made


def in_sync(server: Server) -> int:
    """The size of a primary's in-sync set, itself included."""
    with server.client() as client:
        info: Any = client("INFO", "replication")
    fields = dict(line.partition(":")[::2] for line in info.decode().split("\r\n"))
    return int(fields["durability_copies_in_sync"])


@pytest.fixture
def shard(world: World) -> tuple[Server, Server]:
    """A primary and its replica, both in sync."""
    primary, replica = world.shard_of(TAG)
    wait_for(lambda: in_sync(primary) == 2, 60, "both copies are in sync")
    return primary, replica


def test_a_cluster_for_tests_can_fail_over_as_soon_as_it_has_started():
    with Cluster(shards=1, replicas=2, durability="quorum") as cluster:
        cluster.kill_primary_of("a")
        cluster.wait_until_ok()
        assert cluster.primary_of("a").facts()["role"] == "master"


def test_clients_get_what_they_get_without_it(shard: tuple[Server, Server]) -> None:
    primary, _ = shard
    with primary.client() as client, primary.client() as other:
        assert client("SET", "{b}name", "ada") == "OK"
        assert client("GET", "{b}name") == b"ada"
        assert client("MULTI") == "OK"
        assert client("INCR", "{b}n") == "QUEUED"
        assert client("INCR", "{b}n") == "QUEUED"
        assert client("EXEC") == [1, 2]
        assert client("EVAL", "return redis.call('INCR', KEYS[1])", 1, "{b}n") == 3
        assert client("WAIT", 1, 5000) == 1
        client.send("BLPOP", "{b}tasks", 0)
        wait_for(lambda: b"blocked_clients:1" in as_bytes(other("INFO", "clients")), 10, "somebody waits")
        assert other("RPUSH", "{b}tasks", "first") == 1
        assert client.read() == [b"{b}tasks", b"first"]
        for number in range(500):
            client.send("RPUSH", "{b}list", number)
            client.send("LLEN", "{b}list")
        assert [client.read() for _ in range(1000)] == [n for length in range(1, 501) for n in (length, length)]


def test_a_client_that_has_finished_sending_gets_its_reply(shard: tuple[Server, Server]) -> None:
    with shard[0].client() as client:
        client.send("SET", "{b}last", "word")
        client.socket.shutdown(socket.SHUT_WR)
        assert client.read() == "OK"
        assert client.socket.recv(1) == b""


@pytest.mark.parametrize("backlog", [1, 2 * UNACKNOWLEDGED_MAX])
def test_replies_of_io_threads_wait_for_the_replica(shard: tuple[Server, Server], backlog: int) -> None:
    primary, replica = shard
    with threaded_clients(primary) as clients, primary.client() as loader:
        replica.pause()
        try:
            loader.send("EVAL", "redis.call('SET', KEYS[1], string.rep('x', ARGV[1]))", 1, "{b}backlog", backlog)
            for number, client in enumerate(clients * 3):
                client.send("INCR", f"{{b}}threaded{backlog}:{number % len(clients)}")
            assert not clients[0].pending(0.1) or in_sync(primary) == 1
        finally:
            replica.resume()
        for client in clients:
            assert [client.reply() for _ in range(3)] == [1, 2, 3]


def test_status_shows_which_replicas_are_in_sync(shard: tuple[Server, Server]) -> None:
    primary, replica = shard
    done = run_admin("status", f"127.0.0.1:{primary.port}", "--json")
    done.check_returncode()
    nodes = {node["address"]: node for node in json.loads(done.stdout)["nodes"]}
    told = nodes[f"127.0.0.1:{primary.port}"]
    assert told["durability"] == "agreed"
    assert told["in_sync"] == [nodes[f"127.0.0.1:{replica.port}"]["id"]]


def as_bytes(reply: object) -> bytes:
    """A bulk string."""
    assert isinstance(reply, bytes), reply
    return reply


def test_a_write_waits_for_a_replica_until_that_is_voted_out(shard: tuple[Server, Server]) -> None:
    primary, replica = shard
    answers: list[object] = []

    def write(client: Client) -> None:
        answers.append(client("SET", "{b}waits", 1))

    with primary.client(timeout=60) as client, primary.client(timeout=60) as reader:
        replica.pause()
        try:
            writer = Thread(target=write, args=(client,))
            writer.start()
            time.sleep(NODE_TIMEOUT_MS / 1000 / 8)
            assert not answers
            writer.join(30)
            assert answers == ["OK"]
            assert reader("GET", "{b}waits") == b"1"
            assert in_sync(primary) == 1
        finally:
            replica.resume()
    wait_for(lambda: in_sync(primary) == 2, 60, "the replica is in sync again")


@pytest.mark.usefixtures("shard")
def test_without_a_majority_of_voters_keys_are_refused_until_there_is_one(world: World) -> None:
    primaries, replicas = zip(*(world.shard_of(tag) for tag in ("a", "b", "c")), strict=True)

    def answer(*words: str) -> object:
        """A new client's reply; None on timeout."""
        try:
            with primaries[1].client() as client:
                return client(*words)
        except ConnectionError:
            return None

    assert answer("CONFIG", "SET", "repl-ping-replica-period", "1") == "OK"  # A ping without an answer is no write.
    size = answer("DBSIZE")  # After this reply no write is in doubt, which would get DBSIZE refused.
    others = (*replicas, primaries[0], primaries[2])
    for node in others:
        node.pause()
    try:
        wait_for(lambda: is_refused(answer("GET", "{b}name")), 60, "reads are refused")
        assert answer("DBSIZE") == size
        assert is_refused(answer("SET", "{b}name", "ada"))
        assert answer("PING") == "PONG"
        for words in ("FLUSHALL",), ("EVAL_RO", "return 1", "0"), ("FT.SEARCH", "index", "*"):
            assert is_refused(answer(*words))
        with primaries[1].client() as client:
            assert [client("MULTI"), client("CLUSTER", "KEYSLOT", "b"), client("EXEC")] == ["OK", "QUEUED", [3300]]
            assert [client("MULTI"), client("DBSIZE")] == ["OK", "QUEUED"]
            assert isinstance(client("EXEC"), list)
        assert answer("CONFIG", "SET", "cluster-allow-reads-when-down", "yes") == "OK"
        assert answer("GET", "{b}missing") is None
        for words in ("SET", "{b}name", "ada"), ("EVAL", "return redis.call('DEL', KEYS[1])", "1", "{b}name"):
            assert is_refused(answer(*words))
        assert answer("CONFIG", "SET", "cluster-allow-reads-when-down", "no", "repl-ping-replica-period", "10") == "OK"
    finally:
        for node in others:
            node.resume()
    wait_for(lambda: answer("SET", "{b}name", "eve") == "OK", 60, "writes are taken again")
    wait_for(world.settled, 60, "the cluster is whole")


def is_refused(reply: object) -> bool:
    """Whether it refuses for lack of a quorum."""
    return isinstance(reply, Refusal) and reply.code == "CLUSTERDOWN"


@pytest.mark.parametrize("story", [kill_a_primary, stop_a_primary, order_a_failover])
def test_no_answered_write_is_lost(world: World, story: Story) -> None:
    wait_for(world.settled, 60, "the cluster is whole")
    load, _, _ = tell(world, story)
    assert not load.missing()
    assert all(shard.acknowledged for shard in load.shards)


@pytest.mark.skipif(bool(why_not()), reason=why_not())
@pytest.mark.extended
def test_a_primary_that_is_cut_off_with_a_client_loses_nothing_either() -> None:
    with Network() as network, World(Node, network, durability="quorum") as world:
        load, _, _ = tell(world, cut_a_primary_off)
        assert not load.missing()
        assert any(world.cut_at < when < world.healed_at for _, when in load.shards[0].acknowledged)


def test_a_node_outside_a_cluster_warns_that_the_option_has_no_effect() -> None:
    with Node(durability="quorum", save="") as node, node.client() as client:
        wait_for(lambda: node.log.count("durability quorum has no effect") == 1)
        client.must("CONFIG", "SET", "durability", "local")
        client.must("CONFIG", "SET", "durability", "quorum")
        wait_for(lambda: node.log.count("durability quorum has no effect") == 2)
