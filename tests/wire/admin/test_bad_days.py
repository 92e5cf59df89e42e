"""Three shards on three hosts in the production configuration get into trouble, and the operator pastes what ``check``
prints. Each diagnosis has one cause in at most ten lines, three commands are enough, and no write is lost.

These stories run without TLS. Those of ``tests/wire/manual/test_bad_days.py`` have it."""

import os
import re
import resource
import shutil
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
import redis
from shardkv_cli.survey.view import parse_nodes

from tests.support.processes import wait_for
from tests.support.production import Production
from tests.support.reboots import reboot

pytestmark = [pytest.mark.wire, pytest.mark.extended]

LONG = pytest.mark.long
BOTH_DURABILITIES = pytest.mark.parametrize("cluster", ["quorum", pytest.param("local", marks=LONG)], indirect=True)


class Shards(Production):
    has_tls = False

    def __init__(self, durability):
        super().__init__(durability=durability, enable_debug_command="yes")
        self.keys, self.commands = {}, []
        for number in (1, 1, 2, 2, 3, 3):
            self.add_host(number)

    def form(self):
        self.admin("create-cluster", *(node.place for node in self.hosts), "--replicas", 2, "--yes")
        self.write("first")

    def on(self, *numbers):
        return [node for node in self.hosts if int(node.host[-1]) in numbers]

    @property
    def seed(self):
        return self.hosts[0].place

    def application(self):
        return redis.RedisCluster.from_url(f"redis://{self.seed}", password=self.password)

    def write(self, prefix):
        """Write keys, and wait until all replicas have them."""
        self.wait_until_healthy()
        keys = {f"{prefix}:{number}": b"%d" % number for number in range(60)}
        with self.application() as client:
            client.mset_nonatomic(keys)
        self.keys |= keys
        wait_for(lambda: sum(node.ask("DBSIZE") for node in self.running()) == 3 * len(self.keys), 60)

    def assert_readable(self):
        with self.application() as client:
            assert client.mget_nonatomic(list(self.keys)) == list(self.keys.values())

    def diagnosis(self, effect, cause, seed=None):
        """Wait until check names this effect on clients and only this cause, and return its first command."""

        def is_named():
            time.sleep(1)  # Each check makes dozens of connections to the nodes.
            said = self.run_admin("check", seed or self.seed).stdout
            assert said.startswith(effect), said
            assert (said.count("Cause:"), cause in said, len(said.splitlines()) <= 10) == (1, True, True), said
            return said

        said = wait_for(is_named, 90)
        print(said)
        assert self.password not in said
        return next(line.strip() for line in said.splitlines() if re.match(" +(until|shardkv-admin|redis-cli) ", line))

    def shell(self, command):
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        variables = os.environ | {"PATH": path, "REDISCLI_AUTH": self.password}
        variables["XDG_STATE_HOME"] = str(self.folder / f"operator-{len(self.commands)}")  # each time another machine
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.Popen(["bash", "-c", command], cwd=self.folder, env=variables, text=True, **pipes)

    def with_new_hosts(self, command):
        def start(found):
            node = self.add_host(3 + int(found[1] or 1))
            node.start()
            return node.place

        return re.sub(r"NEW_HOST(\d?):\d+", start, command)

    def paste(self, command):
        self.commands.append(command)
        with self.shell(self.with_new_hosts(command)) as process:
            try:
                said = process.communicate("y\n", timeout=300)[0]
            finally:
                process.kill()
        print(said)
        assert process.returncode == 0, said
        return said

    def assert_recovered(self, shards=3):
        self.write("last")
        said = wait_for(lambda: self.admin("check", self.seed, "--data", "--timeout", 60), 120)
        assert f"by {shards} primaries with 2 replica(s) each" in said
        assert "losing" not in said
        assert len(self.commands) <= 3
        assert {node.ask("CONFIG", "GET", "durability")[1].decode() for node in self.running()} == {
            self.options["durability"]
        }
        self.assert_readable()


@pytest.fixture
def cluster(request, monkeypatch):
    for verb in ("CREATE_CLUSTER", "ADD_HOST", "RECOVER", "REMOVE_NODE", "REPLICATE", "RESYNC"):
        monkeypatch.setenv(f"SHARDKV_{verb}_TIMEOUT", "60")  # On a busy machine, a node can take seconds to answer.
    with Shards(getattr(request, "param", "quorum")) as cluster:
        yield cluster


def is_given_up(node):
    """A primary closes its clients' connections at that moment."""
    with suppress(ConnectionError):
        return b"phase:given-up" in node.ask("INFO")
    return False


def kill(nodes):
    """End them all at one moment, as far as they can tell."""
    for node in nodes:
        node.pause()
    for node in nodes:
        node.kill()


def start(nodes):
    for node in nodes:
        node.start()


def is_primary(node):
    return node.ask("ROLE")[0] == b"master"


@BOTH_DURABILITIES
def test_a_host_that_is_down_is_replaced_and_stays_out_if_it_boots_again(cluster):
    kill(cluster.on(3))
    cluster.paste(cluster.diagnosis("3 of 3 shards serve", "the host 127.0.0.3 (3 nodes) is unreachable."))
    cluster.assert_recovered()
    assert all("givenUp" in (node.folder / "nodes.conf").read_text() for node in cluster.on(1, 2))
    start(cluster.on(3))
    wait_for(lambda: all(map(is_given_up, cluster.on(3))), 60)
    kill(cluster.on(3))
    cluster.assert_readable()


