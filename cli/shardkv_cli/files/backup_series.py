"""The dated backups that ``backup --keep`` has in one folder, and which of them may be deleted."""

import re
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import sync_folder

from ..exits import Failure
from .backup_folder import LOCK, delete_backup, locked
from .backup_losses import Backup, backup_in, loss_between, note_loss, superseded
from .backup_manifest import PART

#: A backup whose name ends with this does not count among those of ``--keep``.
KEPT: Final = "-kept"
_DATE: Final = "%Y-%m-%d-%H%M%S"
_DATED: Final = re.compile(r"\d{4}-\d\d-\d\d-\d{6}")


def next_folder(home: Path) -> Path:
    """The folder for a backup that begins now. It sorts last also within one second, or when summer time ends."""
    moment = datetime.now().replace(microsecond=0)
    for folder in sorted((*_dated(home), *_dated(home, KEPT))):
        with suppress(ValueError):
            taken = datetime.strptime(folder.name.removesuffix(KEPT), _DATE)
            if moment <= taken <= moment + timedelta(hours=1):
                moment = taken + timedelta(seconds=1)
    return home / moment.strftime(_DATE)


def _dated(home: Path, suffix: str = "") -> list[Path]:
    """The folders whose names are a date and this suffix, the oldest first."""
    found = (path for path in home.glob(f"*{suffix}") if _DATED.fullmatch(path.name.removesuffix(suffix)))
    return sorted(path for path in found if path.is_dir() and not path.is_symlink())


def remove_leftovers(home: Path) -> None:
    """Delete what interrupted runs have left: folders with only temporary files, and those they were deleting."""
    for folder in (*_dated(home, PART), *_dated(home, KEPT + PART)):
        with suppress(OSError):
            delete_backup(folder)
    for folder in _dated(home):
        with suppress(OSError, Failure):
            if all(path.name == LOCK or path.name.endswith(PART) for path in folder.iterdir()):
                with locked(folder):  # A backup without --keep may be writing there.
                    for path in folder.glob(f"*{PART}"):
                        path.unlink()
                folder.rmdir()


def _earlier_ones(new: Backup, warnings: list[str]) -> list[Backup]:
    """The whole backups of the same cluster beside a new one, the oldest first. Raises OSError."""
    backups, others = [], []
    for folder in [each for each in _dated(new.folder.parent) if each != new.folder]:
        try:
            if (backup := backup_in(folder)).is_of_same_cluster(new):
                backup.require_intact()
                backups.append(backup)
            else:
                others.append(folder)
        except Failure as failure:
            warnings.append(f"{folder} is not a whole backup, so it is neither counted nor deleted: {failure.message}")
    if others:
        warnings.append(
            f"{len(others)} backup(s) are of another cluster, so they are neither counted nor deleted. The latest is "
            f"{others[-1]}"
        )
    return backups


def _kept_names(new: Backup) -> list[str]:
    """The names of the kept backups of the same cluster. Raises OSError."""
    names = []
    for folder in kept_in(new.folder.parent):
        with suppress(Failure):
            names += [folder.name] * backup_in(folder).is_of_same_cluster(new)
    return names


def thin_out(folder: Path, count: int) -> tuple[list[Path], list[str]]:
    """Delete the whole backups of a cluster beside its new one until so many are left, apart from those that are
    ``KEPT``. Returns the deleted folders, and warnings. Raises OSError and Failure."""
    warnings: list[str] = []
    (new := backup_in(folder)).require_intact()
    backups, kept, losses = [*_earlier_ones(new, warnings), new], _kept_names(new), {}
    for at, later in enumerate(backups):
        since = max((name for name in kept if name < later.folder.name), default="")  # Each loss keeps one backup.
        for earlier in reversed(backups[:at]):
            if earlier.folder.name + KEPT > since and (loss := loss_between(earlier, later)):
                losses[earlier.folder] = loss
                kept.append(earlier.folder.name + KEPT)
                break
    for earlier_folder, loss in losses.items():
        note_loss(renamed := earlier_folder.rename(f"{earlier_folder}{KEPT}"), loss)
        warnings.append(f"{renamed} is kept, because it is the last backup from before {loss.text}")
    sync_folder(folder.parent)
    deleted = [each.folder for each in backups if each.folder not in losses][:-count]
    deleted += superseded(kept_in(folder.parent), new)
    for each in deleted:
        delete_backup(each)
    return deleted, warnings


def kept_in(home: Path) -> list[Path]:
    """The backups that are kept because of a loss."""
    return _dated(home, KEPT)
