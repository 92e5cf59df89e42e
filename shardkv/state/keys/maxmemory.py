"""``maxmemory``: whether there is room, and making some.

While the limit is on, the memory of all keys is accounted (``keyspace/memory_accounting``), and under LRU and LFU
policies of when keys are used (``keyspace/key_usage``). A change that brings the sum above the limit sounds an alarm,
which is that the engine is not *calm* any more: so requests meet the gates, where ``relieve`` gives up keys before the
next command.

What counts against the limit is what ``footprint`` adds up, but for buffers for replicas and the log, as in Redis:
giving up keys fills them further.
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

#: When room is made, a little more is made than is needed: at most so many bytes, and this share of the limit. Before
#: whole runs it is made when half of that is used up.
SPARE_BYTES: Final = 128 * 1024
SPARE_SHARE: Final = 128
#: When the accounting has changed by one part in so many, what stands beside them is measured again.
MEASURED_SHARE: Final = 32
#: What counting the keys may take at once when the limit is switched on, and in each step from then on, in seconds.
FIRST_COUNT: Final = 0.004
NEXT_COUNT: Final = 0.001


class MemoryLimit:
    """The limit of one engine. ``accounting`` is None while there is nothing to keep any for."""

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
        self._known: tuple[Any, ...] = ()  #: the options as they were obeyed last
        self._usage_kind = ""
        self.footprint = footprint
        self._measured = 0  #: what stood in the accounting when that was measured last
        self.pressed = False  #: the limit is exceeded, as far as is known
        self.starved = False  #: and nothing can be given up
        self._exceeded_since: float | None = None
        self._exceeded_seconds = 0.0

    # ---- options

    def configure(self) -> None:
        """Obey the options as they are now. Called whenever the engine's calm is found out anew."""
        config = self._config
        exempt = self._readiness.loading or (self._readiness.following and config.replica_ignore_maxmemory)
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
        """Begin or end to account for memory, and what kind of use is kept in mind."""
        if kind != self._usage_kind:
            self._usage_kind = kind
            for database in self._databases.opened:
                database.track_usage(self._new_usage())
            if self.accounting is not None:
                self.accounting.recount()  # which makes the new kind know every key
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
        """Something to keep the uses of a database's keys in, if that is done."""
        if self._usage_kind == "lfu":
            return Frequency(self._time, self._config, self._rng)
        if self._usage_kind == "lrm":
            return Modification(self._time)
        return Recency(self._time) if self._usage_kind == "lru" else None

    def _spent_in(self, seconds: float) -> Callable[[], bool]:
        stopwatch = self._time.stopwatch
        until = stopwatch() + seconds
        return lambda: stopwatch() >= until

    # ---- how much

    def measure(self) -> None:
        """Look at what is not accounted with every change. To be called some ten times a second."""
        self.footprint.measure(self.accounting)
        self._measured = 0 if self.accounting is None else self.accounting.used
        self._set_limit()

    def learn(self) -> None:
        """The same, and compare with what the process has grown by."""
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
        """Bytes by which more room is made than is needed, where any can be."""
        accounting = self.accounting
        if accounting is None or accounting.limit == inf or not self._evicting.policy.order:
            return 0
        return min(SPARE_BYTES, max(0, int(accounting.limit)) // SPARE_SHARE)

    def _alarm(self) -> None:
        if not self.pressed:
            self.pressed = True
            self._readiness.object_if(Objection.MAXMEMORY, True)

    # ---- making room

    def relieve(self) -> bool:
        """Give up keys if the limit is exceeded. False if that cannot be helped: then memory is out."""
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
                or (self._readiness.following and self._config.replica_ignore_maxmemory)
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
        """When ``tick`` wants to be called (Unix milliseconds): at once, or not."""
        accounting = self.accounting
        if accounting is None or not (
            not accounting.complete or (self.pressed and self._evicting.policy.order and not self.starved)
        ):
            return None
        return self._time.now if not accounting.complete or self._may_evict() else None

    def tick(self) -> None:
        """Go on with what is not finished: counting, or giving up keys."""
        accounting = self.accounting
        if accounting is None:
            return
        if not accounting.complete:
            if not accounting.count(self._spent_in(NEXT_COUNT)):
                self.measure()
        elif self.pressed:
            self.relieve()

    # ---- what INFO tells

    @property
    def exceeded_ms(self) -> tuple[int, int]:
        """For how long the limit has been exceeded in all, and since it was last kept."""
        since = self._exceeded_since
        current = 0.0 if since is None else self._time.stopwatch() - since
        return int((self._exceeded_seconds + current) * 1000), int(current * 1000)

    def reset_stats(self) -> None:
        """CONFIG RESETSTAT."""
        self._exceeded_seconds = 0.0
        self._exceeded_since = None
