"""Appends to the current AOF file: one write per round, and fsyncs according to ``appendfsync``."""

from __future__ import annotations

import errno
import os
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.extensions import SharedField
from shardkv.persist.aof.checksums import Checksum, RunningChecksum
from shardkv.persist.aof.flushing import ALWAYS, EVERYSEC, NEVER, SLOW_SYNC, Flushing, Sync
from shardkv.persist.aof.marks import MarkWriter, ResumePoint
from shardkv.persist.aof.records import Recorder
from shardkv.persist.aof.state import AofState
from shardkv.persist.aof.synced import SyncedWrites, SyncPoint

from ..process import clock
from .background import POLL_SECONDS, in_disk_thread, start_thread
from .durable_files import Disk

if TYPE_CHECKING:
    from shardkv.config import Config

#: The most fsyncs of ``sync_ahead``. Each covers only what was written during the one before, so they get shorter.
_SYNCS_AHEAD: Final = 3


class AofWriter:
    """Writes one AOF. ``changed`` is called when writes start or stop being refused. ``on_fatal`` exits the process,
    since under ``always`` no unsynced write may be acknowledged. ``record_latency`` receives latency events and their
    duration in seconds."""

    __slots__ = (
        "_changed",
        "_config",
        "_disk",
        "_log",
        "_on_fatal",
        "_record_latency",
        "_retired",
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
        "unwritten",
    )  # fmt: skip

    def __init__(
        self,
        config: Config,
        state: AofState,
        synced: SyncedWrites,
        disk: Disk,
        log: Callable[[str, str], None],
        changed: Callable[[], None],
        on_fatal: Callable[[], None],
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
        self.synced = synced
        self._disk = disk
        self._log = log
        self._changed = changed
        self._on_fatal = on_fatal
        self._record_latency = record_latency
        self.descriptor: SharedField[int | None] = None
        self.unwritten: SharedField[list[bytes]] = []  #: what was recorded in earlier rounds
        self._writing: Future[int] | None = None  #: the thread that writes the beginning of ``unwritten``
        self._retired: list[int] = []  #: old files awaiting a final fsync and close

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
            self._retired.append(self.descriptor)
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
        """Flush, fsync and close the file."""
        if self.descriptor is None:
            return
        self.sync_now()
        self._disk.close(self.descriptor)
        self.descriptor = None
        self._forget()

    def retire(self) -> None:
        """Flush the file, and leave its fsync and its closing to ``sync_in_background``."""
        self.commit(force=True)
        if self.descriptor is not None:
            self._retired.append(self.descriptor)
            self.descriptor = None
        self._forget()

    def abandon(self) -> None:
        """Close the file and discard the unwritten records."""
        self._await_writing()
        if self.descriptor is not None:
            self._disk.close(self.descriptor)
            self.descriptor = None
        self._forget()

    def _forget(self) -> None:
        self.synced.reset()
        self.recorder.give()
        self.recorder.begin_file()
        self.unwritten = []
        state = self.state
        state.buffered = 0
        if state.write_fault or state.sync_fault:
            state.write_fault = state.sync_fault = ""
            self._changed()

    # ---- once a round

    def commit(self, *, force: bool = False) -> None:
        """Write the buffer before the round's replies are sent. ``force``: even if the disk is slow or the last attempt
        has just failed."""
        recorder = self.recorder
        if not recorder and not self.unwritten:
            return
        if self.descriptor is None:
            return
        now = clock.stopwatch()
        policy = self._config.appendfsync
        flushing = self.flushing
        # A copy that is in sync must come back with what it has acknowledged, so its writes wait for no fsync.
        may_postpone = not force and self._config.durability != "quorum"
        if not force:
            failed_just_now = self.state.write_fault and not flushing.may_retry(now)
            if failed_just_now or (may_postpone and not flushing.may_write(policy, now)):
                self._hold_back()
                return
            if flushing.delayed != self.state.delayed:
                self._delayed()
        data = b"".join((*self.unwritten, self._take()))
        if may_postpone and policy == EVERYSEC and self._writing is None and flushing.may_block(now):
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
            self._changed()
        if flushing.sync(self._config.appendfsync, now, paused=self._paused) is Sync.NOW:
            self._sync_before_replies(descriptor)

    def note_offset(self) -> None:
        """Have the next ``commit`` write the annotations, if they have changed without a record."""
        if not self.recorder and not self.unwritten and (marks := self._take()):
            self.unwritten.append(marks)

    def _take(self) -> bytes:
        """What has been recorded, and the annotations that are due after it (``shardkv.persist.aof.marks``)."""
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
        if self._config.appendfsync == ALWAYS:
            self._log(
                "warning",
                "Can't recover from AOF write error when the AOF fsync policy is 'always'. Exiting...",
            )
            self._on_fatal()
        if self.state.write_fault != reason:
            self.state.write_fault = reason
            self._changed()

    def _delayed(self) -> None:
        self.state.delayed = self.flushing.delayed
        self._log(
            "notice",
            "Asynchronous AOF fsync is taking too long (disk is busy?). Writing the AOF buffer without waiting for "
            "fsync to complete, this may slow down Redis.",
        )

    # ---- fsync

    @property
    def _paused(self) -> bool:
        return self._config.no_appendfsync_on_rewrite and self.child_is_working()

    def _sync_before_replies(self, descriptor: int) -> None:
        with clock.measured(self._record_latency, "aof-fsync-always"):
            fault = self._sync_and_wait(descriptor)
        if fault:
            self._log(
                "warning",
                f"Can't persist AOF for fsync error when the AOF fsync policy is 'always': {fault}. Exiting...",
            )
            self._on_fatal()

    def sync_now(self) -> bool:
        """Flush and fsync. Logs a failure and returns whether it succeeded."""
        self.commit(force=True)
        return self.descriptor is None or not (self._sync_and_wait(self.descriptor) or self.unwritten)

    def _sync_and_wait(self, descriptor: int) -> str:
        point = self._end_period()
        fault = self._try_sync(descriptor)
        if not fault:
            self.flushing.synced_all(clock.stopwatch())
        self._record_sync(fault, point)
        return fault

    def _end_period(self) -> SyncPoint | None:
        """What an fsync would cover if it began now; None if some writes are not in the file yet."""
        return None if self.recorder or self.unwritten else self.synced.end_period()

    def confirm_if_clean(self) -> None:
        """Confirm what has added nothing to the file since the last fsync, such as PUBLISH or the primary's pings."""
        if self.flushing.synced == self.flushing.size:
            self._confirm(self._end_period())

    def _confirm(self, point: SyncPoint | None) -> None:
        # The kernel reports an error only once, perhaps to the fsync that is still running.
        if point is not None and not self.state.syncing:
            self.synced.confirm(point)

    @property
    def is_behind(self) -> bool:
        """Whether a write was postponed or has failed, an fsync has failed, or a file has yet to be closed."""
        return bool(self.unwritten or self._retired or self.state.write_fault or self.state.sync_fault)

    @property
    def needs_sync(self) -> bool:
        """Whether ``sync_in_background`` has work, and is not at it."""
        return not self.state.syncing and (
            bool(self._retired) or (self.is_open and self._sync_is_due(clock.stopwatch()))
        )

    def _sync_is_due(self, now: float) -> bool:
        due = self.flushing.sync(self._config.appendfsync, now, paused=self._paused) is not Sync.NO
        # After an error writes are refused, so there may be no new data. Retry anyway to clear the error.
        return due or bool(self.state.sync_fault)

    async def sync_ahead(self) -> None:
        """Fsync in a thread until so little is left that ``sync_now`` will be quick."""
        for _ in range(_SYNCS_AHEAD):
            while self.state.syncing:  # noqa: ASYNC110  # an event would burden every fsync for this rare wait
                await trio.sleep(POLL_SECONDS)
            if self.flushing.synced == self.flushing.size and not self.unwritten:
                return
            await self.sync_in_background(force=True)

    async def sync_on_demand(self) -> bool:
        """Take a step towards the fsync that clients wait for, and return False if there is none to take. One fsync
        serves all who wait when it begins. They wait for their turn while fsyncs are off or failing."""
        self.commit()
        state = self.state
        is_off = self._config.appendfsync == NEVER or self._paused or state.write_fault or state.sync_fault
        if is_off or not (self.is_open and self.synced.is_in_demand):
            return False
        if state.syncing or self.unwritten:
            await trio.sleep(POLL_SECONDS)
        elif self.flushing.synced == self.flushing.size:
            self.confirm_if_clean()
        else:
            await self.sync_in_background(force=True)
        return True

    async def sync_in_background(self, *, force: bool = False) -> None:
        """Fsync in a thread if that is due or forced, and close retired files."""
        retired, self._retired = self._retired, []
        for left in retired:
            fault = await _in_thread(self._sync_and_close, left)
            if fault:
                self._record_sync(fault, None)
        self.commit()
        flushing, descriptor, now = self.flushing, self.descriptor, clock.stopwatch()
        if descriptor is None or self.state.syncing or not (force or self._sync_is_due(now)):
            return
        point = self._end_period()
        flushing.began(now)
        self.state.syncing = True
        try:
            fault = await self._sync_own(descriptor)
        finally:
            self.state.syncing = False
        flushing.ended(ok=not fault)
        self._record_sync(fault, point)

    async def _sync_own(self, descriptor: int) -> str:
        try:
            own = os.dup(descriptor)  # the file may be closed meanwhile and its descriptor reused
        except OSError:
            return self._try_sync(descriptor)  # out of descriptors: fsync synchronously
        return await _in_thread(self._sync_timed, own)

    def _sync_timed(self, descriptor: int) -> str:
        began = clock.stopwatch()
        fault = self._sync_and_close(descriptor)
        self.flushing.returned(clock.stopwatch() - began)
        return fault

    def _try_sync(self, descriptor: int) -> str:
        try:
            self._disk.sync(descriptor)
        except OSError as error:
            return error.strerror or str(error)
        return ""

    def _record_sync(self, fault: str, point: SyncPoint | None) -> None:
        """Record the result of an fsync that began at ``point``. Every fsync of an incremental file ends here."""
        if fault:
            self.synced.report_gap()
        else:
            self._confirm(point)
        state = self.state
        if fault == state.sync_fault:
            return
        if fault:
            self._log("warning", f"Fail to fsync the AOF file: {fault}")
        else:
            self._log("warning", "AOF fsync works again. Rewriting the AOF, because it may have a gap.")
            state.scheduled = True
        state.sync_fault = fault
        self._changed()

    def _sync_and_close(self, descriptor: int) -> str:
        fault = self._try_sync(descriptor)
        self._disk.close(descriptor)
        return fault


async def _in_thread(work: Callable[[int], str], descriptor: int) -> str:
    """Run a function in a thread, or directly if none can be started."""
    try:
        return await in_disk_thread(work, descriptor)
    except RuntimeError:
        return work(descriptor)
