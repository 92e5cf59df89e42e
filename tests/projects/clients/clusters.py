"""Three shards on three hosts, of shardkv and of Redis 8.8, with the same changes. A host is a loopback address."""

import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import combinations
from pathlib import Path
from typing import Final, NamedTuple, Self

import redis
from shardkv_cli.survey.view import parse_nodes

from shardkv.keyspace.slots import SLOT_COUNT
from tests.support.launched import Launched
from tests.support.oracle import Redis88
from tests.support.processes import wait_for
from tests.support.wire import Client, Word
from tests.support.wire_replies import Reply

from .applications import CONSTANTS, PATIENCE, Access

HOSTS: Final = [f"127.0.0.{number}" for number in (1, 2, 3, 4)]
#: A machine that runs all clients may be too busy for the manual's node timeout.
NODE_TIMEOUT: Final = 5000
RESHARDED_SLOTS: Final = 1500


class Setup(NamedTuple):
    """``is_production``: the configuration of docs/deploying.md. Otherwise there is neither TLS nor quorum."""

    replicas: int
    is_production: bool = False


SETUPS: Final = {"one replica": Setup(1), "two replicas": Setup(2), "production": Setup(2, is_production=True)}


class Shardkv(Launched):
    """Each host has a launcher. ``lines`` are added to its configuration."""

    def __init__(self, folder: Path, setup: Setup, lines: str = "") -> None:
        super().__init__(folder, setup.replicas)
        self.has_tls = setup.is_production
        lines = f"cluster-node-timeout {NODE_TIMEOUT}\nrepl-diskless-sync-delay 0\n{lines}"
        if not setup.is_production:
            lines += f"port {self.port}\ntls-port 0\ntls-cluster no\ntls-replication no\n"
            lines += "durability local\nmin-replicas-to-write 0\n"
        for ip in HOSTS:
            self.add_host(ip, f"bind {ip}\nbind-source-addr {ip}\n{lines}")
        self.follow_certificates()
        self.context = self.context if self.has_tls else None

    def admin_words(self, verb: str, *words: object) -> tuple[object, ...]:
        return super().admin_words(verb, *words) if self.has_tls else ("shardkv-admin", verb, *words)

    def form(self) -> None:
        self.start(*self.hosts[:3])
        nodes = [node for host in self.hosts[:3] for node in host.nodes]
        self.admin("create-cluster", *nodes, "--replicas", self.replicas, "--yes")
        store_constants(self.access)
        self.wait_until_healthy()

    @property
    def access(self) -> Access:
        return Access([host.nodes[0] for host in self.hosts[:3]], self.password, self.folder, self.has_tls)

    def connectors(self) -> list[Callable[[], redis.Redis]]:
        """The queue's clients use the endpoint ports."""
        return [partial(redis.Redis, ip, self.port + self.most_nodes, **options_of(self.access)) for ip in HOSTS[:3]]

    def stop_host(self, host: int) -> None:
        self.hosts[host].stop()

    def kill_host(self, host: int) -> None:
        self.hosts[host].kill()
        wait_for(lambda: self.primaries_on(self.hosts[host]) == 0, PATIENCE, "other nodes take over")

    def start_host(self, host: int) -> None:
        self.start(self.hosts[host])
        self.wait_until_healthy()

    def spread(self) -> None:
        self.admin("failover", self.seed, "--spread", "--yes")

    def fail_over(self) -> None:
        self.admin("failover", self.seed, self.shards()[0][0], "--yes")

    def reshard(self) -> None:
        (first, *_), (second, *_), *_ = self.shards()
        self.admin("reshard", first, "--from", first, "--to", second, "--slots", RESHARDED_SLOTS, "--yes")

    def grow(self) -> None:
        self.start(self.hosts[3])
        self.admin("add-host", *self.hosts[3].nodes, self.seed, "--yes")

    def shrink(self) -> None:
        self.admin("remove-host", self.seed, HOSTS[3], "--yes")
        self.stop_host(3)


class Released(Shardkv):
    """The same with the nodes and the tool of a release, which is installed for that Python."""

    def __init__(self, folder: Path, setup: Setup, python: Path) -> None:
        folder.mkdir()
        self.programs = python.parent
        super().__init__(folder, setup)


