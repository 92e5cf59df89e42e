"""One node's part in transactions across shards. Its events are requests, messages, the ends of rounds, and time.

Each event runs tasks until all of them wait. Their effects on keys and on the ledger are then propagated as one MULTI.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgpack

from ....errors import FAULTS, ReplyError
from ....keyspace.slots import key_slot
from ....resp.replies import Encoded
from ....state.call import save_call
from ....state.faults import log_fault
from ....state.ports import Peers
from ....state.scripting.running import Journal
from ....state.sharding.ledger import Stored, replicated
from ....state.sharding.ways import needs_front
from ....values.corruption import Malformed
from ..scans import Scans
from ..shard_events import ShardEvents
from .coordinator import SHARD_DOWN, Transaction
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
    from ....cluster.topology.nodes import NodeId
    from ....cluster.topology.view import ClusterView
    from ....state.context import Context
    from ....state.session import Session

#: The milliseconds between two checks for abandoned locks, records and waiters.
SWEEP_MS: Final = 100
_NOTICE_PREFIX: Final = b">2\r\n$3\r\ntxn\r\n"


@dataclass(slots=True, eq=False)
class _ClientRequest:
    """The request of one of this node's clients."""

    request: Request
    must_stay: bool  #: this node must coordinate the request, wherever its keys are
    task: Task | None = None
    job: Job | None = None  #: set while this node coordinates the request
    node: NodeId | None = None  #: set while another node coordinates the request
    token: bytes = b""  #: identifies the request to the other node that coordinates it
    outcome: Outcome | None = None  #: the result that the coordinating node has sent
    cancelled: bool | None = None  #: None unless the request is cancelled; True if the client is to get an error


