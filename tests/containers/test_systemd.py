"""The units under systemd do what docs/containers.md, docs/deploying.md and docs/upgrading.md say."""

import re
import ssl
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from random import Random
from typing import Final

import pytest

from tests.containers.hosts import UNIT, Host
from tests.containers.tools import PATIENCE
from tests.support import production
from tests.support.certificates import Authority
from tests.support.launched import CREATE_THREE_SHARDS, INSTALL
from tests.support.manual import blocks
from tests.support.namespaces import Network
from tests.support.processes import wait_for
from tests.support.production import APP, CREATE
from tests.support.wire import Client

SIDES: Final = ("left", "right", "third")
#: A million values of this size make a gigabyte.
VALUE: Final = Random(0).randbytes(540).hex()
PASSWORD: Final = "first-password"
LONGEST_WAIT: Final = 0.5
INSTALL_FILES: Final = "install -m 600 -o shardkv /srv/files/* /etc/shardkv"


@pytest.fixture
def network() -> Iterator[Network]:
    with Network("third", "clients") as network, network.inside("clients"):
        yield network


def test_the_manual_installs_a_node_that_outlives_restarts_a_crash_and_a_reboot(
    network: Network, tmp_path: Path
) -> None:
    host = Host(network, "left", tmp_path)

    def ask(*words: object) -> object:
        with Client(host.address, 7000) as client:
            client.must("AUTH", PASSWORD)
            return client(*words)

    with host.booted():
        edits = f"/^cluster-/d; /^min-replicas/d; s/change-me/{PASSWORD}/"
        host.install(f"sed -i '{edits}' /etc/shardkv/7000.conf")
        assert ask("INCR", "starts") == 1
        assert b"shardkv_data_plane:compiled" in ask("INFO", "server")
        assert "Read-only file system" in ask("CONFIG", "REWRITE").text

        drop_in = host.root / f"etc/systemd/system/{UNIT}.service.d/override.conf"
        drop_in.parent.mkdir()
        drop_in.write_text(blocks("docs/containers.md", "ini", "## systemd")[0])
        host.shell(f"systemctl daemon-reload && systemctl restart {UNIT}")
        assert ask("CONFIG", "SET", "maxmemory-samples", 7) == "OK"
        assert ask("CONFIG", "REWRITE") == "OK"
        assert ask("INCR", "starts") == 2

        host.shell(f"systemctl kill --signal KILL {UNIT}")
        wait_for(lambda: (host.show("NRestarts"), host.show("SubState")) == ("1", "running"), PATIENCE, "the restart")
        assert ask("INCR", "starts") == 3

        ask("CONFIG", "SET", "rdb-key-save-delay", 60_000_000)
        ask("BGSAVE")
        host.shell(f"systemctl stop {UNIT}")
        assert host.show("Result") == "success"
        assert "signal 15" not in host.log
        assert "final RDB snapshot" not in host.log
    with host.booted():
        wait_for(lambda: host.show("SubState") == "running", PATIENCE, "the start")
        assert ask("INCR", "starts") == 4
        assert ask("CONFIG", "GET", "maxmemory-samples") == [b"maxmemory-samples", b"7"]


