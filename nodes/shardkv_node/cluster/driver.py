"""Runs the cluster machine in a node: delivers its ticks and events, and performs its effects in order.

Everything runs in one trio thread, without locks. An effect may cause an event (a full queue, an internal order); such
events are queued until the current effects are done.

Disk writes do not block: ``shardkv.cluster.effect_order`` holds the effects that depend on them. Exceptions of the
records are not caught here, because a node that cannot persist a vote or an epoch must not continue.
"""

from collections import deque
from collections.abc import Callable
from operator import call
from typing import Protocol

from shardkv.cluster.bus.messages import Message
from shardkv.cluster.effect_order import EffectOrder, Records
from shardkv.cluster.effects import (
    Answer,
    AwaitCopies,
    Connect,
    CountKeys,
    Deliver,
    DeliverBatch,
    Disconnect,
    DropSlots,
    Effect,
    Fetch,
    Follow,
    Level,
    Log,
    PauseWrites,
    Resolve,
    Route,
    Send,
)
from shardkv.cluster.events import Event, LinkId, Ordered, Tick
from shardkv.cluster.orders import AdminCommand
from shardkv.cluster.topology.nodes import NodeId
from shardkv.cluster.topology.view import ClusterView
from shardkv.errors import FAULTS
from shardkv.resp.replies import Reply

from ..process.periodic import Alarm
from ..process.tasks import mark_fatal

SHORTEST_SLEEP = 0.001  # s: a machine whose deadline is always past must not starve the clients
_URGENT = 0.05  # A tick that is due within this many seconds comes on time.


class Machine(Protocol):
    """``shardkv.cluster.machine.ClusterMachine``, or a test double."""

    @property
    def deadline(self) -> float:
        """When the next ``Tick`` is due, in seconds since the epoch."""

    def handle(self, event: Event, now: float) -> list[Effect]:
        """The event's effects, in order."""


class Links(Protocol):
    """The part of the bus that effects need."""

    def connect(self, order: Connect) -> None:
        """Starts to dial."""

    def disconnect(self, number: LinkId) -> None:
        """Closes a link."""

    def send(self, number: LinkId, message: Message) -> None:
        """Queues a message."""


