"""One node's part in transactions across shards. Its events are requests, messages, the ends of rounds, and time.

Each event runs tasks until all of them wait. Their effects on keys and on the ledger are then propagated as one MULTI.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgpack

from ....errors import FAULTS, ReplyError
from ....keyspace.slots import key_slot
from ....resp.replies import Encoded
from ....state.call import restore_call, save_call
from ....state.faults import log_fault
from ....state.ports import Peers
from ....state.scripting.running import Journal
from ....state.sharding.ledger import Stored, replicated
from ....state.sharding.ways import needs_front
from ....values.corruption import Malformed
from ..scans import Scans
from ..shard_events import ShardEvents
from .coordinator import DOWN, Transaction
from .freeze import LOCK_ALL, Freeze
from .groups import PATIENCE_MS, Finish, Groups
from .host import CHANNEL, RETRY_MS, Host, Task, Waits
from .jobs import Counts, Job
from .messages import (
    DONE,
    LATER,
    AboutScans,
    Adjust,
    Answer,
    Cancel,
    End,
    Finished,
    Granted,
    Kill,
    Known,
    Listen,
    Lock,
    LockSlot,
    Mark,
    Message,
    Notice,
    Outcome,
    Queued,
    Refused,
    Release,
    Request,
    Run,
    Submit,
    Track,
    Truth,
    Unknown,
    Unsupported,
    Unwait,
    Wait,
    Woken,
    Wound,
)
from .participant import Participant
from .record import Record, TooNew
from .scripts import Scripts
from .steps import Steps
from .waiters import Waiters
from .wire import decode_message, decode_notice

if TYPE_CHECKING:
    from ....cluster.nodes import NodeId
    from ....cluster.view import ClusterView
    from ....state.context import Context
    from ....state.session import Session

#: Milliseconds between two looks at old locks and records.
SWEEP_MS: Final = 100
_ENDS: Final[dict[type, End]] = {Unsupported: End.OUTDATED, Unknown: End.UNKNOWN}
_NOTICE: Final = b">2\r\n$3\r\ntxn\r\n"


@dataclass(slots=True, eq=False)
class _Client:
    """The request of one of this node's clients."""

    request: Request
    stays: bool  #: this node has to coordinate it, wherever its keys are
    task: Task | None = None
    job: Job | None = None  #: while this node coordinates it
    node: NodeId | None = None  #: while that node does
    token: bytes = b""
    outcome: Outcome | None = None  #: from that node
    cancelled: bool | None = None  #: whether with an error