@BOTH_DURABILITIES
def test_a_host_that_is_cut_off_is_named_from_both_sides(cluster):
    sides = cluster.on(1, 2), cluster.on(3)
    ids = [[node.ask("CLUSTER", "MYID") for node in side] for side in sides]
    for side, others in zip(sides, reversed(ids), strict=True):
        for node in side:
            assert node.ask("DEBUG", "PARTITION", *others) == "OK"
    for side in sides:
        command = cluster.diagnosis("3 of 3 shards serve", "cannot reach the host 127.0.0.3 (3 nodes)", side[0].place)
    assert "no host is given up" in cluster.admin("recover", cluster.seed, "--give-up", "127.0.0.3", "--yes", code=1)
    for node in cluster.hosts:
        assert node.ask("DEBUG", "PARTITION") == "OK"
    cluster.paste(command)
    cluster.assert_recovered()


@BOTH_DURABILITIES
def test_a_reinstalled_host_is_named_and_replaces_itself(cluster):
    kill(cluster.on(3))
    for node in cluster.on(3):
        shutil.rmtree(node.folder)
        node.folder.mkdir()
        node.start()
    wait_for(lambda: cluster.hosts[0].ask("CLUSTER", "NODES").count(b"noaddr") == 3, 60)
    cluster.paste(cluster.diagnosis("3 of 3 shards serve", "the host 127.0.0.3 (3 nodes) came back without"))
    cluster.assert_recovered()


@BOTH_DURABILITIES
def test_a_host_that_can_write_no_file_is_named(cluster):
    def limit(size):
        for node in cluster.on(3):
            resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

    primaries = list(filter(is_primary, cluster.hosts))
    limit(0)
    with ExitStack() as stack:
        for client in (stack.enter_context(node.client()) for node in primaries):
            key = next(key for key in "abc" if client("GET", key) is None)  # One of these is its own.
            client.send("EVAL", "redis.call('set', KEYS[1], 1) redis.call('del', KEYS[1])", 1, key)
        command = cluster.diagnosis("3 of 3 shards serve", "the host 127.0.0.3 (3 nodes) cannot write to disk")
    limit(resource.RLIM_INFINITY)
    cluster.paste(command)
    cluster.assert_recovered()


@BOTH_DURABILITIES
def test_one_command_reads_again_after_two_hosts_are_lost(cluster):
    kill(cluster.on(2, 3))
    command = cluster.diagnosis("3 of 3 shards refuse requests", "the hosts 127.0.0.2 and 127.0.0.3 (6 nodes) are")
    assert "127.0.0.3 do not answer" in cluster.admin("recover", cluster.seed, "--give-up", "127.0.0.2", code=1)
    cluster.paste(command)
    cluster.assert_readable()
    cluster.paste(cluster.diagnosis("3 of 3 shards refuse writes", "fewer than the 2 replica(s)"))
    cluster.assert_recovered()


def cut_power(cluster):
    """The third host stays down. The first host's disk has lost its last writes, so only the second has them."""
    for node in cluster.hosts:  # By default a primary syncs each write, and then no power cut can take one away.
        assert node.ask("CONFIG", "SET", "appendfsync", "everysec") == "OK"
    files = {file: file.stat().st_size for node in cluster.on(1) for file in node.folder.glob("*/*.incr.aof")}
    cluster.write("unsynced")
    kill(cluster.hosts)
    for file, size in files.items():
        os.truncate(file, size)
    for node in cluster.hosts:
        reboot(node.folder)
    start(cluster.on(1, 2))
    return cluster.diagnosis("3 of 3 shards refuse requests", "127.0.0.3 (3 nodes) is unreachable, and may have writes")


def test_after_a_power_cut_the_best_remaining_disks_are_kept(cluster):
    command = cut_power(cluster)
    lines = parse_nodes(cluster.hosts[0].ask("CLUSTER", "NODES").decode())
    lost = next(line.id for line in lines if line.slots and line.host == "127.0.0.3")
    replica = next(line.address for line in lines if line.primary == lost and line.host == "127.0.0.2")
    other = next(line.id for line in lines if line.slots and line.id != lost)
    for words in (["remove-node", replica, replica], ["replicate", replica, replica, other], ["resync", replica]):
        assert "may have the only copy" in cluster.admin(*words, "--yes", code=1)
    assert cluster.paste(command).count("continue from 127.0.0.2") == 3
    cluster.paste(cluster.diagnosis("3 of 3 shards serve", "fewer than the 2 replica(s)"))
    cluster.assert_recovered()


def test_a_host_that_returns_while_recover_asks_is_not_given_up(cluster):
    with cluster.shell(cut_power(cluster)) as process:
        assert any("are forgotten" in line for line in process.stdout)
        start(cluster.on(3))
        assert "no host is given up" in process.communicate("y\n", timeout=120)[0]
    cluster.assert_recovered()


@pytest.mark.parametrize(
    ("cluster", "step"),
    [
        ("quorum", "joins"),
        pytest.param("local", "becomes a replica", marks=LONG),
        pytest.param("quorum", "go from", marks=LONG),
    ],
    indirect=["cluster"],
)
def test_an_interrupted_add_host_is_finished_from_another_machine(cluster, step):
    new = cluster.with_new_hosts("NEW_HOST:1 NEW_HOST:2 NEW_HOST:3")
    with cluster.shell(f"exec shardkv-admin add-host {new} {cluster.seed} --yes") as process:
        assert any(line.startswith("Done:") and step in line for line in process.stdout)
        process.kill()
    cluster.paste(cluster.diagnosis("", "a change of hosts has begun"))
    cluster.assert_recovered(shards=4)
