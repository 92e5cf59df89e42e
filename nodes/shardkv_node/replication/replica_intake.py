"""Receives a primary's snapshot. It is parsed as it arrives, and the old data is dropped only once all of it has proved
valid, so a truncated, corrupt or unsupported snapshot loses nothing.

A node that is empty, or has room for two data sets (``repl-diskless-load``), builds separate databases and swaps them
in at the end. Any other only checks the snapshot, and then loads it from a file in place of the old data. The old
``dump.rdb`` stays until the new data is in memory.
"""

import os
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final

from shardkv.cluster.migration import slot_state
from shardkv.engine.engine import Engine
from shardkv.keyspace.database import Database
from shardkv.persist.loading import LoadProgress
from shardkv.persist.rdb.faults import RdbFault, missing_database
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.proof import RdbProof
from shardkv.values.corruption import Malformed

from .. import platforms
from ..disk.background import POLL_SECONDS, start_thread
from ..disk.durable_files import TempFile, close, sync_folder
from ..disk.loading import database_finder, feed_steps, log_repairs, number, restore_definitions, size_of
from ..disk.own_files import OwnFiles
from ..process import clock

#: A thread syncs a file that will be kept whenever so many bytes were added, so the final fsync has little to do.
_SYNC_BYTES: Final = 8 << 20


class IntakeFault(Exception):
    """The snapshot cannot be used; ``str()`` is the reason."""


