"""A slot keeps one owner when a side of its migration is replaced at the last moment. ``tests/sim`` has the other
moments."""

from __future__ import annotations

import pytest

import shardkv
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import key_slot
from tests.support.processes import wait_for
from tests.support.wire import Client
from tests.wire.test_migration_changes import ask, sides, state
from tests.wire.test_migration_state import open_slot

pytestmark = [pytest.mark.wire, pytest.mark.extended]

SLOT = key_slot(b"b")
LONGER_THAN_PINGS = 200
"""Bytes of the stream: a slot state has more."""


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


def test_the_source_waits_for_the_successor_of_a_target_that_dies_as_it_takes_the_slot(cluster):
    source, target = sides(cluster, "b")
    [successor] = cluster.replicas_of(target)
    ask(successor, "CLIENT PAUSE 60000 WRITE")  # it does not acknowledge that its primary is about to take the slot
    ask(source, f"CLUSTER MIGRATESLOTS SLOTSRANGE {SLOT} {SLOT} NODE {target.id}")
    wait_for(lambda: unapplied(successor) > LONGER_THAN_PINGS)
    with Client(source.host, source.port) as reader:
        reader.send("GET", "b")
        target.pause()
        ask(successor, "CLIENT UNPAUSE")
        wait_for(lambda: not unapplied(successor))
        target.kill()
        ask(successor, "CLUSTER FAILOVER FORCE")
        assert f"MOVED {SLOT} 127.0.0.1:{successor.port}" in str(reader.read())
    wait_for(lambda: state(source) == "success")


def says(node, request, text):
    """A new primary disconnects the clients whose replies have waited too long for it to lead."""
    try:
        return text in str(ask(node, request))
    except ReplyError as error:
        return text in error.text
    except ConnectionError:
        return False


def unapplied(replica):
    info = dict(line.split(":", 1) for line in ask(replica, "INFO replication").splitlines() if ":" in line)
    return int(info["slave_read_repl_offset"]) - int(info["slave_repl_offset"])
