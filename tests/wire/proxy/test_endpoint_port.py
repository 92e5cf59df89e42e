"""The endpoint port of one shard with two replicas: one standalone server, whichever node a client connects to."""

import socket
import ssl
import sys
import threading
from contextlib import ExitStack
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
from redis.backoff import ConstantBackoff
from redis.retry import Retry
from redis.sentinel import Sentinel
from shardkv_testing.cluster import Cluster

from shardkv.cluster.clients import front
from tests.support.certificates import Authority
from tests.support.endpoints import endpoint_of, front_of, info_of
from tests.support.ports import free_port
from tests.support.processes import wait_for
from tests.support.wire import Client, request

pytestmark = pytest.mark.wire

PATIENT = {"cluster_node_timeout": 15_000}


def is_closed(client):
    try:
        client.read()
    except ConnectionError:
        return True
    return False


def accepts(node):
    with socket.socket() as sock:
        return sock.connect_ex((node.host, node.endpoint_port)) == 0


def same_data(cluster):
    return len({node.request("DEBUG", "DIGEST") for node in cluster.nodes if not node.ended}) == 1


@pytest.fixture(scope="module")
def shard():
    with Cluster(shards=1, replicas=2, endpoint=True, **PATIENT) as cluster:
        yield cluster


@pytest.fixture
def clients(shard):
    """One at each node; the first is at the front."""
    with ExitStack() as stack:
        connected = [stack.enter_context(endpoint_of(node)) for node in shard.nodes]
        assert [client("FLUSHALL") for client in connected] == ["OK"] * 3
        yield connected


# ---- one server


def test_every_node_says_that_it_is_a_standalone_primary(clients):
    for client in clients:
        text = client("INFO").decode()
        assert {"redis_mode:standalone", "cluster_enabled:0", "role:master"} <= set(text.splitlines())
        assert b"standalone" in client("HELLO")
        assert client("CONFIG", "GET", "cluster-enabled") == [b"cluster-enabled", b"no"]
        assert client("CLUSTER", "INFO").text == "ERR This instance has cluster support disabled"
        assert (client("SELECT", 15), client("SELECT", 16).text) == ("OK", "ERR DB index is out of range")


def test_the_nodes_own_ports_are_those_of_a_cluster(shard, clients):
    with Client("127.0.0.1", shard.nodes[0].port) as primary, Client("127.0.0.1", shard.nodes[1].port) as replica:
        for _ in range(2):  # in turns, so that neither inherits the other's routing
            assert clients[0]("MSET", "a", 1, "b", 2) == "OK"
            assert primary("MSET", "a", 1, "b", 2).text.startswith("CROSSSLOT")
            code = "return redis.call('mget', 'a', 'b')"
            assert clients[0]("EVAL", code, 0) == [b"1", b"2"]
            assert "non local key" in primary("EVAL", code, 0).text
        assert replica("GET", "a").text.startswith("MOVED")
        assert primary("SWAPDB", 0, 1).text == "ERR SWAPDB is not allowed in cluster mode"
        assert info_of(shard.nodes[0])["redis_mode"] == "cluster"


def test_requests_of_many_slots_run_without_transactions_and_reach_the_replicas(shard, clients):
    script = "#!lua flags=no-cluster\nredis.call('rename', KEYS[1], 'c') return redis.call('incr', 'c')"
    replies = clients[1].pipeline(
        [
            ("MSET", "a", 1, "b", 2, "weight_x", 2, "weight_y", 1),
            ("EVAL", script, 1, "a"),
            ("WATCH", "b", "c"),
            ("MULTI",),
            ("RPUSH", "list", "x", "y"),
            ("SORT", "list", "BY", "weight_*", "STORE", "sorted"),
            ("EXEC",),
            ("SWAPDB", 0, 3),
            ("SELECT", 3),
            ("LRANGE", "sorted", 0, -1),
            ("WAIT", 2, 20_000),
        ]
    )
    assert replies == ["OK", 2, "OK", "OK", "QUEUED", "QUEUED", [2, 2], "OK", "OK", [b"y", b"x"], 2]
    assert same_data(shard)
    assert info_of(shard.nodes[0])["cross_shard_transactions"] == "0"


