"""Evaluates a range query on one series, as a pipeline of runs of samples: read, filter, aggregate, fill, limit.

A run is a bounded amount of work and may be empty. Callers let other clients in between runs.
"""

import math
from bisect import bisect_left, bisect_right
from collections.abc import Generator, Iterable, Iterator
from functools import partial
from itertools import repeat
from typing import Any, Final

from .aggregation import LAST, NEVER, TWA, ZERO_IF_EMPTY, Aggregator, interpolate
from .chunks import Chunk
from .range_query import EmptyBuckets, RangeQuery
from .samples import (
    MAX_TIME,
    SAMPLE,
    WIDTH,
    Sample,
    offset_of,
    pack,
    render,
    reverse,
    sample_at,
    unpack,
    with_values,
    without_nan,
)
from .timeline import Timeline

_FILLED_AT_ONCE: Final = 1000


def evaluate(query: RangeQuery, timeline: Timeline, latest: Sample | None) -> Iterable[bytes]:
    """The result of a query. ``latest`` is the open bucket of a compaction."""
    tail = timeline.tail
    start = max(query.start, timeline.horizon) if timeline.retention else query.start
    # The last chunk is read at once, because it is the only one that can change while the query is in progress.
    newest = tail.between(start, query.end)
    if latest and start <= latest[0] <= query.end and (latest[0] > tail.last_time or not tail.count):
        newest += SAMPLE.pack(*latest)
    runs: Iterable[bytes] = (newest,)
    if start < tail.first_time and len(timeline.chunks) > 1:
        runs = _read(query, timeline.overlapping(start, min(query.end, tail.first_time - 1)), start, newest)
    if query.times or query.values:
        runs = map(partial(_filtered, query), runs)
    if query.reverse:
        runs = map(reverse, runs)
    if query.empty:
        gaps = _Gaps(query, timeline, query.empty)
        runs = gaps.filled(_aggregated(query, timeline, gaps.watched(runs)))
    elif query.kind:
        runs = _aggregated(query, timeline, runs)
    return limited(runs, query.count) if query.count else runs


def as_array_in_steps(runs: Iterable[bytes], resp3: bool, shift: int) -> Generator[None, Any, bytes]:
    """The samples as an array reply, with a break after each run."""
    parts, count = [], 0
    for run in runs:
        count += len(run) // WIDTH
        parts.append(render(run, resp3, shift))
        yield
    return b"".join([b"*%d\r\n" % count, *parts])


def ascending(query: RangeQuery, runs: Iterable[bytes]) -> Generator[None, Any, bytes]:
    """The result of a query as one ascending run, with a break after each part."""
    parts = []
    for run in runs:
        parts.append(reverse(run) if query.reverse else run)
        yield
    return b"".join(reversed(parts) if query.reverse else parts)


def limited(runs: Iterable[bytes], count: int) -> Iterator[bytes]:
    """The first ``count`` samples."""
    room = count * WIDTH
    for run in runs:
        yield run[:room]
        room -= len(run)
        if room <= 0:
            return


def _read(query: RangeQuery, chunks: list[Chunk], start: int, newest: bytes) -> Iterator[bytes]:
    if query.reverse:
        yield newest
    for chunk in reversed(chunks) if query.reverse else chunks:
        if query.times is None or _among(query.times, chunk.first_time, chunk.last_time):
            yield chunk.between(start, query.end)
    if not query.reverse:
        yield newest


def _among(times: list[int], start: int, end: int) -> list[int]:
    return times[bisect_left(times, start) : bisect_right(times, end)]


def _filtered(query: RangeQuery, run: bytes) -> bytes:
    if query.times and run:
        wanted = _among(query.times, sample_at(run, 0)[0], sample_at(run, -WIDTH)[0])
        run = b"".join([run[offset_of(run, time) : offset_of(run, time + 1)] for time in wanted])
    return with_values(run, *query.values) if query.values else run


def _usable(query: RangeQuery, run: bytes) -> bytes:
    """The samples that can stand in for missing ones."""
    return without_nan(_filtered(query, run))


def _before(query: RangeQuery, timeline: Timeline, time: int) -> Sample | None:
    return timeline.before(time, partial(_usable, query))


def _after(query: RangeQuery, timeline: Timeline, time: int) -> Sample | None:
    return timeline.after(time, partial(_usable, query))


