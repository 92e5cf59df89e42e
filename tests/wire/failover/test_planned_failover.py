"""A planned failover loses no acknowledged write, whether it has keys or not."""

import socket
from itertools import count

import pytest

import shardkv
from shardkv.errors import ReplyError
from tests.support.processes import wait_for
from tests.support.wire import Client

pytestmark = pytest.mark.wire


def library(name):
    return "FUNCTION", "LOAD", f"#!lua name={name}\nredis.register_function('{name}', function() return 1 end)"


def libraries(node):
    return {entry[1] for entry in node.request("FUNCTION", "LIST")}


def load_until_refused(node, prefix):
    """The names of the libraries that were acknowledged."""
    names = set()
    for number in count():
        try:
            names.add(node.request(*library(f"{prefix}{number}")))
        except ReplyError as error:
            refusal = error.code
            break
    assert refusal in ("READONLY", "NOREPLICAS")
    return names


@pytest.mark.parametrize("durability", ["local", "quorum"])
def test_cluster_failover_keeps_functions(durability):
    with shardkv.Cluster(shards=1, replicas=1, durability=durability) as cluster:
        old, new = cluster.nodes
        wait_for(lambda: old.request.pipeline([("SET", "key", 1)]) == ["OK"], 30)
        names = {old.request(*library("first"))}
        new.request("CLUSTER", "FAILOVER")
        names |= load_until_refused(old, "library")
        cluster.wait_until_ok()
        assert libraries(new) == names


def test_an_index_that_is_created_during_a_failover_is_on_every_shard():
    with shardkv.Cluster(shards=2, replicas=1, cluster_node_timeout=30_000) as cluster:
        asked, old, _, new = cluster.nodes
        assert asked.request("FT.CREATE", "first", "SCHEMA", "title", "TEXT") == "OK"
        new.request("CLUSTER", "FAILOVER")
        names, numbers = {"first"}, count()
        while old.request("ROLE")[0] == "master":
            name = f"index{next(numbers)}"
            [reply] = asked.request.pipeline([("FT.CREATE", name, "SCHEMA", "title", "TEXT")])
            if reply == "OK":
                names.add(name)
            else:  # a node that becomes a replica disconnects its blocked clients, other nodes among them
                assert "the request may have run on some shards only" in reply.text
        assert names <= set(new.request("FT._LIST"))


def test_a_failover_waits_for_a_migrate_under_way():
    with (
        shardkv.Cluster(shards=1, replicas=1, cluster_node_timeout=30_000) as cluster,
        socket.create_server(("127.0.0.1", 0)) as target,
    ):
        old, new = cluster.nodes
        old.request("SET", "key", 1)
        with Client(old.host, old.port) as mover:
            mover.send("MIGRATE", *target.getsockname(), "key", 0, 20_000)
            with target.accept()[0] as connection:
                assert connection.recv(1000)
                new.request("CLUSTER", "FAILOVER")
                wait_for(lambda: "Manual failover requested" in old.log)
                connection.sendall(b"+OK\r\n")
                assert mover.reply() == "OK"
        wait_for(lambda: new.has_taken(0))
        assert new.request("DBSIZE") == 0


@pytest.fixture
def pair():
    with shardkv.Server() as old, shardkv.Server() as new:
        new.request("REPLICAOF", old.host, old.port)
        wait_for(lambda: new.request("ROLE")[3] == "connected" and "state=online" in old.request("INFO", "replication"))
        yield old, new


def test_standalone_failover_keeps_functions(pair):
    old, new = pair
    names = {old.request(*library("first"))}
    old.request("FAILOVER")
    names |= load_until_refused(old, "library")
    assert new.request("ROLE")[0] == "master"
    assert libraries(new) == names


def test_a_forced_failover_ends_with_a_full_sync(pair):
    old, new = pair
    new.request("CLIENT", "PAUSE", 60_000, "WRITE")  # it applies nothing
    old.request("SET", "lost", 1)
    old.request("FAILOVER", "TO", new.host, new.port, "FORCE", "TIMEOUT", 1)
    wait_for(lambda: new.request("ROLE")[0] == "master")
    new.request("CLIENT", "UNPAUSE")
    new.request("SET", "kept", 1)
    wait_for(lambda: old.request.pipeline([("KEYS", "*")]) == [["kept"]])
    assert "master_failover_state:no-failover" in old.request("INFO", "replication")
