"""The copy with the most writes wins, however the primary has lost them."""

import os
import shutil
from contextlib import suppress

import pytest

import shardkv
from shardkv.errors import ReplyError
from tests.support.processes import Node, wait_for
from tests.support.reboots import reboot

pytestmark = [pytest.mark.wire, pytest.mark.extended]

TAGS = ("b", "c", "a")
"""One for each of three shards."""


def write(node, tag, numbers):
    for number in numbers:
        node.request("SET", f"{{{tag}}}{number}", number)


def is_linked(nodes):
    return any("master_link_status:up" in node.request("INFO", "replication") for node in nodes)


def is_loading(node):
    with suppress(ConnectionError):
        return "loading:1" in node.request("INFO", "persistence")


def aof_of(node):
    return max(node.folder.glob("appendonlydir/*.incr.aof"))


def has_aof(node):
    info = node.request("INFO", "persistence")
    return "aof_rewrite_in_progress:0" in info and "aof_rewrite_scheduled:0" in info


@pytest.mark.parametrize("durability", ["local", pytest.param("quorum", marks=pytest.mark.long)])
def test_after_a_power_cut_the_longest_aof_of_each_shard_wins(durability):
    """Of 30 writes, the disks of primary and replica keep 10 and 20, 20 and 10, and all."""
    with shardkv.Cluster(
        shards=3, replicas=1, appendonly="yes", durability=durability, cluster_node_timeout=10_000
    ) as cluster:
        shards = [(primary, *cluster.replicas_of(primary)) for primary in map(cluster.primary_of, TAGS)]
        wait_for(lambda: all(map(has_aof, cluster.nodes)))
        sizes = {}
        for count in (10, 20, 30):
            for tag, (primary, replica) in zip(TAGS, shards, strict=True):
                write(primary, tag, range(count - 10, count))
                wait_for(lambda replica=replica, count=count: replica.request("DBSIZE") == count)
                sizes |= {(node, count): aof_of(node).stat().st_size for node in (primary, replica)}
        for node in cluster.nodes:
            node.pause()
        for nodes, kept in zip(shards, ((10, 20), (20, 10), (30, 30)), strict=True):
            for node, count in zip(nodes, kept, strict=True):
                node.kill()
                os.truncate(aof_of(node), sizes[node, count])
                reboot(node.folder)
        for node in [*(replica for _, replica in shards), *(primary for primary, _ in shards)]:
            node.restart()
        wait_for(lambda: all(map(is_linked, shards)), 40)
        assert [[node.request("DBSIZE") for node in nodes] for nodes in shards] == [[20, 20], [20, 20], [30, 30]]
        assert [primary.is_primary for primary, _ in shards] == [False, True, True]


def test_keys_that_have_expired_do_not_make_an_old_snapshot_newer():
    with shardkv.Cluster(shards=1, replicas=1, cluster_node_timeout=30_000) as cluster:
        primary = cluster.primary_of("b")
        [replica] = cluster.replicas_of(primary)
        for node in cluster.nodes:
            node.request("CONFIG", "SET", "repl-ping-replica-period", 3600)
        primary.request("DEBUG", "SET-ACTIVE-EXPIRE", 0)
        primary.request("SET", "expired" * 100, 1, "PX", 1)
        primary.request("SAVE")
        write(primary, "b", [1])
        wait_for(lambda: replica.request("DBSIZE") == 2)
        primary.kill()
        primary.restart()
        wait_for(lambda: is_linked([primary]), 40)
        wait_for(lambda: "cluster_state:ok" in replica.request("CLUSTER", "INFO"), 20)
        assert replica.request("GET", "{b}1") == "1"


def test_a_replica_does_not_copy_a_new_node_at_the_address_of_its_primary():
    with shardkv.Cluster(shards=1, replicas=1, cluster_node_timeout=30_000) as cluster:
        primary = cluster.primary_of("b")
        [replica] = cluster.replicas_of(primary)
        write(primary, "b", [1])
        wait_for(lambda: replica.request("DBSIZE") == 1)
        primary.kill()
        for path in primary.folder.glob("nodes.conf*"):
            path.unlink()
        primary.restart()
        wait_for(lambda: "another node at its address" in replica.log or is_linked([replica]), 40)
        assert replica.request("DBSIZE") == 1


def test_a_node_that_is_loading_does_not_deny_the_functions_that_it_has_yet_to_load():
    options = {"single_endpoint": True, "key_load_delay": 20_000}
    with shardkv.Cluster(shards=2, replicas=0, **options) as cluster:
        node = cluster.primary_of("b")
        node.request("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() return 1 end)")
        node.request("MSET", *(word for number in range(500) for word in (f"{{b}}{number}", 1)))
        node.request("SAVE")
        node.kill()
        node.begin()
        wait_for(lambda: is_loading(node))
        with pytest.raises(ReplyError, match="LOADING"):
            node.request("FCALL", "f", 2, "a", "b")


def test_a_primary_that_loads_keys_of_all_foreign_slots_keeps_them_and_answers():
    with Node(cluster_enabled="yes") as owner, Node(cluster_enabled="yes", save="") as node:
        with owner.client() as client, node.client() as other:
            client.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
            client.must("CLUSTER", "MEET", node.host, node.port)
            wait_for(lambda: b"0-16383" in other("CLUSTER", "NODES"))
            other.must("CLUSTER", "SAVECONFIG")
        node.kill()
        with Node(enable_debug_command="yes") as alone, alone.client() as client:
            client.must("DEBUG", "POPULATE", 50_000)
            client.must("SAVE")
            shutil.copy(alone.folder / "dump.rdb", node.folder)
        with node.start().client() as client:
            assert client("DBSIZE") == 50_000
            assert client("CLUSTER", "NODES").count(b"-<-") > 15_000
        assert node.log.count("I have keys") == 1
