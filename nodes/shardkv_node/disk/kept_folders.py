"""Folders of files that a node keeps for a while, each named by the time in UTC at which it was made.

Their files are hard links, so they take space only once the node has written new ones.
"""

import os
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

from .durable_files import delete, sync_folder

_NAME_FORMAT: Final = "%Y%m%dT%H%M%S.%f%z"
#: Room for the writes until the next look at the disk.
_SPARE_BYTES: Final = 256 << 20
#: How long the disk may take to show the room of a deleted folder.
FREEING_SECONDS: Final = 1.0


def folders_in(home: Path) -> dict[Path, float]:
    """The folders with their Unix times, the oldest first."""
    found: dict[Path, float] = {}
    with suppress(OSError):
        for folder in sorted(home.iterdir()):
            with suppress(ValueError):
                found[folder] = datetime.strptime(folder.name, _NAME_FORMAT).timestamp()
    return found


def make_folder(
    home: Path,
    now: float,
    files: Sequence[Path],
    notes: Mapping[str, bytes],
    link: Callable[[Path, Path], None] = os.link,
) -> Path:
    """Link files into a new folder, and write small ones beside them. On OSError nothing is left."""
    folder = home / datetime.fromtimestamp(now, UTC).strftime(_NAME_FORMAT.replace("%z", "Z"))
    if os.path.isdir(folder):  # The clock counts milliseconds.
        return make_folder(home, now + 1e-6, files, notes, link)
    folder.mkdir(parents=True)
    try:
        for file in files:
            link(file.resolve(), folder / file.name)
        for name, text in notes.items():
            (folder / name).write_bytes(text)
    except OSError:
        shutil.rmtree(folder, ignore_errors=True)
        raise
    return folder


def sync_with_parents(folder: Path) -> None:
    """Make a new folder durable. Raises OSError."""
    for each in (folder, *folder.parents[:2]):
        sync_folder(each)


def remove_folder(folder: Path) -> None:
    """Delete a folder, if it is there, in a time that does not depend on the sizes of its files. Raises OSError."""
    with suppress(FileNotFoundError):
        for file in list(folder.iterdir()):
            delete(file)
        folder.rmdir()


def spare_bytes(disk_size: int) -> int:
    """With less room than this, a disk is nearly full."""
    return min(_SPARE_BYTES, disk_size // 10)
