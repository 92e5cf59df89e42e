"""One transaction at its home: its locks, its record and the delivery of its steps. See the package for the rules."""

from collections.abc import Iterable, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final

from ....cluster.topology.nodes import unpack_bitmap
from ....keyspace.slot_tags import tag_of_slot
from ....keyspace.slots import key_slot
from ....resp.encoder import encode_error
from ....state.sharding.locks import Hold
from .host import RETRY_MS, Deposed, Host, Waits
from .messages import (
    INPUT,
    KEYS_MAX,
    UNLOGGED_STEPS,
    Answer,
    Ask,
    Busy,
    Changed,
    Grant,
    Lock,
    Locked,
    LockSlot,
    Lost,
    Message,
    Queued,
    Ran,
    Refused,
    Release,
    Request,
    Run,
    Silent,
    Step,
    Watch,
    Words,
    Wound,
    checksum_of,
)
from .record import VERSION, Record

if TYPE_CHECKING:
    from ....cluster.topology.nodes import NodeId

#: The key that a script locks first if it may lock keys on demand. Its slot is the first in lock order.
SCRIPT_LOCK: Final = b"{%b} token for scripts" % tag_of_slot(0)
#: The milliseconds that a transaction queues for locks before it starts again.
_QUEUE_MS: Final = 2000
#: The milliseconds that a transaction queues for a lock on demand before it repeats the request.
_DEMAND_MS: Final = 50
#: A transaction that has not written releases its locks when a shard takes this long to answer.
_ANSWER_MS: Final = 500
#: A shard gets a millisecond more to answer for each so many keys.
_KEYS_PER_MS: Final = 50
_DEFERRED_MAX: Final = 1000
#: A script that has lost its coordinator this often is not run again, because it may be what ends the nodes.
_ATTEMPTS_MAX: Final = 2

SHARD_DOWN: Final = encode_error("CLUSTERDOWN A shard of this transaction is not available; nothing was changed")
KEYS_LOCKED: Final = encode_error("TRYAGAIN The keys of this transaction stay locked by another; nothing was changed")
TOO_MANY_KEYS: Final = encode_error(f"ERR a transaction across shards cannot use more than {KEYS_MAX} keys")
_LOST: Final = encode_error("ERR a failover has lost a part of this transaction; other shards may have applied theirs")
_DEADLOCK: Final = encode_error(
    "ERR deadlock: the script waits for an undeclared key of another script that waits for it. Its earlier writes "
    "remain. Declare its keys in KEYS"
)


class Restart(Exception):
    """Nothing was written, and another attempt may succeed. The client gets ``reply`` if time runs out. If a node is
    ``silent``, the next attempt waits until that node answers."""

    def __init__(self, reply: bytes, *, at_once: bool = False, silent: NodeId | None = None) -> None:
        self.silent = silent
        self.reply = reply
        self.at_once = at_once


class Failed(Exception):
    """The transaction ends here, with this reply."""

    def __init__(self, reply: bytes) -> None:
        self.reply = reply


class WatchBroken(Exception):
    """A watched key has changed."""


class Phase(Enum):
    """How far a transaction is. Only the methods ``Transaction._become_...`` change it."""

    LOCKING = auto()  #: the transaction is asking for its declared keys
    ALONE = auto()  #: the transaction runs without locks or a record, and nothing else runs on its node
    READING = auto()  #: the transaction runs with its locks, but may still fail or start again
    WRITING = auto()  #: the transaction has a record, and must be completed
    COMPLETED = auto()  #: the transaction had a record, and its end is in the ledger
    DISMISSED = auto()  #: the transaction has ended without a record


