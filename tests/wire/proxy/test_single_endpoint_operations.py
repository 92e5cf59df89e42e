"""A single endpoint through failovers, migrations, backups and new nodes, and with limits for its clients."""

import threading
from contextlib import ExitStack, closing
from pathlib import Path

import pytest
import redis
from redis.sentinel import Sentinel
from shardkv_testing.cluster import Cluster

from tests.support.forks import run_admin
from tests.support.processes import Node, free_port, wait_for
from tests.support.replication import link_is_up
from tests.support.wire import Client
from tests.support.wire_replies import NULL_ARRAY
from tests.wire.proxy.spread_keys import A, B, C, text_of

pytestmark = pytest.mark.wire

#: Lua that waits until a client subscribes to the channel "go".
WAIT_FOR_GO = "while redis.call('pubsub', 'numsub', 'go')[2] == 0 do for i = 1, 100000 do end end"


def test_a_subscriber_hears_events_and_shard_channels_once_after_failovers_and_migrations() -> None:
    events = b"__keyevent@0__:set"
    with (
        Cluster(shards=3, replicas=1, single_endpoint=True, notify_keyspace_events="E$") as cluster,
        Client(cluster.nodes[0].host, cluster.nodes[0].port) as listener,
        Client(cluster.nodes[1].host, cluster.nodes[1].port) as client,
    ):
        listener.must("SUBSCRIBE", events)
        listener.send("SSUBSCRIBE", A, B)
        assert [listener.read(), listener.read()] == [[b"ssubscribe", b"a", 1], [b"ssubscribe", b"b", 2]]

        def hears_each_once() -> None:
            wait_for(lambda: all(cluster.primary_of(key).request("PUBSUB", "NUMSUB", events)[1] for key in (A, B)))
            for key in (A, B):
                for words, heard in (
                    (("SET", key, 1), [events, key.encode()]),
                    (("SPUBLISH", key, 1), [key.encode(), b"1"]),
                ):
                    client.must(*words)
                    assert listener.read()[1:] == heard
            assert client("WAIT", 1, 10_000) == 1
            assert listener("PING") == [b"pong", b""]

        hears_each_once()
        for key in (A, B):
            cluster.failover(key)
            hears_each_once()
        cluster.reshard(B, cluster.primary_of(C))
        hears_each_once()
        assert listener("SUNSUBSCRIBE", A) == [b"sunsubscribe", b"a", 1]
        wait_for(lambda: client("SPUBLISH", A, 1) == 0)


def test_a_migration_by_keys_waits_for_a_key_that_a_script_has_deleted_and_will_create() -> None:
    code = f"""redis.call('del', KEYS[2])
        {WAIT_FOR_GO}
        return redis.call('rpush', KEYS[2], 'new')"""
    with Cluster(shards=3, replicas=0, single_endpoint=True) as cluster, ExitStack() as stack:
        source, target, third = map(cluster.primary_of, (B, C, A))
        lister, counter, runner, gate = (
            stack.enter_context(Client(node.host, node.port)) for node in (source, source, third, third)
        )
        lister.must("RPUSH", B, "old")
        target.request("CLUSTER", "SETSLOT", 3300, "IMPORTING", source.id)
        source.request("CLUSTER", "SETSLOT", 3300, "MIGRATING", target.id)
        runner.send("EVAL", code, 2, A, B)
        wait_for(lambda: "db0" not in source.request("INFO", "keyspace"))
        lister.send("CLUSTER", "GETKEYSINSLOT", 3300, 10)
        counter.send("CLUSTER", "COUNTKEYSINSLOT", 3300)
        wait_for(lambda: source.request("CLIENT", "LIST").count("keysinslot") == 2)
        gate.must("SUBSCRIBE", "go")
        assert (runner.reply(), lister.reply(), counter.reply()) == (1, [b"b"], 1)


