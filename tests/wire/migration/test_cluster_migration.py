"""CLUSTER MIGRATION, and other commands of Redis 8.10 in a cluster."""

from collections.abc import Iterator

import pytest

from shardkv.persist.rdb.payload import sealed
from tests.support.differential import requests_of
from tests.support.processes import Node, start_nodes, wait_for
from tests.support.replication import digests_agree, link_is_up, replication
from tests.support.slot_changes import hidden_keys, status
from tests.wire.disk.redis88_content import COMMON, REDIS_ONLY, contents
from tests.wire.migration.filled_slots import OPTIONS, counting, make

pytestmark = pytest.mark.wire


@pytest.fixture(scope="module")
def nodes() -> Iterator[list[Node]]:
    """Three primaries. The first has the slot of the tag b (3300), the second of c (7365), the third of a."""
    started = start_nodes(3, **OPTIONS)
    try:
        make(started)
        yield started
    finally:
        for node in started:
            node.stop()


def test_slots_are_imported_while_clients_write(nodes: list[Node]) -> None:
    with nodes[0].client() as source, nodes[1].client() as target:
        source.must("ARSET", "{b}array", 7, "x")
        assert "different source nodes" in target("CLUSTER", "MIGRATION", "IMPORT", 0, 0, 16000, 16000).text
        with counting(nodes[0], "b") as told:
            wait_for(lambda: len(told) == 50, 20)
            task = target.must("CLUSTER", "MIGRATION", "IMPORT", 3300, 3310, 5, 5)
            wait_for(lambda: all(status(side, task)["state"] == b"completed" for side in (target, source)), 20)
        assert {number: int(target.must("GET", f"{{b}}:{number}")) for number in told} == told
        assert target("ARGET", "{b}array", 7) == b"x"
        assert [status(side, task)["operation"] for side in (source, target)] == [b"migrate", b"import"]
        assert status(target, task)["slots"] == b"5-5 3300-3310"
        assert target("CLUSTER", "MIGRATION", "CANCEL", "ALL") == 0


