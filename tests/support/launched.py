"""The three shards on three hosts of docs/growing.md: one launcher on each host, in the production configuration.

The commands are the manual's own. Only addresses, ports, paths and passwords are replaced.
"""

import os
import re
import shlex
import shutil
import signal
import ssl
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final, Self

from shardkv_cli.launcher.processes import read_record
from shardkv_cli.survey.view import parse_nodes
from shardkv_testing.process import wait_for_start

from .certificates import Authority
from .manual import blocks
from .ports import free_run_of_ports
from .processes import wait_for
from .production import CREATE, PAGE, TLS, configuration
from .wire import Client

GROWING: Final = "docs/growing.md"
INSTALL: Final = blocks(PAGE, "text", "## Starting the nodes")[0]
LAUNCH: Final = blocks(GROWING, "text", "## From one shard to three")[0]
CREATE_THREE_SHARDS: Final = re.sub(
    "(?m)^shardkv-admin create-cluster .*\n", blocks(GROWING, "text", "## Starting with three shards")[0], CREATE
)
EXPORTS: Final = "".join(re.findall(r"^export .*\n", CREATE, re.MULTILINE))


class LaunchedHost:
    """One host. ``lines`` are added to its configuration file, and ``prefix`` runs a command on it."""

    def __init__(self, cluster: Launched, ip: str, count: int, lines: str, prefix: Sequence[str]) -> None:
        self.cluster, self.ip, self._lines, self.prefix = cluster, ip, lines, prefix
        self.nodes = [f"{ip}:{cluster.port + number}" for number in range(count)]
        self.folder = cluster.folder / ip
        self.folder.mkdir()
        self.launcher: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Write the file with the cluster's current secrets, and run the launcher. Does not wait for the nodes."""
        cluster, file = self.cluster, self.folder / "node.conf"
        text = configuration(cluster.folder, cluster.password, cluster.secret)
        for offset, port in enumerate((7000, 6379, 9121)):
            text = text.replace(f"port {port}\n", f"port {cluster.port + cluster.most_nodes * offset}\n")
        file.touch(0o600)
        file.write_text(text + self._lines)
        line = re.sub("/etc/shardkv|/var/lib/shardkv", str(self.folder), LAUNCH)
        words = shlex.split(line.replace("--nodes 3", f"--nodes {len(self.nodes)}"))
        with (self.folder / "output").open("wb") as output:
            self.launcher = subprocess.Popen(
                [*self.prefix, *words], stdout=output, stderr=output, env=cluster.environment
            )

    @property
    def output(self) -> str:
        return (self.folder / "output").read_text()

    def wait_ready(self) -> None:
        wait_for_start(
            lambda: "node(s) answer" in self.output or self.launcher.poll() is not None, 90 + 5 * len(self.nodes)
        )
        assert self.launcher.poll() is None, self.output

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        self.launcher.send_signal(how)
        with suppress(subprocess.TimeoutExpired):
            self.launcher.wait(60)
        logs = (path.read_text()[-3000:] for path in self.folder.glob("*/node.log"))
        assert self.launcher.returncode == 0, "\n".join([self.output, *logs])

    def kill(self) -> None:
        if record := read_record(self.folder):
            record.stop(signal.SIGKILL, 30)
        if self.launcher is not None:
            self.launcher.kill()
            self.launcher.wait()


