"""A histogram of waits with fixed buckets, so that Prometheus can add up those of several nodes."""

from array import array
from bisect import bisect_left
from typing import Final

#: The upper bounds of the buckets in seconds. One more bucket has the longer waits.
BOUNDS: Final = (0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0)


class WaitHistogram:
    """For each bucket, the number of its waits and the sum of their seconds. Compiled code adds to both arrays."""

    __slots__ = ("counts", "seconds")

    def __init__(self) -> None:
        self.counts: Final = array("q", [0] * (len(BOUNDS) + 1))
        self.seconds: Final = array("d", self.counts)

    def add(self, seconds: float, count: int) -> None:
        """Record a number of equally long waits."""
        bucket = bisect_left(BOUNDS, seconds)
        self.counts[bucket] += count
        self.seconds[bucket] += seconds * count

    def reset(self) -> None:
        """Clear the arrays in place."""
        for bucket in range(len(self.counts)):
            self.counts[bucket], self.seconds[bucket] = 0, 0.0
