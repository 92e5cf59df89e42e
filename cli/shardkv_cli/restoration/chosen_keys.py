"""The keys of a verified backup that ``restore`` takes: all, or those of ``--match`` and ``--db``."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import compress
from pathlib import Path

import hiredis

from shardkv.keyspace.slots import key_slot
from shardkv.persist.rdb import opcodes
from shardkv.persist.rdb.payload import split_blessing
from shardkv.utf8 import to_bytes
from shardkv.values.globs import glob
from shardkv.values.timed import TimedCollection

from ..files.backup_manifest import Entry
from ..files.snapshot_contents import Contents, keys_of, opened
from ..live.reading import decoded
from ..live.snapshot import Portion, Restores


@dataclass(frozen=True, slots=True)
class KeyFilter:
    """A glob-style pattern and a database. It is false if it has neither."""

    pattern: str | None = None
    database: int | None = None

    def __bool__(self) -> bool:
        return self.pattern is not None or self.database is not None

    def __str__(self) -> str:
        matching = [f"matches {self.pattern!r}"] * (self.pattern is not None)
        return " and ".join(matching + [f"is in database {self.database}"] * (self.database is not None))


class ChosenKeys:
    """``total`` is their number, and ``highest`` their highest database. The methods raise Failure if they cannot read
    a snapshot again."""

    def __init__(self, folder: Path, snapshots: Mapping[Entry, Contents], wanted: KeyFilter) -> None:
        self.folder = folder
        self._snapshots = snapshots
        self._wanted = wanted
        self._matches = None if wanted.pattern is None else glob(to_bytes(wanted.pattern))
        self.total = sum(contents.keys for contents in snapshots.values())
        self.highest = max(contents.database for contents in snapshots.values())
        if wanted:
            self.total = self.highest = 0
            for entry in snapshots:
                for database, keys in keys_of(folder / entry.name, entry.saved_slots, Contents()):
                    if count := sum(self._choose(database, keys, None)):
                        self.total, self.highest = self.total + count, max(self.highest, database)

    def portions(self, *, replace: bool = False) -> Iterator[Portion]:
        """The keys, each with its RESTORE."""
        for entry, contents in self._snapshots.items():
            with opened(self.folder / entry.name) as file:
                restores = Restores(file, replace=replace, blessings=True, cuts=not contents.has_empty_values)
                for portion in restores.portions():
                    database, keys, requests = portion
                    if all(choice := self._choose(database, keys, entry.saved_slots)):
                        yield portion
                    elif any(choice):
                        yield Portion(database, list(compress(keys, choice)), list(compress(requests, choice)))

    def _choose(self, database: int, keys: list[bytes], slots: frozenset[int] | None) -> list[bool]:
        """For each key, whether it passes the filter and is in one of the slots, if there are any."""
        if self._wanted.database not in (None, database):
            return [False] * len(keys)
        choice = [True] * len(keys) if slots is None else list(map(slots.__contains__, map(key_slot, keys)))
        if matches := self._matches:
            return [is_saved and bool(matches(key)) for is_saved, key in zip(choice, keys, strict=True)]
        return choice


def end_of(request: bytes) -> int | None:
    """When the key of an encoded RESTORE expires. A hash or set also ends with its last element. Raises Failure."""
    reader = hiredis.Reader()
    reader.feed(request)
    _, _, time, payload, *_ = reader.gets()
    expires_at, (payload, _) = int(time) or None, split_blessing(payload)
    value = decoded(payload) if payload[0] >= opcodes.HASH_FIELD_TIMES_OLD else None  # Older types have no such times.
    if isinstance(value, TimedCollection) and len(fields := value.expiries()) == len(value):
        last = max(fields.values())
        return min(last, expires_at or last)
    return expires_at