class Intake:
    """One snapshot: ``take`` for each chunk, then ``prove``, ``announce``, ``accept``, ``steps`` and in any case
    ``close``."""

    def __init__(
        self, engine: Engine, files: OwnFiles, size: int | None, log: Callable[[str, str], None], *, same_history: bool
    ) -> None:
        """``same_history``: the old data is an earlier state of the new. Raises OSError."""
        self._engine = engine
        self._files = files
        self._log = log
        config, choice = engine.config, engine.config.repl_diskless_load
        is_empty = not any(database.size for database in engine.keys.databases.opened)
        is_diskless = choice != "disabled" and (is_empty or choice != "on-empty-db")
        self._aside: dict[int, Database] = {}
        self._builds_aside = is_diskless or is_empty
        self.loader = self._new_loader(size)
        self._parser = self.loader if self._builds_aside else self._new_proof(size, checked=config.rdbchecksum)
        self._parser.reader.verifies = True
        self._progress = LoadProgress(clock.unix_ms() // 1000, size or 0)
        self._is_loading = False  #: clients get LOADING
        self._is_partial = False  #: the databases have only a part of the snapshot
        self._file: TempFile | None = None
        self._path: Path | None = None  #: where the file is kept as the node's own snapshot
        self._unsynced_bytes = 0
        self._running_sync: Future[object] | None = None
        if not is_diskless:
            if config.dbfilename and (config.save or config.appendonly or not config.rdb_del_sync_files):
                self._path = files.snapshot_path
            if self._path is not None or not is_empty:
                self._file = TempFile(Path(config.dir, f"temp-{clock.unix_ms() // 1000}.{os.getpid()}.rdb"))
            return
        log("notice", "MASTER <-> REPLICA sync: Loading DB in memory")
        if same_history and choice == "swapdb":
            engine.readiness.loading_aside = True
        else:
            self._begin_loading()

    def _new_loader(self, size: int | None) -> RdbLoader:
        config = self._engine.config
        aside = partial(_database_aside, self._engine, self._aside)
        database = aside if self._builds_aside else self._engine.keys.databases.open
        return RdbLoader(
            config,
            database_finder(config.databases, database),
            clock.unix_ms(),
            keep_expired=True,
            keep_importing=True,
            size=size,
        )

    def _new_proof(self, size: int | None, *, checked: bool) -> RdbProof:
        return RdbProof(self._engine.config, len(self._engine.keys.databases), size, checked=checked)

    def _begin_loading(self) -> None:
        self._is_loading = True
        self._engine.begin_loading(self._progress)

    @contextmanager
    def _reporting(self, action: str) -> Iterator[None]:
        """Turn faults of the snapshot and of its file into IntakeFault."""
        try:
            yield
        except RdbFault as fault:
            raise IntakeFault(f"the snapshot cannot be loaded: {fault}") from None
        except OSError as error:
            path = self._file and self._file.path
            raise IntakeFault(f"the snapshot cannot be {action} {path}: {error.strerror}") from error

    def take(self, data: bytes) -> None:
        """Store and parse a chunk. Raises IntakeFault."""
        knew_source = slot_state.FIELD in self.remarks
        with self._reporting("written to"):
            if self._file is not None:
                self._file.write(data)
                self._unsynced_bytes += len(data)
                if self._unsynced_bytes >= _SYNC_BYTES:
                    self._advance_sync()
            if not self._parser.done:
                self._parser.feed(data)
        self._progress.loaded = self.loader.offset
        if not knew_source and slot_state.FIELD in self.remarks:
            self._check_source()  # That spares the rest of the transfer.

    def _advance_sync(self) -> bool:
        """Start an fsync in a thread, if none is running and the file needs one. Returns whether one is running."""
        if self._running_sync is not None and not self._running_sync.done():
            return True
        ended, self._running_sync = self._running_sync, None
        with self._giving_up_file_on_error():
            if ended is not None:
                ended.result()
            if self._unsynced_bytes and self._file is not None and self._path is not None:
                self._unsynced_bytes = 0
                self._running_sync = start_thread(partial(_sync_and_close, os.dup(self._file.descriptor)))
        return self._running_sync is not None

    @contextmanager
    def _giving_up_file_on_error(self) -> Iterator[None]:
        """After an OSError the file does not become the node's snapshot, but its data is still loaded."""
        try:
            yield
        except OSError as error:
            self._log("warning", f"The primary's snapshot cannot be saved as {self._path}: {error.strerror}")
            self._path = None

    def prove(self) -> Iterator[float | None]:
        """Verify in steps that the complete snapshot can replace the data, and sync its file. A step that waits for the
        disk yields the seconds to sleep. On IntakeFault nothing has changed."""
        engine, parser = self._engine, self._parser
        with self._reporting("read from"):
            parser.finish()
            if isinstance(parser, RdbProof) and parser.has_skipped:
                parser = self._new_proof(parser.offset, checked=False)
                with self._open_file() as file:
                    yield from (None for _ in feed_steps(file, parser))
            if (selected := number(self.loader.remarks.get(b"repl-stream-db")) or 0) >= len(engine.keys.databases):
                raise RdbFault(parser.offset, missing_database(engine.config, selected))
            while self._advance_sync():
                yield POLL_SECONDS

    def announce(self) -> Iterator[float]:
        """Prepare for the file to become the node's snapshot. Yields the seconds to sleep while the disk is working."""
        if self._file is None or self._path is None:
            return
        with self._giving_up_file_on_error():
            replacement = self._files.replace_snapshot(is_received=True)
            self._path = replacement.path
            if replacement.entry is not None:
                recording = start_thread(partial(replacement.announce, self._file.path))
                while not recording.done():
                    yield POLL_SECONDS
                recording.result()

    @property
    def remarks(self) -> Mapping[bytes, bytes]:
        """The AUX fields that have arrived."""
        return self._parser.remarks

    def accept(self) -> None:
        """Take the last steps that can refuse the snapshot. Nothing may be awaited between this and ``steps``. On
        IntakeFault nothing has changed."""
        self._check_source()
        with self._reporting("read from"):
            restore_definitions(self._engine, self._parser, only_functions=True)

    def _check_source(self) -> None:
        """A replica in a cluster keeps data that are better than the snapshot's (``cluster/failover/copies.py``)."""
        cluster, packed = self._engine.sharding.cluster, self.remarks.get(slot_state.FIELD)
        if cluster is None:
            return
        try:
            reason = cluster.why_keep_copy(None if packed is None else slot_state.SlotState.unpack(packed))
        except Malformed as malformed:
            raise IntakeFault(f"the snapshot cannot be loaded: {malformed}") from None
        self._engine.replication.sync_refusal = reason if cluster.machine.view.me.is_replica else ""
        if reason:
            raise IntakeFault(f"this node keeps its data, because {reason}")

    def _open_file(self) -> BinaryIO:
        assert self._file is not None
        return self._file.path.open("rb")

    def steps(self) -> Iterator[None]:
        """Replace the old data by the new, in steps. Raises IntakeFault."""
        if self._builds_aside:
            self._swap()
        else:
            with self._reporting("read from"), self._open_file() as file:
                yield from self._load(file)
        log_repairs(self.loader, "The snapshot of the primary", self._log)
        self._keep_file()

    def _swap(self) -> None:
        keys = self._engine.keys
        with self._reporting("read from"):
            restore_definitions(self._engine, self.loader)
        keys.empty()
        self._begin_loading()  # ``close`` ends it before a client is served
        while self._aside:
            index, database = self._aside.popitem()
            keys.databases.open(index).take_over(database)

    def _load(self, file: BinaryIO) -> Iterator[None]:
        """The old data is freed between the steps, so that the new can use its memory."""
        engine = self._engine
        progress = self._progress = LoadProgress(clock.unix_ms() // 1000, size_of(file))
        engine.keys.empty()
        self._begin_loading()
        self._is_partial = True
        for progress.loaded in feed_steps(file, self.loader):
            yield None
        restore_definitions(engine, self.loader)
        self._is_partial = False

    def _keep_file(self) -> None:
        """Keep the file as the node's snapshot, if it needs one. On failure the data is still in memory."""
        if self._file is None or self._path is None:
            return
        with self._giving_up_file_on_error():
            self._file.rename(self._path)
            self._files.snapshot_stored(self._path)
            start_thread(partial(self._sync_folder, self._path.parent))

    def _sync_folder(self, folder: Path) -> None:
        with self._giving_up_file_on_error():
            sync_folder(folder)

    def close(self) -> None:
        """Clean up after success or failure."""
        if self._is_partial:
            self._engine.keys.empty()  # a partial data set must not be served or saved
        for database in self._aside.values():
            database.clear()  # frees it in the background
        if self._file is not None:
            self._file.discard()
        self._engine.readiness.loading_aside = False
        if self._is_loading:
            self._engine.end_loading()


def _database_aside(engine: Engine, aside: dict[int, Database], index: int) -> Database:
    if index not in aside:
        own = engine.keys.databases.open(index)
        database = aside[index] = Database(index, own.served, sparse=not own.is_dense)
        database.freeing = own.freeing
        engine.keys.memory.adopt(database)
    return aside[index]


def _sync_and_close(descriptor: int) -> None:
    try:
        platforms.sync(descriptor)
    finally:
        close(descriptor)
