"""The manual's procedures, run from its text on the production configuration while an application writes.

Each ends with a restart of all nodes, after which every acknowledged write must be there.
"""

import os
import shlex
import signal
import subprocess
from contextlib import ExitStack, contextmanager

import pytest

from tests.bench import restarts
from tests.released.released import LAST, source
from tests.support.manual import blocks
from tests.support.oracle import Redis88
from tests.support.processes import wait_for
from tests.support.production import APP, Production
from tests.support.replication import link_is_up
from tests.support.writers import Writer
from tests.wire.admin.following import read_until
from tests.wire.manual.operators_shell import operators_shell

pytestmark = [pytest.mark.wire, pytest.mark.extended]

#: Microseconds for each key of a snapshot, so that a sync takes a while.
SLOW_SYNC = {"rdb_key_save_delay": 2000}
BALLAST = 1000


def set_keys(client, numbers):
    return (number for number in numbers if client.must("SET", f"key:{number}", number))


@contextmanager
def writing(cluster, connect=None):
    """An application that writes new keys on ever new connections."""
    with Writer(connect or cluster.client, set_keys, batch=5, pause=0.05, reconnects=True) as application:
        application.goes_on()
        yield application
        application.goes_on()
        running = cluster.running()
        for host in running:
            host.signal(signal.SIGTERM)
        for host in running:
            assert host.process.wait(60) == 0
    for host in running:
        host.start()
    cluster.wait_until_healthy()
    with cluster.client() as client:
        values = client.pipeline(("GET", f"key:{number}") for number in application.numbers)
    assert values == [b"%d" % number for number in application.numbers]


def fill(cluster):
    with cluster.client() as client:
        client.must("MSET", *(word for number in range(BALLAST) for word in (f"ballast:{number}", number)))


def steps(page, heading):
    """The lines of the first procedure after a heading."""
    return blocks(page, "text", heading)[0].splitlines()


def edit(host, **options):
    """Replace options in a node's file."""
    given = {name.replace("_", "-"): value for name, value in options.items()}
    lines = [line for line in host.conf.read_text().splitlines() if line.partition(" ")[0] not in given]
    host.conf.write_text("\n".join([*lines, *(f'{name} "{value}"' for name, value in given.items()), ""]))


def a_replica(cluster):
    return next(host for host in cluster.running() if host is not cluster.primary())


def test_every_secret_changes_without_a_failed_write_although_a_node_crashes():
    with Production() as cluster, writing(cluster) as application:
        add, _, drop = steps("docs/security.md", "**A password.**")
        cluster.follow(add, {"NEW": "second-password"})
        cluster.password = "second-password"
        cluster.follow(drop, {"OLD": "first-password"})

        (reread,) = steps("docs/security.md", "**A certificate.**")
        old, new = cluster.authority, cluster.new_authority("second")
        for trusted, signing in (([old, new], old), ([old, new], new), ([new], new)):
            cluster.install(trusted, signing)
            cluster.follow(reread)

        for number, step in enumerate(steps("docs/security.md", "**The cluster's secret.**")):
            step = step.replace("NEW", "second-secret").replace("OLD", cluster.secret)
            words = shlex.split(step.partition("config set")[2])
            for host in cluster.hosts:
                edit(host, **dict(zip(words[::2], words[1::2], strict=True)))
            cluster.follow(step)
            if number == 1:
                application.goes_on()
                assert application.failures == 0
                crashed = a_replica(cluster)
                crashed.kill()
                assert "when it returns" in cluster.admin("config", cluster.primary().place, "set", "maxmemory", "1gb")
                crashed.start()
                cluster.wait_until_healthy()
        wait_for(lambda: crashed.ask("CONFIG", "GET", "maxmemory")[1] == b"%d" % 2**30)
        assert "requirepass is not in force" in crashed.log


@pytest.mark.long
def test_a_lost_password_is_replaced():
    with Production() as cluster, writing(cluster):
        cluster.admin("config", cluster.hosts[0].place, "setuser", "default", "resetpass", ">lost")
        host = cluster.hosts[0]
        text = host.conf.read_text()
        host.conf.write_text(f"{text}user rescue on >temporary ~* &* +@all\n")
        host.restart()
        cluster.follow(*steps("docs/security.md", "**A lost password.**"), {"TEMPORARY": "temporary", "NEW": "found"})
        cluster.password = "found"
        cluster.wait_until_healthy()
        host.conf.write_text(text)
        assert host.restart().ask("ACL", "USERS") == [APP[0].encode(), b"default"]
        cluster.wait_until_healthy()


