"""The node's append-only file (AOF): loading it at startup, turning it on and off, and scheduling rewrites.

``shardkv.persist.aof`` makes the decisions; this module does the I/O. Ordering makes it crash-safe: a file exists
before the manifest lists it, and is deleted only after a manifest without it is on disk.
"""

from __future__ import annotations

import errno
import gc
import os
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.engine.engine import Engine
from shardkv.engine.replication.propagation import Sink
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.persist.aof.manifest import Manifest
from shardkv.persist.aof.rewriting import CommandSnapshot
from shardkv.persist.aof.state import REWRITING_CHILD
from shardkv.persist.loading import LoadProgress

from ..process import clock
from ..process.periodic import repeat
from .aof_files import AofFolder, preload_source
from .aof_loading import AofLoader
from .aof_writer import AofWriter
from .backup import Backup
from .durable_files import Disk
from .loading import LoadFault
from .saving_child import Children, Outcome, Report
from .snapshot_files import SYNC_BYTES, write_descriptor
from .snapshots import paced

if TYPE_CHECKING:
    from shardkv.persist.rdb.writer import Snapshot

    from ..clients.reactor import Reactor
    from ..process.shutdown import Shutdown
    from .snapshots import Snapshots

#: Seconds between checks for background work.
LOOK_SECONDS: Final = 0.1
_MEBIBYTE: Final = 1 << 20


def leave_process() -> None:
    """Exit immediately, so that no pending reply is sent."""
    os._exit(1)


