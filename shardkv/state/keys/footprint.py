"""Estimates the memory that ``maxmemory`` limits and INFO reports as ``used_memory``.

It is the sum of the accounted keys, their tables, buffers, the backlog and scripts. The accounting is always current,
the rest is measured periodically, and the allocator's overhead is estimated from the growth of the process.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from ...config import Config
from ...keyspace.slot_tables import DENSE_BYTES
from ...replication.history import History
from ...replication.primary import Primary
from ..clients.limits import ClientLimits
from ..clients.sessions import Sessions
from ..readiness import Readiness
from ..session import SESSION_BYTES
from ..statistics.stats import Stats
from ..world import World
from .databases import Databases

if TYPE_CHECKING:
    from ...keyspace.database import Database
    from ...keyspace.memory_accounting import MemoryAccounting

#: Growth of the process caused by running code for the first time.
PROGRAM_BYTES: Final = 2**20
#: The overhead is not estimated from fewer accounted bytes.
LEARNT_FROM: Final = 4 * 2**20
#: The bounds of the overhead factor, and its largest change in one step, since each increase evicts keys.
LEAST_WASTE: Final = 1.06
MOST_WASTE: Final = 1.6
WASTE_STEP: Final = 0.01
#: The largest change before the first eviction.
FILLING_STEP: Final = 0.04
#: How many measurements it takes to undo one step.
WASTE_TRIALS: Final = 50
#: The further growth expected once eviction starts: a number of bytes and a factor. The bytes are capped at the limit
#: divided by the share.
COMING_BYTES: Final = 4 * 2**20
COMING_WASTE: Final = 1.03
COMING_SHARE: Final = 7
#: The estimated extra overhead for each byte that the process grows despite eviction.
MORE_WASTE: Final = 2.0
#: The size of the first database without keys.
STARTUP: Final = DENSE_BYTES
#: How many slots are sampled to estimate the size of all tables.
TABLES_MEASURED: Final = 256


class Footprint:
    """The footprint of one engine, as it was last measured. All sizes are bytes."""

    def __init__(
        self,
        config: Config,
        world: World,
        readiness: Readiness,
        stats: Stats,
        sessions: Sessions,
        history: History,
        primary: Primary,
        databases: Databases,
        limits: ClientLimits,
    ) -> None:
        self._config = config
        self._world = world
        self._readiness = readiness
        self._stats = stats
        self._sessions = sessions
        self._history = history
        self._primary = primary
        self._databases = databases
        self._limits = limits
        self.overheads: list[Callable[[], int]] = []  #: the bytes held by scripts and by services
        self.beside = STARTUP  #: memory other than keys
        self._tables = 0.0  #: table bytes per accounted byte
        self._waste = LEAST_WASTE  #: the overhead factor: process growth per byte of keys and tables
        self._evicted = 0  #: the eviction count at the last estimate
        self._grown_most = 0  #: the peak growth of the process

    def used(self, accounted: float) -> int:
        """The used memory for this many accounted bytes."""
        return int(accounted * (1 + self._tables) * self._waste) + self.beside

    def room(self, limit: int) -> float:
        """How many accounted bytes fit under ``limit``."""
        return (limit - self.beside + self.uncounted) / self._waste / (1 + self._tables)

    @property
    def uncounted(self) -> int:
        """The replica and AOF buffers. They do not count against the limit, because eviction fills them."""
        return self._for_replicas(queued=True) + self._readiness.aof.buffered

    def _for_replicas(self, *, queued: bool) -> int:
        found = 0
        for id, replica in self._primary.replicas.items():
            session = self._sessions.get(id)
            found += (0 if session is None else session.unsent) + (replica.queued if queued else 0)
        return found

    def measure(self, accounting: MemoryAccounting | None) -> None:
        """Measure tables and buffers, which are not accounted on every change."""
        opened = self._databases.opened
        backlog = self._history.backlog
        self.beside = (
            STARTUP
            + sum(database.layout_bytes for database in opened if database.index and database.size)
            + self.uncounted
            + max(0, self._limits.total - self._for_replicas(queued=False))
            + SESSION_BYTES * len(self._sessions)
            + (0 if backlog is None else backlog.length)
            + sum(size() for size in self.overheads)
        )
        if accounting is not None and accounting.complete and accounting.used > 0:
            self._tables = sum(map(_tables, opened)) / accounting.used

    def learn(self, accounting: MemoryAccounting | None) -> None:
        """Adjust the overhead factor to the growth of the process.

        The allocator cannot reuse all free memory. While the node fills, the factor is growth divided by content. Once
        keys are evicted, any further growth raises it. A process that does not shrink gives no information.
        """
        facts, evicted = self._world.facts(), self._stats.evicted
        grown = facts["rss"] - facts["rss_startup"] - PROGRAM_BYTES - self.beside
        more = grown - self._grown_most
        if more > 0 and accounting is not None and accounting.complete and accounting.used > LEARNT_FROM:
            held = accounting.used * (1 + self._tables)
            if evicted == self._evicted:
                waste, most = self._expected_growth(grown) / held, WASTE_STEP if evicted else FILLING_STEP
            else:
                waste, most = self._waste + MORE_WASTE * more / held, WASTE_STEP
            step = min(most, max(-most, waste - self._waste))
            self._waste = min(MOST_WASTE, max(LEAST_WASTE, self._waste + step))
        elif more <= 0 and grown + self.beside < self._config.maxmemory:
            # The cause of the growth may have ended, so lower the estimate slowly.
            self._waste = max(LEAST_WASTE, self._waste - WASTE_STEP / WASTE_TRIALS)
        if more > 0 or grown < self._grown_most * 3 // 4:  # much memory was released to the system
            self._grown_most = grown
        self._evicted = evicted

    def _expected_growth(self, grown: int) -> float:
        """The expected growth of the process once keys are evicted continuously."""
        return COMING_WASTE * grown + min(COMING_BYTES, self._config.maxmemory // COMING_SHARE)


def _tables(database: Database) -> int:
    """Bytes of a database's tables beyond what is accounted per key, from a sample of them."""
    live = database.live
    sample = live[:: max(1, len(live) // TABLES_MEASURED)]
    return max(0, sum(database.values[slot].overhead() for slot in sample) * len(live) // max(1, len(sample)))
