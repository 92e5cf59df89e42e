"""The hosts of one cluster. Each is a network namespace with some nodes, which are forked from one process there."""

import resource
import shutil
import signal
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Final

from shardkv_cli.spawner import Spawner
from shardkv_testing.process import Forked

from tests.support.certificates import Authority
from tests.support.forks import surroundings
from tests.support.namespaces import Network
from tests.support.processes import shows_crash, wait_for
from tests.support.wire import Client

PASSWORD: Final = "the-right-password"
FIRST_PORT: Final = 7000
NODE_TIMEOUT: Final = 2.0
PATIENCE: Final = 60.0
#: Three hosts, and those that replace them.
_HOSTS: Final = 8


class Site:
    """The namespaces and their spawners, which serve one cluster after the other."""

    def __init__(self, network: Network, stack: ExitStack) -> None:
        self.network = network
        self._stack = stack
        self._spawners: dict[str, Spawner] = {}

    def fork(self, side: str, program: str, words: Sequence[object], output: Path, **variables: str) -> Forked:
        """Start a program on a host, in the folder of its output."""
        if side not in self._spawners:
            with self.network.inside(side):
                self._spawners[side] = Spawner("tests.support.preloaded")
            self._stack.callback(self._spawners[side].close)
        first = surroundings(program, output.parent, output, variables)
        return Forked(lambda: self._spawners[side], [first, *map(str, words)], output)


@contextmanager
def site() -> Iterator[Site]:
    with Network(*(f"host{number}" for number in range(2, _HOSTS))) as network, ExitStack() as stack:
        yield Site(network, stack)


class Host:
    """One host. ``is_gone``: as far as the operator knows, its nodes and their files never come back."""

    def __init__(self, cluster: Cluster, side: str) -> None:
        self.cluster, self.side = cluster, side
        self.ip = cluster.site.network.address(side)
        self.folder = cluster.folder / self.ip
        self.disk = self.folder / "disk"
        self.ports = list(range(FIRST_PORT, FIRST_PORT + cluster.shards))
        self.nodes: dict[int, Forked] = {}
        self.is_gone = self.is_cut = self.is_full = self.is_expired = False
        self.password = PASSWORD
        self.folder.mkdir()
        self.renew()

    def __repr__(self) -> str:
        return self.ip

    @property
    def places(self) -> list[str]:
        return [f"{self.ip}:{port}" for port in self.ports]

    @property
    def running(self) -> list[int]:
        return [port for port, node in self.nodes.items() if node.poll() is None]

    def start(self) -> None:
        """Start the nodes that do not run, and wait until they listen."""
        ports = [port for port in self.ports if port not in self.running]
        for port in ports:
            (folder := self.disk / str(port)).mkdir(parents=True, exist_ok=True)
            options = self.cluster.options | {"port": port, "dir": folder, "bind": self.ip}
            if self.cluster.authority:
                certificate, key = (self.cluster.folder / f"{self.ip}.{end}" for end in ("pem", "key"))
                options |= {"port": 0, "tls-port": port, "tls-cert-file": certificate, "tls-key-file": key}
            words = [word for name, value in options.items() for word in (f"--{name}", value)]
            self.nodes[port] = self.cluster.site.fork(self.side, "shardkv-node", words, self.folder / f"{port}.log")
        for port in ports:
            wait_for(lambda port=port: self._listens(port), PATIENCE, f"the start of {self.ip}:{port}")

    def _listens(self, port: int) -> bool:
        with self.cluster.site.network.inside(self.side):
            try:
                with Client(self.ip, port):
                    return True
            except OSError:
                return False

    def stop(self, how: signal.Signals = signal.SIGKILL, ports: Sequence[int] = ()) -> None:
        nodes = [self.nodes[port] for port in ports or self.nodes]
        for node in nodes:
            node.send_signal(how)
        for node in nodes:
            node.wait(PATIENCE)
        if not self.running:
            self.password, self.is_full = PASSWORD, False

    def erase(self, ports: Sequence[int] = ()) -> None:
        for port in ports or self.ports:
            shutil.rmtree(self.disk / str(port))

    def cut(self, is_cut: bool) -> None:
        (self.cluster.site.network.cut if is_cut else self.cluster.site.network.heal)(self.side)
        self.is_cut = is_cut

    def fill_disk(self, is_full: bool) -> None:
        limit = 0 if is_full else resource.RLIM_INFINITY
        for port in self.running:
            resource.prlimit(self.nodes[port].pid, resource.RLIMIT_FSIZE, (limit, resource.RLIM_INFINITY))
        self.is_full = is_full

    def set_password(self, password: str) -> None:
        for port in self.running:
            self.ask(port, ("CONFIG", "SET", "requirepass", password))
        self.password = password

    def renew(self, seconds: float = 10**7) -> None:
        """Write the files of a certificate that is valid for so long."""
        if self.cluster.authority:
            self.cluster.authority.issue(self.ip, not_after=datetime.now(UTC) + timedelta(seconds=seconds))
        self.is_expired = False

    def ask(self, port: int, *requests: Sequence[Any], timeout: float = PATIENCE) -> list[Any]:
        """The replies of a node to a client on its own host, which accepts any certificate. Raises OSError."""
        with self.cluster.site.network.inside(self.side):
            client = Client(self.ip, port, timeout=timeout, tls=self.cluster.tls)
        with client:
            return client.pipeline([("AUTH", self.password), *requests])[1:]

    def files(self) -> bytes:
        """All that is in the AOFs on its disk."""
        return b"".join(path.read_bytes() for path in self.disk.glob("*/appendonlydir/*"))


