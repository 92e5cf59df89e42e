"""Expiration of keys, hash fields and set members: lazily on access, and actively in the background.

A replica waits for its primary's deletions. The exception is keys that clients of a writable replica gave an expiry.
"""

from collections.abc import Sequence
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Final

from ...config import Config
from ...keyspace.bulk_delete import delete_keys
from ...keyspace.expiry import ExpireCycle, postpone
from ...values.timed import TimedCollection
from ..batch_time import BatchTime
from ..call import Call
from ..observers.observers import Observers
from ..readiness import Readiness
from ..replication.propagation import Propagation, deletion
from ..sharding.locks import Locks
from ..statistics.statistics import Statistics
from .databases import Databases

if TYPE_CHECKING:
    from ...keyspace.database import Database

#: How many hash fields are expired between two time checks.
FIELDS_A_LOOK: Final = 64
#: The most fields in one propagated HDEL.
HDEL_FIELDS: Final = 1024
#: How many locally expiring keys a writable replica checks in one step.
OWN_KEYS_A_LOOK: Final = 512


class Expiring:
    """The expiration state of one engine."""

    __slots__ = (
        "_call",
        "_config",
        "_databases",
        "_locks",
        "_observers",
        "_propagation",
        "_readiness",
        "_statistics",
        "_time",
        "active",
        "cycles",
        "owes_visits",
        "remembered",
    )

    def __init__(
        self,
        config: Config,
        call: Call,
        readiness: Readiness,
        time: BatchTime,
        databases: Databases,
        propagation: Propagation,
        statistics: Statistics,
        observers: Observers,
        locks: Locks,
    ) -> None:
        self._locks = locks
        self._config = config
        self._call = call
        self._readiness = readiness
        self._time = time
        self._databases = databases
        self._propagation = propagation
        self._statistics = statistics
        self._observers = observers
        self.active = True  #: DEBUG SET-ACTIVE-EXPIRE
        self.cycles: dict[int, ExpireCycle] = {}  #: by the number of the database
        self.remembered: dict[tuple[int, bytes], None] = {}  #: keys of a writable replica that expire here
        self.owes_visits = False  #: the last step had no time for all keys of ``Database.extended`` that were due

    # ---- databases

    def opened(self, database: Database) -> None:
        """A database is used for the first time."""
        self.cycles[database.index] = ExpireCycle(database)

    def swapped(self, first: int, second: int) -> None:
        """Two databases were swapped."""
        cycles = self.cycles
        cycles[first], cycles[second] = cycles[second], cycles[first]

    # ---- one key

    @property
    def elsewhere(self) -> bool:
        """Whether another node decides on expiration: the primary, or the source of an import."""
        return self._readiness.is_replica or self._config.import_mode

    @property
    def suspended(self) -> bool:
        """Whether expired keys are only hidden and not deleted: when another node decides, and during a pause."""
        return self.elsewhere or self._readiness.keeps_keys

    def expire(self, database: Database, key: bytes) -> None:
        """Delete an expired key, publish ``expired`` and propagate DEL or UNLINK. While expiration is suspended, only a
        client's write deletes it. A locked key is left to its transaction, which has a time of its own."""
        if self._locks.holds and self._locks.covers(key):
            return
        may_write = not self._readiness.is_replica or not self._config.replica_read_only
        if not self.suspended or (may_write and self._call.command.is_write):
            self._expire(database, key)

    def _expire(self, database: Database, key: bytes) -> None:
        database.discard(key)
        self._statistics.stats.expired += 1
        self._observers.removed(database, (key,), "expired", watched=self._observers.watches.expired)
        if self._propagation.sinks:
            self._propagation.add(database, [deletion(lazily=self._config.lazyfree_lazy_expire), key])

    def _expire_many(self, database: Database, keys: list[bytes]) -> None:
        """``expire`` outside a request."""
        if self._locks.holds:
            keys = postpone(database, keys, self._locks.covers)
        gone = delete_keys(database, keys)
        self._statistics.stats.expired += len(gone)
        self._observers.removed(database, gone, "expired", watched=self._observers.watches.expired)
        self._propagation.send_deletions(database, gone, lazily=self._config.lazyfree_lazy_expire)

    def remember(self, database: Database, key: bytes) -> None:
        """Record an expiry set by a client of a writable replica, which the primary will not enforce."""
        self.remembered[database.index, key] = None

    # ---- hash fields, and set members, which count as fields here

    def fields_expired(self, db: Database, name: bytes, held: TimedCollection, gone: Sequence[bytes]) -> None:
        """Propagate and notify the deletion of expired fields. The key is deleted with its last field."""
        emptied = not len(held)
        if emptied:
            db.remove(name)
        db.dirty += len(gone)
        self._statistics.stats.expired_fields += len(gone)
        if self._observers.interests.observed:
            event = f"{held.wording.prefix}expired"
            self._observers.signal_modified(db, name, event)
            self._observers.notice_fields(db, name, event, gone)
            if emptied:
                self._observers.signal_modified(db, name, "del")
        self._propagation.add(db, [held.wording.removal.upper().encode(), name, *gone])

    def expire_fields(self, db: Database, now: int, limit: int) -> bool:
        """Delete up to ``limit`` fields of the database that expired before ``now``. True if more are due.

        A registered hash that was deleted or has no TTLs left is skipped and counts as one field.
        """
        left = limit
        while left > 0:
            names = db.hash_times.due(now, 1)
            if not names:
                return False
            left -= 1
            held = db.get(names[0])
            if not isinstance(held, TimedCollection):
                continue
            if self._locks.covers(names[0]) or db.is_in_transit(names[0]):
                db.note_fields(names[0], now)
                continue
            gone = held.expire_fields(now, min(HDEL_FIELDS, left + 1))
            left -= len(gone)
            if gone:
                self.fields_expired(db, names[0], held, gone)
            if len(held):
                note_expiry(db, names[0], held)
        first = db.hash_times.next
        return first is not None and first < now

    # ---- in the background

    @property
    def has_work(self) -> bool:
        """Whether ``step`` could find anything to do, now or later."""
        return self._has_deadlines or self.owes_visits or any(each.extended for each in self._databases.opened)

    @property
    def _has_deadlines(self) -> bool:
        if self._readiness.is_replica:
            return bool(self.remembered)
        return any(each.expiring or each.hash_times for each in self._databases.opened)

    def seconds_to_next(self, now: int) -> float:
        """How long no key or field expires that this node must delete itself, unless the data change."""
        if self.owes_visits or (self._readiness.is_replica and self.remembered):
            return 0.0
        if not self._has_deadlines:
            return inf
        times = [cycle.next_due for cycle in self.cycles.values()]
        times += [each.hash_times.next or 0 for each in self._databases.opened if each.hash_times]
        return max(0.0, (min(times) + 1 - now) / 1000)

    def step(self, now: int, budget_seconds: float) -> bool:
        """One bounded step over all databases (``now`` in Unix milliseconds). True if there is more to do at once."""
        self._revisit_extended(now, budget_seconds)
        if not self.active or self._readiness.keeps_keys:
            return False
        if self._readiness.is_replica:
            return self._expire_own(now)
        if self._config.import_mode:
            return False
        self._time.begin(now)
        started = self._time.stopwatch()
        until = started + budget_seconds
        more = self._keys_due(now, until)
        more = self._fields_due(now, until) or more
        self._propagation.flush(together=False)
        seconds = self._time.stopwatch() - started
        self._statistics.stats.expire_cycle_cpu_ms += seconds * 1000
        self._statistics.instruments.record_latency("expire-cycle", seconds)
        if self._observers.waiting.ready:
            self._observers.waiting.serve()
        return more

    def _revisit_extended(self, now: int, budget_seconds: float) -> None:
        """Propagates nothing, so it also runs on replicas and during a pause."""
        stopwatch = self._time.stopwatch
        self.owes_visits = False
        for database in self._databases.opened:
            if database.extended:
                until = stopwatch() + budget_seconds
                while (more := database.revisit_extended(now)) and stopwatch() < until:
                    pass
                self.owes_visits |= more

    def _keys_due(self, now: int, until: float) -> bool:
        """Expire keys until the stopwatch shows ``until``. Returns whether many expired keys remain."""
        stats, stopwatch = self._statistics.stats, self._time.stopwatch
        more = False
        for cycle in list(self.cycles.values()):
            stale, walked = cycle.stale, cycle.walked
            whole = cycle.step(now, self._expire_many, lambda: stopwatch() >= until)
            looked = cycle.walked - walked
            if looked:
                share = 100.0 * (cycle.stale - stale) / looked
                stats.expired_stale_percent = stats.expired_stale_percent * 0.95 + share * 0.05
                more = more or (not whole and share > 10.0)
            if not whole:
                stats.expire_time_cap_reached += 1
        return more

    def _fields_due(self, now: int, until: float) -> bool:
        """Expire hash fields until the stopwatch shows ``until``. Returns whether more are due."""
        more = False
        for database in self._databases.opened:
            if database.hash_times:
                while (due := self.expire_fields(database, now, FIELDS_A_LOOK)) and self._time.stopwatch() < until:
                    pass
                more = more or due
        return more

    def _expire_own(self, now: int) -> bool:
        """Check one batch of the keys that expire locally on a writable replica."""
        remembered = self.remembered
        if not remembered:
            return False
        self._time.begin(now)
        for index, key in list(islice(remembered, OWN_KEYS_A_LOOK)):
            del remembered[index, key]
            database = self._databases.open(index)
            at = database.expiry(key)
            if at is None:
                continue
            if at < now:
                self._expire(database, key)
            else:
                remembered[index, key] = None
        self._propagation.flush(together=False)
        return False


def note_expiry(db: Database, name: bytes, held: TimedCollection) -> None:
    """Register a hash or set for active field expiration. Call this when it is stored or a field gets a TTL."""
    first = held.next_expiry
    if first is not None:
        db.note_fields(name, first)
