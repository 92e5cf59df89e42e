"""The node's snapshots: SAVE, BGSAVE, save points, and loading at startup.

``shardkv.persist.snapshots.SnapshotState`` keeps the state and decides when to save; this module does the I/O.
"""

import gc
import os
from collections.abc import Callable, Iterable
from functools import partial
from math import inf
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, Final

import trio

from shardkv.cluster.migration import slot_state
from shardkv.config.redaction import redact
from shardkv.engine.engine import Engine
from shardkv.engine.replication.snapshot_writes import SnapshotWrites
from shardkv.keyspace.database import Database
from shardkv.persist.aof.rewriting import CommandSnapshot
from shardkv.persist.loading import LoadProgress
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.writer import Snapshot
from shardkv.state.replication.shutdown import saves_at_shutdown
from shardkv.state.sharding import ledger
from shardkv.state.sharding.revisions import FIELD
from shardkv.state.versions import REDIS_VERSION

from .. import platforms
from ..process import clock, process
from ..process.logs import exit_process
from ..process.periodic import HAS_WORK, UNTIL_WOKEN, Rest, repeat
from .data_folder import why_unwritable
from .durable_files import Unsynced, delete, delete_leftovers, discard, sync_folder
from .loading import (
    STEP_BYTES,
    LoadFault,
    database_finder,
    load_aside,
    load_steps,
    log_repairs,
    number,
    open_snapshot,
    restore_definitions,
    size_of,
    stored_revisions,
)
from .own_files import OwnFiles, SnapshotReplacement
from .saving_child import Children, Outcome, Report
from .snapshot_files import temporary_path, write_file

if TYPE_CHECKING:
    from ..process.shutdown import Shutdown

#: Seconds between checks whether a snapshot is due.
LOOK_SECONDS: Final = 0.1
_MEBIBYTE: Final = 1 << 20

type Remarks = Iterable[tuple[bytes, bytes]]


def no_aux_fields() -> Remarks:
    """No AUX fields."""
    return ()