class ClusterDriver:
    """Drives one machine. Each callable performs the effect of the same name, without blocking."""

    def __init__(
        self,
        machine: Machine,
        bus: Links,
        *,
        records: Records,
        route: Callable[[ClusterView], None],
        follow: Callable[[NodeId | None], None],
        fetch: Callable[[NodeId], None],
        pause_writes: Callable[[float], None],
        drop_slots: Callable[[tuple[int, ...]], None],
        count_keys: Callable[[int], None],
        resolve: Callable[[tuple[tuple[str, int], ...]], None],
        await_copies: Callable[[AwaitCopies], None],
        deliver: Callable[[bytes, bytes, bool], None],
        log: Callable[[Level, str], None],
        clock: Callable[[], float],
        gather: Callable[[Callable[[], object]], object] = call,
        stagger: Callable[[], float] = float,
        after_events: Callable[[bool], object] = bool,
    ) -> None:
        """``deliver(channel, payload, sharded)`` is for subscribers here. ``clock``: seconds since the epoch, never
        jumping. ``gather`` is ``Bus.gather``. ``stagger`` returns by how many seconds a tick that is not urgent should
        come late. ``after_events`` is called when all events are handled, and learns whether they had other effects
        than to send messages and to renew the wait for copies."""
        self._machine = machine
        self._bus = bus
        self._order = EffectOrder(records)
        self.depart = self._order.depart
        self._route = route
        self._follow = follow
        self._fetch = fetch
        self._pause_writes = pause_writes
        self._drop_slots = drop_slots
        self._count_keys = count_keys
        self._resolve = resolve
        self._await_copies = await_copies
        self._publish = deliver
        self._log = log
        self._clock = clock
        self._gather = gather
        self._stagger = stagger
        self._after_events = after_events
        self.on_handled: Callable[[], object] = tuple  #: is called before ``after_events``
        self._has_news = False
        self._events: deque[Event] = deque()
        self._busy = False
        self._tickets = 0
        self.bus_effects = 0  #: the number of effects passed to the bus
        self._alarm = Alarm(self._on_alarm)
        self._sleeps_until = 0.0

    async def run(self) -> None:
        """Serves the machine's deadlines until cancelled."""
        await self._alarm.run()

    def _on_alarm(self) -> None:
        self._sleeps_until = 0.0
        if self._clock() >= self._machine.deadline:
            self._gather(lambda: self.submit(Tick()))
        self._set_alarm()

    def _set_alarm(self) -> None:
        self._sleeps_until = self._machine.deadline
        seconds = max(self._sleeps_until - self._clock(), SHORTEST_SLEEP)
        self._alarm.set(seconds + self._stagger() if seconds > _URGENT else seconds)

    def submit(self, event: Event) -> list[Answer]:
        """Handle an event and perform its effects. Returns the answers produced meanwhile.

        From within an effect it only queues the event, and returns nothing.
        """
        self._events.append(event)
        return [] if self._busy else self._work()

    @property
    def persisted(self) -> bool:
        """Whether all of this node's commitments are on disk."""
        return self._order.persisted

    @property
    def routed(self) -> ClusterView | None:
        """The view of the last route that was performed."""
        return self._order.routed

    def on_written(self) -> None:
        """A view is on disk: perform the effects held for it. Not for use from within an effect."""
        if not self._busy:  # else it was written at once, and nothing waits
            self._gather(self._work)

    def _work(self) -> list[Answer]:
        answers: list[Answer] = []
        self._busy = True
        try:
            for effect in self._order.due():
                self._perform(effect)
            while (event := self._events.popleft() if self._events else self._order.take_report()) is not None:
                for effect in self._machine.handle(event, self._clock()):
                    if isinstance(effect, Answer):
                        answers.append(effect)
                    elif self._order.admits(effect):
                        self._perform(effect)
                    elif (route := self._order.take_restriction()) is not None:
                        self._perform(route)
                if not self.persisted and (refusal := self._order.take_refusal(self._clock())) is not None:
                    self._perform(refusal)
        except FAULTS as error:
            mark_fatal(error)
            raise
        finally:
            self._busy = False
        if self._sleeps_until and self._machine.deadline != self._sleeps_until:
            self._set_alarm()
        has_news, self._has_news = self._has_news, False
        self.on_handled()
        self._after_events(has_news)
        return answers

    def order(self, order: AdminCommand) -> Reply:
        """The reply to a CLUSTER command, when all its effects are done. Not for use from within an effect."""
        assert not self._busy, "an order from within an effect can't be answered"
        self._tickets += 1
        for answer in self.submit(Ordered(order, self._tickets)):
            if answer.ticket == self._tickets:
                return answer.reply
        raise AssertionError(f"no answer to {order!r:.200}")

    def _perform(self, effect: Effect) -> None:
        self._has_news |= type(effect) not in (Send, AwaitCopies)
        match effect:
            case Send():
                self.bus_effects += 1
                self._bus.send(effect.link, effect.message)
            case Deliver():
                self._publish(effect.channel, effect.payload, effect.sharded)
            case DeliverBatch():
                for channel, payload in effect.messages:
                    self._publish(channel, payload, effect.sharded)
            case Connect():
                self.bus_effects += 1
                self._bus.connect(effect)
            case Disconnect(link):
                self.bus_effects += 1
                self._bus.disconnect(link)
            case Route(view):
                self._route(view)
            case Follow(primary):
                self._follow(primary)
            case Fetch(sibling):
                self._fetch(sibling)
            case PauseWrites(seconds):
                self._pause_writes(seconds)
            case DropSlots(slots):
                self._drop_slots(slots)
            case CountKeys(slots):
                self._count_keys(slots)
            case Resolve(hosts):
                self._resolve(hosts)
            case AwaitCopies():
                self._await_copies(effect)
            case Log(level, text):
                self._log(level, text)
            case _:
                raise AssertionError(f"unknown effect: {effect!r:.200}")
