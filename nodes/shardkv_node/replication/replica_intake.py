"""Receives a primary's snapshot, through a file or directly into separate databases.

With a file (``repl-diskless-load disabled``), the old data is dropped only after the whole snapshot has arrived, passed
its checksum and been parsed once. The old ``dump.rdb`` stays until the new data is in memory. A diskless load parses
the snapshot as it arrives, into separate databases that are swapped in at the end (``swapdb``), or only if the node is
empty (``on-empty-db``). Either way, a truncated, corrupt or unsupported snapshot leaves the old data intact.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, Final

from shardkv.engine.engine import Engine
from shardkv.keyspace.database import Database
from shardkv.persist.loading import LoadProgress
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.loader import RdbLoader
from shardkv.persist.rdb.opcodes import MAGIC_SIZE
from shardkv.persist.rdb.primitives import crc64
from shardkv.persist.rdb.proof import RdbProof
from shardkv.persist.rdb.reader import RdbReader

from ..disk.durable_files import TempFile
from ..disk.loading import STEP_BYTES, database_finder, feed_steps, log_repairs, restore_definitions, size_of
from ..process import clock

#: The size of the trailing checksum, present since RDB version 5.
_SUM: Final = 8
_SUM_SINCE: Final = 5


class IntakeFault(Exception):
    """The snapshot cannot be used; ``str()`` is the reason."""


class DirectIntake:
    """Loads a snapshot as it arrives, into separate databases. ``serving``: clients are served from the old data
    meanwhile, which belong to the same history."""

    def __init__(self, engine: Engine, size: int | None, *, serving: bool) -> None:
        self._engine = engine
        self._found: dict[int, Database] = {}
        find = database_finder(engine.config.databases, self._database)
        self.loader = RdbLoader(engine.config, find, clock.unix_ms(), keep_expired=True, size=size)
        self._serving = serving
        self._progress = LoadProgress(clock.unix_ms() // 1000, size or 0)
        if serving:
            engine.readiness.loading_aside = True
        else:
            engine.begin_loading(self._progress)

    def _database(self, index: int) -> Database:
        if index not in self._found:
            self._found[index] = Database(index, self._engine.sharding.served)
        return self._found[index]

    def take(self, data: bytes) -> None:
        """Load a chunk. Raises IntakeFault."""
        try:
            self.loader.feed(data)
        except RdbFault as fault:
            raise IntakeFault(f"the snapshot cannot be loaded: {fault}") from None
        self._progress.loaded = self.loader.offset

    def prove(self) -> Iterator[None]:
        """Verify in steps that the complete snapshot can replace the data. On IntakeFault nothing has changed."""
        try:
            self.loader.finish()
            restore_definitions(self._engine, self.loader)
        except RdbFault as fault:
            raise IntakeFault(f"the snapshot cannot be loaded: {fault}") from None
        yield None

    def steps(self) -> Iterator[None]:
        """Swap in the new data."""
        engine = self._engine
        engine.keys.empty()
        for index, database in self._found.items():
            engine.keys.databases.open(index).take_over(database)
        engine.keys.services.loaded()
        yield None

    def close(self) -> None:
        """Clean up after success or failure."""
        if self._serving:
            self._engine.readiness.loading_aside = False
        else:
            self._engine.end_loading()


class FileIntake:
    """Stores a snapshot in a file next to ``path``, then loads it. If ``path`` is None, the file is deleted
    afterwards."""

    def __init__(self, engine: Engine, size: int | None, path: Path | None, log: Callable[[str, str], None]) -> None:
        """Raises OSError."""
        self._engine = engine
        self._log = log
        self._size = size
        self._path = path
        folder = Path(engine.config.dir) if path is None else path.parent
        self._file = TempFile(folder / f"temp-{clock.unix_ms() // 1000}.{os.getpid()}.rdb")
        self._head = b""
        self._tail = b""  #: the last bytes so far, excluded from the checksum
        self._crc = 0
        self._loading = False
        self.loader = self._new_loader()

    def _new_loader(self) -> RdbLoader:
        engine = self._engine
        find = database_finder(engine.config.databases, engine.keys.databases.open)
        return RdbLoader(engine.config, find, clock.unix_ms(), keep_expired=True, size=self._size)

    def take(self, data: bytes) -> None:
        """Write a chunk. Raises IntakeFault."""
        try:
            self._file.write(data)
        except OSError as error:
            raise IntakeFault(f"the snapshot cannot be written to {self._file.path}: {error.strerror}") from error
        if len(self._head) < MAGIC_SIZE:
            self._head = (self._head + data)[:MAGIC_SIZE]
            if len(self._head) == MAGIC_SIZE:
                self._check_version()
        whole = self._tail + data
        self._crc = crc64(whole[:-_SUM], self._crc)
        self._tail = whole[-_SUM:]

    def _check_version(self) -> None:
        """Check the header, to reject an unsupported snapshot early."""
        try:
            for _ in RdbReader(self._engine.config).feed(self._head):
                pass
        except RdbFault as fault:
            raise IntakeFault(f"the snapshot cannot be loaded: {fault}") from None

    def prove(self) -> Iterator[None]:
        """Verify in steps that the complete file can be loaded. On IntakeFault nothing has changed. An empty node skips
        the trial parse."""
        checked = self._verify()
        engine = self._engine
        if _is_empty(engine):
            return
        try:
            with self._file.path.open("rb") as file:
                proof = RdbProof(engine.config, len(engine.keys.databases), size_of(file), checked=checked)
                while not proof.done:
                    proof.feed(file.read(STEP_BYTES))
                    yield None
            restore_definitions(engine, proof)
        except RdbFault as fault:
            raise IntakeFault(f"the snapshot cannot be loaded: {fault}") from None
        except OSError as error:
            raise self._unreadable(error) from error

    def _verify(self) -> bool:
        """Whether the file has a checksum. Raises IntakeFault if it is wrong."""
        version = self._head[-3:]  # works for both REDIS0011 and VALKEY080
        stored = int.from_bytes(self._tail, "little")
        if not stored or not version.isdigit() or int(version) < _SUM_SINCE:
            return False
        if stored != self._crc:
            raise IntakeFault("the snapshot's checksum is wrong")
        return True

    def _unreadable(self, error: OSError) -> IntakeFault:
        return IntakeFault(f"the snapshot cannot be read from {self._file.path}: {error.strerror}")

    def steps(self) -> Iterator[None]:
        """Drop the old data and load the new ones, in steps. Raises IntakeFault."""
        try:
            with self._file.path.open("rb") as file:
                yield from self._load(file)
        except OSError as error:
            raise self._unreadable(error) from error
        log_repairs(self.loader, "The snapshot of the primary", self._log)
        self._keep()

    def _load(self, file: BinaryIO) -> Iterator[None]:
        engine = self._engine
        progress = LoadProgress(clock.unix_ms() // 1000, size_of(file))
        self._loading = True
        engine.keys.empty()
        engine.begin_loading(progress)
        loader = self.loader
        try:
            for offset in feed_steps(file, loader):
                progress.loaded = offset
                yield None
            restore_definitions(engine, loader)
        except (RdbFault, OSError) as fault:
            engine.keys.empty()  # a partial data set must not be served
            raise IntakeFault(f"the snapshot cannot be loaded: {fault}") from None

    def _keep(self) -> None:
        """Keep the file as the node's snapshot, if it needs one. On failure the data is still in memory."""
        if self._path is None:
            return
        try:
            self._file.sync()
            self._file.replace(self._path)
        except OSError as error:
            self._log("warning", f"The primary's snapshot cannot be saved as {self._path}: {error.strerror}")

    def close(self) -> None:
        """Clean up after success or failure."""
        self._file.discard()
        if self._loading:
            self._engine.end_loading()


Intake = DirectIntake | FileIntake


def _is_empty(engine: Engine) -> bool:
    """Whether a node has neither keys nor functions."""
    return not any(database.size for database in engine.keys.databases.opened) and not engine.scripts.library_codes()


def intake_for(
    engine: Engine, size: int | None, *, same_history: bool, log: Callable[[str, str], None]
) -> DirectIntake | FileIntake:
    """The intake that ``repl-diskless-load`` selects. Raises OSError."""
    config = engine.config
    empty = not any(database.size for database in engine.keys.databases.opened)
    choice = config.repl_diskless_load
    if choice in ("swapdb", "flush-before-load", "flushdb") or (choice == "on-empty-db" and empty):
        log("notice", "MASTER <-> REPLICA sync: Loading DB in memory")
        return DirectIntake(engine, size, serving=same_history and choice == "swapdb")
    persists = bool(config.save) or config.appendonly
    keep = bool(config.dbfilename) and (persists or not config.rdb_del_sync_files)
    return FileIntake(engine, size, Path(config.dir, config.dbfilename) if keep else None, log)