class AppendOnly:
    """The AOF of one engine. ``log(level, text)`` writes a line."""

    def __init__(
        self,
        engine: Engine,
        snapshots: Snapshots,
        children: Children,
        log: Callable[[str, str], None],
        disk: Disk | None = None,
        give_up: Callable[[], None] = leave_process,
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._snapshots = snapshots
        self._children = children
        self._log = log
        self._disk = disk or Disk()
        self.state = engine.aof
        self.reactor: Reactor | None = None  #: its replies wait for the AOF write
        self.folder = self._make_folder()
        self._held_up = engine.observer.held_up
        self.writer = AofWriter(self._config, self.state, self._disk, log, engine.refresh_calm, give_up, self._held_up)
        self.writer.child_is_working = lambda: children.running is not None
        self._sink: Sink | None = None
        self._preloaded: AofFolder | None = None
        self.backup = self.state.backup = Backup(engine, snapshots, children, self._disk, log)

    def _make_folder(self) -> AofFolder:
        config = self._config
        return AofFolder(Path(config.dir, config.appenddirname), config.appendfilename, self._disk, self._log)

    # ---- at the start

    def open(self) -> None:
        """Determine what to load. Clients get LOADING until ``load`` has finished. Raises LoadFault."""
        config = self._config
        if config.preload_file:
            self._preloaded = preload_source(config.preload_file, Path(config.dir), self._disk, self._log)
            self._log("warning", f"preload-file is set: {config.preload_file} replaces the data, at every start")
        if config.appendonly or self._preloaded is None:
            self.folder.read()
            self.folder.tidy()
        source = self._preloaded or self.folder
        if source.manifest.parts:
            self._engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, source.total_size))
        elif self._snapshots.path.is_file():
            self._log(
                "warning",
                f"appendonly is on and there is no AOF yet: the snapshot {self._snapshots.path} is not loaded. To "
                "keep its keys start without appendonly and switch it on by CONFIG SET.",
            )

    async def load(self) -> None:
        """Load the AOF into the empty databases of the engine. Raises LoadFault."""
        engine = self._engine
        progress = engine.progress
        if not engine.loading or progress is None:
            return
        started = clock.stopwatch()
        gc.disable()  # everything allocated now is long-lived
        try:
            loader = AofLoader(engine, self._preloaded or self.folder, self._disk, self._log, lane=engine.lane)
            for offset in loader.steps(repair=self._preloaded is None):
                progress.loaded = offset
                await trio.lowlevel.checkpoint()
        finally:
            gc.enable()
            gc.freeze()
        engine.snapshots.settled = engine.databases.changes
        engine.end_loading()
        self._log("notice", f"DB loaded from append only file: {clock.stopwatch() - started:.3f} seconds")

    def start(self) -> None:
        """Append to the AOF from now on. Raises LoadFault."""
        try:
            self._start()
        except OSError as error:
            raise LoadFault(f"The AOF in {self.folder.folder} cannot be opened: {error.strerror or error}") from error

    def _start(self) -> None:
        folder = self.folder
        self._disk.make_folder(folder.folder)
        manifest = folder.manifest
        if not manifest.parts or self._preloaded is not None:
            manifest = manifest.rewritten(preamble=self._config.aof_use_rdb_preamble, appending=False)
            assert manifest.base is not None
            self._log("notice", f"Creating AOF base file {manifest.base.name} on server start")
            self._write_base(folder.path(manifest.base), self._base())
        fresh = manifest.current is None
        manifest = manifest.with_increment() if fresh else manifest
        assert manifest.current is not None
        self._log(
            "notice", f"{'Creating' if fresh else 'Opening'} AOF incr file {manifest.current.name} on server start"
        )
        self.writer.open(folder.path(manifest.current))
        if manifest != folder.manifest:
            folder.store(manifest)
        self._drop_history()
        self.state.size = self.state.base_size = folder.total_size
        self.state.enabled = True
        self._record()

    def _record(self) -> None:
        """Record what is propagated from now on, and let replies wait for it."""
        self._stop_recording()
        engine, recorder = self._engine, self.writer.recorder
        if self._config.aof_timestamp_enabled:
            self._sink = self._take_stamped
        else:
            self._sink = recorder.take
            engine.propagation.in_one_go[self._sink] = recorder.take_all
            engine.propagation.encoded[self._sink] = recorder.take_encoded
        engine.sinks.append(self._sink)
        if self.reactor is not None:
            self.reactor.hold_replies(self.writer.commit)

    def _take_stamped(self, database: Database | None, words: list[bytes]) -> None:
        self.writer.recorder.stamp(self._engine.now // 1000)
        self.writer.recorder.take(database, words)

    def _stop_recording(self) -> None:
        if self._sink is not None:
            self._engine.sinks.remove(self._sink)
            self._engine.propagation.in_one_go.pop(self._sink, None)
            self._engine.propagation.encoded.pop(self._sink, None)
            self._sink = None
        if self.reactor is not None:
            self.reactor.hold_replies(None)

    # ---- on and off

    def options_changed(self, names: frozenset[str]) -> None:
        """CONFIG SET has changed options. Raises ReplyError."""
        config, state = self._config, self.state
        if "appendonly" in names and config.appendonly != state.enabled:
            if config.appendonly:
                self._switch_on()
            else:
                self._switch_off()
        elif "dir" in names and state.enabled:
            # The AOF follows the directory: rewrite it at the new location.
            self._switch_off()
            try:
                self._switch_on()
            except ReplyError:
                # Continue at the old location.
                self.state.enabled = self.state.awaiting_base = self.state.scheduled = True
                raise
        elif "appendfsync" in names and state.enabled:
            self.writer.sync_now()
        if "aof-timestamp-enabled" in names and self._sink is not None:
            self._record()
        if "aof-disable-auto-gc" in names and state.enabled and not state.awaiting_base:
            self._drop_history()

    def _switch_on(self) -> None:
        """Enable the AOF. It is valid once its first base is written. Raises ReplyError."""
        state = self.state
        state.enabled = state.awaiting_base = True
        running = self._children.running
        if running is not None and running.kind != REWRITING_CHILD:
            state.scheduled = True
            self._log(
                "warning",
                "AOF was enabled but there is already another background operation. An AOF background was scheduled to "
                "start when possible.",
            )
            return
        if running is not None:
            # A rewrite that started with the AOF off has no record of the writes since.
            self._log(
                "warning",
                "AOF was enabled but there is already an AOF rewriting in background. Stopping background AOF and "
                "starting a rewrite now.",
            )
            self._children.end()
        try:
            self.rewrite()
        except OSError as error:
            state.enabled = state.awaiting_base = False
            self._log(
                "warning",
                "Redis needs to enable the AOF but can't trigger a background AOF rewrite operation. Check the above "
                "logs for more info about the error.",
            )
            raise ReplyError(
                "ERR CONFIG SET failed (possibly related to argument 'appendonly') - Unable to turn on AOF. Check "
                "server logs."
            ) from error

    def _switch_off(self) -> None:
        """Flush, fsync and disable the AOF."""
        self._stop_recording()
        self._end_child()
        state = self.state
        if state.awaiting_base:
            self._give_temporary_up()
        else:
            self.writer.close()
        state.enabled = state.awaiting_base = state.scheduled = False

    def begin_anew(self) -> None:
        """Restart the AOF after a full sync replaced all data, as soon as a child can be forked."""
        self.backup.fail("a full synchronisation replaced the data")
        if self.state.enabled:
            self._switch_off()
            self.state.enabled = self.state.awaiting_base = self.state.scheduled = True

    def _end_child(self) -> None:
        running = self._children.running
        if running is not None and running.kind == REWRITING_CHILD:
            self._children.end()

    def _give_temporary_up(self) -> None:
        self.writer.abandon()
        path = self.folder.path(self.folder.manifest.temporary_increment)
        self._log("notice", f"Removing the temp incr aof file {path.name}")
        self._try_delete(path)

    # ---- rewriting

    def rewrite(self) -> None:
        """Start a rewrite in a child. Logs and raises OSError."""
        self.state.began()
        preamble = self._config.aof_use_rdb_preamble
        try:
            if self.state.awaiting_base:
                self.folder = self._find_folder()
            self._disk.make_folder(self.folder.folder)
            if self.state.enabled:
                self._begin_increment()
            base = self._base()
            child = self._children.start(
                REWRITING_CHILD,
                partial(self._write_in_child, base),
                partial(self._ended, preamble),
                total=base.total,
            )
        except OSError as error:
            self.state.failed()
            if self.state.awaiting_base:
                self._stop_recording()
                self._give_temporary_up()
            self._log("warning", f"Can't rewrite append only file in background: {error.strerror or error}")
            raise
        self._log("notice", f"Background append only file rewriting started by pid {child.pid}")

    def _begin_increment(self) -> None:
        """Append to a new file from now on, which begins where the new base will end. Raises OSError."""
        folder = self.folder
        if self.state.awaiting_base:
            path = folder.path(folder.manifest.temporary_increment)
            self._disk.delete(path)
            self.writer.open(path)
            self._log("notice", f"Creating AOF incr file {path.name} on background rewrite")
            self._record()
            return
        manifest = folder.manifest.with_increment()
        assert manifest.current is not None
        path = folder.path(manifest.current)
        # The next file's data must not reach the disk before the previous file's.
        if not self.writer.sync_now():
            raise OSError(errno.EIO, f"the log cannot be written: {self.state.write_fault or self.state.sync_fault}")
        self._disk.close(self._disk.open_to_append(path))
        try:
            folder.store(manifest)
        except OSError:
            self._try_delete(path)
            raise
        self.writer.open(path)
        self._log("notice", f"Creating AOF incr file {path.name} on background rewrite")

    def _find_folder(self) -> AofFolder:
        """Open the currently configured directory and read its manifest. Raises OSError."""
        folder = self._make_folder()
        try:
            folder.read()
        except LoadFault as fault:
            raise OSError(errno.EIO, str(fault)) from fault
        return folder

    def _base(self) -> Snapshot | CommandSnapshot:
        """All databases as they are now."""
        config = self._config
        if config.aof_use_rdb_preamble:
            return self._snapshots.snapshot(for_log=True)
        seconds = clock.unix_ms() // 1000 if config.aof_timestamp_enabled else None
        return CommandSnapshot(
            self._engine.databases, self._engine.scripts.library_codes(), seconds, self._engine.services.requests()
        )

    def _write_base(self, path: Path, base: Snapshot | CommandSnapshot, report: Report | None = None) -> None:
        """Write a base file. Raises OSError; nothing is left behind then."""
        descriptor = self._disk.open_to_append(path)
        try:
            try:
                os.ftruncate(descriptor, 0)
                chunks = paced(base, self._config.rdb_key_save_delay, report)
                incremental = self._config.aof_rewrite_incremental_fsync
                write_descriptor(descriptor, chunks, sync_every=SYNC_BYTES if incremental else 0)
                self._disk.sync(descriptor)
            finally:
                self._disk.close(descriptor)
        except OSError:
            self._try_delete(path)
            raise

    def _temporary_base(self, pid: int) -> Path:
        return self.folder.path(f"temp-rewriteaof-bg-{pid}.aof")

    def _write_in_child(self, base: Snapshot | CommandSnapshot, report: Report) -> None:
        self._write_base(self._temporary_base(os.getpid()), base, report)

    def _ended(self, preamble: bool, outcome: Outcome) -> None:
        """When the child exits, install its output as the base, or discard it."""
        state = self.state
        temporary = self._temporary_base(outcome.pid)
        ok, reason = outcome.ok, outcome.reason
        if ok:
            self._log("notice", "Background AOF rewrite terminated with success")
            try:
                self._take_over(temporary, preamble)
            except OSError as error:
                ok, reason = False, error.strerror or str(error)
        if ok:
            state.base_size = state.size = self.folder.total_size
            state.awaiting_base = False
        else:
            self._try_delete(temporary)
            if state.awaiting_base:
                self._stop_recording()
                self._give_temporary_up()
            self._log("warning", f"Background AOF rewrite terminated with error: {reason}")
        state.ended(outcome.seconds, outcome.copied, ok=ok, aborted=outcome.aborted)
        if ok:
            self._drop_history()
            self._log("notice", "Background AOF rewrite finished successfully")

    def _take_over(self, temporary: Path, preamble: bool) -> None:
        """Install the child's output as the base. On OSError the AOF is unchanged."""
        folder, state = self.folder, self.state
        manifest = folder.manifest
        if state.awaiting_base:
            manifest = manifest.with_increment()
        manifest = manifest.rewritten(preamble=preamble, appending=state.enabled)
        assert manifest.base is not None
        base = folder.path(manifest.base)
        with clock.measured(self._held_up, "aof-rename"):
            self._disk.rename(temporary, base)
        self._log(
            "notice", f"Successfully renamed the temporary AOF base file {temporary.name} into {manifest.base.name}"
        )
        try:
            if state.awaiting_base:
                self._name_increment(manifest)
            if manifest.current is None:
                folder.keep_base_only(manifest)
            else:
                folder.store(manifest)
        except OSError:
            self._try_delete(base)
            raise

    def _name_increment(self, manifest: Manifest) -> None:
        assert manifest.current is not None
        temporary = manifest.temporary_increment
        with clock.measured(self._held_up, "aof-rename"):
            self._disk.rename(self.folder.path(temporary), self.folder.path(manifest.current))
        self._log(
            "notice", f"Successfully renamed the temporary AOF incr file {temporary} into {manifest.current.name}"
        )

    def _drop_history(self) -> None:
        if not self._config.aof_disable_auto_gc:
            self.folder.drop_history()

    def _try_delete(self, path: Path) -> None:
        try:
            self._disk.delete(path)
        except OSError as error:
            self._log("warning", f"Could not remove {path}: {error.strerror}")

    # ---- in the background

    async def run(self) -> None:
        """Run fsyncs and rewrites when they are due, until cancelled."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.backup.run)
            await repeat(LOOK_SECONDS, lambda: self._look(nursery))

    def _look(self, nursery: trio.Nursery) -> None:
        if self.writer.is_open:
            self.writer.commit()
            if not self.state.syncing:
                nursery.start_soon(self.writer.sync_aside)
        self._consider_rewriting()

    def _consider_rewriting(self) -> None:
        state, config = self.state, self._config
        if self._children.running is not None:
            return
        growth = state.grown(config.auto_aof_rewrite_percentage, config.auto_aof_rewrite_min_size)
        if not state.scheduled and growth is None:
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
        if not state.scheduled:
            self._log("notice", f"Starting automatic rewriting of AOF on {growth}% growth")
        try:
            self.rewrite()
        except OSError:
            pass  # it is in the log and in INFO, and will be tried again

    # ---- commands and shutdown

    def reload(self) -> None:
        """Empty the databases and load the AOF (DEBUG LOADAOF). Raises LoadFault; what was loaded before it stays."""
        engine = self._engine
        if engine.loading:
            raise LoadFault("The AOF cannot be loaded while the data set is loading")
        now = engine.now
        if self.writer.is_open:
            self.writer.sync_now()
        sinks, engine.sinks[:] = engine.sinks[:], []
        try:
            engine.databases.flushed(None)
            for database in engine.databases.opened:
                database.clear()
            self.folder.read()
            progress = LoadProgress(now // 1000, self.folder.total_size)
            engine.begin_loading(progress)
            for progress.loaded in AofLoader(engine, self.folder, self._disk, self._log).steps():
                pass
        finally:
            engine.end_loading()
            engine.sinks[:] = sinks
            engine.begin(now)
        engine.snapshots.settled = engine.databases.changes

    def say_farewell(self, order: Shutdown) -> None:
        """Flush and fsync before shutdown. Raises OSError if the node must not exit now."""
        state = self.state
        running = self._children.running
        if running is not None and running.kind == REWRITING_CHILD:
            if state.awaiting_base and not order.force:
                self._log("warning", "Writing initial AOF, can't exit.")
                raise OSError(errno.EBUSY, "the initial AOF is being written")
            if state.awaiting_base:
                self._log("warning", "Writing initial AOF. Exit anyway.")
            self._log("warning", "There is a child rewriting the AOF. Killing it!")
            self._children.end()
        if state.enabled and self.writer.is_open:
            self._log("notice", "Calling fsync() on the AOF file.")
            self.writer.sync_now()

    def close(self) -> None:
        """Write the remaining records at exit."""
        self.backup.fail("the node shut down")
        self.writer.close()
