"""The deployments. Clients find the primary of each by Sentinel's protocol."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Final

from tests.faults.world import NODE_TIMEOUT_MS
from tests.support.copies import before_stop
from tests.support.forks import run_admin
from tests.support.namespaces import Network
from tests.support.oracle import Redis88
from tests.support.ports import free_port
from tests.support.processes import Node, OptionValue, Server, wait_for
from tests.support.production import APP, Production
from tests.support.wire import Client

HOSTS: Final = ("host0", "host1", "host2")
NAME: Final = "mymaster"
_COMMON: Final = {"repl_diskless_sync_delay": 0, "protected_mode": "no"}
_AOF: Final = {"save": "", "appendonly": "yes"}


class Trio:
    """Three hosts. Each has a server, and on each one of ``sentinels`` answers: the server itself, or a process."""

    def __init__(self, network: Network, servers: list[Server], sentinels: list[Server]) -> None:
        self.network, self.servers, self.sentinels = network, servers, sentinels

    def processes(self, host: int) -> list[Server]:
        return list(dict.fromkeys((self.servers[host], self.sentinels[host])))

    def start(self, host: int) -> None:
        """Start what does not run on a host."""
        for process in self.processes(host):
            if process.ended:
                process.host = self.network.address(HOSTS[host])
                with self.network.inside(HOSTS[host]):
                    process.start()

    def form(self) -> None:
        raise NotImplementedError

    def connect(self, host: str, port: int, timeout: float) -> Client:
        """An application's connection."""
        return Client(host, port, timeout=timeout)

    def close(self) -> None:
        before_stop(self.servers)
        for process in dict.fromkeys(self.servers + self.sentinels):
            process.kill()
            process.stop()

    def primary(self) -> int:
        """The host of the primary, once all is well."""
        wait_for(self.is_whole, 90, "one primary with two replicas")
        return next(host for host, server in enumerate(self.servers) if _ask(server, "ROLE")[0] == b"master")

    def is_whole(self) -> bool:
        """Whether the primary has two replicas, and every Sentinel names it."""
        with suppress(OSError):
            roles = [_ask(server, "ROLE") for server in self.servers]
            primaries = [s.host.encode() for s, role in zip(self.servers, roles, strict=True) if role[0] == b"master"]
            named = [_ask(sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", NAME) for sentinel in self.sentinels]
            linked = sum(role[0] == b"slave" and role[1] in primaries and role[3] == b"connected" for role in roles)
            return linked == 2 and all(isinstance(place, list) and place[:1] == primaries for place in named)
        return False


def _ask(server: Server, *words: str) -> Any:
    with server.client(timeout=2.0) as client:
        reply = client(*words)
    return reply if isinstance(reply, list) else [None]


class Shardkv(Trio):
    def __init__(self, network: Network, **options: OptionValue) -> None:
        own = {"cluster_enabled": "yes", "cluster_node_timeout": NODE_TIMEOUT_MS}
        nodes: list[Server] = [Node(**_COMMON | own | options, endpoint_port=free_port()) for _ in HOSTS]
        super().__init__(network, nodes, nodes)

    def form(self) -> None:
        done = run_admin("create-cluster", *(f"{s.host}:{s.port}" for s in self.servers), "--replicas", 2, "--yes")
        assert done.returncode == 0, done.stdout + done.stderr


class InProduction(Trio):
    """The manual's production configuration."""

    def __init__(self, network: Network) -> None:
        addresses = [network.address(host) for host in HOSTS]
        self._cluster = Production(addresses, cluster_node_timeout=NODE_TIMEOUT_MS)
        super().__init__(network, list(self._cluster.hosts), list(self._cluster.hosts))

    def form(self) -> None:
        self._cluster.form()

    def connect(self, host: str, port: int, timeout: float) -> Client:
        return next(each for each in self._cluster.hosts if each.host == host).connect(port, *APP, timeout=timeout)

    def close(self) -> None:
        self._cluster.__exit__()


class _FromFile(Redis88):
    """A Redis or a Sentinel whose configuration file is its own: Sentinel has both rewrite theirs."""

    def __init__(self, *lines: str, sentinel: bool = False) -> None:
        super().__init__()
        self._sentinel = sentinel
        (self.folder / "redis.conf").write_text("".join(f"{line}\n" for line in (f"port {self.port}", *lines)))

    @property
    def command_line(self) -> list[str]:
        return [*self.program, "redis.conf", *(["--sentinel"] if self._sentinel else [])]


class RedisWithSentinels(Trio):
    def __init__(self, network: Network, **options: int) -> None:
        lines = [f'{name.replace("_", "-")} "{value}"' for name, value in (_COMMON | _AOF | options).items()]
        servers: list[Server] = [_FromFile(*lines)]
        first = f"{network.address(HOSTS[0])} {servers[0].port}"
        servers += [_FromFile(*lines, f"replicaof {first}") for _ in HOSTS[1:]]
        watch = [f"sentinel monitor {NAME} {first} 2", f"sentinel down-after-milliseconds {NAME} {NODE_TIMEOUT_MS}"]
        watch.append(f"sentinel failover-timeout {NAME} {5 * NODE_TIMEOUT_MS}")
        super().__init__(network, servers, [_FromFile("protected-mode no", *watch, sentinel=True) for _ in HOSTS])

    def form(self) -> None:
        def knows_all(sentinel: Server) -> bool:
            return all(len(_ask(sentinel, "SENTINEL", kind, NAME)) == 2 for kind in ("SENTINELS", "REPLICAS"))

        wait_for(lambda: all(map(knows_all, self.sentinels)), 60, "the Sentinels know each other and the replicas")


KINDS: Final = {
    "defaults": Shardkv,
    "local": lambda network: Shardkv(network, durability="local"),
    "production": InProduction,
    "sentinel": RedisWithSentinels,
    "sentinel-min-replicas": lambda network: RedisWithSentinels(
        network, min_replicas_to_write=1, min_replicas_max_lag=1
    ),
}


@contextmanager
def deployed(kind: str) -> Iterator[Trio]:
    """A running deployment. The caller is on a fourth host."""
    with ExitStack() as stack:
        network = stack.enter_context(Network(*HOSTS))
        trio = KINDS[kind](network)
        stack.callback(trio.close)
        for host in range(len(HOSTS)):
            trio.start(host)
        stack.enter_context(network.inside("right"))
        trio.form()
        trio.primary()
        yield trio
