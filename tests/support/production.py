"""The production configuration of docs/deploying.md, from that page's text: TLS, a user, quorum, the AOF, maxmemory.

    with Production() as cluster, cluster.client() as client:   # the application's user, on an endpoint port
        cluster.primary().kill()

A host is a loopback address: 10.0.0.N of the manual is 127.0.0.N. Only addresses, paths, passwords and the node timeout
differ from the page.
"""

import re
import shlex
import shutil
import ssl
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Final, Self

from shardkv_cli.access import Access

from .certificates import Authority
from .copies import TIMEOUT, before_stop
from .forks import run_admin
from .manual import blocks
from .ports import free_ports
from .processes import Node, OptionValue, Server, wait_for
from .replication import link_is_up
from .wire import Client, Word
from .wire_replies import Reply

PAGE: Final = "docs/deploying.md"
HEADING: Final = "## The configuration"
CREATE: Final = blocks(PAGE, "text", "## Creating the cluster")[0]
#: The options of TLS, which redis-cli and shardkv-admin both understand.
TLS: Final = re.findall(r"^redis-cli (.*) -c ", CREATE, re.MULTILINE)[0].split()
#: The name and password of the application's user.
APP: Final = ("app", "app-secret")
#: A machine that runs tests may be too busy for the manual's node timeout.
_PATIENT: Final[dict[str, OptionValue]] = {"cluster_node_timeout": 4000, "repl_diskless_sync_delay": 0}
_ADDRESSES: Final = tuple(f"127.0.0.{number}" for number in range(1, 10))
_ASKING: Final = {"create-cluster", "add-host", "add-node", "remove-node", "rebalance", "failover", "import", "voters"}


def configuration(folder: Path | str, password: str = "first-password", secret: str = "first-secret") -> str:
    """The manual's file, with the certificates in a folder."""
    text = blocks(PAGE, "ini", HEADING)[0].replace("/etc/shardkv", str(folder))
    return text.replace("change-me-too", secret).replace("change-me", password)


class Host(Node):
    """A node with its own copy of the file, ``conf``. ``port`` is its own port, ``endpoint`` its endpoint port,
    ``alias`` what the manual calls it."""

    def __init__(self, cluster: Production, address: str, alias: str, **options: OptionValue) -> None:
        self.host, self.cluster, self.alias = address, cluster, alias
        port, self.endpoint, self.metrics_port = free_ports(3)
        own = dict.fromkeys(("bind", "bind_source_addr", "cluster_announce_ip"), self.host)
        ports = {"endpoint_port": self.endpoint, "metrics_port": self.metrics_port}
        super().__init__(port=port, **ports | own | options)
        if cluster.has_tls:
            self.options["tls-port"] = self.options.pop("port")
        self.place, self.conf = f"{self.host}:{port}", cluster.folder / f"{port}.conf"
        self.conf.touch(0o600)
        text = configuration(cluster.folder, cluster.password, cluster.secret)
        self.conf.write_text(text if cluster.has_tls else re.sub(r"(?m)^tls-.*\n", "", text))
        self.program = (*Node.program, str(self.conf))

    def connect(self, port: int, *login: str, resp3: bool = False, timeout: float = 20.0) -> Client:
        """A connection to one of its ports that has logged in."""
        client = Client(self.host, port, timeout=timeout, tls=self.cluster.context)
        try:
            client.must("AUTH", *login)
            client.greeting = client.must("HELLO", "3") if resp3 else None
        except BaseException:
            client.close()
            raise
        return client

    def client(self, resp3: bool = False, timeout: float = 20.0) -> Client:
        """The operator's connection, to the node's own port."""
        return self.connect(self.port, self.cluster.password, resp3=resp3, timeout=timeout)

    @property
    def access(self) -> Access:
        """How ``copies.py`` connects to it."""
        return Access(self.cluster.password, timeout=TIMEOUT, tls=self.cluster.context)

    def ask(self, *words: Word) -> Reply:
        with self.client() as client:
            return client(*words)

    def answers(self) -> bool:
        try:
            with Client(self.host, self.port, tls=self.cluster.context) as client:
                client("AUTH", self.cluster.password)
                return not client.raw("PING").startswith(b"-LOADING")
        except OSError:
            return False