class Machine:
    """Implements ``shardkv.state.ports.TransactionsPort``."""

    def __init__(self, ctx: Context, peers: Peers) -> None:
        self._ctx = ctx
        self.host = host = Host(ctx, peers, self._serve, self._handle_notice)
        steps = Steps(ctx)
        self._participant = participant = Participant(host, steps)
        self._waiters = Waiters(host)
        self._scripts = Scripts(host, steps)
        self.shard_events = ShardEvents(host)
        self.scans = Scans(host)
        self._counts = Counts()
        self._groups = Groups(host, self._counts, self._run_group)
        self._running: dict[bytes, Transaction] = {}
        #: The jobs by token, each with the connection of the node that submitted it, if any.
        self._jobs: dict[bytes, tuple[Job, Session | None]] = {}
        self._clients: dict[Session, _ClientRequest] = {}
        self._submitted: dict[bytes, _ClientRequest] = {}
        self._freezes: dict[Session, Freeze] = {}
        self._too_new: set[bytes] = set()  #: the records of a later release about which a warning was logged
        self._closed_connections: list[Session] = []  #: other nodes' connections whose waiters must be dismissed
        self._role: tuple[bool, int] = (True, 0)
        self._slot_owners: object = None
        self._view: ClusterView | None = None
        self._sweep_at = 0
        self._woke_clients = False
        self._is_working = False
        self._handlers: dict[type, Callable[[Session | None, Any], Answer]] = {
            Lock: participant.lock,
            LockSlot: participant.lock,
            Run: participant.run,
            Release: participant.release,
            Known: self._handle_known,
            Wound: self._handle_wound,
            Wait: self._waiters.wait,
            Unwait: self._waiters.unwait,
            Submit: self._handle_submit,
            Cancel: self._handle_cancel,
            Kill: self._handle_kill,
            Mark: self._handle_mark,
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
        if self._is_working or ctx.scripts.running is not None:  # a busy script is serving other clients
            host.peers.end_round_soon()
            return None if event is None else event()
        saved, client, locks, waiting = save_call(ctx), ctx.client, host.locks, ctx.observers.waiting
        self._is_working = True
        try:
            host.refresh_role()
            if host.view is not self._view or self._role != (ctx.readiness.is_replica, host.ledger.generation):
                self._apply_cluster_changes()
            while self._closed_connections:
                self._waiters.dismiss(self._closed_connections.pop())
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
            self._is_working = False
            locks.publish()
            ctx.restore(saved)
            ctx.client = client

    def start(self, steps: Waits[object]) -> None:
        """Start a task, and run it until it waits."""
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

    def _apply_cluster_changes(self) -> None:
        """React if the node's role or the owners of slots have changed since the last event."""
        host, view = self.host, self.host.view
        role = (self._ctx.readiness.is_replica, host.ledger.generation)
        slot_owners = (view.state, [(node.id, node.slots) for node in view.nodes.values() if node.slots])
        if role != self._role or self._has_lost_shard(view):
            host.times_deposed += 1
            self._participant.abandon()
            for transaction in self._running.values():
                host.wake(transaction.task)
            self._running.clear()
        if role != self._role or slot_owners != self._slot_owners:
            self._waiters.dismiss()
            self._wake_all_jobs()
            self.shard_events.start_over()
        self._view, self._role, self._slot_owners = view, role, slot_owners

    def _has_lost_shard(self, view: ClusterView) -> bool:
        """Whether a successor has taken this node's slots. This node may stay a primary for a while after that, and
        then waits for no replica, so a reply could show writes that are lost. A migration cannot explain the loss of a
        slot that has locks."""
        lost = 0 if self._view is None else self._view.me.slots & ~view.me.slots
        holds = self.host.locks.holds.values()
        return bool(lost) and (not view.me.slots or any(lost >> hold.anchor & 1 for hold in holds))

    def _wake_all_jobs(self) -> None:
        """Wake all jobs, because other nodes may have lost their waits."""
        self.host.route_changes += 1
        for job, _ in self._jobs.values():
            job.wake()

    def on_view_change(self) -> None:
        """Schedule a sweep, because the node's role or its view of the cluster may have changed."""
        self.shard_events.on_view_change()
        if self._jobs or self._waiters or self.host.ledger or self.host.locks.queue or self.shard_events.active:
            self._sweep_at = 0
            self.host.peers.end_round_soon()

    @property
    def coordinates_writes(self) -> bool:
        """Whether a transaction that this node coordinates may write."""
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
            self.work(partial(self._run_timers, now))

    def _run_timers(self, now: int) -> None:
        host = self.host
        host.wake_due_tasks(now)
        if not now < self._sweep_at <= now + SWEEP_MS:
            self._sweep_at = now + SWEEP_MS
            if host.writable:
                self._recover()
            self._participant.sweep(now)
            self._waiters.sweep(now)
            self.shard_events.sweep()

    def receive(self, session: Session, packed: Sequence[bytes]) -> Encoded:
        """Serve the messages of another node's ``_TXN``, and return their answers. Raises ReplyError."""
        try:
            messages = list(map(decode_message, packed))
        except Malformed as error:
            raise ReplyError(f"ERR invalid message about a transaction: {error!s:.100}") from None
        data = self.host.pack(self.work(lambda: [self._serve_contained(session, each) for each in messages]))
        return Encoded(b"$%d\r\n%b\r\n" % (len(data), data))

    def freeze(self, session: Session, *, on: bool) -> bool:
        """Begin or end a client's lock on all shards, and return whether they are locked. A freeze that has timed out
        must be turned off before it can begin again."""
        job = self._freezes.get(session) if on else self._freezes.pop(session, None)
        if job is None and on:
            job = self._freezes[session] = Freeze(self.host, self._scripts, self._running, self._counts, LOCK_ALL)
            self.start(self._run_job(job, job.token, None))
        elif job is not None and not on:
            job.cancel(error=False)
            self.host.peers.end_round_soon()
        return job is not None and job.has_locks

    def disconnect(self, session: Session) -> None:
        """Cancel the requests, the freeze and the waits of a connection that has closed."""
        self.cancel(session, error=False)
        self.freeze(session, on=False)
        if session.knows_cluster and (self._jobs or self._waiters):
            for job, channel in self._jobs.values():
                if channel is session:
                    job.cancel(error=False)
            self._closed_connections.append(session)
            self.host.peers.end_round_soon()

    def send(self) -> None:
        """Hand this round's messages to ``Peers``."""
        self.host.send(self.work)

    def on_round_end(self) -> bool:
        """Resume the tasks that waited for the AOF to be written and for the replies and the stream to be sent. Returns
        whether they need the end of another round."""
        host = self.host
        if self._ctx.scripts.running is not None:
            return False
        if host.awaits_log:
            host.refresh_role()
            host.check_log()
        if self._woke_clients:
            self._woke_clients = False
            host.locks.passed()
        elif not (host.ready or self._closed_connections or (host.locks.changed and host.locks.queue)):
            return False
        self.work()
        return True

    def on_push(self, node: NodeId, data: bytes) -> None:
        """Handle a push from another node, which is a notice or an event of its shard."""
        if data.startswith(_NOTICE_PREFIX):
            self.work(
                partial(self._handle_notice, decode_notice(data[data.index(b"\n", len(_NOTICE_PREFIX)) + 1 : -2]))
            )
        else:
            self.shard_events.on_push(node, data)

    def on_connection_lost(self, node: NodeId, on: str) -> None:
        """Handle the end of a connection to another node. Its unanswered messages have already been reported as
        failed."""
        if on == CHANNEL:
            self._wake_all_jobs()
            for client in self._submitted.values():
                if client.node == node and client.outcome is None and client.task is not None:
                    client.outcome = Outcome(End.UNKNOWN)
                    self.host.wake(client.task)
        else:
            self.host.refresh_role()
            self.shard_events.on_connection_lost(node, on)
        self.host.peers.end_round_soon()

    # ---- requests of clients

    def begin(self, session: Session, request: Request, done: Finish) -> None:
        """Run a client's request. ``done`` gets an outcome other than LATER, perhaps at once. While other transactions
        run, the request may join a group."""
        start_separately = partial(self._start_client, session, request)
        if not (self._running and self._groups.join(request, done, start_separately)):
            start_separately(done)
            self.work()

    def take_over(self, request: Request, journal: Journal, done: Finish) -> None:
        """Continue as a transaction a script that has already written locally. The transaction gets its locks before
        any other task runs."""

        def run() -> Waits[None]:
            outcome = Outcome(End.UNKNOWN)
            try:
                outcome = yield from self._make_job(request).take_over(journal)
            finally:
                done(outcome)

        self.work(lambda: self.host.start(run(), first=True))

    def _start_client(self, session: Session, request: Request, done: Finish) -> None:
        client = self._clients[session] = _ClientRequest(
            request,
            session.mode.hides_cluster and self._needs_front(request),
            cancelled=False if session.closed else None,
        )
        client.task = self.host.start(self._route(session, client, done))

    def _needs_front(self, request: Request) -> bool:
        """Whether the front must coordinate a request. Some scripts need the front's state, and only the coordinator of
        a blocking XREAD knows when it has resolved ``$``."""
        blocks, sharding = request.timeout is not None, self._ctx.sharding
        return any(
            needs_front(sharding, source.code) if source else blocks and name == "xread"
            for name, *_, source in request.commands
        )

    def _run_group(self, request: Request) -> Waits[Outcome]:
        job = self._make_job(request)
        job.patience, job.expects_conflict = PATIENCE_MS, True
        return self._run_job(job, job.token, None)

    def cancel(self, session: Session, *, error: bool) -> bool:
        """End a blocking command or the request of a closed client, unless it has begun to write. Returns whether the
        client has such a request."""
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

    def _route(self, session: Session, client: _ClientRequest, done: Finish) -> Waits[None]:
        """Run a request on this node or delegate it, and retry while that is safe and there is time."""
        host, request = self.host, client.request
        began = since = self._ctx.time.now
        outcome = Outcome(End.UNKNOWN)
        try:
            while True:
                node, tried = self._choose_coordinator(request, client.must_stay), self._ctx.time.now
                if node == host.view.myself or client.cancelled is not None:
                    client.job = job = self._make_job(request)
                    job.on_blocked = partial(_show_blocked, session)
                    if client.cancelled is not None:
                        job.cancel(error=client.cancelled)
                    outcome = yield from self._run_job(job, job.token, None)
                else:
                    _show_blocked(session)
                    outcome = yield from self._delegate(client, node, request)
                client.job = client.node = None
                if outcome.kind != End.LATER and (outcome.kind != End.UNKNOWN or request.writes):
                    return
                now = self._ctx.time.now
                since = now if request.timeout is not None and now - tried > host.patience // 2 else since
                if now - since > host.patience:
                    outcome = Outcome(End.DONE, reply=self._ctx.statistics.stats.count_if_error(SHARD_DOWN))
                    return
                yield from host.sleep(RETRY_MS)
                if client.request.timeout:
                    request = request._replace(timeout=max(1, began + client.request.timeout - self._ctx.time.now))
                    if request.timeout == 1:
                        client.cancelled = False
        finally:
            del self._clients[session]
            done(outcome)

    def _choose_coordinator(self, request: Request, must_stay: bool) -> NodeId | None:
        """Choose this node if it owns one of the keys, and otherwise the owner of the first key."""
        view, served = self.host.view, self._ctx.sharding.served
        if must_stay and view.me.slots:
            return view.myself
        for key in request.keys:
            if served[key_slot(key)]:
                return view.myself
        if request.keys and not (request.whole and view.me.slots):
            return view.owners[key_slot(request.keys[0])]
        return view.my_shard_primary.id if view.my_shard_primary.slots else view.owners[0]

    def _make_job(self, request: Request) -> Job:
        return Job(self.host, self._scripts, self._running, self._counts, request)

    def _run_job(self, job: Job, token: bytes, channel: Session | None) -> Waits[Outcome]:
        self._jobs[token] = (job, channel)
        try:
            outcome = yield from job.run()
            self._ctx.statistics.stats.count_if_error(outcome.reply or b"")  # It is no command's reply.
            return outcome
        finally:
            del self._jobs[token]

    def _delegate(self, client: _ClientRequest, node: NodeId | None, request: Request) -> Waits[Outcome]:
        """Have another node coordinate a request."""
        client.node, client.token, client.outcome = node, self.host.make_token(), None
        self._submitted[client.token] = client
        try:
            (answer,) = yield from self.host.ask([(node, Submit(client.token, request))])
            if isinstance(answer, Refused):
                return Outcome(End.DONE, reply=answer.reply)
            if not isinstance(answer, Queued):
                return Outcome(End.UNKNOWN if isinstance(answer, Unknown) else End.LATER)
            while client.outcome is None:
                yield
            return client.outcome
        finally:
            del self._submitted[client.token]

    # ---- messages

    def _serve(self, session: Session | None, message: Message) -> Answer:
        return self._handlers[type(message)](session, message)

    def _serve_contained(self, session: Session, message: Message) -> Answer:
        """Serve a message, and log an internal error instead of raising it, so that the rest of its batch is
        answered."""
        try:
            return self._serve(session, message)
        except FAULTS as error:
            log_fault(self._ctx.world.log, f"The message {type(message).__name__} of a transaction", error)
            self._ctx.statistics.stats.unexpected_errors += 1
            return LATER

    def _handle_notice(self, notice: Notice) -> None:
        match notice:
            case Granted(id, ticket, answer) if id in self._running:
                self._running[id].on_granted(ticket, answer)
            case Woken(token) if token in self._jobs:
                self._jobs[token][0].wake()
            case Finished(token, outcome) if (client := self._submitted.get(token)) and client.task is not None:
                client.outcome = outcome
                self.host.wake(client.task)

    def _handle_submit(self, session: Session | None, message: Submit) -> Answer:
        token, request = message.token, message.request
        start_separately = partial(self._start_submitted, session, token, request)

        def finish(outcome: Outcome) -> None:
            self.host.notify(session, Finished(token, outcome))

        if not (self._running and self._groups.join(request, finish, start_separately)):
            start_separately(finish)
        return Queued()

    def _start_submitted(self, session: Session | None, token: bytes, request: Request, finish: Finish) -> None:
        job = self._make_job(request)
        job.token = token
        if session is not None and session.closed:
            job.cancel(error=False)

        def run() -> Waits[None]:
            outcome = Outcome(End.UNKNOWN)
            try:
                outcome = yield from self._run_job(job, token, session)
            finally:
                finish(outcome)

        self._jobs[token] = (job, session)
        self.host.start(run())

    def _handle_cancel(self, session: Session | None, message: Cancel) -> Answer:
        if message.token in self._jobs:
            self._jobs[message.token][0].cancel(error=message.error)
        return DONE

    def _handle_known(self, session: Session | None, message: Known) -> Answer:
        host = self.host
        if not host.leading or host.view.owners[message.home] != host.view.myself:
            return LATER
        return Truth(message.id in self._running or message.id in host.ledger.records)

    def _handle_wound(self, session: Session | None, message: Wound) -> Answer:
        if message.id in self._running:
            self._running[message.id].wound(message.waiting)
        return DONE

    def _handle_kill(self, session: Session | None, message: Kill) -> Answer:
        before = self._ctx.time.now - self._ctx.config.busy_reply_threshold
        slow = [
            each for each in self._running.values() if each.script_since is not None and each.script_since <= before
        ]
        for transaction in slow:
            transaction.killed = True
        return Truth(bool(slow))

    def _handle_mark(self, session: Session | None, message: Mark) -> Answer:
        if session is not None:
            self._ctx.replication.propagation.note_write(session)
        return DONE

    # ---- records without a coordinator

    def _recover(self) -> None:
        host = self.host
        for id, stored in list(host.ledger.records.items()):
            if id not in self._running and (record := self._read_or_drop_record(id, stored)) is not None:
                host.start(self._make_job(record.request).recover(id, record))
                host.run()

    def _read_or_drop_record(self, id: bytes, stored: Stored) -> Record | None:
        """Return the record if this node can finish its transaction. Otherwise drop the record, unless a later release
        could finish it."""
        host, log = self.host, self._ctx.world.log
        try:
            record = Record.from_stored(stored)
            # If another node owns the home, this node's data are older than its slot map.
            if host.view.owners[record.home] in (host.view.myself, None):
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
        """Yield the fields for INFO."""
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
