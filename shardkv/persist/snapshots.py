"""The state of a node's snapshots, and when the next is due. All times are Unix seconds.

The databases' change counter is never reset. A snapshot records its value at the start, since it contains only those
changes.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, TypeAlias

if TYPE_CHECKING:
    from ..config import Config

#: Seconds before a failed snapshot is retried.
RETRY_SECONDS: Final = 5

#: The kinds of children that write a snapshot: to a file, or straight to replicas.
SNAPSHOT_CHILDREN: Final = frozenset({"rdb", "replication"})

MISCONF: Final = (
    "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that "
    "may modify the data set are disabled, because this instance is configured to report errors during writes if RDB "
    "snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB "
    "error."
)

#: (seconds, changes): a snapshot is due when both are reached.
Rule: TypeAlias = "tuple[int, int]"


@dataclass(slots=True)
class SnapshotState:
    """The node's snapshot state. The caller reports ``began`` and then the outcome."""

    last_save: int = 0  #: the time of the last successful save, or of startup
    last_try: int = 0
    ok: bool = True  #: the last background save succeeded
    last_seconds: int = -1  #: the duration of the last background save
    saves: int = 0  #: saves requested
    last_copied: int = 0  #: bytes copied on write by the last one
    saved_changes: int = 0  #: the change counter as of the snapshot on disk
    scheduled: bool = False  #: start one as soon as no other child is active
    loaded_keys: int = 0  #: by the last file that was loaded
    expired_keys: int = 0  #: keys skipped in that file because they had expired
    _changes: int = 0  #: the change counter when the running snapshot started

    def began(self, now: int, changes: int) -> None:
        """Record the start of a background save."""
        self.scheduled = False
        self.last_try = now
        self._changes = changes

    def ended(self, now: int, seconds: float, copied: int, *, ok: bool, aborted: bool = False) -> None:
        """Record the end of a background save. An abort is not a failure."""
        self.last_seconds = int(seconds)
        self.last_copied = copied
        if ok:
            self.stored(now, self._changes)
        elif not aborted:
            self.ok = False

    def stored(self, now: int, changes: int) -> None:
        """Record that a snapshot up to this change count is on disk."""
        self.ok = True
        self.last_save = now
        self.saved_changes = changes

    def wanted(self, now: int, changes: int, rules: Iterable[Rule]) -> Rule | None:
        """The first save rule that is met now."""
        if not self._may_try(now):
            return None
        unsaved, passed = changes - self.saved_changes, now - self.last_save
        return next((rule for rule in rules if unsaved >= rule[1] and passed > rule[0]), None)

    def due(self, now: int) -> bool:
        """Whether a scheduled snapshot may start, provided no child is active."""
        return self.scheduled and self._may_try(now)

    def _may_try(self, now: int) -> bool:
        return self.ok or now - self.last_try > RETRY_SECONDS

    def refusal(self, config: Config) -> str | None:
        """The error that writes are answered with while snapshots fail, or None."""
        if self.ok or not config.stop_writes_on_bgsave_error or not config.save:
            return None
        return MISCONF
