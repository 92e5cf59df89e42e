"""A simulated cluster with the methods of a real one: ``shardkv.simulate(seed=7, nodes=100)``."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from shardkv.cluster.effects import Log
from shardkv.cluster.orders import AdminCommand, Failover, SetSlotImporting, SetSlotMigrating, SetSlotNode
from shardkv.cluster.topology.nodes import FAIL
from shardkv.cluster.voters.primaries import primaries_as_voters
from shardkv.errors import ReplyError

from ..keys import slot_of
from .hosts import Host
from .network import START, Cluster

#: The timeout of ``wait_until_ok``, in virtual seconds.
PATIENCE: Final = 120.0
STEP: Final = 0.05


@dataclass(frozen=True, slots=True)
class Line:
    """A line of a node's log. ``time``: seconds since the simulation began."""

    time: float
    node: str
    level: str
    text: str

    def __str__(self) -> str:
        return f"{self.time:8.3f} s  {self.node}  {self.text}"


class Simulation:
    """Nodes are named ``n0``, ``n1`` ...: first the primaries, then their replicas in turns. What happens is decided by
    the seed, on any machine."""

    def __init__(self, seed: int, nodes: int, replicas: int, node_timeout: float) -> None:
        """See ``simulate``. Raises ValueError for an impossible shape."""
        primaries = nodes // (1 + replicas)
        if replicas < 0 or primaries < 1 or primaries * (1 + replicas) != nodes:
            raise ValueError(f"{nodes} nodes cannot be divided into shards of 1 + {replicas}")
        self.log: list[Line] = []
        self._world = Cluster(nodes, seed, node_timeout=node_timeout)
        self._world.heard = self._hear
        self._world.form_shards(primaries, replicas)

    def _hear(self, host: Host, line: Log) -> None:
        self.log.append(Line(self.now, host.name, line.level, line.text))

    # ---- time

    @property
    def now(self) -> float:
        """Virtual seconds since the simulation began."""
        return self._world.now - START

    def wait(self, seconds: float) -> None:
        """Let time pass."""
        self._world.wait(seconds)

    def wait_until_ok(self, seconds: float = PATIENCE) -> float:
        """Advance time until all running nodes serve and agree, and return the time taken. Raises TimeoutError."""
        began = self.now
        while not self.is_ok:
            if self.now - began > seconds:
                raise TimeoutError(f"the cluster is not healthy after {seconds:g} s of virtual time")
            self.wait(STEP)
        return self.now - began

    # ---- queries

    @property
    def is_ok(self) -> bool:
        """Whether all running nodes serve clients and agree on the slot owners, and those owners are running. Voters
        that follow the primaries must have done so."""
        running = {self._world.id(name): name for name in self._world.up()}
        if not running or not self._world.agreed():
            return False
        views = map(self._world.view, running.values())
        if any(view.voter_list.follows and view.voter_list.ids != primaries_as_voters(view) for view in views):
            return False
        known = self._world.view(next(iter(running.values()))).nodes.values()
        return all(node.id in running for node in known if node.slots)

    @property
    def nodes(self) -> list[str]:
        """All nodes, running or not."""
        return list(self._world.hosts)

    @property
    def primaries(self) -> list[str]:
        """The running nodes that own slots, as they see it themselves."""
        return [name for name in self._world.up() if self._world.view(name).me.slots]

    def primary_of(self, key: str | bytes) -> str | None:
        """The running node that serves a key, None while none does."""
        slot = slot_of(key)
        serving = [name for name in self.primaries if self._world.view(name).me.slots >> slot & 1]
        return max(serving, key=lambda name: self._world.view(name).me.config_epoch, default=None)

    def replicas_of(self, node: str) -> list[str]:
        """The running replicas of a node, as they see it themselves."""
        identity = self._world.id(node)
        return [name for name in self._world.up() if self._world.view(name).me.primary == identity]

    def failed(self, node: str, seen_by: str) -> bool:
        """Whether ``seen_by`` has marked a node as failed, which takes a majority."""
        known = self._world.view(seen_by).nodes.get(self._world.id(node))
        return known is not None and bool(known.flags & FAIL)

    # ---- a client

    def write(self, key: str | bytes) -> bool:
        """Write to the node that serves a key; whether it was acknowledged."""
        node = self.primary_of(key)
        return node is not None and self._world.write(node)

    @property
    def lost_writes(self) -> int:
        """How many acknowledged writes no primary has now."""
        return len(self._world.lost())

    # ---- faults, and what an operator does

    def kill(self, *nodes: str) -> None:
        """End processes at once; their disks stay."""
        self._world.crash(*nodes)

    def restart(self, *nodes: str) -> None:
        """Start killed nodes again with their files."""
        self._world.restart(*nodes)

    def partition(self, *sides: Iterable[str] | str) -> None:
        """Block traffic between the sides. Unlisted nodes form one more side."""
        groups = [[side] if isinstance(side, str) else list(side) for side in sides]
        named = {name for group in groups for name in group}
        self._world.partition(*groups, [name for name in self.nodes if name not in named])

    def cut(self, senders: Iterable[str], receivers: Iterable[str]) -> None:
        """Block traffic from some nodes to others, in that direction only."""
        self._world.cut(senders, receivers)

    def disturb(self, loss: float = 0.0, delay: float = 0.0) -> None:
        """Drop this fraction of messages, and delay the rest by up to the given seconds."""
        self._world.loss, self._world.delay = loss, delay

    def heal(self) -> None:
        """End partitions, losses and delays. Killed nodes stay down."""
        self._world.heal()

    def failover(self, replica: str) -> None:
        """Start a manual failover on a replica. Raises ReplyError if it is refused."""
        self._order(replica, Failover())

    def reshard(self, key: str | bytes, target: str) -> None:
        """Give the slot of a key to another primary, as ``redis-cli --cluster reshard`` does. Raises ReplyError if that
        is refused."""
        slot, source = slot_of(key), self.primary_of(key)
        if source in (None, target):
            return
        assert source is not None
        self._order(target, SetSlotImporting(slot, self._world.id(source)))
        self._order(source, SetSlotMigrating(slot, self._world.id(target)))
        for name in (target, source, *(name for name in self.primaries if name not in (target, source))):
            self._order(name, SetSlotNode(slot, self._world.id(target), 0))

    def _order(self, node: str, order: AdminCommand) -> None:
        reply = self._world.order(node, order)
        if isinstance(reply, ReplyError):
            raise reply


def simulate(seed: int = 0, nodes: int = 6, replicas: int = 1, node_timeout: float = 2.0) -> Simulation:
    """A healthy simulated cluster of ``nodes`` nodes, with ``replicas`` per primary."""
    return Simulation(seed, nodes, replicas, node_timeout)