class _RedisNode(Redis88):
    def __init__(self, cluster: Redis, host: int) -> None:
        self.host, self._cluster = HOSTS[host], cluster
        access = cluster.access_without_seeds
        options = {"cluster_enabled": "yes", "cluster_node_timeout": NODE_TIMEOUT, "appendonly": "yes", "save": ""}
        options |= {"bind": self.host, "bind_source_addr": self.host, "repl_diskless_sync_delay": 0}
        options |= {"requirepass": access.password, "masterauth": access.password}
        super().__init__(**options, cluster_allow_replica_migration="no")
        if access.has_tls:
            files = {"cert": "node.crt", "key": "node.key", "ca-cert": "ca.crt"}
            self.options |= {f"tls-{name}-file": str(access.folder / file) for name, file in files.items()}
            self.options |= {"port": 0, "tls-port": self.port, "tls-cluster": "yes", "tls-replication": "yes"}

    def __call__(self, *words: Word) -> Reply:
        with Client(self.host, self.port, tls=self._cluster.context) as client:
            client.must("AUTH", self._cluster.access_without_seeds.password)
            return client.must(*words)

    def answers(self) -> bool:
        with suppress(OSError, AssertionError):
            return self("PING") == "PONG"
        return False

    @property
    def is_primary(self) -> bool:
        return self("ROLE")[0] == b"master"