def test_subscribers_of_all_nodes_are_counted_and_hear_a_message_once(shard, clients):
    with ExitStack() as stack:
        own = [stack.enter_context(Client(node.host, node.port)) for node in shard.nodes]
        for listener in (*clients[1:], *own):
            listener.must("SUBSCRIBE", "news")
        assert [clients[0]("PUBLISH", "news", number) for number in (1, 2)] == [3, 3]
        for listener in (*clients[1:], *own):
            assert [listener.read()[2], listener.read()[2]] == [b"1", b"2"]
            assert listener("PING") == [b"pong", b""]


def test_the_front_lists_a_relayed_client_by_its_own_addresses(shard, clients):
    with socket.create_connection(("127.0.0.1", shard.nodes[2].endpoint_port)) as sock:
        sock.sendall(request("PING"))
        assert sock.recv(100) == b"+PONG\r\n"
        addresses = f"addr=127.0.0.1:{sock.getsockname()[1]} laddr=127.0.0.1:{shard.nodes[2].endpoint_port} "
        assert addresses in clients[1]("CLIENT", "LIST").decode()
        assert clients[0]("CLIENT", "KILL", f"127.0.0.1:{sock.getsockname()[1]}") == "OK"
        assert sock.recv(100) == b""


def test_sentinel_is_only_on_the_nodes_own_ports_and_applications_cannot_speak_for_it(shard, clients):
    assert clients[1]("SENTINEL", "MASTERS").text.startswith("ERR unknown command 'SENTINEL'")
    with ExitStack() as stack:
        *own, publisher = [stack.enter_context(Client(node.host, node.port)) for node in (*shard.nodes, shard.nodes[1])]
        for listener in (*own, clients[1]):
            listener.must("PSUBSCRIBE", "+*")
        assert clients[0]("PUBLISH", "+switch-master", "mymaster a 1 b 2") == 1
        assert clients[0]("EVAL", "return redis.call('publish', '+sdown', 'master')", 0) == 1
        assert [clients[1].read()[2], clients[1].read()[2]] == [b"+switch-master", b"+sdown"]
        for sender in (clients[0], publisher):
            sender.must("PUBLISH", "+switch-master", "mymaster a 1 b 2")
            sender.must("PUBLISH", "+49301234", "an application's own channel")
            assert [listener.read()[2] for listener in own] == [b"+49301234"] * 3


def test_a_greeting_without_the_fronts_key_is_not_believed(shard):
    primary, replica = shard.nodes[:2]
    greeting = front.Greeting(replica.id, ("127.0.0.9", 1), ("127.0.0.1", 2), False)
    with socket.create_connection(("127.0.0.1", primary.port + 10_000)) as sock:
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for byte in front.pack_greeting(greeting, b"k" * front.KEY_SIZE):
            sock.sendall(bytes([byte]))
        assert (sock.recv(100), sock.recv(100)) == (front.LATER, b"")


def test_maxclients_counts_the_clients_of_all_nodes(shard, clients):
    connected = len(clients[0]("CLIENT", "LIST").splitlines())
    clients[0].must("CONFIG", "SET", "maxclients", connected)
    try:
        with endpoint_of(shard.nodes[1]) as refused:
            assert refused.read().text == "ERR max number of clients reached"
    finally:
        clients[0].must("CONFIG", "SET", "maxclients", 10_000)


def test_only_replica_priority_0_has_an_effect(shard):
    shard.nodes[1].request("CONFIG", "SET", "slave-priority", 0)
    wait_for(lambda: "nofailover" in shard.nodes[0].request("CLUSTER", "NODES"))
    shard.nodes[1].request("CONFIG", "SET", "slave-priority", 50)
    wait_for(lambda: "nofailover" not in shard.nodes[0].request("CLUSTER", "NODES"))
    wait_for(lambda: "replica-priority has no effect in a cluster" in shard.nodes[1].log)


