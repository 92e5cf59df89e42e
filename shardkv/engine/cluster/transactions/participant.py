"""A shard's part in transactions: it grants locks, runs steps under them, and releases those that nobody owns."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Final

from ....cluster.nodes import pack_bitmap
from ....keyspace.slots import key_slot
from ....state.sharding.locks import EVERYTHING, STUCK_MS, Claim, Hold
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
    Unsupported,
    checksum_of,
)
from .steps import Steps

if TYPE_CHECKING:
    from ....state.session import Session

#: A queued lock that its coordinator has not renewed or withdrawn is dropped after this many milliseconds.
_QUEUED_MS: Final = 3000


class Participant:
    """Serves the messages about this shard's keys. ``session`` is the coordinator's connection, None on this node."""

    def __init__(self, host: Host, steps: Steps) -> None:
        self._host = host
        self._ctx = host.ctx
        self._locks = host.locks
        self._ledger = host.ledger
        self._steps = steps
        self._queued: dict[bytes, tuple[Claim, int]] = {}  #: by transaction, each with when it came
        self._doubted: set[bytes] = set()  #: transactions whose home is being asked

    @property
    def idle(self) -> bool:
        """Whether ``sweep`` has nothing to look at."""
        return not (self._locks.holds or self._queued)

    # ---- locks

    def lock(self, session: Session | None, wish: Lock) -> Answer:
        """See the message, as for the other handlers."""
        refusal = self._refusal(wish)
        if refusal is not None:
            return refusal
        if self._queued:
            self._withdraw(wish.id)
        slots = EVERYTHING if wish.whole else 1 << wish.home if isinstance(wish, LockSlot) else 0
        claim = Claim(dict.fromkeys(wish.keys), slots, wish.id, urgent=wish.on_demand)
        if self._locks.is_free(claim):
            return self._grant(wish)
        if not wish.ticket:
            return Busy()
        claim.grant = partial(self._grant_queued, session, wish)
        self._queued[wish.id] = (claim, self._ctx.time.now)
        self._locks.enqueue(claim)
        return Queued(list(dict.fromkeys((hold.id, hold.home) for hold in self._locks.obstacles(claim))))

    def _grant_queued(self, session: Session | None, wish: Lock) -> None:
        claim, _ = self._queued.pop(wish.id)
        assert not self._locks.obstacles(claim), "locks are exclusive"
        if session is None or not session.closed:
            self._host.notify(session, Granted(wish.id, wish.ticket, self._refusal(wish) or self._grant(wish)))

    def _withdraw(self, id: bytes) -> None:
        if (queued := self._queued.pop(id, None)) is not None:
            self._locks.withdraw(queued[0])

    def _refusal(self, wish: Lock) -> Answer | None:
        """Why these keys cannot be locked here, even if they are free."""
        host, sharding = self._host, self._ctx.sharding
        if not (host.writable if wish.logged else host.leading):
            return LATER
        if wish.on_demand and wish.id in self._ledger.ended:
            return Lost()
        if (wish.anchor >= 0 and not self._owns(wish.anchor)) or (wish.whole and self._has_keys_elsewhere()):
            return LATER
        served = sharding.served
        unsettled = [key for key in wish.keys if not served[key_slot(key)]]
        return self._refusal_while_moving(wish, unsettled) if unsettled else None

    def _has_keys_elsewhere(self) -> bool:
        """Whether keys are in transit, or at a target that has no slots yet and so is not one of all shards."""
        view = self._host.view
        spare = any(not view.nodes[target].slots for target in view.migrating.values())
        return spare or bool(self._ctx.sharding.migrating_keys)

    def _owns(self, slot: int) -> bool:
        sharding, view = self._ctx.sharding, self._host.view
        return bool(sharding.served[slot]) or (
            view.owners[slot] == view.myself and not sharding.migrating_keys.in_slot(slot)
        )

    def _refusal_while_moving(self, wish: Lock, keys: list[bytes]) -> Answer | None:
        """In a slot that moves key by key, a key is locked where a request for it would be served. So a slot that has
        neither keys nor locks here gets no new ones."""
        view, held = self._host.view, self._locks.holds.get(wish.id)
        gone: list[tuple[bytes, str]] = []
        for key in keys:
            slot = key_slot(key)
            if held is not None and self._locks.keys.get(key) is held:
                continue
            if not (self._owns(slot) or (wish.asking and slot in view.importing)):
                return LATER
            exists = any(database.get(key) is not None for database in self._ctx.keys.databases.opened)
            if slot in view.migrating and not exists and not self._locks.is_held(key):
                gone.append((key, view.migrating[slot]))
        return Ask(gone) if gone else None

    def _grant(self, wish: Lock) -> Answer:
        ctx, locks = self._ctx, self._locks
        if wish.watches and not self._watches_hold(wish):
            return Changed()
        starved = wish.logged and ctx.keys.memory.pressed and not ctx.keys.memory.relieve()
        hold = locks.holds.get(wish.id)
        if hold is None:
            anchor = self._anchor(wish)
            if anchor < 0:
                return LATER
            grant = ctx.rng.getrandbits(62)
            hold = Hold(wish.id, wish.home, anchor, grant, ctx.time.now, wish.logged)
        hold.on_demand |= wish.on_demand
        self._ledger.hold(hold, wish.keys, wish.whole)
        if isinstance(wish, LockSlot):
            locks.fence(wish.id)
        refusal = ctx.readiness.write_refusal() if wish.logged and not ctx.readiness.skips_checks else None
        absent: list[bytes] = []
        reserved: list[bytes] = []
        if wish.waiter:
            opened = ctx.keys.databases.opened
            absent = [key for key in wish.keys if all(database.get(key) is None for database in opened)]
            reserved = [key for key in wish.keys if locks.turns.get(key, wish.waiter) != wish.waiter]
        text = b"" if refusal is None else refusal.text.encode("utf-8", "surrogateescape")
        slots = pack_bitmap(self._host.view.me.slots) if wish.whole else b""
        return Locked(Grant(hold.anchor, hold.grant, text, starved, absent, reserved, slots))

    def _anchor(self, wish: Lock) -> int:
        """A slot of this node for a new hold, or -1."""
        if wish.anchor >= 0:
            return wish.anchor
        if wish.keys and self._owns(slot := key_slot(wish.keys[0])):
            return slot
        return self._ctx.sharding.served.find(1)

    def _watches_hold(self, wish: Lock) -> bool:
        """Whether these keys have been watched here, and have not changed."""
        clients = self._ctx.clients
        for key, index, node, client in wish.watches:
            watcher = clients.sessions.get(client) if node == self._host.view.myself else None
            if watcher is None or (index, key) not in watcher.watching:
                return False
        watchers = {clients.sessions[watch[3]] for watch in wish.watches}
        return not any(map(clients.transactions.is_watch_broken, watchers))

    def release(self, session: Session | None, message: Release) -> Answer:
        """If that fails, ``sweep`` does it later."""
        id = message.id
        if self._queued:
            self._withdraw(id)
        hold = self._locks.holds.get(id)
        if hold is not None and (self._host.writable or not hold.logged):
            self._ledger.free(hold)
        return DONE

    # ---- steps

    def run(self, session: Session | None, message: Run) -> Answer:
        """No step runs without its grant."""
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
                if abs(now - hold.since) >= STUCK_MS and hold.id not in self._doubted:
                    self._doubted.add(hold.id)
                    question = Known(hold.id, hold.home)
                    host.tell(host.view.owners[hold.home], question, partial(self._home_answered, hold))
        self._locks.changed = True  # what waits for a lock that has become old stops holding others back

    def _home_answered(self, hold: Hold, answer: Answer) -> None:
        self._doubted.discard(hold.id)
        if self._is_orphan(answer):
            self._host.start(self._release_orphan(hold))

    @staticmethod
    def _is_orphan(answer: Answer) -> bool:
        return answer in (NO, Unsupported())

    def _release_orphan(self, hold: Hold) -> Waits[None]:
        if self._locks.holds.get(hold.id) is hold:
            self.release(None, Release(hold.id))
        yield from ()

    def abandon(self) -> None:
        """This node is no primary any more. The locks that it has logged are its successor's now."""
        for id in list(self._queued):
            self._withdraw(id)
        for hold in [hold for hold in self._locks.holds.values() if not hold.logged]:
            self._ledger.free(hold)
        self._locks.changed = True
