"""What the end of a primary's lease means for the requests that are running or waiting."""

from contextlib import ExitStack, suppress

import pytest

import shardkv
from tests.support.processes import wait_for
from tests.support.slot_changes import ask, says
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: It computes for at least a node timeout.
SPIN = "local ends = os.clock() + 2 while os.clock() < ends do end"


def one_shard(**options):
    return shardkv.Cluster(
        shards=1,
        replicas=2,
        cluster_node_timeout=2000,
        cluster_busy_timeout=60_000,
        cluster_replica_no_failover="yes",
        **options,
    )


def test_a_script_that_outlasts_the_lease_runs_to_its_end():
    with one_shard(busy_reply_threshold=100) as cluster:
        primary = cluster.primary_of("b")
        script = f"redis.call('DECR', KEYS[1]) {SPIN} return redis.call('INCR', KEYS[1])"
        with Client(primary.host, primary.port, timeout=60) as client:
            assert client("EVAL", script, 1, "b") == 0


@pytest.mark.parametrize("durability", ["quorum", "local"])
def test_a_write_gets_its_turn_in_a_series_of_slow_reads(durability):
    """A request that the node has read waits for only one of them. A pause makes sure that it has read the write."""
    with one_shard(durability=durability, busy_reply_threshold=60_000) as cluster, ExitStack() as stack:
        primary = cluster.primary_of("b")
        reader, writer = (stack.enter_context(Client(primary.host, primary.port, timeout=60)) for _ in range(2))
        ask(primary, "CLIENT PAUSE 60000 WRITE")
        for _ in range(3):
            reader.send("EVAL", f"if redis.call('EXISTS', KEYS[1]) == 1 then return 1 end {SPIN} return 0", 1, "b")
        wait_for(lambda: says(primary, "INFO clients", "blocked_clients:1"))
        writer.send("INCR", "b")
        wait_for(lambda: says(primary, "INFO clients", "blocked_clients:2"))
        ask(primary, "CLIENT UNPAUSE")
        assert ([reader.read() for _ in range(3)], writer.read()) == ([0, 1, 1], 1)


@pytest.mark.parametrize(
    "next_in_multi", [None, "PING", "CLUSTER SAVECONFIG", "CONFIG SET cluster-migration-barrier 2"]
)
def test_a_primary_that_is_replaced_during_a_slow_write_does_not_acknowledge_it(next_in_multi):
    """Some commands run the cluster machine, which then notices the end of the lease before EXEC has its reply."""
    script = ("EVAL", f"redis.log(redis.LOG_WARNING, 'spinning') {SPIN} return redis.call('INCR', KEYS[1])", 1, "b")
    with shardkv.Cluster(shards=1, replicas=2, cluster_node_timeout=2000, busy_reply_threshold=60_000) as cluster:
        primary, reply = cluster.primary_of("b"), None
        replicas = cluster.replicas_of(primary)
        with Client(primary.host, primary.port, timeout=60) as client:
            if next_in_multi:
                assert client.pipeline([("MULTI",), script, next_in_multi.split()]) == ["OK", "QUEUED", "QUEUED"]
            client.send(*(["EXEC"] if next_in_multi else script))
            wait_for(lambda: "spinning" in primary.log, 30)
            primary.pause()
            [heir] = wait_for(lambda: [node for node in replicas if says(node, "INFO replication", "role:master")], 60)
            primary.resume()
            with suppress(ConnectionError):
                reply = client.read()
        assert reply is None or wait_for(lambda: says(heir, "GET b", "1"))


def test_a_primary_without_its_lease_refuses_writes_without_keys():
    with one_shard() as cluster:
        primary = cluster.primary_of("b")
        ask(primary, f"DEBUG PARTITION {' '.join(node.id for node in cluster.replicas_of(primary))}")
        wait_for(lambda: says(primary, "GET b", "CLUSTERDOWN"), 30)
        for request in ("FLUSHALL", "FUNCTION FLUSH", "EVAL return(redis.call('FLUSHDB')) 0", "FT.DICTADD d word"):
            assert says(primary, request, "CLUSTERDOWN"), request
        ask(primary, "DEBUG PARTITION")
        wait_for(lambda: says(primary, "FLUSHALL", "OK"), 30)


def test_a_busy_script_can_be_killed_after_its_transaction_has_outlasted_the_lease():
    with one_shard(busy_reply_threshold=2500) as cluster:
        primary = cluster.primary_of("b")
        with Client(primary.host, primary.port, timeout=60) as client:
            endless = "redis.log(redis.LOG_WARNING, 'endless') while true do end"
            client.pipeline([("MULTI",), ("EVAL", SPIN, 0), ("PUBLISH", "news", 1), ("EVAL", endless, 0)])
            with Client(primary.host, primary.port, timeout=60) as killer:
                client.send("EXEC")
                wait_for(lambda: "endless" in primary.log, 60)
                assert killer("SCRIPT", "KILL") == "OK"
