"""One transaction at its home: its locks, its record and the delivery of its steps. See the package for the rules."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from enum import Enum, auto
from typing import TYPE_CHECKING, Any, Final

from ....cluster.nodes import unpack_bitmap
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
    Unsupported,
    Watch,
    Words,
    Wound,
    checksum_of,
)
from .record import VERSION, Record

if TYPE_CHECKING:
    from ....cluster.nodes import NodeId

#: The lock that a script takes before any other if it may lock keys on demand. Its slot is the first in lock order.
TOKEN: Final = b"{%b} token for scripts" % tag_of_slot(0)
#: How long a transaction stays in a queue before it starts again, or, on demand, repeats its request; in milliseconds.
_QUEUE_MS: Final = 2000
_DEMAND_MS: Final = 50
#: A transaction that has not written gives its locks back when a shard takes this long to answer.
_ANSWER_MS: Final = 500
#: It allows a millisecond more for so many keys.
_KEYS_PER_MS: Final = 50
_DEFERRED_MAX: Final = 1000

DOWN: Final = encode_error("CLUSTERDOWN A shard of this transaction is not available; nothing was changed")
LOCKED: Final = encode_error("TRYAGAIN The keys of this transaction stay locked by another; nothing was changed")
TOO_MANY_KEYS: Final = encode_error(f"ERR a transaction across shards cannot use more than {KEYS_MAX} keys")
_LOST: Final = encode_error("ERR a failover has lost a part of this transaction; other shards may have applied theirs")
_DEADLOCK: Final = encode_error(
    "ERR deadlock: the script waits for an undeclared key of another script that waits for it. Its earlier writes "
    "remain. Declare its keys in KEYS"
)


class Restart(Exception):
    """Nothing was written, and another attempt may succeed. ``reply``: the error if time runs out. ``silent``: a
    node that has to answer first."""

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


class Outdated(Exception):
    """A shard runs a release without transactions."""


class Phase(Enum):
    """How far a transaction is. Only the methods ``Transaction._become_...`` change it."""

    LOCKING = auto()  #: it asks for its declared keys
    ALONE = auto()  #: it runs without locks or record, and nothing else runs on its node until it has them
    READING = auto()  #: it has them and runs, but may still fail or start again
    WRITING = auto()  #: it has a record, and has to be completed
    COMPLETED = auto()  #: the end follows its record
    DISMISSED = auto()  #: it has ended without a record


class Transaction:
    """One attempt. Its methods that wait may raise the exceptions above, and ``Deposed``. One that ``only_reads`` needs
    no recovery, so its replies are not logged; it starts again if it turns out to write."""

    def __init__(self, host: Host, request: Request, id: bytes, home: int, *, only_reads: bool = False) -> None:
        self.host = host
        self.request = request
        self.id = id
        self.home = home
        self.slot = slot_of_scripts(request)
        self.phase = Phase.LOCKING
        self.term = host.term
        self.task = host.task
        self.grants: dict[int, int] = {}  #: by anchor
        self.places: dict[bytes, int] = {}  #: the anchor of each locked key
        self.shards: list[int] = []  #: the anchors of all shards, if all keys are locked
        self.now = 0  #: the time of all steps
        self.refusal = b""  #: a shard's error for writes
        self.starved = False  #: a shard is out of memory
        self.absent: dict[bytes, None] = {}  #: see ``Grant``
        self.reserved: dict[bytes, None] = {}
        self.written: dict[int, None] = {}  #: the anchors of the shards that it may have written to
        self.lost = False  #: a failover has lost a part of it
        self.roamed = False  #: it has locked a key on demand, outside ``slot``
        self.is_local = True  #: it has begun on this node, and has no keys on others
        self.killed = False  #: by SCRIPT KILL
        self.script_since: int | None = None  #: when its running script began
        self.waits_for = -1  #: the slot whose owner it is waiting for
        self.scripts = 0  #: how many it has started
        self.varies_seeds = True  #: each of them draws other random numbers; in earlier releases they do not
        self.wants_to_write = False
        #: the keys that it has listed, by database, as long as it has written nothing else since
        self.listed: set[tuple[int, bytes]] = set()
        self._only_reads = only_reads
        self._deferred: list[tuple[int, Step]] = []
        self._steps, self._inputs = UNLOGGED_STEPS if only_reads else 0, 0
        self._answer_ms = _ANSWER_MS + len(request.keys) // _KEYS_PER_MS
        self._unlogged = False  #: it has changed this node's ledger since it last waited for the log
        self._asked: dict[NodeId | None, None] = {}  #: the nodes that may hold or queue its locks
        self._ticket = 0
        self._granted: Answer | None = None  #: the notice for that ticket
        self._wounds: set[bytes] = set()  #: itself, and the greater of the transactions that wait for it on demand
        self._deadlocked = False

    # ---- phases

    @property
    def recorded(self) -> bool:
        """Whether it has or had a record, and so may have written."""
        return self.phase is Phase.WRITING or self.phase is Phase.COMPLETED

    @property
    def may_hold_locks(self) -> bool:
        """Whether it has asked for any."""
        return bool(self._asked or self.grants)

    def _become_reading(self) -> None:
        assert self.phase is Phase.LOCKING
        assert self.home in self.grants, "its home must not move"
        self.phase, self.now = Phase.READING, self.host.ctx.time.now

    def become_alone(self) -> None:
        """In place of ``acquire``, on a node without locks. It must not wait before ``catch_up``."""
        assert self.phase is Phase.LOCKING
        assert not self.host.locks.holds
        self.phase, self.now = Phase.ALONE, self.host.ctx.time.now

    def catch_up(self, steps: Sequence[tuple[Words, bytes]], inputs: Sequence[bytes]) -> None:
        """Lock the keys that it has used while it was alone, and log its steps and inputs as if it had not been. Its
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
        self._steps, self._inputs, self._only_reads = len(steps), len(inputs), False

    def rewind(self) -> None:
        """After ``catch_up``: run from the start, as a successor would."""
        self._steps = self._inputs = 0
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
        self.host.ledger.record(self.id, record.stored())
        self.phase, self._unlogged = Phase.WRITING, True

    def _become_successor(self, record: Record) -> None:
        assert self.phase is Phase.LOCKING
        self.grants, self.places, self.shards, self.now = record.grants, record.places, record.shards, record.now
        self.refusal, self.starved = record.refusal, record.starved
        self.absent, self.reserved, self.varies_seeds = record.absent, record.reserved, record.varies_seeds
        self.phase, self._unlogged = Phase.WRITING, True
        self.is_local = False
        if self.slot == self.home and all(key == TOKEN or key_slot(key) == self.slot for key in self.places):
            self.host.locks.fence(self.id)

    def _become_ended(self) -> None:
        assert self.phase in (Phase.LOCKING, Phase.ALONE, Phase.READING, Phase.WRITING)
        if self.phase is Phase.WRITING:
            self.host.ledger.end(self.id)
            self.phase = Phase.COMPLETED
        else:
            self.phase = Phase.DISMISSED

    @classmethod
    def recovered(cls, host: Host, id: bytes, record: Record) -> Transaction:
        """The transaction of a record that has lost its coordinator."""
        made = cls(host, record.request, id, record.home)
        made._become_successor(record)
        return made

    def end(self) -> Waits[None]:
        """Log the end, and release this shard's locks with it."""
        host = self.host
        while self.phase is Phase.WRITING and not host.writable:
            yield from self._sleep()
        self._become_ended()
        if host.term == self.term and self.may_hold_locks:
            host.serve(None, Release(self.id))

    def release(self) -> Waits[None]:
        """Release the locks on other shards, once no successor could run the transaction again."""
        assert self.phase is not Phase.WRITING, "the end is logged before the locks are released"
        host = self.host
        nodes = self._asked | dict.fromkeys(host.view.owners[anchor] for anchor in self.grants)
        nodes.pop(host.view.myself, None)
        if nodes and self.phase is Phase.COMPLETED:
            try:
                yield from host.logged(self.term)
            except Deposed:
                return
        for node in nodes:
            host.tell(node, Release(self.id))

    def check_term(self) -> None:
        """Call after each wait. Raises Deposed."""
        if self.host.term != self.term:
            raise Deposed

    def _sleep(self) -> Waits[None]:
        yield from self.host.sleep(RETRY_MS)
        self.check_term()

    # ---- declared keys

    def acquire(
        self, keys: Sequence[bytes], detours: dict[bytes, NodeId], waiter: bytes, patience: int, *, in_order: bool
    ) -> Waits[None]:
        """Lock the declared keys. ``detours`` has those that live at the target of a migration; it may be extended.
        It stays in no queue for longer than ``patience``, in milliseconds."""
        assert self.phase is Phase.LOCKING
        host, request = self.host, self.request
        view, layout = host.view, host.layout
        groups = self._by_node(keys, detours, request.whole)
        groups.setdefault(view.myself, [])

        def wish(node: NodeId | None, ticket: int) -> Lock:
            own = groups[node]
            self._asked[node] = None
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
            for node in self._ordered(groups):
                answer = yield from self._queue(node, wish(node, self._ticket + 1), min(patience, _QUEUE_MS))
                slots |= self._accept(answer, groups[node], detours)
        else:
            slots = self._accept(host.serve(None, wish(view.myself, 0)), groups[view.myself], detours)
            others = [node for node in groups if node != view.myself]
            answers = yield from host.ask([(node, wish(node, 0)) for node in others], within=self._answer_ms)
            self.check_term()
            for node, answer in zip(others, answers, strict=True):
                slots |= self._accept(answer, groups[node], detours)
        if host.layout != layout or (request.whole and slots != view.assigned):
            raise Restart(DOWN)  # its home may have been elsewhere in between, or a shard may have been missed
        if request.whole:
            self.shards = sorted(self.grants, key=lambda anchor: self._rank(view.owners[anchor]))
        self._become_reading()

    def _by_node(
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

    def _ordered(self, groups: dict[NodeId | None, list[bytes]]) -> Iterable[NodeId | None]:
        return groups if len(groups) == 1 else sorted(groups, key=self._rank)

    def _rank(self, node: NodeId | None) -> int:
        """Shards are locked in the order of their first slots."""
        known = self.host.view.nodes.get(node or "")
        return 0 if known is None else (known.slots & -known.slots).bit_length()

    def _accept(self, answer: Answer, keys: list[bytes], detours: dict[bytes, NodeId]) -> int:
        """Take note of a grant, or raise what another answer means. Returns the slots of a shard that is locked."""
        match answer:
            case Locked(grant):
                anchor = grant.anchor
                self.grants[anchor] = grant.grant
                self._note_shard(grant, keys)
                for key in keys:
                    self.places[key] = anchor
                if grant.refusal or grant.starved or grant.absent or grant.reserved:
                    self.refusal, self.starved = self.refusal or grant.refusal, self.starved or grant.starved
                    self.absent |= dict.fromkeys(grant.absent)
                    self.reserved |= dict.fromkeys(grant.reserved)
                return unpack_bitmap(grant.slots) if grant.slots else 0
            case Changed():
                raise WatchBroken
            case Unsupported():
                raise Outdated
            case Refused(reply):
                raise Failed(reply)
            case Ask(targets):
                detours.update(targets)
                raise Restart(DOWN, at_once=True)
            case Busy() | Queued():
                raise Restart(LOCKED, at_once=True)
        detours.clear()
        raise Restart(DOWN, silent=answer.node if isinstance(answer, Silent) else None)

    def _queue(self, node: NodeId | None, wish: Lock, milliseconds: int) -> Waits[Answer]:
        """Ask for locks with the next ticket, and wait in the queue. After too long the answer stays ``Queued``."""
        host = self.host
        self._ticket += 1
        self._granted = None
        (answer,) = yield from host.ask([(node, wish)], within=0 if self.recorded else self._answer_ms)
        self.check_term()
        if isinstance(answer, Queued):
            until, layout = host.alarm(milliseconds), host.layout
            if wish.on_demand:
                for id, home in answer.holders:
                    host.tell(host.view.owners[home], Wound(id, sorted({self.id, *self._wounds})))
            while self._granted is None and host.ctx.time.now < until and host.layout == layout:
                if self._wounds and not self.recorded:
                    raise Restart(LOCKED)
                if self._deadlocked:
                    raise Failed(_DEADLOCK)
                yield
                self.check_term()
        return self._granted or answer

    def granted(self, ticket: int, answer: Answer) -> None:
        """The notice for a queued lock."""
        if ticket == self._ticket:
            self._granted = answer
            self.host.wake(self.task)

    def wound(self, waiting: Sequence[bytes]) -> None:
        """These transactions wait for this one, directly or not. Each passes on only greater IDs than its own, so just
        the greatest in a cycle finds itself."""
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
            host.locks.unfence(self.id, self.home)  # it may have to wait now, and others would wait for it in vain
        if self.roamed and len(self.places) + len(keys) > KEYS_MAX:
            raise Failed(TOO_MANY_KEYS)
        while keys or (whole and not self.shards):
            view, slots, anchors = host.view, 0, []
            groups = self._by_node(keys, detours, whole)
            for node in self._ordered(groups):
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

    def _demand_at(
        self, node: NodeId | None, keys: list[bytes], whole: bool, detours: dict[bytes, NodeId]
    ) -> Waits[Grant | None]:
        """None if the request has to be repeated."""
        host = self.host
        self._asked[node] = None
        self.waits_for = key_slot(keys[0]) if keys else self._rank(node) - 1
        ticket = self._ticket + 1
        wish = Lock(self.id, self.home, keys, whole, logged=True, ticket=ticket, on_demand=True, asking=bool(detours))
        answer = yield from self._queue(node, wish, _DEMAND_MS)
        if isinstance(answer, Locked):
            grant = answer.grant
            if self.grants.get(grant.anchor, grant.grant) == grant.grant:
                yield from self._add(grant, keys)
                return grant
        if isinstance(answer, Locked | Lost) or (isinstance(answer, Unsupported) and self.recorded):
            raise self._loss()
        queued = isinstance(answer, Queued)
        if isinstance(answer, Ask):
            detours.update(answer.targets)
        elif not self.recorded and (not queued or host.ctx.time.now - self.now > _QUEUE_MS):
            self._accept(answer, keys, detours)
        elif not queued:
            detours.clear()
            yield from self._sleep()
        return None

    def _add(self, grant: Grant, keys: list[bytes]) -> Waits[None]:
        """Take note of a grant on demand. A new one is logged before it is used."""
        if not self.recorded:
            self._accept(Locked(grant), keys, {})
            return
        if grant.anchor not in self.grants:
            while not self.host.writable:
                yield from self._sleep()
            self.host.ledger.grant(self.id, grant.anchor, grant.grant)
            self.grants[grant.anchor], self._unlogged = grant.grant, True
        self._note_shard(grant, keys)
        self.places.update(dict.fromkeys(keys, grant.anchor))

    def _note_shard(self, grant: Grant, keys: list[bytes]) -> None:
        if grant.anchor != self.home and (grant.slots or keys != [TOKEN]):
            self.is_local = False

    # ---- steps

    def run(self, steps: Sequence[tuple[int, Step]], *, writes: bool, last: bool = False) -> Waits[list[bytes]]:
        """Run steps at their anchors, each shard's in order. Returns their replies. If they are the ``last`` and
        nothing is written, the release goes with them."""
        yield from self.flush()
        if writes:
            self.listed.clear()
        return (yield from self._run(steps, writes=writes, last=last))

    def defer(self, steps: Sequence[tuple[int, Step]]) -> Waits[None]:
        """Writes whose replies are known. They travel together, before any later step."""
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
                raise Restart(LOCKED, at_once=True)
            if self.phase is Phase.READING:
                if not host.writable:
                    raise Restart(DOWN)
                self._become_writing()
        assert self.phase is Phase.WRITING or (self.phase is Phase.READING and not writes), "no write before the record"
        first, self._steps = self._steps, self._steps + len(steps)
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
                yield from host.logged(self.term)
                self._unlogged = False
            owners, anchors = host.view.owners, list(groups)
            self.waits_for = anchors[0]
            messages: list[tuple[NodeId | None, Message]] = [(owners[at], self._message(at, groups)) for at in anchors]
            if last and not self.recorded:
                for anchor in anchors:
                    messages.append((owners[anchor], Release(self.id)))
                    self._asked.pop(owners[anchor], None)
                    del self.grants[anchor]
            answers = yield from host.ask(messages)
            self.check_term()
            for anchor, answer in zip(anchors, answers, strict=False):
                self._take(anchor, answer, groups, replies, first)
            if groups:
                yield from self._sleep()
        if self.lost:
            raise self._loss()
        return replies

    def recall(self, value: bytes) -> Waits[bytes]:
        """Log an input of a plan, other than the reply of a step. A recovery gets the logged one instead of its own.
        Inputs are steps with negative numbers, so those of the others do not depend on them."""
        if self._only_reads:
            return value
        self._inputs += 1
        number, replies = -self._inputs, [value]
        yield from self._run_at_home({self.home: [(number, (INPUT, 0, False, [], value))]}, replies, number)
        return replies[0]

    def _run_at_home(self, groups: dict[int, list[tuple[int, Step]]], replies: list[Any], first: int) -> Waits[None]:
        while not self._take(
            self.home, self.host.serve(None, self._message(self.home, groups)), groups, replies, first
        ):
            yield from self._sleep()
        self._unlogged = self.recorded

    def _message(self, anchor: int, groups: dict[int, list[tuple[int, Step]]]) -> Run:
        assert anchor in self.grants, "no step without its grant"
        assert anchor == self.home or not self._unlogged, "no step leaves before what it relies on is logged"
        return Run(self.id, anchor, self.grants[anchor], self.now, self.request.user, groups[anchor])

    def _take(
        self, anchor: int, answer: Answer, groups: dict[int, list[tuple[int, Step]]], replies: list[Any], first: int
    ) -> bool:
        """Take a shard's replies, and remove its steps. False if they have to be sent again."""
        if isinstance(answer, Ran):
            for (number, _), reply in zip(groups.pop(anchor), answer.replies, strict=True):
                replies[number - first] = reply
            return True
        if not self.recorded:
            raise Restart(DOWN)
        if isinstance(answer, Lost | Unsupported):
            self.lost = True  # the other shards still get their steps of this round
            del groups[anchor]
            return True
        return False

    def _loss(self) -> Exception:
        self.lost = self.recorded
        return Failed(_LOST) if self.recorded else Restart(DOWN)


def slot_of_scripts(request: Request) -> int:
    """The slot of a request that has a script, and declares keys of only that slot; otherwise -1."""
    for _, _, _, source in request.commands:
        if source is not None:
            slots = set(map(key_slot, request.keys))
            return slots.pop() if len(slots) == 1 and not request.whole else -1
    return -1


def _watches_of(keys: Iterable[bytes], watches: Iterable[Watch]) -> list[Watch]:
    wanted = set(keys)
    return [watch for watch in watches if watch[0] in wanted]
