"""Knows which files a node has loaded or written, so that it overwrites no other one without keeping it.

Whoever replaces the snapshot gets a ``SnapshotReplacement`` here first, and whoever begins an AOF calls
``before_new_aof`` and then ``note_aof``. That also keeps the record from which the next start learns which of the two
is later (``shardkv.persist.snapshot_record``).
"""

import errno
import glob
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from shardkv.config import Config
from shardkv.engine.engine import Engine
from shardkv.persist.snapshot_record import AofEnd, Entry, Relation, SnapshotRecord

from ..process import clock
from .durable_files import Disk, Unsynced
from .found_files import StoredAof, fingerprint, is_own_aof, read_record, record_path, saved_at
from .loading import LoadFault
from .replaced_data import ReplacedData
from .snapshot_lock import SnapshotLock

#: This stands for the fingerprint of a snapshot that could not be read again.
_WHICHEVER: Final = "*"


@dataclass(frozen=True, slots=True)
class SnapshotReplacement:
    """Records a new snapshot beside the AOF, if there is one. It may run in a child or a thread."""

    path: Path
    config: Config
    disk: Disk
    entry: Entry | None  #: None if there is nothing to record

    def announce(self, new_file: Path) -> None:
        """Record the complete file, before it gets the snapshot's name. Raises OSError."""
        try:
            self._store(SnapshotRecord.with_entry, new_file)
        except OSError:
            if self.config.appendonly:  # Otherwise the next start loads a snapshot that is not recorded all the same.
                raise

    def confirm(self) -> None:
        """Forget the file that it has replaced."""
        with suppress(OSError):
            self._store(SnapshotRecord.with_only, self.path)

    def _store(self, change: Callable[[SnapshotRecord, str, Entry], SnapshotRecord], file: Path) -> None:
        if self.entry is None:
            return
        record = _own_record(self.config) or SnapshotRecord(self.config.dbfilename, self.config.appendonly)
        self.disk.replace(record_path(self.config), change(record, fingerprint(file) or "", self.entry).packed())


