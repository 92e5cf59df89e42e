"""A replica gives up its data only for those of a confirmed primary."""

import pytest

import shardkv
from tests.support.forks import run_admin
from tests.support.processes import wait_for
from tests.support.slot_changes import ask

pytestmark = [pytest.mark.wire, pytest.mark.extended]


def test_a_full_sync_waits_for_the_primarys_lease_and_check_says_so():
    with shardkv.Cluster(shards=3, replicas=1, cluster_replica_no_failover="yes") as cluster:
        first, second = cluster.primary_of("b"), cluster.primary_of("c")
        [replica] = cluster.replicas_of(first)
        wait_for(lambda: ask(first, "SET b 1; WAIT 1 1000") == 1, 30)
        cluster.partition([second, replica])
        wait_for(lambda: "shardkv_phase:awaiting-lease" in ask(second, "INFO server"), 30)
        ask(replica, f"CLUSTER REPLICATE {second.id}")
        wait_for(lambda: "may not replace a replica's data now" in replica.log, 30)
        assert ask(replica, "DBSIZE") == 1
        said = " ".join(run_admin("check", f"{second.host}:{second.port}", "--json").stdout.split())
        assert f"{replica.port} keeps its data until its primary {second.host}:{second.port} is confirmed: most" in said
        cluster.heal()
        wait_for(lambda: "master_link_status:up" in ask(replica, "INFO replication"), 60)
        assert ask(replica, "DBSIZE") == 0