class Snapshots:
    """Saves and loads the databases of one engine. ``log(level, text)`` writes a line."""

    def __init__(self, engine: Engine, files: OwnFiles, children: Children, log: Callable[[str, str], None]) -> None:
        self._engine = engine
        self.files = files
        self._config = engine.config
        self._children = children
        self._log = log
        self.state = engine.readiness.snapshots
        self.replication_remarks: Callable[[], Remarks] = no_aux_fields
        """Returns a snapshot's replication AUX fields (``repl-id`` ...)."""
        self.remarks: dict[bytes, bytes] = {}  #: the AUX fields of the last file loaded
        #: the expired keys of that file that were not loaded; None if it is not known which keys were left out
        self.left_out: list[tuple[int, bytes]] | None = []
        self._file: BinaryIO | None = None

    # ---- saving

    @property
    def path(self) -> Path:
        """The file on disk."""
        return self.files.snapshot_path

    def snapshot(
        self,
        *,
        for_aof: bool = False,
        without_data: bool = False,
        without_functions: bool = False,
        valkey: bool = False,
    ) -> Snapshot:
        """All databases as they are now, to be written at once or in a child. ``for_aof``: as the base of the AOF. A
        part may be left out, for clients that ask for it. ``valkey``: for replicas of that kind."""
        config = self._config
        remarks = [
            (b"redis-ver", REDIS_VERSION.encode()),
            (b"redis-bits", b"64"),
            (b"ctime", b"%d" % (clock.unix_ms() // 1000)),
            (b"used-mem", b"%d" % platforms.resident_bytes()),
            *self.replication_remarks(),
            (b"aof-base", b"%d" % for_aof),
        ]
        revisions = self._engine.sharding.revisions
        if revisions and not without_data:
            remarks.append((FIELD, revisions.packed(clock.unix_ms())))
        if self._engine.sharding.ledger and not without_data:
            remarks.append((ledger.FIELD, self._engine.sharding.ledger.packed()))
        if (state := self._engine.sharding.slot_state) is not None and not without_data:
            remarks.append((slot_state.FIELD, state.packed()))
        databases = [] if without_data else self._engine.keys.databases
        libraries = [] if without_functions else self._engine.scripts.library_codes()
        stepwise = config.rdb_key_save_delay != 0
        records = () if without_data else self._engine.keys.services.records()
        return Snapshot(
            databases,
            config,
            clock.unix_ms(),
            remarks,
            libraries,
            module_data=records,
            stepwise=stepwise,
            valkey=valkey,
        )

    def save(self) -> None:
        """Save synchronously. Raises OSError."""
        changes = self._engine.keys.databases.changes
        try:
            self._write(self.snapshot(), self.files.replace_snapshot())
        except OSError as error:
            self.state.failed(clock.unix_ms() // 1000)
            self._engine.readiness.check_disk()
            self._log_failure(error)
            raise
        self.files.snapshot_stored(self.path, changes)
        self.state.stored(clock.unix_ms() // 1000, changes)
        self._engine.readiness.check_disk()
        self._log("notice", "DB saved on disk")

    def save_in_background(self, done: Callable[[Outcome], None] | None = None) -> None:
        """Start saving in a child. ``done`` gets the outcome after the state is updated. Raises OSError."""
        now, changes = clock.unix_ms() // 1000, self._engine.keys.databases.changes
        self.state.began(now, changes)
        self.state.saves += 1
        step = ""
        try:
            snapshot, replacement, step = self.snapshot(), self.files.replace_snapshot(), "fork: "
            child = self._children.start(
                "rdb",
                partial(self._write, snapshot, replacement),
                partial(self._ended, replacement.path, changes, done),
                total=snapshot.total,
            )
        except OSError as error:
            self.state.ended(now, 0, 0, ok=False)
            self._engine.readiness.check_disk()
            self._log("warning", f"Can't save in background: {step}{error.strerror}")
            raise
        self._log("notice", f"Background saving started by pid {child.pid}")

    def _write(self, snapshot: Snapshot, replacement: SnapshotReplacement, report: Report | None = None) -> None:
        def check() -> None:
            if report is not None:
                report.check_parent()
            replacement.announce(temporary_path(replacement.path, os.getpid()))

        chunks = paced(snapshot, self._config.rdb_key_save_delay, report)
        try:
            write_file(replacement.path, chunks, incremental=self._config.rdb_save_incremental_fsync, check=check)
        except Unsynced:
            self.files.know_snapshot(replacement.path)
            raise
        replacement.confirm()

    def _ended(self, path: Path, changes: int, done: Callable[[Outcome], None] | None, outcome: Outcome) -> None:
        now = clock.unix_ms() // 1000
        self.state.ended(now, outcome.seconds, outcome.copied, ok=outcome.ok, aborted=outcome.aborted)
        self._engine.readiness.check_disk()
        if outcome.ok:
            self.files.snapshot_stored(path, changes)
            delete_leftovers()
            copied = outcome.copied // _MEBIBYTE
            self._log("notice", f"Fork CoW for RDB: current {copied} MB, peak {copied} MB, average {copied} MB")
            self._log("notice", "Background saving terminated with success")
        else:
            self.files.know_snapshot(path)  # The child may have renamed its file.
            with clock.measured(self._engine.statistics.instruments.record_latency, "rdb-unlink-temp-file"):
                discard(temporary_path(path, outcome.pid))
            self._log("warning", f"Background saving error: {outcome.reason}")
        if done is not None:
            done(outcome)

    def check_folder(self) -> None:
        """Refuse writes from now on if the node should save them and cannot. It starts all the same, because it may be
        meant to serve a snapshot from a read-only folder."""
        config, state = self._config, self.state
        reason = why_unwritable(Path(config.dir)) if config.save or config.appendonly else ""
        if reason and not state.is_unwritable:
            self._log("warning", f"WARNING {reason}")
        state.is_unwritable, state.last_try = bool(reason), clock.unix_ms() // 1000
        self._engine.readiness.check_disk()

    def options_changed(self, names: frozenset[str]) -> None:
        """CONFIG SET has changed options."""
        if names & {"dir", "save"}:
            self.check_folder()

    def _log_failure(self, error: OSError) -> None:
        self._log("warning", f"Failed saving the DB to {self.path}: {error.strerror or error}")

    def emptied(self) -> bool:
        """See ``shardkv.state.world.World``."""
        if self._engine.readiness.loading:
            return False  # The AOF that is being loaded has later writes, and so may the snapshot.
        self._end_saving()
        self.files.data_replaced()  # The change counter does not show that yet.
        return bool(self._config.save) and self.save_if_possible()

    def _end_saving(self) -> None:
        if self._children.running is not None and self._children.running.kind == "rdb":
            self._children.end()

    def save_if_possible(self) -> bool:
        """Save synchronously, and return whether that has worked. The log has the reason if not."""
        try:
            self.save()
        except OSError:
            return False
        return True

    def stored_files(self) -> list[Path]:
        """The snapshot on disk, if there is one."""
        return [self.path] * os.path.isfile(self.path)

    def delete_file(self) -> None:
        """Delete the snapshot durably, and end a save that would bring it back. Raises OSError."""
        self._end_saving()
        for path in self.stored_files():
            delete(path)
            sync_folder(path.parent)

    async def run(self) -> None:
        """Save when a save point or BGSAVE SCHEDULE asks for it, until cancelled."""
        await repeat(LOOK_SECONDS, self._look, self._rest)

    def _rest(self) -> Rest:
        """A save point whose time has passed waits only for changes."""
        state = self.state
        if self._children.running is not None:
            return UNTIL_WOKEN
        if state.scheduled or (self._config.save and state.is_failing):
            return HAS_WORK
        if not self._config.save:
            return UNTIL_WOKEN
        left = [state.last_save + seconds + 1 - clock.unix_ms() / 1000 for seconds, _ in self._config.save]
        soonest = min((seconds for seconds in left if seconds > 0), default=inf)
        if self._engine.keys.databases.changes == state.saved_changes:
            return Rest(soonest, under_requests=0.0 if min(left) <= 0 else 1.0)
        # The period notices a step of the wall clock.
        return Rest(soonest, every=1.0, under_requests=0.0 if min(left) <= 0 else inf)

    def _look(self) -> None:
        if self._children.running is not None:
            return
        now = clock.unix_ms() // 1000
        rule = self.state.wanted(now, self._engine.keys.databases.changes, self._config.save)
        if rule is not None:
            seconds, changes = rule
            self._log("notice", f"{changes} changes in {seconds} seconds. Saving...")
        elif not self.state.due(now) and not self._can_try_again(now):
            return
        try:
            self.save_in_background()
        except OSError:
            pass  # it is in the log and in INFO, and will be tried again

    def _can_try_again(self, now: int) -> bool:
        """While writes are refused no save point is reached, so the node must find out by itself when it can save."""
        if not (self._config.save and self.state.is_retry_due(now)):
            return False
        self.check_folder()
        return not (self.state.ok or self.state.is_unwritable)

    def before_shutdown(self, order: Shutdown) -> None:
        """Save the final snapshot at shutdown, if one is required. Raises OSError."""
        child = self._children.running
        if child is not None:
            self._log("warning", f"There is a child saving ({child.kind}). Killing it!")
            self._children.end()
        if not saves_at_shutdown(self._config, order.save) or self._engine.readiness.loading:
            return
        self._log("notice", "Saving the final RDB snapshot before exiting.")
        try:
            with process.forced_exit_on_sigint(heard=self._engine.replication.stopping.by_signal):
                self.save()
        except process.ForcedExit:
            discard(temporary_path(self.path, os.getpid()))  # a signal can also arrive outside the file's ``with``
            self._log("warning", "You insist... exiting now.")
            exit_process()
        except OSError:
            if not order.force:
                self._log("warning", "Error trying to save the DB, can't exit.")
                raise
            self._log("warning", "Error trying to save the DB. Exit anyway.")

    # ---- loading

    def open(self) -> None:
        """Open the file if it exists. Clients get LOADING until ``load`` has finished. Raises LoadFault."""
        self._file = open_snapshot(self.path) if self._config.dbfilename else None
        if self._file is not None:
            self._engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, size_of(self._file)))

    async def load(self) -> None:
        """Load the file that was opened into the empty databases of the engine. Raises LoadFault."""
        file, engine = self._file, self._engine
        if file is None:
            return
        started = clock.stopwatch()
        with file:
            gc.disable()  # everything allocated now is long-lived
            try:
                loader = await self._load_slowly(file)
            finally:
                gc.enable()
                gc.freeze()
        engine.sharding.revisions.saved_at = stored_revisions(loader).saved_at
        engine.end_loading()
        self._loaded(loader)
        self._log("notice", f"DB loaded from disk: {clock.stopwatch() - started:.3f} seconds")

    async def _load_slowly(self, file: BinaryIO) -> RdbLoader:
        """Load in steps between which clients are served."""
        engine, config, progress = self._engine, self._config, self._engine.readiness.progress
        assert progress is not None
        find = database_finder(config.databases, engine.keys.databases.open)
        # Only a standalone primary is sure to serve these data as they are, so only it leaves out expired keys.
        is_standalone_primary = not config.cluster_enabled and not engine.replication.is_replica
        # Replicas can resume from the snapshot's offset if they are sent deletions for its expired keys, provided these
        # fit in the backlog.
        remembered = config.repl_backlog_size
        loader = RdbLoader(
            config,
            find,
            clock.unix_ms(),
            keep_expired=not is_standalone_primary,
            size=progress.total,
            remembered_max=remembered,
            run_write=SnapshotWrites(self._engine).run,
        )
        keys = 0
        step = min(STEP_BYTES, config.loading_process_events_interval_bytes)
        for offset in load_steps(file, loader, self.path, step):
            progress.loaded = offset
            progress.used_memory = number(loader.remarks.get(b"used-mem")) or 0
            await trio.sleep(pause(config.key_load_delay, loader.keys - keys))
            keys = loader.keys
        self._restore_definitions(loader)
        return loader

    def _restore_definitions(self, loader: RdbLoader, *, flush: bool = True, replace: bool = False) -> None:
        try:
            restore_definitions(self._engine, loader, flush=flush, replace=replace)
        except RdbFault as fault:
            raise LoadFault(f"The snapshot {self.path} cannot be loaded: {fault}") from None

    def reload(self, *, flush: bool, merge: bool) -> None:
        """See ``shardkv.state.world.World``. Raises LoadFault."""
        engine = self._engine
        is_replicated = engine.replication.is_replica or engine.replication.history.backlog is not None
        loader, found = load_aside(
            self.path,
            self._config,
            engine.time.now,
            engine.sharding.served,
            keep_expired=is_replicated,
            on_open=engine.keys.memory.adopt,
        )
        if not flush and not merge:
            self._refuse_known(found)
        self._restore_definitions(loader, flush=flush, replace=merge)
        engine.keys.flushed(None)
        if flush:
            for database in engine.keys.databases.opened:
                database.clear()
        for index, database in found.items():
            target = engine.keys.databases.open(index)
            if flush:
                target.take_over(database)
            else:
                target.merge(database)
        engine.keys.services.loaded()
        self._loaded(loader)

    def _refuse_known(self, found: dict[int, Database]) -> None:
        for index, database in found.items():
            known = self._engine.keys.databases.open(index)
            for key in database:
                if known.get(key) is not None:
                    shown = redact(self._engine.config, repr(key[:64]))
                    raise LoadFault(f"The key {shown} of the snapshot {self.path} is in database {index} already")

    def _loaded(self, loader: RdbLoader) -> None:
        state, remarks = self.state, loader.remarks
        state.loaded_keys, state.expired_keys = loader.keys, loader.expired
        state.saved_changes = self._engine.keys.databases.changes
        self.files.know_snapshot(self.path, state.saved_changes)
        self.remarks = remarks
        is_known = len(loader.left_out) == loader.expired and not loader.reader.importing
        self.left_out = loader.left_out if is_known else None
        log_repairs(loader, f"The snapshot {self.path}", self._log)
        version = remarks.get(b"redis-ver", b"?").decode("utf-8", "backslashreplace")
        self._log("notice", f"Loading RDB produced by version {version}")
        if (made := number(remarks.get(b"ctime"))) is not None:
            self._log("notice", f"RDB age {max(0, clock.unix_ms() // 1000 - made)} seconds")
        if (used := number(remarks.get(b"used-mem"))) is not None:
            self._log("notice", f"RDB memory usage when created {used / _MEBIBYTE:.2f} Mb")
        self._log("notice", f"Done loading RDB, keys loaded: {loader.keys}, keys expired: {loader.expired}.")


def pause(delay: int, keys: int) -> float:
    """The delay in seconds for a number of keys under ``key-load-delay`` or ``rdb-key-save-delay``. A value N means N
    microseconds per key, and -N one microsecond per N keys."""
    return keys * delay / 1e6 if delay >= 0 else keys / -delay / 1e6


def paced(snapshot: Snapshot | CommandSnapshot, delay: int, report: Report | None) -> Iterable[bytes]:
    """A snapshot's chunks, with progress reports and the configured delay."""
    keys = 0
    for chunk in snapshot:
        yield chunk
        if delay:
            clock.sleep(pause(delay, snapshot.keys - keys))
            keys = snapshot.keys
        if report is not None:
            report(snapshot.keys)
