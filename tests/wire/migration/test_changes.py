"""Every change reaches a slot migration, and a failover of either side leaves the slot whole on one shard."""

import pytest

import shardkv
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.support.slot_changes import ask, begin, finish, hidden_keys, sides, state
from tests.support.wire import Client

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def cluster():
    with shardkv.Cluster(
        shards=2, replicas=1, cluster_node_timeout=30_000, loadmodule="tests.modules.sample"
    ) as started:
        yield started


def add_rule(node, tag):
    source, destination = f"{{{tag}}}s", f"{{{tag}}}d"
    ask(node, f"TS.CREATE {source}; TS.CREATE {destination}; TS.CREATERULE {source} {destination} AGGREGATION sum 10")


def test_an_atomic_migration_carries_changes_to_keys_that_are_not_named(cluster):
    source, target = sides(cluster, "a")
    add_rule(source, "a")
    ask(source, "TS.CREATE {a}from; TS.CREATE {a}to; TS.CREATERULE {a}from {a}to AGGREGATION max 10")
    ask(source, "SAMPLE.PUSH {a}pile x")
    begin(source, target, "a")
    ask(source, "TS.ADD {a}s 1 1; TS.ADD {a}s 11 2; RENAME {a}from {a}renamed; SAMPLE.MIRROR {a}named {a}pile y")
    source.request("EVAL", "redis.set_repl(redis.REPL_REPLICA); redis.call('SETRANGE', '{a}script', 1, 'x')", 0)
    finish(source)
    assert ask(target, "TS.RANGE {a}d - +") == [[0, "1"]]
    assert ask(target, "TS.MADD {a}renamed 1 7 {a}renamed 11 1; TS.RANGE {a}to - +") == [[0, "7"]]
    assert ask(target, "SAMPLE.ITEMS {a}pile") == ["x", "y"]
    assert ask(target, "GET {a}script") == "\0x"


def test_the_targets_replicas_have_the_keys_before_it_takes_the_slot(cluster):
    source, target = sides(cluster, "w")
    [replica] = cluster.replicas_of(target)
    ask(source, "SET {w}key 1")
    ask(replica, "CLIENT PAUSE 60000 WRITE")  # it applies nothing
    slot = begin(source, target, "w")
    ask(target, "CONFIG RESETSTAT")
    ask(source, "DEBUG SLOTMIGRATION PREVENT-PAUSE 0")
    wait_for(lambda: "cmdstat_wait" in ask(target, "INFO commandstats"))
    assert state(source) == "streaming"
    ask(replica, "CLIENT UNPAUSE")
    finish(source)
    wait_for(lambda: ask(replica, f"CLUSTER COUNTKEYSINSLOT {slot}") == 1)
    wait_for(lambda: ask(replica, "KEYS {w}*") == ["{w}key"])


@pytest.mark.parametrize("first", ["s", "d"])
def test_a_rule_is_complete_as_soon_as_migrate_has_moved_both_keys(cluster, first):
    tag = f"each-{first}"
    (source, target), slot = sides(cluster, tag), key_slot(tag.encode())
    series, sums = f"{{{tag}}}s", f"{{{tag}}}d"
    add_rule(source, tag)
    ask(source, f"TS.MADD {series} 1 1 {series} 11 2 {series} 21 3; SET {{{tag}}}other 1")
    ask(target, f"CLUSTER SETSLOT {slot} IMPORTING {source.id}")
    ask(source, f"CLUSTER SETSLOT {slot} MIGRATING {target.id}")
    ask(source, f"MIGRATE 127.0.0.1 {target.port} {{{tag}}}{first} 0 10000")
    holder = target if first == "s" else source
    ask(holder, f"ASKING; TS.MADD {series} 31 4 {series} 2 10 {series} 41 5")
    with pytest.raises(ReplyError, match="TRYAGAIN"):
        ask(holder, f"ASKING; TS.DEL {series} 0 5")
    if holder is source:
        with pytest.raises(ReplyError, match="TRYAGAIN"):
            ask(source, f"RENAME {series} {{{tag}}}other")
    source.request("MIGRATE", "127.0.0.1", target.port, "", 0, 10_000, "KEYS", series, sums, f"{{{tag}}}other")
    for node in (target, source):
        ask(node, f"CLUSTER SETSLOT {slot} NODE {target.id}")
    assert ask(target, f"TS.RANGE {sums} - +") == [[0, "11"], [10, "2"], [20, "3"], [30, "4"]]
    [replica] = cluster.replicas_of(target)
    wait_for(lambda: ask(replica, "DEBUG DIGEST") == ask(target, "DEBUG DIGEST"))


