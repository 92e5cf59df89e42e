"""Puts an AOF from a stopped node's history in the place of its present one, for ``restore --at``."""

import os
import shutil
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, repeat
from pathlib import Path
from typing import Any

from shardkv_node.disk.durable_files import sync_folder, write_atomically
from shardkv_node.disk.history_folders import SUFFIX, periods_in
from shardkv_node.platforms import sync

from shardkv.persist.aof import manifest as manifests
from shardkv.persist.aof.checking import FileCheck
from shardkv.persist.aof.checksums import FileChecksums
from shardkv.persist.aof.history import NO_LIMIT, Period
from shardkv.persist.aof.reader import Run
from shardkv.utf8 import to_bytes

from ..exits import Failure, Unchanged
from .aof_files import CHUNK, backup_of, complete, forget_whole


def history_of(manifest: Path) -> dict[Path, Period]:
    """The manifests in a node's history, the oldest first, but none with a write that a failover has discarded."""
    found = periods_in(manifest.parent.parent / (manifest.stem + SUFFIX)).items()
    return {folder / manifest.name: period for folder, period in found if period and period.last_offset == NO_LIMIT}


def require_intact(paths: Sequence[Path], period: Period) -> None:
    """Raise Failure if a file of a period is shorter than it was, or contradicts its checksums."""
    for path, size in zip(paths, chain(period.sizes, repeat(0)), strict=False):
        try:
            _require_intact(path, size)
        except OSError as error:
            raise Unchanged(f"{path}: {error.strerror or error}") from error


def _require_intact(path: Path, size: int) -> None:
    def verify(run: Run) -> None:
        if checksums.is_wrong_at(run.offset):
            raise Unchanged(f"{path} is damaged: its checksum at byte {run.offset} is wrong")

    if (found := path.stat().st_size) < size:
        raise Unchanged(f"{path} is damaged: it has {found} bytes instead of {size}")
    check, checksums = FileCheck(annotated=verify), FileChecksums()
    with path.open("rb") as file:
        while path.suffix == ".aof" and (chunk := file.read(CHUNK)):
            checksums.feed(chunk)
            check.feed(chunk)
            checksums.advance(check.sound)


@dataclass(frozen=True, slots=True)
class Replacement:
    """A node's manifest, and the files of its history that it shall list, each with the length that it had."""

    manifest: Path
    lengths: Mapping[Path, int]

    def line(self) -> str:
        return f"{self.manifest}: from the history in {next(iter(self.lengths)).parent}"

    def apply(self) -> list[dict[str, Any]]:
        """Copy the files under new names, and keep the present ones as backups. The change takes effect with the new
        manifest. Returns a JSON document for each backup. Raises Failure."""
        complete(self.manifest)
        folder = self.manifest.parent
        try:
            old = manifests.read(self.manifest.read_bytes(), self.manifest.stem)
            new = old.emptied().with_base(preamble=next(iter(self.lengths)).suffix == ".rdb").without_history()
            for _ in range(len(self.lengths) - 1):
                new = new.with_increment()
            for (path, length), part in zip(self.lengths.items(), new.parts, strict=True):
                self._copy(path, folder / part.name, length)
            self._copy(self.manifest, kept := backup_of(self.manifest), self.manifest.stat().st_size)
            forget_whole(self.manifest)
            sync_folder(folder)
            write_atomically(self.manifest, to_bytes(str(new)))
            _give_owner_of(kept, self.manifest)
            backups = {self.manifest: kept}
            backups |= {path: path.rename(backup_of(path)) for path in (folder / part.name for part in old.parts)}
        except OSError as error:
            raise Failure(f"{error.filename or self.manifest}: {error.strerror or error}") from error
        return [{"file": str(path), "backup": str(backup)} for path, backup in backups.items()]

    def _copy(self, source: Path, target: Path, length: int) -> None:
        """The node will append to the last file, so the history must not share it."""
        shutil.copy(source, target)
        _give_owner_of(self.manifest, target)
        with target.open("r+b") as file:
            file.truncate(length)
            sync(file.fileno())


def _give_owner_of(model: Path, path: Path) -> None:
    """The operator may be root, and the node another user."""
    with suppress(PermissionError):
        os.chown(path, model.stat().st_uid, model.stat().st_gid)
