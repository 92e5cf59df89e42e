"""The engine turns parsed requests into replies. It does no I/O and reads no clock.

``run`` takes a client's batch of requests and passes each to ``perform`` (``processor.py``). The requests of a *plain*
session on a node that skips checks go straight to ``state/dispatch.py``, because no gate could refuse them.
"""

from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from ..commands.server.config import apply_config
from ..commands.server.info.info import render
from ..keyspace.slots import key_slot
from ..module.isolation import propagate_outcome
from ..persist.loading import LoadProgress
from ..resp.encoder import respond
from ..resp.replies import NO_REPLY
from ..state.ports import ClusterPort, DataPlane, ForwarderPort, Peers
from ..state.replication.held_replies import mark_replies
from ..state.replication.key_scopes import keys_in, revealed_by
from ..state.session import Session
from ..state.world import World
from .assembly import assemble
from .modules.registry import Modules
from .processor import Processor

if TYPE_CHECKING:
    from random import Random

    from ..config import Config
    from .cluster.proxying import Proxying


class Engine:
    """Runs requests on the parts that ``assemble`` builds. ``stopwatch`` returns monotonic seconds."""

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
        processor = Processor(ctx)
        self._perform = processor.perform
        self.answer = processor.answer
        self.observers.waiting.after_fault = partial(propagate_outcome, ctx)

    @property
    def fast_path(self) -> DataPlane | None:
        """The compiled data plane, if one is attached."""
        return self.readiness.fast_path

    def join_cluster(
        self, cluster: ClusterPort, forwarder: ForwarderPort | None = None, peers: Peers | None = None
    ) -> None:
        """Route requests by this cluster's slots from now on."""
        self.sharding.cluster, self.sharding.forwarder = cluster, forwarder
        self.sharding.on_split = partial(self.observers.waiting.refuse, self.commands.routes.split_refusal)
        if forwarder is not None and peers is not None:
            from .cluster.proxying import Proxying  # a standalone node never loads it

            self.proxy = Proxying(self.context, forwarder, peers)
            self.sharding.transactions = self.proxy.transactions
            self.sharding.take_over = self.proxy.take_over
            self.commands.route = self.proxy.admit
        apply_config(self.context)

    # ---- requests

    def run(self, session: Session, requests: list[list[bytes]]) -> None:
        """Run requests in order. Those behind a blocked or postponed one stay in ``session.waiting``."""
        session.last_seen = self.time.now
        if session.waiting:
            self.hold_back(session, requests)
        else:
            self._run_for(session, requests)

    def hold_back(self, session: Session, requests: list[list[bytes]]) -> None:
        """Queue requests behind a waiting one, subject to the query buffer limit."""
        session.waiting.extend(requests)
        self.clients.limits.hold(session, requests)
        self.clients.limits.bound_input(session)

    def resume(self, session: Session, most: int = 1 << 30) -> None:
        """Run at most ``most`` of a session's waiting requests."""
        waiting = session.waiting
        if waiting and not session.held and not session.closed:
            first, event, began = waiting[0], session.wait_event, session.wait_began
            self.statistics.instruments.end_wait(session)
            self._run_for(session, [waiting.popleft() for _ in range(min(most, len(waiting)))])
            if not waiting:
                session.waiting_bytes = 0
            elif event and session.wait_event == event and waiting[0] is first:
                session.wait_began = began  # The request was postponed again, so its wait goes on.

    def _run_for(self, session: Session, requests: list[list[bytes]]) -> None:
        if self.replication.quorum_acks.holds or self.replication.propagation.synced.holds:
            keys, before = self._revealed_keys(session, requests), len(session.out)
            self._run_each(session, requests)
            mark_replies(session.out, before, keys)
        else:
            self._run_each(session, requests)

    def perform(self, session: Session, words: list[bytes]) -> None:
        """Run one request through the gates, and add its reply to the session's output."""
        if self.replication.quorum_acks.holds or self.replication.propagation.synced.holds:
            keys, before = self._revealed_keys(session, [words]), len(session.out)
            self._perform(session, words)
            mark_replies(session.out, before, keys)
        else:
            self._perform(session, words)

    def _revealed_keys(self, session: Session, requests: list[list[bytes]]) -> list[bytes] | None:
        """Return the keys that the replies to these requests can reveal, or None for any (``held_replies.py``)."""
        if session.tracking is not None or session.subscribed or session.monitoring:
            return None  # a message may come between the replies
        if self.readiness.busy is not None:
            return []  # neither BUSY nor a command that is allowed during a script reveals data
        return keys_in(requests, self.commands.look_up, revealed_by)

    def _run_each(self, session: Session, requests: list[list[bytes]]) -> None:
        """Run requests, with or without the gates."""
        at, end = 0, len(requests)
        while True:
            if not session.plain:
                if session.close_after_reply or session.closed:
                    return
                if session.held:
                    self._keep(session, requests[at:])
                    return
                if session.is_replica:
                    at = self.replication.acks.take(session, requests, at)
            if at == end:
                return
            if session.plain and self.readiness.skips_checks:
                at = self._run_ungated(session, requests, at)
                continue
            if session.queue is not None and self.readiness.skips_checks:
                at = self.clients.transactions.enqueue(session, requests, at)
                if at == end:
                    continue
            words = requests[at]
            at += 1
            if self.statistics.slot_counts is None:
                self._perform(session, words)
            else:
                self.statistics.slot_counts.measure(self._perform, session, words)

    def _run_ungated(self, session: Session, requests: list[list[bytes]], at: int) -> int:
        """Run requests from index ``at`` while the session stays plain and the node skips checks. Returns the next
        index."""
        out, instruments = session.out, self.statistics.instruments
        while at < len(requests) and session.plain and self.readiness.skips_checks:
            words = requests[at]
            at += 1
            command = self.commands.names.commands.get(words[0])
            if (
                command is not None
                and command.fewest <= len(words) <= command.most
                and (
                    not self.sharding.routing
                    or not command.routed
                    or self.commands.routes.stays(session, command, words)
                )
            ):
                reply = self.commands.call(session, command, words)
                if reply is not NO_REPLY:
                    before = len(out)
                    respond(out, reply, session.resp3)
                    size = len(out[-1]) if len(out) == before + 1 else sum(map(len, out[before:]))
                    if size >= instruments.large_reply:
                        instruments.log_large_reply(session, words, reply, size)
                if self.observers.messages.held is not None:
                    self.observers.messages.replied()
            elif (
                self.proxy is not None
                and self.sharding.proxying
                and (after := self.proxy.take_run(session, requests, at - 1)) >= at
            ):
                at = after
            else:
                self._perform(session, words)
        return at

    @staticmethod
    def _keep(session: Session, requests: list[list[bytes]]) -> None:
        """Put requests at the front of ``session.waiting``, but behind a postponed one."""
        waiting = session.waiting
        first = [waiting.popleft()] if session.postponed else []
        waiting.extendleft(reversed(first + requests))

    def recover(self, session: Session) -> None:
        """A request has raised an unexpected exception. What it has changed so far goes to the AOF and the replicas."""
        ctx = self.context
        if ctx.client is session and ctx.session is session:
            ctx.propagate_nothing()
            ctx.dirty = 0
            propagate_outcome(ctx)
            self.replication.propagation.send_effects(ctx, ctx.words)
            self.observers.waiting.serve()

    # ---- events of the node

    @property
    def deadline(self) -> float | None:
        """When ``tick`` is next needed (Unix milliseconds), or None. See also ``WakeUp``."""
        times: list[float] = [*self.sharding.migrating_keys.pauses.values()]
        for due in (self.readiness.pausing.until, self.observers.waiting.deadline, self.keys.memory.deadline):
            if due is not None:
                times.append(due)
        if (look := self.replication.downstream.deadline) is not None:
            times.append(look)
        if self.proxy is not None and (at := self.proxy.transactions.deadline) is not None:
            times.append(at)
        return min(times) if times else None

    def tick(self, now: int) -> None:
        """Handle timeouts and continue background work."""
        self.time.begin(now)
        self.readiness.time_out(now)
        self.observers.waiting.time_out(now)
        self.observers.observed.tick()
        self.sharding.migrating_keys.time_out(now)
        if self.proxy is not None:
            self.proxy.transactions.tick(now)
        self.replication.downstream.check_pace()
        self.keys.memory.tick()
        self.keys.services.tick()

    def begin_loading(self, progress: LoadProgress) -> None:
        """Answer most commands with LOADING until ``end_loading``."""
        self.readiness.set_loading(progress)
        self.keys.services.configure_feed()
        self.keys.memory.configure()

    def end_loading(self) -> None:
        """The data set is complete."""
        self.readiness.set_loading(None)
        self.keys.memory.configure()
        self.keys.services.loaded()

    def end_shard_channels(self, serves: Callable[[int], bool]) -> None:
        """End the shard subscriptions and unblock the clients of slots that this shard no longer serves."""
        self.context.client = None
        self.observers.messages.end_shards(lambda channel: serves(key_slot(channel)))
        if self.statistics.slot_counts is not None:
            self.statistics.slot_counts.stats.keep(serves)
        if self.sharding.cluster is not None and self.observers.waiting:
            self.observers.waiting.refuse(self.commands.routes.waiting_refusal)

    def info(self, sections: Iterable[str]) -> str:
        """The text of INFO."""
        return render(self.context, sections)
