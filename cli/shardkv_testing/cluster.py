"""A real cluster as a context manager, with fault injection."""

from __future__ import annotations

import secrets
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any, Final, Self

from shardkv_cli.planning.newborn import Place, newborn_files
from shardkv_cli.planning.single_endpoint import SINGLE_ENDPOINT

from shardkv.cluster.topology.node_lines import NodeFields
from shardkv.cluster.voters.records import VOTERS_MAX
from shardkv.errors import ReplyError
from shardkv.keyspace.slots import SLOT_COUNT

from .fake_files import real_files
from .keys import slot_of
from .ports import free_port
from .process import START_SECONDS, TRIES, ServerFault, Started, wait_for, wait_for_start
from .server import Server

if TYPE_CHECKING:
    from redis.asyncio.cluster import RedisCluster as AsyncRedisCluster
    from redis.cluster import RedisCluster

#: Short, to keep failover tests fast. A machine that stalls this long causes a spurious failover.
NODE_TIMEOUT: Final = 1000
#: A client's retries while a slot is not served, and the seconds between them.
RETRIES, PAUSE = 300, 0.05


class ClusterServer(Server):
    """One node of a cluster."""

    def __init__(self, identity: str, shard: int, options: dict[str, Any]) -> None:
        super().__init__(**options)
        self.id = identity
        self.shard = shard  #: the index of its initial shard

    @property
    def endpoint_port(self) -> int:
        """Where the cluster is one standalone server; 0 without ``endpoint``."""
        return int(str(self.options.get("endpoint-port", 0)))

    @property
    def endpoint_url(self) -> str:
        """``url`` for that port. Raises ServerFault if there is none."""
        if not self.endpoint_port:
            raise ServerFault("this cluster has no endpoint ports: create it with endpoint=True")
        return f"{self.url.rpartition(':')[0]}:{self.endpoint_port}/0"

    def __repr__(self) -> str:
        return f"<node {self.id[:8]} on port {self.port}>"

    def facts(self) -> dict[str, str]:
        """CLUSTER INFO and INFO replication. Raises OSError when it is down."""
        reported = [*self.request("CLUSTER", "INFO").splitlines(), *self.request("INFO", "replication").splitlines()]
        return dict(line.split(":", 1) for line in reported if ":" in line)

    def table(self) -> list[NodeFields]:
        """Its CLUSTER NODES table."""
        return [NodeFields.parse(line) for line in self.request("CLUSTER", "NODES").splitlines()]

    def line(self) -> NodeFields:
        """Its own line in CLUSTER NODES."""
        return next(line for line in self.table() if line.id == self.id)

    @property
    def is_primary(self) -> bool:
        """Whether it is running and reports being a primary."""
        return not self.ended and self.line().is_primary

    def has_taken(self, slot: int) -> bool:
        """Whether it reports owning a slot. During a handover no node may."""
        line = self.line()
        return line.is_primary and line.has(slot)


def _have_followed(node: ClusterServer, owners: Collection[str]) -> bool:
    voters = node.request("CLUSTER", "VOTERS")
    return sum(voter in owners for voter in voters) == len(voters) == min(len(owners), VOTERS_MAX)


