"""Search on a cluster answers as one node does, also after failovers, slot moves and the addition of nodes."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cache
from typing import Any

import pytest
from redis import ResponseError
from shardkv_testing.cluster import Cluster
from shardkv_testing.server import Server

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.types.search.shop import CREATE, ORDERED_REQUESTS, ask, at, fill, paged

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


def test_every_node_answers_as_a_single_one_would(cluster: Cluster) -> None:
    for node in cluster.nodes:
        assert answers(node) == expected()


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
        identity, address = at(new, "CLUSTER NODES").decode().split()[:2]
        at(old, f"CLUSTER MEET 127.0.0.1 {new.port} {address.split('@')[1].split(',')[0]}")
        wait_for(lambda: has_index(new, b"shop") and b"cluster_state:ok" in at(new, "CLUSTER INFO"), 60)
        wait_for(lambda: all(identity.encode() in at(node, "CLUSTER NODES") for node in cluster.nodes), 60)
        at(old, "FT.CREATE later PREFIX 1 later: SCHEMA t TEXT")
        assert has_index(new, b"later")

        at(new, "FT._DROPINDEXIFX shop")  # as if it had missed a change
        at(old, f"CLUSTER MIGRATESLOTS SLOTSRANGE {slot} {slot} NODE {identity}")
        wait_for(lambda: at(new, "KEYS item:1") and has_index(new, b"shop"), 60)
        assert answers(new) == answers(old) == expected()
