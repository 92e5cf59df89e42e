"""A slot keeps one owner when a side of its migration is replaced at the last moment. ``test_handover.py`` has the
other moments."""

import pytest

import shardkv
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.support.slot_changes import ask, open_slot, says, sides

pytestmark = [pytest.mark.wire, pytest.mark.extended]

SLOT = key_slot(b"b")


@pytest.fixture
def cluster():
    with shardkv.Cluster(shards=2, replicas=1, durability="quorum", cluster_node_timeout=30_000) as started:
        yield started


def test_the_sources_successor_does_not_claim_a_slot_that_a_frozen_target_has_taken(cluster):
    source, target = sides(cluster, "b")
    [successor] = cluster.replicas_of(source)
    ask(source, "SET b 1")
    open_slot(source, target, "b")
    ask(source, f"MIGRATE 127.0.0.1 {target.port} b 0 10000")
    ask(target, f"DEBUG PARTITION {source.id} {successor.id}; CLUSTER SETSLOT {SLOT} NODE {target.id}")
    target.pause()
    ask(source, f"CLUSTER SETSLOT {SLOT} NODE {target.id}")
    ask(successor, "CLUSTER FAILOVER")
    wait_for(lambda: says(successor, "ROLE", "master"))
    wait_for(lambda: says(successor, "GET b", f"MOVED {SLOT} 127.0.0.1:{target.port}"))
    target.resume()
