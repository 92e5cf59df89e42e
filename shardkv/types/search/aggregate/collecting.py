"""The reducer COLLECT: chosen properties of each row of a group, sorted and limited."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from shardkv.module import ReplyError

from ..arguments import Arguments, Steps, shown
from ..expressions.values import Value
from ..slicing import MERGED_PER_SLICE, in_slices, sorted_start
from .batches import BATCH, Batch
from .reducers import Reducer
from .sorting import ascending, descending, read_sort_keys

#: As in Redis: the fields of an index, and the key.
MAX_FIELDS: Final = 1025
_MANY_VALUES: Final = 8192
_MOST: Final = 1 << 32


class Entry(tuple[tuple[bytes, Value], ...]):
    """The names and values of one row, which replies show as a map."""

    __slots__ = ()


def _field_names(words: list[bytes]) -> list[bytes]:
    if not 0 < len(words) <= MAX_FIELDS:
        raise ReplyError(f"FIELDS count must be in [1, {MAX_FIELDS}]")
    for word in words:
        if not word.startswith((b"@", b"$")):
            raise ReplyError(f"Missing prefix: a name in FIELDS needs '@', or '$' for a JSON path: {shown(word)}")
    return [word.removeprefix(b"@") for word in words]


class Collect(Reducer):
    """``FIELDS * | count @property ... [SORTBY count ...] [LIMIT offset count] [DISTINCT]``. The state is a list of
    rows."""

    nests = True

    def _parse(self, args: Arguments) -> None:
        if not args.accept(b"FIELDS"):
            raise ReplyError("COLLECT must begin with FIELDS")
        self._all = args.accept(b"*")
        fields = [] if self._all else _field_names(args.counted("FIELDS"))
        self._keys: list[tuple[bytes, bool]] = []
        self._large: list[list[Any]] = []  #: the entries and the rows of large groups, which are freed from here
        self._offset, self._end, self._distinct = 0, _MOST, False
        while args.peek() in (b"SORTBY", b"LIMIT", b"DISTINCT"):
            if args.accept(b"SORTBY"):
                self._keys = read_sort_keys(args)
            elif args.accept(b"LIMIT"):
                self._offset = args.integer("LIMIT", high=_MOST)
                self._end = self._offset + args.integer_or("LIMIT count must be a positive integer", 1, _MOST)
            else:
                self._distinct = args.accept(b"DISTINCT")
        self.properties = [name for name, _ in self._keys] + fields

    def resolve(self, names: Iterable[bytes]) -> None:
        """``FIELDS *`` stands for these properties."""
        if self._all:
            self.properties += names

    def initial(self) -> list[Any]:
        """See Reducer."""
        return []

    def _rank(self, row: Sequence[Value]) -> list[Any]:
        return [(ascending if up else descending)(value) for (_, up), value in zip(self._keys, row, strict=False)]

    def add(self, groups: Sequence[int], batch: Batch) -> None:
        """See Reducer."""
        for group, row in zip(groups, batch.rows(self.properties), strict=True):
            rows = self.states[group]
            rows.append(row)
            if 4 * self._end < len(rows) <= BATCH and not self._distinct:
                rows[:] = sorted(rows, key=self._rank)[: self._end]

    def results(self, states: list[Any]) -> Steps[list[Value]]:
        """See Reducer."""
        found, per_slice = [], 8 * MERGED_PER_SLICE // (8 + len(self.properties))
        for rows in states:
            first = yield from sorted_start(rows, _MOST if self._distinct else self._end, self._rank)
            if self._distinct:
                first = yield from self._without_repeats(first, per_slice)
            entries = yield from in_slices(map(self._entry, first[self._offset :]), per_slice)
            found.append(tuple(entries))
            if len(rows) * len(self.properties) > _MANY_VALUES:
                self._large += entries, rows
        return found

    def take_apart(self) -> Iterator[None]:
        """See Reducer."""
        per_slice = 1 + _MANY_VALUES // max(1, len(self.properties))
        for items in self._large:
            while items:
                del items[-per_slice:]
                yield

    def _without_repeats(self, rows: list[Sequence[Value]], per_slice: int) -> Steps[list[Sequence[Value]]]:
        """The first row with each combination of the shown values, up to the limit."""
        kept: dict[Sequence[Value], Sequence[Value]] = {}
        for count, row in enumerate(rows, 1):
            kept.setdefault(row[len(self._keys) :], row)
            if len(kept) == self._end:
                break
            if count % (per_slice + 1) == 0:
                yield
        return list(kept.values())

    def _entry(self, row: Sequence[Value]) -> Entry:
        pairs = list(zip(self.properties, row, strict=True))[len(self._keys) :]
        return Entry(pair for pair in pairs if pair[1] is not None)
