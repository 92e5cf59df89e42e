"""Keeps a node's AOF or snapshot aside: before a full sync replaces data of which its source may lack some, before
CLUSTER RESET deletes them, and before the node overwrites a file that it has neither loaded nor written.

Each such event gets a folder in ``replaced-data`` (``kept_folders.py``). Its files are a last resort, and no error with
them stops the node.

A node also keeps files that it does not expect anyone to need, in case it is wrong. Their folder gets a file named
``surplus``, and nothing warns of them. If they are those of a shard that the node has left, that file has the shard's
ID, and they count as needed while the shard is down.
"""

import os
import shutil
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final, Literal

from shardkv.config import Config

from .background import start_thread
from .kept_folders import FREEING_SECONDS, folders_in, make_folder, remove_folder, spare_bytes, sync_with_parents

FOLDER: Final = "replaced-data"
_SURPLUS: Final = "surplus"


class ReplacedData:
    """The kept folders of one node. Times are Unix seconds. ``log(level, text)`` writes a line."""

    def __init__(self, config: Config, log: Callable[[str, str], None]) -> None:
        self._config = config
        self._log = log
        self.folders = folders_in(self._home)  #: when each was made, the oldest first
        self.surplus: dict[Path, str] = {}  #: those that their shard did not need, with its ID
        self.on_kept: Callable[[], None] = lambda: None
        self._free_bytes = 0  #: at the last look
        self._freed_at = 0.0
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
        folder = self._new_folder(files, now, surplus_of or None, f"The data that this {action} replaces", os.link)
        if folder is None:
            return
        if surplus_of:
            self._log("notice", f"The files of this node's former shard are kept in {folder} for {seconds} seconds.")
            return
        kept = f"The last snapshot, which lacks {unsaved_changes} later changes, is" if unsaved_changes else "They are"
        self._log("warning", f"{may_be_lost} {kept} kept in {folder} for {seconds} seconds.")

    def keep_unloaded(self, files: Sequence[Path], now: float, name: str, *, is_needed: bool) -> bool:
        """Keep files that the node has not loaded, and is going to overwrite. ``is_needed``: they may have more than
        the node. Returns whether they are kept."""
        seconds, what = self._config.cluster_replaced_data_ttl, f"{name}, which this node has not loaded,"
        folder = self._new_folder(files, now, None if is_needed else "", what, _link_or_copy) if seconds else None
        if folder is not None:
            self._log("warning" if is_needed else "notice", f"{what} is kept in {folder} for {seconds} seconds.")
        return folder is not None

    def _new_folder(
        self, files: Sequence[Path], now: float, surplus: str | None, what: str, link: Callable[[Path, Path], None]
    ) -> Path | None:
        notes = {} if surplus is None else {_SURPLUS: f"{surplus}\n".encode()}
        try:
            folder = make_folder(self._home, now, files, notes, link)
        except OSError as error:
            self._log("warning", f"{what} cannot be kept in {self._home}: {error.strerror}")
            return None
        self.folders[folder] = now
        if surplus is not None:
            self.surplus[folder] = surplus
        start_thread(partial(sync_with_parents, folder))
        self.on_kept()
        return folder

    def drop_due(self, now: float, *, is_disk_full: bool) -> None:
        """Delete the folders whose time is over, and one more if a write needs its room. That is the newest, because a
        later sync often replaces only what an earlier one has brought."""
        for folder, made in list(self.folders.items()):
            if not os.path.isdir(folder):
                self._forget(folder)
            elif now >= made + self._config.cluster_replaced_data_ttl:
                self._drop(folder, "notice", "cluster-replaced-data-ttl has passed")
        newest = next(reversed(self.folders), None)
        if newest and abs(now - self._freed_at) >= FREEING_SECONDS and (is_disk_full or self._is_filling_up(newest)):
            self._drop(newest, "warning", "the disk is short of space")
            self._freed_at = now

    def _is_filling_up(self, folder: Path) -> bool:
        """Whether the disk is nearly full, and has less room than at the last look."""
        try:
            disk = shutil.disk_usage(folder)
        except OSError:
            return False
        before, self._free_bytes = self._free_bytes, disk.free
        return disk.free < min(before, spare_bytes(disk.total))

    def _forget(self, folder: Path) -> None:
        del self.folders[folder]
        self.surplus.pop(folder, None)

    def _drop(self, folder: Path, level: str, reason: str) -> None:
        self._forget(folder)
        self._log(level, f"Deleting the replaced data in {folder}, because {reason}.")
        try:
            remove_folder(folder)
        except OSError as error:
            self._log("warning", f"Could not remove {folder}: {error.strerror}")


def _link_or_copy(file: Path, target: Path) -> None:
    """Not every file system has hard links, and Linux refuses them for files of other users."""
    try:
        os.link(file, target)
    except OSError:
        shutil.copy2(file, target)