class Writer(threading.Thread):
    """A client that has all addresses. It writes ``batch`` new keys every 10 ms. When its connection fails, it sends
    them again to the next address, as client libraries do."""

    def __init__(self, number: int, batch: int, addresses: list[str], tls: ssl.SSLContext) -> None:
        super().__init__()
        self._number, self._batch, self._addresses, self._tls = number, batch, addresses, tls
        self._turn = number
        self._client: Client | None = None
        self.stopping = threading.Event()
        self.acknowledged: list[str] = []
        self.errors: Counter[str] = Counter()
        self.longest_wait = 0.0

    def run(self) -> None:
        while not self.stopping.wait(0.01):
            keys = [f"written:{self._number}:{len(self.acknowledged) + each}" for each in range(self._batch)]
            began = time.monotonic()
            while not self._write(keys) and not self.stopping.wait(0.002):
                self.longest_wait = max(self.longest_wait, time.monotonic() - began)
            self.longest_wait = max(self.longest_wait, time.monotonic() - began)
        self._disconnect()

    def _write(self, keys: list[str]) -> bool:
        try:
            if self._client is None:
                self._client = Client(self._addresses[self._turn % 3], 6379, tls=self._tls)
                self._client.must("AUTH", *APP)
            replies = self._client.pipeline([["SET", key, VALUE[:100]] for key in keys])
        except OSError:
            self._disconnect()
            self._turn += 1
            return False
        self.errors.update(str(reply) for reply in replies if reply != "OK")
        self.acknowledged += keys
        return True

    def _disconnect(self) -> None:
        if self._client is not None:
            self._client.close()
        self._client = None

    def stop(self) -> None:
        self.stopping.set()
        self.join()


def copy_production_files(host: Host, configuration: str, authority: Authority) -> None:
    """Put the production configuration and the certificates where ``INSTALL_FILES`` finds them."""
    files = host.root / "srv/files"
    files.mkdir()
    (files / configuration).write_text(production.configuration("/etc/shardkv", PASSWORD))
    (files / "ca.crt").write_bytes(authority.file.read_bytes())
    for name in ("node", "client"):
        for suffix, file in zip(("crt", "key"), authority.issue(name), strict=True):
            (files / f"{name}.{suffix}").write_bytes(file.read_bytes())


