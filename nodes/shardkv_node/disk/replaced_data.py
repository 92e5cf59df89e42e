"""Keeps a cluster node's AOF or snapshot aside before a full sync replaces data of which its source may lack some, and
before CLUSTER RESET deletes them.

Each such event gets a folder in ``replaced-data``, which is named by the time in UTC. Its files are hard links, so they
take space only once the node has written new ones. They are a last resort, and no error with them stops either.

A node that has moved to another shard keeps its files too, in case that was a mistake. If its former shard does not
need them, their folder gets a file named ``surplus`` with that shard's ID, and nothing warns of them while the shard is
up.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final, Literal

from shardkv.config import Config

from .background import start_thread
from .durable_files import delete, sync_folder

FOLDER: Final = "replaced-data"
_SURPLUS: Final = "surplus"
_NAME_FORMAT: Final = "%Y%m%dT%H%M%S.%f%z"
#: Room for the writes until the next look at the disk, but at most a tenth of the disk.
_SPARE_BYTES: Final = 256 << 20
#: How long the disk may take to show the room of a deleted folder.
_FREEING_SECONDS: Final = 1.0


class ReplacedData:
    """The kept folders of one node. Times are Unix seconds. ``log(level, text)`` writes a line."""

    def __init__(self, config: Config, log: Callable[[str, str], None]) -> None:
        self._config = config
        self._log = log
        self.folders: dict[Path, float] = {}  #: when each was made, the oldest first
        self.surplus: dict[Path, str] = {}  #: those that their shard did not need, with its ID
        self._free_bytes = 0  #: at the last look
        self._freed_at = 0.0
        with suppress(OSError):
            for folder in sorted(self._home.iterdir()):
                with suppress(ValueError):
                    self.folders[folder] = datetime.strptime(folder.name, _NAME_FORMAT).timestamp()
        for folder in self.folders:
            with suppress(OSError):
                self.surplus[folder] = (folder / _SURPLUS).read_text("ascii", "replace").strip()

    @property
    def _home(self) -> Path:
        return Path(self._config.dir, FOLDER).absolute()

    def keep(
        self,
        files: Sequence[Path],
        now: float,
        unsaved_changes: int = 0,
        *,
        surplus_of: str = "",
        action: Literal["full sync", "reset"] = "full sync",
    ) -> None:
        """Link these files into a new folder. They lack the node's latest ``unsaved_changes``. ``surplus_of``: the
        shard to which they belong, if that does not need them."""
        if not (seconds := self._config.cluster_replaced_data_ttl):
            return
        may_be_lost = f"The primary may lack some of the data that this {action} replaces."
        if not files:
            if not surplus_of:
                self._log("warning", f"{may_be_lost} This node has no AOF or snapshot, so they cannot be kept.")
            return
        folder = self._home / datetime.fromtimestamp(now, UTC).strftime(_NAME_FORMAT.replace("%z", "Z"))
        try:
            folder.mkdir(parents=True)
            for file in files:
                os.link(file.resolve(), folder / file.name)
            if surplus_of:
                (folder / _SURPLUS).write_text(f"{surplus_of}\n")
        except OSError as error:
            self._log("warning", f"The data that this {action} replaces cannot be kept in {folder}: {error.strerror}")
            if not isinstance(error, FileExistsError):
                shutil.rmtree(folder, ignore_errors=True)
            return
        self.folders[folder] = now
        start_thread(partial(_sync_with_parents, folder))
        if surplus_of:
            self.surplus[folder] = surplus_of
            self._log("notice", f"The files of this node's former shard are kept in {folder} for {seconds} seconds.")
            return
        kept = f"The last snapshot, which lacks {unsaved_changes} later changes, is" if unsaved_changes else "They are"
        self._log("warning", f"{may_be_lost} {kept} kept in {folder} for {seconds} seconds.")

    def drop_due(self, now: float, *, is_disk_full: bool) -> None:
        """Delete the folders whose time is over, and one more if a write needs its room. That is the newest, because a
        later sync often replaces only what an earlier one has brought."""
        for folder, made in list(self.folders.items()):
            if not os.path.isdir(folder):
                self._forget(folder)
            elif now >= made + self._config.cluster_replaced_data_ttl:
                self._drop(folder, "notice", "cluster-replaced-data-ttl has passed")
        newest = next(reversed(self.folders), None)
        if newest and abs(now - self._freed_at) >= _FREEING_SECONDS and (is_disk_full or self._is_filling_up(newest)):
            self._drop(newest, "warning", "the disk is short of space")
            self._freed_at = now

    def _is_filling_up(self, folder: Path) -> bool:
        """Whether the disk is nearly full, and has less room than at the last look."""
        try:
            disk = shutil.disk_usage(folder)
        except OSError:
            return False
        before, self._free_bytes = self._free_bytes, disk.free
        return disk.free < min(before, _SPARE_BYTES, disk.total // 10)

    def _forget(self, folder: Path) -> None:
        del self.folders[folder]
        self.surplus.pop(folder, None)

    def _drop(self, folder: Path, level: str, reason: str) -> None:
        self._forget(folder)
        self._log(level, f"Deleting the replaced data in {folder}, because {reason}.")
        try:
            for file in list(folder.iterdir()):
                delete(file)
            folder.rmdir()
        except OSError as error:
            self._log("warning", f"Could not remove {folder}: {error.strerror}")


def _sync_with_parents(folder: Path) -> None:
    for each in (folder, *folder.parents[:2]):
        sync_folder(each)
