"""Brings what is appended to the AOF to the disk, while the node goes on serving.

One sync runs at a time, and covers all writes before it. If a client waits for it, it goes to the journal where that is
possible. The AOF itself is synced once a second, unless ``appendfsync`` is ``no``, and when the journal is full.
"""

import os
from collections.abc import Callable
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol

import trio

from shardkv.extensions import SharedField
from shardkv.persist.aof.flushing import NEVER, Flushing
from shardkv.persist.aof.state import AofState
from shardkv.state.replication.synced_writes import SyncedWrites, SyncPoint

from ..process import clock
from .aof_journal import Journal
from .background import POLL_SECONDS, start_thread
from .durable_files import Disk
from .sync_thread import Job, Result, SyncThread

if TYPE_CHECKING:
    from shardkv.config import Config

#: The most fsyncs of ``sync_ahead``. Each covers only what was written during the one before, so they get shorter.
_SYNCS_AHEAD: Final = 3


class Writer(Protocol):
    """The node's ``AofWriter``."""

    descriptor: int | None
    flushing: Flushing
    state: AofState
    synced: SyncedWrites

    @property
    def has_written_all(self) -> bool:
        """Whether the file has all that has been recorded."""

    @property
    def is_paused(self) -> bool:
        """Whether fsyncs are ruled out now."""

    def commit(self, *, force: bool = False) -> None:
        """Append what has been recorded."""

    def faults_changed(self) -> None:
        """Decide anew which requests are refused."""


class _Target(Enum):
    AOF = auto()
    JOURNAL = auto()
    RETIRED_FILE = auto()


class _Sync(NamedTuple):
    target: _Target
    job: Job
    point: SyncPoint | None = None  #: the writes that are on disk when it has succeeded


