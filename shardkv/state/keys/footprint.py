"""The memory that ``maxmemory`` limits and INFO reports as ``used_memory``.

It is the sum of the keys with their tables, which are counted as they change (``keyspace/table/tally_pure.py``), of
deleted values that are not freed yet, and of what lies beside them: buffers, the backlog, schedules, scripts, indexes
and the keys that clients cache. Those are added up here, periodically. The peak of those is sampled. So is that of
a value which only Python can weigh, while it stays at its key. The peak of the other keys is exact.
"""

from collections.abc import Callable
from typing import Final

from ...keyspace.slot_tables import DENSE_BYTES
from ...replication.history import History
from ...replication.primary import Primary
from ..batch_time import BatchTime
from ..clients.limits import ClientLimits
from ..clients.sessions import Sessions
from ..readiness import Readiness
from ..session import SESSION_BYTES
from .databases import Databases

#: The size of the first database without keys.
STARTUP: Final = DENSE_BYTES


class Footprint:
    """The footprint of one engine, as it was last measured. All sizes are bytes."""

    def __init__(
        self,
        readiness: Readiness,
        time: BatchTime,
        sessions: Sessions,
        history: History,
        primary: Primary,
        databases: Databases,
        limits: ClientLimits,
    ) -> None:
        self._readiness = readiness
        self._time = time
        self._sessions = sessions
        self._history = history
        self._primary = primary
        self._databases = databases
        self._limits = limits
        self.overheads: list[Callable[[], int]] = []  #: the bytes held by scripts, services and other parts
        self.beside = STARTUP  #: what counts against the limit, other than keys and their tables
        self._buffers = 0  #: the total of the clients' buffers at the last measurement
        self.peak = 0  #: the most that ``used`` has been
        self.peak_at = 0  #: when that was measured, in Unix milliseconds

    @property
    def used(self) -> int:
        """All of it."""
        return self._databases.accounting.size + self._databases.unfreed + self.beside + self.uncounted

    @property
    def uncounted(self) -> int:
        """The replica and AOF buffers. They do not count against the limit, because eviction fills them."""
        found = self._readiness.aof.buffered
        for id, replica in self._primary.replicas.items():
            session = self._sessions.get(id)
            found += (0 if session is None else session.unsent) + replica.queued
        return found

    @property
    def released(self) -> int:
        """By how much the clients' buffers have shrunk since the last measurement."""
        return self._buffers - self._limits.total

    def measure(self) -> None:
        """Bring ``beside`` and ``peak`` up to date."""
        backlog, before = self._history.backlog, self.beside
        self.beside = (
            STARTUP
            + sum(database.layout_bytes for database in self._databases.opened if database.index and database.size)
            + sum(database.schedule_bytes for database in self._databases.opened)
            + self._limits.memory()
            + SESSION_BYTES * len(self._sessions)
            + (0 if backlog is None else backlog.length)
            + sum(size() for size in self.overheads)
        )
        self._buffers = self._limits.total
        peak = max(self.used, self._databases.accounting.take_peak() + min(before, self.beside))
        if peak > self.peak:
            self.peak, self.peak_at = peak, self._time.now
