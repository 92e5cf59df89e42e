"""The node's append-only file (AOF): loading it at startup, turning it on and off, and closing it.

``shardkv.persist.aof`` makes the decisions, ``aof_writer`` appends, ``aof_syncer`` syncs, and ``aof_rewrite`` rewrites.
"""

import errno
import gc
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final

import trio

from shardkv.config import Config
from shardkv.config.schema import set_failed
from shardkv.engine.engine import Engine
from shardkv.errors import ReplyError
from shardkv.keyspace.database import Database
from shardkv.persist.aof.checksums import RunningChecksum
from shardkv.persist.aof.flushing import ALWAYS, INTERVAL, NEVER
from shardkv.persist.aof.marks import ResumePoint
from shardkv.persist.aof.state import REWRITING_CHILD
from shardkv.persist.loading import LoadProgress
from shardkv.state.replication.propagation import Sink

from ..process import clock
from ..process.periodic import HAS_WORK, UNTIL_WOKEN, Rest, repeat
from ..process.tasks import start_task
from .aof_files import AofFolder
from .aof_history import AofHistory
from .aof_journal import Journal
from .aof_loading import AofLoader
from .aof_name import name_aof
from .aof_rewrite import AofRewriter
from .aof_whole import WholeAof
from .aof_writer import AofWriter
from .backup import Backup
from .durable_files import Disk, lock_path
from .found_files import record_path
from .loading import LoadFault
from .saving_child import Children

if TYPE_CHECKING:
    from ..clients.reactor import Reactor
    from ..process.shutdown import Shutdown
    from .snapshots import Snapshots

#: Seconds between checks for background work.
LOOK_SECONDS: Final = 0.1
#: A start writes this many bytes of a new base before it lets clients and peers have their turns.
_WRITTEN_AT_ONCE: Final = 1 << 20