def test_a_planned_failover_lets_a_script_that_has_written_end() -> None:
    code = f"""redis.call('incr', KEYS[1])
        {WAIT_FOR_GO}
        return redis.call('incr', KEYS[2])"""
    timeouts = {"cluster_node_timeout": 15_000, "cluster_manual_failover_timeout": 100_000}
    with Cluster(shards=2, replicas=1, single_endpoint=True, **timeouts) as cluster:
        primary = cluster.primary_of(A)
        [successor] = cluster.replicas_of(primary)
        with Client(primary.host, primary.port) as runner, Client(primary.host, primary.port) as gate:
            runner.send("EVAL", code, 2, A, B)
            wait_for(lambda: "db0" in primary.request("INFO", "keyspace"))
            successor.request("CLUSTER", "FAILOVER")
            wait_for(lambda: "Manual failover requested" in primary.log)
            gate.must("SUBSCRIBE", "go")
            assert runner.reply() == 1
            wait_for(lambda: successor.is_primary)
            assert runner("MGET", A, B) == [b"1", b"1"]


@pytest.mark.parametrize("switch", ["single_endpoint", pytest.param("endpoint", marks=pytest.mark.extended)])
def test_a_backup_has_no_half_of_a_transaction(tmp_path: Path, switch: str) -> None:
    with (
        Cluster(shards=3, replicas=0, cluster_node_timeout=15_000, **{switch: True}) as cluster,
        Client(cluster.nodes[0].host, cluster.nodes[0].endpoint_port or cluster.nodes[0].port) as client,
    ):
        place, saved = f"{cluster.nodes[1].host}:{cluster.nodes[1].port}", threading.Event()

        def count() -> None:
            while not saved.is_set():
                client.pipeline([("MULTI",), ("INCR", A), ("INCR", B), ("INCR", C), ("EXEC",)])

        client.must("MSET", A, 0, B, 0, C, 0)
        (thread := threading.Thread(target=count)).start()
        try:  # it warns if a node of a busy machine takes more than a second
            wait_for(lambda: "Warning" not in run_admin("backup", place, tmp_path, "--yes").stderr, 60)
        finally:
            saved.set()
            thread.join()
        client.must("FLUSHALL")
        assert run_admin("restore", place, tmp_path, "--yes").returncode == 0
        counts = client.must("MGET", A, B, C)
        assert counts == [counts[0]] * 3
        assert int(counts[0]) > 0
        for node in cluster.nodes:
            node.request("ACL", "SETUSER", "default", "-client|pause")
        warned = run_admin("backup", place, tmp_path, "--yes")
        assert (warned.returncode, "half of a transaction" in " ".join(warned.stderr.split())) == (0, True)


def test_the_limits_of_one_client_do_not_apply_between_nodes(tmp_path: Path) -> None:
    limits = {"proto_max_bulk_len": "1mb", "client_query_buffer_limit": "2mb", "maxmemory_clients": "3mb"}
    with (
        Cluster(
            shards=3, replicas=0, single_endpoint=True, client_output_buffer_limit="normal 1mb 0 0", **limits
        ) as cluster,
        Client(cluster.nodes[0].host, cluster.nodes[0].port) as client,
    ):
        for number in range(8):
            client.must("SADD", A, b"%d" % number * 700_000)
        script = (
            "redis.call('incr', KEYS[1]) return redis.call('sadd', KEYS[3], unpack(redis.call('smembers', KEYS[2])))"
        )
        assert client("EVAL", script, 3, B, A, C) == 8
        assert client("SUNIONSTORE", "{c}copy", A) == 8
        cluster.reshard(A, cluster.nodes[0])
        assert client("SCARD", A) == 8
        place = f"{cluster.nodes[0].host}:{cluster.nodes[0].port}"
        assert run_admin("backup", place, tmp_path, "--yes").returncode == 0
        client.must("FLUSHALL")
        assert run_admin("restore", place, tmp_path, "--yes").returncode == 0
        assert client("SCARD", A) == 8
        client.must("ACL", "SETUSER", "app", "on", "nopass", "~*", "+@all", "-@dangerous")
        client.must("AUTH", "app", "any")
        client.must("CLIENT", "CAPA", "unlimited")
        client.send_bytes(b"*2\r\n$4\r\nECHO\r\n$2000000\r\n")
        assert "invalid bulk length" in text_of(client.reply())


