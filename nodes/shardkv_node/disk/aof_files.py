"""The AOF directory: its manifest and the files listed in it."""

import errno
import glob
import os
from collections.abc import Callable
from pathlib import Path
from typing import Final

from shardkv.persist.aof.manifest import Manifest, Part
from shardkv.utf8 import to_bytes

from .durable_files import Disk, FileLock, Unsynced, sync_folder
from .found_files import read_manifest
from .loading import LoadFault

#: Temporary files that a crash may have left behind. ``{}`` is the name of the AOF, since nodes can share a folder.
_LEFTOVERS: Final = ("temp-rewriteaof-bg-*[0-9].{}", "temp-{}.incr", "{}.manifest.tmp-*", "{}.snapshots.tmp-*")


class AofFolder:
    """The files of one AOF. ``manifest`` is what is on disk. ``log(level, text)`` writes a line."""

    def __init__(self, folder: Path, name: str, disk: Disk, log: Callable[[str, str], None]) -> None:
        self.folder = folder
        self.manifest = Manifest(name)
        self._disk = disk
        self._log = log
        self._unsynced = ""  #: the directory fsync error last logged
        self._lock: FileLock | None = None
        self.is_locked = False  #: this node may change the files

    # ---- the lock

    def lock(self) -> None:
        """Make the folder, and keep other nodes from writing this AOF. Raises OSError."""
        self._disk.make_folder(self.folder)
        if self.is_locked:
            return
        path = self.path(self.manifest.name)
        try:
            self._lock = self._disk.lock(path)
        except BlockingIOError:
            reason = f"another node is writing {path}. Give each node its own dir, appenddirname or appendfilename"
            raise OSError(errno.EBUSY, reason) from None
        except OSError as error:  # a file system without locks, for example
            self._log("warning", f"The AOF {path} cannot be locked against other nodes: {error.strerror}")
        self.is_locked = True

    def unlock(self) -> None:
        """Let other nodes write this AOF."""
        if self._lock is not None:
            self._lock.release()
        self._lock, self.is_locked = None, False

    # ---- at the start

    def read(self) -> None:
        """Read the manifest, if there is one, and upgrade the single-file AOF of an older Redis. Raises LoadFault."""
        old_file = self.folder.parent / self.manifest.name
        if (stored := read_manifest(self.folder, self.manifest.name)) is None:
            if old_file.is_file():
                self._adopt(old_file)
            return
        self.manifest = stored
        unfinished = self.manifest.parts == Manifest(self.manifest.name).adopting().parts
        if unfinished and old_file.is_file() and not self.path(self.manifest.name).exists():
            self._adopt(old_file)  # finish an interrupted upgrade

    def _adopt(self, old_file: Path) -> None:
        """Move a single-file AOF from before Redis 7 into the directory, as the base. Raises LoadFault."""
        try:
            self._disk.make_folder(self.folder)
            self.store(Manifest(self.manifest.name).adopting())
            self._disk.rename(old_file, self.path(self.manifest.name))
        except OSError as error:
            raise LoadFault(f"The AOF file {old_file} cannot be moved to {self.folder}: {error.strerror}") from error
        self._log("notice", f"Successfully migrated an old-style AOF configuration (move file {old_file.name}).")

    def tidy(self) -> None:
        """Delete crash leftovers and history files."""
        try:
            for pattern in _LEFTOVERS:
                for path in self.folder.glob(pattern.format(glob.escape(self.manifest.name))):
                    self.delete(path)
        except OSError as error:
            self._log("warning", f"Can't scan {self.folder} for leftover files: {error.strerror}")

    # ---- the files

    def path(self, part: Part | str) -> Path:
        """A file's path."""
        return self.folder / (part if isinstance(part, str) else part.name)

    def size(self, part: Part) -> int:
        """A file's size, or 0 if it is missing."""
        try:
            return self.path(part).stat().st_size
        except OSError:
            return 0

    @property
    def total_size(self) -> int:
        """Bytes of all files that would be loaded."""
        return sum(map(self.size, self.manifest.parts))

    @property
    def files(self) -> list[Path]:
        """The files that would be loaded, and their manifest."""
        parts = self.manifest.parts
        return [*map(self.path, parts), self.path(self.manifest.file_name)] if parts else []

    def empty(self) -> bool:
        """Write a manifest that loads nothing, and delete all other files. Returns whether they are gone. On OSError
        nothing is changed."""
        if self.manifest.parts:
            self.store(self.manifest.emptied())
        return all(self.delete(self.path(part)) for part in self.manifest.history)

    def delete_all(self) -> None:
        """Delete the manifest durably, and then its files. A start then finds no AOF, whereas after ``empty`` it finds
        one without keys. Raises OSError."""
        emptied = self.manifest.emptied()
        self._disk.delete(self.path(emptied.file_name))
        self.manifest = emptied.without_history()
        sync_folder(self.folder)
        for part in emptied.history:
            self.delete(self.path(part))

    def store(self, manifest: Manifest) -> None:
        """Write this manifest, whose files must be on disk. On OSError the old one remains."""
        self._disk.make_folder(self.folder)
        try:
            self._disk.replace(self.path(manifest.file_name), to_bytes(str(manifest)))
        except Unsynced as error:
            # The new manifest is in place, so its files must stay. Later deletions and fsyncs cannot become durable
            # without it.
            reason = error.strerror or str(error)
            if reason != self._unsynced:
                self._unsynced = reason
                self._log("warning", f"Fail to fsync the AOF directory {self.folder}: {reason}")
        else:
            self._unsynced = ""
        self.manifest = manifest

    def keep_base_only(self, manifest: Manifest) -> None:
        """Write a manifest without an incremental file, and delete the history files at once."""
        outdated = manifest.history
        self.store(manifest.without_history())
        for part in outdated:
            self.delete(self.path(part))

    def drop_history(self) -> None:
        """Delete the history files. Failed deletions are retried next time."""
        outdated = self.manifest.history
        if not outdated:
            return
        for part in outdated:
            self._log("notice", f"Removing the history file {part.name} in the background")
            if not self.delete(self.path(part)):
                return  # the manifest still lists it
        try:
            self.store(self.manifest.without_history())
        except OSError as error:
            self._log("warning", f"Writing the AOF manifest failed: {error.strerror}")

    def delete(self, path: Path) -> bool:
        """Delete a file if it exists. Logs a failure and returns False."""
        try:
            self._disk.delete(path)
        except OSError as error:
            self._log("warning", f"Could not remove {path}: {error.strerror}")
            return False
        return True


def preload_source(option: str, directory: Path, disk: Disk, log: Callable[[str, str], None]) -> AofFolder:
    """The files that ``preload-file`` names. A snapshot or a single AOF counts as a base file. Raises LoadFault."""
    kind, _, name = option.partition(":")
    path = directory / name
    if not os.path.isfile(path):  # Path.is_file raises without permission
        raise LoadFault(f"preload-file: {path} is not a readable file")
    if kind == "aof" and path.suffix == ".manifest":
        source = AofFolder(path.parent, path.stem, disk, log)
        source.read()
    else:
        source = AofFolder(path.parent, path.name, disk, log)
        source.manifest = source.manifest.adopting()
    if not source.total_size:
        raise LoadFault(f"preload-file: {path} is empty, or the files that it names are missing")
    return source
