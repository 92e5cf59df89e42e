"""Reads what ``restore`` takes from one snapshot."""

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import compress
from pathlib import Path
from typing import IO

from shardkv.cluster.migration import slot_state
from shardkv.cluster.migration.slot_state import SlotState
from shardkv.config import Config
from shardkv.extensions import is_compiled
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.events import Aux, Ended, Library, ModuleAux, Repaired, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.persist.rdb.reader import RdbReader
from shardkv.values.corruption import Malformed

from ..exits import Failure
from ..restoring import CHUNK, events_of
from .rdb_walk import readable

if is_compiled("shardkv.persist.rdb.key_loader"):
    from shardkv.persist.rdb.key_loader import list_keys
else:
    list_keys = None  # type: ignore[assignment]  # then the reader decodes every key


@dataclass(slots=True)
class Contents:
    """A summary of a snapshot's contents."""

    keys: int = 0
    database: int = 0  #: the highest with keys
    has_empty_values: bool = False  #: Their keys do not count.
    libraries: list[bytes] = field(default_factory=list)
    module_data: list[ModuleAux] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)


@contextmanager
def opened(path: Path) -> Iterator[IO[bytes]]:
    """A snapshot for the block to read. Raises Failure if it is damaged or cannot be read."""
    try:
        with path.open("rb") as file:
            yield file
    except (RdbFault, Malformed) as fault:
        raise Failure(f"{path}: {fault}") from None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from None


def keys_of(path: Path, slots: frozenset[int] | None, found: Contents) -> Iterator[tuple[int, list[bytes]]]:
    """Validate a snapshot, and yield the names of its keys in these slots or in all, in portions of one database. All
    else goes to ``found``. Raises Failure for a file that is not a complete snapshot."""
    config, database = Config(), 0
    names: list[bytes] = []

    def take(data: bytes, at: int) -> int:
        return list_keys(data, at, config, names, None, of_snapshot=True)

    def end_portion() -> list[tuple[int, list[bytes]]]:
        # A key in another slot is a copy of one that another primary owned.
        keys = names.copy() if slots is None else list(compress(names, map(slots.__contains__, map(key_slot, names))))
        names.clear()
        found.keys += len(keys)
        found.database = max(found.database, database if keys else 0)
        return [(database, keys)] if keys else []

    reader = RdbReader(config, take=None if list_keys is None else take)
    with opened(path) as file:
        while not reader.done:
            chunk = file.read(CHUNK)
            for event in reader.feed(chunk) if chunk else reader.finish():
                if isinstance(event, tuple):
                    names.append(event[0])
                elif isinstance(event, Select):
                    yield from end_portion()
                    database = event.index
                elif isinstance(event, Library):
                    found.libraries.append(event.code)
                elif isinstance(event, ModuleAux):
                    found.module_data.append(event)
                elif isinstance(event, Repaired):
                    found.remarks.append(f"{path.name}: {readable(event.key[:64])}: {event.reason}")
            yield from end_portion()
    found.has_empty_values = bool(reader.skipped_empty)


def read_contents(path: Path, slots: frozenset[int] | None) -> Contents:
    """Read a snapshot to its end. Raises Failure."""
    contents = Contents()
    for _ in keys_of(path, slots, contents):
        pass
    return contents


def size_and_checksum(path: Path) -> tuple[int, str]:
    """A file's size and its SHA-256. Raises Failure."""
    digest = hashlib.sha256()
    with opened(path) as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
        return file.tell(), digest.hexdigest()


def slot_state_of(path: Path) -> SlotState | None:
    """The slots that a snapshot records. Redis and versions before 0.5.0 record none. Raises Failure."""
    with opened(path) as file:
        for event in events_of(file):
            if isinstance(event, Aux) and event.name == slot_state.FIELD:
                return SlotState.unpack(event.text)
            if isinstance(event, Select | Ended):
                break
    return None
