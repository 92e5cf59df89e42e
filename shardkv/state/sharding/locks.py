"""The keys that transactions across shards have locked on this node, and what waits for them.

Locks are exclusive, and cover a name in all databases. Ordinary requests take none: one that names a locked key is
postponed, like that of a paused client. Waiting requests and transactions share one queue, so that neither starves.

A transaction may also *fence* its home slot: no other transaction gets a key of that slot, so it never has to wait for
one. Fences are not logged.

A replica mirrors its primary's locks for the case that it is promoted, but does not enforce them.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from ...extensions import SharedField
from ...keyspace.slots import key_slot
from ...observation.latency import LOCK_WAIT
from ..readiness import CheckReason, Readiness
from ..session import Session
from ..world import World

#: As a set of slots: all of them.
EVERYTHING: Final = -1
#: A lock of this age, in milliseconds, may be waiting for a shard that is down. What waits for it holds nothing back.
STUCK_MS: Final = 1000


@dataclass(slots=True, eq=False)
class Hold:
    """The locks of one transaction on this shard."""

    id: bytes  #: of the transaction
    home: int  #: the slot whose owner coordinates it
    anchor: int  #: a slot of this shard, by which the coordinator finds it after a failover
    grant: int  #: a random number that the transaction's steps must present
    since: int  #: Unix milliseconds
    logged: bool  #: the AOF and the replicas know of it
    keys: list[bytes] = field(default_factory=list)
    #: by step number: a checksum of the step, and its reply
    replies: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    on_demand: bool = False  #: it was created or extended while its transaction was already running


@dataclass(slots=True, eq=False)
class Claim:
    """A place in the queue, for some keys and for all keys of a set of slots."""

    keys: dict[bytes, None]
    slots: int = 0
    id: bytes = b""  #: the transaction that asks, whose own locks are no obstacle
    session: Session | None = None  #: the client whose request is postponed
    grant: Callable[[], None] | None = None  #: takes the locks, once they are free
    urgent: bool = False  #: it passes the queue
    woken: bool = False  #: its client is about to run
    holds_back: bool = True  #: later claims to the same keys wait for it

    def overlaps(self, other: Claim) -> bool:
        """Whether both want the same key."""
        if not self.keys.keys().isdisjoint(other.keys.keys()):
            return True
        return bool(self.slots & other.slots) or _within(self.keys, other.slots) or _within(other.keys, self.slots)


#: Stands in ``Locks.keys`` for a key that is only reserved for a blocked client.
_RESERVED: Final = Hold(b"", 0, 0, 0, 0, logged=False)


class Locks:
    """The lock table of one node."""

    __slots__ = ("_fences", "_readiness", "_world", "changed", "holds", "keys", "queue", "stepping", "turns", "whole")

    def __init__(self, world: World, readiness: Readiness) -> None:
        self._world = world
        self._readiness = readiness
        #: The keys that ordinary requests must not read or write. It stays the same dict.
        self.keys: dict[bytes, Hold] = {}
        self.holds: dict[bytes, Hold] = {}  #: by transaction
        self._fences: dict[int, Hold] = {}  #: by slot
        self.whole: Hold | None = None  #: the transaction that has locked the whole shard
        #: the keys that are reserved for a client that blocks through another node, each with that client's token
        self.turns: dict[bytes, bytes] = {}
        self.queue: list[Claim] = []
        self.changed: SharedField[bool] = False  #: ``advance`` may have something to do
        self.stepping = False  #: the running command is a step of a transaction

    # ---- taking and freeing

    def take(self, hold: Hold, keys: Iterable[bytes], whole: bool) -> None:
        """Add keys, or the whole shard, to a transaction's locks."""
        self.holds[hold.id] = hold
        table = self.keys
        for key in keys:
            if table.get(key) is not hold:
                table[key] = hold
                hold.keys.append(key)
        if whole:
            self.whole = hold

    def free(self, hold: Hold) -> None:
        """Remove a transaction's locks."""
        del self.holds[hold.id]
        table, turns = self.keys, self.turns
        for key in hold.keys:
            if key in turns:
                table[key] = _RESERVED
            elif table.get(key) is hold:
                del table[key]
        if self.whole is hold:
            self.whole = None
        if self._fences.get(hold.home) is hold:
            del self._fences[hold.home]
        self.changed = True

    def fence(self, id: bytes) -> None:
        """Fence the home slot of a transaction that has locks."""
        if (hold := self.holds.get(id)) is not None:
            self._fences[hold.home] = hold

    def unfence(self, id: bytes, home: int) -> None:
        """Undo ``fence``."""
        if home in self._fences and self._fences[home].id == id:
            del self._fences[home]
            self.changed = True

    def reserve(self, key: bytes, waiter: bytes) -> None:
        """Keep ordinary requests off a key until a blocked client has had its turn."""
        self.turns[key] = waiter
        self.keys.setdefault(key, _RESERVED)
        self.publish()

    def end_turn(self, key: bytes) -> None:
        """Undo ``reserve``."""
        del self.turns[key]
        if self.keys.get(key) is _RESERVED:
            del self.keys[key]
        self.changed = True

    def publish(self) -> None:
        """Add or remove the reasons for checks. Call it before the next request runs."""
        self._readiness.require_checks(CheckReason.LOCKED_KEYS, bool(self.holds or self.keys))
        self._readiness.require_checks(CheckReason.LOCKED_SHARD, self.whole is not None)

    # ---- queries

    def covers(self, key: bytes) -> bool:
        """Whether only a transaction's steps may use a key."""
        return (key in self.keys or self.whole is not None) and not self.stepping and not self._readiness.is_replica

    def is_held(self, key: bytes) -> bool:
        """Whether a transaction has locked a key by name."""
        return self.keys.get(key, _RESERVED) is not _RESERVED

    def obstacles(self, claim: Claim) -> list[Hold]:
        """The locks of other transactions that a claim has to wait for."""
        table, slots = self.keys, claim.slots
        found = [table[key] for key in claim.keys if key in table] if table else []
        if slots:
            found += [hold for hold in self.holds.values() if slots >> hold.anchor & 1 or _within(hold.keys, slots)]
        if self._fences and claim.id:
            found += [hold for slot, hold in self._fences.items() if _within(claim.keys, 1 << slot)]
        if self.whole is not None:
            found.append(self.whole)
        return [hold for hold in found if hold is not _RESERVED and hold.id != claim.id] if found else found

    def is_free(self, claim: Claim) -> bool:
        """Whether a transaction may take these locks now."""
        if self.obstacles(claim):
            return False
        return claim.urgent or not (self.queue and any(each.holds_back and each.overlaps(claim) for each in self.queue))

    def stops(self, claim: Claim) -> bool:
        """Whether an ordinary request has to wait."""
        if self._readiness.is_replica:
            return False
        return any(map(self.turns.__contains__, claim.keys)) or bool(self.obstacles(claim))

    # ---- the queue

    def enqueue(self, claim: Claim) -> None:
        """Queue a transaction, or a migration that waits for its slots to be free."""
        self.queue.insert(0 if claim.urgent else len(self.queue), claim)

    def withdraw(self, claim: Claim) -> None:
        """Undo ``enqueue``."""
        if claim in self.queue:
            self.queue.remove(claim)
            self.changed = True

    def postpone(self, session: Session, words: list[bytes], claim: Claim) -> None:
        """Queue a request. It is the client's first to run afterwards."""
        session.postpone(words, LOCK_WAIT)
        claim.session, claim.holds_back = session, bool(self.obstacles(claim))
        self.queue.append(claim)

    def advance(self, now: int) -> bool:
        """Serve the claims that can be served. Returns whether clients were woken: call ``passed`` once they have
        run."""
        self.changed = woke = False
        ahead = Claim({})  # what the claims so far hold back
        for claim in self.queue.copy():
            obstacles, session = self.obstacles(claim), claim.session
            if session is not None and not claim.woken and not self.stops(claim):
                claim.woken = woke = True
                session.postponed = False
                session.refresh()
                self._world.wake(session)
            elif claim.grant is not None and not obstacles and (claim.urgent or not claim.overlaps(ahead)):
                self.queue.remove(claim)
                claim.grant()
                continue
            if obstacles:
                claim.holds_back = now - obstacles[0].since < STUCK_MS
            else:  # a request that waits for a blocked client's turn must not keep that client from taking it
                claim.holds_back = session is None or claim.woken
            if claim.holds_back:
                ahead.keys |= claim.keys
                ahead.slots |= claim.slots
        return woke

    def passed(self) -> None:
        """The woken clients have run."""
        self.queue = [claim for claim in self.queue if not claim.woken]
        self.changed = True

    def forget(self, session: Session) -> None:
        """Drop a disconnected client."""
        if session.postponed and self.queue:
            self.queue = [claim for claim in self.queue if claim.session is not session]
            self.changed = True


def _within(keys: Iterable[bytes], slots: int) -> bool:
    """Whether one of the keys is in a set of slots."""
    return bool(slots) and any(slots >> key_slot(key) & 1 for key in keys)