def test_an_import_is_retried_until_it_succeeds_or_is_cancelled(nodes: list[Node]) -> None:
    with nodes[1].client() as source, nodes[0].client() as target:
        source.must("SET", "c", 1)
        source.must("ACL", "SETUSER", "default", "-cluster|syncslots")
        kept, dropped = (target.must("CLUSTER", "MIGRATION", "IMPORT", slot, slot) for slot in (7365, 7366))
        assert "overlapping" in target("CLUSTER", "MIGRATION", "IMPORT", 7360, 7365).text
        wait_for(lambda: b"NOPERM" in status(target, kept)["last_error"], 20)
        assert target("CLUSTER", "MIGRATION", "CANCEL", "ID", dropped) == 1
        source.must("ACL", "SETUSER", "default", "+@all")
        wait_for(lambda: status(target, kept)["state"] == b"completed", 20)
        assert (target("GET", "c"), status(target, dropped)["state"]) == (b"1", b"canceled")
        assert status(target, kept)["retries"] > 0
        target.must("CONFIG", "SET", "cluster-slot-stats-enabled", "mem")
        ((slot, metrics),) = target.must("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 7365, 7366)
        assert (slot, metrics) == (7365, [b"key-count", 1, b"memory-bytes", target("MEMORY", "USAGE", "c")])
        target.must("CONFIG", "SET", "cluster-slot-stats-enabled", "no")


def test_a_proxy_forwards_himport_and_blmovem(nodes: list[Node]) -> None:
    with nodes[0].client() as client:
        client.must("CONFIG", "SET", "cluster-proxy", "yes")
        client.must("HIMPORT", "PREPARE", "user", "name")
        assert client.pipeline([("HIMPORT", "SET", f"{{a}}{n}", "user", n) for n in range(2)]) == ["OK", "OK"]
        client.must("SET", "{a}text", "kept")
        assert client("HIMPORT", "SET", "{a}text", "user", 1).code == "WRONGTYPE"
        assert client("GET", "{a}text") == b"kept"
        assert client("HGETALL", "{a}1") == [b"name", b"1"]
        client.must("RPUSH", "{a}from", 1, 2)
        assert client.raw("BLMOVEM", "{a}from", "{a}to", "LEFT", "LEFT", 0.01, "EXACTLY", 3, "BULK") == b"*-1\r\n"
        assert client("BLMOVEM", "{a}from", "{a}to", "LEFT", "LEFT", 5, "EXACTLY", 2, "BULK") == [b"1", b"2"]
        client.must("CONFIG", "SET", "cluster-proxy", "no")


def test_a_bad_batch_of_keys_changes_nothing(nodes: list[Node]) -> None:
    with nodes[2].client() as owner, nodes[0].client() as target:
        target.must("CLUSTER", "SYNCSLOTS", "BEGIN", "job", owner.must("CLUSTER", "MYID"), "15495-15495")
        load, good = ("CLUSTER", "SYNCSLOTS", "LOAD", 0), sealed(b"\0\1a\1x")
        for bad in (b"", good[:-1], sealed(b"\0\1a\x3f"), sealed(b"\x63\1a"), sealed(b"\0\1b\1x")):
            assert target(*load, good, bad).text.startswith(("ERR Bad data format", "ERR a key of a slot"))
        assert hidden_keys(target) == 0
        assert target(*load, good) == "OK"
        assert hidden_keys(target) == 1


def test_resharding_as_redis_cli_8_10_does_moves_every_kind_of_value() -> None:
    """It checks that all nodes are 8.4 or later, starts one import with all ranges, and polls target and source until
    both report completion. Here the source loses its last slot and turns into a replica meanwhile."""
    options = OPTIONS | {"cluster_enabled": "yes", "appendonly": "yes", "proto_max_bulk_len": "1mb"}
    with Node(**options) as one, Node(**options) as two, one.client() as source, two.client() as target:
        source.must("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        source.must("CLUSTER", "MEET", two.host, two.port)
        wait_for(lambda: all(b"state:ok" in side.must("CLUSTER", "INFO") for side in (source, target)), 30)
        for words in requests_of((COMMON + REDIS_ONLY + "JSON.SET json $ [1]").replace("@", "{a}")):
            source.must(*words)
        source.pipeline([("SETRANGE", f"{{large}}{number}", 600_000, "x") for number in range(3)])
        source.must("MSET", *(f"{{b}}{number}" for number in range(400)))
        for side in (source, target):
            assert tuple(map(int, replication(side, "server")["redis_version"].split("."))) >= (8, 4, 0)
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 1)
        task = target.must("CLUSTER", "MIGRATION", "IMPORT", 0, 99, 100, 16383)
        wait_for(lambda: hidden_keys(target), 30)
        target.must("CLIENT", "PAUSE", 60_000, "WRITE")
        source.pipeline([("DEL", "{b}0"), ("APPEND", "{b}2", "x"), ("PERSIST", "one{a}"), ("SET", "new", 1)])
        wait_for(lambda: int(replication(source, "memory")["mem_cluster_slot_migration_output_buffer"]) > 0)
        target.must("CLIENT", "UNPAUSE")
        before = contents(source)
        assert int(replication(target, "memory")["mem_cluster_slot_migration_input_buffer_peak"]) > 0
        source.must("DEBUG", "SLOTMIGRATION", "PREVENT-PAUSE", 0)
        wait_for(lambda: all(status(side, task)["state"] == b"completed" for side in (target, source)), 30)
        assert contents(target) == before
        wait_for(lambda: link_is_up(source) and digests_agree(source, target), 30)
        assert status(source, task)["state"] == b"completed"
        target.must("DEBUG", "LOADAOF")
        assert contents(target) == before
