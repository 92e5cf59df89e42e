"""``DurableWorld`` in which slots move, key by key or atomically, while clients follow the redirections.

A key's slot is its number modulo 16384. Requests are routed by the real ``route``. Clients, tools and migrations are
generators that yield a condition to wait for.
Each reply that they get has waited for the copies, as on a real node.
"""

from collections.abc import Callable, Generator
from typing import Any

from shardkv_testing.simulation.hosts import Host

from shardkv.cluster.bus.messages import Ping, Pong
from shardkv.cluster.clients.routing import RequestTraits, route
from shardkv.cluster.effects import DropSlots, Effect, Send
from shardkv.cluster.events import Emptied, Ordered, Strayed
from shardkv.cluster.orders import (
    AdminCommand,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
)
from shardkv.cluster.topology.nodes import SLOTS, bitmap_of, slots_of
from shardkv.errors import ReplyError
from tests.sim.durable_world import STATE, DurableWorld
from tests.sim.exporting import ExportDriver, Link, SimulatedSource, SimulatedTarget
from tests.support.history import Operation

type Task = Generator[Callable[[], bool]]

TIMEOUT = 5.0
"""Seconds for which anyone waits for a reply."""


class Broken(Exception):
    """A request has failed, or its connection."""


class MigratingWorld(DurableWorld):
    """``progress`` counts the steps that migrations have completed."""

    def __init__(self, count: int, seed: int, **settings: Any) -> None:
        self.progress = 0
        self.deaf: set[tuple[str, str]] = set()  #: senders and receivers whose ``unheard`` messages are lost
        self.unheard = Ping | Pong
        self._tasks: list[tuple[Task, Callable[[], bool], float]] = []
        self.in_transit: set[tuple[str, int]] = set()  #: the nodes and slots whose writes wait
        self.imports: dict[tuple[str, int], SimulatedTarget] = {}  #: by target and slot
        super().__init__(count, seed, syncs=True, **settings)
        self.meddled = True  # epochs are bumped without consensus

    # Tasks ----------------------------------------------------------------------------------------------------------

    def start(self, task: Task) -> None:
        """Run a task in the background, until it ends or a request fails."""
        self._tasks.append((task, lambda: True, self.now))

    def is_running(self, task: Task) -> bool:
        """Whether a task has not ended."""
        return any(running is task for running, _, _ in self._tasks)

    def _flow(self) -> None:
        super()._flow()
        self._run_tasks()

    def _run_tasks(self) -> None:
        tasks, self._tasks = self._tasks, []
        for task, condition, since in tasks:
            try:
                if condition():
                    condition, since = next(task), self.now
                elif self.now > since + TIMEOUT:
                    condition, since = task.throw(Broken), self.now
            except StopIteration, Broken:
                continue
            self._tasks.append((task, condition, since))
        for name in self.up():
            self._clear_strays(self.hosts[name])

    def _is_cut(self, sender: str, receiver: str) -> bool:
        return (sender, receiver) in self.cuts

    def _arrive(self, name: str, sender: str = "") -> Task:
        """A request reaches a node."""
        yield lambda: not self.is_frozen(name) and not self._is_cut(sender, name)
        if self.hosts[name].machine is None:
            raise Broken

    def _answer(self, name: str, receiver: str = "", done: Callable[[], bool] = lambda: True) -> Task:
        """The reply to what a primary has just done reaches the sender."""
        host, store, life = self.hosts[name], self.stores[name], self.hosts[name].lives
        offset, made = len(store.log), self.now + host.skew

        def is_lost() -> bool:
            gone = host.machine is None or host.lives != life or host.machine.view.me.is_replica
            return gone or bool(store.quorum_acks.order.refusal)

        def is_sent() -> bool:
            is_free = not self.is_frozen(name) and not self._is_cut(name, receiver)
            return is_free and done() and store.quorum_acks.release(offset, made)

        yield lambda: is_lost() or is_sent()
        if is_lost():
            raise Broken
        self.save(name)

    def _command(self, name: str, order: Callable[[], AdminCommand], sender: str = "") -> Task:
        yield from self._arrive(name, sender)
        machine, effects = self.machine(name), self.hosts[name].effects
        if isinstance(self.order(name, order()), ReplyError):
            raise Broken
        self.progress += 1
        yield from self._answer(name, sender, lambda: effects.persisted and not machine.taking)

    # Data -----------------------------------------------------------------------------------------------------------

    def keys_in(self, name: str, slot: int) -> dict[int, tuple[int, ...]]:
        """What a node has of a slot."""
        keys = dict.fromkeys(key for key, _ in self.stores[name].log if key != STATE and key % SLOTS == slot)
        return {key: values for key in keys if (values := self.values(name, key))}

    def _send(self, host: Host, send: Send) -> None:
        link = host.links.get(send.link)
        is_unheard = isinstance(send.message, self.unheard)
        if not (is_unheard and link is not None and (host.name, link.other(host.name)[0]) in self.deaf):
            super()._send(host, send)

    def heal(self) -> None:
        super().heal()
        self.deaf = set()

    def _perform(self, host: Host, effect: Effect) -> None:
        super()._perform(host, effect)
        if isinstance(effect, DropSlots):
            for slot in effect.slots:
                self._empty(host.name, slot)

    def _empty(self, name: str, slot: int) -> None:
        for key in self.keys_in(name, slot):
            self.append(name, key, ())

    def _clear_strays(self, host: Host) -> None:
        """Delete what is left of imports that have ended."""
        machine = self.machine(host.name)
        view = machine.view
        if not view.strays or self.is_frozen(host.name):
            return
        if emptied := bitmap_of(
            slot for slot in slots_of(machine.leftover_strays) if not self.keys_in(host.name, slot)
        ):
            self._handle(host, Emptied(emptied))
            view = machine.view
        kept = machine.inherited_strays | machine.taking
        kept |= sum(1 << slot for (_, slot), each in self.imports.items() if each.machine is machine)
        if ended := view.strays & ~kept:
            slot = ended.bit_length() - 1
            if view.me.is_primary and not view.me.slots >> slot & 1 and slot not in view.importing:
                self._empty(host.name, slot)
            self._handle(host, Strayed(view.strays & ~(1 << slot)))

    # Clients --------------------------------------------------------------------------------------------------------

    def _route(self, name: str, key: int, asker: RequestTraits) -> ReplyError | None:
        """Raises Broken unless the node serves or redirects."""
        host, slot = self.hosts[name], key % SLOTS
        view = host.routed
        if host.machine is None or view is None or view.me.is_replica or view.doubted >> slot & 1:
            raise Broken
        if self.now + host.skew >= host.machine.serves_until or self.stores[name].quorum_acks.order.refusal:
            raise Broken
        lacks_replicas = self.stores[name].quorum_acks.waits and not self._takes_writes(host)
        if asker.write and (self.now < host.paused_until or lacks_replicas):
            raise Broken
        refusal = route(view, host.settings, [slot], [b"key"], asker, lambda _: not self.values(name, key))
        if refusal is not None and not refusal.text.startswith("ASK"):
            raise Broken
        if slot in view.migrating:
            self.settle(name)
        return refusal

    def client(self, name: str, key: int, value: int | None) -> Task:
        """Read a key or append ``value``, at a node or where it sends the client."""
        operation = Operation(key, value, self.now, reads=value is None)
        yield from self._arrive(name)
        if (ask := self._route(name, key, RequestTraits(write=value is not None))) is not None:
            yield from self._answer(name)
            if not (ip := ask.text.split()[2].partition(":")[0]):
                return  # The target has lost its address. As with Redis, the client cannot follow.
            name = self.by_ip[ip].name
            yield from self._arrive(name)
            if self._route(name, key, RequestTraits(write=value is not None, asking=True)) is not None:
                return
        held = self.values(name, key)
        if value is None:
            operation.value = held[-1] if held else None
        elif (name, key % SLOTS) in self.in_transit:
            return
        else:
            self.append(name, key, value)
        self.operations.append(operation)
        yield from self._answer(name)
        operation.ended = self.now

    # Migrations -----------------------------------------------------------------------------------------------------

    def move_keys(self, slot: int, source: str, target: str) -> Task:
        """What ``redis-cli --cluster reshard`` sends, and ``fix`` to finish it."""
        host = self.hosts[target]
        if not (host.disk if host.machine is None else host.machine.view).me.slots >> slot & 1:
            yield from self._command(target, lambda: SetSlotImporting(slot, self.id(source)))
            yield from self._command(source, lambda: SetSlotMigrating(slot, self.id(target)))
        while True:
            yield from self._arrive(source)
            self._route(source, slot, RequestTraits(migrate=True))
            keys = self.keys_in(source, slot)
            yield from self._answer(source)
            if not keys:
                break
            yield from self._migrate(min(keys), source, target)
        for name in (target, source):
            yield from self._command(
                name, lambda name=name: SetSlotNode(slot, self.id(target), len(self.keys_in(name, slot)))
            )

    def _migrate(self, key: int, source: str, target: str) -> Task:
        yield from self._arrive(source)
        self._route(source, key, RequestTraits(write=True, migrate=True))
        machine, held = self.machine(source), self.values(source, key)
        self.in_transit.add((source, key % SLOTS))
        try:
            yield from self._arrive(target, source)
            if self._route(target, key, RequestTraits(write=True, asking=True)) is not None or not held:
                raise Broken
            self.append(target, key, held)
            self.progress += 1
            yield from self._answer(target, source)
            yield from self._resume(source, machine)
            self.append(source, key, ())
        finally:
            self.in_transit.discard((source, key % SLOTS))
        self.progress += 1
        yield from self._answer(source)

    def _resume(self, name: str, machine: object) -> Task:
        """A node goes on with what it has begun, if it still runs as a primary."""
        yield from self._arrive(name)
        if self.machine(name) is not machine or self.view(name).me.is_replica:
            raise Broken

    def export_slot(self, slot: int, source: str, target: str, is_wanted: Callable[[], bool] = lambda: True) -> Task:
        """CLUSTER MIGRATESLOTS (``exporting.py``). The target refuses the import unless it ``is_wanted`` by then."""
        yield from self._arrive(source)
        exporter, link = SimulatedSource(self, source, slot), Link()
        yield from self._arrive(target, source)
        if exporter.is_alive:
            self.start(SimulatedTarget(self, target, exporter, link, is_wanted).serve())
            yield from ExportDriver(exporter, self.id(target), link).run()

    def tell(self, name: str, order: AdminCommand) -> None:
        """Give an order that a frozen node carries out later."""
        self._handle(self.hosts[name], Ordered(order, 0))
