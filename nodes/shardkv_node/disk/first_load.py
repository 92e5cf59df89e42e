"""Loads a node's data at its start: from the file that ``shardkv.persist.latest`` chooses, or from ``preload-file``."""

import os
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from shardkv.config import Config
from shardkv.config.derivation import demands_aof
from shardkv.engine.engine import Engine
from shardkv.persist.latest import Ambiguous, Choice, FoundAof, choose, foreign_snapshot, ignores_aof
from shardkv.persist.loading import LoadProgress
from shardkv.persist.snapshot_record import Relation

from ..process import clock
from .aof_files import AofFolder, preload_source
from .aof_name import name_aof
from .data_folder import why_unwritable
from .durable_files import Disk, FileLock, delete, write_atomically
from .found_files import StoredAof, fingerprint, found_snapshot, is_own_aof, read_record
from .found_journal import FoundJournal, journal_path, settle_journal
from .loading import LoadFault
from .own_files import OwnFiles
from .snapshot_comparison import has_same_data
from .snapshot_lock import WAIT_SECONDS

if TYPE_CHECKING:
    from .aof import AppendOnly
    from .snapshots import Snapshots


class FirstLoad:
    """``open`` and then ``load``; clients get LOADING between them. ``log(level, text)`` writes a line."""

    def __init__(
        self,
        engine: Engine,
        files: OwnFiles,
        snapshots: Snapshots,
        append_only: AppendOnly,
        log: Callable[[str, str], None],
    ) -> None:
        self._engine = engine
        self._config = engine.config
        self._files = files
        self._snapshots = snapshots
        self._append_only = append_only
        self._log = log
        self._source: AofFolder | None = None  #: None for the snapshot
        self._must_be_same: FoundAof | None = None  #: the AOF, if the snapshot must have the same data
        self._passed_over: FoundAof | None = None  #: the AOF, if it can stand in for a snapshot that is damaged
        self._is_snapshot_foreign = False  #: it was put in the place of the one that the AOF records

    def open(self) -> None:
        """Lock the node's files and open the one to load. Raises LoadFault and OSError."""
        config, lock = self._config, self._files.lock
        lock.find_earlier_names()
        if config.save or config.appendonly:
            lock.claim(WAIT_SECONDS)
        if not ignores_aof(config):
            name_aof(config, self._log)
        if config.appendonly:
            self._lock_aof()
        aof = self._found_aof()
        self._source = self._preload_source(has_data=aof is not None or os.path.isfile(self._snapshots.path))
        self._engine.replication.is_preloaded = self._source is not None
        loads_aof = self._source is None and self._choose(aof) is not Choice.SNAPSHOT
        if demands_aof(config) or loads_aof:
            self._append_only.open()
        if loads_aof:
            self._source = self._append_only.folder
        if self._source is None:
            self._snapshots.open()
        else:
            self._append_only.begin_loading(self._source)

    def _lock_aof(self) -> None:
        """A node that was not told to write an AOF starts also where it cannot."""
        try:
            self._append_only.lock()
        except LoadFault:
            if demands_aof(self._config):
                raise

    async def load(self) -> None:
        """Load the data, and start the AOF if it is on. Raises LoadFault."""
        is_from_own_aof = self._source is self._append_only.folder
        await (self._load_snapshot() if self._source is None else self._append_only.load(self._source))
        try:
            if is_from_own_aof:
                await self._compare_snapshot(is_later=self._files.aof_loaded())
            elif self._is_snapshot_foreign and not self._config.appendonly:
                self._files.outdate_aof()
        except OSError as error:
            raise LoadFault(f"The files in {self._config.dir} cannot be read: {error.strerror}") from error
        if self._config.appendonly:
            await self._append_only.start(has_loaded_it=is_from_own_aof)
        elif is_from_own_aof:
            self._append_only.leave_files()

    async def _load_snapshot(self) -> None:
        try:
            await self._snapshots.load()
        except LoadFault as fault:
            if self._passed_over is None:
                raise
            way = f"To load the AOF {self._passed_over.path} instead, move the snapshot elsewhere"
            raise LoadFault(f"{str(fault).rstrip('.')}. {way}") from fault

    async def _compare_snapshot(self, *, is_later: bool) -> None:
        """``is_later``: another server has left both files, and has written the snapshot last. Raises LoadFault and
        OSError."""
        engine, path = self._engine, self._snapshots.path
        if self._must_be_same is None and not is_later:
            return
        self._log("notice", f"Comparing the snapshot {path}, which this node has not saved, with the AOF")
        engine.begin_loading(LoadProgress(clock.unix_ms() // 1000, 0))
        if await has_same_data(engine, path, clock.unix_ms()):
            self._files.know_snapshot(path, engine.keys.databases.changes)
        elif self._must_be_same is not None:
            raise LoadFault(str(foreign_snapshot(path, self._must_be_same.path)))
        else:
            aof = self._append_only.folder.path(self._config.appendfilename)
            self._log(
                "warning",
                f"The snapshot {path} is not loaded, although it is later than the AOF and has other data. "
                f"To load it, stop this node with SHUTDOWN NOSAVE, and move the files {aof}* elsewhere.",
            )
        engine.end_loading()

    def _found_aof(self) -> FoundAof | None:
        """The node's own AOF, if it has one. Raises LoadFault and OSError."""
        config, folder = self._config, Path(self._config.dir, self._config.appenddirname)
        is_of_another_user = os.path.isdir(folder) and not os.access(folder, os.X_OK)
        is_out_of_reach = is_of_another_user or FileLock.is_held(folder / config.appendfilename)
        if ignores_aof(config) or (is_out_of_reach and not config.appendonly):
            return None
        if not is_own_aof(config, record := read_record(config)):
            return None
        try:
            settle_journal(journal_path(folder, config.appendfilename), self._log)
        except OSError as error:
            raise LoadFault(f"After a power cut, {error.strerror}") from error
        try:
            aof = StoredAof.read(config)
        except LoadFault:
            if config.appendonly or (record is not None and record.is_aof_on):
                raise
            return None
        if aof is not None:
            return aof.found(config, fingerprint(self._snapshots.path))
        single_file = Path(config.dir, config.appendfilename)  # as Redis 6 writes it
        return FoundAof(single_file, single_file.stat().st_mtime) if os.path.isfile(single_file) else None

    def _choose(self, aof: FoundAof | None) -> Choice:
        snapshot = found_snapshot(self._snapshots.path)
        try:
            choice = choose(self._config, snapshot, aof)
        except Ambiguous as ambiguous:
            raise LoadFault(f"{ambiguous}.") from None
        if aof is None:
            return choice
        if choice is Choice.AOF_IF_SNAPSHOT_IS_SAME:
            self._must_be_same = aof
        elif choice is Choice.AOF_THAT_STAYS_ON and self._is_read_only(aof):
            self._log("warning", f"The AOF {aof.path} has the latest data. This node loads it, but cannot write it.")
        elif choice is Choice.AOF_THAT_STAYS_ON:
            self._config.derive(Config.appendonly, True)
            self._log(
                "warning",
                f"The AOF {aof.path} has the latest data, so this node loads it and keeps it on. "
                "Give appendonly no to a node that should keep nothing.",
            )
        elif choice is Choice.AOF and snapshot is not None and aof.has_record and aof.relation is not Relation.SAME:
            self._log(
                "warning" if aof.relation is None or snapshot.changed > aof.written else "notice",
                f"The snapshot {self._snapshots.path} is not loaded, because the AOF has later writes. To go back to "
                f"that snapshot, stop this node with SHUTDOWN NOSAVE, and move the files {aof.path}* elsewhere.",
            )
        elif choice is Choice.SNAPSHOT and snapshot is not None:
            self._is_snapshot_foreign = aof.has_record and aof.relation is None
            self._passed_over = aof if aof.has_record and not aof.is_outdated else None
            if not aof.has_record:
                way = " It moves to replaced-data, from where preload-file can load it." * self._config.appendonly
                self._log("warning", f"The AOF {aof.path} is not loaded without appendonly yes.{way}")
        return choice

    def _is_read_only(self, aof: FoundAof) -> bool:
        """A node that can write anywhere must not go on without the AOF, which its user counts on."""
        return all(why_unwritable(Path(folder)) for folder in (self._config.dir, aof.path.parent))

    # ---- preload-file

    def _preload_source(self, *, has_data: bool) -> AofFolder | None:
        """The files of ``preload-file``, unless the node's own files continue them. Raises LoadFault."""
        config = self._config
        note = Path(config.dir, f"{config.dbfilename}.preloaded")
        if not config.preload_file:
            if config.save or config.appendonly:  # Otherwise the files and the note may be another node's.
                with suppress(OSError):
                    delete(note)
            return None
        source = preload_source(config.preload_file, Path(config.dir), Disk(), self._log)
        found = FoundJournal.read(journal_path(source.folder, source.manifest.name))
        if found is not None and found.is_needed:
            raise LoadFault(
                f"preload-file: the last writes of {found.file} are only in {found.path}. Run shardkv-admin check-aof "
                f"--fix {source.path(source.manifest.file_name)} first."
            )
        name = " ".join(self._identity(source.path(part)) for part in source.manifest.parts).encode()
        with suppress(OSError):
            if has_data and note.read_bytes() == name:
                self._log(
                    "warning",
                    f"preload-file {config.preload_file} was loaded at an earlier start, so this node goes on with its "
                    f"own files. To load it again, delete {note}.",
                )
                return None
        self._log("warning", f"preload-file is set: {config.preload_file} replaces the data")
        self._files.on_stored = partial(self._note_preload, note, name)
        return source

    def _identity(self, file: Path) -> str:
        """The node's own snapshot does not become a new file to preload when the node saves it. Raises OSError."""
        return "own" if file.resolve() == self._snapshots.path.resolve() else fingerprint(file) or ""

    def _note_preload(self, note: Path, name: bytes) -> None:
        try:
            write_atomically(note, name)
        except OSError as error:
            self._log("warning", f"Could not write {note}: {error.strerror}. Remove preload-file from the options.")
        else:
            self._files.on_stored = lambda: None
