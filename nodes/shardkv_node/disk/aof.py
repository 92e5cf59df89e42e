"""The node's append-only file (AOF): loading it at startup, turning it on and off, and closing it.

``shardkv.persist.aof`` makes the decisions, ``aof_writer`` appends and fsyncs, and ``aof_rewrite`` rewrites.
"""

from __future__ import annotations

import errno
import gc
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.config.schema import set_failed
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.persist.aof.flushing import EVERYSEC, INTERVAL
from shardkv.persist.aof.marks import ResumePoint
from shardkv.persist.aof.state import REWRITING_CHILD
from shardkv.persist.loading import LoadProgress
from shardkv.state.replication.propagation import Sink

from ..process import clock
from ..process.logs import exit_process
from ..process.periodic import HAS_WORK, UNTIL_WOKEN, Rest, repeat, this_task_is_routine, wake_jobs
from ..process.tasks import start_task
from .aof_files import AofFolder, preload_source
from .aof_loading import AofLoader
from .aof_rewrite import AofRewriter
from .aof_writer import AofWriter
from .backup import Backup
from .durable_files import Disk
from .loading import LoadFault
from .saving_child import Children

if TYPE_CHECKING:
    from ..clients.reactor import Reactor
    from ..process.shutdown import Shutdown
    from .snapshots import Snapshots

#: Seconds between checks for background work.
LOOK_SECONDS: Final = 0.1
#: The time that the task of an fsync may take to begin.
_START_SECONDS: Final = 0.01


