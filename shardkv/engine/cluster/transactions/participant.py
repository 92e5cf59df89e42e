"""A shard's part in transactions: it grants locks, runs steps under them, and releases those that nobody owns."""

from functools import partial
from typing import TYPE_CHECKING, Final

from ....cluster.topology.nodes import pack_bitmap
from ....keyspace.slots import key_slot
from ....observation.latency import LOCK_WAIT
from ....state.sharding.locks import EVERYTHING, STUCK_MS, Claim, Hold
from ....utf8 import to_bytes
from .host import Host, Waits
from .messages import (
    DONE,
    LATER,
    NO,
    UNLOGGED_STEPS,
    Answer,
    Ask,
    Busy,
    Changed,
    Grant,
    Granted,
    Known,
    Lock,
    Locked,
    LockSlot,
    Lost,
    Queued,
    Ran,
    Release,
    Run,
    checksum_of,
)
from .steps import Steps

if TYPE_CHECKING:
    from ....state.session import Session

#: A queued lock that its coordinator has not renewed or withdrawn is dropped after this many milliseconds.
_QUEUED_MS: Final = 3000


class Participant:
    """Serves the messages about this shard's keys. In each method, ``session`` is the coordinator's connection, or None
    if this node is the coordinator."""

    def __init__(self, host: Host, steps: Steps) -> None:
        self._host = host
        self._ctx = host.ctx
        self._locks = host.locks
        self._ledger = host.ledger
        self._steps = steps
        self._queued: dict[bytes, tuple[Claim, int]] = {}  #: each transaction's queued claim, and when it arrived
        self._being_checked: set[bytes] = set()  #: transactions whose home is being asked

    @property
    def idle(self) -> bool:
        """Whether ``sweep`` has nothing to look at."""
        return not (self._locks.holds or self._queued)

    # ---- locks

    def lock(self, session: Session | None, message: Lock) -> Answer:
        """Grant the locks if they are free. Otherwise queue the request if it has a ticket, or answer ``Busy``."""
        refusal = self._find_refusal(message)
        if refusal is not None:
            return refusal
        if self._queued:
            self._withdraw(message.id)
        slots = EVERYTHING if message.whole else 1 << message.home if isinstance(message, LockSlot) else 0
        claim = Claim(dict.fromkeys(message.keys), slots, message.id, urgent=message.on_demand)
        if self._locks.is_free(claim):
            return self._grant(message)
        if not message.ticket:
            return Busy()
        claim.grant = partial(self._grant_queued, session, message)
        self._queued[message.id] = (claim, self._ctx.time.now)
        self._locks.enqueue(claim)
        return Queued(list(dict.fromkeys((hold.id, hold.home) for hold in self._locks.obstacles(claim))))

    def _grant_queued(self, session: Session | None, message: Lock) -> None:
        claim = self._dequeue(message.id)
        assert not self._locks.obstacles(claim), "locks are exclusive"
        if session is None or not session.closed:
            self._host.notify(
                session, Granted(message.id, message.ticket, self._find_refusal(message) or self._grant(message))
            )

    def _withdraw(self, id: bytes) -> None:
        if id in self._queued:
            self._locks.withdraw(self._dequeue(id))

    def _dequeue(self, id: bytes) -> Claim:
        claim, since = self._queued.pop(id)
        self._ctx.statistics.instruments.record_latency(LOCK_WAIT, (self._ctx.time.now - since) / 1000)
        return claim

    def _find_refusal(self, message: Lock) -> Answer | None:
        """Return the answer that refuses these locks even if the keys are free, or None."""
        host, sharding = self._host, self._ctx.sharding
        if not (host.writable if message.logged else host.leading):
            return LATER
        if message.on_demand and message.id in self._ledger.ended:
            return Lost()
        if (message.anchor >= 0 and not self._owns(message.anchor)) or (message.whole and self._has_keys_elsewhere()):
            return LATER
        served = sharding.served
        moving = [key for key in message.keys if not served[key_slot(key)]]
        return self._find_refusal_while_moving(message, moving) if moving else None

    def _has_keys_elsewhere(self) -> bool:
        """Whether a lock on all shards would miss keys, because they are in transit or at a target that has no slots
        yet."""
        view = self._host.view
        has_empty_target = any(not view.nodes[target].slots for target in view.migrating.values())
        return has_empty_target or bool(self._ctx.sharding.migrating_keys)

    def _owns(self, slot: int) -> bool:
        sharding, view = self._ctx.sharding, self._host.view
        return bool(sharding.served[slot]) or (
            view.owners[slot] == view.myself and not sharding.migrating_keys.in_slot(slot)
        )

    def _find_refusal_while_moving(self, message: Lock, keys: list[bytes]) -> Answer | None:
        """Check keys of slots that move key by key. Such a key is locked where a request for it would be served, so a
        slot that has neither keys nor locks here gets no new ones."""
        view, held = self._host.view, self._locks.holds.get(message.id)
        gone: list[tuple[bytes, str]] = []
        for key in keys:
            slot = key_slot(key)
            if held is not None and self._locks.keys.get(key) is held:
                continue
            if not (self._owns(slot) or (message.asking and slot in view.importing)):
                return LATER
            exists = any(database.get(key) is not None for database in self._ctx.keys.databases.opened)
            if slot in view.migrating and not exists and not self._locks.is_held(key):
                gone.append((key, view.migrating[slot]))
        return Ask(gone) if gone else None

    def _grant(self, message: Lock) -> Answer:
        ctx, locks = self._ctx, self._locks
        if message.watches and not self._are_watches_intact(message):
            return Changed()
        starved = message.logged and ctx.keys.memory.pressed and not ctx.keys.memory.relieve()
        hold = locks.holds.get(message.id)
        if hold is None:
            anchor = self._choose_anchor(message)
            if anchor < 0:
                return LATER
            grant = ctx.rng.getrandbits(62)
            hold = Hold(message.id, message.home, anchor, grant, ctx.time.now, message.logged)
        hold.on_demand |= message.on_demand
        self._ledger.hold(hold, message.keys, message.whole)
        if isinstance(message, LockSlot):
            locks.fence(message.id)
        refusal = ctx.readiness.write_refusal() if message.logged and not ctx.readiness.skips_checks else None
        absent: list[bytes] = []
        reserved: list[bytes] = []
        if message.waiter:
            opened = ctx.keys.databases.opened
            absent = [key for key in message.keys if all(database.get(key) is None for database in opened)]
            reserved = [key for key in message.keys if locks.turns.get(key, message.waiter) != message.waiter]
        text = b"" if refusal is None else to_bytes(refusal.text)
        slots = pack_bitmap(self._host.view.me.slots) if message.whole else b""
        return Locked(Grant(hold.anchor, hold.grant, text, starved, absent, reserved, slots))

    def _choose_anchor(self, message: Lock) -> int:
        """Choose a slot of this node as the anchor of new locks. Returns -1 if the node has none."""
        if message.anchor >= 0:
            return message.anchor
        if message.keys and self._owns(slot := key_slot(message.keys[0])):
            return slot
        return self._ctx.sharding.served.find(1)

    def _are_watches_intact(self, message: Lock) -> bool:
        """Whether these keys have been watched here, and have not changed."""
        clients = self._ctx.clients
        for key, index, node, client in message.watches:
            watcher = clients.sessions.get(client) if node == self._host.view.myself else None
            if watcher is None or (index, key) not in watcher.watching:
                return False
        watchers = {clients.sessions[watch[3]] for watch in message.watches}
        return not any(map(clients.transactions.is_watch_broken, watchers))

    def release(self, session: Session | None, message: Release) -> Answer:
        """Release a transaction's locks. If this node cannot log that now, ``sweep`` releases them later."""
        id = message.id
        if self._queued:
            self._withdraw(id)
        hold = self._locks.holds.get(id)
        if hold is not None and (self._host.writable or not hold.logged):
            self._ledger.free(hold)
        return DONE

    # ---- steps

    def run(self, session: Session | None, message: Run) -> Answer:
        """Run steps, if the transaction still holds the grant that they name. A repeated step gets its logged reply."""
        host, hold = self._host, self._locks.holds.get(message.id)
        if not host.leading or host.view.owners[message.anchor] != host.view.myself:
            return LATER
        if hold is None or hold.grant != message.grant:
            return Lost()
        if hold.logged and not host.writable:
            return LATER
        replies = []
        self._steps.begin(message.now, message.user)
        try:
            for number, step in message.steps:
                checksum, logged = checksum_of(step[3]), hold.replies.get(number)
                if logged is None:
                    replies.append(self._steps.run(step))
                    if number < UNLOGGED_STEPS:
                        self._ledger.step(hold, number, checksum, replies[-1])
                elif logged[0] == checksum:
                    replies.append(logged[1])
                else:
                    return Lost()
        finally:
            self._steps.end()
        return Ran(replies)

    # ---- locks without a coordinator

    def sweep(self, now: int) -> None:
        """Ask the home of each old lock whether its transaction still runs."""
        host = self._host
        for id in [id for id, (_, since) in self._queued.items() if now - since > _QUEUED_MS]:
            self._withdraw(id)
        if host.leading:
            for hold in list(self._locks.holds.values()):
                if abs(now - hold.since) >= STUCK_MS and hold.id not in self._being_checked:
                    self._being_checked.add(hold.id)
                    question = Known(hold.id, hold.home)
                    host.tell(host.view.owners[hold.home], question, partial(self._on_home_answer, hold))
        self._locks.changed = True  # A claim that waits for an old lock must stop holding back the claims behind it.

    def _on_home_answer(self, hold: Hold, answer: Answer) -> None:
        self._being_checked.discard(hold.id)
        if self._is_orphan(answer):
            self._host.start(self._release_orphan(hold))

    @staticmethod
    def _is_orphan(answer: Answer) -> bool:
        return answer == NO

    def _release_orphan(self, hold: Hold) -> Waits[None]:
        if self._locks.holds.get(hold.id) is hold:
            self.release(None, Release(hold.id))
        yield from ()

    def abandon(self) -> None:
        """Drop the queue and the unlogged locks, because this node was deposed. Its successor has the logged locks."""
        for id in list(self._queued):
            self._withdraw(id)
        for hold in [hold for hold in self._locks.holds.values() if not hold.logged]:
            self._ledger.free(hold)
        self._locks.changed = True
