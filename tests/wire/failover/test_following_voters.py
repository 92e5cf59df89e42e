"""A cluster that redis-cli has formed from nodes with default options has voters that follow its primaries."""

import os
import re
import signal
from contextlib import ExitStack
from functools import partial

import pytest

from tests.support.any_cluster import ask
from tests.support.formed_clusters import addresses, admin, id_of, redis_cli
from tests.support.processes import Node, wait_for

pytestmark = pytest.mark.wire

KEYS = "bca"  #: one in each third of the slots


@pytest.fixture
def formed():
    """Three primaries, and the replica of each."""
    with ExitStack() as stack:
        nodes = [stack.enter_context(Node(cluster_enabled="yes", cluster_node_timeout=3000)) for _ in range(6)]
        redis_cli("--cluster", "create", *addresses(nodes), "--cluster-replicas", 1, "--cluster-yes")
        wait_for(
            lambda: all(b"durability_copies_in_sync:2" in ask(node, "INFO", "replication") for node in nodes[:3]), 60
        )
        until_voters(nodes, nodes[:3])
        for node, key in zip(nodes, KEYS, strict=False):
            wait_for(partial(ask, node, "SET", key, "kept"), 30)
        yield nodes[:3], [next(each for each in nodes[3:] if ask(each, "ROLE")[2] == node.port) for node in nodes[:3]]


def until_voters(nodes, voters):
    ids = sorted(id_of(voter).encode() for voter in voters)
    wait_for(lambda: all(ask(node, "CLUSTER", "VOTERS") == ids for node in nodes), 60)


def until_served(primaries):
    wait_for(lambda: all(ask(node, "GET", key) == b"kept" for node, key in zip(primaries, KEYS, strict=True)), 60)
    wait_for(lambda: all(ask(node, "SET", key, "kept") for node, key in zip(primaries, KEYS, strict=True)), 60)


def test_it_serves_while_most_primaries_are_up_and_after_a_restart_of_all(formed):
    primaries, replicas = formed
    primaries[0].kill()
    until_voters(replicas, [replicas[0], *primaries[1:]])
    primaries[1].kill()
    survivors = [*replicas[:2], primaries[2]]
    until_voters(replicas, survivors)
    replicas[2].kill()
    until_served(survivors)
    for node in survivors:
        node.kill()
    for node in survivors:
        node.start()
    until_served(survivors)
    assert b"cluster_voters_follow_primaries:1" in ask(survivors[0], "CLUSTER", "INFO")
    assert ask(survivors[0], "CONFIG", "GET", "durability") == [b"durability", b"quorum"]


def test_each_primary_may_stop_right_after_its_failover(formed):
    primaries, replicas = formed
    for primary in primaries:
        primary.terminate()
    until_served(replicas)
    until_voters(replicas, replicas)


def test_each_primary_may_be_reset_right_after_its_failover(formed):
    primaries, replicas = formed
    for replica in replicas:
        assert ask(replica, "CLUSTER", "FAILOVER") == "OK"
    for primary in primaries:
        wait_for(lambda primary=primary: ask(primary, "ROLE")[0] == b"slave", 30)
        assert ask(primary, "CLUSTER", "RESET", "HARD") == "OK"
    until_served(replicas)


def stall_after_a_full_sync(replica):
    ask(replica, "CONFIG", "SET", "rdb-key-save-delay", 600_000_000)
    ask(replica, "CLUSTER", "RESYNC")
    wait_for(lambda: b"aof_rewrite_in_progress:1" in ask(replica, "INFO", "persistence"), 30)
    wait_for(lambda: b"master_link_status:up" in ask(replica, "INFO", "replication"), 30)


def let_it_rewrite(replica):
    ask(replica, "CONFIG", "SET", "rdb-key-save-delay", 0)
    os.kill(int(re.findall(r"rewriting started by pid (\d+)", replica.log)[-1]), signal.SIGKILL)


def test_a_waiting_failover_ends_with_its_client_or_at_its_deadline(formed):
    _, (replica, *_) = formed
    stall_after_a_full_sync(replica)
    with replica.client() as leaving:
        leaving.send("CLUSTER", "FAILOVER")
        wait_for(lambda: b"blocked_clients:1" in ask(replica, "INFO", "clients"))
    wait_for(lambda: b"blocked_clients:0" in ask(replica, "INFO", "clients"))
    with replica.client(timeout=90) as client:
        assert "still writing its AOF" in client("CLUSTER", "FAILOVER").text
    let_it_rewrite(replica)
    wait_for(lambda: b"durability_in_sync:1" in ask(replica, "INFO", "replication"), 30)
    assert "Manual failover" not in replica.log


def test_a_failover_waits_until_its_replica_has_rewritten_its_aof_after_a_full_sync(formed):
    (primary, *_), (replica, *_) = formed
    stall_after_a_full_sync(replica)
    with replica.client() as client:
        client.send("CLUSTER", "FAILOVER")
        wait_for(lambda: b"blocked_clients:1" in ask(replica, "INFO", "clients"))
        assert ask(primary, "SET", KEYS[0], "kept") == "OK"
        let_it_rewrite(replica)
        assert client.reply() == "OK"
    wait_for(lambda: ask(replica, "ROLE")[0] == b"master", 30)
    assert "Manual failover" in replica.log


def test_takeover_is_enough_after_the_loss_of_all_primaries(formed):
    primaries, replicas = formed
    for primary in primaries:
        primary.kill()
    for replica in replicas[:2]:
        assert ask(replica, "CLUSTER", "FAILOVER", "TAKEOVER") == "OK"
    until_served(replicas)  # The two elect the third.
    until_voters(replicas, replicas)


def test_the_survivor_of_a_cluster_without_replicas_can_be_flushed_and_reset(cluster_nodes):
    survivor, *lost = nodes = cluster_nodes(3, appendonly="yes", cluster_node_timeout=2000)
    redis_cli("--cluster", "create", *addresses(nodes), "--cluster-yes")
    wait_for(lambda: b"durability_copies_in_sync:1" in ask(survivor, "INFO", "replication"), 60)
    wait_for(partial(ask, survivor, "SET", "b", 1), 30)
    for node in lost:
        node.kill()
    wait_for(lambda: b"durability_state:refusing" in ask(survivor, "INFO", "replication"), 30)
    assert [ask(survivor, "FLUSHALL"), ask(survivor, "DBSIZE"), ask(survivor, "CLUSTER", "RESET")] == ["OK", 0, "OK"]


def test_recover_continues_with_one_shard_and_two_replicas(formed):
    primaries, replicas = formed
    survivors = [*replicas[:2], primaries[2]]
    for node in (*primaries[:2], replicas[2]):
        node.kill()
    wait_for(lambda: b"cluster_state:fail" in ask(primaries[2], "CLUSTER", "INFO"), 30)
    admin("recover", *addresses(primaries[2:]), "--give-up", "127.0.0.1", "--yes")
    until_served(survivors)
    until_voters(survivors, survivors)
