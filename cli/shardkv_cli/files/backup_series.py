"""The dated backups that ``backup --keep`` has in one folder, and which of them may be deleted."""

from __future__ import annotations

import re
import shutil
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import sync_folder

from ..exits import Failure
from .backup_folder import LOCK, locked
from .backup_manifest import PART, covered_slots, read_manifest
from .check_backup import verify
from .snapshot_contents import size_and_checksum

#: A backup whose name ends with this is never deleted.
KEPT: Final = "-kept"
_DATE: Final = "%Y-%m-%d-%H%M%S"
_DATED: Final = re.compile(r"\d{4}-\d\d-\d\d-\d{6}")


@dataclass(frozen=True, slots=True)
class _Whole:
    """A backup that has all its snapshots intact."""

    folder: Path
    keys: int
    slots: frozenset[int]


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
    for folder in _dated(home, PART):
        shutil.rmtree(folder, ignore_errors=True)
    for folder in _dated(home):
        with suppress(OSError, Failure):
            if all(path.name == LOCK or path.name.endswith(PART) for path in folder.iterdir()):
                with locked(folder):  # A backup without --keep may be writing there.
                    for path in folder.glob(f"*{PART}"):
                        path.unlink()
                folder.rmdir()


def _whole(folder: Path) -> _Whole:
    """Raises Failure unless a folder has a whole backup."""
    entries = read_manifest(folder)
    if entries is None:
        raise Failure("it has no manifest")
    summaries = {entry.name: entry.summary for entry in entries if entry.summary}
    for name, summary in summaries.items():
        if size_and_checksum(folder / name) != (summary.size, summary.sha256):
            raise Failure(f"{name} is damaged")
    if summaries:
        return _Whole(folder, sum(summary.keys for summary in summaries.values()), covered_slots(entries))
    if (found := verify(folder)).problems:  # Without checksums, only decoding tells.
        raise Failure(found.problems[0])
    return _Whole(folder, found.keys, covered_slots(entries))


def _loss(earlier: _Whole, later: _Whole) -> str:
    """Why the later backup is no substitute for the earlier one, or an empty string."""
    if earlier.keys and 2 * later.keys <= earlier.keys:
        return f"the keys fell from {earlier.keys} to {later.keys}"
    return "slots lost their owner" if earlier.slots - later.slots else ""


def thin_out(new: Path, count: int) -> tuple[list[Path], list[str]]:
    """Delete the whole backups beside a new one until so many are left, apart from those that are ``KEPT``. Returns
    the deleted folders, and warnings. Raises OSError and Failure."""
    home, warnings, backups = new.parent, [], []
    for folder in [each for each in _dated(home) if each != new]:
        try:
            backups.append(_whole(folder))
        except Failure as failure:
            warnings.append(f"{folder} is not a whole backup, so it is neither counted nor deleted: {failure.message}")
    backups.append(_whole(new))
    kept = [folder.name for folder in _dated(home, KEPT)]
    for later in list(backups):
        since = max((name for name in kept if name < later.folder.name), default="")  # Each loss keeps one backup.
        before = [each for each in backups[: backups.index(later)] if each.folder.name > since]
        if last := next((each for each in reversed(before) if _loss(each, later)), None):
            folder = last.folder.rename(f"{last.folder}{KEPT}")
            warnings.append(
                f"{folder} is the last backup from before {_loss(last, later)}, and stays until you delete it"
            )
            kept.append(folder.name)
            backups.remove(last)
    sync_folder(home)
    deleted = [each.folder for each in backups[:-count]]
    for folder in deleted:
        shutil.rmtree(folder.rename(f"{folder}{PART}"))
    return deleted, warnings


def kept_in(home: Path) -> list[Path]:
    """The backups that are never deleted."""
    return _dated(home, KEPT)
