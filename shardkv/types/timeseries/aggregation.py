"""Aggregation of samples into time buckets: for range queries, compaction rules and GROUPBY."""

import math
import sys
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from .samples import MAX_TIME, pack, unpack

# The numbers are those of Redis's snapshots.
MIN, MAX, SUM, AVG, COUNT, FIRST, LAST, RANGE, STD_P, STD_S, VAR_P, VAR_S, TWA, COUNT_NAN, COUNT_ALL = range(1, 16)
NAMES: Final = {
    MIN: b"MIN", MAX: b"MAX", SUM: b"SUM", AVG: b"AVG", COUNT: b"COUNT", FIRST: b"FIRST", LAST: b"LAST",
    RANGE: b"RANGE", STD_P: b"STD.P", STD_S: b"STD.S", VAR_P: b"VAR.P", VAR_S: b"VAR.S", TWA: b"TWA",
    COUNT_NAN: b"COUNTNAN", COUNT_ALL: b"COUNTALL",
}  # fmt: skip
KINDS: Final = {name: kind for kind, name in NAMES.items()}
COUNTS: Final = (COUNT, COUNT_NAN, COUNT_ALL)
ZERO_IF_EMPTY: Final = (SUM, *COUNTS)
#: In place of a timestamp: there is none.
NEVER: Final = -1


def bucket_of(time: int, duration: int, alignment: int) -> tuple[int, int]:
    """The first and the last timestamp of the bucket that contains ``time``."""
    start = time - (time - alignment) % duration
    return max(start, 0), min(start + duration - 1, MAX_TIME)


def interpolate(time: int, one: tuple[int, float], other: tuple[int, float]) -> float:
    """The value at ``time`` on the straight line between two samples."""
    (early, early_value), (late, late_value) = (one, other) if one[0] < other[0] else (other, one)
    return early_value + (time - early) * (late_value - early_value) / max(late - early, 1)


class Aggregator:
    """Takes samples in ascending or descending order and keeps the state of the open bucket.

    NaN values count only for COUNT_NAN and COUNT_ALL. A bucket in which nothing counts is empty.

    A time-weighted average is the area under the line through the samples, divided by its width. The area reaches an
    edge of the bucket if a sample lies beyond that edge, and is cut off at ``low`` and ``high``.
    """

    __slots__ = (
        "alignment", "area_from", "count", "duration", "end", "high", "kind", "least", "low", "most", "previous_time",
        "previous_value", "scaled", "squares", "start", "total",
    )  # fmt: skip

    def __init__(self, kind: int, duration: int, alignment: int, low: int = 0, high: int = MAX_TIME) -> None:
        self.kind, self.duration, self.alignment, self.low, self.high = kind, duration, alignment, low, high
        self.previous_time, self.previous_value = NEVER, 0.0
        self.open(0)
        self.start = self.end = NEVER

    def open(self, time: int) -> None:
        """Begins the bucket that contains ``time``."""
        self.start, self.end = bucket_of(time, self.duration, self.alignment)
        self.count = self.area_from = 0
        self.total = 0.0  #: the sum; the value for FIRST and LAST; the area for TWA
        self.squares = 0.0
        self.least, self.most = sys.float_info.max, -sys.float_info.max
        self.scaled = False  #: the sum of AVG has overflowed, and ``total`` is the mean instead

    def feed(self, run: bytes, keep_empty: bool = False) -> bytes:
        """Takes samples. Returns a sample for each bucket that they close: its start and its result."""
        closed = []
        for time, value in unpack(run):
            if not self.start <= time <= self.end:
                if self.count or (keep_empty and self.start != NEVER):
                    closed.append((self.start, self.result(time, value)))
                self.open(time)
            if self.kind == COUNT_ALL or math.isnan(value) == (self.kind == COUNT_NAN):
                self._add(time, value)
        return pack(closed)

    def _add(self, time: int, value: float) -> None:
        kind = self.kind
        self.count += 1
        if kind in (MIN, MAX, RANGE):
            self.least, self.most = min(self.least, value), max(self.most, value)
        elif kind == TWA:
            self._add_area(time, value)
        elif kind in (FIRST, LAST):
            if kind == LAST or self.count == 1:
                self.total = value
        elif kind == AVG and (self.scaled or math.isinf(self.total + value)):
            if not self.scaled or value != self.total:  # rounding must not move the mean of equal values
                self.total = self.total / self.count * (self.count - 1 if self.scaled else 1) + value / self.count
            self.scaled = True
        else:
            self.total += value
            self.squares += value * value

    def _edge(self, outside: int) -> int:
        """Where the area ends on the side of a timestamp outside of the bucket or the range."""
        left = max(self.start, self.low)
        return left if outside < left else min(self.end + 1, self.high)

    def _add_area(self, time: int, value: float) -> None:
        if self.count > 1:
            self.total += (self.previous_value + value) * abs(time - self.previous_time) / 2
        elif self.previous_time == NEVER:
            self.area_from = time
        else:
            self.area_from = self._edge(self.previous_time)
            at_edge = interpolate(self.area_from, (self.previous_time, self.previous_value), (time, value))
            self.total += (at_edge + value) * abs(time - self.area_from) / 2
        self.previous_time, self.previous_value = time, value

    def result(self, next_time: int = NEVER, next_value: float = 0.0) -> float:
        """The result of the open bucket. TWA uses the sample that follows it, if there is one."""
        kind = self.kind
        if kind in COUNTS:
            return float(self.count)
        if not self.count:
            return math.nan
        if kind in (MIN, MAX, RANGE):
            return self.least if kind == MIN else self.most if kind == MAX else self.most - self.least
        if kind == TWA:
            return self._weighted_average(next_time, next_value)
        if STD_P <= kind <= VAR_S:
            return self._spread()
        if kind == AVG and not self.scaled:
            return self.total / self.count
        return self.total

    def _weighted_average(self, next_time: int, next_value: float) -> float:
        area, edge = self.total, self.previous_time
        if next_time != NEVER and not math.isnan(next_value):
            edge = self._edge(next_time)
            at_edge = interpolate(edge, (self.previous_time, self.previous_value), (next_time, next_value))
            area += (at_edge + self.previous_value) * abs(edge - self.previous_time) / 2
        return self.previous_value if edge == self.area_from else area / abs(edge - self.area_from)

    def _spread(self) -> float:
        # Snapshots hold the sum and the sum of squares. This order of operations gives Redis's last digits.
        count, mean = self.count, self.total / self.count
        variance = (self.squares - 2 * self.total * self.total / count + mean * mean * count) / count
        if self.kind in (STD_S, VAR_S):
            variance = variance * count / (count - 1) if count > 1 else 0.0
        if variance < 0:  # by rounding
            variance = 0.0
        return math.sqrt(variance) if self.kind in (STD_P, STD_S) else variance


if not TYPE_CHECKING and is_compiled(".aggregation_kernels", __package__):
    from .aggregation_kernels import Aggregator as Aggregator
