"""The reducer COLLECT: chosen properties of each row of a group, sorted and limited."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, Final

from shardkv.module import ReplyError

from ..arguments import Arguments, Steps
from ..expressions.values import Value
from ..slicing import MERGED_PER_SLICE, in_slices, sorted_start
from .batches import BATCH, Batch
from .reducers import Reducer
from .sorting import ascending, descending, read_sort_keys

_MOST: Final = 1 << 32


class Entry(tuple[tuple[bytes, Value], ...]):
    """The names and values of one row, which replies show as a map."""

    __slots__ = ()


class Collect(Reducer):
    """``FIELDS * | count @property ... [SORTBY count ...] [LIMIT offset count]``. The state is a list of rows."""

    nests = True

    def _parse(self, args: Arguments) -> None:
        if not args.accept(b"FIELDS"):
            raise ReplyError("COLLECT must begin with FIELDS")
        self._all = args.accept(b"*")
        fields = [] if self._all else [word.removeprefix(b"@") for word in args.counted("FIELDS")]
        self._keys = read_sort_keys(args) if args.accept(b"SORTBY") else []
        self._offset, count = (
            (args.integer("LIMIT", high=_MOST) for _ in range(2)) if args.accept(b"LIMIT") else (0, _MOST)
        )
        self._end = self._offset + count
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
            if 4 * self._end < len(rows) <= BATCH:
                rows[:] = sorted(rows, key=self._rank)[: self._end]

    def results(self, states: list[Any]) -> Steps[list[Value]]:
        """See Reducer."""
        found, per_slice = [], 8 * MERGED_PER_SLICE // (8 + len(self.properties))
        for rows in states:
            first = yield from sorted_start(rows, self._end, self._rank)
            found.append(tuple((yield from in_slices(map(self._entry, first[self._offset :]), per_slice))))
        return found

    def _entry(self, row: Sequence[Value]) -> Entry:
        pairs = list(zip(self.properties, row, strict=True))[len(self._keys) :]
        return Entry(pair for pair in pairs if pair[1] is not None)
