"""The files of BACKUP. They are written apart from the node's own AOF, whether that is on or not.

The manifest comes last, so a directory that has one holds a complete backup.
"""

import errno
import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.engine.engine import Engine
from shardkv.persist.aof.backup import BackupStatus
from shardkv.persist.aof.manifest import Manifest
from shardkv.persist.aof.records import Recorder
from shardkv.utf8 import to_bytes

from ..process import clock
from ..process.tasks import contained
from .background import in_disk_thread
from .durable_files import Disk, close, discard, write_all
from .saving_child import Children, Outcome, Report
from .snapshot_files import temporary_path, write_file
from .snapshots import paced

if TYPE_CHECKING:
    from .snapshots import Snapshots

_CHILD: Final = "backup"
_FLUSH_SECONDS: Final = 0.05
_SEALED_SECONDS: Final = 0.5


class Backup:
    """Implements ``shardkv.persist.aof.backup.BackupPort``."""

    def __init__(
        self, engine: Engine, snapshots: Snapshots, children: Children, disk: Disk, log: Callable[[str, str], None]
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._snapshots = snapshots
        self._children = children
        self._disk = disk
        self._log = log
        self.status = BackupStatus()
        self._manifest = Manifest(self._config.appendfilename).with_base(preamble=True).with_increment()
        self._paths: list[Path] = []  #: the base, the increment and the manifest
        self._recorder = Recorder()
        self._increment: int | None = None  #: its descriptor, while writes are recorded
        self._started = trio.Event()

    def start(self) -> None:
        """Check the directory and schedule the snapshot. Raises OSError."""
        folder = Path(self._config.dir, self._config.backupdirname).absolute()
        if self._config.backupdirname == self._config.appenddirname:
            raise OSError("backupdirname and appenddirname are the same")
        self._disk.make_folder(folder)
        if any(folder.iterdir()):
            raise OSError(errno.ENOTEMPTY, os.strerror(errno.ENOTEMPTY), str(folder))
        self._paths = [*(folder / part.name for part in self._manifest.parts), folder / self._manifest.file_name]
        self.status = BackupStatus("pending", start_time=clock.unix_ms() // 1000)
        self._started.set()

    def seal(self) -> None:
        """Sync the recorded writes and add the manifest. Raises OSError, and the backup has then failed."""
        assert self._increment is not None
        try:
            write_all(self._increment, self._recorder.give())
            self._disk.sync(self._increment)
            self._disk.replace(self._paths[-1], to_bytes(str(self._manifest)))
        except OSError as error:
            self.fail(str(error))
            raise
        self._end("sealed", self._paths)
        self._log("notice", f"Backup sealed: {self._paths[-1]}")

    def fail(self, reason: str) -> None:
        """End the backup that is in progress, if any, and delete its files."""
        if not self.status.in_progress:
            return
        self._end("failed", [])
        self.status.error = reason
        if self._children.running is not None and self._children.running.kind == _CHILD:
            self._children.end()
        with suppress(OSError):  # CLEANUP tries again
            self._delete_files()
        self._log("warning", f"Backup failed: {reason}")

    def clean_up(self) -> None:
        """Delete the files of the last backup, and no others. Raises OSError."""
        self._delete_files()
        self.status = BackupStatus()

    def _delete_files(self) -> None:
        for path in reversed(self._paths):
            self._disk.delete(path)
        self._paths = []

    def _end(self, state: str, files: list[Path]) -> None:
        self.status.state, self.status.files = state, list(map(str, files))
        self.status.end_time = clock.unix_ms() // 1000
        if self._increment is not None:
            self._engine.replication.propagation.sinks.remove(self._recorder.take)
            del self._engine.replication.propagation.encoded[self._recorder.take]
            close(self._increment)
            self._increment, self._recorder = None, Recorder()

    async def run(self) -> None:
        """Serve until cancelled. The snapshot is taken here, so never inside a transaction."""
        while True:
            self._started = trio.Event()
            while self.status.in_progress:
                with contained("BACKUP", partial(self.fail, "an internal error")):
                    await self._advance()
                await trio.sleep(_FLUSH_SECONDS)
            while self.status.state == "sealed":
                if 0 < self._config.backup_sealed_ttl < clock.unix_ms() // 1000 - self.status.end_time:
                    with suppress(OSError):
                        self.clean_up()
                with trio.move_on_after(_SEALED_SECONDS):
                    self._started = trio.Event()
                    await self._started.wait()
            await self._started.wait()

    async def _advance(self) -> None:
        try:
            if self.status.state == "pending" and self._children.running is None and not self._engine.readiness.loading:
                self._take_snapshot()
            elif self._increment is not None and self._recorder:
                write_all(self._increment, self._recorder.give())
                descriptor = os.dup(self._increment)  # SEAL may close the other one meanwhile
                try:
                    await in_disk_thread(self._disk.sync, descriptor)
                finally:
                    close(descriptor)
        except (OSError, RuntimeError) as error:  # RuntimeError: no more threads
            self.fail(str(error))

    def _take_snapshot(self) -> None:
        base, increment, _ = self._paths
        self._increment = self._disk.open_to_append(increment)
        self._engine.replication.propagation.sinks.append(self._recorder.take)
        self._engine.replication.propagation.encoded[self._recorder.take] = self._recorder.take_encoded
        snapshot, delay = self._snapshots.snapshot(for_aof=True), self._config.rdb_key_save_delay

        def write(report: Report) -> None:
            write_file(base, paced(snapshot, delay, report))

        self._children.start(_CHILD, write, self._snapshot_ended, total=snapshot.total)
        self.status.state = "snapshotting"

    def _snapshot_ended(self, outcome: Outcome) -> None:
        base = self._paths[0]
        if not outcome.ok:
            discard(temporary_path(base, outcome.pid))
            self.fail(f"the snapshot was not written: {outcome.reason}")
        elif self.status.in_progress:
            self.status.state, self.status.files = "incrementing", [str(base)]