def test_an_added_node_gets_the_options_and_the_databases() -> None:
    with (
        Cluster(shards=2, replicas=0, single_endpoint=True, cluster_proxy_sentinel_names="web jobs") as cluster,
        Node(cluster_enabled="yes", cluster_port=free_port()) as new,
        new.client() as client,
    ):
        first = cluster.nodes[0]
        with redis.Redis(first.host, first.port, db=5) as plain:
            plain.mset({A: 1, B: 2})
        places = f"{new.host}:{new.port}", f"{first.host}:{first.port}"
        added = run_admin("add-node", *places, "--replica-of", places[1], "--yes")
        assert "takes over cluster-databases" in " ".join(added.stderr.split()), added.stderr
        wait_for(lambda: link_is_up(client))
        assert client.pipeline([("SELECT", 5), ("MGET", A, B)]) == ["OK", [b"1", b"2"]]
        assert len(client.must("SENTINEL", "masters")) == 2
        assert "cluster-proxy" not in run_admin("check", places[1]).stdout
        client.must("CONFIG", "SET", "cluster-proxy-cross-slot", "no")
        assert f"but no on {places[0]}" in " ".join(run_admin("check", places[1]).stdout.split())


def test_a_sentinel_client_finds_another_node_when_its_own_dies() -> None:
    with Cluster(shards=3, replicas=1, single_endpoint=True) as cluster:
        sentinel = Sentinel([(node.host, node.port) for node in cluster.nodes], min_other_sentinels=2)
        first = cluster.primary_of("mymaster")
        assert sentinel.discover_master("mymaster") == (first.host, first.port)
        assert sentinel.discover_slaves("mymaster") == [(node.host, node.port) for node in cluster.replicas_of(first)]
        witness = next(node for node in cluster.nodes if node is not first)
        with closing(sentinel.master_for("mymaster")) as client, Client(witness.host, witness.port) as listener:
            assert listener("SENTINEL", "get-master-addr-by-name", "other") is NULL_ARRAY
            assert len(listener.must("SENTINEL", "sentinels", "mymaster")) == 5
            assert "wrong number" in text_of(listener("SENTINEL", "failover", "mymaster"))
            listener.must("SUBSCRIBE", "+switch-master")
            client.mset({A: 1, B: 2, C: 3})
            assert client.wait(1, 10_000) == 1
            cluster.kill(first)
            cluster.wait_until_ok()
            assert listener.read()[-1].startswith(f"mymaster {first.host} {first.port} ".encode())
            assert client.mget(A, B, C) == [b"1", b"2", b"3"]
            assert client.execute_command("ROLE")[0] == b"master"
        for each in sentinel.sentinels:
            each.close()
        witness.request("CONFIG", "SET", "cluster-proxy", "no")
        with Client(witness.host, witness.port) as plain:
            assert text_of(plain("SENTINEL", "masters")).startswith("ERR unknown command 'SENTINEL'")


def test_a_node_saves_and_stops_while_a_script_is_suspended() -> None:
    with Cluster(shards=2, replicas=0, single_endpoint=True) as cluster:
        here, there = cluster.primary_of("b"), cluster.primary_of("a")
        with Client(here.host, here.port) as client:
            client.send("EVAL", "while true do redis.call('get', KEYS[2]) end", 2, "b", "a")
            wait_for(lambda: "cross_shard_locked_keys:1" in there.request("INFO"))
            here.request("SET", "{b}other", 1)
            here.request("BGSAVE")
            wait_for(lambda: "rdb_changes_since_last_save:0" in here.request("INFO"))
            assert here.terminate() == 0
        assert "Traceback" not in here.log