class Transaction:
    """One attempt to run a request. Methods that wait may raise this module's exceptions and ``Deposed``. A transaction
    that ``only_reads`` needs no recovery, so its replies are not logged. It starts again if it turns out to write."""

    def __init__(self, host: Host, request: Request, id: bytes, home: int, *, only_reads: bool = False) -> None:
        self.host = host
        self.request = request
        self.id = id
        self.home = home
        self.slot = slot_of_scripts(request)  #: the one slot of a script's declared keys, or -1
        self.phase = Phase.LOCKING
        self.times_deposed = host.times_deposed  #: the host's count when the transaction began
        self.task = host.task
        self.grants: dict[int, int] = {}  #: the grant of each shard, by its anchor
        self.places: dict[bytes, int] = {}  #: the anchor of each locked key
        self.shards: list[int] = []  #: the anchors of all shards, if all keys are locked
        self.now = 0  #: the time of all steps
        self.refusal = b""  #: a shard's error for writes
        self.starved = False  #: a shard is out of memory
        self.absent: dict[bytes, None] = {}  #: the keys of a blocking command that do not exist
        self.reserved: dict[bytes, None] = {}  #: the keys that are reserved for a client that has blocked longer
        self.written: dict[int, None] = {}  #: the anchors of the shards that may have been written to
        self.lost = False  #: a failover has lost a part of the transaction
        self.roamed = False  #: a key outside ``slot`` was locked on demand
        self.is_local = True  #: the transaction began on this node, and has no keys on others
        self.killed = False  #: SCRIPT KILL has asked the running script to stop
        self.script_since: int | None = None  #: when the running script began
        self.waits_for = -1  #: the slot whose owner the transaction is waiting for
        self.scripts_started = 0
        self._earlier_attempts = 0  #: in the recovery of a script, the attempts that its record had counted
        self._is_counted = False  #: the record counts this recovery too
        self.varies_seeds = True  #: each script gets its own random seed; False for a record without that field
        self.wants_to_write = False
        #: The databases and keys that KEYS or SCAN has found since the last write other than their deletion.
        self.listed: set[tuple[int, bytes]] = set()
        self._only_reads = only_reads
        self._deferred: list[tuple[int, Step]] = []
        self._next_step, self._input_count = UNLOGGED_STEPS if only_reads else 0, 0
        self._answer_ms = _ANSWER_MS + len(request.keys) // _KEYS_PER_MS
        self._unlogged = False  #: this node's ledger has changed since the last wait for the log
        self._asked_nodes: dict[NodeId | None, None] = {}  #: the nodes that may hold or queue the transaction's locks
        self._ticket = 0  #: the number of the latest request for locks that may queue
        self._queued_answer: Answer | None = None  #: the answer that a notice has brought for the latest ticket
        #: Empty until the transaction is wounded. Then it has its own ID, and the greater IDs of those that wait for
        #: it.
        self._wounds: set[bytes] = set()
        self._deadlocked = False

    # ---- phases

    @property
    def recorded(self) -> bool:
        """Whether the transaction has or had a record, and so may have written."""
        return self.phase is Phase.WRITING or self.phase is Phase.COMPLETED

    @property
    def may_hold_locks(self) -> bool:
        """Whether the transaction has asked any node for locks."""
        return bool(self._asked_nodes or self.grants)

    def _become_reading(self) -> None:
        assert self.phase is Phase.LOCKING
        assert self.home in self.grants, "its home must not move"
        self.phase, self.now = Phase.READING, self.host.ctx.time.now

    def become_alone(self) -> None:
        """Begin without ``acquire``, on a node that has no locks. The transaction must call ``catch_up`` before it
        waits."""
        assert self.phase is Phase.LOCKING
        assert not self.host.locks.holds
        self.phase, self.now = Phase.ALONE, self.host.ctx.time.now

    def catch_up(self, steps: Sequence[tuple[Words, bytes]], inputs: Sequence[bytes]) -> None:
        """Lock the keys that the transaction has used while it ran alone, and log its steps and inputs so far. Its
        effects are still pending, so they are propagated together with these entries."""
        assert self.phase is Phase.ALONE
        host, home = self.host, self.home
        calls = [(command, words) for words, _ in steps if (command := host.ctx.commands.look_up(words))]
        keys = [words[at] for command, words in calls for at in command.key_positions(words)]
        self.places = dict.fromkeys((*self.request.keys, *keys), home)
        hold = Hold(self.id, home, home, host.ctx.rng.getrandbits(62), self.now, logged=True)
        host.ledger.hold(hold, [*self.places], False)
        self.roamed = any(key_slot(key) != self.slot for key in self.places)
        if not self.roamed:
            host.locks.fence(self.id)
        self.phase, self.grants[home] = Phase.READING, hold.grant
        if self.written:
            self._become_writing()
        for number, (words, reply) in enumerate(steps):
            host.ledger.step(hold, number, checksum_of(words), reply)
        for number, value in enumerate(inputs, 1):
            host.ledger.step(hold, -number, checksum_of([]), value)
        self._next_step, self._input_count, self._only_reads = len(steps), len(inputs), False

    def rewind(self) -> None:
        """Prepare to run from the start after ``catch_up``, as a successor would."""
        self._next_step = self._input_count = 0
        self.is_local, self.wants_to_write = False, True

    def _become_writing(self) -> None:
        """Log the record."""
        assert self.phase is Phase.READING
        assert self.request.writes, "a successor needs the locks, so they are logged"
        record = Record(
            grants=self.grants,
            request=self.request,
            home=self.home,
            now=self.now,
            places=self.places,
            shards=self.shards,
            refusal=self.refusal,
            starved=self.starved,
            absent=self.absent,
            reserved=self.reserved,
            version=VERSION,
            varies_seeds=True,
        )
        self.host.ledger.record(self.id, record.to_stored())
        self.phase, self._unlogged = Phase.WRITING, True

    def _become_successor(self, record: Record) -> None:
        assert self.phase is Phase.LOCKING
        self.grants, self.places, self.shards, self.now = record.grants, record.places, record.shards, record.now
        self.refusal, self.starved = record.refusal, record.starved
        self.absent, self.reserved, self.varies_seeds = record.absent, record.reserved, record.varies_seeds
        self.phase, self._unlogged = Phase.WRITING, True
        self.is_local = False
        self._earlier_attempts = record.attempts if _script_names(record.request) else 0
        if self.slot == self.home and all(key == SCRIPT_LOCK or key_slot(key) == self.slot for key in self.places):
            self.host.locks.fence(self.id)

    def _become_ended(self) -> None:
        assert self.phase in (Phase.LOCKING, Phase.ALONE, Phase.READING, Phase.WRITING)
        if self.phase is Phase.WRITING:
            self.host.ledger.end(self.id)
            self.phase = Phase.COMPLETED
        else:
            self.phase = Phase.DISMISSED

    @classmethod
    def from_record(cls, host: Host, id: bytes, record: Record) -> Transaction:
        """Rebuild the transaction of a record that has lost its coordinator."""
        transaction = cls(host, record.request, id, record.home)
        transaction._become_successor(record)
        return transaction

    def count_attempt(self) -> Waits[None]:
        """In the recovery of a script, log that it is about to run, or raise Failed after too many attempts."""
        if not self._earlier_attempts or self._is_counted:
            return
        host = self.host
        if self._earlier_attempts >= _ATTEMPTS_MAX:
            host.ctx.world.log(
                "warning",
                f"The script {', '.join(_script_names(self.request))} of the transaction {self.id.hex()} is not run "
                f"again, because it has lost its node in {self._earlier_attempts} attempts. Its writes so far remain",
            )
            raise self._record_loss()
        while not host.writable:
            yield from self._sleep()
        host.ledger.amend(self.id, attempts=self._earlier_attempts + 1)
        self._is_counted = True
        yield from host.wait_until_logged(self.times_deposed)

    def _discount_attempt(self) -> None:
        """A script that waits for an unavailable shard cannot be what ends its node, and the wait may be long."""
        if self._is_counted and self.host.writable:
            self.host.ledger.amend(self.id, attempts=self._earlier_attempts)
            self._is_counted = False

    def end(self) -> Waits[None]:
        """Log the end, and release this shard's locks with it."""
        host = self.host
        while self.phase is Phase.WRITING and not host.writable:
            yield from self._sleep()
        self._become_ended()
        if host.times_deposed == self.times_deposed and self.may_hold_locks:
            host.serve(None, Release(self.id))

    def release(self) -> Waits[None]:
        """Release the locks on other shards, once no successor could run the transaction again."""
        assert self.phase is not Phase.WRITING, "the end is logged before the locks are released"
        host = self.host
        nodes = self._asked_nodes | dict.fromkeys(host.view.owners[anchor] for anchor in self.grants)
        nodes.pop(host.view.myself, None)
        if nodes and self.phase is Phase.COMPLETED:
            try:
                yield from host.wait_until_logged(self.times_deposed)
            except Deposed:
                return
        for node in nodes:
            host.tell(node, Release(self.id))

    def check_not_deposed(self) -> None:
        """Raise Deposed if this node was deposed since the transaction began. Call this after each wait."""
        if self.host.times_deposed != self.times_deposed:
            raise Deposed

    def _sleep(self) -> Waits[None]:
        yield from self.host.sleep(RETRY_MS)
        self.check_not_deposed()

    # ---- declared keys

    def acquire(
        self, keys: Sequence[bytes], detours: dict[bytes, NodeId], waiter: bytes, patience: int, *, in_order: bool
    ) -> Waits[None]:
        """Lock the declared keys, and queue at each shard for at most ``patience`` milliseconds. ``detours`` maps keys
        that a migration has moved to their new node, and this method updates it."""
        assert self.phase is Phase.LOCKING
        host, request = self.host, self.request
        view, route_changes = host.view, host.route_changes
        groups = self._group_by_node(keys, detours, request.whole)
        groups.setdefault(view.myself, [])

        def make_lock(node: NodeId | None, ticket: int) -> Lock:
            own = groups[node]
            self._asked_nodes[node] = None
            kind = LockSlot if node == view.myself and self.slot == self.home else Lock
            return kind(
                self.id,
                self.home,
                own,
                whole=request.whole,
                logged=request.writes,
                anchor=self.home if node == view.myself else -1,
                ticket=ticket,
                asking=bool(detours),
                watches=_watches_of(own, request.watches) if request.watches else [],
                waiter=waiter,
            )

        slots = 0
        if in_order or len(groups) == 1:
            for node in self._sort_for_locking(groups):
                answer = yield from self._queue_for_locks(
                    node, make_lock(node, self._ticket + 1), min(patience, _QUEUE_MS)
                )
                slots |= self._accept_grant(answer, groups[node], detours)
        else:
            slots = self._accept_grant(host.serve(None, make_lock(view.myself, 0)), groups[view.myself], detours)
            others = [node for node in groups if node != view.myself]
            answers = yield from host.ask([(node, make_lock(node, 0)) for node in others], within=self._answer_ms)
            self.check_not_deposed()
            for node, answer in zip(others, answers, strict=True):
                slots |= self._accept_grant(answer, groups[node], detours)
        if host.route_changes != route_changes or (request.whole and slots != view.assigned):
            raise Restart(SHARD_DOWN)  # The home may have moved meanwhile, or a shard may have been missed.
        if request.whole:
            self.shards = sorted(self.grants, key=lambda anchor: self._rank_of(view.owners[anchor]))
        self._become_reading()

    def _group_by_node(
        self, keys: Iterable[bytes], detours: dict[bytes, NodeId], whole: bool
    ) -> dict[NodeId | None, list[bytes]]:
        view = self.host.view
        owners = view.owners
        groups: dict[NodeId | None, list[bytes]] = {}
        if whole:
            groups = {node.id: [] for node in view.nodes.values() if node.slots}
        for key in keys:
            groups.setdefault((detours and detours.get(key)) or owners[key_slot(key)], []).append(key)
        return groups

    def _sort_for_locking(self, groups: dict[NodeId | None, list[bytes]]) -> Iterable[NodeId | None]:
        return groups if len(groups) == 1 else sorted(groups, key=self._rank_of)

    def _rank_of(self, node: NodeId | None) -> int:
        """A node's place in the lock order, which is that of the shards' first slots."""
        known = self.host.view.nodes.get(node or "")
        return 0 if known is None else (known.slots & -known.slots).bit_length()

    def _accept_grant(self, answer: Answer, keys: list[bytes], detours: dict[bytes, NodeId]) -> int:
        """Store a grant, or raise the exception for any other answer. Returns the shard's slots if all of it is
        locked."""
        match answer:
            case Locked(grant):
                anchor = grant.anchor
                self.grants[anchor] = grant.grant
                self._update_is_local(grant, keys)
                for key in keys:
                    self.places[key] = anchor
                if grant.refusal or grant.starved or grant.absent or grant.reserved:
                    self.refusal, self.starved = self.refusal or grant.refusal, self.starved or grant.starved
                    self.absent |= dict.fromkeys(grant.absent)
                    self.reserved |= dict.fromkeys(grant.reserved)
                return unpack_bitmap(grant.slots) if grant.slots else 0
            case Changed():
                raise WatchBroken
            case Refused(reply):
                raise Failed(reply)
            case Ask(targets):
                detours.update(targets)
                raise Restart(SHARD_DOWN, at_once=True)
            case Busy() | Queued():
                raise Restart(KEYS_LOCKED, at_once=True)
        detours.clear()
        raise Restart(SHARD_DOWN, silent=answer.node if isinstance(answer, Silent) else None)

    def _queue_for_locks(self, node: NodeId | None, lock: Lock, milliseconds: int) -> Waits[Answer]:
        """Ask for locks with the next ticket, and wait in the queue. Returns ``Queued`` if the time runs out."""
        host = self.host
        self._ticket += 1
        self._queued_answer = None
        (answer,) = yield from host.ask([(node, lock)], within=0 if self.recorded else self._answer_ms)
        self.check_not_deposed()
        if isinstance(answer, Queued):
            until, route_changes = host.set_alarm(milliseconds), host.route_changes
            if lock.on_demand:
                for id, home in answer.holders:
                    host.tell(host.view.owners[home], Wound(id, sorted({self.id, *self._wounds})))
            while self._queued_answer is None and host.ctx.time.now < until and host.route_changes == route_changes:
                if self._wounds and not self.recorded:
                    raise Restart(KEYS_LOCKED)
                if self._deadlocked:
                    raise Failed(_DEADLOCK)
                yield
                self.check_not_deposed()
        return self._queued_answer or answer

    def on_granted(self, ticket: int, answer: Answer) -> None:
        """Take the answer to a queued request for locks, unless a later request has replaced it."""
        if ticket == self._ticket:
            self._queued_answer = answer
            self.host.wake(self.task)

    def wound(self, waiting: Sequence[bytes]) -> None:
        """Record that these transactions wait for this one, directly or not. A transaction passes on only IDs greater
        than its own, so in a cycle exactly one finds its own ID, and fails."""
        self._deadlocked |= self.id in waiting
        self._wounds.update([self.id], (id for id in waiting if id > self.id))
        self.host.wake(self.task)

    # ---- keys on demand

    def demand(self, keys: Sequence[bytes], *, whole: bool = False) -> Waits[None]:
        """Lock keys, or all shards, while the transaction is running."""
        assert self.phase in (Phase.READING, Phase.WRITING)
        host, detours = self.host, dict[bytes, "NodeId"]()
        keys = list(dict.fromkeys(key for key in keys if key not in self.places))
        if whole or any(key_slot(key) != self.slot for key in keys):
            self.roamed = True
            # The transaction may now wait for others, so a fence could cause a deadlock.
            host.locks.unfence(self.id, self.home)
        if self.roamed and len(self.places) + len(keys) > KEYS_MAX:
            raise Failed(TOO_MANY_KEYS)
        while keys or (whole and not self.shards):
            view, slots, anchors = host.view, 0, []
            groups = self._group_by_node(keys, detours, whole)
            for node in self._sort_for_locking(groups):
                grant = yield from self._demand_at(node, groups[node], whole, detours)
                if grant is None:
                    break
                slots |= unpack_bitmap(grant.slots) if whole else 0
                anchors.append(grant.anchor)
            else:
                if whole and slots != view.assigned:
                    yield from self._sleep()
                elif whole:
                    self.shards += anchors
            keys = [key for key in keys if key not in self.places]
        yield from self.count_attempt()

    def _demand_at(
        self, node: NodeId | None, keys: list[bytes], whole: bool, detours: dict[bytes, NodeId]
    ) -> Waits[Grant | None]:
        """Ask one node for locks on demand. Returns None if the request must be repeated."""
        host = self.host
        self._asked_nodes[node] = None
        self.waits_for = key_slot(keys[0]) if keys else self._rank_of(node) - 1
        ticket = self._ticket + 1
        lock = Lock(self.id, self.home, keys, whole, logged=True, ticket=ticket, on_demand=True, asking=bool(detours))
        answer = yield from self._queue_for_locks(node, lock, _DEMAND_MS)
        if isinstance(answer, Locked):
            grant = answer.grant
            if self.grants.get(grant.anchor, grant.grant) == grant.grant:
                yield from self._add_demanded_grant(grant, keys)
                return grant
        if isinstance(answer, Locked | Lost):
            raise self._record_loss()
        queued = isinstance(answer, Queued)
        if isinstance(answer, Ask):
            detours.update(answer.targets)
        elif not self.recorded and (not queued or host.ctx.time.now - self.now > _QUEUE_MS):
            self._accept_grant(answer, keys, detours)
        elif not queued:
            detours.clear()
            self._discount_attempt()
            yield from self._sleep()
        return None

    def _add_demanded_grant(self, grant: Grant, keys: list[bytes]) -> Waits[None]:
        """Store a grant for keys that were locked on demand. A new grant is logged before it is used."""
        if not self.recorded:
            self._accept_grant(Locked(grant), keys, {})
            return
        if grant.anchor not in self.grants:
            while not self.host.writable:
                yield from self._sleep()
            self.host.ledger.grant(self.id, grant.anchor, grant.grant)
            self.grants[grant.anchor], self._unlogged = grant.grant, True
        self._update_is_local(grant, keys)
        self.places.update(dict.fromkeys(keys, grant.anchor))

    def _update_is_local(self, grant: Grant, keys: list[bytes]) -> None:
        if grant.anchor != self.home and (grant.slots or keys != [SCRIPT_LOCK]):
            self.is_local = False

    # ---- steps

    def run(self, steps: Sequence[tuple[int, Step]], *, writes: bool, last: bool = False) -> Waits[list[bytes]]:
        """Run steps at their anchors, in order on each shard, and return their replies. If these are the ``last`` steps
        and nothing was written, the same messages release the locks."""
        yield from self.flush()
        if writes:
            self.listed.clear()
        return (yield from self._run(steps, writes=writes, last=last))

    def defer(self, steps: Sequence[tuple[int, Step]]) -> Waits[None]:
        """Queue writes whose replies are already known. They are sent together, before any later step."""
        self._deferred += steps
        if len(self._deferred) >= _DEFERRED_MAX:
            yield from self.flush()

    def flush(self) -> Waits[None]:
        """Run the deferred steps."""
        if self._deferred:
            steps, self._deferred = self._deferred, []
            yield from self._run(steps, writes=True, last=False)

    def _run(self, steps: Sequence[tuple[int, Step]], *, writes: bool, last: bool) -> Waits[list[bytes]]:
        host = self.host
        if writes:
            self.wants_to_write = True
            if self._only_reads:
                raise Restart(KEYS_LOCKED, at_once=True)
            if self.phase is Phase.READING:
                if not host.writable:
                    raise Restart(SHARD_DOWN)
                self._become_writing()
        assert self.phase is Phase.WRITING or (self.phase is Phase.READING and not writes), "no write before the record"
        first, self._next_step = self._next_step, self._next_step + len(steps)
        groups: dict[int, list[tuple[int, Step]]] = {}
        for number, (anchor, step) in enumerate(steps, first):
            groups.setdefault(anchor, []).append((number, step))
        if writes:
            self.written.update(dict.fromkeys(groups))
        replies: list[Any] = [None] * len(steps)
        if self.home in groups:
            yield from self._run_at_home(groups, replies, first)
        while groups:
            if self._unlogged:
                yield from host.wait_until_logged(self.times_deposed)
                self._unlogged = False
            owners, anchors = host.view.owners, list(groups)
            self.waits_for = anchors[0]
            messages: list[tuple[NodeId | None, Message]] = [
                (owners[at], self._make_run_message(at, groups)) for at in anchors
            ]
            if last and not self.recorded:
                for anchor in anchors:
                    messages.append((owners[anchor], Release(self.id)))
                    self._asked_nodes.pop(owners[anchor], None)
                    del self.grants[anchor]
            answers = yield from host.ask(messages)
            self.check_not_deposed()
            for anchor, answer in zip(anchors, answers, strict=False):
                self._take_replies(anchor, answer, groups, replies, first)
            if groups:
                self._discount_attempt()
                yield from self._sleep()
        if self.lost:
            raise self._record_loss()
        if self._earlier_attempts:
            yield from self.count_attempt()
        return replies

    def log_input(self, value: bytes) -> Waits[bytes]:
        """Log and return an input, which is a value that a plan learns other than from a step. A recovery gets the
        logged value instead. Inputs are logged as steps with negative numbers, so they do not shift the other steps'
        numbers."""
        if self._only_reads:
            return value
        self._input_count += 1
        number, replies = -self._input_count, [value]
        yield from self._run_at_home({self.home: [(number, (INPUT, 0, False, [], value))]}, replies, number)
        return replies[0]

    def _run_at_home(self, groups: dict[int, list[tuple[int, Step]]], replies: list[Any], first: int) -> Waits[None]:
        while not self._take_replies(
            self.home, self.host.serve(None, self._make_run_message(self.home, groups)), groups, replies, first
        ):
            yield from self._sleep()
        self._unlogged = self.recorded

    def _make_run_message(self, anchor: int, groups: dict[int, list[tuple[int, Step]]]) -> Run:
        assert anchor in self.grants, "no step without its grant"
        assert anchor == self.home or not self._unlogged, "no step leaves before what it relies on is logged"
        return Run(self.id, anchor, self.grants[anchor], self.now, self.request.user, groups[anchor])

    def _take_replies(
        self, anchor: int, answer: Answer, groups: dict[int, list[tuple[int, Step]]], replies: list[Any], first: int
    ) -> bool:
        """Store a shard's replies, and remove its steps from ``groups``. Returns False if the steps must be sent
        again."""
        if isinstance(answer, Ran):
            for (number, _), reply in zip(groups.pop(anchor), answer.replies, strict=True):
                replies[number - first] = reply
            return True
        if not self.recorded:
            raise Restart(SHARD_DOWN)
        if isinstance(answer, Lost):
            self.lost = True  # the other shards still get their steps of this round trip
            del groups[anchor]
            return True
        return False

    def _record_loss(self) -> Exception:
        """Record that a shard has lost its locks, and return the exception to raise."""
        self.lost = self.recorded
        return Failed(_LOST) if self.recorded else Restart(SHARD_DOWN)


def slot_of_scripts(request: Request) -> int:
    """The slot of a request that has a script, and declares keys of only that slot; otherwise -1."""
    for _, _, _, source in request.commands:
        if source is not None:
            slots = set(map(key_slot, request.keys))
            return slots.pop() if len(slots) == 1 and not request.whole else -1
    return -1


def _script_names(request: Request) -> list[str]:
    return [source.name for *_, source in request.commands if source is not None]


def _watches_of(keys: Iterable[bytes], watches: Iterable[Watch]) -> list[Watch]:
    wanted = set(keys)
    return [watch for watch in watches if watch[0] in wanted]