class Machine:
    """Implements ``shardkv.state.ports.TransactionsPort``."""

    def __init__(self, ctx: Context, peers: Peers) -> None:
        self._ctx = ctx
        self.host = host = Host(ctx, peers, self._serve, self._hear)
        steps = Steps(ctx)
        self._participant = participant = Participant(host, steps)
        self._waiters = Waiters(host)
        self._scripts = Scripts(host, steps)
        self.shard_events = ShardEvents(host)
        self.scans = Scans(host)
        self._counts = Counts()
        self._groups = Groups(host, self._counts, self._run_group)
        self._running: dict[bytes, Transaction] = {}
        self._jobs: dict[bytes, tuple[Job, Session | None]] = {}  #: by token, each with the node that submitted it
        self._clients: dict[Session, _Client] = {}
        self._submitted: dict[bytes, _Client] = {}
        self._freezes: dict[Session, Freeze] = {}
        self._too_new: set[bytes] = set()  #: records that have been reported
        self._closed: list[Session] = []  #: connections of other nodes
        self._role: tuple[bool, int] = (True, 0)
        self._layout: object = None
        self._view: ClusterView | None = None
        self._sweep_at = 0
        self._woke_clients = False
        self._inside = False
        self._handlers: dict[type, Callable[[Session | None, Any], Answer]] = {
            Lock: participant.lock,
            LockSlot: participant.lock,
            Run: participant.run,
            Release: participant.release,
            Known: self._known,
            Wound: self._wound,
            Wait: self._waiters.wait,
            Unwait: self._waiters.unwait,
            Submit: self._submit,
            Cancel: self._cancel,
            Kill: self._kill,
            Mark: self._mark,
            Listen: self.shard_events.listen,
            Adjust: self.shard_events.adjust,
            Track: self.shard_events.track,
            AboutScans: self.scans.describe,
        }

    # ---- events

    def work(self, event: Callable[[], Any] | None = None) -> Any:
        """Handle an event, run the tasks that can go on, and propagate what they have done. Returns the event's result.
        It must not be called inside a command, other than by ``receive``, ``freeze`` and ``take_over``."""
        ctx, host = self._ctx, self.host
        if self._inside or ctx.scripts.running is not None:  # a busy script is serving other clients
            host.peers.end_round_soon()
            return None if event is None else event()
        saved, client, locks, waiting = save_call(ctx), ctx.client, host.locks, ctx.observers.waiting
        self._inside = True
        try:
            host.look()
            if host.view is not self._view or self._role != (ctx.readiness.is_replica, host.ledger.generation):
                self._notice_changes()
            while self._closed:
                self._waiters.dismiss(self._closed.pop())
            result = None if event is None else event()
            while True:
                host.run()
                self._propagate()
                if waiting.ready or (locks.changed and waiting.deferred):
                    ctx.client = None
                    waiting.serve_deferred()
                if locks.changed and locks.advance(ctx.time.now):
                    self._woke_clients = True
                    host.peers.end_round_soon()
                if not (host.ready or host.ledger.entries):
                    return result
        finally:
            self._inside = False
            locks.publish()
            restore_call(ctx, saved)
            ctx.client = client

    def start(self, steps: Waits[object]) -> None:
        """Run a task."""
        self.host.start(steps)
        self.work()

    def _propagate(self) -> None:
        propagation, ledger = self._ctx.replication.propagation, self.host.ledger
        entries = ledger.take_entries()
        if entries and propagation.sinks:
            index = propagation.pending[-1][0] if propagation.pending else 0
            propagation.add(self._ctx.keys.databases.open(index), replicated(msgpack.packb(entries)))
        if propagation.pending:
            propagation.flush()
            self.host.peers.end_round_soon()

    def _notice_changes(self) -> None:
        """Compare the node's role and the owners of slots with those of the last event."""
        host, view = self.host, self.host.view
        role = (self._ctx.readiness.is_replica, host.ledger.generation)
        layout = (view.state, [(node.id, node.slots) for node in view.nodes.values() if node.slots])
        if role != self._role or self._has_lost_shard(view):
            host.term += 1
            self._participant.abandon()
            for transaction in self._running.values():
                host.wake(transaction.task)
            self._running.clear()
        if role != self._role or layout != self._layout:
            self._waiters.dismiss()
            self._try_again()
            self.shard_events.start_over()
        self._view, self._role, self._layout = view, role, layout

    def _has_lost_shard(self, view: ClusterView) -> bool:
        """Whether a successor has taken this node's slots. It may stay a primary for a while after that, and then waits
        for no replica, so a reply could show writes that are lost. No migration takes a slot that has locks."""
        lost = 0 if self._view is None else self._view.me.slots & ~view.me.slots
        holds = self.host.locks.holds.values()
        return bool(lost) and (not view.me.slots or any(lost >> hold.anchor & 1 for hold in holds))

    def _try_again(self) -> None:
        """What other nodes were to send notices for may be forgotten there."""
        self.host.layout += 1
        for job, _ in self._jobs.values():
            job.wake()

    def view_changed(self) -> None:
        """The node's role or its view of the cluster may have changed."""
        self.shard_events.view_changed()
        if self._jobs or self._waiters or self.host.ledger or self.host.locks.queue or self.shard_events.active:
            self._sweep_at = 0
            self.host.peers.end_round_soon()

    @property
    def coordinates_writes(self) -> bool:
        """Whether one of its running transactions may write."""
        return any(each.request.writes for each in self._running.values())

    @property
    def deadline(self) -> int | None:
        """When ``tick`` is next needed, in Unix milliseconds."""
        host = self.host
        if host.ready:
            return 0
        busy = self._jobs or self._waiters or host.locks.queue or self.shard_events.active
        sweeps = busy or ((host.ledger or not self._participant.idle) and not self._ctx.readiness.is_replica)
        if host.timers:
            return min(host.timers[0][0], self._sweep_at) if sweeps else host.timers[0][0]
        return self._sweep_at if sweeps else None

    def tick(self, now: int) -> None:
        """Handle the timers that are due."""
        deadline = self.deadline
        if deadline is not None and (now >= deadline or self._sweep_at > now + SWEEP_MS):
            self.work(partial(self._tick, now))

    def _tick(self, now: int) -> None:
        host = self.host
        host.ring(now)
        if not now < self._sweep_at <= now + SWEEP_MS:
            self._sweep_at = now + SWEEP_MS
            if host.writable:
                self._recover()
            self._participant.sweep(now)
            self._waiters.sweep(now)
            self.shard_events.sweep()

    def receive(self, session: Session, packed: Sequence[bytes]) -> Encoded:
        """See ``TransactionsPort``."""
        try:
            messages = list(map(decode_message, packed))
        except Malformed as error:
            raise ReplyError(f"ERR invalid message about a transaction: {error!s:.100}") from None
        data = self.host.pack(self.work(lambda: [self._serve_contained(session, each) for each in messages]))
        return Encoded(b"$%d\r\n%b\r\n" % (len(data), data))

    def freeze(self, session: Session, *, on: bool) -> bool:
        """See ``TransactionsPort``. One that has ended does not begin again before it is turned off."""
        job = self._freezes.get(session) if on else self._freezes.pop(session, None)
        if job is None and on:
            job = self._freezes[session] = Freeze(self.host, self._scripts, self._running, self._counts, LOCK_ALL)
            self.start(self._run(job, job.token, None))
        elif job is not None and not on:
            job.cancel(error=False)
            self.host.peers.end_round_soon()
        return job is not None and job.holds

    def disconnect(self, session: Session) -> None:
        """See ``TransactionsPort``."""
        self.cancel(session, error=False)
        self.freeze(session, on=False)
        if session.knows_cluster and (self._jobs or self._waiters):
            for job, channel in self._jobs.values():
                if channel is session:
                    job.cancel(error=False)
            self._closed.append(session)
            self.host.peers.end_round_soon()

    def send(self) -> None:
        """Hand this round's messages to ``Peers``."""
        self.host.send(self.work)

    def after_round(self) -> bool:
        """The AOF is written, and the replies and the stream are sent. Returns whether another round has to end."""
        host = self.host
        if self._ctx.scripts.running is not None:
            return False
        if host.awaits_log:
            host.look()
            host.check_log()
        if self._woke_clients:
            self._woke_clients = False
            host.locks.passed()
        elif not (host.ready or self._closed or (host.locks.changed and host.locks.queue)):
            return False
        self.work()
        return True

    def pushed(self, node: NodeId, data: bytes) -> None:
        """A push has arrived on a connection to another node."""
        if data.startswith(_NOTICE):
            self.work(partial(self._hear, decode_notice(data[data.index(b"\n", len(_NOTICE)) + 1 : -2])))
        else:
            self.shard_events.pushed(node, data)

    def lost(self, node: NodeId, on: str) -> None:
        """A connection to another node has closed. Its unanswered messages have been returned."""
        if on == CHANNEL:
            self._try_again()
            for client in self._submitted.values():
                if client.node == node and client.outcome is None and client.task is not None:
                    client.outcome = Outcome(End.UNKNOWN)
                    self.host.wake(client.task)
        else:
            self.host.look()
            self.shard_events.lost(node, on)
        self.host.peers.end_round_soon()

    # ---- requests of clients

    def begin(self, session: Session, request: Request, done: Finish) -> None:
        """Run a client's request. ``done`` gets an outcome other than LATER, perhaps at once. Unless the node is idle,
        it may share a transaction with others."""
        alone = partial(self._start_client, session, request)
        if not (self._running and self._groups.join(request, done, alone)):
            alone(done)
            self.work()

    def take_over(self, request: Request, journal: Journal, done: Finish) -> None:
        """Finish a script that has written as an ordinary one. It gets its locks before any other task runs."""

        def run() -> Waits[None]:
            outcome = Outcome(End.UNKNOWN)
            try:
                outcome = yield from self._job(request).take_over(journal)
            finally:
                done(outcome)

        self.work(lambda: self.host.start(run(), first=True))

    def _start_client(self, session: Session, request: Request, done: Finish) -> None:
        client = self._clients[session] = _Client(
            request,
            session.mode.hides_cluster and self._needs_front(request),
            cancelled=False if session.closed else None,
        )
        client.task = self.host.start(self._route(session, client, done))

    def _needs_front(self, request: Request) -> bool:
        """A script runs at its coordinator, and only that knows when an XREAD has read ``$``."""
        blocks, sharding = request.timeout is not None, self._ctx.sharding
        return any(
            needs_front(sharding, source.code) if source else blocks and name == "xread"
            for name, *_, source in request.commands
        )

    def _run_group(self, request: Request) -> Waits[Outcome]:
        job = self._job(request)
        job.patience, job.expects_conflict = PATIENCE_MS, True
        return self._run(job, job.token, None)

    def cancel(self, session: Session, *, error: bool) -> bool:
        """End a client's request unless it has begun to write. Returns whether it is a blocking command."""
        client = self._clients.get(session)
        if client is None or not (session.closed or client.request.timeout is not None):
            return False
        client.cancelled = error
        if client.job is not None:
            client.job.cancel(error=error)
        elif client.node is not None:
            self.host.tell(client.node, Cancel(client.token, error))
        self.host.peers.end_round_soon()
        return True

    def _route(self, session: Session, client: _Client, done: Finish) -> Waits[None]:
        host, request = self.host, client.request
        began = since = self._ctx.time.now
        outcome = Outcome(End.UNKNOWN)
        try:
            while True:
                node, tried = self._coordinator(request, client.stays), self._ctx.time.now
                if node == host.view.myself or client.cancelled is not None:
                    client.job = job = self._job(request)
                    job.waiting = partial(_show_blocked, session)
                    if client.cancelled is not None:
                        job.cancel(error=client.cancelled)
                    outcome = yield from self._run(job, job.token, None)
                else:
                    _show_blocked(session)
                    outcome = yield from self._delegate(client, node, request)
                client.job = client.node = None
                if outcome.kind != End.LATER and (outcome.kind != End.UNKNOWN or request.writes):
                    return
                now = self._ctx.time.now
                since = now if request.timeout is not None and now - tried > host.patience // 2 else since
                if now - since > host.patience:
                    outcome = Outcome(End.DONE, reply=DOWN)
                    return
                yield from host.sleep(RETRY_MS)
                if client.request.timeout:
                    request = request._replace(timeout=max(1, began + client.request.timeout - self._ctx.time.now))
                    if request.timeout == 1:
                        client.cancelled = False
        finally:
            del self._clients[session]
            done(outcome)

    def _coordinator(self, request: Request, stays: bool) -> NodeId | None:
        """This node if it owns one of the keys; otherwise the owner of the first."""
        view, served = self.host.view, self._ctx.sharding.served
        if stays and view.me.slots:
            return view.myself
        for key in request.keys:
            if served[key_slot(key)]:
                return view.myself
        if request.keys and not (request.whole and view.me.slots):
            return view.owners[key_slot(request.keys[0])]
        return view.my_shard_primary.id if view.my_shard_primary.slots else view.owners[0]

    def _job(self, request: Request) -> Job:
        return Job(self.host, self._scripts, self._running, self._counts, request)

    def _run(self, job: Job, token: bytes, channel: Session | None) -> Waits[Outcome]:
        self._jobs[token] = (job, channel)
        try:
            return (yield from job.run())
        finally:
            del self._jobs[token]

    def _delegate(self, client: _Client, node: NodeId | None, request: Request) -> Waits[Outcome]:
        """Have another node coordinate a request."""
        client.node, client.token, client.outcome = node, self.host.token(), None
        self._submitted[client.token] = client
        try:
            (answer,) = yield from self.host.ask([(node, Submit(client.token, request))])
            if isinstance(answer, Refused):
                return Outcome(End.DONE, reply=answer.reply)
            if not isinstance(answer, Queued):
                return Outcome(_ENDS.get(type(answer), End.LATER))
            while client.outcome is None:
                yield
            return client.outcome
        finally:
            del self._submitted[client.token]

    # ---- messages

    def _serve(self, session: Session | None, message: Message) -> Answer:
        return self._handlers[type(message)](session, message)

    def _serve_contained(self, session: Session, message: Message) -> Answer:
        """The message is valid, so a fault is this node's. The other messages of its batch are still answered."""
        try:
            return self._serve(session, message)
        except FAULTS as error:
            log_fault(self._ctx.world.log, f"The message {type(message).__name__} of a transaction", error)
            self._ctx.statistics.stats.unexpected_errors += 1
            return LATER

    def _hear(self, notice: Notice) -> None:
        match notice:
            case Granted(id, ticket, answer) if id in self._running:
                self._running[id].granted(ticket, answer)
            case Woken(token) if token in self._jobs:
                self._jobs[token][0].wake()
            case Finished(token, outcome) if (client := self._submitted.get(token)) and client.task is not None:
                client.outcome = outcome
                self.host.wake(client.task)

    def _submit(self, session: Session | None, message: Submit) -> Answer:
        token, request = message.token, message.request
        alone = partial(self._start_submitted, session, token, request)

        def finish(outcome: Outcome) -> None:
            self.host.notify(session, Finished(token, outcome))

        if not (self._running and self._groups.join(request, finish, alone)):
            alone(finish)
        return Queued()

    def _start_submitted(self, session: Session | None, token: bytes, request: Request, finish: Finish) -> None:
        job = self._job(request)
        job.token = token
        if session is not None and session.closed:
            job.cancel(error=False)

        def run() -> Waits[None]:
            outcome = Outcome(End.UNKNOWN)
            try:
                outcome = yield from self._run(job, token, session)
            finally:
                finish(outcome)

        self._jobs[token] = (job, session)
        self.host.start(run())

    def _cancel(self, session: Session | None, message: Cancel) -> Answer:
        if message.token in self._jobs:
            self._jobs[message.token][0].cancel(error=message.error)
        return DONE

    def _known(self, session: Session | None, message: Known) -> Answer:
        host = self.host
        if not host.leading or host.view.owners[message.home] != host.view.myself:
            return LATER
        return Truth(message.id in self._running or message.id in host.ledger.records)

    def _wound(self, session: Session | None, message: Wound) -> Answer:
        if message.id in self._running:
            self._running[message.id].wound(message.waiting)
        return DONE

    def _kill(self, session: Session | None, message: Kill) -> Answer:
        before = self._ctx.time.now - self._ctx.config.busy_reply_threshold
        slow = [
            each for each in self._running.values() if each.script_since is not None and each.script_since <= before
        ]
        for transaction in slow:
            transaction.killed = True
        return Truth(bool(slow))

    def _mark(self, session: Session | None, message: Mark) -> Answer:
        if session is not None:
            self._ctx.replication.propagation.note_write(session)
        return DONE

    # ---- records without a coordinator

    def _recover(self) -> None:
        host = self.host
        for id, stored in list(host.ledger.records.items()):
            if id not in self._running and (record := self._to_recover(id, stored)) is not None:
                host.start(self._job(record.request).recover(id, record))
                host.run()

    def _to_recover(self, id: bytes, stored: Stored) -> Record | None:
        """None if this node cannot finish the transaction. It is given up, unless a later release could."""
        host, log = self.host, self._ctx.world.log
        try:
            record = Record.of(stored)
            if host.view.owners[record.home] in (host.view.myself, None):  # else the data are older than the slot map
                return record
        except TooNew:
            if id not in self._too_new:
                self._too_new.add(id)
                log("warning", f"The transaction {id.hex()} keeps its keys locked until this node is upgraded")
            return None
        except Malformed as error:
            log("warning", f"The transaction {id.hex()} cannot be finished, since its record is invalid: {error}")
        host.ledger.end(id)
        self._counts.losses += 1
        return None

    # ---- INFO

    def statistics(self) -> Iterator[tuple[str, int]]:
        """See ``TransactionsPort``."""
        counts, locks, now = self._counts, self.host.locks, self._ctx.time.now
        yield "cross_shard_transactions", counts.transactions
        yield "cross_shard_grouped_requests", counts.grouped
        yield "cross_shard_conflicts", counts.conflicts
        yield "cross_shard_recoveries", counts.recoveries
        yield "cross_shard_losses", counts.losses
        yield "cross_shard_messages", self.host.messages
        yield "cross_shard_waiters", len(self._waiters)
        yield "cross_shard_locked_keys", len(locks.keys)
        yield "cross_shard_oldest_lock_ms", max((now - hold.since for hold in locks.holds.values()), default=0)
        oldest = min((each for each in self._running.values() if each.recorded), key=_time_of, default=None)
        yield "cross_shard_awaited_slot", -1 if oldest is None else oldest.waits_for


def _show_blocked(session: Session) -> None:
    if session.blocked is not None:
        session.blocked.pinning = False


def _time_of(transaction: Transaction) -> int:
    return transaction.now
