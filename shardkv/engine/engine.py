"""The engine: turns requests into replies.

``run(session, requests)`` is the whole of the data plane's interface: replies gather in ``session.out``. Nothing here
does I/O or reads a clock; the node calls ``begin(now)`` once a batch, and ``tick(now)`` when a deadline of the engine
has come. A batch sees one time, but for a command in it that takes long: what follows sees what the world says then.

There are two ways through. A *plain* session on a *calm* node (nothing that a gate could object to) goes straight to
the command (``ungated.py``); any other session meets the gates in Redis's order. ``calm`` and ``plain``
are set anew whenever one of the things that they summarise changes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from ..cluster.proxy.plans import OF_ALL_SHARDS
from ..commands.server.config import apply_config
from ..commands.server.info.info import render
from ..errors import ReplyError
from ..keyspace.slots import key_slot
from ..persist.loading import LoadProgress
from ..resp.encoder import respond
from ..resp.replies import NO_REPLY
from ..state.client_pause import POSTPONED
from ..state.ports import ClusterPort, DataPlane, ForwarderPort
from ..state.session import Session
from ..state.world import World
from .assembly import assemble
from .cluster.proxying import Proxying
from .gates import gates_of, reject
from .http_guard import HttpGuard
from .modules.registry import Modules

if TYPE_CHECKING:
    from random import Random

    from ..config import Config


class Engine:
    """Sessions, databases and commands. ``stopwatch`` returns seconds that only ever grow, for durations."""

    #: For a subclass that must be cheap to create: its databases are sparse.
    short_lived = False

    def __init__(self, config: Config, world: World, rng: Random, stopwatch: Callable[[], float]) -> None:
        self.config, self.world, self.rng = config, world, rng
        self.modules = Modules(config)
        self.context = ctx = assemble(config, world, rng, stopwatch, self.modules, sparse=self.short_lived)
        self.readiness = ctx.readiness
        self.time = ctx.time
        self.sharding = ctx.sharding
        self.statistics = ctx.statistics
        self.observers = ctx.observers
        self.commands = ctx.commands
        self.clients = ctx.clients
        self.keys = ctx.keys
        self.replication = ctx.replication
        self.scripts = ctx.scripts
        self.proxy: Proxying | None = None
        self._http = HttpGuard(world)

    @property
    def lane(self) -> DataPlane | None:
        """The compiled data plane, if one is attached."""
        return self.readiness.lane

    def join_cluster(self, cluster: ClusterPort, forwarder: ForwarderPort | None = None) -> None:
        """Route requests by this cluster's slots from now on."""
        self.sharding.cluster, self.sharding.forwarder = cluster, forwarder
        if forwarder is not None:
            self.proxy = Proxying(self.context, forwarder)
            self.commands.route = self.proxy.admit
        apply_config(self.context)

    # ---- requests

    def run(self, session: Session, requests: list[list[bytes]]) -> None:
        """Carry out requests in order; replies are appended to ``session.out``. What has to wait stays in
        ``session.waiting``."""
        session.last_seen = self.time.now
        if session.waiting:
            self.hold_back(session, requests)
        else:
            self._carry_out(session, requests, 0)

    def hold_back(self, session: Session, requests: list[list[bytes]]) -> None:
        """Let requests wait behind one that waits, within limits."""
        session.waiting.extend(requests)
        self.clients.limits.hold(session, requests)
        self.clients.limits.bound_input(session)

    def resume(self, session: Session, most: int = 1 << 30) -> None:
        """Go on with at most ``most`` requests of a session that waited."""
        waiting = session.waiting
        if waiting and not session.held and not session.closed:
            self._carry_out(session, [waiting.popleft() for _ in range(min(most, len(waiting)))], 0)
            if not waiting:
                session.waiting_bytes = 0

    def _carry_out(self, session: Session, requests: list[list[bytes]], at: int) -> None:
        """Go on from ``at`` by whichever way is open; what has to wait stays in the session."""
        end = len(requests)
        while True:
            if not session.plain:
                if session.close_after_reply:
                    return
                if session.held:
                    self._keep(session, requests[at:])
                    return
                if session.is_replica:
                    at = self.replication.acks.take(session, requests, at)
            if at == end:
                return
            if session.plain and self.readiness.calm:
                at = self._run_ungated(session, requests, at)
                continue
            if session.queue is not None and self.readiness.calm:
                at = self.clients.transactions.enqueue(session, requests, at)
                if at == end:
                    continue
            words = requests[at]
            at += 1
            if self.statistics.slot_counts is None:
                self.perform(session, words)
            else:
                self.statistics.slot_counts.measure(self.perform, session, words)

    def _run_ungated(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """Run requests from index ``at`` while the session stays plain and the node calm. Returns the next index."""
        out, instruments = session.out, self.statistics.instruments
        while at < len(requests) and session.plain and self.readiness.calm:
            words = requests[at]
            at += 1
            command = self.commands.names.commands.get(words[0])
            if (
                command is not None
                and command.fewest <= len(words) <= command.most
                and (
                    not self.sharding.routing
                    or not (command.keys or command.name in OF_ALL_SHARDS)
                    or self.commands.routes.refusal(session, command, words) is None
                )
            ):
                reply = self.commands.call(session, command, words)
                if reply is not NO_REPLY:
                    before = len(out)
                    respond(out, reply, session.resp3)
                    size = len(out[-1]) if len(out) == before + 1 else sum(map(len, out[before:]))
                    if size >= instruments.large_reply:
                        instruments.answered(session, words, reply, size)
                if self.observers.messages.held is not None:
                    self.observers.messages.replied()
            elif (
                self.proxy is not None
                and self.sharding.proxying
                and (after := self.proxy.take_run(session, requests, at - 1)) >= at
            ):
                at = after
            else:
                self.perform(session, words)
        return at

    @staticmethod
    def _keep(session: Session, requests: list[list[bytes]]) -> None:
        """Requests wait behind the one that waits: that one stands in front already if it was held back."""
        waiting = session.waiting
        first = [waiting.popleft()] if session.postponed else []
        waiting.extendleft(reversed(first + requests))

    def perform(self, session: Session, words: list[bytes]) -> None:
        """One request through all that stands before it; its reply is queued for sending."""
        queue, carried_out = session.queue, session.commands
        reply = self.answer(session, words)
        if reply is POSTPONED:
            return
        if session.is_replica and reply is not NO_REPLY:
            self.replication.downstream.answered(session)
            return
        ran = session.commands != carried_out
        if ran and (session.bulky or self.statistics.instruments.weighs_each):
            self.statistics.instruments.asked(session, words)
        if reply is not NO_REPLY and not session.reply_off and not session.reply_skip:
            before = len(session.out)
            respond(session.out, reply, session.resp3)
            if ran:
                self.statistics.instruments.answered(session, words, reply, sum(map(len, session.out[before:])), queue)
        if self.observers.messages.held is not None:
            self.observers.messages.replied()
        if session.plain:
            return
        if session.reply_skip:
            # CLIENT REPLY SKIP silences itself and the command after it.
            session.reply_skip -= 1
            session.refresh()
        tracking = session.tracking
        if tracking is not None and tracking.caching and session.queue is None:
            # CLIENT CACHING is for one command, or a whole transaction; other words of CLIENT may stand between.
            command = self.commands.look_up(words)
            if command is None or command.parent != "client":
                tracking.caching = False

    def answer(self, session: Session, words: list[bytes]) -> Any:
        """The same, and its reply as a plain value (POSTPONED if it has to wait)."""
        command = self.commands.look_up(words)
        if command is None:
            session.last_command = "NULL"
            if self._http.closes(session, words[0], self.time.now):
                return NO_REPLY
            return reject(self.context, session, None, self.commands.names.unknown(words))
        session.last_command = command.name
        if not command.fewest <= len(words) <= command.most:
            return reject(self.context, session, command, command.miscounted())
        if session.plain and self.readiness.calm:
            if self.sharding.routing and (command.keys or command.name in OF_ALL_SHARDS):
                answer = self.commands.route(session, command, words)
                if answer is not None:
                    return reject(self.context, session, command, answer) if isinstance(answer, ReplyError) else answer
        else:
            for gate in gates_of(command):
                answer = gate(self.context, session, command, words)
                if answer is not None:
                    if isinstance(answer, ReplyError):
                        return reject(self.context, session, command, answer)
                    return answer
            if session.asking and session.queue is None:
                # ASKING covers one command, or a whole transaction that follows it.
                session.asking = command.name in ("asking", "multi")
                session.refresh()
        return self.commands.call(session, command, words)

    # ---- events of the node

    @property
    def deadline(self) -> float | None:
        """When ``tick`` wants to be called (Unix milliseconds), or None: for a pause or a wait that ends, or because
        room must be made."""
        times = [
            at
            for at in (self.readiness.pausing.until, self.observers.waiting.deadline, self.keys.memory.deadline)
            if at is not None
        ]
        times += self.sharding.migrating_keys.pauses.values()
        return min(times) if times else None

    def tick(self, now: int) -> None:
        """End what has lasted long enough."""
        self.time.begin(now)
        self.readiness.time_out(now)
        self.observers.waiting.time_out(now)
        self.sharding.migrating_keys.time_out(now)
        self.keys.memory.tick()
        self.keys.services.tick()

    def begin_loading(self, progress: LoadProgress) -> None:
        """From now on most commands are answered LOADING."""
        self.readiness.set_loading(progress)
        self.keys.services.configure_feed()
        self.keys.memory.configure()

    def end_loading(self) -> None:
        """The data set is complete."""
        self.readiness.set_loading(None)
        self.keys.memory.configure()
        self.keys.services.loaded()

    def end_shard_channels(self, serves: Callable[[int], bool]) -> None:
        """Slots have changed hands: subscriptions to shard channels whose slot this node (or the primary it follows)
        serves no longer end, and so do waits for keys that it doesn't serve."""
        self.context.client = None
        self.observers.messages.end_shards(lambda channel: serves(key_slot(channel)))
        if self.statistics.slot_counts is not None:
            self.statistics.slot_counts.stats.keep(serves)
        if self.sharding.cluster is not None and self.observers.waiting:
            self.observers.waiting.refuse(self.commands.routes.waiting_refusal)

    def info(self, sections: Iterable[str]) -> str:
        """The text of INFO."""
        return render(self.context, sections)
