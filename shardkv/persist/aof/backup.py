"""The node interface for BACKUP. A backup is a multi-part AOF: a snapshot, the writes since, and a manifest."""

from dataclasses import dataclass, field
from typing import Protocol


@dataclass(slots=True)
class BackupStatus:
    """Times are Unix seconds, 0 until set."""

    state: str = "idle"  #: then pending, snapshotting, incrementing, and sealed or failed
    error: str = ""
    start_time: int = 0
    end_time: int = 0
    files: list[str] = field(default_factory=list)  #: absolute paths of those that are final

    @property
    def in_progress(self) -> bool:
        """Whether a backup was started, and neither sealed nor ended."""
        return self.state in ("pending", "snapshotting", "incrementing")


class BackupPort(Protocol):
    """The node's side. Each step may raise OSError."""

    status: BackupStatus

    def start(self) -> None:
        """Take a snapshot as soon as there can be a child, and record all writes after it."""

    def seal(self) -> None:
        """Stop recording, and write the manifest."""

    def fail(self, reason: str) -> None:
        """End the backup that is in progress, if any, and delete its files."""

    def clean_up(self) -> None:
        """Delete the files of the last backup."""
