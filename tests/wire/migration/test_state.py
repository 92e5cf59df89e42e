"""What a node holds about a slot or a database besides its keys is right after a migration of either kind."""

import pytest

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.support.slot_changes import ask, begin, finish, open_slot, sides, state
from tests.support.wire import Client
from tests.support.wire_replies import NULL_ARRAY

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def cluster():
    with shardkv.Cluster(shards=2, replicas=0, single_endpoint=True, cluster_node_timeout=30_000) as started:
        yield started


def close_slot(source, target, tag):
    for node in (target, source):
        ask(node, f"CLUSTER SETSLOT {key_slot(tag.encode())} NODE {target.id}")


@pytest.mark.parametrize("kind", ["atomic", "keys"])
def test_those_who_watch_or_cache_a_missing_key_learn_that_it_may_be_created_elsewhere(cluster, kind):
    source, target = sides(cluster, kind)
    staying = next(key for key in map(str, range(99)) if cluster.primary_of(key) is source)
    with Client(source.host, source.port) as watcher, Client(source.host, source.port) as cache:
        watcher.must("WATCH", kind)
        for words in (("HELLO", 3), ("CLIENT", "CAPA", "redirect"), ("CLIENT", "TRACKING", "ON"), ("GET", kind)):
            cache.must(*words)
        if kind == "atomic":
            cluster.reshard(kind, target)
        else:
            open_slot(source, target, kind)
        ask(target, f"ASKING; SET {kind} 1")
        watcher.must("MULTI")
        watcher.must("SET", staying, 1)
        assert watcher("EXEC") == NULL_ARRAY
        cache.send("PING")
        assert cache.read()[0] == b"invalidate"
    if kind == "keys":
        close_slot(source, target, kind)


def test_a_watched_key_that_is_still_here_survives_the_opening_of_its_slot(cluster):
    source, target = sides(cluster, "here")
    with Client(source.host, source.port) as watcher:
        for words in (("SET", "here", 1), ("WATCH", "here"), ("MULTI",), ("DEL", "here")):
            watcher.must(*words)
        open_slot(source, target, "here")
        assert watcher("EXEC") == [1]
    close_slot(source, target, "here")


def test_swapdb_ends_an_atomic_migration(cluster):
    source, target = sides(cluster, "swap")
    ask(source, "SET swap 1")
    begin(source, target, "swap")
    ask(target, "SWAPDB 0 1")
    assert state(source) == "failed"
    ask(source, "DEBUG SLOTMIGRATION PREVENT-PAUSE 0")
    cluster.reshard("swap", target)
    assert ask(target, "EXISTS swap") == 0
    assert ask(target, "SWAPDB 0 1; GET swap") == "1"


def test_an_atomic_migration_carries_other_databases_field_times_and_served_clients(cluster):
    source, target = sides(cluster, "m")
    ask(source, "MSET {m}moved 1 {m}copied 2; HSET {m}hash a 1 b 2; XGROUP CREATE {m}stream g $ MKSTREAM")
    with Client(source.host, source.port) as served, Client(source.host, source.port) as waiting:
        served.send("XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "{m}stream", ">")
        waiting.send("BLPOP", "{m}list", 0)
        wait_for(lambda: "blocked_clients:2" in ask(source, "INFO clients"))
        begin(source, target, "m")
        ask(source, "MOVE {m}moved 5; COPY {m}copied {m}copy DB 6; HEXPIREAT {m}hash 4000000000 FIELDS 1 a")
        ask(source, "XADD {m}stream 1 a 1")
        finish(source)
        ask(target, "RPUSH {m}list x")
        assert waiting.reply() == [b"{m}list", b"x"]
    assert ask(target, "HEXPIRETIME {m}hash FIELDS 2 a b") == [4000000000, -1]
    assert ask(target, "XPENDING {m}stream g")[0] == 1
    with Client(target.host, target.port) as client:
        for database, values in ((0, [None, None]), (5, [b"1", None]), (6, [None, b"2"])):
            client.must("SELECT", database)
            assert client("MGET", "{m}moved", "{m}copy") == values


@pytest.mark.parametrize("has_slots", [True, False])
def test_commands_for_whole_databases_reach_the_keys_that_migrate_has_moved(has_slots):
    options = {"single_endpoint": True, "cluster_node_timeout": 30_000, "cluster_allow_replica_migration": "no"}
    with shardkv.Cluster(shards=2, replicas=0, **options) as cluster:
        source, target = sides(cluster, "b")
        if not has_slots:
            ask(target, f"CLUSTER MIGRATESLOTS SLOTSRANGE 8192 16383 NODE {source.id}")
            wait_for(lambda: state(target) == "success")
        ask(source, "MSET {b}gone 1 {b}here 2")
        open_slot(source, target, "b")
        ask(source, f"MIGRATE 127.0.0.1 {target.port} {{b}}gone 0 10000")
        if not has_slots:  # they wait until the target has its first slot
            with Client(source.host, source.port) as client:
                client.send("DBSIZE")
                wait_for(lambda: "blocked_clients:1" in ask(source, "INFO clients"))
                ask(source, f"MIGRATE 127.0.0.1 {target.port} {{b}}here 0 10000")
                close_slot(source, target, "b")
                assert client.reply() == 2
        assert ask(source, "DBSIZE") == 2
        assert ask(source, "SWAPDB 0 1; EXISTS {b}gone") == 0
        assert ask(source, "SWAPDB 0 1; GET {b}gone") == "1"
        assert ask(source, "FLUSHALL; EXISTS {b}gone") == 0
