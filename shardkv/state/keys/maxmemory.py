"""Enforces ``maxmemory``.

The memory of all keys is always counted (``keyspace/table/tally_pure.py``), and ``footprint.py`` adds the rest. LRU and
LFU policies record accesses (``keyspace/key_usage.py``). Exceeding the limit makes requests pass the gates, so
``relieve`` evicts keys before the next request. If it cannot, only the requests that it refuses leave the fast path.
"""

from math import inf
from typing import TYPE_CHECKING, Any, Final

from ...config import Config
from ...keyspace.eviction import Policy
from ...keyspace.key_usage import Frequency, Modification, Recency, Usage
from ...keyspace.lazy_free import allowance
from ..batch_time import BatchTime
from ..observers.interests import Interest, Interests
from ..readiness import CheckReason, Readiness
from .databases import Databases
from .eviction import Evicting
from .footprint import Footprint

if TYPE_CHECKING:
    from random import Random

    from ...keyspace.database import Database

#: Eviction frees a reserve beyond what is needed: the limit divided by the share, at most this many bytes. Before a
#: pipeline it starts when half of the reserve is used.
SPARE_BYTES: Final = 128 * 1024
SPARE_SHARE: Final = 128
#: The footprint is measured again when the accounted memory has changed by this fraction (1/n).
MEASURED_SHARE: Final = 32
#: Time limits in seconds for stamping the existing keys: when the policy is set, and in each later step.
FIRST_STAMPS: Final = 0.004
NEXT_STAMPS: Final = 0.001
#: Seconds that each request spends on freeing deleted values, while these keep the node above the limit.
FREEING_SECONDS: Final = 0.0002


