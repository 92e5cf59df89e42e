"""Enforces ``maxmemory``.

While a limit is set, the memory of all keys is accounted (``keyspace/memory_accounting.py``), and LRU and LFU policies
record accesses (``keyspace/key_usage.py``). Exceeding the limit raises an objection, so the next request passes the
gates, where ``relieve`` evicts keys. ``footprint.py`` defines what counts against the limit.
"""

from __future__ import annotations

from math import inf
from typing import TYPE_CHECKING, Any, Final

from ...config import Config
from ...keyspace.eviction import Policy
from ...keyspace.key_usage import Frequency, Modification, Recency, Usage
from ...keyspace.memory_accounting import MemoryAccounting
from ..batch_time import BatchTime
from ..observers.interests import Interest, Interests
from ..readiness import Objection, Readiness
from .databases import Databases
from .eviction import Evicting
from .footprint import Footprint

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from ...keyspace.database import Database

#: Eviction frees a reserve beyond what is needed: the limit divided by the share, at most this many bytes. Before a
#: pipeline it starts when half of the reserve is used.
SPARE_BYTES: Final = 128 * 1024
SPARE_SHARE: Final = 128
#: The footprint is measured again when the accounted memory has changed by this fraction (1/n).
MEASURED_SHARE: Final = 32
#: Time limits in seconds for accounting the existing keys: when the limit is set, and in each later step.
FIRST_COUNT: Final = 0.004
NEXT_COUNT: Final = 0.001


