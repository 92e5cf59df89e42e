"""Decides when the AOF is written and fsynced (``appendfsync``).

The buffer is written once per round, before that round's replies are sent. With ``always`` it is also fsynced first.
With ``everysec`` a thread fsyncs once a second, and for WAITAOF. A write can block until that fsync has ended. On a
healthy disk that is soon, so the node has another thread write, and waits for it briefly. On a slow disk it postpones
the write for at most two seconds, and its replies then precede their writes.

Times are monotonic seconds; positions are byte offsets in the current file.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto
from math import inf
from typing import Final

from ...extensions import SharedField

ALWAYS: Final = "always"
EVERYSEC: Final = "everysec"
NEVER: Final = "no"

#: The disk counts as slow while the running fsync, or else the one before it, has taken this many seconds.
SLOW_SYNC: Final = 0.25
#: Under everysec a write waits no longer than this for the thread.
PATIENCE: Final = 2.0
#: Seconds between fsyncs under everysec.
INTERVAL: Final = 1.0
#: Seconds between log lines about failing writes, and between retries.
COMPLAIN_SECONDS: Final = 30.0
RETRY_SECONDS: Final = 1.0


class Sync(Enum):
    """Whether and how to fsync."""

    NO = auto()
    NOW = auto()  #: before any reply is sent
    ASIDE = auto()  #: in another thread


@dataclass(slots=True)
class Flushing:
    """How much of one file is written and fsynced."""

    size: SharedField[int] = 0  #: written
    synced: int = 0  #: on disk
    syncing: bool = False  #: a background fsync is running
    slow_from: SharedField[float] = inf  #: from this time on, that fsync holds writes up
    delayed: int = 0  #: writes that could not wait any longer
    _aim: int = 0  #: the size that the background fsync covers
    _last: float = 0.0  #: when it started
    _was_slow: bool = False  #: whether the last one that has returned was slow
    _postponed: float | None = None  #: since when a write has been postponed
    _complained: float | None = None
    _retry: float = 0.0

    def may_write(self, policy: str, now: float) -> bool:
        """Whether to write now. False: not yet, try again soon."""
        if policy != EVERYSEC or now < self.slow_from:
            self._postponed = None
            return True
        if self._postponed is None:
            self._postponed = now
            return False
        if now - self._postponed < PATIENCE:
            return False
        self._postponed = None
        self.delayed += 1
        return True

    def may_block(self, now: float) -> bool:
        """Whether an fsync is running that is not known to be slow yet, and that a write may have to wait for."""
        return now < self.slow_from < inf

    def recovered(self) -> None:
        """Writing works again."""
        self._complained = None

    def sync(self, policy: str, now: float, *, paused: bool) -> Sync:
        """Whether an fsync is due. ``paused``: skip it while a child is running (``no-appendfsync-on-rewrite``)."""
        if self.synced == self.size or paused:
            return Sync.NO
        if policy == ALWAYS:
            return Sync.NOW
        if policy == EVERYSEC and not self.syncing and now - self._last >= INTERVAL:
            return Sync.ASIDE
        return Sync.NO

    def began(self, now: float) -> None:
        """Record the start of a background fsync."""
        self.syncing = True
        self.slow_from = now if self._was_slow else now + SLOW_SYNC
        self._aim = self.size
        self._last = now

    def returned(self, seconds: float) -> None:
        """Record how long the background fsync has taken. Its thread calls this, because the main thread may be busy
        with a slow request, whose write must not be postponed."""
        self._was_slow = seconds >= SLOW_SYNC
        self.slow_from = inf

    def ended(self, *, ok: bool) -> None:
        """Record the end of a background fsync. After a failure, the next one covers the same data again."""
        self.syncing, self.slow_from = False, inf
        if ok:
            self.synced = max(self.synced, self._aim)

    def synced_all(self, now: float) -> None:
        """Everything that is written is on disk."""
        self.synced = self.size
        self._last = now

    def open(self, size: int) -> None:
        """Switch to another file, whose existing bytes are on disk."""
        self.size = self.synced = self._aim = size
        self.syncing, self.slow_from = False, inf
        self._postponed = None

    def complains(self, now: float) -> bool:
        """Record a failed write and schedule the retry. Returns whether to log it."""
        self._retry = now + RETRY_SECONDS
        if self._complained is not None and now - self._complained < COMPLAIN_SECONDS:
            return False
        self._complained = now
        return True

    def may_retry(self, now: float) -> bool:
        """Whether a write that has failed may be tried again."""
        return now >= self._retry
