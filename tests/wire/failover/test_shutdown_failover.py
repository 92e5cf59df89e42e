"""A primary that is stopped lets a replica take over. The node timeout is so long that nothing else could."""

import signal
import time
from collections.abc import Callable
from contextlib import suppress
from itertools import count

import pytest

from tests.support.formed_clusters import id_of
from tests.support.processes import Node, wait_for
from tests.support.replication import replication
from tests.support.wire_replies import Refusal
from tests.wire.failover.one_shard import role, shard

pytestmark = pytest.mark.wire


@pytest.mark.parametrize(
    "stop", [signal.SIGTERM, *(pytest.param(way, marks=pytest.mark.extended) for way in (signal.SIGINT, "SHUTDOWN"))]
)
def test_the_replica_takes_over_with_every_write(cluster_nodes, stop: signal.Signals | str) -> None:
    primary, replica = shard(cluster_nodes, 2, shutdown_on_sigterm="failover", shutdown_on_sigint="now failover")
    acknowledged = 0
    with primary.client() as writer, primary.client() as admin, suppress(ConnectionError):
        for number in count():
            if number == 20:
                admin.send("SHUTDOWN", "FAILOVER") if stop == "SHUTDOWN" else primary.signal(stop)
            if isinstance(reply := writer("INCR", "count"), Refusal):
                assert reply.code == "MOVED"
                break
            acknowledged = reply
    assert primary.process.wait(30) == 0
    with replica.client() as client:
        wait_for(lambda: not isinstance(client("GET", "count"), Refusal))
        assert client("INCR", "count") == acknowledged + 1


@pytest.mark.extended
def test_a_frozen_replica_is_passed_over(cluster_nodes) -> None:
    primary, *replicas = shard(cluster_nodes, 3, shutdown_on_sigterm="failover")
    frozen, other = sorted(replicas, key=id_of)  # among equals, the smaller ID is asked first
    frozen.pause()
    assert primary.terminate(30) == 0
    assert role(other) == "master"


@pytest.mark.extended
def test_a_primary_stops_without_a_successor_and_keeps_its_data(cluster_nodes) -> None:
    primary, replica = shard(cluster_nodes, 2, shutdown_on_sigterm="save failover", cluster_replica_no_failover="yes")
    assert primary.terminate(30) == 0
    assert role(replica) == "slave"
    with primary.start().client() as client:
        wait_for(lambda: not isinstance(client("GET", "count"), Refusal), 30)
        assert client("GET", "count") == b"0"


def test_a_standalone_node_refuses_the_command_and_ignores_the_option(start_node: Callable[..., Node]) -> None:
    node = start_node(shutdown_on_sigterm="failover")
    with node.client() as client:
        assert client("SHUTDOWN", "FAILOVER") == Refusal("ERR SHUTDOWN FAILOVER is only supported in cluster mode.")
        assert client("SHUTDOWN", "ABORT", "FAILOVER") == Refusal("ERR syntax error")
    assert node.terminate() == 0


@pytest.mark.extended
def test_a_primary_that_has_paused_for_a_failover_sends_no_ping(cluster_nodes) -> None:
    """The successor might not get it, and the other nodes would then need a full sync."""
    primary, replica = shard(cluster_nodes, 2, repl_ping_replica_period=1, cluster_manual_failover_timeout=600_000)
    with primary.client() as owner, replica.client() as heir:
        wait_for(lambda: replication(heir)["master_link_status"] == "up", 60)
        heir.must("CLIENT", "PAUSE", 600_000, "WRITE")  # It cannot catch up.
        owner.must("SET", "count", 1)
        heir.must("CLUSTER", "FAILOVER")
        wait_for(lambda: "Manual failover requested" in primary.log, 60)
        offset = replication(owner)["master_repl_offset"]
        time.sleep(2.5)
        assert replication(owner)["master_repl_offset"] == offset
        heir.must("CLIENT", "UNPAUSE")
        wait_for(lambda: role(replica) == "master", 60)
