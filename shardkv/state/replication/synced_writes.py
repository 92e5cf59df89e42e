"""Tracks which writes are on disk, for WAITAOF and for the replies that wait under ``appendfsync always``.

Time is divided into numbered *periods*. A period ends whenever an fsync or a rewrite begins, and its writes are on disk
once that has succeeded. Each client remembers the period of its last write. The replication offset cannot serve for
this, because it stands still on a node without a backlog.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from ...extensions import SharedField
from ...resp.request_bytes import pack_request
from .key_scopes import LookUp
from .recent_writes import AT_ONCE, RecentWrites

#: With ``REPLCONF ACK 0 FIELD 1`` a primary asks its replicas for an fsync. Redis ignores it.
FSYNC_FIELD: Final = b"shardkv-fsync"
FSYNC_REQUEST: Final = pack_request((b"REPLCONF", b"ACK", b"0", FSYNC_FIELD, b"1"))


class SyncPoint(NamedTuple):
    """The end of a period, and the replication offset at that moment."""

    period: int
    offset: int


_NOTHING: Final = SyncPoint(-1, 0)


class SyncedWrites:
    """One node's progress. ``offset`` returns its current replication offset."""

    __slots__ = (
        "_gap",
        "_offset",
        "awaited",
        "has_gap",
        "holds",
        "ignores_failure",
        "is_failing",
        "on_demand",
        "on_demand_of_replicas",
        "on_disk",
        "on_loss",
        "on_progress",
        "period",
        "recent",
        "safe",
        "wanted",
        "write_aof",
        "written",
    )

    def __init__(self, offset: Callable[[], int], look_up: LookUp) -> None:
        self._offset = offset
        self._gap = 0  #: the latest period in which a gap was reported
        self.period: SharedField[int] = 1
        self.on_disk = _NOTHING  #: a restart after a power cut finds all writes up to here
        self.has_gap = True  #: the files may lack a write, so no fsync counts until they have a new base
        self.wanted = -1  #: the latest period whose fsync must be reported to a client, the primary or a migration
        self.on_progress: Callable[[], None] = lambda: None
        self.on_demand: Callable[[], None] = lambda: None
        self.on_demand_of_replicas: Callable[[], None] = lambda: None  #: a client waits for the fsyncs of replicas
        # ---- appendfsync always
        self.holds: SharedField[bool] = False  #: a write must be on disk before any reply reveals it
        self.written = AT_ONCE  #: the latest period with such a write
        self.safe: SharedField[int] = AT_ONCE  #: replies that wait for this period or an earlier one may be sent
        self.awaited: SharedField[int] = AT_ONCE  #: the period that a new reply waits for, if it can reveal any key
        self.recent: SharedField[RecentWrites] = RecentWrites(look_up)  #: it has periods in place of offsets
        self.recent.begin(AT_ONCE)
        #: The disk has failed, and has not caught up yet. The gates then refuse what could reveal an unsynced write.
        self.is_failing: SharedField[bool] = False
        #: Whether this is a replica that goes on following and serving all the same.
        self.ignores_failure: Callable[[], bool] = lambda: False
        self.write_aof: Callable[[], None] = lambda: None  #: appends what has been recorded, which calls ``wrote``
        self.on_loss: Callable[[], None] = lambda: None  #: the writes after ``safe`` will never be on disk

    # ---- the writes that replies wait for

    def wrote(self, data: bytes) -> None:
        """Take the next commands of the AOF."""
        self.written = self.period
        if not (self.is_failing and self.ignores_failure()):
            self.awaited = self.period
        self.recent.add(self.period, data, self.safe)

    def await_all(self) -> None:
        """Let replies wait for all writes so far, whichever keys those have changed."""
        self.written = self.awaited = self.period
        self.recent.begin(self.period)

    @property
    def is_behind(self) -> bool:
        """Whether a write that must be on disk is not there yet."""
        return self.written > self.safe

    def could_reveal(self, keys: list[bytes] | None) -> bool:
        """Whether a reply could reveal such a write, if it reveals these keys, or any if they are None."""
        if not self.is_behind or keys == []:
            return False
        return keys is None or self.recent.last_write(keys, self.safe) > self.safe

    def watch(self) -> int:
        """Return the period that must be ``safe`` before another node may rely on the writes so far. The end of its
        fsync is reported."""
        if self.holds:
            self.write_aof()
        if self.is_behind:
            self.wanted = max(self.wanted, self.written)
        return self.written

    def acknowledgeable(self, offset: int) -> int:
        """How much of the stream a replica may acknowledge, if it has applied it up to this offset."""
        if self.holds and self.has_gap:
            self.wanted = self.period
        elif self.watch() <= self.safe:
            return offset
        return min(offset, self.on_disk.offset)

    # ---- fsyncs

    def demand(self) -> None:
        """Ask for an fsync of all writes so far, without waiting for its turn."""
        self.wanted = self.period
        self.on_demand()

    @property
    def is_in_demand(self) -> bool:
        """Whether a client waits for an fsync that can count."""
        return self.on_disk.period < self.wanted and not self.has_gap

    def end_period(self) -> SyncPoint:
        """Call before an fsync or a rewrite begins that covers all writes so far."""
        self.period += 1
        return SyncPoint(self.period - 1, self._offset())

    def confirm(self, point: SyncPoint) -> None:
        """Record the success of the fsync that began at this point."""
        if not self.has_gap and point.period > self.on_disk.period:
            self.on_disk = point
            self._release(point.period)
            self.on_progress()

    def _release(self, period: int) -> None:
        self.safe = max(self.safe, period)
        if not self.is_behind:
            self.awaited = AT_ONCE
            self.recent.unparsed.clear()

    def confirm_base(self, point: SyncPoint) -> None:
        """Record that all data of this point is on disk, and that the AOF continues from there."""
        if point.period >= self._gap:
            if self.holds and self.has_gap:  # The writes since then have not waited.
                self.await_all()
            self.has_gap = False
            self.confirm(point)

    def report_gap(self) -> None:
        """Record a failed fsync. The kernel may have dropped the data, and the next fsync would not report that."""
        self.has_gap, self._gap = True, self.period

    def reset(self) -> None:
        """Record that the AOF no longer follows the data."""
        if self.is_behind:
            self.on_loss()
        self._release(self.end_period().period)
        self.report_gap()
        self.on_disk = _NOTHING