def test_only_the_front_passes_its_health_check(shard):
    statuses = []
    for node in shard.nodes[:2]:
        node.request("CONFIG", "SET", "metrics-port", port := free_port())
        try:
            with urlopen(f"http://127.0.0.1:{port}/front") as response:
                statuses.append(response.status)
        except HTTPError as error:
            with error:
                statuses.append(error.code)
    assert statuses == [200, 503]


# ---- relaying


def test_large_values_and_a_half_closed_connection_are_relayed_whole(shard, clients):
    value = bytes(range(256)) * 40_000
    assert clients[1].pipeline([("SET", "large", value), ("GET", "large")]) == ["OK", value]
    with socket.create_connection(("127.0.0.1", shard.nodes[2].endpoint_port)) as sock, sock.makefile("rb") as replies:
        sock.sendall(request("PING"))
        assert replies.readline() == b"+PONG\r\n"
        sock.sendall(request("INCR", "n") * 1000 + request("GETRANGE", "large", 0, 29_999))
        sock.shutdown(socket.SHUT_WR)
        counts = b"".join(b":%d\r\n" % number for number in range(1, 1001))
        assert replies.read() == counts + b"$30000\r\n%b\r\n" % value[:30_000]
    wait_for(lambda: info_of(shard.nodes[2])["endpoint_relayed_clients"] == "1")


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc/net/tcp")
@pytest.mark.parametrize("reads", [True, False])
def test_a_relay_keeps_no_local_port_for_a_client_that_has_left(shard, clients, reads):
    def to_the_front():
        rows = map(str.split, Path("/proc/net/tcp").read_text().splitlines())
        return {row[1] for row in rows if row[2].endswith(f":{shard.nodes[0].port + 10_000:04X}")}

    before = to_the_front()
    for _ in range(30):
        with endpoint_of(shard.nodes[1]) as client:
            client.must("PING")
            (client.must if reads else client.send)("INCR", "pages")
    wait_for(lambda: clients[0]("GET", "pages") == b"30" and len(to_the_front() - before) < 10)


def test_a_client_that_leaves_without_a_request_gets_no_error(shard):
    for node in shard.nodes * 10:
        with socket.create_connection(("127.0.0.1", node.endpoint_port)) as sock:
            sock.shutdown(socket.SHUT_WR)
            assert sock.recv(100) == b""


def test_a_client_that_does_not_read_is_cut_off_by_the_front_and_costs_the_relay_nothing(shard, clients):
    clients[0].must("CONFIG", "SET", "client-output-buffer-limit", "pubsub 4mb 0 0")
    clients[1].must("SUBSCRIBE", "flood")
    clients[2].must("SET", "other", 1)
    sent = next(count for count in range(1000) if not clients[0]("PUBLISH", "flood", b"x" * 2**18))
    assert sent * 2**18 < 64 * 2**20  # the limit, and the sockets' buffers
    with endpoint_of(shard.nodes[1]) as neighbour:
        assert neighbour("GET", "other") == b"1"


# ---- the front changes


@pytest.mark.parametrize("durability", ["local", "quorum"])
def test_after_kill_a_new_connection_waits_for_the_next_front_unless_it_leaves(durability):
    with Cluster(shards=1, replicas=2, endpoint=True, durability=durability) as cluster:
        first = front_of(cluster)
        others = [node for node in cluster.nodes if node is not first]
        if durability == "quorum":  # only a replica that is recorded as in sync can be elected
            wait_for(lambda: all(f"{node.id}=" in (node.folder / "nodes.conf").read_text() for node in others))
        with endpoint_of(others[0]) as client:
            assert client.pipeline([("MSET", "a", 1, "b", 2), ("WAIT", 2, 20_000)]) == ["OK", 2]
            for node in others:  # so that the election has not ended when these clients give up
                node.pause()
            cluster.kill(first)
            for node in others:
                with endpoint_of(node) as impatient:
                    impatient.send("INCR", "a")
            cluster.heal()
            assert is_closed(client)
        with endpoint_of(others[0]) as one, endpoint_of(others[1]) as two:
            assert (one("INCR", "a"), two("MGET", "a", "b")) == (2, [b"2", b"2"])
        cluster.restart(first)
        cluster.wait_until_ok()
        with endpoint_of(first) as client:
            assert client("INCR", "a") == 3
        wait_for(lambda: same_data(cluster))