def test_three_hosts_with_a_gigabyte_restart_in_turn_under_writes(network: Network, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    tls = authority.client()
    tls.check_hostname = False  # as redis-cli
    hosts = [Host(network, side, tmp_path) for side in SIDES]
    commands = re.sub(
        r"10\.0\.0\.(\d)", lambda found: hosts[int(found[1]) - 1].address, CREATE.partition("redis-cli")[0]
    ).replace("change-me", PASSWORD)
    *settings, create, add_user, check = commands.splitlines()

    def admin(command: str) -> str:
        return hosts[0].shell("\n".join(["cd /etc/shardkv", *settings, command]))

    def connect(host: Host, port: int, *login: str) -> Client:
        client = Client(host.address, port, tls=tls, timeout=PATIENCE)
        client.must("AUTH", *login)
        return client

    def is_primary(host: Host) -> bool:
        with connect(host, 7000, PASSWORD) as client:
            return bool(client.must("ROLE")[0] == b"master")

    with ExitStack() as stack:
        for host in hosts:
            copy_production_files(host, "7000.conf", authority)
            stack.enter_context(host.booted())
            host.install(INSTALL_FILES)
        admin(f"{create} --yes\n{add_user}")
        with connect(hosts[0], 6379, *APP) as client:
            for first in range(0, 1_000_000, 200):
                client.must("MSET", *(word for key in range(first, first + 200) for word in (f"key:{key}", VALUE)))
        wait_for(lambda: admin(check), PATIENCE, "the cluster is healthy")

        addresses = [host.address for host in hosts]
        writers = [Writer(number, batch, addresses, tls) for number, batch in enumerate((1, 1, 1, 10, 10, 10))]
        for writer in writers:
            writer.start()
            stack.callback(writer.stop)
        # First the replicas and then the primary, as the manual says; then twice more whichever is the primary.
        waits = []
        for host in [*sorted(hosts, key=is_primary), None, None]:
            host = host or next(filter(is_primary, hosts))
            role, began = "primary" if is_primary(host) else "replica", time.monotonic()
            host.shell(f"systemctl restart {UNIT}")
            wait_for(lambda: admin(check), PATIENCE, "the cluster is healthy")
            waits.append(max(writer.longest_wait for writer in writers))
            print(f"the {role} is back after {time.monotonic() - began:.1f} s; the longest wait was {waits[-1]:.3f} s")
            for writer in writers:
                writer.longest_wait = 0.0
        assert all(writer.is_alive() for writer in writers)
        for writer in writers:
            writer.stop()

        keys = [key for writer in writers for key in writer.acknowledged]
        print(f"{len(keys)} writes")
        assert [writer.errors for writer in writers if writer.errors] == []
        for host in hosts:
            with connect(host, 16379, *APP) as client:  # the replica port shows each host's own copy
                assert client.must("DBSIZE") == 1_000_000 + len(keys)
                parts = [keys[first : first + 1000] for first in range(0, len(keys), 1000)]
                assert sum(client.must("EXISTS", *part) for part in parts) == len(keys)
        assert max(waits) < LONGEST_WAIT, "\n\n".join(host.log[-12000:] for host in hosts)


def test_three_launchers_keep_every_write_through_restarts_a_crash_and_a_reboot(
    network: Network, tmp_path: Path
) -> None:
    authority = Authority(tmp_path)
    tls = authority.client()
    tls.check_hostname = False  # as redis-cli
    hosts = [Host(network, side, tmp_path) for side in SIDES]
    addresses = [host.address for host in hosts]
    commands = CREATE_THREE_SHARDS.replace("10.0.0.{1,2,3}", "{" + ",".join(addresses) + "}").replace(
        "10.0.0.1", addresses[0]
    )
    *settings, create, add_user, loop, _ = commands.replace("change-me", PASSWORD).splitlines()
    check = loop.removeprefix("until ").partition(";")[0]
    install = [
        "cd /source",
        "cp -r /srv/files /etc/shardkv",
        *INSTALL.replace("--nodes 1", "--nodes 3").splitlines()[1:],
    ]

    def admin(command: str) -> str:
        return hosts[0].shell("\n".join(["cd /etc/shardkv", *settings, command]))

    def wait_for_launcher(host: Host) -> None:
        wait_for(lambda: "All 3 node(s) answer." in host.latest_log("shardkv"), PATIENCE, "the nodes answer")

    def wait_until_healthy(host: Host) -> None:
        wait_for_launcher(host)
        wait_for(lambda: admin(check), PATIENCE, "the cluster is healthy")

    with ExitStack() as stack:
        boots = [stack.enter_context(ExitStack()) for _ in hosts]
        for host, boot in zip(hosts, boots, strict=True):
            copy_production_files(host, "node.conf", authority)
            boot.enter_context(host.booted())
            host.shell("\n".join(install))
            wait_for_launcher(host)
        admin(f"{create} --yes\n{add_user}")
        writers = [Writer(number, 1, addresses, tls) for number in range(3)]
        for writer in writers:
            writer.start()
            stack.callback(writer.stop)
        for host in hosts:
            host.shell("systemctl restart shardkv")
            wait_until_healthy(host)
        boots[0].close()
        boots[0].enter_context(hosts[0].booted())
        wait_until_healthy(hosts[0])
        assert all(writer.is_alive() for writer in writers)
        for writer in writers:
            writer.stop()

        hosts[1].shell("systemctl kill --kill-whom main --signal KILL shardkv")
        wait_for(lambda: hosts[1].show("NRestarts", "shardkv") == "1", PATIENCE, "the restart")
        wait_until_healthy(hosts[1])
        admin(f"{check} --data")
        keys = [key for writer in writers for key in writer.acknowledged]
        longest_wait = max(writer.longest_wait for writer in writers)
        print(f"{len(keys)} writes; the longest wait was {longest_wait:.3f} s")
        assert [writer.errors for writer in writers if writer.errors] == []
        with Client(addresses[1], 6379, tls=tls, timeout=PATIENCE) as client:
            client.must("AUTH", *APP)
            assert client.must("EXISTS", *keys) == len(keys)
        assert longest_wait < LONGEST_WAIT
