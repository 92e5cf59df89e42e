"""Records which keys an import has written to its target, and with which values. All others are somebody else's.

The file is a header followed by entries, each of a name's hash, a ``State`` and a mark (``marks``). A later entry for a
name replaces the earlier ones. A run reads the file once, into an ``entry_table``, and from then on only writes it.
"""

import os
from collections import OrderedDict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager
from enum import IntEnum
from itertools import accumulate, compress
from pathlib import Path
from tempfile import gettempdir
from typing import Final

from shardkv_node.disk.durable_files import TempFile
from shardkv_node.platforms import sync

from ..exits import Failure
from .changes import Name
from .entry_kernels_pure import HASH_BYTES, entries_in
from .entry_table import EntryTable, kernels
from .marks import fits, has_payload, mark_of
from .position import START_ANEW, of_older_release
from .reading import Value

_HEADER: Final = b"shardkv import 3"
_CHUNK: Final = 1 << 20
_ENTRY_BYTES_MAX: Final = 257
#: How many deleted keys are remembered, because a restart or a failover of the target can bring them back.
DELETED_MAX: Final = 100_000


class State(IntEnum):
    """What the import knows about a key of the target. The numbers are stored."""

    UNKNOWN = 0  #: it has never written the key
    WRITTEN = 1  #: it has left the marked value there
    CHANGING = 2  #: it has sent a change since, and has not read the result yet
    DELETED = 3  #: it has deleted the marked value
    NAMED = 4  #: it has written the key, but a record that 0.12.0 has converted lacks the value
    RELEASED = 5  #: an import that has ended wrote the key, which belongs to the target's clients now


_STATES: Final = tuple(State)
_UNKNOWN, _WRITTEN, _CHANGING, _DELETED, _, _RELEASED = (bytes((state,)) for state in State)


def _hashes(names: Iterable[Name]) -> list[bytes]:
    return [kernels.name_hashes(database, [key])[0] for database, key in names]


def _hashes_in(framed: bytes) -> list[bytes]:
    return [entry[:HASH_BYTES] for entry in entries_in(framed)]


def _all_as(hashes: list[bytes], content: bytes) -> bytes:
    return kernels.framed_entries(hashes, [content] * len(hashes))


