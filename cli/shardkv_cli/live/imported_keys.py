"""Records which keys an import has written to its target, and with which values. All others are somebody else's.

The file is a header followed by entries, each of a name's hash, a ``State`` and a mark (``marks``). A later entry for a
name replaces the earlier ones. The files of 0.9.0 and 0.10.0 have only the hashes.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from enum import IntEnum
from hashlib import blake2b
from pathlib import Path
from typing import Final

from shardkv_node.disk.durable_files import write_atomically
from shardkv_node.platforms import sync

from ..exits import Failure
from .changes import Name
from .marks import NO_MARK, fits, has_payload, mark_of
from .reading import Value

_HASH_BYTES: Final = 16
_HEADER: Final = b"shardkv import 2"
_ENTRY_BYTES: Final = _HASH_BYTES + 1 + len(NO_MARK)
#: How many deleted keys are remembered, because a restart or a failover of the target can bring them back.
DELETED_MAX: Final = 100_000


class State(IntEnum):
    """What the import knows about a key of the target. The numbers are stored."""

    UNKNOWN = 0  #: it has never written the key
    WRITTEN = 1  #: it has left the marked value there
    CHANGING = 2  #: it has sent a change since, and has not read the result yet
    DELETED = 3  #: it has deleted the marked value
    NAMED = 4  #: a version before 0.11.0 has written the key, and has not recorded the value
    RELEASED = 5  #: an import that has ended wrote the key, which belongs to the target's clients now


_STATES: Final = tuple(State)
_NO_ENTRY: Final = bytes((State.UNKNOWN,)) + NO_MARK


def record_path(position: Path) -> Path:
    """The file beside a position file that has the record."""
    return position.with_name(f"{position.name}.keys")


def _hash(name: Name) -> bytes:
    return blake2b(b"%d %b" % name, digest_size=_HASH_BYTES).digest()


class ImportedKeys:
    """The record, which outlives the process. Its file does not change before ``complete``. The methods raise Failure
    on disk errors. ``takes_back``: a released key with the source's value counts as imported again."""

    def __init__(self, path: Path, *, takes_back: bool = False) -> None:
        self._path = path
        self._takes_back = takes_back
        self.is_saved = False  #: changes go to the file
        self._entries: dict[bytes, bytes] = {}  #: the state and the mark, by hash
        self._deleted: OrderedDict[bytes, None] = OrderedDict()  #: the oldest first
        self._unseen: set[bytes] = set()  #: the names of earlier runs that this one has not come across
        self._saved = 0  #: the entries in the file
        #: Records before 0.11.0 have no values. They are rebuilt while the target is examined, and saved afterwards.
        self.has_values = False
        #: Versions before 0.9.0 kept no record at all, and 0.9.0 kept none for a target that was empty.
        self.has_names = False
        self.has_definitions = True  #: records before 0.10.0 lack function libraries and search indexes

    def __len__(self) -> int:
        return len(self._entries) - len(self._deleted)

    def state(self, name: Name) -> State:
        """What is known about a key."""
        return _STATES[self._entries.get(_hash(name), _NO_ENTRY)[0]]

    def fits(self, name: Name, value: Value | None, time: float) -> bool:
        """Whether a key has the last value that was recorded, apart from what has expired by this time."""
        mark = self._entries.get(_hash(name), _NO_ENTRY)[1:]
        return mark != NO_MARK and fits(mark, value, time)

    def load(self, uncompared: Collection[str] = ()) -> None:
        """Read the record of the earlier runs, if there is one. ``uncompared``: the hashes of the keys that 0.10.0 has
        listed in its position file as changed."""
        if not self._path.exists():
            return
        with self._disk_errors(), self._path.open("rb") as file:
            self.has_names, self.has_values = True, file.read(len(_HEADER)) == _HEADER
            size = _ENTRY_BYTES if self.has_values else _HASH_BYTES
            file.seek(len(_HEADER) * self.has_values)
            while len(entry := file.read(size)) == size:  # A killed run may have left a part of one.
                if not self.has_values:
                    entry += bytes((State.CHANGING if entry.hex() in uncompared else State.NAMED,)) + NO_MARK
                if entry[_HASH_BYTES] >= len(_STATES):
                    raise Failure(f"{self._path} is damaged; delete it, or name another file with --position")
                self._put(entry[:_HASH_BYTES], entry[_HASH_BYTES:])
        self._unseen = self._entries.keys() - self._deleted

    def release(self) -> None:
        """Begin a new import. The keys of the last one are remembered only to notice that clients have deleted them."""
        released = bytes((State.RELEASED,)) + NO_MARK
        self._start_with({key: released for key in self._entries if key not in self._deleted})

    def keep_only(self, names: Iterable[Name]) -> None:
        """Forget all other names, and all that were released."""
        kept = {key: self._entries[key] for key in map(_hash, names) if key in self._entries}
        self._start_with({key: entry for key, entry in kept.items() if entry[0] not in (State.DELETED, State.RELEASED)})

    def complete(self) -> None:
        """Save the record, and all its later changes. Call this once the import may write."""
        if not self.is_saved:
            self.is_saved = True
            self._rewrite()

    def claim(self, names: Iterable[Name]) -> None:
        """Record keys before the import changes them on the target."""
        entries = {key: self._entries.get(key, _NO_ENTRY) for key in map(_hash, names)}
        self._unseen.difference_update(entries)
        changing = bytes((State.CHANGING,))
        self._save({key: changing + old[1:] for key, old in entries.items() if old[0] != State.CHANGING}, durably=True)

    def note(self, values: Mapping[Name, Value | None]) -> None:
        """Record what the target has under these names, which is what the source has. A released key stays so."""
        entries = {}
        for name, value in values.items():
            old = self._entries.get(key := _hash(name), _NO_ENTRY)
            self._unseen.discard(key)
            if value is None:
                if old[0] not in (State.UNKNOWN, State.DELETED):
                    entries[key] = bytes((State.DELETED,)) + old[1:]
            elif old[0] == State.RELEASED and not self._takes_back:
                continue
            elif old[0] != State.WRITTEN or not has_payload(old[1:], value):
                entries[key] = bytes((State.WRITTEN,)) + mark_of(value)
        self._save(entries)

    def leave(self, names: Collection[Name]) -> None:
        """Record that what the target has under these names is not the import's."""
        self.note_seen(names)
        self.note({name: None for name in names if self.state(name) is not State.RELEASED})

    def note_seen(self, names: Iterable[Name]) -> None:
        """The target has these names."""
        self._unseen.difference_update(map(_hash, names))

    def drop_unseen(self) -> None:
        """Call this once all keys were compared. The others count as deleted, so a client may create them."""
        self._save({key: bytes((State.DELETED,)) + self._entries[key][1:] for key in self._unseen})
        self._unseen = set()  # A set that was emptied keeps its memory.

    def _put(self, key: bytes, entry: bytes) -> None:
        self._entries[key] = entry
        self._unseen.discard(key)
        self._deleted.pop(key, None)
        if entry[0] == State.DELETED:
            self._deleted[key] = None
            if len(self._deleted) > DELETED_MAX:
                del self._entries[self._deleted.popitem(last=False)[0]]

    def _save(self, entries: Mapping[bytes, bytes], *, durably: bool = False) -> None:
        for key, entry in entries.items():
            self._put(key, entry)
        if not (entries and self.is_saved):
            return
        self._saved += len(entries)
        if self._saved > 3 * len(self._entries) + DELETED_MAX:
            self._rewrite()
            return
        with self._disk_errors(), self._path.open("ab") as file:
            file.write(b"".join(key + entry for key, entry in entries.items()))
            if durably:
                file.flush()
                sync(file.fileno())

    def _start_with(self, entries: dict[bytes, bytes]) -> None:
        self._entries = entries
        self._deleted.clear()
        self._unseen = set(entries)
        self.has_names = self.has_values = True
        if self.is_saved:
            self._rewrite()

    def _rewrite(self) -> None:
        content = bytearray(_HEADER)
        for key, entry in self._entries.items():
            content += key + entry
        with self._disk_errors():
            write_atomically(self._path, bytes(content), 0o600)
        self._saved, self.has_names, self.has_values = len(self._entries), True, True

    @contextmanager
    def _disk_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Failure(f"the imported keys cannot be recorded in {self._path}: {error.strerror}") from None