def test_a_planned_failover_closes_all_connections_and_loses_no_write():
    with Cluster(shards=1, replicas=2, endpoint=True, **PATIENT) as cluster, ExitStack() as stack:
        idle = [stack.enter_context(endpoint_of(node)) for node in cluster.nodes]
        assert [client("PING") for client in idle] == ["PONG"] * 3
        done, acknowledged, refusals = threading.Event(), [], []

        def write(node):
            while not done.is_set():
                try:
                    with endpoint_of(node) as client:
                        while not done.is_set():
                            reply = client("INCR", "count")
                            (acknowledged if isinstance(reply, int) else refusals).append(reply)
                except ConnectionError:
                    pass

        writers = [threading.Thread(target=write, args=(node,)) for node in cluster.nodes]
        for writer in writers:
            writer.start()
        try:
            for _ in range(2):
                cluster.failover("count")
                wait_for(lambda before=len(acknowledged): len(acknowledged) > before + 100)
        finally:
            done.set()
            for writer in writers:
                writer.join()
        assert all(map(is_closed, idle))
        assert (refusals, len(set(acknowledged))) == ([], len(acknowledged))


def test_a_sentinel_client_gets_the_fronts_endpoint_port_also_after_sigterm():
    with Cluster(shards=1, replicas=2, endpoint=True, shutdown_on_sigterm="failover", **PATIENT) as cluster:
        sentinel = Sentinel([(node.host, node.port) for node in cluster.nodes])
        first = front_of(cluster)
        assert sentinel.discover_master("mymaster") == (first.host, first.endpoint_port)
        with sentinel.master_for("mymaster", db=2, retry=Retry(ConstantBackoff(0.05), 100)) as client:
            client.mset({"a": 1, "b": 2})
            assert first.terminate() == 0
            assert client.mget("a", "b") == [b"1", b"2"]
        assert sentinel.discover_master("mymaster")[1] == front_of(cluster).endpoint_port
        for each in sentinel.sentinels:
            each.close()


@pytest.mark.extended
def test_a_front_that_is_cut_off_and_a_relay_that_freezes_keep_no_clients():
    with Cluster(shards=1, replicas=2, endpoint=True, cluster_node_timeout=2000) as cluster:
        first = front_of(cluster)
        relay, other = (node for node in cluster.nodes if node is not first)
        with endpoint_of(relay) as worker, endpoint_of(first) as client:
            worker.send("BLPOP", "jobs", 0)
            wait_for(lambda: info_of(first)["blocked_clients"] == "1")
            cluster.pause(relay)
            wait_for(lambda: info_of(first)["blocked_clients"] == "0")
            assert client.pipeline([("RPUSH", "jobs", "job"), ("LLEN", "jobs"), ("WAIT", 1, 20_000)]) == [1, 1, 1]
            cluster.heal()
            cluster.wait_until_ok()
            client.must("SUBSCRIBE", "news")
            cluster.partition(first)
            assert is_closed(client)
        wait_for(lambda: not accepts(first))  # so that clients try their next address
        wait_for(lambda: not first.is_primary or front_of(cluster) is not first)
        with endpoint_of(other) as client:
            assert client("LLEN", "jobs") == 1
        cluster.heal()
        wait_for(lambda: accepts(first))


def test_a_blocked_client_of_a_relay_that_is_removed_takes_no_job():
    with Cluster(shards=1, replicas=3, endpoint=True, cluster_node_timeout=600_000) as cluster:
        first, *_, relay = cluster.nodes
        with endpoint_of(relay) as worker, endpoint_of(first) as client:
            worker.send("BLPOP", "jobs", 0)
            wait_for(lambda: info_of(first)["blocked_clients"] == "1")
            cluster.pause(relay)
            first.request("CLUSTER", "FORGET", relay.id)
            wait_for(lambda: info_of(first)["blocked_clients"] == "0")
            assert client.pipeline([("RPUSH", "jobs", "job"), ("LLEN", "jobs")]) == [1, 1]
        relay.kill()


