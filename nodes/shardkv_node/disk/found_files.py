"""Looks at the snapshot and the AOF in a node's folder, without loading or changing them."""

import hashlib
import os
import stat
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from shardkv.config import Config
from shardkv.persist.aof import manifest as manifests
from shardkv.persist.aof.manifest import Manifest, ManifestFault
from shardkv.persist.latest import FoundAof, FoundSnapshot
from shardkv.persist.rdb.events import Aux
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.reader import RdbReader
from shardkv.persist.snapshot_record import AofEnd, Entry, Relation, SnapshotRecord

from .loading import LoadFault, number

_SAMPLE_BYTES: Final = 4096
#: The most that is read of a snapshot's AUX fields, or of the annotations at the end of an AOF.
_PEEK_BYTES: Final = 1 << 20


def _size(path: Path) -> int | None:
    """None if there is no such file. Raises OSError."""
    try:
        status = path.stat()
    except FileNotFoundError, NotADirectoryError:
        return None
    return status.st_size if stat.S_ISREG(status.st_mode) else None


def fingerprint(path: Path) -> str | None:
    """What tells a snapshot from all others: its size, its beginning with the time, and its end with the checksum. None
    if there is no such file. Raises OSError."""
    if (size := _size(path)) is None:
        return None
    if not os.access(path, os.R_OK):
        return str(size)
    with path.open("rb") as file:
        beginning = file.read(_SAMPLE_BYTES)
        file.seek(max(0, size - _SAMPLE_BYTES))
        return f"{size}-{hashlib.blake2b(beginning + file.read(), digest_size=16).hexdigest()}"


def saved_at(path: Path, config: Config) -> int:
    """The Unix time that a snapshot names as that of its save; 0 if that cannot be read."""
    with suppress(OSError, RdbFault), path.open("rb") as file:
        for event in RdbReader(config).feed(file.read(_PEEK_BYTES)):
            if isinstance(event, Aux) and event.name == b"ctime":
                return number(event.text) or 0
    return 0


def found_snapshot(path: Path) -> FoundSnapshot | None:
    """None if there is no such file. Raises OSError."""
    return None if _size(path) is None else FoundSnapshot(max(path.stat().st_ctime, path.lstat().st_ctime))


@dataclass(frozen=True, slots=True)
class StoredAof:
    """The AOF that a node's options name, as it is on disk now."""

    folder: Path
    manifest: Manifest
    record: SnapshotRecord | None

    @classmethod
    def read(cls, config: Config) -> StoredAof | None:
        """None if there is no manifest. Raises LoadFault."""
        folder = Path(config.dir, config.appenddirname)
        manifest = read_manifest(folder, config.appendfilename)
        return None if manifest is None else cls(folder, manifest, read_record(config))

    @property
    def path(self) -> Path:
        """The manifest's."""
        return self.folder / self.manifest.file_name

    @property
    def files(self) -> list[Path]:
        """Those that would be loaded and exist, and the manifest."""
        return [*filter(os.path.isfile, (self.folder / part.name for part in self.manifest.parts)), self.path]

    @property
    def end(self) -> AofEnd:
        """Where the next write would go. Raises OSError."""
        name = self.manifest.parts[-1].name if self.manifest.parts else ""
        return AofEnd(name, _size(self.folder / name) or 0)

    def relation_now(self, entry: Entry) -> Relation:
        """What has become of a recorded relation, since the AOF may have been written or cut."""
        (file, size), names = entry.end, [part.name for part in self.manifest.parts]
        if file in names and size > (_size(self.folder / file) or 0):
            return Relation.UNRELATED
        if entry.end == self.end or (file in names and not self._has_writes(names[names.index(file) :], size)):
            return entry.relation
        return Relation.EARLIER if entry.relation in (Relation.SAME, Relation.EARLIER) else Relation.UNRELATED

    def _has_writes(self, names: list[str], skipped: int) -> bool:
        """Whether these files have more than annotations, apart from so many bytes of the first. Raises OSError."""
        for name in names:
            if _size(self.folder / name) is None:
                return True  # Loading reports that it is missing.
            with (self.folder / name).open("rb") as file:
                file.seek(skipped if name == names[0] else 0)
                if not all(line.startswith(b"#") for line in file.read(_PEEK_BYTES).splitlines()) or file.read(1):
                    return True
        return False

    def found(self, config: Config, snapshot: str | None) -> FoundAof:
        """Its facts for the choice of a start. ``snapshot``: the fingerprint of the one on disk. Raises OSError."""
        written = max(path.stat().st_mtime for path in self.files[:-1] or self.files)
        record, path = self.record, self.folder / self.manifest.name
        if record is None or record.dbfilename != config.dbfilename:
            return FoundAof(path, written)
        relations = {name: self.relation_now(entry) for name, entry in record.entries.items()}
        relation = None if snapshot is None else relations.get(snapshot)
        is_outdated = ({relation} if relation else set(relations.values())) == {Relation.LATER}
        ends_at_snapshot = set(relations.values()) == {Relation.SAME}
        return FoundAof(path, written, True, not record.is_aof_on, is_outdated, relation, ends_at_snapshot)


def read_manifest(folder: Path, name: str) -> Manifest | None:
    """The manifest of the AOF with this name; None if there is none. Raises LoadFault."""
    path = folder / Manifest(name).file_name
    try:
        return manifests.read(path.read_bytes(), name)
    except FileNotFoundError, NotADirectoryError:
        return None
    except OSError as error:
        raise LoadFault(f"The AOF manifest {path} cannot be read: {error.strerror}") from error
    except ManifestFault as fault:
        raise LoadFault(f"The AOF manifest {path} is invalid: {fault}") from None


def record_path(config: Config) -> Path:
    """The file of the ``SnapshotRecord``."""
    return Path(config.dir, config.appenddirname, f"{config.appendfilename}.snapshots")


def read_record(config: Config) -> SnapshotRecord | None:
    """None if it is missing or damaged. Raises OSError."""
    with suppress(FileNotFoundError, NotADirectoryError):
        return SnapshotRecord.unpack(record_path(config).read_bytes())
    return None


def is_own_aof(config: Config, record: SnapshotRecord | None) -> bool:
    """Whether an AOF with this record belongs to the node, and not to another one in its folder."""
    if config.appendonly:
        return True
    return is_named_as_own(config) if record is None else record.dbfilename == config.dbfilename


def is_named_as_own(config: Config) -> bool:
    """A node that has its own names for other files, but the usual one for its AOF, probably shares its folder."""
    has_own_aof_name = not (config.is_default(Config.appendfilename) and config.is_default(Config.appenddirname))
    return has_own_aof_name or (config.is_default(Config.dbfilename) and config.is_default(Config.cluster_config_file))
