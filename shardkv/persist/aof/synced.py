"""Tracks which writes are on disk, for WAITAOF.

Time is divided into numbered *periods*. A period ends whenever an fsync or a rewrite begins, and its writes are on disk
once that has succeeded. Each client remembers the period of its last write. The replication offset cannot serve for
this, because it stands still on a node without a backlog.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from ...extensions import SharedField
from ...resp.request_bytes import pack_request

#: With ``REPLCONF ACK 0 FIELD 1`` a primary asks its replicas for an fsync. Redis and versions before 0.11.0 ignore it.
FIELD: Final = b"shardkv-fsync"
FSYNC_REQUEST: Final = pack_request((b"REPLCONF", b"ACK", b"0", FIELD, b"1"))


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
        "has_gap",
        "on_demand",
        "on_demand_of_replicas",
        "on_disk",
        "on_progress",
        "period",
        "wanted",
    )

    def __init__(self, offset: Callable[[], int]) -> None:
        self._offset = offset
        self._gap = 0  #: the latest period in which a gap was reported
        self.period: SharedField[int] = 1
        self.on_disk = _NOTHING  #: a restart after a power cut finds all writes up to here
        self.has_gap = True  #: the files may lack a write, so no fsync counts until they have a new base
        self.wanted = -1  #: the latest period that a client waits for
        self.on_progress: Callable[[], None] = lambda: None
        self.on_demand: Callable[[], None] = lambda: None
        self.on_demand_of_replicas: Callable[[], None] = lambda: None  #: a client waits for the fsyncs of replicas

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
            self.on_progress()

    def confirm_base(self, point: SyncPoint) -> None:
        """Record that all data of this point is on disk, and that the AOF continues from there."""
        if point.period >= self._gap:
            self.has_gap = False
            self.confirm(point)

    def report_gap(self) -> None:
        """Record a failed fsync. The kernel may have dropped the data, and the next fsync would not report that."""
        self.has_gap, self._gap = True, self.period

    def reset(self) -> None:
        """Record that the AOF no longer follows the data."""
        self.report_gap()
        self.on_disk = _NOTHING
