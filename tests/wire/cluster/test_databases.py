"""A cluster with numbered databases: replicas, both ways of moving a slot, and restarts keep the keys of each."""

from typing import Any

import pytest

from tests.support.formed_clusters import Start, admin, id_of, redis_cli
from tests.support.processes import Node, wait_for
from tests.wire.migration.filled_slots import OPTIONS, make

pytestmark = pytest.mark.wire

SLOT, TAG = 3300, "b"


def put(node: Node, databases: int) -> None:
    """The same key in each database, with the database's number as its value."""
    with node.client() as client:
        for number in range(databases):
            client.must("SELECT", number)
            client.must("SET", f"key{{{TAG}}}", number)


def read(node: Node, databases: int) -> list[Any]:
    """The key's value by database."""
    with node.client() as client:
        client.must("READONLY")
        values = []
        for number in range(databases):
            client.must("SELECT", number)
            values.append(client("GET", f"key{{{TAG}}}"))
        return values


def test_slots_move_with_the_keys_of_all_databases(cluster_nodes: Start) -> None:
    nodes = cluster_nodes(6, **OPTIONS, cluster_databases=3, appendonly="yes", appendfsync="always")
    make(nodes, "--replicas", 1)
    owner, target = nodes[0], nodes[1]
    with owner.client() as client:
        wait_for(lambda: client("WAIT", 1, 0) == 1, 20, "a replica of the owner")
    put(owner, 3)
    expected = [b"0", b"1", b"2"]
    replicas = nodes[3:]
    wait_for(lambda: [read(node, 3) for node in replicas].count(expected) == 1, 20, "the owner's replica has all")

    with owner.client() as client:
        client.must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", SLOT, SLOT, "NODE", id_of(target))
    wait_for(lambda: read(target, 3) == expected, 20, "the slot has moved as a whole")

    with target.client() as client, owner.client() as other:
        order = ("CLUSTER", "SETSLOT", SLOT, "IMPORTING", id_of(target))
        wait_for(lambda: other(*order) == "OK", 20, "the owner knows that it is none any more")
        client.must("SELECT", 1)
        client.must("CLUSTER", "SETSLOT", SLOT, "MIGRATING", id_of(owner))
        for number in range(3):
            client.must("SELECT", number)
            assert client.must("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 1
            assert client("MIGRATE", owner.host, owner.port, f"key{{{TAG}}}", number, 5000) == "OK"
            assert client.must("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 0
        other.must("CLUSTER", "SETSLOT", SLOT, "NODE", id_of(owner))
        client.must("CLUSTER", "SETSLOT", SLOT, "NODE", id_of(owner))
    assert read(owner, 3) == expected

    owner.kill()
    owner.start()
    wait_for(lambda: read(owner, 3) == expected or expected in [read(node, 3) for node in replicas], 30)


def test_redis_cli_moves_no_slot_that_has_keys_in_another_database(cluster_nodes: Start) -> None:
    owner, target, _ = nodes = cluster_nodes(3, **OPTIONS, cluster_databases=2)
    first = make(nodes)[0]
    reshard = ("--cluster", "reshard", first, "--cluster-from", id_of(owner), "--cluster-to", id_of(target))
    reshard += ("--cluster-slots", "1", "--cluster-yes")
    with owner.client() as client:
        client.must("SET", "{06S}", "in slot 0")
        client.must("SELECT", 1)
        client.must("SET", "{Qi}", "in slot 1")
        redis_cli(*reshard)
        assert "has keys in other databases" in redis_cli(*reshard, expect=1)
        assert client("GET", "{Qi}") == b"in slot 1"
    admin("fix", first, "--yes")
    with owner.client() as one, target.client() as other:
        assert other("GET", "{06S}") == b"in slot 0"
        assert b"in slot 1" in [each.pipeline([("SELECT", 1), ("GET", "{Qi}")])[1] for each in (one, other)]
