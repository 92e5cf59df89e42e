"""``launch`` on each host and ``create-cluster``, with no options but addresses and a password, give a safe cluster."""

import signal
import subprocess
import sys
from contextlib import suppress

import pytest
from shardkv_cli.launcher.processes import read_record

from tests.support.forks import run_admin
from tests.support.ports import free_run_of_ports
from tests.support.processes import wait_for
from tests.support.wire import Client

pytestmark = [pytest.mark.wire, pytest.mark.extended]

PASSWORD = "a-password"


class Hosts:
    """Each host is a loopback address with a launcher of its own."""

    def __init__(self, folder):
        self.folder, self.port = folder, free_run_of_ports(2)

    def launch(self, number, *options, nodes=1):
        ip = f"127.0.0.1{number}"
        words = ["launch", "--detach", "--nodes", nodes, "--port", self.port, "--dir", self.folder / str(number)]
        words += ["--bind", ip, "--bind-source-addr", ip, *options]
        command = [sys.executable, "-m", "shardkv_cli.node", *map(str, words)]
        return subprocess.run(command, capture_output=True, text=True, check=True).stderr

    def launch_all(self, *numbers, nodes=1):
        return [self.launch(number, "--requirepass", PASSWORD, nodes=nodes) for number in numbers]

    def place(self, number, node=0):
        return f"127.0.0.1{number}:{self.port + node}"

    def secret(self, number):
        return (self.folder / str(number) / "cluster-secret").read_text()

    def admin(self, *words, code=0):
        done = run_admin(*words, REDISCLI_AUTH=PASSWORD, XDG_STATE_HOME=str(self.folder))
        assert done.returncode == code, done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def ask(self, number, *words):
        with Client(f"127.0.0.1{number}", self.port) as client:
            client.must("AUTH", PASSWORD)
            return client(*words)

    def kill(self):
        for folder in self.folder.iterdir():
            with suppress(NotADirectoryError):
                if record := read_record(folder):
                    record.stop(signal.SIGKILL, 30)


@pytest.fixture
def hosts(tmp_path):
    yield (made := Hosts(tmp_path))
    made.kill()


def test_three_hosts_keep_a_write_when_all_are_killed_and_take_a_fourth(hosts):
    said = hosts.launch_all(1, 2, 3)[0]
    assert f"Other hosts must reach the ports {hosts.port} and {hosts.port + 10000}." in said
    places = [hosts.place(number) for number in (1, 2, 3)]
    assert "will survive the loss of any one host" in hosts.admin("create-cluster", *places, "--dry-run")
    assert len({hosts.secret(number) for number in (1, 2, 3)}) == 3
    hosts.admin("create-cluster", *places, "--yes")
    assert hosts.secret(1) == hosts.secret(2) == hosts.secret(3)
    assert hosts.ask(1, "SET", "order", "paid") == "OK"
    said = wait_for(lambda: hosts.admin("check", places[0]), 60)
    assert "a power cut loses none" in said
    assert "so a failover loses none" in said
    assert "served by 1 primaries with 2 replica(s) each" in said

    hosts.kill()
    assert "Other hosts" not in hosts.launch_all(1, 2, 3, 4)[0]
    wait_for(lambda: hosts.admin("check", places[0]), 90)
    assert b"paid" in [hosts.ask(number, "GET", "order") for number in (1, 2, 3)]

    hosts.admin("add-host", hosts.place(4), places[0], "--replace", "127.0.0.13", "--yes")
    assert hosts.secret(4) == hosts.secret(1)
    assert b"durability_derived:1" in hosts.ask(4, "INFO", "replication")


def test_a_launch_without_a_password_says_that_other_hosts_need_one(hosts):
    assert "For a cluster of several hosts, give each the same --requirepass." in hosts.launch(1)


def test_the_secret_of_another_cluster_is_not_replaced(hosts):
    hosts.launch_all(1, 2, 3, nodes=2)
    hosts.launch_all(4)
    hosts.admin("create-cluster", hosts.place(1), hosts.place(2), hosts.place(3), "--yes")
    said = hosts.admin("create-cluster", hosts.place(4), hosts.place(2, 1), hosts.place(3, 1), "--yes", code=1)
    assert "give all nodes the same one" in said
    assert hosts.secret(1) == hosts.secret(2) == hosts.secret(3) != hosts.secret(4)
