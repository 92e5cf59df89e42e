"""The AOF's state, for INFO and for scheduling rewrites. Times are Unix seconds."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from ...extensions import SharedField
from ..snapshots import RETRY_SECONDS
from .backup import BackupPort
from .history import HistoryPort

if TYPE_CHECKING:
    from ...config import Config

#: After this many consecutive failures, rewrites back off: one minute, then doubling.
FAILURES_MAX: Final = 3
WAIT_MAX_MINUTES: Final = 60
#: The kind of child that rewrites the AOF.
REWRITING_CHILD: Final = "aof"


@dataclass(slots=True)
class AofState:
    """One node's AOF state. The caller reports ``began`` and then the outcome."""

    enabled: bool = False  #: writes are recorded
    awaiting_base: bool = False  #: just enabled; valid once its first base is written
    scheduled: bool = False  #: start a rewrite as soon as no other child is active
    installing: bool = False  #: the child of a rewrite has ended, and threads are putting its file in place
    gives_way: bool = False  #: nobody has asked for the running rewrite or for an AOF, so BGSAVE may end that rewrite
    last_seconds: int = -1  #: the duration of the last rewrite
    rewrites: int = 0
    rewrite_ok: bool = True
    failures: int = 0  #: consecutive failed rewrites
    last_copied: int = 0  #: bytes copied on write by the last one
    size: SharedField[int] = 0  #: of all its files
    base_size: int = 0  #: the size after the last rewrite
    buffered: int = 0  #: bytes that are not written yet
    syncing: bool = False
    delayed: int = 0  #: writes that had to wait for the disk
    write_fault: str = ""  #: why the last write failed
    sync_fault: str = ""  #: why the last fsync failed
    lasting_fault: str = ""  #: under ``appendfsync always``: the last of those, until all writes are on disk again
    start_fault: str = ""  #: why an AOF that writes must wait for could not be begun, until a rewrite has begun it
    _wait_minutes: int = 0
    _wait_until: int = 0
    backup: BackupPort | None = None  #: None for an engine without files
    history: HistoryPort | None = None  #: likewise

    @property
    def fault(self) -> str:
        """Why the log cannot be written; empty if it can."""
        return self.write_fault or self.sync_fault or self.lasting_fault

    @property
    def refusal(self) -> str | None:
        """The error that writes are answered with while the log cannot be written, or None."""
        return f"MISCONF Errors writing to the AOF file: {self.fault}" if self.enabled and self.fault else None

    def start_refusal(self, config: Config) -> str | None:
        """The error that writes are answered with until the AOF has been begun, or None. The snapshots fail for the
        same reason, so a user who goes on without those also goes on without the AOF."""
        is_refusing = self.start_fault and config.stop_writes_on_bgsave_error
        return f"MISCONF The AOF cannot be begun: {self.start_fault}" if is_refusing else None

    # ---- rewriting

    def began(self) -> None:
        """Record the start of a rewrite."""
        self.rewrites += 1
        self.scheduled = self.gives_way = False

    def ended(self, seconds: float, copied: int, *, ok: bool, aborted: bool = False) -> None:
        """Record the end of a rewrite. An abort is not a failure."""
        self.last_seconds = int(seconds)
        self.last_copied = copied
        if ok:
            self.rewrite_ok = True
            self.failures = 0
            self.start_fault = ""
        elif not aborted:
            self.failed()
        if self.awaiting_base and not ok:
            self.scheduled = True

    def failed(self) -> None:
        """A rewrite has failed, or could not be begun."""
        self.rewrite_ok = False
        self.failures += 1

    def grown(self, percentage: int, least: int) -> int | None:
        """The AOF's growth in percent, if it is enough to trigger a rewrite."""
        if not self.enabled or self.awaiting_base or not percentage or self.size <= least:
            return None
        growth = self.size * 100 // (self.base_size or 1) - 100
        return growth if growth >= percentage else None

    def limited(self, now: int) -> bool:
        """Whether rewrites are backing off after repeated failures."""
        if self.failures < FAILURES_MAX:
            self._wait_minutes = self._wait_until = 0
            return False
        if self._wait_until:
            if now < self._wait_until:
                return True
            self._wait_until = 0
            return False
        if self.start_fault or self.lasting_fault:  # Clients are waiting.
            self._wait_until = now + RETRY_SECONDS
            return True
        self._wait_minutes = min(WAIT_MAX_MINUTES, self._wait_minutes * 2 or 1)
        self._wait_until = now + self._wait_minutes * 60
        return True

    @property
    def minutes_to_wait(self) -> int:
        """How long the next rewrite waits after those that failed."""
        return self._wait_minutes
