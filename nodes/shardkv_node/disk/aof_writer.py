"""Appends to the current AOF file: one write per round. ``aof_syncer`` brings it to the disk."""

import errno
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from shardkv.extensions import SharedField
from shardkv.persist.aof.checksums import Checksum, RunningChecksum
from shardkv.persist.aof.flushing import EVERYSEC, SLOW_SYNC, Flushing
from shardkv.persist.aof.marks import MarkWriter, ResumePoint
from shardkv.persist.aof.records import Recorder
from shardkv.persist.aof.state import AofState
from shardkv.state.replication.synced_writes import SyncedWrites

from ..process import clock
from .aof_journal import Journal
from .aof_syncer import AofSyncer
from .background import start_thread
from .durable_files import Disk

if TYPE_CHECKING:
    from shardkv.config import Config


class AofWriter:
    """Writes one AOF. ``changed`` is called when writes start or stop being refused. ``record_latency`` receives
    latency events and their duration in seconds."""

    __slots__ = (
        "_changed",
        "_config",
        "_disk",
        "_log",
        "_record_latency",
        "_writing",
        "checksum",
        "child_is_working",
        "descriptor",
        "flushing",
        "marks",
        "position",
        "recorder",
        "state",
        "synced",
        "syncer",
        "unwritten",
    )  # fmt: skip

    def __init__(
        self,
        config: Config,
        state: AofState,
        synced: SyncedWrites,
        journal: Journal,
        disk: Disk,
        log: Callable[[str, str], None],
        changed: Callable[[], None],
        record_latency: Callable[[str, float], None],
    ) -> None:
        self.recorder = Recorder()
        self.flushing: SharedField[Flushing] = Flushing()
        self.child_is_working: Callable[[], bool] = lambda: False
        #: in a cluster: the offset of the last write, and the point in the stream, to note after each write
        self.position: SharedField[Callable[[], tuple[int, ResumePoint | None]] | None] = None
        self.marks: SharedField[MarkWriter] = MarkWriter()
        self.checksum: SharedField[RunningChecksum] = RunningChecksum()
        self._config = config
        self.state: SharedField[AofState] = state
        self.synced: SharedField[SyncedWrites] = synced
        self._disk = disk
        self._log = log
        self._changed = changed
        self._record_latency = record_latency
        self.descriptor: SharedField[int | None] = None
        self.unwritten: SharedField[list[bytes]] = []  #: what was recorded in earlier rounds
        self._writing: Future[int] | None = None  #: the thread that writes the beginning of ``unwritten``
        self.syncer = AofSyncer(self, config, journal, disk, log, record_latency)

    # ---- files

    @property
    def is_open(self) -> bool:
        """Whether there is a file to write to."""
        return self.descriptor is not None

    def open(self, path: Path) -> None:
        """Switch to this file; earlier records go to the previous one. On OSError nothing is changed."""
        self.commit(force=True)
        if self.unwritten:
            raise OSError(errno.EIO, "the AOF cannot be written")
        descriptor = self._disk.open_to_append(path)
        if self.descriptor is not None:
            self.syncer.retire(self.descriptor)
        self.descriptor = descriptor
        self.recorder.begin_file()
        self.marks = MarkWriter()
        with clock.measured(self._record_latency, "aof-fstat"):
            size = self._disk.size(descriptor)
        self.flushing.open(size)
        if not size:
            self.checksum.end_file()

    def follow_base(self, base: Checksum) -> None:
        """A new base has replaced all files before the current one."""
        self.checksum.before = base
        self.marks = MarkWriter()  # so the annotations are written again

    def close(self) -> None:
        """Flush, fsync and close the file, and delete the journal."""
        self.syncer.close()
        self.abandon()

    def retire(self) -> None:
        """Flush the file, and leave its fsync and its closing to the syncer, unless replies wait for it."""
        self.commit(force=True)
        if self.synced.is_behind:
            self.syncer.sync_now()
        if self.descriptor is not None:
            self.syncer.retire(self.descriptor)
            self.descriptor = None
        self._forget()

    def abandon(self) -> None:
        """Close the file and discard the unwritten records."""
        self._await_writing()
        self.syncer.wait()
        if self.descriptor is not None:
            self._disk.close(self.descriptor)
            self.descriptor = None
        self._forget()

    def _forget(self) -> None:
        self.synced.reset()
        self.flushing.open(0)
        self.recorder.give()
        self.recorder.begin_file()
        self.unwritten = []
        state = self.state
        state.buffered = 0
        state.write_fault = state.sync_fault = state.lasting_fault = ""
        self.faults_changed()

    def faults_changed(self) -> None:
        """Under ``always`` a fault lasts until the disk has all writes, which takes a rewrite after a failed fsync."""
        state, synced = self.state, self.synced
        fault = state.write_fault or state.sync_fault
        lasts = synced.is_behind or (synced.holds and synced.has_gap and not state.awaiting_base)
        state.lasting_fault = (fault or state.lasting_fault) if lasts else ""
        synced.is_failing = bool(state.lasting_fault)
        self._changed()

    @property
    def has_written_all(self) -> bool:
        """Whether the file has all that has been recorded."""
        return not (self.recorder.pieces or self.unwritten)

    @property
    def is_behind(self) -> bool:
        """Whether a write was postponed or has failed, an fsync has failed, or a file has yet to be closed."""
        state = self.state
        return bool(self.unwritten or self.syncer.has_retired_files or state.write_fault or state.sync_fault)

    @property
    def is_paused(self) -> bool:
        """Whether ``no-appendfsync-on-rewrite`` rules out fsyncs now."""
        return self._config.no_appendfsync_on_rewrite and self.child_is_working()

    # ---- once a round

    def commit(self, *, force: bool = False) -> None:
        """Write the buffer before the round's replies are sent. ``force``: even if the disk is slow or the last attempt
        has just failed."""
        if not (self.recorder.pieces or self.unwritten) or self.descriptor is None:
            return
        now = clock.stopwatch()
        policy = self._config.appendfsync
        flushing = self.flushing
        # A copy that is in sync must come back with what it has acknowledged, so its writes wait for no fsync.
        may_postpone = not force and policy == EVERYSEC and self._config.durability != "quorum"
        if may_postpone and now >= flushing.slow_from:
            self.syncer.finish()  # The fsync may have ended during a slow request.
        if not force:
            failed_just_now = self.state.write_fault and not flushing.may_retry(now)
            if failed_just_now or (may_postpone and not flushing.may_write(policy, now)):
                self._hold_back()
                return
            if flushing.delayed != self.state.delayed:
                self._delayed()
        data = b"".join((*self.unwritten, self._take()))
        if may_postpone and self._writing is None and flushing.may_block(now):
            self._writing = start_thread(partial(self._write_once, self.descriptor, data))
            try:
                self._writing.exception(SLOW_SYNC)
            except TimeoutError:
                self.unwritten, self.state.buffered = [data], len(data)
                return
        self.append(data, now, self._await_writing())

    def _write_once(self, descriptor: int, data: bytes) -> int:
        try:
            return self._disk.write(descriptor, data)
        except OSError:
            return 0  # ``append`` tries again, and reports the error.

    def _await_writing(self) -> int:
        """Wait for the thread that writes during an fsync, if there is one, and return how much it has written."""
        writing, self._writing = self._writing, None
        return 0 if writing is None else writing.result()

    def append(self, data: bytes, now: float, written: int = 0) -> None:
        """The rest of a ``commit`` that began at ``now``, and has ``written`` so much. The compiled rounds begin it
        themselves (``clients/rounds_parts/writes.pxi``)."""
        descriptor, flushing = self.descriptor, self.flushing
        assert descriptor is not None
        written, error = self._write(descriptor, data, written)
        self._wrote(clock.stopwatch() - now)
        flushing.size += written
        self.state.size += written
        self.unwritten = [data[written:]] if written < len(data) else []
        self.state.buffered = len(data) - written
        if error is not None:
            self._failed(error, written, len(data), now)
        elif self.state.write_fault:
            self.state.write_fault = ""
            flushing.recovered()
            self._log("warning", "AOF write error looks solved. The server can write again.")
            self.faults_changed()
            self.syncer.ask()

    def await_sync(self) -> None:
        """Under ``always``, let the replies that could reveal what the recorder has wait until that is on disk."""
        if not (self.state.awaiting_base or self.is_paused):
            self.synced.wrote(self.recorder.commands())
            self.syncer.ask()

    def note_offset(self) -> None:
        """Have the next ``commit`` write the annotations, if they have changed without a record."""
        if not self.recorder and not self.unwritten and (marks := self._take()):
            self.unwritten.append(marks)

    def _take(self) -> bytes:
        """What has been recorded, and the annotations that are due after it (``shardkv.persist.aof.marks``)."""
        if self.recorder and self.synced.holds:
            self.await_sync()
        data = self.recorder.give()
        if self.position is not None:
            data += self.marks.marks(*self.position())
            return data and self.checksum.annotated(data)
        return data

    def _hold_back(self) -> None:
        """Keep what was recorded for a later round."""
        if data := self._take():
            self.unwritten.append(data)
            self.state.buffered += len(data)

    def _write(self, descriptor: int, data: bytes, written: int) -> tuple[int, OSError | None]:
        """Write the rest of ``data``. Returns the bytes written and the error, if any."""
        try:
            while written < len(data):
                written += self._disk.write(descriptor, data[written:] if written else data)
        except OSError as error:
            if written:
                # Remove a partly written command, or the next one would be appended to it.
                try:
                    self._disk.cut(descriptor, self.flushing.size)
                    written = 0
                except OSError:
                    pass  # the remainder is written once there is space
            return written, error
        return written, None

    def _wrote(self, seconds: float) -> None:
        """Report a write's latency, both by likely cause and in general."""
        if self.state.syncing:
            self._record_latency("aof-write-pending-fsync", seconds)
        elif self.child_is_working():
            self._record_latency("aof-write-active-child", seconds)
        else:
            self._record_latency("aof-write-alone", seconds)
        self._record_latency("aof-write", seconds)

    def _failed(self, error: OSError, written: int, wanted: int, now: float) -> None:
        reason = error.strerror or str(error)
        if self.flushing.complains(now):
            self._log("warning", f"Error writing to the AOF file: {reason} (written: {written} of {wanted} bytes)")
        if self.synced.holds and not (self.synced.is_behind or self.state.awaiting_base):
            self.synced.await_all()  # ``no-appendfsync-on-rewrite`` spares the replies only the fsync.
        self.state.write_fault = reason
        self.faults_changed()

    def _delayed(self) -> None:
        self.state.delayed = self.flushing.delayed
        self._log(
            "notice",
            "Asynchronous AOF fsync is taking too long (disk is busy?). Writing the AOF buffer without waiting for "
            "fsync to complete, this may slow down Redis.",
        )
