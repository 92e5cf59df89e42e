"""Replies with several values per timestamp: several aggregations of one series, or several series side by side."""

import math
from collections.abc import Generator, Iterator
from copy import copy
from typing import Any, Final

from .aggregation import ZERO_IF_EMPTY
from .notation import format_value
from .range_query import RangeQuery
from .ranges import ascending, evaluate
from .samples import MAX_TIME, WIDTH, Sample, offset_of, render, sample_at
from .timeline import Timeline

#: A series, the open bucket that LATEST adds to it, and its aggregations: one column each.
type Source = tuple[Timeline, Sample | None, tuple[int, ...]]

_CELLS_PER_STEP: Final = 1000


def table(query: RangeQuery, sources: list[Source], resp3: bool, *, nested: bool) -> Generator[None, Any, bytes]:
    """An array with a row per timestamp: ``[timestamp, value, ...]``, or ``[timestamp, [value, ...]]`` if nested."""
    # All columns are begun before the first break, so that they see the same samples.
    begun = [
        evaluate(_of_kind(query, kind, kinds), timeline, latest)
        for timeline, latest, kinds in sources
        for kind in kinds
    ]
    columns = []
    for runs in begun:
        columns.append((yield from ascending(query, runs)))
    head = b"*2\r\n:%%d\r\n*%d\r\n" % len(columns) if nested else b"*%d\r\n:%%d\r\n" % (len(columns) + 1)
    rows = []
    for window in _windows(columns):
        for time, *cells in _rows(window, sources, resp3):
            rows.append(head % min(time + query.shift, MAX_TIME) + b"".join(cells))
        yield
    rows = rows[:: -1 if query.reverse else 1][: query.count or None]
    return b"*%d\r\n" % len(rows) + b"".join(rows)


def _of_kind(query: RangeQuery, kind: int, kinds: tuple[int, ...]) -> RangeQuery:
    single = copy(query)
    single.kind, single.kinds = kind, kinds
    return single


def _windows(columns: list[bytes]) -> Iterator[list[bytes]]:
    """Cuts ascending runs at the same timestamps into short pieces."""
    start, reach = 0, _CELLS_PER_STEP // len(columns) * WIDTH
    while start <= MAX_TIME:
        places = [(run, offset_of(run, start)) for run in columns]
        start = 1 + min(
            (sample_at(run, at + reach)[0] for run, at in places if at + reach < len(run)), default=MAX_TIME
        )
        yield [run[at : offset_of(run, start)] for run, at in places]


def _rows(window: list[bytes], sources: list[Source], resp3: bool) -> Iterator[tuple[Any, ...]]:
    """The timestamp and the encoded values of each row. A series without a sample there contributes NaN."""
    nan, zero = ((b",%b\r\n" if resp3 else b"+%b\r\n") % format_value(value, resp3) for value in (math.nan, 0.0))
    cells = [_cells(run, resp3) for run in window]
    times = sorted(set().union(*cells))
    filled: list[list[bytes]] = []
    for _, _, kinds in sources:
        own = cells[len(filled) : len(filled) + len(kinds)]
        zeros = dict.fromkeys(set().union(*own), zero)
        for kind, column in zip(kinds, own, strict=True):
            known = zeros | column if kind in ZERO_IF_EMPTY else column
            filled.append([known.get(time, nan) for time in times])
    return zip(times, *filled, strict=True)


def _cells(run: bytes, resp3: bool) -> dict[int, bytes]:
    """The encoded value at each timestamp: the last of the three lines of a rendered sample."""
    return dict(zip(memoryview(run).cast("q")[::2], render(run, resp3, 0).splitlines(keepends=True)[2::3], strict=True))
