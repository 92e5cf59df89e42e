"""A key that a failed MIGRATE has left on both nodes does not come back after it is deleted."""

import pytest

from shardkv.keyspace.slots import key_slot
from tests.support.any_cluster import any_cluster, ask
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire

SLOT = key_slot(b"b")
COPIED = [f"{{b}}copied:{number}" for number in range(500)]


@pytest.mark.parametrize("source_is_first", [False, True])
def test_the_target_drops_its_copies_and_keeps_the_keys_that_only_it_has(source_is_first):
    with any_cluster(Node, 2) as cluster:
        source, target = cluster.nodes
        ask(source, "MSET", "{b}moved", 1, *(word for key in COPIED for word in (key, 1)))
        ask(target, "CLUSTER", "SETSLOT", SLOT, "IMPORTING", ask(source, "CLUSTER", "MYID"))
        ask(source, "CLUSTER", "SETSLOT", SLOT, "MIGRATING", ask(target, "CLUSTER", "MYID"))
        ask(source, "MIGRATE", target.host, target.port, "{b}moved", 0, 20_000)
        ask(source, "MIGRATE", target.host, target.port, "", 0, 20_000, "COPY", "KEYS", *COPIED)  # as if it had failed
        for node in (source, target) if source_is_first else (target, source):
            ask(node, "CLUSTER", "SETSLOT", SLOT, "STABLE")
        wait_for(lambda: ask(target, "CLUSTER", "COUNTKEYSINSLOT", SLOT) == 1, 10, "the drop")
        ask(source, "DEL", *COPIED)
        cluster.move(SLOT, atomic=False)
        assert ask(target, "KEYS", "*") == [b"{b}moved"]
