"""The production configuration of the manual on three hosts: an operator's changes under load, and lost hosts."""

from __future__ import annotations

import shutil
import ssl
import threading
from contextlib import ExitStack, contextmanager
from itertools import count

import pytest

from tests.support.certificates import Authority
from tests.support.forks import run_admin
from tests.support.ports import free_ports
from tests.support.processes import Node, wait_for, wait_for_data
from tests.support.wire import Client
from tests.wire.test_manual import blocks

pytestmark = [pytest.mark.wire, pytest.mark.extended]


class Host(Node):
    """A node from the manual's file, on a loopback address of its own and with free ports."""

    def __init__(self, number, operator):
        self.host, self.operator = f"127.0.0.{number}", operator
        port, self.endpoint = free_ports(2)
        own = dict.fromkeys(("bind", "bind-source-addr", "cluster-announce-ip"), self.host)
        # The machine may be too busy for the manual's node timeout.
        super().__init__(tls_port=port, endpoint_port=self.endpoint, metrics_port=0, cluster_node_timeout=4000, **own)
        self.port, self.options["port"] = port, 0
        self.program = (*Node.program, str(operator.folder / "node.conf"))
        self.place = f"{self.host}:{port}"

    def connect(self, port, *login):
        client = Client(self.host, port, tls=self.operator.context)
        client.must("AUTH", *login)
        return client

    def ask(self, *words):
        with self.connect(self.port, self.operator.password) as client:
            return client(*words)

    def answers(self):
        try:
            with Client(self.host, self.port, tls=self.operator.context) as client:
                return bool(client("PING"))
        except OSError:
            return False


class Operator:
    """The files of all nodes and of the clients, and shardkv-admin."""

    def __init__(self, folder):
        self.folder, self.password = folder, "change-me"
        (text,) = blocks("docs/configuring.md", "ini")
        (folder / "node.conf").write_text(text.replace("/etc/shardkv", str(folder)))
        self.old, self.new = (self._authority(name) for name in ("old", "new"))
        self.install([self.old], self.old)

    def _authority(self, name):
        (self.folder / name).mkdir()
        return Authority(self.folder / name)

    def install(self, trusted, signing):
        (self.folder / "ca.crt").write_bytes(b"".join(each.file.read_bytes() for each in trusted))
        for file, name in zip(signing.issue("node"), ("node.crt", "node.key"), strict=True):
            shutil.copy(file, self.folder / name)
        context = ssl.create_default_context(cafile=self.folder / "ca.crt")
        context.load_cert_chain(self.folder / "node.crt", self.folder / "node.key")
        self.context = context

    def admin(self, verb, *words, code=0):
        files = {"--cacert": "ca.crt", "--cert": "node.crt", "--key": "node.key"}
        tls = [word for option, name in files.items() for word in (option, self.folder / name)]
        done = run_admin(verb, "--tls", *tls, "--password", self.password, *words)
        assert code in (done.returncode, None), done.stdout + done.stderr
        return " ".join((done.stdout + done.stderr).split())

    def wait_until_healthy(self, host):
        wait_for(
            lambda: "Healthy" in (said := self.admin("check", host.place, code=None)) and "warning" not in said, 60
        )


@contextmanager
def load(hosts):
    """Writes on ever new connections to all endpoint ports, none of which may fail."""
    stop, faults = threading.Event(), []

    def write():
        try:
            for number in count(1):
                host = hosts[number % len(hosts)]
                with host.connect(host.endpoint, "app", "app-secret") as client:
                    assert client("INCR", "writes") == number
                if stop.wait(0.02):
                    return
        except Exception as fault:
            faults.append(fault)

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
    assert faults == []


def test_secrets_change_under_load_and_changes_reach_a_host_that_was_down(tmp_path):
    operator = Operator(tmp_path)
    admin = operator.admin
    with ExitStack() as stack:
        hosts = [stack.enter_context(Host(number, operator)) for number in (1, 2, 3)]
        place = hosts[0].place
        admin("create-cluster", *(host.place for host in hosts), "--replicas", 2, "--yes")
        admin("config", place, "setuser", "app", "on", ">app-secret", "~*", "&*", "+@all", "-@admin")
        operator.wait_until_healthy(hosts[0])

        with load(hosts):
            admin("config", place, "setuser", "default", ">new")
            operator.password = "new"
            admin("config", place, "setuser", "default", "<change-me")

            secret, accepted = "cluster-auth-secret", "cluster-auth-secret-accepted"
            for words in ((accepted, "next"), (secret, "next", accepted, "change-me-too"), (accepted, "")):
                admin("call", place, "config", "set", *words)
            conf = tmp_path / "node.conf"
            conf.write_text(conf.read_text().replace("change-me-too", "next"))

            old, new = operator.old, operator.new
            for trusted, signing in (([old, new], old), ([old, new], new), ([new], new)):
                operator.install(trusted, signing)
                admin("call", place, "config", "set", "tls-cert-file", tmp_path / "node.crt")

        primary = next(host for host in hosts if host.ask("ROLE")[0] == b"master")
        away, other = (host for host in hosts if host is not primary)
        written = primary.ask("GET", "writes")
        away.kill()
        assert f"{away.place} cannot be reached" in admin("check", primary.place, code=1)
        assert "when it returns" in admin("config", other.place, "set", "maxmemory", "1gb")
        admin("config", other.place, "setuser", "app", "resetpass", ">changed")
        away.start()
        wait_for_data(lambda: away.ask("ACL", "LIST") == other.ask("ACL", "LIST"))
        operator.wait_until_healthy(away)
        wait_for(lambda: "durability_copies_in_sync:3" in primary.ask("INFO", "replication").decode())

        primary.kill()
        with away.connect(away.endpoint, "app", "changed") as client:
            assert client("GET", "writes") == written
        assert away.ask("CONFIG", "GET", "maxmemory")[1] == b"%d" % 2**30
        assert f"{primary.place} cannot be reached" in admin("check", away.place, code=1)
