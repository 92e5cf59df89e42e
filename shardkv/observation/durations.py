"""A command's latency histogram, with two significant digits as in Redis.

Up to ``FINE_MAX`` microseconds durations are counted in eighths of a microsecond, in a plain list that the hot path
adds to directly; longer ones in 128 buckets for each power of two of nanoseconds, up to a second.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from itertools import accumulate, chain, compress, repeat
from operator import add, sub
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
#: The upper bound of each fine bucket in nanoseconds.
_FINE_BOUNDS: Final = list(range(_EIGHTH - 1, FINE * _EIGHTH, _EIGHTH))


class Durations:
    """The histogram of one command."""

    __slots__ = ("_bounds", "_coarse_taken", "_fine_taken", "coarse", "fine")

    def __init__(self) -> None:
        self.fine: list[int] = []  #: empty until the first call
        self.coarse: dict[int, int] = {}  #: by upper bound; buckets are only added until ``reset``
        self._bounds: list[int] = []  #: the keys of ``coarse``, as they were last sorted
        self._fine_taken: list[int] = []  #: the counts at the last ``add_new_to``
        self._coarse_taken: list[int] = []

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
        self._bounds, self._fine_taken, self._coarse_taken = [], [], []

    def add_new_to(self, total: Durations) -> None:
        """Add the calls since this was last called to another histogram. Only changed buckets cost a step in Python."""
        if self.fine != self._fine_taken:
            total.fine = list(
                map(
                    add, total.prepare(), map(sub, self.fine, self._fine_taken or repeat(0), strict=False), strict=False
                )
            )
            self._fine_taken = self.fine.copy()
        counts = list(self.coarse.values())
        if counts != self._coarse_taken:
            new = list(map(sub, counts, chain(self._coarse_taken, repeat(0)), strict=False))
            for place, count in zip(compress(self.coarse, new), filter(None, new), strict=True):
                total.coarse[place] = total.coarse.get(place, 0) + count
            self._coarse_taken = counts

    def _passed(self) -> tuple[list[int], list[int]]:
        """The buckets' upper bounds in nanoseconds, ascending, and the number of calls up to each."""
        if len(self._bounds) != len(self.coarse):
            self._bounds = sorted(self.coarse)
        counts = [*self.fine, *map(self.coarse.__getitem__, self._bounds)]
        return _FINE_BOUNDS[: len(self.fine)] + self._bounds, list(accumulate(counts))

    def __bool__(self) -> bool:
        """Whether any call is recorded."""
        return bool(self.coarse) or any(self.fine)

    @property
    def calls(self) -> int:
        """The number of recorded calls."""
        return sum(self.fine) + sum(self.coarse.values())

    def percentiles(self, wanted: Sequence[float]) -> list[float]:
        """The durations at these percentiles, in microseconds. Requires at least one call."""
        durations, passed = self._passed()
        needed = [max(1, int(share / 100 * passed[-1] + 0.5)) for share in wanted]
        return [durations[min(bisect_left(passed, calls), len(passed) - 1)] / 1000 for calls in needed]

    def cumulative(self) -> list[tuple[int, int]]:
        """(microseconds, cumulative calls) for each non-empty bucket of LATENCY HISTOGRAM."""
        durations, passed = self._passed()
        shown: list[tuple[int, int]] = []
        for bound in map(_highest, _SHOWN):
            below = bisect_right(durations, bound)
            if below and passed[below - 1] > (shown[-1][1] if shown else 0):
                shown.append((bound // 1000, passed[below - 1]))
        return shown


def _highest(nanoseconds: int) -> int:
    """The upper bound of this duration's bucket."""
    below = max(0, nanoseconds.bit_length() - DIGITS)
    return (nanoseconds >> below << below) + (1 << below) - 1
