"""Finds the folders of histories on a disk, and the second at which an AOF begins. Nodes and tools use it alike."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from shardkv.config import Config
from shardkv.persist.aof.history import Period
from shardkv.persist.rdb.events import Aux
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.opcodes import MAGICS
from shardkv.persist.rdb.reader import RdbReader

from .kept_folders import folders_in

#: The folder in ``dir`` is named after the AOF, because nodes can share a ``dir``.
SUFFIX: Final = ".history"
#: The file that has a folder's ``Period``.
NOTE: Final = "period.json"
_HEAD_BYTES: Final = 512
_TIMED: Final = re.compile(rb"(?:#[RWC]:.*\n)*(?:#TS:(\d{1,18})\r\n|\Z)")


def period_of(folder: Path) -> Period | None:
    """None if the folder has no readable note, as after a crash while it was made."""
    try:
        return Period.unpack((folder / NOTE).read_bytes())
    except OSError, ValueError:
        return None


def periods_in(home: Path) -> dict[Path, Period | None]:
    """The folders of one history, the oldest first."""
    return {folder: period_of(folder) for folder in folders_in(home)}


def periods_beside(home: Path, known: Mapping[Path, Period]) -> dict[Path, Period]:
    """The folders of other nodes on the same disk, whose ``dir`` is this node's or has the same parent. The notes of
    those that are ``known`` are not read again."""
    found = (
        (folder, known.get(folder) or period_of(folder))
        for other in _homes_beside(home)
        for folder in folders_in(other)
    )
    return {folder: period for folder, period in found if period is not None}


def _homes_beside(home: Path) -> Iterator[Path]:
    with suppress(OSError):
        for other in home.parent.parent.glob(f"*/*{SUFFIX}"):
            if other.stat().st_dev == home.stat().st_dev and not os.path.samefile(other, home):
                yield other


def first_second(files: Sequence[Path]) -> int | None:
    """When the base among the files of an AOF was written. None if that is not known, or if the first commands after it
    have no timestamp."""
    try:
        base, *increments = map(_head, files)
        created = _created(base)
    except OSError, RdbFault, ValueError:
        return None
    return created if all(map(_TIMED.match, increments)) else None


def _head(path: Path) -> bytes:
    with path.open("rb") as file:
        return file.read(_HEAD_BYTES)


def _created(head: bytes) -> int | None:
    if not head.startswith(MAGICS):
        return int(found[1]) if (found := _TIMED.match(head)) and found[1] else None
    fields = (event for event in RdbReader(Config()).feed(head) if isinstance(event, Aux))
    return next((int(field.text) for field in fields if field.name == b"ctime"), None)