class Production:
    """Three hosts, made a cluster by the manual's commands. ``options`` override the file's on every host."""

    #: A subclass can leave TLS out, whose handshakes take most of the CPU time in a test that polls ``check``.
    has_tls = True

    def __init__(self, addresses: Sequence[str] = _ADDRESSES, **options: OptionValue) -> None:
        self._addresses = addresses
        self.folder = Path(tempfile.mkdtemp(prefix="shardkv-"))
        self.password, self.secret = "first-password", "first-secret"
        self.options = _PATIENT | options
        self.context: ssl.SSLContext | None = None
        if self.has_tls:
            self.authority = self.new_authority("first")
            self.install([self.authority], self.authority)
        self.hosts: list[Host] = []
        self._turn = 0
        for _ in range(3):
            self.add_host()

    def __enter__(self) -> Self:
        try:
            for host in self.hosts:
                host.start()
            self.form()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        before_stop(self.hosts)
        for host in self.hosts:
            host.kill()
        for host in self.hosts:
            host.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def form(self) -> None:
        self.follow(CREATE)

    def add_host(self, number: int | None = None, port: int = 7000) -> Host:
        """A further node, which is not started yet: the manual's 10.0.0.NUMBER:PORT."""
        number = number or len(self.hosts) + 1
        self.hosts.append(Host(self, self._addresses[number - 1], f"10.0.0.{number}:{port}", **self.options))
        return self.hosts[-1]

    # ---- certificates

    def new_authority(self, name: str) -> Authority:
        (self.folder / name).mkdir()
        return Authority(self.folder / name)

    def install(self, trusted: Sequence[Authority], signing: Authority) -> None:
        """Replace the certificate files of all nodes and clients."""
        (self.folder / "ca.crt").write_bytes(b"".join(each.file.read_bytes() for each in trusted))
        for name in ("node", "client"):
            for file, suffix in zip(signing.issue(name), ("crt", "key"), strict=True):
                shutil.copy(file, self.folder / f"{name}.{suffix}")
        context = ssl.create_default_context(cafile=self.folder / "ca.crt")
        context.check_hostname = False  # as redis-cli
        context.load_cert_chain(self.folder / "client.crt", self.folder / "client.key")
        self.context = context

    # ---- the operator

    def run_admin(self, verb: str, *words: object, **variables: str) -> subprocess.CompletedProcess[str]:
        variables |= {"REDISCLI_AUTH": self.password, "XDG_STATE_HOME": str(self.folder)}
        return run_admin(verb, *TLS * self.has_tls, *words, folder=self.folder, **variables)

    def admin(self, verb: str, *words: object, code: int = 0) -> str:
        """What shardkv-admin says, in one line."""
        done = self.run_admin(verb, *words)
        assert done.returncode == code, f"{verb} {words}: {done.stdout}{done.stderr}"
        return " ".join((done.stdout + done.stderr).split())

    def follow(self, text: str, meanings: Mapping[str, object] | None = None) -> str:
        """Run the lines of the manual that begin with ``shardkv-admin`` or ``until shardkv-admin``, and answer their
        questions with yes. ``meanings`` replace placeholders."""
        known = {"HOST:PORT": self.running()[0].place} | {host.alias: host.place for host in self.hosts}
        known |= {"/etc/shardkv": str(self.folder)}
        known |= {word: str(meaning) for word, meaning in (meanings or {}).items()}
        placeholder = re.compile("|".join(map(re.escape, sorted(known, key=len, reverse=True))))
        said = []
        for until, line in re.findall(r"^(until )?shardkv-admin ([^;\n]*)", text, re.MULTILINE):
            verb, *words = shlex.split(placeholder.sub(lambda found: known[found[0]], line), comments=True)
            run = partial(self.admin, verb, *words, *["--yes"] * (verb in _ASKING))
            if until:
                wait_for(run, 120, line)
            said.append("" if until else run())
        assert said, f"no command in {text!r}"
        return " ".join(said)

    def running(self) -> list[Host]:
        return [host for host in self.hosts if not host.ended]

    def wait_until_healthy(self, seconds: float = 90) -> str:
        """Wait until ``check`` passes, and return what it says. On a busy machine a replica may fall behind at any
        time, so a single ``check`` can fail by chance."""
        return wait_for(lambda: self.admin("check", self.running()[0].place), seconds, "check passes")

    def primary(self) -> Host:
        """The first of the running primaries."""
        return next(host for host in self.running() if host.ask("ROLE")[0] == b"master")

    # ---- the application

    def client(self, resp3: bool = False, timeout: float = 20.0, login: Sequence[str] = APP) -> Client:
        """A connection to the endpoint ports of the running hosts in turns."""
        self._turn += 1
        hosts = self.running()
        if not hosts:
            raise ConnectionRefusedError("no host is running")
        host = hosts[self._turn % len(hosts)]
        return host.connect(host.endpoint, *login, resp3=resp3, timeout=timeout)

    def at_front(self, resp3: bool = False, timeout: float = 20.0, login: Sequence[str] = APP) -> Client:
        """A connection to the primary's endpoint port."""
        host = self.primary()
        return host.connect(host.endpoint, *login, resp3=resp3, timeout=timeout)

    def client_options(self) -> dict[str, str]:
        """What redis-py needs for TLS, also as the query of a URL."""
        files = {"ssl_ca_certs": "ca.crt", "ssl_certfile": "client.crt", "ssl_keyfile": "client.key"}
        return {"ssl_cert_reqs": "required"} | {name: str(self.folder / file) for name, file in files.items()}


def application_rules() -> list[str]:
    """The arguments of ACL SETUSER for the application's user, to give another server the same."""
    return shlex.split(re.findall(r" setuser (.*)$", CREATE, re.MULTILINE)[0])


@contextmanager
def redis_like(cluster: Production, kind: type[Server], replicas: int = 2) -> Iterator[list[Server]]:
    """A Redis primary and its replicas with the cluster's TLS, user, AOF and maxmemory. Each has a plain port too."""
    config = configuration(cluster.folder).splitlines()
    options = dict(line.split() for line in config if re.match(r"tls-(.*-file|replication)|append|maxmemory", line))
    options |= {"bind": "127.0.0.1", "user": application_rules(), "repl-diskless-sync-delay": 0}
    with ExitStack() as stack:
        servers = [stack.enter_context(kind(**options, tls_port=port)) for port in free_ports(1 + replicas)]
        for replica in servers[1:]:
            with replica.client() as client:
                client.must("REPLICAOF", servers[0].host, servers[0].options["tls-port"])
                wait_for(partial(link_is_up, client), 30, "the replica has synced")
        yield servers
