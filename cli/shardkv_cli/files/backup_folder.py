"""Puts a new backup into a folder, so that the folder holds one whole backup at every moment."""

import errno
import os
import re
import shutil
import time
from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import IO, Final
from zlib import crc32

from shardkv_node.disk.durable_files import FileLock, sync_folder
from shardkv_node.platforms import sync

from ..exits import Failure, Unchanged
from .backup_losses import Backup, Loss, backup_in, loss_between, note_loss, superseded
from .backup_manifest import (
    CONFIGURATION,
    LAYOUT,
    NEW_LAYOUT,
    PART,
    configuration_checksum,
    former_files,
    read_manifest,
)

LOCK: Final = ".shardkv-backup.lock"
_SCRATCH: Final = "history"
_KEPT: Final = re.compile(r"kept-\d{4}-\d\d-\d\d-[0-9a-f]{8}")
#: The errors of a file system without locks.
_NO_LOCKS: Final = (errno.ENOLCK, errno.ENOTSUP, errno.ENOSYS, errno.EINVAL)


class DraftFiles:
    """Temporary files that replace the folder's backup together."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._names: list[str] = []

    @contextmanager
    def opened(self, name: str, *, private: bool = False) -> Iterator[IO[bytes]]:
        """A file to write in the block, fsynced afterwards. Raises OSError."""
        self._names.append(name)
        if private:
            self._part(name).unlink(missing_ok=True)
            self._part(name).touch(0o600, exist_ok=False)
        with self._part(name).open("wb") as target:
            yield target
            target.flush()
            sync(target.fileno())

    def empty_scratch(self) -> Path:
        """A folder for files that will be no part of the backup. Raises OSError."""
        shutil.rmtree(scratch := self._part(_SCRATCH), ignore_errors=True)
        scratch.mkdir(0o700)
        return scratch

    def _part(self, name: str) -> Path:
        return self.folder / (name + PART)

    def settle(self) -> None:
        """Make the files that the new manifest lists the backup, and delete those that only the earlier one lists.
        Raises OSError, or Failure once the new backup counts."""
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
        shutil.rmtree(self._part(_SCRATCH), ignore_errors=True)
        if not (self.folder / NEW_LAYOUT).exists():
            for name in self._names:
                self._part(name).unlink(missing_ok=True)


def finish_replacing(folder: Path) -> None:
    """Give the files of a new backup their names, and delete the earlier one. Raises OSError and Failure."""
    if not (folder / NEW_LAYOUT).exists():
        return
    sync_folder(folder)
    names = [entry.name for entry in read_manifest(folder) or ()]
    if configuration_checksum(folder):
        names.append(CONFIGURATION + PART * (folder / (CONFIGURATION + PART)).exists())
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
    busy = Unchanged(f"another backup is writing to {folder}", hint="wait until it has ended")
    with path.open("ab") as file, ExitStack() as stack:
        try:
            stack.callback(FileLock(path.with_suffix("")).release)
            if not os.path.samestat(path.stat(), os.fstat(file.fileno())):  # The last holder has just deleted it.
                raise busy
        except BlockingIOError, FileNotFoundError:
            raise busy from None
        except OSError as error:
            if error.errno not in _NO_LOCKS:
                raise
        try:
            yield
        finally:
            with suppress(OSError):
                path.unlink()


def keep_unless_replaceable(new: Backup) -> list[str]:
    """Keep the backup in a new one's folder aside, unless the new one is a substitute. Returns warnings. Raises OSError
    and Failure."""
    folder = new.folder
    former, names = former_files(folder), {entry.name.removesuffix(PART) for entry in new.entries}
    unlisted = [name for name in names.difference(former) if (folder / name).exists()]
    if not any((folder / name).stat().st_size for name in (*former, *unlisted)):
        return []
    loss = None
    try:
        if unlisted:
            reason = f"is not listed in {LAYOUT}"
        elif not (earlier := backup_in(folder)).is_of_same_cluster(new):
            reason = "has no node or shard in common with this cluster"
        elif loss := loss_between(earlier, new):
            reason = f"is the last one from before {loss.text}"
        else:
            return []
    except Failure as failure:
        reason = f"cannot be compared with this one ({failure.message})"
    if CONFIGURATION not in former and (folder / CONFIGURATION).exists():  # The manifest may be missing.
        unlisted.append(CONFIGURATION)
    kept = _keep_aside(folder, [*former, *sorted(unlisted), *[LAYOUT] * (folder / LAYOUT).exists()], loss)
    return [f"the earlier backup {reason}, so it is kept in {kept}"]


def _keep_aside(folder: Path, names: Collection[str], loss: Loss | None) -> Path:
    """Give these files a subfolder, and return that. Its name depends only on them, so a repeated run makes no second
    one. Raises OSError."""
    stats = [(folder / name).stat() for name in names]
    made_at = time.strftime("%Y-%m-%d", time.localtime(max(each.st_mtime for each in stats)))
    identity = repr([(each.st_size, each.st_mtime_ns) for each in stats]).encode()
    identity += (folder / LAYOUT).read_bytes() if LAYOUT in names else b""
    kept = folder / f"kept-{made_at}-{crc32(identity):08x}"
    kept.mkdir(exist_ok=True)
    for name in names:
        (kept / name).unlink(missing_ok=True)
        try:
            os.link(folder / name, kept / name)
        except OSError:  # The file system has no hard links.
            (kept / name).touch(0o600 if name == CONFIGURATION else 0o666)
            shutil.copyfile(folder / name, kept / name)
            with (kept / name).open("rb") as copy:
                sync(copy.fileno())
    if loss:
        note_loss(kept, loss)
    sync_folder(kept)
    return kept


def delete_superseded(folder: Path) -> list[Path]:
    """Delete the kept backups in a backup's folder whose place later ones have taken, and return them. Raises OSError
    and Failure."""
    found = [
        path for path in folder.iterdir() if _KEPT.fullmatch(path.name.removesuffix(PART)) and not path.is_symlink()
    ]
    leftovers = [path for path in found if path.name.endswith(PART)]
    deleted = superseded(set(found).difference(leftovers), backup_in(folder))
    for path in (*leftovers, *deleted):
        delete_backup(path)
    return deleted


def delete_backup(folder: Path) -> None:
    """Delete a backup's folder. It is renamed first, so that a rest of it never looks like a backup. Raises OSError."""
    shutil.rmtree(folder if folder.name.endswith(PART) else folder.rename(f"{folder}{PART}"))
