"""Evicts the keys that the policy chooses, and reports and propagates their deletion."""

from collections.abc import Sequence
from math import inf
from typing import TYPE_CHECKING, Final

from ...config import Config
from ...keyspace.bulk_delete import delete_keys, enough_keys
from ...keyspace.eviction import Policy, eviction
from ..batch_time import BatchTime
from ..observers.observers import Observers
from ..replication.propagation import Propagation
from ..sharding.locks import Locks
from ..statistics.statistics import Statistics
from .databases import Databases

if TYPE_CHECKING:
    from random import Random

    from ...keyspace.database import Database

#: About how many keys are sampled between two time checks.
LOOKED_AT: Final = 1024
#: After this many empty samples in a row, nothing counts as evictable.
FRUITLESS: Final = 32
#: A search that has found only blessed keys is not repeated for this long, unless the data change.
RESTING_SECONDS: Final = 0.1


class Evicting:
    """Evicts keys by ``policy``."""

    def __init__(
        self,
        config: Config,
        rng: Random,
        time: BatchTime,
        databases: Databases,
        propagation: Propagation,
        statistics: Statistics,
        observers: Observers,
        locks: Locks,
    ) -> None:
        self._locks = locks
        self._config = config
        self._rng = rng
        self._time = time
        self._databases = databases
        self._propagation = propagation
        self._statistics = statistics
        self._observers = observers
        self._fruitless = 0  #: the empty samples in a row at the end of the last ``make_room``
        #: The count of changes when a search last found only blessed keys, and the time.
        self._searched_in_vain = (-1, 0.0)
        self._evicted_size = 0.0  #: the mean bytes of recently evicted keys; 0 before the first
        self.policy = Policy.named("noeviction")
        self._eviction = eviction(self.policy, rng)

    def set_policy(self, policy: Policy) -> None:
        """Switch to this policy."""
        if policy != self.policy:
            self.policy, self._evicted_size, self._searched_in_vain = policy, 0.0, (-1, 0.0)
            self._eviction = eviction(policy, self._rng)

    def make_room(self, target: float) -> bool:
        """Evict until at most ``target`` bytes are accounted, or the time of ``maxmemory-eviction-tenacity`` is spent.
        Returns False if nothing is left to evict."""
        if not self._has_candidates():
            return False
        stopwatch = self._time.stopwatch
        started = stopwatch()
        changes, searched_at = self._searched_in_vain
        if changes == self._databases.changes and started < searched_at + RESTING_SECONDS:
            return False
        until = started + _time_limit(self._config.maxmemory_eviction_tenacity)
        # Samples of blessed keys take time, so one call may end long before it has had enough empty ones.
        fruitless = min(self._fruitless, FRUITLESS - 1) if self.meets_blessings else 0
        while self._databases.accounting.size > target and fruitless < FRUITLESS:
            fruitless = 0 if self._portion(target) else fruitless + 1
            if stopwatch() >= until:
                break
        self._statistics.instruments.record_latency("eviction-cycle", stopwatch() - started)
        if self._observers.waiting.ready:
            self._observers.waiting.serve()
        self._fruitless = fruitless
        if fruitless >= FRUITLESS and self.meets_blessings:
            self._searched_in_vain = self._databases.changes, started
        return fruitless < FRUITLESS

    @property
    def meets_blessings(self) -> bool:
        """Whether the policy would choose among the keys of a database that has blessed ones."""
        return any(each.blessed and (each.expiring or not self.policy.volatile) for each in self._databases.opened)

    def _has_candidates(self) -> bool:
        """Whether some key may be evictable."""
        for database in self._databases.opened:
            if (database.expiring or not self.policy.volatile) and database.size > len(database.blessed):
                return True
        return False

    def _portion(self, target: float) -> int:
        """Evict one batch. Returns the number of evicted keys."""
        if not self._has_candidates():
            return 0
        samples = self._config.maxmemory_samples
        size = self._databases.accounting.size
        # The keys that cannot be evicted may be much smaller or larger than the others.
        key_size = self._evicted_size or size / sum(database.size for database in self._databases.opened)
        wanted = int((size - target) / key_size) + 1
        wanted += wanted // 4  # a margin, to avoid a tiny last batch
        found = 0
        count = min(wanted, -(-LOOKED_AT // samples))
        for database, chosen in self._eviction.choose(self._shuffled_databases(), samples, count):
            if (excess := self._databases.accounting.size - target) <= 0:
                break
            if self._locks.holds:
                chosen = [key for key in chosen if not self._locks.covers(key)]
            if database.in_transit:
                chosen = [key for key in chosen if not database.is_in_transit(key)]
            gone = self._evict_keys(database, enough_keys(database.values, chosen, excess))
            if gone:
                self._report(database, gone)
                found += len(gone)
        if found:
            self._evicted_size = (key_size + max(1, size - self._databases.accounting.size) / found) / 2
        return found

    def _shuffled_databases(self) -> list[Database]:
        """The databases that have keys. Among equal keys those of the first are evicted, so the chance of a database to
        come first is its share of the keys."""
        databases = [database for database in self._databases.opened if database.size]
        if len(databases) > 1:
            databases.sort(key=lambda database: self._rng.expovariate(database.size))
        return databases

    def _evict_keys(self, database: Database, keys: Sequence[bytes]) -> Sequence[bytes]:
        """Delete keys. Returns those that existed."""
        observer = self._statistics.instruments
        if not observer.watches_latency:
            return delete_keys(database, keys)
        gone: list[bytes] = []
        for key in keys:
            started = self._time.stopwatch()
            gone += delete_keys(database, (key,))
            observer.record_latency("eviction-del", self._time.stopwatch() - started)
        return gone

    def _report(self, database: Database, keys: Sequence[bytes]) -> None:
        self._statistics.stats.evicted += len(keys)
        self._observers.removed(database, keys, "evicted", watched=self._observers.watches.touched)
        self._propagation.send_deletions(database, keys, lazily=self._config.lazyfree_lazy_eviction)


def _time_limit(tenacity: int) -> float:
    """The time limit of an eviction cycle in seconds: linear up to 10, then exponential, and unlimited at 100."""
    if tenacity <= 10:
        return 50e-6 * tenacity
    return 500e-6 * 1.15 ** (tenacity - 10) if tenacity < 100 else inf