def test_asking_holds_for_the_commands_of_a_script(cluster):
    (source, target), slot = sides(cluster, "script"), key_slot(b"script")
    ask(target, f"CLUSTER SETSLOT {slot} IMPORTING {source.id}; ASKING")
    assert target.request("EVAL", "redis.call('SET', KEYS[1], 1); return redis.call('DEL', KEYS[1])", 1, "script") == 1
    ask(target, f"CLUSTER SETSLOT {slot} STABLE")


def test_writes_that_may_reach_a_slot_wait_for_its_handover(cluster):
    source, target = sides(cluster, "held")
    ask(source, "SAMPLE.PUSH {held}pile x")
    elsewhere = next(key for key in map(str, range(99)) if cluster.primary_of(key) is source)
    begin(source, target, "held")
    with Client(source.host, source.port) as writer:
        [replica] = cluster.replicas_of(target)
        wait_for(lambda: hidden_keys(replica.request) == 1)
        ask(source, "CLIENT PAUSE 60000 WRITE; DEBUG SLOTMIGRATION PREVENT-PAUSE 0")  # the handover waits for its end
        wait_for(lambda: "offers" in (source.folder / "nodes.conf").read_text())
        ask(replica, "CLIENT PAUSE 60000 WRITE")  # it does not confirm the last change
        assert writer.pipeline([["CLIENT", "UNPAUSE"], ["SAMPLE.PUSH", "{held}pile", "y"]]) == ["OK", 2]
        wait_for(lambda: state(source) == "failover-paused")
        assert writer("SET", elsewhere, 1) == "OK"
        writer.send("SAMPLE.PUSH", f"{{{elsewhere}}}pile", "x")  # a module may write any key
        assert ask(source, f"PING; EXISTS {{{elsewhere}}}pile") == 0
        ask(replica, "CLIENT UNPAUSE")
        assert writer.reply() == 1
        wait_for(lambda: state(source) == "success")


@pytest.mark.parametrize("loss", ["failover", "takeover", pytest.param("crash", marks=pytest.mark.long)])
def test_the_replica_of_a_lost_target_drops_the_import(loss):
    with shardkv.Cluster(shards=3, replicas=1, cluster_node_timeout=2000 if loss == "crash" else 30_000) as cluster:
        source, target = cluster.primary_of("b"), cluster.primary_of("a")
        [successor] = cluster.replicas_of(target)
        ask(source, "MSET {b}1 old {b}2 old")
        begin(source, target, "b")
        wait_for(lambda: hidden_keys(successor.request) == 2 and ask(successor, "DBSIZE") == 0)
        if loss == "crash":
            target.kill()
        else:
            ask(successor, "CLUSTER FAILOVER" + " TAKEOVER" * (loss == "takeover"))
        wait_for(lambda: successor.has_taken(key_slot(b"a")) and (target.ended or not target.is_primary), 30)
        finish(source, "failed")
        for node in [successor] if target.ended else [successor, target]:
            wait_for(lambda node=node: "db0" not in ask(node, "INFO keyspace"))
            wait_for(lambda node=node: not hidden_keys(node.request))
        cluster.wait_until_ok()
        ask(source, "DEL {b}1")
        cluster.reshard("b", successor)
        assert ask(successor, "KEYS *") == ["{b}2"]


def test_an_import_ends_when_its_frozen_source_is_replaced():
    with shardkv.Cluster(shards=2, replicas=1, cluster_node_timeout=30_000) as cluster:
        source, target = sides(cluster, "b")
        [successor] = cluster.replicas_of(source)
        ask(source, "SET b 1; WAIT 1 10000")
        slot = begin(source, target, "b")
        source.pause()
        ask(successor, "CLUSTER FAILOVER TAKEOVER")
        wait_for(lambda: state(target) == "failed" and successor.has_taken(slot))
        # The voters back the frozen primary until it steps down, and a handover needs them to back its successor.
        source.resume()
        cluster.wait_until_ok()
        ask(successor, f"CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {target.id}")
        finish(successor)
        assert ask(target, "GET b") == "1"
