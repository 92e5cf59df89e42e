"""The replica port: with one shard, a replica is a standalone replica there."""

import socket
import time
from contextlib import ExitStack

import pytest
from shardkv_testing.cluster import Cluster

from tests.support.endpoints import endpoint_of, front_of, info_of
from tests.support.processes import wait_for
from tests.support.production import APP, Production
from tests.support.wire import Client

pytestmark = pytest.mark.wire

PATIENT = {"cluster_node_timeout": 15_000}


def port_of(node):
    return node.endpoint_port + 10_000


def reader_at(node, **options):
    return Client(node.host, port_of(node), **options)


def listed_by(node):
    entries = node.request("SENTINEL", "REPLICAS", "mymaster")
    return {int(entry[entry.index("port") + 1]) for entry in entries}


@pytest.fixture(scope="module")
def shard():
    with Cluster(shards=1, replicas=2, endpoint=True, **PATIENT) as cluster:
        wait_for(lambda: all(len(listed_by(node)) == 2 for node in cluster.nodes))
        yield cluster


@pytest.fixture
def writer(shard):
    with endpoint_of(shard.nodes[2]) as client:
        client.must("FLUSHALL")
        yield client


@pytest.fixture
def reader(shard):
    with reader_at(shard.nodes[1], resp3=True) as client:
        yield client


def test_sentinel_info_and_role_name_the_ports_of_standalone_servers(shard, writer, reader):
    primary, *replicas = shard.nodes
    ports = set(map(port_of, replicas))
    assert listed_by(primary) == {int(entry[1]) for entry in writer("ROLE")[2]} == ports
    assert all(f",port={port}," in writer("INFO", "replication").decode() for port in ports)
    assert {int(entry[1]) for entry in primary.request("ROLE")[2]} == {node.port for node in replicas}
    assert reader("ROLE")[:3] == [b"slave", primary.host.encode(), primary.endpoint_port]
    lines = {"redis_mode:standalone", "role:slave", f"master_port:{primary.endpoint_port}"}
    with reader_at(replicas[0]) as client:
        assert lines | {f"tcp_port:{port_of(replicas[0])}"} <= set(client("INFO").decode().splitlines())
        assert client("SENTINEL", "MASTERS").text.startswith("ERR unknown command")
        assert client("CLUSTER", "SLOTS").text == "ERR This instance has cluster support disabled"


def test_reads_of_any_slots_and_databases_are_served_by_the_replica_itself(shard, writer, reader):
    writer.pipeline([("FT.CREATE", "index", "SCHEMA", "text", "TEXT"), ("HSET", "page", "text", "hello")])
    writer.pipeline([("SELECT", 9), ("MSET", "a", 1, "b", 2), ("SADD", "s", "a", "b"), ("WAIT", 2, 20_000)])
    shard.pause(shard.nodes[0])
    try:
        with reader_at(shard.nodes[1]) as searcher:
            assert searcher("FT.SEARCH", "index", "hello", "NOCONTENT") == [1, b"page"]
        assert (reader("GET", "a"), reader("SELECT", 9), reader("GET", "a")) == (None, "OK", b"1")
        assert reader("MGET", "a", "b") == reader("SORT_RO", "s", "ALPHA", "GET", "*") == [b"1", b"2"]
        assert reader("EVAL", "return redis.call('mget', KEYS[1], 'b')", 1, "a") == [b"1", b"2"]
        assert reader.pipeline([("WATCH", "a", "b"), ("MULTI",), ("GET", "a"), ("GET", "b"), ("EXEC",)])[4] == [
            b"1",
            b"2",
        ]
        assert sorted(reader("KEYS", "*")) == sorted(reader("SCAN", 0, "COUNT", 100_000)[1]) == [b"a", b"b", b"s"]
        assert reader("DBSIZE") == 3
        with Client(shard.nodes[1].host, shard.nodes[1].port) as own:
            assert own("GET", "a").code == "MOVED"
            assert own.pipeline([("READONLY",), ("MGET", "a", "b")])[1].code == "CROSSSLOT"
    finally:
        shard.heal()


def test_writes_are_refused_as_by_a_standalone_replica(reader):
    for write in (("SET", "a", 1), ("MSET", "a", 1, "b", 2), ("FLUSHALL",), ("EVAL", "redis.call('del', 'a')", 0)):
        assert reader(*write).code == "READONLY"
    assert reader.pipeline([("MULTI",), ("INCR", "a"), ("EXEC",)])[2].code == "EXECABORT"


