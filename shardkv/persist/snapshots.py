"""The state of a node's snapshots, and when the next is due. All times are Unix seconds.

The databases' change counter is never reset. A snapshot records its value at the start, since it contains only those
changes.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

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
type Rule = tuple[int, int]


@dataclass(slots=True)
class SnapshotState:
    """The node's snapshot state. The caller reports ``began`` and then the outcome."""

    last_save: int = 0  #: the time of the last successful save, or of startup
    last_try: int = 0
    ok: bool = True  #: the last save succeeded
    is_unwritable: bool = False  #: the node has found that it cannot create a file in its folder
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

    def failed(self, now: int) -> None:
        """Record that a synchronous save has failed."""
        self.ok, self.last_try = False, now

    def stored(self, now: int, changes: int) -> None:
        """Record that a snapshot up to this change count is on disk."""
        self.ok, self.is_unwritable = True, False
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
        return self.ok or self.is_retry_due(now)

    @property
    def is_failing(self) -> bool:
        """Whether the last save has failed, or the next one would."""
        return self.is_unwritable or not self.ok

    def is_retry_due(self, now: int) -> bool:
        """Whether the last failure is long enough ago."""
        return self.is_failing and now - self.last_try > RETRY_SECONDS

    def refusal(self, config: Config) -> str | None:
        """The error that writes are answered with while snapshots fail, or None."""
        return MISCONF if self.is_failing and config.stop_writes_on_bgsave_error and config.save else None