class AppendOnly:
    """The AOF of one engine. ``log(level, text)`` writes a line."""

    def __init__(
        self,
        engine: Engine,
        snapshots: Snapshots,
        children: Children,
        log: Callable[[str, str], None],
        disk: Disk | None = None,
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._files = snapshots.files
        self._children = children
        self._log = log
        self._disk = disk or Disk()
        self.state = engine.readiness.aof
        self._reactor: Reactor | None = None  #: its replies wait for the AOF write
        record_latency, synced = engine.statistics.instruments.record_latency, engine.replication.propagation.synced
        journal = Journal(lambda: self.folder, self._disk, log)
        self.writer = AofWriter(
            self._config, self.state, synced, journal, self._disk, log, self._faults_changed, record_latency
        )
        self.syncer = self.writer.syncer
        synced.write_aof = self._write_now
        synced.ignores_failure = lambda: engine.readiness.is_replica and self._config.replica_ignore_disk_write_errors
        self.writer.child_is_working = lambda: children.running is not None
        if self._config.cluster_enabled:
            self.writer.position = lambda: (engine.replication.written(), engine.replication.point())
        self.history = self.state.history = AofHistory(engine, lambda: self.folder, self._write_all)
        self._rewriter = AofRewriter(
            engine, snapshots, children, self.writer, self.history, self._disk, log, self._record, self._stop_recording
        )
        self._whole = WholeAof(engine, lambda: self.folder, log)
        self._sink: Sink | None = None
        self.point: ResumePoint | None = None  #: where the loaded files end in the replication stream
        self._timed = False  #: the file may end under a timestamp
        self._files.settle_aof = self._rewriter.installer.finish
        self.backup = self.state.backup = Backup(engine, snapshots, children, self._disk, log)

    @property
    def folder(self) -> AofFolder:
        """The directory of the AOF's files."""
        return self._rewriter.folder

    @property
    def _is_derived(self) -> bool:
        """Whether the node has turned the AOF on or off by itself."""
        return self._config.is_derived(Config.appendonly)

    def serve_with(self, reactor: Reactor) -> None:
        """Let this reactor write the AOF before its replies, and start and finish the syncs."""
        self._reactor = reactor
        reactor.sync_with(self.syncer)
        self.syncer.thread.watch = reactor.await_syncs_at
        if not self._config.cluster_enabled:
            self.syncer.is_only_one_served = lambda: reactor.clients == 1 and not self._engine.readiness.is_replica

    def _faults_changed(self) -> None:
        self._engine.readiness.check_disk()
        self._whole.update()
        if self._reactor is not None:
            self._reactor.wake_jobs()

    def _write_now(self) -> None:
        self.writer.commit()
        if self.syncer.is_due and not (self._reactor is not None and self._reactor.is_in_round):
            self.syncer.start()

    def _write_all(self) -> bool:
        self._rewriter.installer.finish()
        self.writer.commit(force=True)
        return self.writer.has_written_all

    # ---- at the start

    def lock(self) -> None:
        """Keep other nodes from writing the AOF that the options name. Raises LoadFault."""
        if not self.folder.is_locked:
            self._rewriter.folder = self._rewriter.configured_folder()
        try:
            self.folder.lock()
        except OSError as error:
            raise self._cannot_open(error) from error

    def open(self) -> None:
        """Lock the AOF and read its manifest. Raises LoadFault."""
        self.lock()
        self.folder.read()
        self.folder.tidy()

    def begin_loading(self, source: AofFolder) -> None:
        """Clients get LOADING until ``load`` has finished."""
        if source.manifest.parts:
            self._engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, source.total_size))

    async def load(self, source: AofFolder) -> None:
        """Load the node's AOF, or other files, into the empty databases of the engine. Raises LoadFault."""
        engine = self._engine
        progress = engine.readiness.progress
        if not engine.readiness.loading or progress is None:
            return
        started = base_ended = clock.stopwatch()
        base_size = 0 if source.manifest.base is None else source.size(source.manifest.base)
        gc.disable()  # everything allocated now is long-lived
        try:
            loader = AofLoader(engine, source, self._disk, self._log, fast_path=engine.fast_path)
            for offset in loader.steps(repair=source is self.folder):
                progress.loaded = offset
                base_ended = clock.stopwatch() if offset <= base_size else base_ended
                await trio.lowlevel.checkpoint()
            self._timed = loader.timed
        finally:
            gc.enable()
            gc.freeze()
        if source is self.folder:
            self._rewriter.replay_time.begin(clock.stopwatch() - base_ended)
            engine.replication.history.written = loader.marks.written
            self.point, self.writer.checksum = loader.point, loader.checksum
            engine.replication.earlier_copies = self._whole.found_copies(is_intact=loader.point is not None)
        engine.readiness.snapshots.saved_changes = engine.keys.databases.changes
        engine.end_loading()
        self._log("notice", f"DB loaded from append only file: {clock.stopwatch() - started:.3f} seconds")

    async def start(self, *, has_loaded_it: bool) -> None:
        """Append to the AOF from now on. One that was not loaded is written anew, and clients get LOADING if that takes
        a while. Raises LoadFault."""
        engine = self._engine
        try:
            if self._is_derived and not has_loaded_it:
                self._rewriter.open_configured_folder()
                self.folder.tidy()
                if self._files.is_aof_in_snapshot() and not self._config.aof_disable_auto_gc:
                    self.folder.delete_all()  # The disk may have no room for a third copy of the data.
            for size in self._start("on server start", needs_base=not (has_loaded_it and self.folder.manifest.parts)):
                if size > _WRITTEN_AT_ONCE:
                    if not engine.readiness.loading:
                        engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, 0))
                    await trio.lowlevel.checkpoint()
        except OSError as error:
            if not self._is_derived:
                raise self._cannot_open(error) from error
            self._start_later(error)
        if engine.readiness.loading:
            engine.end_loading()

    def _start_later(self, error: OSError) -> None:
        """Serve reads from a full or read-only disk, and let a rewrite begin the AOF when it can."""
        self._log("warning", f"{self._cannot_open(error)}. The node goes on trying.")
        self.writer.abandon()
        self.state.enabled = self.state.awaiting_base = self.state.scheduled = True
        self.state.start_fault = error.strerror or str(error)
        self._faults_changed()

    def _cannot_open(self, error: OSError) -> LoadFault:
        return LoadFault(f"The AOF in {self.folder.folder} cannot be opened: {error.strerror or error}")

    def _start(self, occasion: str, *, needs_base: bool) -> Iterator[int]:
        """Yields the size of the new base while it writes that."""
        folder = self.folder
        manifest = folder.manifest
        if needs_base:
            self._files.before_new_aof()
            self._whole.withdraw()
            self._rewriter.replay_time.begin(0.0)
            manifest = manifest.rewritten(preamble=self._config.aof_use_rdb_preamble, appending=False)
            assert manifest.base is not None
            self._log("notice", f"Creating AOF base file {manifest.base.name} {occasion}")
            checksum, temporary = RunningChecksum(), self._rewriter.temporary_base(os.getpid())
            yield from self._rewriter.write_base(temporary, self._rewriter.new_base(), checksum)
            self._disk.rename(temporary, folder.path(manifest.base))
            self.writer.follow_base(checksum.end_file())
        fresh = manifest.current is None
        manifest = self._rewriter.with_increment(manifest) if fresh else manifest
        assert manifest.current is not None
        self._log("notice", f"{'Creating' if fresh else 'Opening'} AOF incr file {manifest.current.name} {occasion}")
        self.writer.open(folder.path(manifest.current))
        if manifest != folder.manifest:
            folder.store(manifest)
        self._note_files(is_on=True)
        self._files.on_stored()
        self._rewriter.drop_history()
        self.state.size = self.state.base_size = folder.total_size
        self.state.enabled = True
        # A process that was killed leaves its last writes in the kernel's cache.
        if fresh or self.syncer.sync_now():
            self.syncer.confirm_base(self.writer.synced.end_period())
        self._record()
        if not self.history.follow() and self._timed:
            self._begin_timestamps()

    def _begin_timestamps(self) -> None:
        """Show that the commands without a timestamp have run by now."""
        self.history.begin_timestamps()
        self.writer.recorder.stamp(clock.unix_ms() // 1000)
        self._write_now()

    def leave_files(self, *, has_all_writes: bool = True) -> None:
        """Go on without the AOF."""
        if has_all_writes:
            self._note_files(is_on=False)
        self.folder.unlock()

    def _note_files(self, *, is_on: bool) -> None:
        self._files.store(self._files.note_aof(self._engine.keys.databases.changes, is_on=is_on))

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
        self._follow_appendfsync()
        if self._reactor is not None:
            self._reactor.commit_to(self.writer)

    def _follow_appendfsync(self) -> None:
        synced, holds = self.writer.synced, self.state.enabled and self._config.appendfsync == ALWAYS
        if holds != synced.holds:
            synced.holds = holds
            self.writer.faults_changed()

    def role_changed(self) -> None:
        """Follow the ``appendfsync`` of the new role. A promoted node reveals no write before that is on its disk."""
        synced = self.writer.synced
        has_held = synced.holds
        self._follow_appendfsync()
        if synced.holds and not (has_held or self.state.awaiting_base or self.writer.is_paused):
            synced.await_all()
            self.syncer.ask()
            self._write_now()

    def _take_stamped(self, database: Database | None, words: list[bytes]) -> None:
        self.writer.recorder.stamp(self._engine.time.now // 1000)
        self.writer.recorder.take(database, words)

    def _stop_recording(self) -> None:
        if self._sink is not None:
            self._engine.replication.propagation.sinks.remove(self._sink)
            self._engine.replication.propagation.encoded.pop(self._sink, None)
            self._engine.replication.propagation.recorder = self._sink = None
        if self._reactor is not None:
            self._reactor.commit_to(None)

    # ---- on and off

    def options_changed(self, names: frozenset[str]) -> None:
        """CONFIG SET has changed options. Raises ReplyError."""
        config, state = self._config, self.state
        if names & {"appendonly", "dir", "dbfilename", "aof-disable-auto-gc"}:
            self._rewriter.installer.finish()
        if "appendonly" in names and config.appendonly != state.enabled:
            if config.appendonly:
                self._name_if_derived()
                self._switch_on()
            elif self._is_derived:
                self._discard()
            else:
                had_all_writes = not (state.awaiting_base or state.write_fault or state.lasting_fault)
                self.history.before_switch_off()
                self._switch_off()
                self.leave_files(has_all_writes=had_all_writes)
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
            self.syncer.sync_now()
        self._follow_appendfsync()
        self._whole.update()
        if "dbfilename" in names and state.enabled and not state.awaiting_base:
            self._note_files(is_on=True)
        if "aof-timestamp-enabled" in names and self._sink is not None:
            had_timestamps = self._timed
            self._record()
            if self._timed and not had_timestamps:
                self._begin_timestamps()
        if "aof-disable-auto-gc" in names and state.enabled and not state.awaiting_base:
            self._rewriter.drop_history()

    def _name_if_derived(self) -> None:
        """Raises OSError."""
        if self._is_derived:
            self._files.lock.claim()
            name_aof(self._config, self._log)

    def _discard(self) -> None:
        """The node has lost its save points, so it is meant to keep nothing."""
        folder, has_files = self.folder, not self.state.awaiting_base
        self._log("warning", "Without save points this node ends its AOF and deletes it. appendonly yes keeps an AOF.")
        self._switch_off()
        try:
            if has_files:
                self._delete_with_manifest()
        except OSError as error:
            self._log("warning", f"The AOF in {folder.folder} cannot be deleted: {error.strerror}")
            self._note_files(is_on=False)
        if folder.is_locked:
            folder.delete(lock_path(folder.path(folder.manifest.name)))
        folder.unlock()
        with suppress(OSError):  # Other nodes may have files there.
            folder.folder.rmdir()

    def _delete_with_manifest(self) -> None:
        """On OSError nothing is changed."""
        folder = self.folder
        if folder.empty() and not self.state.enabled:
            folder.delete(folder.path(folder.manifest.file_name))
            folder.delete(record_path(self._config))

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
        state.enabled = self._config.appendonly  # Once that is off, WAITAOF gets an error as in Redis, and no fsync.
        state.start_fault = ""
        if state.awaiting_base:
            self._rewriter.discard_temporary()
        if wait:
            self.writer.close()
        else:
            self.writer.retire()
        state.enabled = state.awaiting_base = state.scheduled = False
        self._follow_appendfsync()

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
        self._files.data_replaced()
        if self.state.enabled:
            self._switch_off(wait=False)
            self.state.enabled = self.state.awaiting_base = self.state.scheduled = True
            self._follow_appendfsync()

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
        if self.folder.is_locked:
            self._delete_with_manifest()
        self.history.before_reset()
        self._restart("the node was reset")

    def begin_anew(self) -> None:
        """Give a node without keys a new AOF at once, so that its next write is in it."""
        if not self.state.enabled:
            return
        try:
            for _ in self._start("after a reset", needs_base=True):
                pass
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
            if self._reactor is not None:
                start_task(nursery, "Reading the history", self.history.run, self._reactor.flush_woken)
            await repeat(LOOK_SECONDS, lambda: self._run_due(nursery), self._rest)

    def _run_due(self, nursery: trio.Nursery) -> None:
        if self.writer.is_open:
            self.writer.note_offset()
            self.writer.commit()
            self.syncer.confirm_if_clean()
        self._whole.update()
        self.syncer.do_routine()
        self._rewriter.start_if_due(nursery)

    def _rest(self) -> Rest:
        """The first write after a pause is synced at once, and later ones a second after that."""
        writer = self.writer
        if writer.is_behind:
            return HAS_WORK
        if self._rewriter.is_wanted():
            return Rest(every=0.0)
        if not writer.is_open:
            return UNTIL_WOKEN
        if self._config.appendfsync == NEVER:
            return Rest(under_requests=INTERVAL)
        if (left := writer.flushing.next_sync - clock.stopwatch()) > 0:
            return Rest(left)
        return Rest(under_requests=0.0) if self.syncer.is_clean else Rest(every=0.0)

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
            self.syncer.sync_now()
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
        # A replica's data is its primary's, and it does not count as a copy before it has an AOF. A node that has
        # derived its AOF saves a snapshot.
        if is_first and not (self._is_derived or order.force or self._engine.readiness.is_replica):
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
            self.syncer.sync_now()

    def close(self) -> None:
        """Write the remaining records at exit."""
        self.backup.fail("the node shut down")
        self.writer.synced.on_progress = self.writer.synced.on_loss = lambda: None  # The clients are gone.
        self.writer.note_offset()
        self._whole.close(self.syncer.sync_now)
        self.writer.close()
        self.folder.unlock()
