"""Reads what ``restore`` takes from one snapshot."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

from shardkv.cluster.migration import slot_state
from shardkv.cluster.migration.slot_state import SlotState
from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb.events import Aux, Ended, Key, Library, ModuleAux, Repaired, Select
from shardkv.persist.rdb.faults import RdbFault
from shardkv.values.corruption import Malformed

from ..exits import Failure
from ..restoring import events_of
from .rdb_walk import readable


@dataclass(slots=True)
class Contents:
    """A summary of a snapshot's contents."""

    keys: int = 0
    database: int = 0  #: the highest with keys
    libraries: list[bytes] = field(default_factory=list)
    module_data: list[ModuleAux] = field(default_factory=list)
    remarks: list[str] = field(default_factory=list)


@contextmanager
def _opened(path: Path) -> Iterator[IO[bytes]]:
    try:
        with path.open("rb") as file:
            yield file
    except (RdbFault, Malformed) as fault:
        raise Failure(f"{path}: {fault}") from None
    except OSError as error:
        raise Failure(f"{path}: {error.strerror}") from None


def keys_of(path: Path, slots: frozenset[int] | None, found: Contents) -> Iterator[tuple[int, int, Key]]:
    """The keys in these slots, or in all, each after its database and slot. All else goes to ``found``. Raises Failure
    for a file that is not a complete snapshot."""
    database = 0
    with _opened(path) as file:
        for event in events_of(file):
            if isinstance(event, tuple):
                slot = key_slot(event[0])
                if slots is not None and slot not in slots:
                    continue  # a copy of a key that another primary owned
                found.keys += 1
                found.database = max(found.database, database)
                yield database, slot, event
            elif isinstance(event, Select):
                database = event.index
            elif isinstance(event, Library):
                found.libraries.append(event.code)
            elif isinstance(event, ModuleAux):
                found.module_data.append(event)
            elif isinstance(event, Repaired):
                found.remarks.append(f"{path.name}: {readable(event.key[:64])}: {event.reason}")


def read_contents(path: Path, slots: frozenset[int] | None) -> Contents:
    """Read a snapshot to its end. Raises Failure."""
    contents = Contents()
    for _ in keys_of(path, slots, contents):
        pass
    return contents


def size_and_checksum(path: Path) -> tuple[int, str]:
    """A file's size and its SHA-256. Raises Failure."""
    digest = hashlib.sha256()
    with _opened(path) as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
        return file.tell(), digest.hexdigest()


def slot_state_of(path: Path) -> SlotState | None:
    """The slots that a snapshot records. Redis and versions before 0.5.0 record none. Raises Failure."""
    with _opened(path) as file:
        for event in events_of(file):
            if isinstance(event, Aux) and event.name == slot_state.FIELD:
                return SlotState.unpack(event.text)
            if isinstance(event, Select | Ended):
                break
    return None