class Cluster(Started):
    """``shards`` primaries with ``replicas`` each, on this machine. Options are those of every node:
    ``Cluster(shards=3, replicas=1, maxmemory="10mb")``. With ``endpoint`` the nodes get endpoint ports, on which they
    are one standalone server at ``endpoint_url``; ``endpoint_port`` names the first instead of free ones. With
    ``single_endpoint`` their own ports serve clients without cluster support. Fewer than three shards get voters."""

    def __init__(
        self,
        shards: int = 3,
        replicas: int = 1,
        *,
        endpoint: bool = False,
        endpoint_port: int = 0,
        single_endpoint: bool = False,
        **options: object,
    ) -> None:
        if not 1 <= shards <= SLOT_COUNT or replicas < 0:
            raise ValueError(f"no cluster has {shards} shards of 1 + {replicas} nodes")
        self.options: dict[str, Any] = {"cluster-enabled": True, "cluster-node-timeout": NODE_TIMEOUT}
        self.options |= SINGLE_ENDPOINT if single_endpoint else {}
        if endpoint or endpoint_port:  # so that clients may change any password there
            self.options["cluster-auth-secret"] = secrets.token_hex(16)
        self.options |= {name.replace("_", "-"): value for name, value in options.items()}
        self.nodes = [
            ClusterServer(secrets.token_hex(20), number % shards, self.options)
            for number in range(shards * (1 + replicas))
        ]
        self._shards = shards
        self._endpoint, self._endpoint_port = endpoint or bool(endpoint_port), endpoint_port
        self._earlier_endpoint_ports: list[int] = []
        #: Whether a primary that has lost its last slot follows the one that has taken it.
        self._follow = str(self.options.get("cluster-allow-replica-migration", "yes")).lower() in ("yes", "true")
        self.tampered = False  #: its nodes or slots have changed

    # ---- start and end

    def start(self) -> Self:
        """Start all nodes, which know each other already, and return once every slot is served and every replica has
        its primary's data. Raises ServerFault."""
        for _ in range(TRIES):
            self._introduce()
            for node in self.nodes:
                node.begin()
            try:
                wait_for_start(lambda: self._lost_port() or self._all_answer(), START_SECONDS, "an answer of each node")
                wait_for(lambda: self._lost_port() or self.is_ok(), START_SECONDS, "a healthy cluster")
                if not self._lost_port():
                    return self
            except TimeoutError as fault:
                raise ServerFault(f"{fault}\n{self.log}") from fault
            for node in self.nodes:
                node.kill()
                node.move(free_port())
                self._earlier_endpoint_ports = []
                node.tampered = False
        raise ServerFault(f"no free ports\n{self.log}")

    def take_over(self, earlier: Cluster) -> None:
        """Before the start: end a cluster with the same options at once, and take its ports."""
        for node, old in zip(self.nodes, earlier.nodes, strict=False):
            node.take_over(old)
        earlier.stop()
        self._earlier_endpoint_ports = [old.endpoint_port for old in earlier.nodes]

    def _all_answer(self) -> bool:
        return all(node.answers() for node in self.nodes)

    @real_files()
    def _introduce(self) -> None:
        """Write each node's nodes.conf with all members and slots."""
        earlier = iter(self._earlier_endpoint_ports)
        for number, node in enumerate(self.nodes if self._endpoint else ()):
            if self._endpoint_port:
                node.options["endpoint-port"] = self._endpoint_port + number
            else:
                node.options["endpoint-port"] = next(earlier, 0) or free_port()
        places = [Place(node.id, node.host, node.port) for node in self.nodes]
        for node, text in zip(self.nodes, newborn_files(places, self._shards), strict=True):
            (node.folder / "nodes.conf").write_text(text)

    def _lost_port(self) -> bool:
        """Whether another process has taken one of the ports. Raises ServerFault for a node that has ended
        otherwise."""
        for node in self.nodes:
            if node.ended:
                if "Address already in use" in node.log:
                    return True
                raise ServerFault(f"{node} has ended:\n{node.log}")
        return False

    def stop(self) -> None:
        """Stop all nodes gracefully and remove their folders."""
        for node in self.nodes:
            node.ask_to_end()
        for node in self.nodes:
            node.stop()

    # ---- connecting

    @property
    def url(self) -> str:
        """One node's URL, from which cluster clients discover the others."""
        return self._up()[0].url

    @property
    def endpoint_url(self) -> str:
        """The endpoint port of a running node, for any client. Raises ServerFault without ``endpoint``."""
        return self._up()[0].endpoint_url

    def client(self, **arguments: Any) -> RedisCluster:
        """A ``RedisCluster`` that tries again for as long as a failover takes; ``arguments`` are redis-py's."""
        from redis.backoff import ConstantBackoff
        from redis.cluster import RedisCluster
        from redis.retry import Retry

        return RedisCluster(**self._address(Retry(ConstantBackoff(PAUSE), RETRIES)) | arguments)

    def async_client(self, **arguments: Any) -> AsyncRedisCluster:
        """The same for asyncio."""
        from redis.asyncio.cluster import RedisCluster
        from redis.asyncio.retry import Retry
        from redis.backoff import ConstantBackoff

        return RedisCluster(**self._address(Retry(ConstantBackoff(PAUSE), RETRIES)) | arguments)

    def _address(self, retry: object) -> dict[str, Any]:
        node = self._up()[0]
        return {"host": node.host, "port": node.port, "password": node.password, "retry": retry}

    @property
    def log(self) -> str:
        """What all nodes have written to their logs."""
        return "".join(f"--- {node}\n{node.log}" for node in self.nodes)

    def _up(self) -> list[ClusterServer]:
        up = [node for node in self.nodes if not node.ended]
        if not up:
            raise ServerFault("no node of the cluster is running")
        return up

    # ---- roles

    def primary_of(self, key: str | bytes) -> ClusterServer:
        """The node that serves a key now. Raises ServerFault if there is none."""
        slot = slot_of(key)
        claims = {node: node.line() for node in self._up()}
        owners = [node for node, line in claims.items() if line.is_primary and line.has(slot)]
        if not owners:
            raise ServerFault(f"no node serves slot {slot}")
        return max(owners, key=lambda node: claims[node].epoch)  # a former owner may still claim it

    def replicas_of(self, node: ClusterServer) -> list[ClusterServer]:
        """The running replicas of a primary."""
        reported = {line.split()[0] for line in self._up()[0].request("CLUSTER", "REPLICAS", node.id)}
        return [other for other in self.nodes if other.id in reported and not other.ended]

    def is_ok(self) -> bool:
        """Whether all running nodes report ok and agree on the slot owners, the owners are running, and every replica
        is connected to its primary and could take over on request. Voters that follow the primaries must have done so,
        or the next fault could stop the cluster."""
        tables, running = set(), {node.id for node in self.nodes if not node.ended}
        try:
            for node in self.nodes:
                if node.id not in running:
                    continue
                facts, lines = node.facts(), node.table()
                mine = next(line for line in lines if line.id == node.id)
                leaves = mine.is_primary and not mine.slots and self._follow
                if leaves or (facts["role"] == "master") != mine.is_primary:
                    return False  # it is about to change its primary or be promoted
                if facts["cluster_state"] != "ok" or facts.get("master_link_status", "up") != "up":
                    return False
                if facts.get("durability_in_sync") == "0" and facts.get("durability_standby") != "1":
                    return False
                owners = {line.id: line.slots for line in lines if line.slots}
                if facts.get("cluster_voters_follow_primaries") == "1" and not _have_followed(node, owners):
                    return False
                tables.add(frozenset(owners.items()))
        except OSError, ReplyError:
            return False
        return len(tables) == 1 and all(owner in running for owner, _ in tables.pop())

    def wait_until_ok(self, seconds: float = START_SECONDS) -> None:
        """Return once ``is_ok``. Raises TimeoutError."""
        wait_for(self.is_ok, seconds, "every slot is served and every replica attached")

    # ---- faults, and what an operator does

    def kill(self, node: ClusterServer) -> None:
        """End a node's process at once."""
        node.kill()

    def kill_primary_of(self, key: str | bytes) -> ClusterServer:
        """Kill the node that serves a key and return it, for ``restart``."""
        node = self.primary_of(key)
        node.kill()
        return node

    def restart(self, node: ClusterServer) -> None:
        """Start a node again with its files."""
        node.restart()

    def pause(self, node: ClusterServer) -> None:
        """Freeze a node's process, until ``heal``."""
        node.pause()

    def slow(self, node: ClusterServer, milliseconds: int) -> None:
        """Delay each reply of a node, until ``heal``."""
        node.slow(milliseconds)

    def fill_memory(self, node: ClusterServer) -> None:
        """Have a node refuse writes that take memory, until ``heal``."""
        node.fill_memory()

    def partition(self, *sides: Iterable[ClusterServer] | ClusterServer) -> None:
        """Block traffic between the sides until ``heal``. Unlisted nodes form one more side. Clients can reach all
        nodes."""
        groups = [{side.id} if isinstance(side, Server) else {node.id for node in side} for side in sides]
        named = set().union(*groups)
        groups.append({node.id for node in self.nodes} - named)
        self.tampered = True
        for node in self._up():
            side = next(group for group in groups if node.id in group)
            node.request("DEBUG", "PARTITION", *sorted({other.id for other in self.nodes} - side))

    def heal(self) -> None:
        """End partitions, pauses, delays and OOM conditions. Killed nodes stay down."""
        for node in self._up():
            node.resume()
            node.heal()
            node.request("DEBUG", "PARTITION")

    def failover(self, key: str | bytes) -> ClusterServer:
        """Run a lossless manual failover of a key's shard. Returns the new primary once it serves."""
        primary = self.primary_of(key)
        replicas = self.replicas_of(primary)
        if not replicas:
            raise ServerFault(f"{primary} has no running replica")
        successor = replicas[0]
        self.tampered = True
        successor.request("CLUSTER", "FAILOVER")
        wait_for(lambda: successor.has_taken(slot_of(key)), START_SECONDS, f"{successor} takes over")
        self.wait_until_ok()
        return successor

    def reshard(self, key: str | bytes, target: ClusterServer) -> None:
        """Move the slot of a key, with all keys in it, to another primary, while both serve."""
        source = self.primary_of(key)
        if source is target:
            return
        slot = slot_of(key)
        self.tampered = True
        source.request("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", target.id)
        wait_for(lambda: self._moved(source, slot), START_SECONDS, f"slot {slot} moves to {target}")
        wait_for(lambda: target.has_taken(slot), START_SECONDS, f"slot {slot} is served by {target}")

    @staticmethod
    def _moved(source: ClusterServer, slot: int) -> bool:
        """Whether the last move of a slot has ended. Raises ServerFault if that failed."""
        for reported in source.request("CLUSTER", "GETSLOTMIGRATIONS"):
            job = dict(zip(reported[::2], reported[1::2], strict=True))
            if job["slot_ranges"] == f"{slot}-{slot}":
                if job["state"] in ("failed", "canceled"):
                    raise ServerFault(f"slot {slot} could not be moved: {job['message']}")
                return bool(job["state"] == "success")
        return False

    def wipe(self) -> bool:
        """See ``Started``."""
        if self.tampered or any(node.tampered or node.ended for node in self.nodes):
            return False
        wiped = [node.wipe() for node in self.nodes if node.is_primary]
        return all(wiped)