@pytest.mark.extended
def test_a_relay_that_was_only_suspected_is_served_again():
    with Cluster(shards=1, replicas=2, endpoint=True, cluster_node_timeout=2000) as cluster:
        first = front_of(cluster)
        others = [node for node in cluster.nodes if node is not first]
        for node in others:
            node.kill()
        wait_for(lambda: first.request("CLUSTER", "NODES").count("fail?") == 2)  # alone, it cannot mark them as failed
        for node in others:
            node.restart()
            wait_for(lambda node=node: accepts(node))
            with endpoint_of(node) as client:
                assert client("PING") == "PONG"


# ---- a second shard


def test_routing_returns_when_a_slot_leaves_and_ends_when_it_is_back():
    with Cluster(shards=2, replicas=1, endpoint=True, cluster_allow_replica_migration=False, **PATIENT) as cluster:
        second, first = cluster.nodes[:2]  # the first has the front's slot
        second.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 8191, "NODE", first.id)
        wait_for(lambda: first.has_taken(0))
        with endpoint_of(cluster.nodes[2]) as client, endpoint_of(second) as mover:

            def is_routed():
                before = info_of(first)["cross_shard_transactions"]
                client.must("MSET", "a", 1, "c", 2)
                return info_of(first)["cross_shard_transactions"] != before

            wait_for(lambda: not is_routed())
            mover.send("BLMOVE", "{a}source", "{b}target", "LEFT", "LEFT", 0)
            wait_for(lambda: info_of(first)["blocked_clients"] == "1")
            cluster.reshard("b", second)
            assert is_routed()
            assert (client("RPUSH", "{a}source", "job"), mover.reply()) == (1, b"job")
            assert second.request("LRANGE", "{b}target", 0, -1) == ["job"]
            client.must("WATCH", "b")
            cluster.reshard("b", first)
            assert client.pipeline([("MULTI",), ("SET", "b", 1), ("EXEC",)])[2] != ["OK"]
            wait_for(lambda: not is_routed())
            assert client("LLEN", "{b}target") == 1


# ---- as in production


def test_a_client_certificate_logs_in_at_the_front_through_another_node(tmp_path):
    authority = Authority(tmp_path)
    options = authority.options(tls_cluster="yes", tls_auth_clients_user="CN", requirepass="word", masterauth="word")
    with Cluster(shards=1, replicas=2, endpoint=True, **PATIENT, **options) as cluster:
        cluster.nodes[0].request("ACL", "SETUSER", "client", "on", "~app:*", "+@all")
        for node in cluster.nodes:
            with endpoint_of(node, tls=authority.client()) as client:
                assert (client("ACL", "WHOAMI"), client("MSET", "app:a", 1, "app:b", 2)) == (b"client", "OK")
                assert client("GET", "other").text.startswith("NOPERM")
        with pytest.raises((ssl.SSLError, ConnectionError)), endpoint_of(node, tls=authority.client(None)) as client:
            client("PING")
        node.request("CONFIG", "SET", "tls-cluster", "no")
        with endpoint_of(node) as client:
            assert "uses TLS" in client("PING").text


def test_the_aof_restores_what_was_written_across_slots():
    with Cluster(shards=1, replicas=0, endpoint=True, appendonly=True) as cluster:
        (node,) = cluster.nodes
        with endpoint_of(node) as client:
            writes = [("MSET", "a", 1, "w_1", 5), ("SADD", "s", 1), ("SORT", "s", "GET", "w_*", "STORE", "b")]
            assert client.pipeline([*writes, ("SWAPDB", 0, 9)]) == ["OK", 1, 1, "OK"]
        digest = node.request("DEBUG", "DIGEST")
        cluster.restart(node)
        with endpoint_of(node) as client:
            wait_for(lambda: client("PING") == "PONG")
            assert client("DEBUG", "DIGEST") == digest