class MemoryLimit:
    """The limit of one engine. ``accounting`` is None while no option needs it."""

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
        self.accounting: MemoryAccounting | None = None
        self._known: tuple[Any, ...] = ()  #: the options at the last ``configure``
        self._usage_kind = ""
        self.footprint = footprint
        self._measured = 0  #: the accounted bytes at the last measurement
        self.pressed = False  #: the limit is exceeded
        self.starved = False  #: the limit is exceeded and nothing can be evicted
        self._exceeded_since: float | None = None
        self._exceeded_seconds = 0.0

    # ---- options

    def configure(self) -> None:
        """Call after options, the role or the loading state have changed."""
        config = self._config
        exempt = self._readiness.loading or (self._readiness.is_replica and config.replica_ignore_maxmemory)
        known = (config.maxmemory, config.maxmemory_policy, config.lfu_decay_time, exempt)
        if known == self._known:
            return
        self._known = known
        policy = Policy.named(str(config.maxmemory_policy))
        self._evicting.obey(policy)
        kind = policy.order if policy.order == "lfu" or (policy.order == "lru" and config.maxmemory) else ""
        kind = "lrm" if policy.writes_only else kind
        keeps = bool(kind or config.maxmemory) and not self._readiness.loading
        if kind != self._usage_kind or keeps != (self.accounting is not None):
            self._keep(kind, keeps)
        self.measure()

    def _keep(self, kind: str, keeps: bool) -> None:
        """Start or stop accounting, and choose the kind of access tracking."""
        if kind != self._usage_kind:
            self._usage_kind = kind
            for database in self._databases.opened:
                database.track_usage(self._new_usage())
            if self.accounting is not None:
                self.accounting.recount()  # registers every key with the new tracker
        if not keeps:
            self.accounting = None
        elif self.accounting is None:
            self.accounting = MemoryAccounting(self._databases.opened, self._alarm)
        for database in self._databases.opened:
            database.accounting = self.accounting
        self._interests.declare(Interest.ACCOUNTING, keeps)
        if self.accounting is not None:
            self.accounting.count(self._spent_in(FIRST_COUNT))

    def adopt(self, database: Database) -> None:
        """A database is used for the first time."""
        database.accounting = self.accounting
        database.track_usage(self._new_usage())

    def _new_usage(self) -> Usage | None:
        """An access tracker for one database, if the policy needs one."""
        if self._usage_kind == "lfu":
            return Frequency(self._time, self._config, self._rng)
        if self._usage_kind == "lrm":
            return Modification(self._time)
        return Recency(self._time) if self._usage_kind == "lru" else None

    def _spent_in(self, seconds: float) -> Callable[[], bool]:
        stopwatch = self._time.stopwatch
        until = stopwatch() + seconds
        return lambda: stopwatch() >= until

    # ---- measuring

    def measure(self) -> None:
        """Measure the memory other than keys. Called about ten times a second."""
        self.footprint.measure(self.accounting)
        self._measured = 0 if self.accounting is None else self.accounting.used
        self._set_limit()

    def learn(self) -> None:
        """Update the estimate of the allocator's overhead, and measure."""
        self.footprint.learn(self.accounting)
        self.measure()

    def has_room(self, size: int) -> bool:
        """Whether ``size`` more bytes fit under the limit, after eviction if the policy allows it."""
        accounting = self.accounting
        if accounting is None:
            return True
        evicts = self._evicting.policy.order and not self.starved
        return size + (0 if evicts else accounting.used) <= accounting.limit

    def _set_limit(self) -> None:
        accounting = self.accounting
        if accounting is None:
            self._relieved()
            return
        limit, exempt = self._config.maxmemory, self._known[-1]
        accounting.limit = inf if not limit or exempt else self.footprint.room(limit)
        accounting.early_limit = accounting.limit - self._spare // 2
        if accounting.used > accounting.limit and accounting.complete:
            self._alarm()
        elif self.pressed:
            self._relieved()

    @property
    def _spare(self) -> int:
        """The reserve that eviction frees beyond what is needed, in bytes."""
        accounting = self.accounting
        if accounting is None or accounting.limit == inf or not self._evicting.policy.order:
            return 0
        return min(SPARE_BYTES, max(0, int(accounting.limit)) // SPARE_SHARE)

    def _alarm(self) -> None:
        if not self.pressed:
            self.pressed = True
            self._readiness.object_if(Objection.MAXMEMORY, True)

    # ---- eviction

    def relieve(self) -> bool:
        """Evict keys if the limit is exceeded. Returns False if the node is out of memory."""
        accounting = self.accounting
        if accounting is None or not self.pressed or not self._may_evict():
            return True
        if abs(accounting.used - self._measured) * MEASURED_SHARE > self._measured:
            self.measure()
        evicts = self._evicting.policy.order and not self._config.import_mode
        if evicts and accounting.used > accounting.early_limit:
            self.starved = not self._evicting.make_room(accounting, accounting.limit - self._spare)
        else:
            self.starved = True
        self.starved = self.starved and accounting.used > accounting.limit
        if accounting.used <= accounting.limit:
            self._relieved()
        elif self._exceeded_since is None:
            self._exceeded_since = self._time.stopwatch()
        return not self.starved

    def _may_evict(self) -> bool:
        return (
            self.accounting is not None
            and self.accounting.complete
            and not (
                self._readiness.loading
                or self._readiness.pausing.until is not None
                or self._readiness.busy is not None
                or (self._readiness.is_replica and self._config.replica_ignore_maxmemory)
            )
        )

    def _relieved(self) -> None:
        self.pressed = self.starved = False
        if self._exceeded_since is not None:
            self._exceeded_seconds += self._time.stopwatch() - self._exceeded_since
            self._exceeded_since = None
        self._readiness.object_if(Objection.MAXMEMORY, False)

    # ---- time

    @property
    def deadline(self) -> int | None:
        """The current time if ``tick`` has work to do, or None."""
        accounting = self.accounting
        if accounting is None or not (
            not accounting.complete or (self.pressed and self._evicting.policy.order and not self.starved)
        ):
            return None
        return self._time.now if not accounting.complete or self._may_evict() else None

    def tick(self) -> None:
        """Continue unfinished accounting or eviction."""
        accounting = self.accounting
        if accounting is None:
            return
        if not accounting.complete:
            if not accounting.count(self._spent_in(NEXT_COUNT)):
                self.measure()
        elif self.pressed:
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
