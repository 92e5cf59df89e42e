"""SORTBY."""

from collections.abc import Iterator, Sequence
from heapq import merge
from itertools import islice
from typing import Any, Final

from ....errors import ReplyError
from ..arguments import Arguments, Steps, shown
from ..expressions.values import Value, sort_key
from ..slicing import MERGED_PER_SLICE, drained, in_slices, release
from ..tables.loops import untracked
from . import loops
from .batches import BATCH, Batch, Name, are_plain
from .stages import Collector

_INVERTED: Final = bytes(range(255, -1, -1))
#: Rows that lack the property come last in both directions.
_LAST: Final = (9,)
_MAX_SORT_KEYS: Final = 8


def read_sort_keys(args: Arguments) -> list[tuple[bytes, bool]]:
    """The properties after SORTBY, each with whether it ascends."""
    keys: list[tuple[bytes, bool]] = []
    for word in args.counted("SORTBY"):
        if word.startswith(b"@"):
            keys.append((word[1:], True))
        elif keys and word.upper() in (b"ASC", b"DESC"):
            keys[-1] = (keys[-1][0], word.upper() == b"ASC")
        else:
            raise ReplyError(f"MISSING ASC or DESC after sort field ({shown(word)})")
    if len(keys) > _MAX_SORT_KEYS:
        raise ReplyError(f"Cannot sort by more than {_MAX_SORT_KEYS} fields")
    return keys


def ascending(value: Value) -> tuple[Any, ...]:
    """The key of a value for SORTBY ASC."""
    return _LAST if value is None else sort_key(value)


def descending(value: Value) -> tuple[Any, ...]:
    """The key of a value for SORTBY DESC."""
    kind = type(value)
    if kind is float:
        return (-1, -value) if value == value else (-2,)
    if kind is bytes:
        return (-3, value.translate(_INVERTED).decode("latin-1") + "\u0100")  # a prefix follows its extensions
    return (-4, *map(descending, value), _LAST) if kind is tuple else ascending(value)


class Sort(Collector):
    """Keeps the first ``offset + count`` rows if they are few, and else merges sorted runs.

    ``keys`` are names, each with whether it ascends. Ties keep their order, reversed if the last key descends.
    Those from shards are not reversed again: a longer page then only adds rows after those of a shorter one.
    """

    title = "Sorter"

    def __init__(self, keys: Sequence[tuple[Name, bool]], offset: int, count: int) -> None:
        self._keys = keys
        self._offset, self._end = offset, offset + count
        self._step = -1 if keys and not keys[-1][1] else 1
        self._copies: dict[Name, Name] = {}
        self._names: list[Name] = []
        #: Entries are the sort keys, a sequence number, and the row.
        self._runs: list[list[tuple[Any, ...]]] = [[]]
        self._merged: Iterator[tuple[Any, ...]] | None = None

    def split(self, on_shard: bool) -> bool:
        """See Stage. Shards send copies of the sort values, because a later LOAD may replace the properties."""
        copies = [f"sort {at}" for at in range(len(self._keys))]
        if on_shard:
            self._offset = 0
            self._copies = {copy: name for copy, (name, _) in zip(copies, self._keys, strict=True)}
        else:
            self._step = 1
            self._keys = [(copy, ascends) for copy, (_, ascends) in zip(copies, self._keys, strict=True)]
        return True

    def take_apart(self) -> Iterator[None]:
        """See Stage."""
        return release(*self._runs)

    def _collect(self, batch: Batch) -> Iterator[None]:
        if not self._end:
            return
        batch.columns |= {copy: batch.column(name) for copy, name in self._copies.items()}
        self._names = self._names or list(batch.columns)
        batch = self._best(self._contenders(batch))
        keys = []
        for name, ascends in self._keys:
            values = batch.column(name)
            per_slice = 1 if tuple in map(type, values) else BATCH
            keys.append((yield from in_slices(map(ascending if ascends else descending, values), per_slice)))
        step = self._step
        sequence = range(step * (self.upstream.produced - batch.size), step * self.upstream.produced, step)
        entries = zip(*keys, sequence, batch.rows(self._names), strict=True)
        if self._end <= BATCH:
            self._runs[0] = sorted((*self._runs[0], *entries))[: self._end]
        else:
            self._runs.append(untracked(sorted(entries)))

    def _contenders(self, batch: Batch) -> Batch:
        """The batch without the rows whose first key alone puts them after all that are kept."""
        if len(self._runs[0]) < self._end or not self._keys or self._keys[0][0] not in self._names:
            return batch
        name, ascends = self._keys[0]
        bound = self._runs[0][-1][-1][self._names.index(name)]
        if type(bound) not in (float, bytes):
            return batch
        return batch.select(loops.not_beyond(batch.column(name), bound, ascends))

    def _best(self, batch: Batch) -> Batch:
        """The batch without the rows that enough of its other rows precede, if its values can be compared directly."""
        if batch.size <= 2 * self._end or not all(are_plain(batch.column(name)) for name, _ in self._keys):
            return batch
        order = list(range(batch.size)[:: self._step])
        for name, ascends in reversed(self._keys):
            order.sort(key=batch.column(name).__getitem__, reverse=not ascends)
        return batch.select(sorted(order[: self._end]))

    def _emit(self, wanted: int) -> Steps[Batch | None]:
        if self._merged is None:
            self._merged = islice(merge(*map(drained, self._runs)), self._end)
            for _ in islice(self._merged, 0, self._offset, MERGED_PER_SLICE):
                yield
        entries = yield from in_slices(islice(self._merged, wanted), MERGED_PER_SLICE)
        return Batch.of_rows(self._names, [entry[-1] for entry in entries]) if entries else None


class Nearest(Sort):
    """Orders the results of a KNN query by distance; of those of several shards it keeps the ``k`` nearest."""

    def __init__(self, distance: Name, k: int) -> None:
        super().__init__([(distance, True)], 0, k)

    @property
    def total(self) -> int:
        """See Stage."""
        return min(self.upstream.total, self._end)
