"""A request at its coordinator, from its first attempt to its reply: conflicts, blocking, and recovery."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from math import inf
from typing import TYPE_CHECKING, Final

from ....declaration.reach import Reach
from ....errors import FAULTS, OutOfMemory
from ....keyspace.slots import key_slot
from ....observation.latency import HANDOVER_WAIT, LOCK_WAIT
from ....resp.encoder import NULL3, NULL_ARRAY2, encode_error
from ....state.faults import log_fault
from ....state.scripting.running import Journal
from ....state.sharding.ways import uses_patterns
from ....utf8 import to_text
from .coordinator import KEYS_LOCKED, SCRIPT_LOCK, Failed, Restart, Transaction, WatchBroken
from .host import RETRY_MS, Deposed, Host, Task, Waits
from .messages import DONE, Answer, End, Mark, Outcome, Request, Step, Unwait, Wait
from .plans import (
    NULLS,
    Call,
    RoundTrip,
    claim_interval,
    find_calls_sharing_copies,
    has_effects,
    pin_last_ids,
    round_trip_of,
    run_command,
    run_on_copies,
)
from .scripts import Scripts

if TYPE_CHECKING:
    from ....cluster.topology.nodes import NodeId
    from .record import Record

_UNBLOCKED: Final = encode_error("UNBLOCKED client unblocked via CLIENT UNBLOCK")


@dataclass(slots=True)
class Counts:
    """The counters of transactions that INFO shows."""

    transactions: int = 0
    grouped: int = 0
    conflicts: int = 0
    recoveries: int = 0
    losses: int = 0


class Job:
    """One request at its coordinator. ``running`` has the node's transactions by ID, and the job lists each of its
    attempts there while that runs."""

    def __init__(
        self, host: Host, scripts: Scripts, running: dict[bytes, Transaction], counts: Counts, request: Request
    ) -> None:
        self._host = host
        self._scripts = scripts
        self._running = running
        self._counts = counts
        self.request = request
        self.token = host.make_token()
        self.patience = host.patience  #: for how many milliseconds the job tries to get its locks
        self.expects_conflict = False  #: even the first attempt queues for its locks in order
        self.task: Task | None = None
        self.on_blocked: Callable[[], None] = lambda: None  #: called when a blocking command has found nothing
        self.woken = False  #: a key that the blocking command waits for may have changed
        self.cancelled: bytes | None = None  #: the reply for a client that has left or was unblocked
        self._waiting_at_nodes: dict[NodeId | None, None] = {}
        self._null_reply = NULL3 if request.resp3 else NULL_ARRAY2

    def wake(self) -> None:
        """Have a blocking command try again."""
        self.woken = True
        if self.task is not None:
            self._host.wake(self.task)

    def cancel(self, *, error: bool) -> None:
        """End the request as if it had timed out, or with an error, unless it has begun to write."""
        self.cancelled = _UNBLOCKED if error else self._null_reply
        self.wake()

    def run(self) -> Waits[Outcome]:
        """Try until the request has a reply."""
        host, timeout = self._host, self.request.timeout
        self.task = host.task
        if timeout is None:
            return (yield from self._run_attempts())
        until = host.set_alarm(timeout) if timeout else None
        name, _, words, _ = self.request.commands[0]
        interval = claim_interval(words) if name == "xreadgroup" else 0
        try:
            while True:
                self.woken, route_changes = False, host.route_changes
                outcome = yield from self._run_attempts(until)
                if outcome.replies is None or outcome.replies[0] not in NULLS:
                    return outcome
                self.on_blocked()
                retry_at = host.set_alarm(interval) if interval else inf
                while True:
                    if self.cancelled is not None or (until is not None and host.ctx.time.now >= until):
                        return Outcome(End.DONE, reply=self.cancelled or self._null_reply)
                    if self.woken or host.route_changes != route_changes or host.ctx.time.now >= retry_at:
                        break
                    yield
        finally:
            for node in self._waiting_at_nodes:
                host.tell(node, Unwait(self.token))

    def _run_attempts(self, timeout_at: int | None = None) -> Waits[Outcome]:
        """Run the request once, which may take several transactions."""
        host, request = self._host, self.request
        detours, until = dict[bytes, "NodeId"](), host.ctx.time.now + self.patience
        in_order, wants_script_lock = self.expects_conflict, self._needs_script_lock()
        only_reads, began = self._only_reads(), host.ctx.time.stopwatch()
        while self.cancelled is None:
            home = self._choose_home()
            if home < 0:
                return Outcome(End.LATER)
            transaction = Transaction(host, self.request, host.make_token(), home, only_reads=only_reads)
            # A slot that is moving cannot be the home, and so cannot be fenced.
            takes_script_lock = wants_script_lock or transaction.slot not in (-1, home)
            try:
                keys = [SCRIPT_LOCK, *request.keys] if takes_script_lock else request.keys
                return (yield from self._run_transaction(transaction, keys, detours, in_order or takes_script_lock))
            except Restart as restart:
                reply, at_once, silent, in_order = restart.reply, restart.at_once, restart.silent, True
            if silent is not None:  # The silent node may be frozen, so wait for it without holding locks.
                yield from host.ask([(silent, Mark())], within=max(1, (timeout_at or until) - host.ctx.time.now))
            self._counts.conflicts += 1
            wants_script_lock |= transaction.roamed
            only_reads &= not transaction.wants_to_write
            if timeout_at is not None and host.ctx.time.now >= timeout_at:
                return Outcome(End.DONE, reply=self._null_reply)
            if host.ctx.time.now >= until:
                return Outcome(End.DONE, reply=reply)
            if not at_once:
                yield from host.sleep(1 + host.ctx.rng.randrange(RETRY_MS))
                event = LOCK_WAIT if reply == KEYS_LOCKED else HANDOVER_WAIT
                host.ctx.statistics.instruments.record_latency(event, host.ctx.time.stopwatch() - began)
        return Outcome(End.DONE, reply=self.cancelled)

    def _choose_home(self) -> int:
        """Choose a slot of this node, if possible that of a key. Returns -1 if this node cannot coordinate the request
        now."""
        served = self._host.ctx.sharding.served
        if not self._host.leading or (self._host.draining and self.request.writes):
            return -1
        for key in self.request.keys:
            if served[slot := key_slot(key)]:
                return slot
        return served.find(1)

    def _needs_script_lock(self) -> bool:
        request, table = self.request, self._host.ctx.commands.names.table
        for name, _, words, source in request.commands:
            if source is not None and self._scripts.needs_script_lock(source.name):
                return True
            if request.is_exec and name[0] == "s" and uses_patterns(table[name], words):
                return True
        return False

    def _only_reads(self) -> bool:
        """Whether a request that may write is expected not to."""
        request, table = self.request, self._host.ctx.commands.names.table
        return request.writes and all(
            name in table and not has_effects(table[name]) if source is None else self._scripts.only_reads(name, source)
            for name, _, _, source in request.commands
        )

    def recover(self, id: bytes, record: Record) -> Waits[None]:
        """Complete the transaction of a record."""
        self._counts.recoveries += 1
        yield from self._run_transaction(Transaction.from_record(self._host, id, record), (), {}, False)

    def take_over(self, journal: Journal) -> Waits[Outcome]:
        """Run again, as a transaction, a script that has already written locally. The calls in its journal get their
        earlier replies."""
        transaction = Transaction(self._host, self.request, self._host.make_token(), key_slot(self.request.keys[0]))
        transaction.become_alone()
        transaction.written[transaction.home] = None
        transaction.catch_up(journal, ())
        transaction.rewind()
        return (yield from self._run_transaction(transaction, (), {}, False))

    def _run_transaction(
        self, transaction: Transaction, keys: Sequence[bytes], detours: dict[bytes, NodeId], in_order: bool
    ) -> Waits[Outcome]:
        """Take one transaction to its end. Raises Restart."""
        host = self._host
        self._running[transaction.id] = transaction
        try:
            try:
                outcome = yield from self._lock_and_execute(transaction, keys, detours, in_order)
            except Restart:
                assert not transaction.recorded, "a transaction that has begun to write is rolled forward"
                yield from transaction.end()
                raise
            yield from transaction.end()
            # A deposed primary also finds its locks gone, once its successor has finished. This wait raises Deposed
            # then.
            if transaction.lost:
                yield from host.wait_until_logged(transaction.times_deposed)
        except Deposed:
            return Outcome(End.UNKNOWN if transaction.recorded else End.LATER)
        finally:
            if self._running.get(transaction.id) is transaction:
                del self._running[transaction.id]
            if transaction.may_hold_locks and (
                not transaction.recorded or host.times_deposed == transaction.times_deposed
            ):
                host.start(transaction.release())
        self._counts.transactions += 1
        if transaction.lost:
            self._counts.losses += 1
            host.ctx.world.log("warning", f"A failover has lost a part of the transaction {transaction.id.hex()}")
        return outcome

    def _lock_and_execute(
        self, transaction: Transaction, keys: Sequence[bytes], detours: dict[bytes, NodeId], in_order: bool
    ) -> Waits[Outcome]:
        blocks = self.request.timeout is not None and not transaction.recorded
        try:
            if not (transaction.recorded or in_order) and self._scripts.may_run_alone(transaction):
                transaction.become_alone()
            elif not transaction.recorded:
                waiter = self.token if blocks else b""
                yield from transaction.acquire(keys, detours, waiter, self.patience, in_order=in_order)
                self._check_gates(transaction)
            else:
                yield from transaction.count_attempt()
            replies = yield from self._execute(transaction)
            if blocks and replies[0] in NULLS:
                yield from self._wait_at_owners(transaction)
            return Outcome(End.DONE, replies, written=tuple(transaction.written))
        except Failed as failure:
            return Outcome(End.DONE, reply=failure.reply, written=tuple(transaction.written))
        except WatchBroken:
            return Outcome(End.DONE, reply=self._null_reply)
        except Restart, Deposed:
            raise
        except FAULTS as error:  # The transaction must end, or every recovery would meet the same error.
            log_fault(self._host.ctx.world.log, "A transaction across shards", error)
            return Outcome(End.DONE, reply=encode_error("ERR internal error"))

    def _check_gates(self, transaction: Transaction) -> None:
        """Raise Failed if the request is cancelled, or if a shard refuses its writes. A script is checked at each write
        instead."""
        if self.cancelled is not None:
            raise Failed(self.cancelled)
        if transaction.refusal or transaction.starved:
            table = self._host.ctx.commands.names.table
            commands = [table[name] for name, *_ in self.request.commands]
            text = ""
            if transaction.starved and any(command.denies_oom for command in commands):
                text = OutOfMemory().text
            elif any(command.is_write for command in commands):
                text = to_text(transaction.refusal)
            if text:
                prefix = "EXECABORT Transaction discarded because of: " if self.request.is_exec else ""
                raise Failed(encode_error(prefix + text))

    def _execute(self, transaction: Transaction) -> Waits[list[bytes]]:
        """Run the commands and return their replies. Consecutive commands share a round trip if each needs only one,
        and share their copies of foreign keys if they can."""
        request, table = transaction.request, self._host.ctx.commands.names.table
        try:
            calls = [Call(table[name], db, request.resp3, words) for name, db, words, _ in request.commands]
        except KeyError as name:
            raise Failed(
                encode_error(f"ERR the node that coordinates this transaction has no command {name}")
            ) from None
        replies: list[bytes] = []
        trips: list[RoundTrip] = []
        writes = False
        while (at := len(replies) + len(trips)) < len(calls):
            call, source = calls[at], request.commands[at][3]
            trip = None if source is not None or request.timeout is not None else round_trip_of(transaction, call)
            if trip is not None:
                trips.append(trip)
                writes = writes or call.writes
                continue
            if trips:
                replies += yield from _run_together(transaction, trips, writes)
                trips, writes = [], False
            if source is not None:
                replies.append((yield from self._scripts.plan(transaction, call, source)))
            elif sharing := find_calls_sharing_copies(call, map(calls.__getitem__, range(at + 1, len(calls)))):
                replies += yield from run_on_copies(transaction, sharing)
            else:
                replies.append((yield from run_command(transaction, call)))
        return replies + (yield from _run_together(transaction, trips, writes, last=True)) if trips else replies

    def _wait_at_owners(self, transaction: Transaction) -> Waits[None]:
        """Register a blocking command that has found nothing with the owners of its keys. The keys are still locked, so
        the command misses no change."""
        host = self._host
        name, db, words, _ = self.request.commands[0]
        call = Call(host.ctx.commands.names.table[name], db, False, words)
        if name == "xread":
            pinned = yield from pin_last_ids(transaction, call)
            self.request = self.request._replace(commands=[(name, db, pinned, None)])
        groups: dict[NodeId | None, list[bytes]] = {}
        for key in dict.fromkeys(call.keys[:1] if call.command.reach is Reach.MOVE else call.keys):
            groups.setdefault(host.view.owners[transaction.places[key]], []).append(key)
        for node, keys in groups.items():
            self._waiting_at_nodes[node] = None
            missed = any(key in transaction.reserved for key in keys)
            host.tell(node, Wait(self.token, db, keys, name, missed), self._on_wait_answer)

    def _on_wait_answer(self, answer: Answer) -> None:
        if answer != DONE:
            self._host.start(self._wake_soon())

    def _wake_soon(self) -> Waits[None]:
        yield from self._host.sleep(RETRY_MS)
        self.wake()


def _run_together(
    transaction: Transaction, trips: list[RoundTrip], writes: bool, *, last: bool = False
) -> Waits[list[bytes]]:
    steps: list[tuple[int, Step]] = [step for each in trips for step in each.steps]
    answers = yield from transaction.run(steps, writes=writes, last=last)
    replies, at = [], 0
    for steps_of_one, join in trips:
        replies.append(join(answers[at : (at := at + len(steps_of_one))]))
    return replies
