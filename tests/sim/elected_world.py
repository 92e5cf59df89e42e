"""``TransactionWorld`` without staged outcomes: each node also has a real cluster machine, in a ``DurableWorld``.

Failure detection, elections, in-sync sets and leases decide who is a primary, and when its replies may leave. What an
engine propagates in a round is one write of that world, which replicates it and keeps it on disk. A node gets a new
engine from these writes when it starts or is promoted. A node's own ``Bridge`` connects each machine with its engine.
"""

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial
from random import Random

from shardkv_testing.simulation.hosts import Host

from shardkv.cluster.clients.routing import served_bitmap
from shardkv.cluster.effects import AwaitCopies, Effect, Follow, PauseWrites, Route
from shardkv.cluster.events import Event, Progress
from shardkv.cluster.orders import Failover
from shardkv.cluster.topology.view import ClusterView
from shardkv.engine.cluster.bridge import Bridge, Clocks
from shardkv.state.session import Session
from tests.sim.durable_world import DurableWorld
from tests.sim.transaction_world import Process, TransactionWorld

#: Seconds, as in the options of the engines.
NODE_TIMEOUT = 1.0
#: The key of an engine's writes in a log.
_ROUND = 0
#: The cluster machines run in steps of this many milliseconds.
_STEP_MS = 2


class Member(Process):
    """The engine of a host, until that dies or is promoted. It is all that its bridge uses of a node."""

    def __init__(self, world: ElectedWorld, host: Host) -> None:
        self.cluster, self.host = world.cluster, host
        store = self.cluster.stores[host.name]
        leads = self.cluster.view(host.name).me.is_primary
        log = [words for key, writes in store.log if key == _ROUND and leads for words in writes]
        super().__init__(world, -1, log, self.cluster.id(host.name))
        clocks = Clocks(lambda: self.cluster.now, lambda: world.now, lambda moment: moment)
        self.bridge = Bridge(self.engine, host.machine, self, self, self, clocks)
        order, store.held.acks = store.quorum_acks.order, self.quorum_acks
        self.quorum_acks.begin(len(store.log))
        self.engine.readiness.set_replica(not leads)
        self.bridge.await_copies(order)
        self.route(self.cluster.view(host.name))

    # ---- for the bridge

    @property
    def offset(self) -> int:
        return len(self.cluster.stores[self.host.name].log)

    def progress(self, *, is_pausing: bool) -> Progress:
        return self.cluster.measure_progress(self.host, is_transferring=is_pausing)

    def write_slot_state(self) -> None:
        self.cluster._write_state(self.host)

    def submit(self, event: Event) -> None:
        self.cluster.drive(self.host, event)

    def await_copies(self, order: AwaitCopies, unanswered: Callable[[], Iterable[Session]]) -> None:
        self.abandon_replies(order, unanswered)
        self.engine.replication.downstream.await_copies(order)

    def request_end_of_round(self) -> None:
        self.world.later(0, self.handle, lambda: None)

    # ---- for the engine

    def lease_over(self) -> None:
        self.bridge.lease_over()

    def replicate(self) -> None:
        log = self.cluster.stores[self.host.name].log
        log.append((_ROUND, self.stream[self.whole :]))
        self.quorum_acks.written = len(log)
        if self.cluster.syncs:
            self.cluster.save(self.host.name)

    def route(self, view: ClusterView) -> None:
        self.view = view
        self.engine.sharding.migrating_keys.route(served_bitmap(view))
        self.engine.end_shard_channels(lambda slot: True)
        self.engine.proxy.view_changed()

    def _reply(self) -> None:
        self.bridge.before_replies()
        super()._reply()

    def follow(self) -> None:
        self.engine.readiness.set_replica(True)
        self.engine.proxy.view_changed()