@pytest.mark.long
def test_a_lost_primary_is_replaced_by_a_reused_host():
    with Production(**SLOW_SYNC) as cluster, writing(cluster):
        fill(cluster)
        lost, new = cluster.primary(), cluster.add_host()
        with new.start().client() as client:
            client.pipeline([("CLUSTER", "SHARE"), ("ACL", "SETUSER", "tester", "on"), ("CONFIG", "SET", "hz", 99)])
        new.kill()
        (new.folder / "nodes.conf").unlink()  # less than the manual says
        new.start()
        lost.kill()
        wait_for(lambda: any(host.ask("ROLE")[0] == b"master" for host in cluster.running() if host is not new), 60)
        places = {
            "10.0.0.5:{7000..7002}": new.place,
            "10.0.0.3": lost.host,
            "10.0.0.1:7000": cluster.running()[0].place,
        }
        cluster.follow("\n".join(steps("docs/operating.md", "## Replacing a host")), places)
        assert "warning" not in wait_for(lambda: cluster.admin("check", new.place), 90, "check passes")
        for host in cluster.running():
            assert (host.ask("ACL", "USERS"), host.ask("CONFIG", "GET", "hz")[1]) == ([b"app", b"default"], b"10")


@pytest.mark.long
def test_the_last_release_is_upgraded_node_by_node():
    cluster = Production(**SLOW_SYNC)
    folders = os.pathsep.join(str(source(LAST.commit) / folder) for folder in ("", "nodes", "cli"))
    for host in cluster.hosts:
        host.program = ("env", f"PYTHONPATH={folders}", *host.program)
    with cluster, writing(cluster) as application:
        fill(cluster)
        for host in sorted(cluster.hosts, key=lambda host: host is cluster.primary()):
            host.program = host.program[2:]
            assert host.terminate(60) == 0
            host.start()
            cluster.follow("\n".join(steps("docs/upgrading.md", "## Without downtime")))
            for each in cluster.hosts:  # Only a replica that is slower than the other may be outside the set.
                info = each.ask("INFO", "replication")
                assert b"durability_in_sync:0" not in info or b"durability_standby:1" in info
            application.goes_on()


@pytest.mark.long
def test_one_shard_grows_into_three():
    with Production(**SLOW_SYNC) as cluster, writing(cluster):
        fill(cluster)
        for port in (7001, 7002):
            for number in (1, 2, 3):
                cluster.add_host(number, port).start()
        added = {"10.0.0.{1,2,3}:{7001,7002}": " ".join(host.place for host in cluster.hosts[3:])}
        cluster.follow(blocks("docs/growing.md", "text", "## From one shard to three")[1], added)
        report = cluster.wait_until_healthy()
        assert "3 primaries with 2 replica(s) each" in report
        assert "warning" not in report
        assert len(cluster.hosts[0].ask("CLUSTER", "SHARDS")) == 3


@pytest.mark.long
def test_two_servers_move_into_the_cluster_that_has_a_greeting():
    commands = "\n".join(steps("docs/migration.md", "## Merging several servers"))
    options = {"save": "", "repl_diskless_sync_delay": 0}
    with Production() as cluster, Redis88(**options) as accounts, Redis88(**options) as carts:
        places = {"10.0.0.1:7000": cluster.primary().place}
        cluster.primary().ask("SET", "greeting", "hello")
        for name, server in (("ACCOUNTS", accounts), ("CARTS", carts)):
            places[f"{name}:6379"] = f"{server.host}:{server.port}"
            with server.client() as client:
                client.must("SET", name, 1)
        assert cluster.follow(commands, places).count("Nothing is missing") == 2
        assert set(cluster.primary().ask("KEYS", "*")) == {b"greeting", b"ACCOUNTS", b"CARTS"}


@pytest.mark.long
def test_an_application_moves_in_from_sentinel(tmp_path):
    copy, _, cut_over, _ = steps("docs/migration.md", "## From Redis with Sentinel")
    with Production() as cluster, ExitStack() as stack:
        old = stack.enter_context(Redis88(save="", repl_diskless_sync_delay=0, **SLOW_SYNC))
        replica = stack.enter_context(Redis88(save="", replicaof=(old.host, old.port)))
        (tmp_path / "sentinel.conf").write_text(f"sentinel monitor mymaster {old.host} {old.port} 1\n")
        sentinel = Redis88(bind=old.host)
        sentinel.program = (*sentinel.program, str(tmp_path / "sentinel.conf"), "--sentinel")
        with replica.client() as client:
            wait_for(lambda: link_is_up(client), 30)
        stack.enter_context(sentinel)
        places = {"OLD-PRIMARY:6379": f"{old.host}:{old.port}", "10.0.0.1:7000": a_replica(cluster).place}
        with (
            writing(cluster, lambda: old.client(timeout=120)) as application,
            operators_shell(cluster, f"exec {copy}", places) as running,
        ):
            kill = read_until(running, "To switch").partition("run: ")[2].strip()
            assert kill == cut_over.replace("PID", str(running.pid))
            subprocess.run(["sh", "-c", kill], check=True)
            assert "stop all Sentinels" in read_until(running, "no cutover took place")
            application.goes_on()
            sentinel.terminate()
            subprocess.run(["sh", "-c", kill], check=True)
            assert "Nothing is missing" in running.communicate(timeout=120)[0]
            for server in (old, replica):
                assert server.terminate(30) == 0
            application.connect = cluster.client


def test_a_rolling_restart_needs_no_full_sync():
    found = {figure.name: figure.ours for figure in restarts.restart_all(2)}
    assert found["acknowledged writes"] > 0
    assert (found["full syncs"], found["lost writes"]) == (0, 0)
