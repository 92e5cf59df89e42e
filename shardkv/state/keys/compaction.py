"""Moves keys and elements out of thinly used pages, so that those go back to the system (``values/pages.pyx``).

A *pass* chooses the pages to empty, and then walks all keys in small steps. It reads a block only to move it.
"""

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from ...config import Config
from ...keyspace.table import compact_slots
from ...values import heap
from ..batch_time import BatchTime
from ..readiness import Readiness
from ..statistics.statistics import Statistics
from .databases import Databases

if TYPE_CHECKING:
    from ...keyspace.database import Database
    from ...values.packs import Collection
    from ...values.streams import StreamValue


class Compaction:
    """The passes of one engine. Call its methods between requests, when nothing points into a block."""

    def __init__(
        self, config: Config, readiness: Readiness, time: BatchTime, databases: Databases, statistics: Statistics
    ) -> None:
        self._config = config
        self._readiness = readiness
        self._time = time
        self._databases = databases
        self._statistics = statistics
        self._pass: Iterator[None] | None = None
        self._since = 0.0  #: when it began, by the stopwatch
        self._left = 0  #: the bytes that the last pass could not free, such as those of another engine

    @property
    def running(self) -> bool:
        """Whether a pass is under way."""
        return self._pass is not None

    @property
    def current_ms(self) -> int:
        """For how long it has been."""
        return int((self._time.stopwatch() - self._since) * 1000) if self.running else 0

    def step(self, spent: Callable[[], bool]) -> bool:
        """Continue the pass, or begin one if that is worth it, until ``spent()``. True if the pass is not over."""
        if not self._config.activedefrag or self._readiness.loading or self._readiness.busy is not None:
            self._stop()
            return False
        before = heap.figures()
        if self._pass is None:
            if not self._is_worth_it(before):
                return False
            self._pass, self._since = self.walk(), self._time.stopwatch()
        started = self._time.stopwatch()
        more = any(spent() for _ in self._pass)
        after, stats = heap.figures(), self._statistics.stats
        stats.defrag_hits += after.hits - before.hits
        stats.defrag_misses += after.misses - before.misses
        self._statistics.instruments.record_latency("active-defrag-cycle", self._time.stopwatch() - started)
        if not more:
            self._stop()
        return more

    def _stop(self) -> None:
        if self._pass is not None:
            self._statistics.stats.defrag_ms += self.current_ms
            self._pass = None
            heap.end_compaction()

    def _is_worth_it(self, figures: heap.Figures) -> bool:
        if heap.moves_all():
            return True  # so that the sanitizer finds a pointer that outlives a move
        config = self._config
        self._left = min(self._left, figures.reclaimable)
        least = max(config.active_defrag_ignore_bytes, figures.allocated * config.active_defrag_threshold_lower // 100)
        return bool(figures.reclaimable - self._left >= least)

    def walk(self) -> Iterator[None]:
        """One pass, a portion per iteration."""
        yield from heap.begin_compaction()
        for database in list(self._databases.opened):
            yield from self._compact_keys(database)
            for schedule in (database.hash_times, database.extended):
                yield from _compact(schedule.parts)
        self._left = heap.end_compaction()

    def _compact_keys(self, database: Database) -> Iterator[None]:
        slots, cursor, stats = database.live.copy(), 0, self._statistics.stats
        while slots:
            collections: list[Collection | StreamValue] = []
            cursor, examined, moved = compact_slots(database.values, slots, cursor, collections)
            stats.defrag_key_hits += moved
            stats.defrag_key_misses += examined - moved
            yield
            while collections:
                yield from _compact(collections.pop().parts)


def _compact(parts: tuple[heap.Movable, ...]) -> Iterator[None]:
    for part in parts:
        cursor = 0
        while cursor := part.compact(cursor):
            yield
        yield
