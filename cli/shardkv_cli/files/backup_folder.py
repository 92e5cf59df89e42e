"""Puts a new backup into a folder, so that the folder holds one whole backup at every moment."""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any, Final
from zlib import crc32

from shardkv_node.disk.durable_files import sync_folder
from shardkv_node.platforms import sync

from ..exits import Failure, Unchanged
from ..slots import show_ranges, to_ranges
from .backup_manifest import LAYOUT, NEW_LAYOUT, PART, Entry, covered_slots, former_files, manifest_in, read_manifest

LOCK: Final = ".shardkv-backup.lock"


class DraftFiles:
    """Temporary files that replace the folder's backup together."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._names: list[str] = []

    @contextmanager
    def opened(self, name: str) -> Iterator[IO[bytes]]:
        """A file to write in the block, fsynced afterwards. Raises OSError."""
        self._names.append(name)
        with self._part(name).open("wb") as target:
            yield target
            target.flush()
            sync(target.fileno())

    def _part(self, name: str) -> Path:
        return self.folder / (name + PART)

    def settle(self, names: Sequence[str] = (), former: Sequence[str] = ()) -> None:
        """Make the files that the new manifest lists the backup, and delete those that only the earlier one lists.
        Callers before 0.10.0 also pass these names. Raises OSError, or Failure once the new backup counts."""
        sync_folder(self.folder)
        self._part(LAYOUT).replace(self.folder / NEW_LAYOUT)
        try:
            finish_replacing(self.folder)
        except OSError as error:
            raise Failure(
                f"{self.folder}: {error.strerror or error} (the new backup is whole, but some files keep other names)"
            ) from error

    def discard(self) -> None:
        """Delete the remaining temporary files, unless they belong to the folder's backup by now."""
        if not (self.folder / NEW_LAYOUT).exists():
            for name in self._names:
                self._part(name).unlink(missing_ok=True)


def finish_replacing(folder: Path) -> None:
    """Give the files of a new backup their names, and delete the earlier one. Raises OSError and Failure."""
    if not (folder / NEW_LAYOUT).exists():
        return
    sync_folder(folder)
    names = [entry.name for entry in read_manifest(folder) or ()]
    for name in names:
        if name.endswith(PART):
            (folder / name).replace(folder / name.removesuffix(PART))
    for name in set(former_files(folder)) - {name.removesuffix(PART) for name in names}:
        (folder / name).unlink(missing_ok=True)
    sync_folder(folder)
    (folder / NEW_LAYOUT).replace(folder / LAYOUT)
    sync_folder(folder)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Keep other backups out of a folder, if its file system has such locks. The lock is on a file of its own, because
    a job may lock the folder itself. Raises OSError and Failure."""
    path = folder / LOCK
    with path.open("ab") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            is_taken = not path.exists() or not os.path.samestat(path.stat(), os.fstat(lock.fileno()))
        except OSError as error:
            is_taken = isinstance(error, BlockingIOError | FileNotFoundError)
        if is_taken:  # The other backup has the lock, or has just deleted its file.
            raise Unchanged(f"another backup is writing to {folder}", hint="wait until it has ended")
        try:
            yield
        finally:
            with suppress(OSError):
                path.unlink()


def _restorable_entries(folder: Path) -> list[Entry]:
    """The snapshots of the folder's backup, as far as they exist."""
    try:
        return [entry for entry in read_manifest(folder) or () if (folder / entry.name).exists()]
    except Failure:
        return []


def why_keep(folder: Path, slots: Collection[int], ids: Collection[str]) -> str:
    """Why a new backup is no substitute for the folder's, or an empty string if it is one. ``slots`` and ``ids`` are
    the new one's slots, and the IDs of its nodes and shards. Raises OSError."""
    if not (entries := _restorable_entries(folder)):
        return ""
    if lacking := covered_slots(entries).difference(slots):
        return f"has the slots {show_ranges(to_ranges(lacking)):.100}, which have no owner now"
    nodes: list[Mapping[str, Any]] = json.loads(manifest_in(folder).read_bytes())
    if not any(node.get(field) in ids for node in nodes for field in ("name", "shard")):
        return "has no node or shard in common with this cluster"
    return ""


def keep_aside(folder: Path) -> Path:
    """Give the folder's backup a subfolder, and return that. Its name depends only on the backup, so a repeated run
    makes no second one. Raises OSError."""
    manifest = folder / LAYOUT
    made_at = time.strftime("%Y-%m-%d", time.localtime(manifest.stat().st_mtime))
    kept = folder / f"kept-{made_at}-{crc32(manifest.read_bytes()):08x}"
    kept.mkdir(exist_ok=True)
    for name in (*former_files(folder), LAYOUT):
        (kept / name).unlink(missing_ok=True)
        try:
            os.link(folder / name, kept / name)
        except OSError:  # The file system has no hard links.
            shutil.copyfile(folder / name, kept / name)
            with (kept / name).open("rb") as copy:
                sync(copy.fileno())
    sync_folder(kept)
    return kept


def keys_of(folder: Path) -> int:
    """How many keys the folder's backup has. That is 0 if its manifest does not say."""
    return sum(entry.summary.keys for entry in _restorable_entries(folder) if entry.summary)
