"""Search on a cluster answers as one node does, also after failovers, slot moves and the addition of nodes."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from typing import Any
from uuid import uuid4

import pytest
from redis import ResponseError
from shardkv_testing.cluster import Cluster
from shardkv_testing.server import Server

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.types.search.shop import CREATE, ORDERED_REQUESTS, ask, at, fill, paged, pairs

pytestmark = pytest.mark.wire

SIZE = 200
OPTIONS: dict[str, Any] = {"search_timeout": 0, "cluster_node_timeout": 15_000}


def answers(node: Any) -> dict[str, Any]:
    with node.client(protocol=2) as client:
        found = {line: ask(client, line)[: -1 if "HYBRID" in line else None] for line in ORDERED_REQUESTS}  # no times
        return found | {"cursor": sorted(row[b"id"] for row in paged(client, "* LOAD 1 @id"))}


@cache
def expected() -> dict[str, Any]:
    single = shardkv.InProcess(search_timeout=0)
    with single.client() as client:
        ask(client, CREATE)
        fill(client, SIZE)
    return answers(single)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(shards=3, replicas=1, **OPTIONS) as started, started.client() as client:
        at(started.primary_of("a"), CREATE)
        fill(client, SIZE)
        wait_for(lambda: all(has_index(node, b"shop") for node in started.nodes), 60)
        yield started


def has_index(node: Server, name: bytes) -> bool:
    return name in at(node, "FT._LIST")


def join(cluster: Cluster, new: Server) -> str:
    """Add a primary without slots, and return its id."""
    identity, address = at(new, "CLUSTER NODES").decode().split()[:2]
    at(cluster.nodes[0], f"CLUSTER MEET 127.0.0.1 {new.port} {address.split('@')[1].split(',')[0]}")
    wait_for(lambda: has_index(new, b"shop") and b"cluster_state:ok" in at(new, "CLUSTER INFO"), 60)
    wait_for(lambda: all(identity.encode() in at(node, "CLUSTER NODES") for node in cluster.nodes), 60)
    return str(identity)


def test_every_node_answers_as_a_single_one_would(cluster: Cluster) -> None:
    for node in cluster.nodes:
        assert answers(node) == expected()


def test_a_cluster_client_can_route_a_hybrid_query(cluster: Cluster) -> None:
    line = next(line for line in ORDERED_REQUESTS if "HYBRID" in line)
    with cluster.client(protocol=2) as client:
        assert ask(client, line)[:-1] == expected()[line]


@pytest.mark.parametrize("kind", ["SEARCH", "AGGREGATE"])
def test_a_profile_has_a_part_for_each_shard(cluster: Cluster, kind: str) -> None:
    profile = pairs(at(cluster.nodes[0], f"FT.PROFILE shop {kind} QUERY * LIMIT 0 1")[1])
    counts = [pairs(pairs(shard)[b"Iterators profile"])[b"Counter"] for shard in profile[b"Shards"]]
    assert (len(counts), sum(counts)) == (3, SIZE)


def test_changes_of_definitions_reach_all_primaries(cluster: Cluster) -> None:
    first, second, third = (cluster.primary_of(key) for key in "abc")
    at(first, "FT.CREATE notes PREFIX 1 note: SCHEMA t TEXT")
    at(second, "FT.ALTER notes SCHEMA ADD n NUMERIC")
    at(third, "FT.SYNUPDATE notes 1 cat kitten")
    at(first, "FT.ALIASADD current notes")
    assert at(second, "FT.DICTADD pets dog cat") == 2
    for key in "abc":
        at(cluster.primary_of(key), f"HSET note:{{{key}}} t cat n 1")
    assert at(third, "FT.SEARCH current 'kitten @n:[1 1]' LIMIT 0 0") == [3]
    assert at(first, "FT.DICTDUMP pets") == [b"cat", b"dog"]
    with pytest.raises(ResponseError, match="already exists"):
        at(second, "FT.CREATE notes SCHEMA t TEXT")
    at(second, "FT.DROPINDEX notes DD")
    assert not any(has_index(node, b"notes") or at(node, "KEYS note:*") for node in (first, second, third))


def test_the_rights_of_the_user_hold_on_all_shards(cluster: Cluster) -> None:
    node, login = cluster.primary_of("a"), {"username": "reader", "password": "secret"}
    at(node, "ACL SETUSER reader on >secret %R~item:* +@search +@connection")
    assert at(node, "FT.AGGREGATE shop * LIMIT 0 0", **login) == [SIZE]
    for line in ("FT.DROPINDEX shop DD", "FT.CREATE all SCHEMA t TEXT", "_FT.DEFINE FT.DROPINDEX shop"):
        with pytest.raises(ResponseError, match="permissions"):
            at(node, line, **login)
    assert at(node, "FT.AGGREGATE shop * LIMIT 0 0") == [SIZE]


def test_a_query_waits_until_every_shard_has_indexed_its_existing_keys(cluster: Cluster) -> None:
    with cluster.client() as client, client.pipeline() as pipeline:
        for number in range(1500):
            pipeline.hset(f"old:{number}", "n", number)
        pipeline.execute()
    with cluster.primary_of("a").client(protocol=2) as client, client.pipeline(transaction=False) as pipeline:
        ask(pipeline, "FT.CREATE old PREFIX 1 old: SCHEMA n NUMERIC")
        ask(pipeline, "FT.SEARCH old * LIMIT 0 0")
        ask(pipeline, "FT.DROPINDEX old DD")
        assert pipeline.execute()[1] == [1500]


def test_a_temporary_index_lives_while_any_shard_uses_it(cluster: Cluster) -> None:
    nodes = busy, quiet, _ = [cluster.primary_of(key) for key in "abc"]
    at(quiet, "HSET used:{b} t cat")
    for name, seconds in (("used", 2), ("unused", 3)):
        at(busy, f"FT.CREATE {name} PREFIX 1 {name}: TEMPORARY {seconds} SCHEMA t TEXT")

    def write_until_the_other_expires() -> bool:
        at(busy, "HSET used:{a} t dog")
        return not has_index(quiet, b"unused")

    wait_for(write_until_the_other_expires, 60)
    assert at(quiet, "FT.SEARCH used * LIMIT 0 0") == [2]
    wait_for(lambda: not any(has_index(node, b"used") or at(node, "KEYS used:*") for node in nodes), 60)


def test_results_stay_whole_after_a_slot_move_and_a_failover(cluster: Cluster) -> None:
    source = cluster.primary_of("item:199")
    target = next(node for node in map(cluster.primary_of, "abc") if node is not source)
    with source.client(protocol=2) as client:
        reading = paged(client, "* LOAD 1 @id")
        first = next(reading)
        cluster.reshard("item:199", target)
        assert sorted(row[b"id"] for row in (first, *reading)) == expected()["cursor"]
    assert answers(source) == expected()
    assert answers(cluster.failover("item:199")) == expected()


def test_a_node_that_joins_later_gets_the_definitions() -> None:
    with (
        Cluster(2, 0, **OPTIONS) as cluster,
        Server(cluster_enabled=True, **OPTIONS) as new,
        cluster.client() as client,
    ):
        old, slot = cluster.primary_of("item:1"), key_slot(b"item:1")
        at(old, CREATE)
        fill(client, SIZE)
        identity = join(cluster, new)
        at(old, "FT.CREATE later PREFIX 1 later: SCHEMA t TEXT")
        assert has_index(new, b"later")

        at(new, "FT._DROPINDEXIFX shop")  # as if it had missed a change
        at(old, f"CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {identity}")
        wait_for(lambda: at(new, "KEYS item:1") and has_index(new, b"shop"), 60)
        assert answers(new) == answers(old) == expected()


def test_every_key_is_counted_once_while_migrate_moves_it() -> None:
    with Cluster(1, 0, **OPTIONS) as cluster, Server(cluster_enabled=True, **OPTIONS) as target:
        [source], slot, keys = cluster.nodes, key_slot(b"a"), [f"{{a}}{number}" for number in range(150)]
        at(source, "FT.CREATE shop SCHEMA t TEXT")
        identity = join(cluster, target)
        with source.client() as client, ThreadPoolExecutor(1) as pool:
            for key in keys:
                client.hset(key, "t", "cat")
            at(target, f"CLUSTER SETSLOT {slot} IMPORTING {at(source, 'CLUSTER MYID').decode()}")
            at(source, f"CLUSTER SETSLOT {slot} MIGRATING {identity}")
            moves = [pool.submit(client.migrate, "127.0.0.1", target.port, key, 0, 60_000) for key in keys[1:]]
            while not moves[-1].done():
                assert [at(node, "FT.SEARCH shop cat LIMIT 0 0") for node in (source, target)] == [[len(keys)]] * 2
            at(source, "_SHARDPAUSE first 60000")
            last = pool.submit(client.migrate, "127.0.0.1", target.port, keys[0], 0, 60_000)
            wait_for(lambda: at(source, f"_SHARDPAUSE {uuid4()} 1") < 0, 60)  # later readers queue behind it
            assert at(source, "DBSIZE") == 1
            at(source, "_SHARDPAUSE first 50")  # the reader never ends its pause
            last.result()
        assert (at(source, "DBSIZE"), at(source, "FT.SEARCH shop cat LIMIT 0 0")) == (0, [len(keys)])


@pytest.mark.long
@pytest.mark.parametrize("shards", [2, 3], ids=["no majority", "majority"])
def test_a_frozen_shard_makes_a_definition_fail_everywhere(shards: int) -> None:
    with Cluster(shards, 0, cluster_node_timeout=2000) as cluster:
        cluster.pause(cluster.nodes[1])
        with cluster.nodes[0].client(socket_timeout=60) as client, pytest.raises(ResponseError, match="is down"):
            ask(client, CREATE)
        cluster.heal()
        assert not any(has_index(node, b"shop") for node in cluster.nodes)