class AofSyncer:
    """Whoever sets ``is_due`` must see to it that ``start`` is called. The reactor does so after each round."""

    __slots__ = (
        "_config",
        "_disk",
        "_has_failed",
        "_is_aof_due",
        "_log",
        "_record_latency",
        "_retired",
        "_running",
        "_writer",
        "is_due",
        "is_only_one_served",
        "journal",
        "thread",
    )

    def __init__(
        self,
        writer: Writer,
        config: Config,
        journal: Journal,
        disk: Disk,
        log: Callable[[str, str], None],
        record_latency: Callable[[str, float], None],
    ) -> None:
        self.is_due: SharedField[bool] = False  #: no sync is running, and ``start`` may have one to begin
        #: Whether the node has nobody to serve but one client. Waking the thread would then only add to its wait.
        self.is_only_one_served: Callable[[], bool] = lambda: False
        self.journal = journal
        self.thread = SyncThread(disk, journal.buffer)
        self._writer = writer
        self._config = config
        self._disk = disk
        self._log = log
        self._record_latency = record_latency
        self._running: _Sync | None = None
        self._retired: list[int] = []  #: old files that await a final fsync and are closed then
        self._is_aof_due = False
        self._has_failed = False  #: an fsync has failed since the AOF last got a base
        writer.synced.on_demand = self.ask

    # ---- what is due

    def ask(self) -> None:
        """Someone may be waiting for a sync."""
        self.is_due = self._running is None

    @property
    def _is_awaited(self) -> bool:
        """Whether someone waits for a sync that can count. WAITAOF waits for its turn while fsyncs are off."""
        synced = self._writer.synced
        if synced.is_behind:
            return not synced.has_gap
        return synced.is_in_demand and self._config.appendfsync != NEVER and not self._writer.is_paused

    @property
    def is_clean(self) -> bool:
        """Whether the AOF itself has everything on disk, and the journal is empty as far as it may be."""
        flushing = self._writer.flushing
        return flushing.synced == flushing.size and (self._has_failed or not self.journal.has_records)

    @property
    def has_retired_files(self) -> bool:
        """Whether a file has yet to be closed."""
        return bool(self._retired)

    def do_routine(self) -> None:
        """Begin the fsync of each second, or else empty a journal that nobody has written since the last one."""
        writer, journal = self._writer, self.journal
        is_behind = writer.flushing.synced != writer.flushing.size or (journal.is_needed and not self._has_failed)
        is_its_turn = writer.flushing.may_sync(self._config.appendfsync, clock.stopwatch()) and not writer.is_paused
        # After an error writes are refused, so there may be no new data. Retry anyway to clear the error.
        if not writer.flushing.syncing and ((is_behind and is_its_turn) or writer.state.sync_fault):
            self._is_aof_due = True
        self.start()
        if self._running is None and journal.has_records and not journal.is_needed:
            self._begin(_Sync(_Target.JOURNAL, journal.emptying()))

    # ---- one sync

    def start(self) -> bool:
        """Begin the sync that is due, if any. Returns whether replies may have become safe without the thread."""
        has_ended = self._start_next()
        while self.is_due:
            self._start_next()
        return has_ended

    def _start_next(self) -> bool:
        writer = self._writer
        if not (has_written_all := writer.has_written_all):
            writer.commit()
            has_written_all = writer.has_written_all
        self.is_due = False
        if self._running is not None:
            return False
        if self._retired:
            return self._begin(_Sync(_Target.RETIRED_FILE, Job(self._retired.pop(0))))
        if writer.descriptor is None:
            return False
        if not self._is_aof_due:
            if not (has_written_all and self._is_awaited):
                return False
            if self.confirm_if_clean():
                return True
            if job := self.journal.copy_of(writer.descriptor, writer.flushing.synced, writer.flushing.size):
                return self._begin(_Sync(_Target.JOURNAL, job, writer.synced.end_period()))
        return self._begin(self._fsync(writer.descriptor))

    def confirm_if_clean(self) -> bool:
        """Confirm what has added nothing to the file since the last sync, such as PUBLISH or the primary's pings."""
        writer, flushing = self._writer, self._writer.flushing
        is_clean = flushing.synced == flushing.size or self.journal.has_bytes_up_to(flushing.size)
        # The kernel reports an error only once, perhaps to the fsync that is still running.
        if not (is_clean and writer.has_written_all and self._running is None):
            return False
        self._confirm(writer.synced.end_period())
        return True

    def _fsync(self, descriptor: int) -> _Sync:
        writer = self._writer
        self._is_aof_due = False
        writer.flushing.began(clock.stopwatch())
        return _Sync(_Target.AOF, Job(descriptor), writer.synced.end_period() if writer.has_written_all else None)

    def _begin(self, sync: _Sync) -> bool:
        stays_here = sync.point and sync.target is _Target.JOURNAL and self.is_only_one_served()
        if stays_here or not self.thread.submit(sync.job):
            self._run_here(sync)
            return True
        self._running, self._writer.state.syncing = sync, True
        return False

    def _run_here(self, sync: _Sync) -> bool:
        """Returns whether it has succeeded."""
        result = self.thread.run(sync.job)
        self._end(sync, result)
        return not result.errno

    def finish(self, *, wait: bool = False) -> None:
        """Take the result of the sync that is running, if it has ended."""
        if self._running is not None and (result := self.thread.result(wait=wait)) is not None:
            sync, self._running, self._writer.state.syncing = self._running, None, False
            self._end(sync, result)

    def _end(self, sync: _Sync, result: Result) -> None:
        writer, fault = self._writer, os.strerror(result.errno) if result.errno else ""
        if writer.synced.holds and self._config.latency_monitor_threshold:
            self._record_latency("aof-fsync-always", result.seconds)
        if sync.target is not _Target.JOURNAL:
            self._end_fsync(sync, fault, result.seconds)
        elif fault:
            self.journal.failed(fault)
            self._is_aof_due = True
        if sync.point is not None and not fault:
            self._confirm(sync.point)
        self.is_due = self._running is None and (self._is_awaited or self._is_aof_due or bool(self._retired))

    def _end_fsync(self, sync: _Sync, fault: str, seconds: float) -> None:
        writer, state = self._writer, self._writer.state
        if sync.target is _Target.RETIRED_FILE:
            start_thread(partial(self._disk.close, sync.job.descriptor))
        elif sync.job.descriptor == writer.descriptor:
            writer.flushing.ended(seconds, ok=not fault)
        if fault:
            self._has_failed = True
            writer.synced.report_gap()
        elif not self._has_failed:
            self.journal.covered()
        if fault == state.sync_fault or (sync.target is _Target.RETIRED_FILE and not fault):
            return
        if fault:
            self._log("warning", f"Fail to fsync the AOF file: {fault}")
        else:
            self._log("warning", "AOF fsync works again. Rewriting the AOF, because it may have a gap.")
            state.scheduled = True
        state.sync_fault = fault
        writer.faults_changed()

    def _confirm(self, point: SyncPoint) -> None:
        self._writer.synced.confirm(point)
        if self._writer.state.lasting_fault:
            self._writer.faults_changed()

    def confirm_base(self, point: SyncPoint) -> None:
        """A new base has all data of this point, and the AOF continues from there."""
        self._writer.synced.confirm_base(point)
        if self._has_failed and not self._writer.synced.has_gap:
            self._has_failed = False
            self.journal.covered()
        self._writer.faults_changed()
        self.start()

    # ---- waiting for the disk

    def sync_now(self) -> bool:
        """Flush and fsync the AOF, and empty the journal. Logs a failure and returns whether it succeeded."""
        writer, journal = self._writer, self.journal
        writer.commit(force=True)
        self.wait()
        if writer.descriptor is None:
            return True
        sync = self._fsync(writer.descriptor)
        has_succeeded = self._run_here(sync)
        if self._running is None and journal.has_records and not journal.is_needed:
            self._run_here(_Sync(_Target.JOURNAL, journal.emptying()))
        return has_succeeded and sync.point is not None

    def close(self) -> None:
        """Fsync all files, and delete the journal unless that fails."""
        self.sync_now()
        while self._retired:
            self.start()
            self.wait()
        self.journal.close()

    def wait(self) -> None:
        """Block until no sync is running."""
        while self._running is not None:
            self.finish(wait=True)

    async def sync_ahead(self) -> None:
        """Fsync in the thread until so little is left that ``sync_now`` will be quick."""
        writer, flushing = self._writer, self._writer.flushing
        for _ in range(_SYNCS_AHEAD):
            writer.commit()
            size = flushing.size
            while flushing.synced < min(size, flushing.size) and not writer.state.sync_fault:
                self._is_aof_due = self._is_aof_due or not flushing.syncing
                self.start()
                await trio.sleep(POLL_SECONDS)
                self.finish()
        self.start()

    def retire(self, descriptor: int) -> None:
        """Fsync and close a file that gets no more writes."""
        self._retired.append(descriptor)
        self.ask()