class OwnFiles:
    """The snapshot and the AOF of one engine. ``log(level, text)`` writes a line."""

    def __init__(self, engine: Engine, log: Callable[[str, str], None], disk: Disk | None = None) -> None:
        self._engine = engine
        self._config = engine.config
        self._log = log
        self._disk = disk or Disk()
        self.lock = SnapshotLock(engine.config, log)
        self.replaced = ReplacedData(engine.config, log)
        self.settle_aof: Callable[[], None] = lambda: None  #: waits for the threads that change the AOF's manifest
        self.on_stored: Callable[[], None] = lambda: None  #: called when the data have been written to a new file
        self._known_snapshots: dict[Path, str | None] = {}  #: the fingerprints of those that may be overwritten
        self._known_aofs: dict[Path, AofEnd | None] = {}  #: likewise their ends, with None for the one that is on
        self._saved: dict[Path, int | None] = {}  #: the last of those snapshots, and the change counter of its data
        self._surplus_snapshot: str | None = None  #: the fingerprint of one that is older than the AOF

    @property
    def snapshot_path(self) -> Path:
        """The snapshot's file."""
        return Path(self._config.dir, self._config.dbfilename)

    # ---- the snapshot

    @property
    def has_unsaved_changes(self) -> bool:
        """Whether the snapshot may differ from the node's data."""
        return self._saved.get(self.snapshot_path) != self._engine.keys.databases.changes

    def know_snapshot(self, path: Path, changes: int | None = None) -> None:
        """This file may be overwritten. ``changes``: the change counter at which the node had the same data."""
        self._saved = {path: changes}
        try:
            self._known_snapshots[path] = fingerprint(path)
        except OSError:
            self._known_snapshots[path] = _WHICHEVER

    def _is_known(self, present: str | None) -> bool:
        return present is None or self._known_snapshots.get(self.snapshot_path) in (present, _WHICHEVER)

    def snapshot_stored(self, path: Path, changes: int | None = None) -> None:
        """The file of a ``SnapshotReplacement`` is in place."""
        self.know_snapshot(path, changes)
        self.on_stored()

    def data_replaced(self) -> None:
        """The node's data no longer follow from those of its files."""
        self._saved = {}

    def replace_snapshot(self, *, is_received: bool = False) -> SnapshotReplacement:
        """Prepare for a snapshot of the data as they are now, or for one from the primary. Raises OSError."""
        self.settle_aof()
        self.lock.claim()
        path = self.snapshot_path
        present = fingerprint(path)
        if not self._is_known(present):
            is_needed = present != self._surplus_snapshot
            self.replaced.keep_unloaded([path], clock.unix_ms() / 1000, f"The snapshot {path}", is_needed=is_needed)
            self.know_snapshot(path)
        try:
            entry = self._new_entry(present, is_received)
        except OSError:
            if self._config.appendonly:
                raise
            entry = None  # An AOF that is not in use stops no save.
        return SnapshotReplacement(path, self._config, self._disk, entry)

    def _new_entry(self, present: str | None, is_received: bool) -> Entry | None:
        aof, state = self._stored_aof(), self._engine.readiness.aof
        if aof is None or not is_own_aof(self._config, aof.record):
            return None
        if is_received:
            return Entry(Relation.LATER, aof.end)
        if state.enabled and not state.awaiting_base:
            return Entry(Relation.LATER if state.buffered else Relation.SAME, aof.end)
        if self.has_unsaved_changes:
            return Entry(Relation.LATER, aof.end)
        record = _own_record(self._config)  # Data that are saved again have not become any later.
        return record.entries.get(present or "") if record else None

    # ---- the AOF

    @property
    def _aof_path(self) -> Path:
        return Path(self._config.dir, self._config.appenddirname, self._config.appendfilename)

    def _stored_aof(self) -> StoredAof | None:
        try:
            return StoredAof.read(self._config)
        except LoadFault as fault:
            raise OSError(errno.EIO, str(fault)) from fault

    def aof_loaded(self) -> bool:
        """The node's data are those of its AOF. So it may overwrite that, and a snapshot that is a part of it. Returns
        whether the AOF has no record, and the snapshot was saved after its last write. Raises OSError."""
        aof, path = self._stored_aof(), self.snapshot_path
        if aof is None:
            return False
        self._known_aofs[self._aof_path] = aof.end
        found = aof.found(self._config, fingerprint(path))
        if found.relation in (Relation.SAME, Relation.EARLIER):
            self.know_snapshot(path, self._engine.keys.databases.changes if found.relation is Relation.SAME else None)
        elif not found.has_record:
            if saved_at(path, self._config) >= int(found.written):
                return True
            self._surplus_snapshot = fingerprint(path)
        return False

    def before_new_aof(self) -> None:
        """Keep the AOF on disk, unless the node has loaded or written it, or a snapshot with the same data. Raises
        OSError."""
        aof = self._stored_aof()
        if aof is None:
            self._move_parts_aside()
            return
        if not aof.manifest.parts or self._known_aofs.get(self._aof_path, ()) in (None, aof.end):
            return
        if not self.is_aof_in_snapshot():
            is_needed = not aof.found(self._config, fingerprint(self.snapshot_path)).is_outdated
            name = f"The AOF {self._aof_path}"
            self.replaced.keep_unloaded(aof.files, clock.unix_ms() / 1000, name, is_needed=is_needed)
        self._known_aofs[self._aof_path] = aof.end

    def is_aof_in_snapshot(self) -> bool:
        """Whether the AOF on disk has the same data as a snapshot that the node has loaded or saved. Raises OSError."""
        aof, present = self._stored_aof(), fingerprint(self.snapshot_path)
        relation = None if aof is None else aof.found(self._config, present).relation
        return relation is Relation.SAME and self._is_known(present)

    def _move_parts_aside(self) -> None:
        """A new AOF would overwrite the files of one whose manifest is lost, or append to them. Raises OSError."""
        path = self._aof_path
        parts = [
            part for kind in ("base", "incr") for part in path.parent.glob(f"{glob.escape(path.name)}.[0-9]*.{kind}.*")
        ]
        self.move_aside(parts, f"The AOF {path} without a manifest")

    def move_aside(self, paths: list[Path], what: str) -> None:
        """Keep files that the node has not loaded, and free their names. Raises OSError."""
        must_keep = paths and self._config.cluster_replaced_data_ttl
        if must_keep and not self.replaced.keep_unloaded(paths, clock.unix_ms() / 1000, what, is_needed=True):
            names = ", ".join(map(str, paths))
            raise OSError(errno.EEXIST, f"files that no manifest lists cannot be kept. Move {names} elsewhere")
        for path in paths:
            self._disk.delete(path)

    def outdate_aof(self) -> None:
        """The node has loaded a snapshot that it has not saved itself, in place of its AOF. Raises OSError."""
        self.before_new_aof()
        if (aof := self._stored_aof()) is not None:
            self.store(self._new_record(Entry(Relation.LATER, aof.end), is_on=False))

    def note_aof(self, changes: int, *, is_on: bool) -> SnapshotRecord | None:
        """The node has begun, opened or closed its AOF, which ends with the data of this change counter. Returns the
        record to ``store``."""
        self.lock.is_aof_name_fixed = True
        self._known_aofs[self._aof_path] = None
        try:
            return self._record_of_aof(changes, is_on=is_on)
        except OSError as error:
            self._log_failure(error)
            return None

    def _record_of_aof(self, changes: int, *, is_on: bool) -> SnapshotRecord | None:
        aof, saved = self._stored_aof(), self._saved.get(self.snapshot_path)
        if aof is None:
            return None
        self._known_aofs[self._aof_path] = None if is_on else aof.end
        if not self._is_known(fingerprint(self.snapshot_path)):
            relation = Relation.UNRELATED
        elif saved is None or saved < changes:
            relation = Relation.EARLIER
        else:
            relation = Relation.SAME if saved == changes else Relation.LATER
        return self._new_record(Entry(relation, aof.end), is_on=is_on)

    def _new_record(self, entry: Entry, *, is_on: bool) -> SnapshotRecord:
        present = fingerprint(self.snapshot_path)
        return SnapshotRecord(self._config.dbfilename, is_on, {} if present is None else {present: entry})

    def store(self, record: SnapshotRecord | None) -> None:
        """Write the record if it has changed. This may run in a thread."""
        try:
            if record is not None and record != read_record(self._config):
                self._disk.replace(record_path(self._config), record.packed())
        except Unsynced:
            pass  # The record is in place, and the AOF's folder reports this error with the manifest.
        except OSError as error:
            self._log_failure(error)

    def _log_failure(self, error: OSError) -> None:
        self._log("warning", f"Could not write {record_path(self._config)}: {error.strerror}")


def _own_record(config: Config) -> SnapshotRecord | None:
    record = read_record(config)
    return record if record is not None and record.dbfilename == config.dbfilename else None