class Launched:
    """The hosts and the operator's tools. At the end of a ``with`` block all processes are killed."""

    #: The folder with ``shardkv-node`` and ``shardkv-admin``.
    programs = Path(sys.executable).parent

    def __init__(self, folder: Path, replicas: int = 2, most_nodes: int = 3) -> None:
        self.folder, self.replicas, self.most_nodes = folder, replicas, most_nodes
        self.port = free_run_of_ports(3 * most_nodes)
        self.password, self.secret = "first-password", "first-secret"
        self.hosts: list[LaunchedHost] = []
        self._authorities: list[Authority] = []
        self.trust_new_authority()
        self.issue_certificates()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for host in self.hosts:
            host.kill()

    def trust_new_authority(self) -> None:
        """Add an authority to the file that nodes and clients trust."""
        (folder := self.folder / f"authority-{len(self._authorities)}").mkdir()
        self._authorities.append(Authority(folder))
        (self.folder / "ca.crt").write_bytes(b"".join(each.file.read_bytes() for each in self._authorities))
        self.context = self._authorities[0].client()
        self.context.check_hostname = False  # as redis-cli
        self.context.load_verify_locations(self.folder / "ca.crt")

    def issue_certificates(self, names: Sequence[str] = ("node", "client")) -> None:
        """Replace these certificates with some of the newest authority."""
        for name in names:
            for file, suffix in zip(self._authorities[-1].issue(name), ("crt", "key"), strict=True):
                shutil.copy(file, self.folder / f"{name}.{suffix}")

    def add_host(self, ip: str, lines: str = "", prefix: Sequence[str] = (), nodes: int = 0) -> LaunchedHost:
        self.hosts.append(LaunchedHost(self, ip, nodes or self.replicas + 1, lines, prefix))
        return self.hosts[-1]

    def start(self, *hosts: LaunchedHost) -> None:
        for host in hosts:
            host.start()
        for host in hosts:
            host.wait_ready()

    @property
    def environment(self) -> dict[str, str]:
        path = f"{self.programs}{os.pathsep}{os.environ['PATH']}"
        return os.environ | {"PATH": path, "XDG_STATE_HOME": str(self.folder), "REDISCLI_AUTH": self.password}

    def localized(self, code: str) -> str:
        """A block of the page for this cluster. The hosts' addresses must end in 1, 2, 3 and so on."""
        meanings = {"10.0.0.": self.hosts[0].ip[:-1], "7000": self.port, "7002": self.port + self.replicas}
        meanings |= {"7001": self.port + 1, "6379": self.port + self.most_nodes}
        meanings |= {"change-me": self.password, "--replicas 2": f"--replicas {self.replicas}"}
        return re.sub("|".join(map(re.escape, meanings)), lambda found: str(meanings[found[0]]), code)

    def follow(self, code: str) -> str:
        """Run a block of the page in bash, answer its question with yes, and return what it prints."""
        return self.run("bash", "-ec", self.localized(EXPORTS + code), answers="y\n")

    def create(self) -> str:
        return self.follow(CREATE if len(self.hosts[0].nodes) == 1 else CREATE_THREE_SHARDS)

    def follow_certificates(self) -> None:
        """Replace the certificates with those of the page."""
        self.follow(blocks(PAGE, "text", "## Certificates")[0])
        self.context = ssl.create_default_context(cafile=self.folder / "ca.crt")
        self.context.verify_flags |= ssl.VERIFY_X509_STRICT  # as in ssl.create_default_context
        self.context.load_cert_chain(self.folder / "client.crt", self.folder / "client.key")

    def run(self, *words: object, answers: str = "", timeout: float = 300) -> str:
        """Run a command that must succeed, and return what it prints, in one line."""
        with self.begin(*words) as process:
            said = process.communicate(answers, timeout=timeout)[0]
        assert process.returncode == 0, f"{words}: {said}"
        return " ".join(said.split())

    @contextmanager
    def begin(self, *words: object) -> Iterator[subprocess.Popen[str]]:
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen([*map(str, words)], cwd=self.folder, env=self.environment, text=True, **pipes) as process:
            try:
                yield process
            finally:
                process.kill()

    def admin_words(self, verb: str, *words: object) -> tuple[object, ...]:
        return "shardkv-admin", verb, *TLS, *words

    def admin(self, verb: str, *words: object) -> str:
        return self.run(*self.admin_words(verb, *words))

    def redis_cli(self, *words: object) -> str:
        return self.run("redis-cli", *TLS, *words)

    @property
    def seed(self) -> str:
        """A node whose launcher runs."""
        return next(host.nodes[0] for host in self.hosts if host.launcher and host.launcher.poll() is None)

    def wait_until_healthy(self) -> str:
        """Wait until ``check`` passes, and return what it says."""
        said = []
        wait_for(lambda: not said.append(self.admin("check", self.seed)), 120, "check passes")
        return said[-1]

    def connect(self, place: str, *login: str, timeout: float = 20.0) -> Client:
        host, port = place.split(":")
        client = Client(host, int(port), timeout=timeout, tls=self.context)
        try:
            client.must("AUTH", *(login or [self.password]))
        except BaseException:
            client.close()
            raise
        return client

    def shards(self) -> list[list[str]]:
        """The nodes of each shard, with the primary first."""
        with self.connect(self.seed) as client:
            lines = parse_nodes(client.must("CLUSTER", "NODES").decode())
        heads = sorted((line for line in lines if line.slots), key=lambda line: line.slots)
        return [
            [str(head.address), *(str(line.address) for line in lines if line.primary == head.id)] for head in heads
        ]

    def full_syncs(self) -> Counter[Path]:
        """How many each node has had, by its log."""
        return Counter(
            {log: log.read_text().count("Full resync from master") for log in self.folder.glob("*/*/node.log")}
        )

    def primaries_on(self, host: LaunchedHost) -> int:
        return sum(shard[0] in host.nodes for shard in self.shards())
