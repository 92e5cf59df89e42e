"""GROUPBY."""

import math
from collections.abc import Iterator, Sequence
from itertools import islice, product
from typing import Any, Final

from ....errors import ReplyError
from ..arguments import Steps
from ..expressions.values import NULL, Value
from ..slicing import in_slices, release
from ..tables.loops import untracked
from ..tables.split_dict import SplitDict
from . import loops
from .batches import BATCH, Batch, Name, are_plain, displayed
from .nesting import Nesting
from .reducers import Reducer, items
from .stages import Collector

#: A row with lists belongs to a group for each combination of their elements, up to this many.
MAX_COMBINATIONS: Final = 10_000
#: Consecutive numbers fill the parts of the table evenly, so that a few dozen new groups can make all of them double.
_NEW_GROUPS_PER_SLICE: Final = 8
#: Up to this many groups, even that takes only a few milliseconds.
_FEW_GROUPS: Final = 1 << 16
_VALUES_PER_SLICE: Final = 4 * BATCH


def _canonical(value: Value) -> Value:
    """Missing values group with NULL, and every NaN with the others."""
    return NULL if value is None else value if value == value else math.nan


class Group(Collector):
    """Numbers the groups in order of appearance. A shard's half emits the states of the reducers, not their results."""

    title = "Grouper"

    def __init__(self, names: list[bytes], reducers: dict[bytes, Reducer], max_groups: int) -> None:
        self.names = names
        self.reducers = reducers
        self._max_groups = max_groups  #: of one shard
        #: By the tuple of values, or by the value itself if there is one property.
        self._numbers: SplitDict[int] = SplitDict()
        self._columns: dict[Name, list[Value]] = {name: untracked([]) for name in names}
        self._count = 0
        self._nesting = Nesting()
        self._emits_states = self._reads_states = False

    @property
    def total(self) -> int:
        """See Stage."""
        return self._count

    def split(self, on_shard: bool) -> bool:
        """See Stage."""
        self._emits_states, self._reads_states = on_shard, not on_shard
        return True

    def take_apart(self) -> Iterator[None]:
        """See Stage."""
        yield from self._nesting.take_apart()
        for reducer in self.reducers.values():
            yield from reducer.take_apart()
        if self._count > BATCH:
            yield from self._numbers.take_apart()
            yield from release(*self._columns.values(), *(reducer.states for reducer in self.reducers.values()))

    def _collect(self, batch: Batch) -> Iterator[None]:
        keys = batch.column(self.names[0]) if len(self.names) == 1 else list(batch.rows(self.names))
        known = loops.look_up(self._numbers.parts, keys)
        if not loops.has_none(known):
            yield from self._reduce(known, batch)
        elif all(displayed(name) not in batch.columns and are_plain(batch.column(name)) for name in self.names):
            yield from self._number_plain(keys, known)
            yield from self._reduce(known, batch)
        elif self._reads_states or not any(tuple in map(type, batch.column(name)) for name in self.names):
            new: dict[Value, int] = {}
            for at, key in enumerate(keys):
                if known[at] is None and key not in new:
                    new[key] = self._group_of((key,) if len(self.names) == 1 else key, batch, at)
                    if len(new) % _NEW_GROUPS_PER_SLICE == 0:
                        yield
            yield from self._reduce(list(map(new.get, keys, known, strict=False)), batch)
        else:
            pairs = ((at, key) for at, row in enumerate(batch.rows(self.names)) for key in _combinations(row))
            while some := list(islice(pairs, BATCH)):
                numbering = (self._group_of(key, batch, at) for at, key in some)
                groups = yield from in_slices(numbering, _NEW_GROUPS_PER_SLICE)
                yield from self._reduce(groups, batch.select([at for at, _ in some]))

    def _number_plain(self, keys: Sequence[Value], known: list[Any]) -> Iterator[None]:
        """Fill the gaps in ``known``, for keys that are grouped and displayed as they are."""
        step = BATCH if self._count < _FEW_GROUPS else _NEW_GROUPS_PER_SLICE
        fresh: list[Any] = []
        at = 0
        while at < len(keys):
            at = loops.number_keys(self._numbers.parts, keys, known, at, fresh, self._count, len(fresh) + step)
            yield
        self._count += len(fresh)
        for name, values in zip(self.names, [fresh] if len(self.names) == 1 else zip(*fresh, strict=True), strict=True):
            self._columns[name] += values

    def _group_of(self, given: tuple[Value, ...], batch: Batch, at: int) -> int:
        """The number of the group with these values. A new one is displayed like the row at ``at``."""
        values = tuple(map(_canonical, given))
        key = values[0] if len(values) == 1 else values
        if (number := self._numbers.get(key)) is None:
            number = self._numbers[key] = self._count
        if None in given:
            self._numbers[None if len(given) == 1 else given] = number
        if number == self._count:
            self._count += 1
            for name, value in zip(self.names, values, strict=True):
                self._columns[name].append(value)
                if shown := batch.columns.get(displayed(name)):
                    self._columns.setdefault(displayed(name), []).append(_canonical(shown[at]))
        return number

    def _reduce(self, groups: Sequence[int], batch: Batch) -> Iterator[None]:
        if self._count > self._max_groups and not self._reads_states:
            raise ReplyError(f"Aggregate GROUPBY exceeded MAX_AGGREGATE_GROUPS limit of {self._max_groups} groups")
        yield
        for name, reducer in self.reducers.items():
            reducer.grow(self._count)
            if self._reads_states:
                reducer.add_states(groups, batch.columns[name])
            else:
                yield from self._add(reducer, groups, batch)
            yield

    def _add(self, reducer: Reducer, groups: Sequence[int], batch: Batch) -> Iterator[None]:
        """Rows with many values are added a few at a time."""
        width = 0
        for values in map(batch.column, reducer.properties):
            width += 1
            if not loops.all_of_type(values, float) and not loops.all_of_type(values, bytes):
                width += max((len(value) for value in values if isinstance(value, tuple)), default=0)
                yield from self._nesting.admit(values if reducer.nests else ())
                yield
        count = max(1, _VALUES_PER_SLICE // max(1, width))
        if count >= batch.size:
            reducer.add(groups, batch)
            return
        for start in range(0, batch.size, count):
            reducer.add(groups[start : start + count], batch.cut(start, start + count))
            yield

    def _emit(self, wanted: int) -> Steps[Batch | None]:
        start, stop = self.produced, min(self.produced + wanted, self._count)
        if start == stop:
            return None
        batch = Batch(stop - start, {name: values[start:stop] for name, values in self._columns.items()})
        for name, reducer in self.reducers.items():
            states = reducer.states_of(slice(start, stop))
            batch.columns[name] = states if self._emits_states else (yield from reducer.results(states))
        return batch


def _combinations(row: tuple[Value, ...]) -> Iterator[tuple[Value, ...]]:
    choices = [items(value) or (NULL,) for value in row]
    if len(choices) > 1 and math.prod(map(len, choices)) > MAX_COMBINATIONS:
        raise ReplyError(f"A row belongs to more than {MAX_COMBINATIONS} groups")
    return product(*choices)