def test_blocked_tracking_and_subscribed_readers_follow_the_primary(shard, writer, reader):
    with reader_at(shard.nodes[1]) as blocked, reader_at(shard.nodes[1]) as subscriber:
        subscriber.pipeline([("SUBSCRIBE", "news"), ("SSUBSCRIBE", "more")])
        reader.pipeline([("CLIENT", "TRACKING", "ON"), ("GET", "a")])
        blocked.send("XREAD", "BLOCK", 0, "STREAMS", "x", "y", 0, 0)
        wait_for(lambda: info_of(shard.nodes[1])["blocked_clients"] == "1")
        shard.nodes[1].request("CONFIG", "SET", "cluster-node-timeout", 15_000)  # routes blocked clients anew
        writer.pipeline([("SET", "a", 1), ("XADD", "y", 1, "f", "v"), ("PUBLISH", "news", 1), ("SPUBLISH", "more", 2)])
        assert blocked.reply()[0][0] == b"y"
        assert [subscriber.read()[2], subscriber.read()[2]] == [b"1", b"2"]
        assert list(reader.read()) == [b"invalidate", [b"a"]]


def test_a_replica_without_the_port_is_not_listed_and_gets_it_once_it_is_free(shard, writer):
    primary, node, other = shard.nodes
    node.request("CONFIG", "SET", "replica-announced", "no")
    with socket.create_server((node.host, port_of(node))):
        node.request("CONFIG", "SET", "replica-announced", "yes")
        wait_for(lambda: listed_by(primary) == {port_of(other)})
        assert {int(entry[1]) for entry in writer("ROLE")[2]} == {node.endpoint_port, port_of(other)}
        assert "This node has no replica port: Could not create" in node.log
    wait_for(lambda: len(listed_by(primary)) == 2)


@pytest.mark.extended
def test_a_replica_that_lags_too_much_refuses_reads(shard, writer, reader):
    shard.nodes[1].request("CONFIG", "SET", "cluster-replica-max-lag", 200)
    wait_for(lambda: reader("GET", "a") is None)
    shard.pause(shard.nodes[0])
    try:
        time.sleep(0.25)  # Until the limit has passed, a late answer of the primary may allow reads again.
        assert reader("GET", "a").code == "MASTERDOWN"
    finally:
        shard.heal()
        shard.nodes[1].request("CONFIG", "SET", "cluster-replica-max-lag", 0)
    wait_for(lambda: reader("GET", "a") is None)


def test_readers_are_disconnected_when_their_replica_is_promoted_or_a_slot_leaves():
    with Cluster(shards=2, replicas=1, endpoint=True, cluster_allow_replica_migration=False, **PATIENT) as cluster:
        second, old = cluster.nodes[:2]
        (new,) = cluster.replicas_of(old)
        assert listed_by(old) == set()
        second.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", 0, 8191, "NODE", old.id)
        wait_for(lambda: port_of(new) in listed_by(new))
        with reader_at(new) as reader:
            assert reader("SET", "b", 0).code == "READONLY"
            new.request("CLUSTER", "FAILOVER")
            assert reader.hung_up(20)
        with reader_at(new) as promoted:
            assert promoted("MSET", "a", 1, "b", 2) == "OK"
        cluster.wait_until_ok()
        assert front_of(cluster) is new
        with reader_at(old) as reader:
            wait_for(lambda: reader("MGET", "a", "b") == [b"1", b"2"])
            cluster.reshard("b", second)
            assert reader.hung_up(20)
        with reader_at(old) as relayed:
            assert relayed("MGET", "a", "b") == [b"1", b"2"]
        assert listed_by(old) == set()


@pytest.mark.extended
def test_in_production_the_user_reads_over_tls_also_without_a_primary():
    with Production(cluster_replica_no_failover="yes") as cluster, ExitStack() as stack:
        with cluster.client() as app:
            assert app.pipeline([("MSET", "a", 1, "b", 2), ("WAIT", 2, 20_000)]) == ["OK", 2]
        primary = cluster.primary()
        replicas = {(host.host, host.endpoint + 10_000): host for host in cluster.hosts if host is not primary}
        with primary.connect(primary.port, *APP) as sentinel:
            assert len(sentinel("SENTINEL", "REPLICAS", "mymaster")) == 2
        with cluster.client(login=[cluster.password]) as operator:
            assert {(host.decode(), int(port)) for host, port, _ in operator("ROLE")[2]} == set(replicas)
        readers = [stack.enter_context(host.connect(port, *APP)) for (_, port), host in replicas.items()]
        primary.kill()
        assert [reader("MGET", "a", "b") for reader in readers] == [[b"1", b"2"]] * 2
        assert readers[0]("CONFIG", "GET", "dir").code == "NOPERM"
