"""A command's latency histogram, with two significant digits as in Redis.

Up to ``FINE_MAX`` microseconds durations are counted in eighths of a microsecond, in a plain list that the hot path
adds to directly; longer ones in 128 buckets for each power of two of nanoseconds, up to a second.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Final

#: Buckets of the fine part: ``fine[int(microseconds * FINE_SCALE)]``.
FINE_SCALE: Final = 8
FINE: Final = 256
FINE_MAX: Final = FINE / FINE_SCALE

_EIGHTH: Final = 1000 // FINE_SCALE  #: nanoseconds per fine bucket
LONGEST: Final = 1_000_000_000
DIGITS: Final = 8  #: significant bits
#: The buckets of LATENCY HISTOGRAM in nanoseconds: powers of two from one microsecond.
_SHOWN: Final = tuple(1024 << power for power in range(21))


class Durations:
    """The histogram of one command."""

    __slots__ = ("coarse", "fine")

    def __init__(self) -> None:
        self.fine: list[int] = []  #: empty until the first call
        self.coarse: dict[int, int] = {}

    def prepare(self) -> list[int]:
        """The fine part, ready to be added to."""
        if not self.fine:
            self.fine = [0] * FINE
        return self.fine

    def add(self, microseconds: float, count: int = 1) -> None:
        """Record a number of calls of equal duration."""
        if microseconds < FINE_MAX:
            self.prepare()[int(microseconds * FINE_SCALE)] += count
        else:
            place = _highest(min(int(microseconds * 1000), LONGEST))
            self.coarse[place] = self.coarse.get(place, 0) + count

    def reset(self) -> None:
        """Clear in place, because the hot path keeps a reference to the list."""
        self.fine[:] = [0] * len(self.fine)
        self.coarse.clear()

    def classes(self) -> Iterator[tuple[int, int]]:
        """The upper bound in nanoseconds and the count of each non-empty bucket, in ascending order."""
        for place, count in enumerate(self.fine):
            if count:
                yield (place + 1) * _EIGHTH - 1, count
        yield from sorted(self.coarse.items())

    @property
    def calls(self) -> int:
        """The number of recorded calls."""
        return sum(self.fine) + sum(self.coarse.values())

    def percentiles(self, wanted: Sequence[float]) -> list[float]:
        """The durations at these percentiles, in microseconds. Requires at least one call."""
        durations, counts = zip(*self.classes(), strict=True)
        passed = list(accumulate(counts))
        needed = [max(1, int(share / 100 * passed[-1] + 0.5)) for share in wanted]
        return [durations[min(bisect_left(passed, calls), len(passed) - 1)] / 1000 for calls in needed]

    def cumulative(self) -> list[tuple[int, int]]:
        """(microseconds, cumulative calls) for each non-empty bucket of LATENCY HISTOGRAM."""
        classes = list(self.classes())
        shown: list[tuple[int, int]] = []
        for bound in _SHOWN:
            calls = sum(count for duration, count in classes if duration <= _highest(bound))
            if calls > (shown[-1][1] if shown else 0):
                shown.append((_highest(bound) // 1000, calls))
        return shown


def _highest(nanoseconds: int) -> int:
    """The upper bound of this duration's bucket."""
    below = max(0, nanoseconds.bit_length() - DIGITS)
    return (nanoseconds >> below << below) + (1 << below) - 1