def _aggregated(query: RangeQuery, timeline: Timeline, runs: Iterable[bytes]) -> Iterator[bytes]:
    aggregator = Aggregator(query.kind_in_order, query.duration, query.alignment, query.start, query.end)
    weighted = query.kind == TWA
    for run in map(without_nan, runs) if weighted else runs:
        if weighted and run and aggregator.start == NEVER:
            aggregator.open(sample_at(run, 0)[0])
            previous = _neighbor(query, timeline, aggregator, later=query.reverse)
            aggregator.previous_time, aggregator.previous_value = previous
        yield aggregator.feed(run)
    if aggregator.count:
        following = _neighbor(query, timeline, aggregator, later=not query.reverse) if weighted else ()
        yield SAMPLE.pack(aggregator.start, aggregator.result(*following))


def _neighbor(query: RangeQuery, timeline: Timeline, bucket: Aggregator, *, later: bool) -> Sample:
    """The nearest sample on one side of that part of the open bucket which is within the range."""
    if later:
        return _after(query, timeline, min(bucket.end, bucket.high)) or (NEVER, 0.0)
    return _before(query, timeline, max(bucket.start, bucket.low)) or (NEVER, 0.0)


class _Gaps:
    """EMPTY: adds the buckets without samples. Buckets are identified by their number here."""

    def __init__(self, query: RangeQuery, timeline: Timeline, added: EmptyBuckets) -> None:
        self._query, self._timeline, self._added = query, timeline, added
        self._step = -1 if query.reverse else 1
        self._next, self._final = self._outer_buckets()[:: self._step]

    def watched(self, runs: Iterable[bytes]) -> Iterator[bytes]:
        """Notes the buckets of the first and the last sample before aggregation, which may skip them as NaN."""
        open_ended = self._final is None
        for run in runs:
            if run and self._next is None:
                self._next = self._number(sample_at(run, 0)[0])
            if run and open_ended:
                self._final = self._number(sample_at(run, -WIDTH)[0])
            yield run

    def filled(self, runs: Iterable[bytes]) -> Iterator[bytes]:
        """Gaps lie between two samples, which may be outside of the range."""
        reverse, earlier = self._query.reverse, _before(self._query, self._timeline, self._query.start)
        previous = before_range = earlier[1] if earlier else math.nan
        for run in runs:
            done = 0
            for index, (time, value) in enumerate(unpack(run)):
                number = self._number(time)
                if self._next is not None and number != self._next:
                    yield run[done : index * WIDTH]
                    yield from self._gap(self._next, number, value if reverse else previous)
                    done = index * WIDTH
                self._next, previous = number + self._step, value
            yield run[done:]
        if self._next is not None and self._final is not None and self._query.start <= self._query.end:
            yield from self._gap(self._next, self._final + self._step, before_range if reverse else previous)

    def _number(self, time: int) -> int:
        return (time - self._query.alignment) // self._query.duration

    def _start(self, number: int) -> int:
        return max(number * self._query.duration + self._query.alignment, 0)

    def _outer_buckets(self) -> list[int | None]:
        """The buckets at the two ends of the range, where a sample lies beyond."""
        query, timeline = self._query, self._timeline
        return [
            self._number(query.start) if _before(query, timeline, query.start) else None,
            self._number(query.end) if _after(query, timeline, query.end) else None,
        ]

    def _gap(self, first: int, stop: int, previous: float) -> Iterator[bytes]:
        """``previous``: the last value before the gap in time."""
        query = self._query
        numbers = range(first, stop, self._step)[: min(query.count or MAX_TIME, EmptyBuckets.MOST + 1)]
        self._added.add(len(numbers))
        value = 0.0 if query.kind in ZERO_IF_EMPTY else previous if query.kind == LAST else math.nan
        for at in range(0, len(numbers), _FILLED_AT_ONCE):
            some = numbers[at : at + _FILLED_AT_ONCE]
            yield pack(self._interpolated(some) if query.kind == TWA else zip(map(self._start, some), repeat(value)))

    def _interpolated(self, numbers: range) -> Iterator[Sample]:
        query = self._query
        early = _before(query, self._timeline, max(self._start(min(numbers)), query.start))
        late = _after(query, self._timeline, min(self._start(max(numbers) + 1) - 1, query.end))
        for number in numbers:
            start, value = self._start(number), math.nan
            if early and late:
                left, right = max(start, query.start), min(self._start(number + 1), query.end)
                value = (interpolate(left, early, late) + interpolate(right, early, late)) / 2
            yield start, value
