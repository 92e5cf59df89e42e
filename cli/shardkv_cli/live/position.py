"""The position file, from which an interrupted import resumes."""

import json
import shutil
import time
from collections.abc import Collection, Sequence
from dataclasses import asdict, dataclass
from itertools import count
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import FileLock, sync_folder, write_atomically
from shardkv_node.platforms import sync

from ..address import Address
from ..exits import Failure, Unchanged
from ..state_folder import state_folder

Ranges = tuple[tuple[int, int], ...]

#: Without its files, an import would bring back the keys that clients have deleted on a target that is in use.
START_ANEW: Final = "To import from scratch, empty the target and name another file with --position"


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
    ``sources``: the ids by which the import knows the target and the source."""

    source: str
    target: str
    followed: bool
    parts: tuple[Part, ...]
    servers: tuple[str, ...] = ()
    sources: tuple[str, ...] = ()
    has_short_hashes: bool = True  #: the record of keys has today's format; see ``of_older_release``

    def part(self, slots: Ranges) -> Part | None:
        """The part for the primary with these slots."""
        return next((part for part in self.parts if part.slots == slots), None)


def usual_path(target: Address, source: Address | None = None) -> Path:
    """The default position file for an import into ``target``. The name with a ``source`` is for further sources.
    Raises Failure."""
    name = "-from-".join(str(place).replace(":", "-").strip("[]") for place in (target, source) if place)
    try:
        return state_folder() / f"import-{name}.json"
    except RuntimeError:
        raise Failure("there is no home directory for the position: name a file with --position") from None


def ended_path(path: Path) -> Path:
    """Where a cutover moves a position file. There it only tells whose keys the record has."""
    return path.with_name(f"{path.name}.done")


def record_path(position: Path) -> Path:
    """The file beside a position file that has the record of the imported keys."""
    return position.with_name(f"{position.name}.keys")


def keep_position(path: Path) -> Path:
    """Copy the files of an import to another name, and return that of the position file. Raises Failure."""
    stem = f"{path}.kept-{time.strftime('%Y-%m-%d-%H%M%S')}"
    kept = next(
        each for number in count() if not record_path(each := Path(stem + f"-{number}" * bool(number))).exists()
    )
    try:
        for name_of in (record_path, ended_path, Path):
            if name_of(path).exists():
                with open(shutil.copy2(name_of(path), name_of(kept)), "rb") as copy:
                    sync(copy.fileno())
        sync_folder(path.parent)
    except OSError as error:
        raise _no_place(kept, error) from None
    return kept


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
            for part in document["parts"]
        ]
        servers, sources = (tuple(map(str, document.get(name, ()))) for name in ("servers", "sources"))
        ends = str(document["source"]), str(document["target"])
        return Position(
            *ends, bool(document["followed"]), tuple(parts), servers, sources, "has_short_hashes" in document
        )
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from None
    except ValueError, TypeError, KeyError, AttributeError:
        raise Failure(f"{path} is not the position of an import. {START_ANEW}") from None


def of_older_release(path: Path) -> Failure:
    """The refusal of a position or a record in a format that is no longer read."""
    return Unchanged(
        f"{path} belongs to an import of a release before 0.12.0",
        "Keep its files, because they tell which keys clients have deleted on the target. If that import is under way, "
        f"run it once with 0.12.0, which converts them. If the application has moved to the target, do not import "
        f"again. {START_ANEW}",
    )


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