class AppendOnly:
    """The AOF of one engine. ``log(level, text)`` writes a line."""

    def __init__(
        self,
        engine: Engine,
        snapshots: Snapshots,
        children: Children,
        log: Callable[[str, str], None],
        disk: Disk | None = None,
        on_fatal: Callable[[], None] = exit_process,
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._snapshots = snapshots
        self._children = children
        self._log = log
        self._disk = disk or Disk()
        self.state = engine.readiness.aof
        self.reactor: Reactor | None = None  #: its replies wait for the AOF write
        record_latency, synced = engine.statistics.instruments.record_latency, engine.replication.propagation.synced
        self.writer = AofWriter(
            self._config, self.state, synced, self._disk, log, engine.readiness.check_disk, on_fatal, record_latency
        )
        self.writer.child_is_working = lambda: children.running is not None
        if self._config.cluster_enabled:
            self.writer.position = lambda: (engine.replication.written(), engine.replication.point())
        self._next_sync_at = 0.0
        self._rewriter = AofRewriter(
            engine, snapshots, children, self.writer, self._disk, log, self._record, self._stop_recording
        )
        self._sink: Sink | None = None
        self.point: ResumePoint | None = None  #: where the loaded files end in the replication stream
        self._timed = False  #: the file may end under a timestamp
        self._preloaded: AofFolder | None = None
        self.backup = self.state.backup = Backup(engine, snapshots, children, self._disk, log)

    @property
    def folder(self) -> AofFolder:
        """The directory of the AOF's files."""
        return self._rewriter.folder

    # ---- at the start

    def open(self) -> None:
        """Determine what to load. Clients get LOADING until ``load`` has finished. Raises LoadFault."""
        config = self._config
        if config.preload_file:
            self._preloaded = preload_source(config.preload_file, Path(config.dir), self._disk, self._log)
            self._log("warning", f"preload-file is set: {config.preload_file} replaces the data, at every start")
        if config.appendonly or self._preloaded is None:
            try:
                self.folder.lock()
            except OSError as error:
                raise self._cannot_open(error) from error
            self.folder.read()
            self.folder.tidy()
        source = self._preloaded or self.folder
        if source.manifest.parts:
            self._engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, source.total_size))
        elif self._snapshots.path.is_file():
            self._log(
                "warning",
                f"appendonly is on and there is no AOF yet: the snapshot {self._snapshots.path} is not loaded. To "
                "keep its keys, start without appendonly and enable it with CONFIG SET.",
            )

    async def load(self) -> None:
        """Load the AOF into the empty databases of the engine. Raises LoadFault."""
        engine = self._engine
        progress = engine.readiness.progress
        if not engine.readiness.loading or progress is None:
            return
        started = clock.stopwatch()
        gc.disable()  # everything allocated now is long-lived
        try:
            loader = AofLoader(
                engine, self._preloaded or self.folder, self._disk, self._log, fast_path=engine.fast_path
            )
            for offset in loader.steps(repair=self._preloaded is None):
                progress.loaded = offset
                await trio.lowlevel.checkpoint()
            self._timed = loader.timed
        finally:
            gc.enable()
            gc.freeze()
        if self._preloaded is None:
            engine.replication.history.written = loader.marks.written
            self.point, self.writer.checksum = loader.point, loader.checksum
        engine.readiness.snapshots.saved_changes = engine.keys.databases.changes
        engine.end_loading()
        self._log("notice", f"DB loaded from append only file: {clock.stopwatch() - started:.3f} seconds")

    def start(self) -> None:
        """Append to the AOF from now on. Raises LoadFault."""
        try:
            self._start("on server start")
        except OSError as error:
            raise self._cannot_open(error) from error

    def _cannot_open(self, error: OSError) -> LoadFault:
        return LoadFault(f"The AOF in {self.folder.folder} cannot be opened: {error.strerror or error}")

    def _start(self, occasion: str) -> None:
        folder = self.folder
        manifest = folder.manifest
        if not manifest.parts or self._preloaded is not None:
            manifest = manifest.rewritten(preamble=self._config.aof_use_rdb_preamble, appending=False)
            assert manifest.base is not None
            self._log("notice", f"Creating AOF base file {manifest.base.name} {occasion}")
            self.writer.follow_base(self._rewriter.write_base(folder.path(manifest.base), self._rewriter.new_base()))
        fresh = manifest.current is None
        manifest = manifest.with_increment() if fresh else manifest
        assert manifest.current is not None
        self._log("notice", f"{'Creating' if fresh else 'Opening'} AOF incr file {manifest.current.name} {occasion}")
        self.writer.open(folder.path(manifest.current))
        if manifest != folder.manifest:
            folder.store(manifest)
        self._rewriter.drop_history()
        self.state.size = self.state.base_size = folder.total_size
        self.state.enabled = True
        # A process that was killed leaves its last writes in the kernel's cache.
        if fresh or self.writer.sync_now():
            self.writer.synced.confirm_base(self.writer.synced.end_period())
        self._record()

    def _record(self) -> None:
        """Record what is propagated from now on, and let replies wait for it."""
        self._stop_recording()
        engine, recorder = self._engine, self.writer.recorder
        timed_before, self._timed = self._timed, self._config.aof_timestamp_enabled
        if timed_before and not self._timed:
            recorder.end_stamps(clock.unix_ms() // 1000)
        if self._timed:
            self._sink = self._take_stamped
        else:
            self._sink = recorder.take
            engine.replication.propagation.encoded[self._sink] = recorder.take_encoded
            engine.replication.propagation.recorder = recorder
        engine.replication.propagation.sinks.append(self._sink)
        if self.reactor is not None:
            self.reactor.commit_to(self.writer)

    def _take_stamped(self, database: Database | None, words: list[bytes]) -> None:
        self.writer.recorder.stamp(self._engine.time.now // 1000)
        self.writer.recorder.take(database, words)

    def _stop_recording(self) -> None:
        if self._sink is not None:
            self._engine.replication.propagation.sinks.remove(self._sink)
            self._engine.replication.propagation.encoded.pop(self._sink, None)
            self._engine.replication.propagation.recorder = self._sink = None
        if self.reactor is not None:
            self.reactor.commit_to(None)

    # ---- on and off

    def options_changed(self, names: frozenset[str]) -> None:
        """CONFIG SET has changed options. Raises ReplyError."""
        config, state = self._config, self.state
        if names & {"appendonly", "dir", "aof-disable-auto-gc"}:
            self._rewriter.installer.finish()
        if "appendonly" in names and config.appendonly != state.enabled:
            if config.appendonly:
                self._switch_on()
            else:
                self._switch_off()
                self.folder.unlock()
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
            self._rewriter.drop_history()

    def _switch_on(self) -> None:
        """Enable the AOF. It is valid once its first base is written. Raises ReplyError."""
        state, running = self.state, self._children.running
        if running is not None and running.kind != REWRITING_CHILD:
            state.enabled = state.awaiting_base = state.scheduled = True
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
            self._rewriter.abort()
        state.enabled = state.awaiting_base = True
        try:
            self.rewrite()
        except OSError as error:
            state.enabled = state.awaiting_base = False
            self.folder.unlock()
            self._log(
                "warning",
                "Redis needs to enable the AOF but can't trigger a background AOF rewrite operation. Check the above "
                "logs for more info about the error.",
            )
            raise set_failed("appendonly", "Unable to turn on AOF. Check server logs.") from error

    def _switch_off(self, *, wait: bool = True) -> None:
        """Flush, fsync and disable the AOF. Without ``wait``, a thread does the fsync."""
        self._stop_recording()
        self._rewriter.abort()
        state = self.state
        if state.awaiting_base:
            self._rewriter.discard_temporary()
        elif wait:
            self.writer.close()
        else:
            self.writer.retire()
        state.enabled = state.awaiting_base = state.scheduled = False

    def current_files(self) -> list[Path]:
        """Append what is recorded, and return the manifest with its files. There are none unless they hold the data."""
        self._rewriter.installer.finish()
        if not self.state.enabled or self.state.awaiting_base:
            return []
        self.writer.commit()
        return self.folder.files

    def restart_after_sync(self) -> None:
        """Restart the AOF as soon as a child can be forked: a full sync has replaced all data."""
        self._restart("a full sync replaced the data")

    def _restart(self, reason: str) -> None:
        self.backup.fail(reason)
        if self.state.enabled:
            self._switch_off(wait=False)
            self.state.enabled = self.state.awaiting_base = self.state.scheduled = True

    # ---- CLUSTER RESET

    @contextmanager
    def stored_files(self) -> Iterator[list[Path]]:
        """Lock the folder, and give the files that a start with ``appendonly yes`` would load. They may be left from a
        time when the AOF was on. Raises OSError."""
        self._rewriter.abort()
        state = self.state
        try:
            if state.awaiting_base:
                self._rewriter.open_configured_folder()
            elif state.enabled:
                self.writer.commit(force=True)
            elif os.path.isdir(Path(self._config.dir, self._config.appenddirname)):
                self._open_unused_folder()
            yield self.folder.files if self.folder.is_locked else []
        finally:
            if not state.enabled:
                self.folder.unlock()

    def _open_unused_folder(self) -> None:
        try:
            self._rewriter.open_configured_folder()
        except OSError as error:  # Another node is writing this AOF, or no node could load it.
            self.folder.unlock()
            self._log("warning", f"The unused AOF in {self.folder.folder} is left as it is: {error.strerror}")

    def delete_files(self) -> None:
        """Delete the files of ``stored_files``, inside its block. Unless ``begin_anew`` follows, a rewrite replaces
        them. On OSError nothing is changed."""
        folder = self.folder
        if folder.is_locked and folder.empty() and not self.state.enabled:
            folder.delete(folder.path(folder.manifest.file_name))
        self._restart("the node was reset")

    def begin_anew(self) -> None:
        """Give a node without keys a new AOF at once, so that its next write is in it."""
        if not self.state.enabled:
            return
        try:
            self._start("after a reset")
        except OSError as error:
            self._log("warning", f"{self._cannot_open(error)}. A rewrite will try again.")
        else:
            self.state.awaiting_base = self.state.scheduled = False

    # ---- in the background

    async def run(self) -> None:
        """Run fsyncs and rewrites when they are due, until cancelled."""
        async with trio.open_nursery() as nursery:
            start_task(nursery, "Installing a rewritten AOF", self._rewriter.installer.run, vital=True)
            start_task(nursery, "BACKUP", self.backup.run)
            await repeat(LOOK_SECONDS, lambda: self._run_due(nursery), self._rest)

    def _run_due(self, nursery: trio.Nursery) -> None:
        if self.writer.is_open:
            self.writer.note_offset()
            self.writer.commit()
            self.writer.confirm_if_clean()
        if self.writer.needs_sync:
            self._next_sync_at = clock.stopwatch() + INTERVAL + _START_SECONDS
            start_task(nursery, "Syncing the AOF", self._sync, vital=True)
        self._rewriter.start_if_due(nursery)

    async def _sync(self) -> None:
        this_task_is_routine()
        await self.writer.sync_in_background()
        if self.writer.is_behind or self.state.scheduled:
            wake_jobs()

    def _rest(self) -> Rest:
        """Under ``everysec``, the first write after a pause is synced at once, and later ones a second after that."""
        writer = self.writer
        if writer.is_behind:
            return HAS_WORK
        if self._rewriter.is_wanted():
            return Rest(every=0.0)
        if not writer.is_open:
            return UNTIL_WOKEN
        if self._config.appendfsync != EVERYSEC:
            return Rest(under_requests=INTERVAL)
        if (left := self._next_sync_at - clock.stopwatch()) > 0:
            return Rest(left)
        return Rest(every=0.0) if writer.flushing.synced != writer.flushing.size else Rest(under_requests=0.0)

    # ---- commands and shutdown

    def rewrite(self) -> None:
        """Start a rewrite in a child (BGREWRITEAOF). Logs and raises OSError."""
        self._rewriter.start()

    def reload(self) -> None:
        """Empty the databases and load the AOF (DEBUG LOADAOF). Raises LoadFault; what was loaded before it stays."""
        engine = self._engine
        if engine.readiness.loading:
            raise LoadFault("The AOF cannot be loaded while the data set is loading")
        now = engine.time.now
        self._rewriter.installer.finish()
        if self.writer.is_open:
            self.writer.sync_now()
        sinks, engine.replication.propagation.sinks[:] = engine.replication.propagation.sinks[:], []
        try:
            engine.keys.flushed(None)
            engine.scripts.flush_functions()
            engine.sharding.revisions.clear()
            engine.sharding.ledger.replace()
            for database in engine.keys.databases.opened:
                database.clear()
            self.folder.read()
            progress = LoadProgress(now // 1000, self.folder.total_size)
            engine.begin_loading(progress)
            for progress.loaded in AofLoader(engine, self.folder, self._disk, self._log).steps():
                pass
        finally:
            engine.end_loading()
            engine.replication.propagation.sinks[:] = sinks
            engine.time.begin(now)
        engine.readiness.snapshots.saved_changes = engine.keys.databases.changes

    def refuse_shutdown(self, order: Shutdown) -> None:
        """Raise OSError if the node must not exit now."""
        running = self._children.running
        is_first = running is not None and running.kind == REWRITING_CHILD and self.state.awaiting_base
        # A replica's data is its primary's, and it does not count as a copy before it has an AOF.
        if is_first and not (order.force or self._engine.readiness.is_replica):
            self._log("warning", "Writing initial AOF, can't exit.")
            raise OSError(errno.EBUSY, "the initial AOF is being written")

    def before_shutdown(self, order: Shutdown) -> None:
        """Flush and fsync before shutdown."""
        state = self.state
        running = self._children.running
        if running is not None and running.kind == REWRITING_CHILD:
            if state.awaiting_base:
                self._log("warning", "Writing initial AOF. Exit anyway.")
            self._log("warning", "There is a child rewriting the AOF. Killing it!")
        self._rewriter.abort()
        if state.enabled and self.writer.is_open:
            self._log("notice", "Calling fsync() on the AOF file.")
            self.writer.sync_now()

    def close(self) -> None:
        """Write the remaining records at exit."""
        self.backup.fail("the node shut down")
        self.writer.note_offset()
        self.writer.close()
        self.folder.unlock()
