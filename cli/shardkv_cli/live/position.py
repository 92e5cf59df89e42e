"""The position file, from which an interrupted import resumes."""

from __future__ import annotations

import json
import os
from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from shardkv_node.disk.durable_files import FileLock, write_atomically

from ..address import Address
from ..exits import Failure

Ranges = tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class Part:
    """One source primary: its slots (none if standalone), and the stream position that the target has reached."""

    slots: Ranges
    history: str
    offset: int
    database: int


@dataclass(frozen=True, slots=True)
class Position:
    """``followed``: the target has been in sync before, so clients may have switched to it. ``servers`` and
    ``sources``: the ids by which the import knows the target and the source, since 0.10.0 and 0.11.0. ``uncompared``:
    only 0.10.0 has listed the hashes of the keys that the stream had changed since their last comparison."""

    source: str
    target: str
    followed: bool
    parts: tuple[Part, ...]
    servers: tuple[str, ...] = ()
    sources: tuple[str, ...] = ()
    uncompared: tuple[str, ...] = ()
    records_definitions: bool = True  #: versions before 0.10.0 recorded no function libraries and search indexes
    #: Versions before 0.12.0 would misread the record of keys. They refuse a position with this field instead.
    has_short_hashes: bool = True

    def part(self, slots: Ranges) -> Part | None:
        """The part for the primary with these slots."""
        return next((part for part in self.parts if part.slots == slots), None)


def usual_path(target: Address, source: Address | None = None) -> Path:
    """The default position file for an import into ``target``. The name with a ``source`` is for further sources.
    Raises Failure."""
    home = os.environ.get("XDG_STATE_HOME") or "~/.local/state"
    name = "-from-".join(str(place).replace(":", "-").strip("[]") for place in (target, source) if place)
    try:
        return Path(home, "shardkv", f"import-{name}.json").expanduser()
    except RuntimeError:  # a user without a passwd entry, as in some containers
        raise Failure("there is no home directory for the position: name a file with --position") from None


def ended_path(path: Path) -> Path:
    """Where a cutover moves a position file. There it only tells whose keys the record has."""
    return path.with_name(f"{path.name}.done")


def end_position(path: Path) -> None:
    """Move the position file away after a cutover. Raises Failure."""
    try:
        path.replace(ended_path(path))
    except FileNotFoundError:
        pass
    except OSError as error:
        raise _no_place(path, error) from None


def read_position(
    path: Path, target: Address, members: Sequence[Address] = (), runs: Collection[str] = ()
) -> Position | None:
    """An earlier run's position, or None. It may have named another of the target's ``members``, or used another name
    for a server with one of these run ids. Raises Failure for an invalid file."""
    position = read_any_position(path)
    if position is None or position.target in map(str, (target, *members)):
        return position
    return position if set(runs).intersection(position.servers) else None


def read_any_position(path: Path) -> Position | None:
    """The position in a file, for whichever target. Raises Failure for an invalid file."""
    try:
        document = json.loads(path.read_bytes())
        parts = [
            Part(_ranges(part["slots"]), str(part["history"]), int(part["offset"]), int(part["database"]))
            for part in document.pop("parts")
        ]
        document.setdefault("records_definitions", "servers" in document)
        servers, sources, uncompared = (
            tuple(map(str, document.pop(name, ()))) for name in ("servers", "sources", "uncompared")
        )
        document.pop("alone", None)  # Versions before 0.11.0 noted whether the target was empty.
        document.pop("reached", None)  # 0.11.0 noted the last imported write of each shard.
        return Position(**document, parts=tuple(parts), servers=servers, sources=sources, uncompared=uncompared)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from None
    except (ValueError, TypeError, KeyError, AttributeError):
        raise Failure(
            f"{path} is not the position of an import; delete it, or name another file with --position"
        ) from None


def _no_place(path: Path, error: OSError) -> Failure:
    return Failure(f"the position cannot be saved in {path}: {error.strerror} (--position names another file)")


class InUse(Failure):
    """Another import has locked a position file."""


def locked(path: Path) -> FileLock:
    """Lock the position file against other imports. Raises Failure."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        return FileLock(path)
    except BlockingIOError:
        raise InUse(
            f"another import uses {path}: stop it first. Only an import of another source or target may run beside it, "
            "with another file in --position"
        ) from None
    except OSError as error:
        raise _no_place(path, error) from None


def _ranges(pairs: Sequence[Sequence[int]]) -> Ranges:
    return tuple((int(first), int(last)) for first, last in pairs)


def write_position(path: Path, position: Position) -> None:
    """Save the position. Raises Failure."""
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(path, json.dumps(asdict(position), indent=1).encode(), 0o600)
        ended_path(path).unlink(missing_ok=True)
    except OSError as error:
        raise _no_place(path, error) from None
