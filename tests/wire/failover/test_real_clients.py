"""A short form of ``make clients``: the libraries that a stopping node has harmed most, and queue workers."""

import signal
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from tests.projects.clients.applications import PATIENCE, Applications, Habit, running
from tests.projects.clients.cluster_libraries import CLUSTER_LIBRARIES
from tests.projects.clients.clusters import Setup, Shardkv
from tests.projects.clients.workers import Workers
from tests.support.launched import LaunchedHost
from tests.support.processes import wait_for

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: Only the test ends a wait, so that it also passes on an overloaded machine.
PATIENT = "cluster-node-timeout 60000\ncluster-manual-failover-timeout 60000\nshutdown-timeout 600\n"


def stop_when_all_have_noticed(cluster: Shardkv, host: LaunchedHost, applications: Applications) -> None:
    host.launcher.send_signal(signal.SIGTERM)
    wait_for(lambda: cluster.primaries_on(host) == 0, PATIENCE)
    applications.go_on(8)
    for node in host.nodes:
        with suppress(OSError), cluster.connect(node) as client:
            client("CONFIG", "SET", "shutdown-timeout", 5)
    assert host.launcher.wait(PATIENCE) == 0


def test_the_restart_of_a_host_with_the_last_replicas_harms_no_client_and_loses_no_job(tmp_path) -> None:
    names = "redis-py old", "ioredis", "phpredis old"
    programs = {name: CLUSTER_LIBRARIES[name](Path(sys.prefix)) for name in names}
    with Shardkv(tmp_path, Setup(replicas=1), PATIENT) as cluster:
        cluster.form()
        with running(programs, cluster.access) as applications, Workers(cluster.connectors()) as workers:
            front = next(host for host in cluster.hosts if cluster.shards()[0][0] in host.nodes)
            cluster.hosts.sort(key=lambda host: host is front)  # The operator asks another host.
            stop_when_all_have_noticed(cluster, front, applications)
            applications.go_on()
            cluster.start(front)
            cluster.wait_until_healthy()
            applications.scan()
            assert (workers.take_lost(), bool(workers.done)) == (0, True)
    # With any server, the readers of phpredis fail while their replica is away.
    assert [harm for harm in applications.harm if (harm.client, harm.mode) != ("phpredis old", "replicas")] == []


def test_phpredis_survives_failovers_to_a_node_that_was_stopping_when_it_read_the_slot_map(tmp_path) -> None:
    programs = {"phpredis old": CLUSTER_LIBRARIES["phpredis old"](Path(sys.prefix))}
    with Shardkv(tmp_path, Setup(replicas=2), PATIENT) as cluster:
        cluster.form()

        def shard_of(node: str) -> list[str]:
            return next(shard for shard in cluster.shards() if node in shard)

        with running(programs, cluster.access, [Habit("default", ("incr",), 0.02, few_keys=True)]) as applications:
            first = cluster.shards()[0][0]
            host = next(host for host in cluster.hosts if first in host.nodes)
            cluster.hosts.sort(key=lambda each: each is host)  # The operator asks another host.
            stop_when_all_have_noticed(cluster, host, applications)
            cluster.start(host)
            cluster.wait_until_healthy()
            for node in (first, next(node for node in shard_of(first)[1:] if node != first)):
                with cluster.connect(node) as client:
                    client.must("CLUSTER", "FAILOVER")
                wait_for(lambda node=node: shard_of(node)[0] == node, PATIENCE)
                cluster.wait_until_healthy()
                applications.go_on(50)
    assert applications.harm == []
