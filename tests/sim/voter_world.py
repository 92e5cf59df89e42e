"""A simulated cluster with voters, which checks after every event that no two nodes accept writes for a slot."""

from typing import Any

from shardkv_testing.simulation.hosts import Host
from shardkv_testing.simulation.network import Cluster

from shardkv.cluster.bus.messages import Message
from shardkv.cluster.events import Event
from shardkv.cluster.orders import SetVoters
from shardkv.resp.replies import OK
from tests.sim.conftest import NODE_TIMEOUT


class Violation(AssertionError):
    """A guarantee of voters is broken."""


def give_voters(world: Cluster, *names: str, by: str = "n0", limit: float = 30) -> float:
    """CLUSTER SETVOTERS. Returns the time until all running nodes go by that list."""
    ids = tuple(sorted(map(world.id, names)))
    assert world.order(by, SetVoters(ids)) == OK

    def are_known() -> bool:
        lists = (world.view(name).voter_list for name in world.up())
        return all(voters.is_chosen and voters.ids == ids for voters in lists)

    return world.until(are_known, limit, "voters")


class VoterWorld(Cluster):
    def __init__(self, count: int, seed: int, **settings: Any) -> None:
        self.newest = 0
        """The greatest epoch in which slot 0 has been served."""
        super().__init__(count, seed, **{"node_timeout": NODE_TIMEOUT, **settings})

    def writable(self, name: str) -> int:
        """The slots for which a node accepts writes now."""
        host = self.hosts[name]
        if host.machine is None or host.routed is None or host.routed.state != "ok" or self.now < host.paused_until:
            return 0
        return host.routed.me.slots if self.now + host.skew < host.machine.serves_until else 0

    def writer(self, slot: int = 0) -> str | None:
        return next((name for name in self.hosts if self.writable(name) >> slot & 1), None)

    def isolate(self, name: str) -> None:
        self.partition([name], [other for other in self.hosts if other != name])

    def _handle(self, host: Host, event: Event) -> None:
        super()._handle(host, event)
        slots = self.writable(host.name)
        for other in self.hosts if slots else ():
            if other != host.name and self.writable(other) & slots:
                raise Violation(f"{host.name} and {other} accept writes for one slot (seed {self.seed})")
        if slots & 1:
            epoch = self.view(host.name).me.config_epoch
            if epoch < self.newest:
                raise Violation(f"{host.name} serves in epoch {epoch}, after {self.newest} (seed {self.seed})")
            self.newest = epoch

    def drop(self, kind: type[Message] | tuple[type[Message], ...], senders: str = "", receivers: str = "") -> None:
        """Lose the messages of a kind between these nodes (names separated by spaces; none: all)."""
        before = self.drops

        def drops(sender, receiver, message):
            concerned = sender in (senders.split() or [sender]) and receiver in (receivers.split() or [receiver])
            return (concerned and isinstance(message, kind)) or bool(before and before(sender, receiver, message))

        self.drops = drops


def one_shard(seed: int, replicas: int = 2, others: int = 0, voters: int = 3, **settings: Any) -> VoterWorld:
    """The primary ``n0``, its replicas, and ``others`` without slots. The first nodes are the voters."""
    world = VoterWorld(1 + replicas + others, seed, **settings)
    world.form_shards(1, replicas)
    give_voters(world, *list(world.hosts)[:voters])
    world.wait(1)
    return world