class Redis:
    """The changes of ``Shardkv``, as an operator of Redis Cluster makes them. It uses the certificates of ``ours``."""

    def __init__(self, ours: Shardkv) -> None:
        self.context, self.access_without_seeds = ours.context, ours.access._replace(seeds=())
        self._copies = ours.replicas + 1
        #: Host n begins with the primary of shard n. The fourth shard exists only while there is a fourth host.
        self._shards = [[_RedisNode(self, (shard + copy) % 3) for copy in range(self._copies)] for shard in range(3)]
        self._fourth = [_RedisNode(self, 3) for _ in range(self._copies)]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for node in {*self._nodes(), *self._fourth}:
            node.kill()
            node.stop()

    def _nodes(self, host: int | None = None) -> list[_RedisNode]:
        return [node for shard in self._shards for node in shard if host is None or node.host == HOSTS[host]]

    def _primary(self, shard: int) -> _RedisNode:
        return next(node for node in self._shards[shard] if not node.ended and node.is_primary)

    def form(self) -> None:
        for node in self._nodes():
            node.start()
        for number, (primary, *_) in enumerate(self._shards):
            primary("CLUSTER", "ADDSLOTSRANGE", number * SLOT_COUNT // 3, (number + 1) * SLOT_COUNT // 3 - 1)
            primary("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
        self._join(self._shards)
        store_constants(self.access)
        self.wait_until_healthy()

    def _join(self, shards: list[list[_RedisNode]]) -> None:
        for node, other in combinations(self._nodes(), 2):
            node("CLUSTER", "MEET", other.host, other.port)
        for primary, *replicas in shards:
            for replica in replicas:
                wait_for(partial(replica, "CLUSTER", "REPLICATE", primary("CLUSTER", "MYID")), PATIENCE)
        for node in self._nodes():
            wait_for(lambda node=node: b"cluster_state:ok" in node("CLUSTER", "INFO"), PATIENCE)

    def wait_until_healthy(self) -> None:
        def is_whole(node: _RedisNode) -> bool:
            role = node("ROLE")
            is_linked = role[0] == b"master" or role[3] == b"connected"
            return is_linked and all(len(run) - 2 == self._copies for run in node("CLUSTER", "SLOTS"))

        def are_whole() -> bool:
            for number, shard in enumerate(self._shards):
                primary = self._primary(number)
                for node in shard:  # After two failovers in a row, a replica can be left behind with another replica.
                    if (role := node("ROLE"))[0] == b"slave" and role[2] != primary.port:
                        node("CLUSTER", "REPLICATE", primary("CLUSTER", "MYID"))
            return all(map(is_whole, self._nodes()))

        wait_for(are_whole, PATIENCE, "all slot maps name all nodes")

    @property
    def access(self) -> Access:
        return self.access_without_seeds._replace(seeds=[f"{shard[0].host}:{shard[0].port}" for shard in self._shards])

    def connectors(self) -> list[Callable[[], redis.RedisCluster]]:
        """Redis has no endpoint port, so the queue's clients are cluster clients."""
        return [partial(cluster_client, self.access)] * 3

    def _hand_over(self, successor: _RedisNode) -> None:
        if not successor.is_primary:
            successor("CLUSTER", "FAILOVER")
            wait_for(lambda: successor.is_primary, PATIENCE, "a replica takes over")

    def stop_host(self, host: int) -> None:
        for shard in self._shards:
            if any(node.is_primary for node in shard if node.host == HOSTS[host]):
                self._hand_over(next(node for node in shard if node.host != HOSTS[host]))
        time.sleep(1)
        self._end(self._nodes(host), signal.SIGTERM)

    @staticmethod
    def _end(nodes: list[_RedisNode], how: signal.Signals) -> None:
        for node in nodes:
            node.signal(how)
        for node in nodes:
            node.process.wait(PATIENCE)

    def kill_host(self, host: int) -> None:
        self._end(self._nodes(host), signal.SIGKILL)
        for shard in self._shards:
            wait_for(lambda shard=shard: any(node.is_primary for node in shard if not node.ended), PATIENCE)

    def start_host(self, host: int) -> None:
        for node in self._nodes(host):
            node.start()
        self.wait_until_healthy()

    def spread(self) -> None:
        for shard in self._shards:
            self._hand_over(shard[0])

    def fail_over(self) -> None:
        self._hand_over(next(node for node in self._shards[0] if not node.is_primary))

    def _move(self, shard: int, first: int, last: int) -> None:
        def is_known(node: _RedisNode) -> bool:
            lines = parse_nodes(node("CLUSTER", "NODES").decode())
            return any(line.id == owner and low <= first <= high for line in lines for low, high in line.slots)

        target = self._primary(shard)
        owner = target("CLUSTER", "MYID").decode()
        wait_for(partial(target, "CLUSTER", "MIGRATION", "IMPORT", first, last), PATIENCE)
        wait_for(lambda: all(map(is_known, self._nodes())), PATIENCE, "the slots have moved")

    def reshard(self) -> None:
        self._move(1, 0, RESHARDED_SLOTS - 1)

    def _move_quarter(self, to: Callable[[int], int]) -> None:
        for shard in range(3):
            end = (shard + 1) * SLOT_COUNT // 3
            self._move(to(shard), end - SLOT_COUNT // 12, end - 1)

    def grow(self) -> None:
        self._shards.append([node.start() for node in self._fourth])
        self._join([self._fourth])
        self._move_quarter(lambda _: 3)

    def shrink(self) -> None:
        self._move_quarter(lambda shard: shard)
        ids = [node("CLUSTER", "MYID") for node in self._shards.pop()]
        for node in self._nodes():
            for id in ids:
                with suppress(AssertionError):  # It may have learned of that from another node.
                    node("CLUSTER", "FORGET", id)
        self._end(self._fourth, signal.SIGTERM)


def options_of(access: Access) -> dict[str, object]:
    """The arguments for a client of redis-py."""
    files = {"ssl_ca_certs": "ca.crt", "ssl_certfile": "client.crt", "ssl_keyfile": "client.key"}
    tls = {"ssl": True} | {name: str(access.folder / file) for name, file in files.items()}
    return {"password": access.password, "socket_timeout": PATIENCE} | (tls if access.has_tls else {})


def cluster_client(access: Access) -> redis.RedisCluster:
    nodes = [redis.cluster.ClusterNode(host, int(port)) for host, port in (seed.split(":") for seed in access.seeds)]
    return redis.RedisCluster(startup_nodes=nodes, **options_of(access))


def store_constants(access: Access) -> None:
    """Store the keys that the applications read."""
    with cluster_client(access) as client:
        for key in CONSTANTS:
            client.set(key, key.upper())


def write_java_stores(folder: Path) -> None:
    """Java reads certificates only from its own kind of files."""
    keys = "openssl pkcs12 -export -in client.crt -inkey client.key -out keyStore.p12 -passout pass:password"
    trust = "keytool -importcert -noprompt -file ca.crt -keystore trustStore.p12 -storepass password"
    for command in (keys, trust):
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
