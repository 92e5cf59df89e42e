"""Puts a new backup into a folder, so that the folder holds one whole backup at every moment."""

from __future__ import annotations

import fcntl
import json
import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import IO, Any

from shardkv_node.disk.durable_files import sync_folder
from shardkv_node.platforms import sync

from ..cluster.view import show_ranges, to_ranges
from ..exits import Failure, Unchanged
from .backup_manifest import LAYOUT, NEW_LAYOUT, PART, covered_slots, former_files, manifest_in, read_manifest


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
    """Keep other backups out of a folder, if its file system has such locks. Raises OSError and Failure."""
    with ExitStack() as stack:
        stack.callback(os.close, descriptor := os.open(folder, os.O_RDONLY))
        with suppress(OSError):
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise Unchanged(f"another backup is writing to {folder}", hint="wait until it has ended") from None
        yield


def require_as_much(folder: Path, slots: Collection[int], ids: Collection[str]) -> None:
    """Raises Failure if the folder's backup has keys that a new one would not replace: those of other slots, or of
    another cluster. ``ids`` are those of the new one's nodes and shards."""
    try:
        entries = read_manifest(folder) or []
        nodes: list[Mapping[str, Any]] = json.loads(manifest_in(folder).read_bytes())
    except (Failure, OSError, ValueError):  # There is no backup that could be restored.
        return
    if not any((folder / entry.name).exists() for entry in entries):
        return
    way_out = "Choose another folder, or move this one away if you no longer need it"
    if lacking := covered_slots(entries).difference(slots):
        raise Unchanged(
            f"the backup in {folder} has the slots {show_ranges(to_ranges(lacking)):.100}, which have no owner now",
            way_out,
        )
    if not any(node.get(field) in ids for node in nodes for field in ("name", "shard")):
        raise Unchanged(f"the backup in {folder} has no node or shard in common with this cluster", way_out)