class Elections(DurableWorld):
    """Passes the effects of its machines on to their engines, as a node does."""

    def __init__(self, world: ElectedWorld, replicas: int) -> None:
        self.world = world
        self.members: dict[str, Member] = {}
        self.promotions = 0
        self.resting: set[str] = set()  #: The periodic reports of these nodes are late.
        self._queues: dict[str, deque[Event]] = {}  #: of the machines that are handling an event
        count = world.shards * (1 + replicas)
        settings = {"node_timeout": NODE_TIMEOUT, "quorum": world.has_quorum}
        super().__init__(count, world.seed, syncs=world.seed % 2 == 0, skews=False, **settings)
        self.form_shards(world.shards, replicas)

    def start_engine(self, name: str) -> None:
        """Give a running node a new one."""
        if name in self.members:
            self.members[name].kill()
        self.members[name] = self.world.processes[self.id(name)] = Member(self.world, self.hosts[name])

    def _bridge_of(self, host: Host) -> Bridge | None:
        """There is none while the cluster forms, and while a node starts."""
        member = self.members.get(host.name)
        return member.bridge if member is not None and member.alive else None

    def _handle(self, host: Host, event: Event) -> None:
        if (bridge := self._bridge_of(host)) is None or self.is_frozen(host.name):
            super()._handle(host, event)
        else:
            bridge.submit(event)

    def drive(self, host: Host, event: Event) -> None:
        """Handle an event. As in a node, one that an effect causes waits until the other effects are done."""
        queue = self._queues.setdefault(host.name, deque())
        queue.append(event)
        if len(queue) == 1:
            while queue:
                super()._handle(host, queue[0])
                queue.popleft()

    def _after_event(self, host: Host) -> None:
        super()._after_event(host)
        if self._bridge_of(host) is not None:
            self.members[host.name].on_handled()

    def _report_progress(self, host: Host) -> None:
        if (bridge := self._bridge_of(host)) is None:
            super()._report_progress(host)
        elif host.name not in self.resting:
            bridge.tend()

    def _perform(self, host: Host, effect: Effect) -> None:
        member = self.members.get(host.name)
        if member is not None and isinstance(effect, AwaitCopies):
            member.bridge.await_copies(effect)
        super()._perform(host, effect)
        if member is None or not member.alive:
            return
        match effect:
            case Route(view):
                member.route(view)
            case PauseWrites(seconds):
                member.bridge.pause_writes(seconds)
            case Follow(None) if member.engine.readiness.is_replica:
                self.promotions += 1
                self.start_engine(host.name)
            case Follow(primary) if primary is not None:
                member.follow()
            case _:
                return
        self.world.later(0, member.handle, lambda: None)

    def _release(self, host: Host) -> None:
        member = self.members.get(host.name)
        if member is not None and (member.held.queue or member.transactions.host.awaits_log):
            self.world.later(0, member.handle, lambda: None)


class ElectedWorld(TransactionWorld):
    """Shards with replicas, by default under ``durability quorum``."""

    replicas = 1
    has_quorum = True

    def start(self) -> None:
        self.quorum = False  # no engine has a staged replica
        self.processes: dict[str, Process] = {}
        self.cluster = cluster = Elections(self, self.replicas)
        self.now = int(cluster.now * 1000) + 1
        for name in cluster.hosts:
            cluster.start_engine(name)
        self._faults = 0  #: that have not ended
        self._step()
        self.run(500)

    def _step(self) -> None:
        self.cluster.wait(self.now / 1000 - self.cluster.now)
        self.later(_STEP_MS, self._step)

    def is_work(self, event: Callable[..., object]) -> bool:
        return event != self._step

    @property
    def primaries(self) -> list[Process]:
        """The running nodes that believe that they have slots."""
        return [member for member in self.cluster.members.values() if member.alive and member.view.me.slots]

    def owner(self, slot: int) -> Process:
        (owner,) = (member for member in self.primaries if member.view.me.slots >> slot & 1)
        return owner

    def settle(self) -> None:
        for _ in range(120):
            self.run(500)
            if not self._faults and self.cluster.agreed():
                break
        assert self.cluster.agreed(), f"the cluster does not recover (seed {self.seed})"
        super().settle()

    # ---- faults

    def disturb(self, dice: Random, slots: list[int]) -> None:
        cluster, what, milliseconds = self.cluster, dice.random(), dice.randrange(300, 4000)
        members = self.primaries if self.primaries and dice.random() < 0.8 else list(cluster.members.values())
        member = dice.choice(members)
        name = member.host.name
        if not member.alive:
            return
        if what < 0.35:
            if len(cluster.up()) > 2 and cluster.expendable(name):
                member.kill()
                cluster.crash(name)
                self._end_after(milliseconds, partial(self._restart, name))
        elif what < 0.7:  # in half of these only the bus and replication are cut, so the node goes on talking
            cluster.partition([name], [other for other in cluster.hosts if other != name])
            if dice.random() < 0.5:
                self.isolated[member] = self.now + milliseconds
            self._end_after(milliseconds, cluster.heal)
        elif what < 0.85:
            self.cut_link()
        else:
            cluster.order(dice.choice(cluster.up()), Failover(force=dice.random() < 0.3))

    def stand_still(self, member: Member, seconds: float) -> None:
        """Let a node's running request take so long, while the other nodes go on."""
        store = self.cluster.stores[member.host.name]
        self.cluster.freeze(member.host.name, seconds)
        self.cluster.wait(seconds - 0.001)
        self.now, store.frozen_until = int(self.cluster.now * 1000) + 1, 0.0

    def _restart(self, name: str) -> None:
        self.cluster.restart(name)
        self.cluster.start_engine(name)

    def _end_after(self, milliseconds: int, mend: Callable[[], None]) -> None:
        def end() -> None:
            self._faults -= 1
            mend()

        self._faults += 1
        self.later(milliseconds, end)
