"""Rewrites the AOF: a child writes a new base file while the node appends to a new incremental file.

Ordering makes this crash-safe: a file exists before the manifest lists it, and is deleted only after a manifest without
it is on disk.

Threads install the new base. Whoever else uses the folder or switches the AOF must call ``installer.finish`` first.
"""

import errno
import os
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING

import trio

from shardkv.config import Config
from shardkv.engine.engine import Engine
from shardkv.persist.aof.checksums import Checksum, RunningChecksum
from shardkv.persist.aof.manifest import Manifest
from shardkv.persist.aof.replay_time import ReplayTime
from shardkv.persist.aof.rewriting import CommandSnapshot
from shardkv.persist.aof.state import REWRITING_CHILD
from shardkv.state.replication.synced_writes import SyncPoint
from shardkv.state.sharding import ledger
from shardkv.state.sharding.revisions import replicated

from ..process import clock
from ..process.tasks import start_task
from .aof_files import AofFolder
from .aof_history import AofHistory
from .aof_writer import AofWriter
from .background import StepRunner, Steps
from .durable_files import Disk
from .found_journal import journal_path, settle_journal
from .loading import LoadFault
from .saving_child import Children, Outcome, Report
from .snapshot_files import SYNC_BYTES, write_chunks
from .snapshots import paced

if TYPE_CHECKING:
    from shardkv.persist.rdb.writer import Snapshot

    from .snapshots import Snapshots