class ImportedKeys:
    """The record, which outlives the process. Its file does not change before ``complete``. The methods raise Failure
    on disk errors. ``takes_back``: a released key with the source's value counts as imported again."""

    def __init__(self, path: Path, *, takes_back: bool = False) -> None:
        self._path = path
        self._takes_back = takes_back
        self.before_saving: Callable[[], None] = lambda: None  #: called once, before the file first changes
        self.is_saved = False  #: changes go to the file
        self._table = EntryTable()  #: the state and the mark, by hash
        self._deleted: OrderedDict[bytes, None] = OrderedDict()  #: the oldest first; other deleted keys are unknown
        self._seen: EntryTable | None = None  #: the names that this run has come across, if earlier runs had any
        self._last: tuple[Name, bytes] | None = None  #: the latest lookup
        self._has_released = False  #: some keys may be released
        self._needed = 0  #: about how many bytes the file would have without the entries that were replaced
        self._saved = 0  #: the bytes that it has

    def close(self) -> None:
        """Delete the temporary files."""
        self._table.close()
        self._end_seeing()

    def exceeds(self, count: int) -> bool:
        """Whether it has more than so many names that are not deleted."""
        return any(total > count for total in accumulate(len(_hashes_in(part)) for part in self._living_parts()))

    def state(self, name: Name) -> State:
        """What is known about a key."""
        return _STATES[self._entry(name)[0]]

    def states(self, database: int, keys: list[bytes]) -> list[State]:
        """The same for many keys."""
        return [_STATES[entry[0]] for entry in self._find(kernels.name_hashes(database, keys))]

    def fits(self, name: Name, value: Value | None, time: float) -> bool:
        """Whether a key has the last value that was recorded, apart from what has expired by this time."""
        mark = self._entry(name)[1:]
        return bool(mark) and fits(mark, value, time)

    # ---- the beginning of a run

    def load(self) -> None:
        """Read the record of the earlier runs, if there is one."""
        if not self._path.exists():
            return
        with self._disk_errors(), self._path.open("rb") as file:
            if file.read(len(_HEADER)) != _HEADER:
                raise of_older_release(self._path)
            rest = b""
            try:
                while chunk := file.read(_CHUNK):
                    rest = self._load_entries(rest + chunk)
                if len(rest.rstrip(b"\0")) > _ENTRY_BYTES_MAX:  # A crash may have left a part of one, or zeros.
                    raise ValueError
            except ValueError:
                raise Failure(f"{self._path} is damaged. {START_ANEW}") from None
        with _temporary_errors():
            self._table.merge()
        self._seen = EntryTable()

    def _load_entries(self, data: bytes) -> bytes:
        """Returns the bytes after the last whole entry. Raises ValueError."""
        size, released = kernels.whole_entries(data, len(_STATES), State.RELEASED)
        self._has_released = self._has_released or bool(released)
        self._add(data[:size])
        return data[size:]

    def release(self) -> None:
        """Begin a new import. The keys of the last one are remembered only to notice that clients have deleted them."""
        self._start_with(_all_as(_hashes_in(part), _RELEASED) for part in self._living_parts())
        self._has_released = self._seen is not None

    def keep_only(self, names: Iterable[Name]) -> None:
        """Forget all other names, and all that were released."""
        entries = self._find(hashes := _hashes(names))
        kept = [entry[:1] not in (_UNKNOWN, _DELETED, _RELEASED) for entry in entries]
        self._start_with([kernels.framed_entries(list(compress(hashes, kept)), list(compress(entries, kept)))])

    def complete(self) -> None:
        """Save the record, and all its later changes. Call this once the import may write."""
        if not self.is_saved:
            self.before_saving()
            self.is_saved = True
            self._rewrite()

    # ---- changes

    def claim(self, names: Iterable[Name]) -> None:
        """Record keys before the import changes them on the target."""
        hashes = self._see(_hashes(names))
        entries = zip(hashes, self._find(hashes), strict=True)
        self._save({key: _CHANGING + old[1:] for key, old in entries if old[0] != State.CHANGING}, durably=True)

    def claim_restored(self, database: int, keys: list[bytes]) -> None:
        """The same for the keys of a snapshot, whose earlier values no longer matter."""
        framed = _all_as(self._see(kernels.name_hashes(database, keys)), _CHANGING)
        self._needed += len(framed)
        self._append(framed, durably=True)

    def note(self, values: Mapping[Name, Value | None]) -> None:
        """Record what the target has under these names, which is what the source has. A released key stays so."""
        hashes, entries = self._see(_hashes(values)), {}
        for key, old, value in zip(hashes, self._find(hashes), values.values(), strict=True):
            if value is None:
                if old[0] not in (State.UNKNOWN, State.DELETED):
                    entries[key] = _DELETED + old[1:]
            elif old[0] == State.RELEASED and not self._takes_back:
                continue
            elif old[0] != State.WRITTEN or not has_payload(old[1:], value):
                new = _WRITTEN + mark_of(value)
                entries |= {key: new} if new != old else {}
        self._save(entries)

    def note_marks(self, database: int, keys: list[bytes], marks: list[bytes]) -> list[Name]:
        """As ``note``, for keys that exist, with their marks. Returns those that were unknown or deleted."""
        hashes = self._see(kernels.name_hashes(database, keys))
        entries, wanted = self._find(hashes), [_WRITTEN + mark for mark in marks]
        if entries == wanted:
            return []
        stays = None if self._takes_back else _RELEASED
        differs = [old != new and old != stays for old, new in zip(entries, wanted, strict=True)]
        self._append(kernels.framed_entries(list(compress(hashes, differs)), list(compress(wanted, differs))))
        pairs = compress(zip(keys, entries, strict=True), differs)
        return [(database, key) for key, old in pairs if old[:1] in (_UNKNOWN, _DELETED)]

    def note_copied(self, database: int, keys: list[bytes], marks: list[bytes]) -> None:
        """The same after a copy, when hardly any of the keys has its mark yet. It does not look them up."""
        if self._has_released and not self._takes_back:
            self.note_marks(database, keys, marks)
        else:
            hashes = self._see(kernels.name_hashes(database, keys))
            self._append(kernels.framed_entries(hashes, [_WRITTEN + mark for mark in marks]))

    def leave(self, names: Collection[Name]) -> None:
        """Record that what the target has under these names is not the import's."""
        self.note_seen(names)
        self.note({name: None for name in names if self.state(name) is not State.RELEASED})

    def note_seen(self, names: Iterable[Name]) -> None:
        """The target has these names."""
        if self._seen is not None:
            self._see(_hashes(names))

    def drop_unseen(self) -> None:
        """Call this once all keys were compared. The others count as deleted, so a client may create them."""
        if self._seen is not None:
            with _temporary_errors():
                for part, seen in zip(self._living_parts(), self._seen.parts(), strict=True):
                    unseen = entries_in(kernels.entries_except(part, seen))
                    self._save({entry[:HASH_BYTES]: _DELETED + entry[HASH_BYTES + 1 :] for entry in unseen})
            self._end_seeing()

    def shrink(self) -> None:
        """Remove the entries that were replaced, if those are many. Otherwise that could fall into a pause."""
        if self._saved > 1.2 * self._needed + DELETED_MAX:
            with _temporary_errors():
                self._table.merge()
            self._rewrite()

    # ---- the table and the file

    def _entry(self, name: Name) -> bytes:
        """The rule asks several questions about one name."""
        if self._last is None or self._last[0] != name:
            self._last = name, self._find(_hashes([name]))[0]
        return self._last[1]

    def _find(self, hashes: list[bytes]) -> list[bytes]:
        """The state and the mark of each."""
        try:
            entries = self._table.find(hashes)
        except OSError as error:
            raise _no_room(error) from None
        return [
            entry if entry and (entry[0] != _DELETED[0] or key in self._deleted) else _UNKNOWN
            for key, entry in zip(hashes, entries, strict=True)
        ]

    def _see(self, hashes: list[bytes]) -> list[bytes]:
        if self._seen is not None:
            with _temporary_errors():
                self._seen.add(_all_as(hashes, b""))
        return hashes

    def _end_seeing(self) -> None:
        if self._seen is not None:
            self._seen.close()
            self._seen = None

    def _living_parts(self) -> Iterator[bytes]:
        """The entries that are not deleted."""
        with _temporary_errors():
            for part in self._table.parts():
                _, deleted = kernels.whole_entries(part, len(_STATES), State.DELETED)
                yield kernels.entries_except(part, _all_as(deleted, b"")) if deleted else part

    def _add(self, framed: bytes) -> None:
        self._last = None
        with _temporary_errors():
            self._table.add(framed)
        for key in kernels.whole_entries(framed, len(_STATES), State.DELETED)[1]:
            self._deleted[key] = None
            self._deleted.move_to_end(key)
            if len(self._deleted) > DELETED_MAX:
                self._deleted.popitem(last=False)

    def _save(self, entries: Mapping[bytes, bytes], *, durably: bool = False) -> None:
        self._append(kernels.framed_entries(list(entries), list(entries.values())), durably=durably)

    def _append(self, framed: bytes, *, durably: bool = False) -> None:
        if not framed:
            return
        self._add(framed)
        if not self.is_saved:
            return
        self._saved += len(framed)
        if self._saved > 4 * self._needed + 50 * DELETED_MAX:
            self._rewrite()
            return
        with self._disk_errors(), self._path.open("ab") as file:
            file.write(framed)
            if durably:
                file.flush()
                sync(file.fileno())

    def _start_with(self, parts: Iterable[bytes]) -> None:
        table, is_empty = EntryTable(), True
        with _temporary_errors():
            for part in filter(None, parts):
                table.add(part)
                is_empty = False
        self.close()
        self._table, self._seen = table, None if is_empty else EntryTable()
        self._deleted.clear()
        self._last = None
        if self.is_saved:
            self._rewrite()

    def _rewrite(self) -> None:
        entries = self._find(hashes := list(self._deleted))
        deleted = {key: entry for key, entry in zip(hashes, entries, strict=True) if entry[0] == State.DELETED}
        with self._disk_errors(), TempFile(self._path.with_name(f"{self._path.name}.tmp"), 0o600) as file:
            file.write(_HEADER)
            for part in self._living_parts():
                file.write(part)
            file.write(kernels.framed_entries(list(deleted), list(deleted.values())))
            file.sync()
            self._saved = self._needed = os.fstat(file.descriptor).st_size
            file.replace(self._path)

    @contextmanager
    def _disk_errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise Failure(f"the imported keys cannot be recorded in {self._path}: {error.strerror}") from None


@contextmanager
def _temporary_errors() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise _no_room(error) from None


def _no_room(error: OSError) -> Failure:
    return Failure(f"the imported keys cannot be recorded in {gettempdir()}: {error.strerror} (TMPDIR selects it)")
