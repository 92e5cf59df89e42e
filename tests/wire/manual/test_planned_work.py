"""Planned work on the cluster of docs/deploying.md costs no request, no message, no alert and no warning."""

import os
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from shardkv.state.replication.departure import QUIET_MS
from tests.released.released import LAST, source
from tests.support.launched import GROWING, LaunchedHost
from tests.support.manual import blocks
from tests.support.processes import wait_for
from tests.support.production import PAGE
from tests.wire.manual.applications import Applications, Failure
from tests.wire.manual.monitored import PATIENCE, Monitored
from tests.wire.manual.periodic_client import Unreachable

pytestmark = pytest.mark.wire

CHECK = blocks(PAGE, "text", "## Upgrading to a new version")[1]
SPREAD = blocks(GROWING, "text", "## Spreading the primaries")[0]
ADD_PASSWORD, _, DROP_PASSWORD = blocks("docs/security.md", "text", "**A password.**")[0].splitlines()
#: The seconds between two readings of the slot map by Redisson.
PERIOD = 5
LIBRARIES = ("redis-py", "ioredis", "node-redis")


def create_with_last_release(cluster: Monitored) -> list[LaunchedHost]:
    folders = os.pathsep.join(str(source(LAST.commit) / folder) for folder in ("", "nodes", "cli"))
    hosts = [cluster.host(f"10.0.0.{number}") for number in (1, 2, 3)]
    for host in hosts:
        host.prefix = "env", f"PYTHONPATH={folders}"
    cluster.metrics_scheme = "http"  # The last release has no other.
    cluster.follow_certificates()
    cluster.start(*hosts)
    cluster.create()
    return hosts


@contextmanager
def step(name: str, cluster: Monitored, most_syncs: int = 0) -> Iterator[None]:
    """Afterwards ``check`` has no warning, and no node has had more than so many full syncs."""
    began, before = time.monotonic(), cluster.full_syncs()
    print(f"{time.strftime('%X')} {name}", flush=True)
    yield
    assert "warning" not in (said := cluster.wait_until_healthy()), said
    syncs = cluster.full_syncs() - before
    print(f"{name}: {time.monotonic() - began:.1f} s, {syncs.total()} full syncs")
    assert max(syncs.values(), default=0) <= most_syncs, syncs


def restart(cluster: Monitored, host: LaunchedHost) -> None:
    host.stop()
    cluster.start(host)
    cluster.follow(CHECK)


def fail_over(cluster: Monitored, host: LaunchedHost) -> None:
    for primary, *_ in cluster.shards():
        if primary in host.nodes:
            cluster.admin("failover", cluster.seed, primary, "--yes")


def upgrade(cluster: Monitored, applications: Applications) -> None:
    for host in cluster.hosts:
        host.prefix = ()
        restart(cluster, host)
    cluster.metrics_scheme = "https"
    cluster.update_prometheus()
    cluster.follow(SPREAD)
    applications.go_on()


def grow_and_shrink(cluster: Monitored, applications: Applications, fourth: LaunchedHost) -> None:
    """The fourth host brings another shard. It still runs afterwards."""
    shards = len(cluster.shards())
    with step("add-host", cluster, most_syncs=1):
        cluster.start(fourth)
        cluster.admin("add-host", *fourth.nodes, cluster.seed, "--yes")
    assert len(cluster.shards()) == shards + 1
    applications.go_on()
    with step("remove-host", cluster, most_syncs=1):
        cluster.admin("remove-host", cluster.seed, fourth.ip, "--yes")
    assert len(cluster.shards()) == shards


def wait_until_no_alert_is_pending(cluster: Monitored) -> None:
    """An alert fires only after minutes, but is pending as soon as Prometheus has seen its cause."""
    for series in ("up", "job:shardkv_hosts:count"):
        wait_for(lambda query=f"max(timestamp({series})) > {time.time()}": cluster.query(query), PATIENCE)
    wait_for(lambda: not cluster.query("ALERTS"), PATIENCE, "no alert is pending")


@pytest.mark.long
def test_an_upgrade_and_all_other_planned_work_cost_nothing(tmp_path):
    with Monitored(tmp_path) as cluster, ExitStack() as stack, ExitStack() as with_old_password:
        hosts = create_with_last_release(cluster)
        stack.enter_context(cluster.prometheus(waits_in_seconds=False))
        applications = with_old_password.enter_context(Applications(cluster, PERIOD, LIBRARIES))

        with step("upgrade", cluster):
            upgrade(cluster, applications)

        with step("password", cluster):
            old, new = cluster.password, "second-password"
            cluster.follow(ADD_PASSWORD.replace("HOST:PORT", cluster.seed).replace("NEW", new))
            cluster.password = new
            harm = applications.harm()
            applications = stack.enter_context(Applications(cluster, PERIOD, LIBRARIES))
            with_old_password.close()
            cluster.follow(DROP_PASSWORD.replace("HOST:PORT", cluster.seed).replace("OLD", old))

        with step("planned failover", cluster):
            fail_over(cluster, hosts[0])
            applications.go_on()
            cluster.follow(SPREAD)

        with step("rolling restart", cluster):
            for host in hosts:
                restart(cluster, host)
            cluster.follow(SPREAD)

        with step("reshard", cluster):
            (first, *_), (second, *_), _ = cluster.shards()
            cluster.admin("reshard", first, "--from", first, "--to", second, "--slots", 1500, "--yes")

        grow_and_shrink(cluster, applications, removed := cluster.host("10.0.0.4"))
        wait_until_no_alert_is_pending(cluster)
        removed.stop()
        harm += applications.harm()
        assert not harm, "\n".join(map(str, harm))
        assert cluster.query('max_over_time(ALERTS{alertstate="firing"}[1d])') == []


def is_excused(harm: object) -> bool:
    """A node rightly exits if an overloaded machine has kept the client from using it."""
    error = harm.error if isinstance(harm, Failure) else None
    return isinstance(error, Unreachable) and error.silence > QUIET_MS / 1000 / 2


@pytest.mark.extended
def test_a_failover_a_restart_and_a_change_of_hosts_cost_nothing(tmp_path):
    """The cluster is small, its timeouts are long, and the tool orders the failover. So this also passes on an
    overloaded machine."""
    lines = "cluster-node-timeout 10000\ncluster-manual-failover-timeout 60000\nshutdown-timeout 600\n"
    with Monitored(tmp_path, lines) as cluster:
        first, *_ = hosts = [cluster.host(f"10.0.0.{number}", nodes) for number, nodes in ((1, 1), (2, 2), (3, 2))]
        cluster.follow_certificates()
        cluster.start(*hosts)
        cluster.admin("create-cluster", *(node for host in hosts for node in host.nodes), "--replicas", 2, "--yes")
        with Applications(cluster, period=1, libraries=["redis-py"]) as applications:
            with step("failover and restart", cluster):
                fail_over(cluster, first)
                restart(cluster, first)
                cluster.follow(SPREAD)
            grow_and_shrink(cluster, applications, removed := cluster.host("10.0.0.4", 1))
            removed.stop()
            harm = [each for each in applications.harm() if not is_excused(each)]
    assert not harm, "\n".join(map(str, harm))