class AofRewriter:
    """Creates base files in ``folder``, which follows ``dir`` whenever the AOF is switched on.

    ``record`` and ``stop_recording`` connect ``writer`` to the engine's writes and disconnect it. An AOF that was just
    switched on records from the start of its first rewrite, and stops if that fails.
    """

    def __init__(
        self,
        engine: Engine,
        snapshots: Snapshots,
        children: Children,
        writer: AofWriter,
        history: AofHistory,
        disk: Disk,
        log: Callable[[str, str], None],
        record: Callable[[], None],
        stop_recording: Callable[[], None],
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._state = engine.readiness.aof
        self._record_latency = engine.statistics.instruments.record_latency
        self._snapshots = snapshots
        self._files = snapshots.files
        self._children = children
        self._writer = writer
        self._history = history
        self._disk = disk
        self._log = log
        self._record = record
        self._stop_recording = stop_recording
        self._is_preparing = False  #: a rewrite is due, and waits for an fsync of the current file
        self._base_changes = 0  #: the change counter of the data that the last child has written
        self.replay_time = ReplayTime(self._write_seconds)
        self.installer = StepRunner()
        self.folder = self.configured_folder()

    def configured_folder(self) -> AofFolder:
        """The directory that the options name now."""
        config = self._config
        return AofFolder(Path(config.dir, config.appenddirname), config.appendfilename, self._disk, self._log)

    def start_if_due(self, nursery: trio.Nursery) -> None:
        """Start a rewrite if one is scheduled or the AOF has grown enough, unless rewrites are backing off."""
        state = self._state
        if self._is_preparing or not self.is_wanted() or (state.start_fault and self._snapshots.state.is_unwritable):
            return
        was_waiting = state.minutes_to_wait
        if state.limited(clock.unix_ms() // 1000):
            if state.minutes_to_wait != was_waiting:
                self._log(
                    "warning",
                    "Background AOF rewrite has repeatedly failed and triggered the limit, will retry in "
                    f"{state.minutes_to_wait} minutes",
                )
            return
        self._is_preparing = True
        start_task(nursery, "Starting an AOF rewrite", self._sync_and_start, vital=True)

    def is_wanted(self) -> bool:
        """Whether a rewrite is scheduled or the AOF has grown enough, and no child is in the way."""
        state = self._state
        if self._children.running is not None or state.installing:
            return False
        if state.enabled and self._writer.synced.has_gap and not state.sync_fault:
            state.scheduled = True  # also after a rewrite that has failed to close the gap
        return state.scheduled or self._growth() is not None or self._replays_too_long()

    def _growth(self) -> int | None:
        return self._state.grown(self._config.auto_aof_rewrite_percentage, self._config.auto_aof_rewrite_min_size)

    def _replays_too_long(self) -> bool:
        """A user who gives ``auto-aof-rewrite-min-size`` wants no rewrite of a smaller AOF."""
        config, state = self._config, self._state
        is_automatic = config.auto_aof_rewrite_percentage and not config.is_given(Config.auto_aof_rewrite_min_size)
        if not is_automatic or not state.enabled or state.awaiting_base:
            return False
        return self.replay_time.is_too_long(state.size, state.base_size)

    def _write_seconds(self) -> float:
        table, counted = self._engine.commands.names.table, self._engine.statistics.stats.by_command
        writes = (stats for name, stats in counted.items() if (command := table.get(name)) and command.is_write)
        return sum(stats.microseconds for stats in writes) / 1e6

    async def _sync_and_start(self) -> None:
        await self._writer.syncer.sync_ahead()
        await trio.lowlevel.checkpoint_if_cancelled()
        self._is_preparing = False
        if not self.is_wanted():
            return
        if is_automatic := not self._state.scheduled:
            growth, seconds = self._growth(), self.replay_time.seconds
            cause = f"after {seconds:.0f} seconds of write commands" if growth is None else f"on {growth}% growth"
            self._log("notice", f"Starting automatic rewriting of AOF {cause}")
        try:
            self.start()
        except OSError:
            return  # it is in the log and in INFO, and will be tried again
        self._state.gives_way = is_automatic and self._config.is_derived(Config.appendonly)

    def start(self) -> None:
        """Start a rewrite in a child. Logs and raises OSError."""
        self.installer.finish()
        self._state.began()
        self.replay_time.begin(0.0)
        preamble = self._config.aof_use_rdb_preamble
        try:
            if self._is_beginning:
                self.open_configured_folder()
                self._files.before_new_aof()
            self.folder.lock()
            if self._state.enabled:
                self._begin_increment()
            base, self._base_changes = self.new_base(), self._engine.keys.databases.changes
            child = self._children.start(
                REWRITING_CHILD,
                partial(self._write_in_child, base),
                partial(self._on_child_exit, preamble, self._writer.synced.end_period()),
                total=base.total,
            )
        except OSError as error:
            self._state.failed()
            if self._state.awaiting_base:
                self._stop_recording()
                self.discard_temporary()
            self._log("warning", f"Can't rewrite append only file in background: {error.strerror or error}")
            self._unlock_if_off()
            raise
        self._state.scheduled = False  # The fsync above may have asked for a rewrite, and this one will do.
        self._log("notice", f"Background append only file rewriting started by pid {child.pid}")

    @property
    def _is_beginning(self) -> bool:
        """Whether a rewrite replaces an AOF that does not have the node's data, if there is one at all."""
        return self._state.awaiting_base or not self._state.enabled

    def _begin_increment(self) -> None:
        """Append to a new file from now on, which begins where the new base will end. Raises OSError."""
        folder = self.folder
        if self._state.awaiting_base:
            path = folder.path(folder.manifest.temporary_increment)
            self._disk.delete(path)
            self._writer.open(path)
            self._log("notice", f"Creating AOF incr file {path.name} on background rewrite")
            self._record()
            return
        manifest = self.with_increment(folder.manifest)
        assert manifest.current is not None
        path = folder.path(manifest.current)
        # The next file's data must not reach the disk before the previous file's.
        if not self._writer.syncer.sync_now():
            raise OSError(errno.EIO, f"the AOF cannot be written: {self._state.write_fault or 'its fsync fails'}")
        self._disk.close(self._disk.open_to_append(path))
        try:
            folder.store(manifest)
        except OSError:
            self.folder.delete(path)
            raise
        self._writer.open(path)
        self._log("notice", f"Creating AOF incr file {path.name} on background rewrite")

    def with_increment(self, manifest: Manifest) -> Manifest:
        """A manifest with a new incremental file. An unlisted file of that name has old writes, and is moved aside
        first. Raises OSError."""
        manifest = manifest.with_increment()
        if self.folder.size(part := manifest.increments[-1]):
            path = self.folder.path(part)
            self._files.move_aside([path], f"The file {path}, which the AOF's manifest does not list,")
        return manifest

    def open_configured_folder(self) -> None:
        """Lock the currently configured directory and read its manifest. Raises OSError."""
        self.folder.unlock()
        self.folder = self.configured_folder()
        self.folder.lock()
        if not self._writer.syncer.journal.is_open:
            settle_journal(journal_path(self.folder.folder, self.folder.manifest.name), self._log)
        try:
            self.folder.read()
        except LoadFault as fault:
            raise OSError(errno.EIO, str(fault)) from fault

    def _unlock_if_off(self) -> None:
        """With ``appendonly no``, the node holds the lock only during a rewrite."""
        if not self._state.enabled:
            self.folder.unlock()

    def new_base(self) -> Snapshot | CommandSnapshot:
        """All databases as they are now."""
        config = self._config
        if config.aof_use_rdb_preamble:
            return self._snapshots.snapshot(for_aof=True)
        seconds = clock.unix_ms() // 1000 if config.aof_timestamp_enabled else None
        revisions = self._engine.sharding.revisions
        revising = [replicated(revisions.packed(clock.unix_ms()))] if revisions else []
        if self._engine.sharding.ledger:
            revising.append(ledger.replicated(self._engine.sharding.ledger.packed()))
        if self._engine.sharding.slot_state is not None:
            revising.append(self._engine.sharding.slot_state.replicated())
        return CommandSnapshot(
            self._engine.keys.databases,
            self._engine.scripts.library_codes(),
            seconds,
            chain(self._engine.keys.services.requests(), revising),
            self._engine.replication.written() if config.cluster_enabled else 0,
        )

    def write_base(
        self, path: Path, base: Snapshot | CommandSnapshot, checksum: RunningChecksum, report: Report | None = None
    ) -> Iterator[int]:
        """Write a base file in steps, and yield its size after each. Raises OSError. Nothing is left behind then, or if
        the steps are given up."""
        descriptor = self._disk.open_to_append(path)
        try:
            try:
                os.ftruncate(descriptor, 0)
                chunks = checksum.following(paced(base, self._config.rdb_key_save_delay, report))
                incremental = self._config.aof_rewrite_incremental_fsync
                yield from write_chunks(descriptor, chunks, SYNC_BYTES if incremental else 0)
                self._disk.sync(descriptor)
            finally:
                self._disk.close(descriptor)
        except OSError, GeneratorExit:
            self.folder.delete(path)
            raise

    def temporary_base(self, pid: int) -> Path:
        """Where a process writes a base until that is complete. The next start deletes such a file."""
        return self.folder.path(f"temp-rewriteaof-bg-{pid}.{self.folder.manifest.name}")

    def _write_in_child(self, base: Snapshot | CommandSnapshot, report: Report) -> None:
        checksum = RunningChecksum()
        for _ in self.write_base(self.temporary_base(os.getpid()), base, checksum, report):
            pass
        report.result = checksum.end_file()

    def _on_child_exit(self, preamble: bool, point: SyncPoint, outcome: Outcome) -> None:
        self.installer.start(self._conclude(preamble, point, outcome))

    def _conclude(self, preamble: bool, point: SyncPoint, outcome: Outcome) -> Steps:
        """Install the child's output as the base, or discard it."""
        state = self._state
        state.installing = True
        temporary = self.temporary_base(outcome.pid)
        ok, reason = outcome.ok, outcome.reason
        if ok:
            self._log("notice", "Background AOF rewrite terminated with success")
            try:
                yield from self._history.before_rewrite()
                yield from self._install(temporary, preamble)
                yield self._history.follow
            except OSError as error:
                ok, reason = False, error.strerror or str(error)
        if ok and self._is_beginning:
            changes = self._engine.keys.databases.changes if state.enabled else self._base_changes
            yield partial(self._files.store, self._files.note_aof(changes, is_on=state.enabled))
            yield self._files.on_stored
        if ok:
            self._writer.follow_base(Checksum(*outcome.result))
            state.base_size = state.size = self.folder.total_size
            state.awaiting_base = False
            if state.enabled:
                self._writer.syncer.confirm_base(point)
        else:
            self.folder.delete(temporary)
            if state.awaiting_base:
                self._stop_recording()
                self.discard_temporary()
                if self._writer.synced.holds and not outcome.aborted:
                    state.start_fault = reason
            self._log("warning", f"Background AOF rewrite terminated with error: {reason}")
        state.ended(outcome.seconds, outcome.copied, ok=ok, aborted=outcome.aborted)
        self._engine.readiness.check_disk()
        if ok:
            yield self.drop_history
            self._log("notice", "Background AOF rewrite finished successfully")
        state.installing = False
        self._unlock_if_off()

    def _install(self, temporary: Path, preamble: bool) -> Steps:
        """Install the child's output as the base. On OSError the AOF is unchanged."""
        folder, state = self.folder, self._state
        manifest = folder.manifest
        if state.awaiting_base:
            manifest = self.with_increment(manifest)
        manifest = manifest.rewritten(preamble=preamble, appending=state.enabled)
        assert manifest.base is not None
        base = folder.path(manifest.base)
        with clock.measured(self._record_latency, "aof-rename"):
            yield partial(self._disk.rename, temporary, base)
        self._log(
            "notice", f"Successfully renamed the temporary AOF base file {temporary.name} into {manifest.base.name}"
        )
        try:
            if state.awaiting_base:
                yield from self._name_increment(manifest)
            yield partial(folder.keep_base_only if manifest.current is None else folder.store, manifest)
        except OSError:
            self.folder.delete(base)
            raise

    def _name_increment(self, manifest: Manifest) -> Steps:
        assert manifest.current is not None
        temporary = manifest.temporary_increment
        with clock.measured(self._record_latency, "aof-rename"):
            yield partial(self._disk.rename, self.folder.path(temporary), self.folder.path(manifest.current))
        self._log(
            "notice", f"Successfully renamed the temporary AOF incr file {temporary} into {manifest.current.name}"
        )

    def drop_history(self) -> None:
        """Delete the files that a new base has replaced, unless ``aof-disable-auto-gc`` is set."""
        if not self._config.aof_disable_auto_gc:
            self.folder.drop_history()

    def abort(self) -> None:
        """Stop the running rewrite, if there is one, and wait for its child or its threads."""
        running = self._children.running
        if running is not None and running.kind == REWRITING_CHILD:
            self._children.end()
        self.installer.finish()

    def discard_temporary(self) -> None:
        """Delete the incremental file of an AOF that never got its first base."""
        self._writer.abandon()
        if not self.folder.is_locked:
            return
        path = self.folder.path(self.folder.manifest.temporary_increment)
        self._log("notice", f"Removing the temp incr aof file {path.name}")
        self.folder.delete(path)
