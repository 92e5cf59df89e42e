"""Decides when the AOF is written and fsynced (``appendfsync``).

The buffer is written once per round, before that round's replies are sent. A thread fsyncs the file once a second, and
whenever a client waits for that. A write can block until that fsync has ended. With ``everysec`` on a healthy disk that
is soon, so the node has another thread write, and waits for it briefly. On a slow disk it postpones the write for at
most two seconds, and its replies then precede their writes.

Times are monotonic seconds; positions are byte offsets in the current file.
"""

from dataclasses import dataclass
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
#: Seconds between two fsyncs that nobody waits for.
INTERVAL: Final = 1.0
#: Seconds between log lines about failing writes, and between retries.
COMPLAIN_SECONDS: Final = 30.0
RETRY_SECONDS: Final = 1.0


@dataclass(slots=True)
class Flushing:
    """How much of one file is written and fsynced."""

    size: SharedField[int] = 0  #: written
    synced: int = 0  #: on disk
    syncing: bool = False  #: an fsync is running
    slow_from: SharedField[float] = inf  #: from this time on, that fsync holds writes up
    delayed: int = 0  #: writes that could not wait any longer
    _aim: int = 0  #: the size that that fsync covers
    next_sync: float = 0.0  #: when the next one has its turn
    _was_slow: bool = False  #: whether the last one that has ended was slow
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

    def may_sync(self, policy: str, now: float) -> bool:
        """Whether an fsync that nobody waits for has its turn."""
        return policy != NEVER and not self.syncing and now >= self.next_sync

    def began(self, now: float) -> None:
        """Record the start of an fsync."""
        self.syncing = True
        self.slow_from = now if self._was_slow else now + SLOW_SYNC
        self._aim = self.size
        self.next_sync = now + INTERVAL

    def ended(self, seconds: float, *, ok: bool) -> None:
        """Record the end of an fsync that has taken so long. After a failure, the next one covers the same data."""
        self.syncing, self.slow_from, self._was_slow = False, inf, seconds >= SLOW_SYNC
        if ok:
            self.synced = max(self.synced, self._aim)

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