class Cluster:
    """Three hosts with a node of each shard, and the hosts that are added later."""

    def __init__(self, site: Site, folder: Path, shards: int, *, quorum: bool, tls: bool) -> None:
        self.site, self.folder, self.shards, self.quorum = site, folder, shards, quorum
        self.authority = Authority(folder) if tls else None
        self.options: dict[str, object] = {
            "cluster-enabled": "yes",
            "cluster-node-timeout": int(NODE_TIMEOUT * 1000),
            "cluster-auth-secret": "the-secret-of-the-bus",
            "requirepass": PASSWORD,
            "appendonly": "yes",
            "save": "",
            "rdbcompression": "no",  # so that a key can be found in the files
            "repl-diskless-sync-delay": 0,
        } | ({"durability": "quorum", "min-replicas-to-write": 1} if quorum else {})
        self.access: list[object] = ["--timeout", 2]
        self.tls = None
        if self.authority:
            self.options |= {"tls-cluster": "yes", "tls-replication": "yes", "tls-ca-cert-file": self.authority.file}
            self.tls = self.authority.client()
            self.tls.check_hostname, self.tls.verify_mode = False, 0
            self.access += ["--tls", "--cacert", self.authority.file]
            self.access += ["--cert", folder / "client.pem", "--key", folder / "client.key"]
        self.hosts: list[Host] = []
        self._commands = 0

    def add_host(self) -> Host:
        assert len(self.hosts) < _HOSTS, "the advice asks for ever more hosts"
        self.hosts.append(host := Host(self, self.site.network.sides[len(self.hosts)]))
        host.start()
        return host

    def form(self) -> None:
        places = [place for _ in range(3) for place in self.add_host().places]
        words = ["create-cluster", *places, "--replicas", 2, "--yes", *self.access, "--timeout", PATIENCE]
        code, said = self.admin(self.hosts[0], words)
        assert code == 0, said
        wait_for(lambda: self.admin(self.hosts[0], ["check", places[0], *self.access])[0] == 0, PATIENCE, "health")

    def admin(
        self, host: Host, words: Sequence[object], password: str = PASSWORD, killed_after: float | None = None
    ) -> tuple[int, str]:
        """Run ``shardkv-admin`` on a host, and return its exit code and its output."""
        self._commands += 1
        output = host.folder / f"command-{self._commands}"
        variables = {"REDISCLI_AUTH": password, "XDG_STATE_HOME": str(host.folder / "state")}
        variables |= {f"SHARDKV_{verb}_WAIT": "20" for verb in ("ADD_HOST", "REMOVE_HOST", "RECOVER")}
        program = self.site.fork(host.side, "shardkv-admin", words, output, **variables)
        try:
            if killed_after is None:
                program.wait(3 * PATIENCE)
            else:
                time.sleep(killed_after)
        finally:
            program.send_signal(signal.SIGKILL)
        code, said = program.wait(PATIENCE), output.read_text()
        assert not shows_crash(said), said
        return code, said

    def close(self) -> None:
        for host in self.hosts:
            host.stop()
            if host.is_cut:
                host.cut(False)
