"""SORTBY of FT.SEARCH: the first documents in the order of one value."""

from collections import deque
from collections.abc import Iterable, Sequence
from heapq import merge
from itertools import chain, islice
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final

from ..documents import load_columns
from ..fields.numbers import NumberIndex
from ..query.hits import batches
from ..slicing import in_slices, release
from ..tables.loops import untracked

if TYPE_CHECKING:
    from ..arguments import Steps
    from ..index import Index
    from ..query.running import Matches

#: Documents in the order of the reply, each with the score or the value that put it there.
type Ranking = list[tuple[int, Any]]

_BATCH: Final = 2048
_LOADED_BATCH: Final = 512
_ROWS_PER_SLICE: Final = 128
_VALUE_AND_ID: Final = itemgetter(1, 0)


def _loaded(index: Index, name: bytes, docs: Sequence[int]) -> Steps[list[Any]]:
    """The values of a field that is not SORTABLE, from the keys."""
    keys, field = index.keys.values(docs), index.schema.fields[name]
    if None not in keys and (columns := load_columns(index.schema, index.keyspace.get_many(0, keys), [name])):
        return columns[0]
    values = (None if source is None else source.sort_value(field) for source in map(index.open, docs))
    return (yield from in_slices(values, _ROWS_PER_SLICE))


def first_sorted(index: Index, matches: Matches, name: bytes, descending: bool, count: int) -> Steps[Ranking]:
    """The first ``count`` documents with their values. Those without one come last; ids break ties."""
    distances = matches.distances.get(name)
    if distances is not None and len(matches.ids) <= _BATCH and distances.keys() == set(matches.ids):
        return sorted(distances.items(), key=_VALUE_AND_ID, reverse=descending)[:count]
    numbers = index.fields.get(name)
    # Walking the field's index meets a match about every ``records / len(matches.ids)`` steps.
    if type(numbers) is NumberIndex and not numbers.multi_valued and count * numbers.records < len(matches.ids) ** 2:
        found = yield from numbers.first(matches.ids, descending, count)
        if len(found) == count:
            return found
        yield from release(found)
    return (yield from _by_values(index, matches, name, descending, count))


def _by_values(index: Index, matches: Matches, name: bytes, descending: bool, count: int) -> Steps[Ranking]:
    column, distances = index.columns.get(name), matches.distances.get(name)
    runs: list[list[tuple[Any, int]]] = [[]]
    without: deque[int] = deque(maxlen=count)
    for batch in batches(matches.ids, _LOADED_BATCH if column is None and distances is None else _BATCH):
        if column is not None:
            values = column.values(batch)
        else:
            values = (yield from _loaded(index, name, batch)) if distances is None else list(map(distances.get, batch))
        pairs: Iterable[tuple[Any, int]] = zip(values, batch, strict=True)
        if None in values:
            absent = [doc for value, doc in pairs if value is None]
            without += absent if descending else absent[: count - len(without)]
            pairs = (pair for pair in zip(values, batch, strict=True) if pair[0] is not None)
        _add_run(runs, pairs, descending, count)
        yield
        if matches.deadline.passed():
            break
    last = ((None, doc) for doc in (reversed(without) if descending else without))
    ranked = ((doc, value) for value, doc in chain(merge(*runs, reverse=descending), last))
    found = yield from in_slices(islice(ranked, count), _ROWS_PER_SLICE)
    yield from release(*runs)
    return found


def _add_run(runs: list[list[tuple[Any, int]]], pairs: Iterable[tuple[Any, int]], descending: bool, count: int) -> None:
    """Keep what may be among the first ``count`` in sorted runs: only one, if sorting it again and again is cheap."""
    if count <= _BATCH:
        best = runs.pop()
        if len(best) == count:
            limit = best[-1][0]
            pairs = [pair for pair in pairs if (pair[0] >= limit) == descending]
        pairs = chain(pairs, best)
    runs.append(untracked(sorted(pairs, reverse=descending)[:count]))