class MemoryLimit:
    """The limit of one engine."""

    def __init__(
        self,
        config: Config,
        rng: Random,
        readiness: Readiness,
        time: BatchTime,
        databases: Databases,
        interests: Interests,
        evicting: Evicting,
        footprint: Footprint,
    ) -> None:
        self._config = config
        self._rng = rng
        self._readiness = readiness
        self._time = time
        self._databases = databases
        self._interests = interests
        self._evicting = evicting
        self.accounting = databases.accounting
        self._known: tuple[Any, ...] = ()  #: the options at the last ``configure``
        self._usage_kind = ""
        self.footprint = footprint
        self._measured = 0  #: the accounted bytes at the last measurement
        self._room = inf  #: the bytes that keys may take
        self._overdue = 0  #: the bytes of unfreed values beyond their allowance, which count against the limit
        self.pressed = False  #: the limit is exceeded
        self.starved = False  #: the limit is exceeded and nothing can be evicted
        self.held_by_blessings = False  #: the limit is exceeded, and only blessed keys are left to evict
        self.refuses_only = False  #: starved under a policy that never evicts, so ``relieve`` has nothing to try
        self._exceeded_since: float | None = None
        self._exceeded_seconds = 0.0

    # ---- options

    def configure(self) -> None:
        """Call after options, the role or the loading state have changed."""
        config = self._config
        exempt = self._readiness.loading or (self._readiness.is_replica and config.replica_ignore_maxmemory)
        known = (config.maxmemory, config.maxmemory_policy, self._readiness.loading, exempt)
        if known == self._known:
            return
        self._known = known
        policy = Policy.named(str(config.maxmemory_policy))
        self._evicting.set_policy(policy)
        self.refuses_only = False
        kind = "lfu" if policy.order == "lfu" else "lrm" if policy.writes_only else "lru"
        if kind != self._usage_kind:
            self._usage_kind = kind
            for database in self._databases.opened:
                self.adopt(database)
            self._interests.declare(Interest.WRITE_STAMPS, kind == "lrm")
        self._stamp(FIRST_STAMPS)
        self.measure()

    def adopt(self, database: Database) -> None:
        """A database is used for the first time, or under another policy."""
        database.track_usage(self._new_usage())

    def _new_usage(self) -> Usage:
        """An access tracker for one database. Every policy but LFU and LRM keeps the time of each key's last use."""
        if self._usage_kind == "lfu":
            return Frequency(self._time, self._config, self._rng)
        return Modification(self._time) if self._usage_kind == "lrm" else Recency(self._time)

    @property
    def _is_stamping(self) -> bool:
        """Whether keys wait for their first stamp."""
        if self._readiness.loading:
            return False
        return any(database.usage is not None and database.usage.unstamped for database in self._databases.opened)

    def _stamp(self, seconds: float) -> bool:
        """Stamp keys for this long. Returns whether that has stamped the last one."""
        if not self._is_stamping:
            return False
        stopwatch = self._time.stopwatch
        until = stopwatch() + seconds
        return not any(database.stamp_keys(lambda: stopwatch() >= until) for database in self._databases.opened)

    # ---- measuring

    def check(self) -> None:
        """Call after a command if ``accounting.due``."""
        accounting = self.accounting
        if not accounting.complete:
            self._databases.settle()
        if accounting.size > accounting.limit:
            self.alarm()

    def measure(self) -> None:
        """Measure the memory other than keys. A node does that up to ten times a second."""
        accounting = self.accounting
        self._databases.settle()
        self.footprint.measure()
        self._measured = accounting.size
        maxmemory, exempt = self._config.maxmemory, self._known[-1]
        self._room = inf if not maxmemory or exempt else maxmemory - self.footprint.beside
        # Nothing can be evicted before all keys have stamps, and an alarm would keep requests off the fast path until
        # then.
        self._overdue = max(0, self._databases.unfreed - allowance(maxmemory))
        limit = inf if self._is_stamping else self._room - self._overdue
        accounting.set_limits(limit, limit - self._spare(limit) // 2)
        if accounting.size > limit:
            self.alarm()
        elif self.pressed:
            self._relieved()

    def has_room(self, size: int) -> bool:
        """Whether ``size`` more bytes fit under the limit, after eviction if the policy allows it."""
        if self.held_by_blessings:
            return size + self.accounting.size <= self._room + self._tolerance
        evicts = self._evicting.policy.order and not self.starved
        return size + (0 if evicts else self.accounting.size) <= self._room

    @property
    def _tolerance(self) -> int:
        """The bytes by which writes may exceed the limit while blessed keys prevent eviction."""
        return self._config.maxmemory // 4

    def _spare(self, limit: float) -> int:
        """The reserve that eviction frees beyond what is needed, in bytes."""
        if limit == inf or not self._evicting.policy.order:
            return 0
        return min(SPARE_BYTES, max(0, int(limit)) // SPARE_SHARE)

    def alarm(self) -> None:
        """Have the next request pass the gates."""
        if not self.pressed:
            self.pressed = True
            self._readiness.require_checks(CheckReason.MAXMEMORY, True)

    # ---- eviction

    def relieve(self) -> bool:
        """Evict keys if the limit is exceeded. Returns False if the node is out of memory."""
        accounting = self.accounting
        if not self.pressed or not self._may_evict():
            return True
        if self._overdue:
            self._free_overdue()
        elif self._is_measurement_outdated():
            self.measure()
        # Memory that is about to be freed is no reason to evict keys or to refuse writes.
        limit, early_limit = accounting.limit + self._overdue, accounting.early_limit + self._overdue
        evicts = self._evicting.policy.order and not self._config.import_mode
        if evicts and accounting.size > early_limit:
            self.starved = not self._evicting.make_room(limit - self._spare(limit))
        else:
            self.starved = True
        self.starved = self.starved and accounting.size > limit
        self.held_by_blessings = bool(self.starved and evicts and self._evicting.meets_blessings)
        if self.held_by_blessings:
            self.starved = accounting.size > limit + self._tolerance
        self.refuses_only = self.starved and not self._evicting.policy.order and not self._overdue
        if accounting.size <= accounting.limit:
            self._relieved()
        elif self._exceeded_since is None:
            self._exceeded_since = self._time.stopwatch()
        return not self.starved

    def _is_measurement_outdated(self) -> bool:
        """A large value that has just left its client's buffer for a key must not count in both places."""
        has_changed = abs(self.accounting.size - self._measured) * MEASURED_SHARE > self._measured
        return has_changed or self.footprint.released > SPARE_BYTES

    def _free_overdue(self) -> None:
        stopwatch = self._time.stopwatch
        until = stopwatch() + FREEING_SECONDS
        self._databases.free(lambda: stopwatch() >= until, report_faults=False)
        self.measure()

    def _may_evict(self) -> bool:
        return not (
            self._is_stamping
            or self._readiness.loading
            or self._readiness.keeps_keys
            or self._readiness.busy is not None
            or (self._readiness.is_replica and self._config.replica_ignore_maxmemory)
        )

    def _relieved(self) -> None:
        self.pressed = self.starved = self.refuses_only = self.held_by_blessings = False
        if self._exceeded_since is not None:
            self._exceeded_seconds += self._time.stopwatch() - self._exceeded_since
            self._exceeded_since = None
        self._readiness.require_checks(CheckReason.MAXMEMORY, False)

    # ---- time

    @property
    def deadline(self) -> int | None:
        """The current time if ``tick`` has work to do, or None."""
        evicts = self.pressed and self._evicting.policy.order and not self.starved and self._may_evict()
        return self._time.now if (evicts and not self.held_by_blessings) or self._is_stamping else None

    def tick(self) -> None:
        """Continue unfinished stamping or eviction."""
        if self._stamp(NEXT_STAMPS):
            self.measure()
        self.relieve()

    # ---- INFO

    @property
    def exceeded_ms(self) -> tuple[int, int]:
        """For how long the limit has been exceeded: in total, and this time."""
        since = self._exceeded_since
        current = 0.0 if since is None else self._time.stopwatch() - since
        return int((self._exceeded_seconds + current) * 1000), int(current * 1000)

    def reset_stats(self) -> None:
        """CONFIG RESETSTAT."""
        self._exceeded_seconds = 0.0
        self._exceeded_since = None
