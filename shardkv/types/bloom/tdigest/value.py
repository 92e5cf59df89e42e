"""A merging t-digest (Dunning and Ertl): sorted centroids, followed by a buffer of values that are not merged yet."""

from array import array
from collections.abc import Iterable, Iterator
from math import ceil, floor, fsum, isclose, isfinite, nan
from sys import float_info
from typing import TYPE_CHECKING, Final, Self

from ....module import Malformed, Reader, Writer
from ..compiled import loops_of
from ..limits import MAX_COUNT
from ..sketch import Sketch

if TYPE_CHECKING:
    from . import loops_pure as loops
else:
    loops = loops_of(__package__)

NODE_BYTES: Final = 16
#: Nodes allocated at the start. A larger digest grows on demand, so a short payload cannot take much memory.
_PREALLOCATED: Final = 8192
_OBJECT_BYTES: Final = 420


def capacity_of(compression: int) -> int:
    """How many nodes a digest can have."""
    return 6 * compression + 10


class TDigest(Sketch, name="TDIS-TYPE", version=0):
    """The value of a TDIGEST key. As in Redis, estimates and saving merge the buffer first."""

    __slots__ = (
        "compression", "compressions", "maximum", "means", "merged", "merged_weight", "minimum", "nodes", "weight",
        "weights",
    )  # fmt: skip

    def __init__(self, compression: int) -> None:
        self.compression = compression
        self.reset()

    def reset(self) -> None:
        """Remove all observations."""
        self.means = array("d", [0.0]) * min(capacity_of(self.compression), _PREALLOCATED)
        self.weights = self.means[:]
        self.minimum, self.maximum = float_info.max, -float_info.max
        self.nodes = self.weight = 0  #: merged or not
        self.merged = self.merged_weight = self.compressions = 0

    def add(self, nodes: Iterable[tuple[float, float]]) -> None:
        """Add pairs of value and weight."""
        full = capacity_of(self.compression) - 1
        for mean, weight in nodes:
            if self.nodes >= full:
                self.compress()
            self._append(mean, weight)

    def _append(self, mean: float, weight: float) -> None:
        if self.nodes == len(self.means):
            self.means.append(mean)
            self.weights.append(weight)
        else:
            self.means[self.nodes], self.weights[self.nodes] = mean, weight
        self.nodes += 1
        self.weight = min(self.weight + int(weight), MAX_COUNT)  # weights above 2**53 are rounded
        self.minimum, self.maximum = min(self.minimum, mean), max(self.maximum, mean)

    def compress(self) -> None:
        """Merge the buffer into the centroids. A single node is usable as it is."""
        if self.nodes in (self.merged, 1):
            return
        self.nodes = loops.tdigest_compress(self.means, self.weights, self.nodes, float(self.weight), self.compression)
        self.merged, self.merged_weight = self.nodes, self.weight
        self.compressions += 1

    def centroids(self) -> Iterator[tuple[float, float]]:
        """Pairs of mean and weight, in ascending order."""
        self.compress()
        return zip(self.means[: self.nodes], self.weights[: self.nodes], strict=True)

    # ---- estimates: nan for an empty digest

    def quantile(self, fraction: float) -> float:
        """The value below which this fraction of the observations lies."""
        self.compress()
        return loops.tdigest_value(self.means, self.weights, self.nodes, fraction * self.weight) if self.nodes else nan

    def cdf(self, value: float) -> float:
        """The fraction of observations below a value, plus half of those equal to it."""
        self.compress()
        if not self.nodes:
            return nan
        rank = loops.tdigest_rank(self.means, self.weights, self.nodes, value)
        if value == self.maximum and rank == self.weight - 0.5:
            return 1 - 0.5 / self.weight  # the same fraction, rounded as in Redis
        return min(rank / self.weight, 1.0)

    def trimmed_mean(self, low: float, high: float) -> float:
        """The mean of the observations between two quantiles."""
        parts = list(self._between(floor(self.weight * low), ceil(self.weight * high)))
        total = count = 0.0
        for mean, weight in parts:
            total += mean * weight
            count += weight
        if not count:
            return nan
        return total / count if isfinite(total) else 2 * fsum(mean / 2 * (weight / count) for mean, weight in parts)

    def _between(self, first: int, last: int) -> Iterator[tuple[float, float]]:
        """The centroids, each with the part of its weight that counts for a range of ranks."""
        before = 0.0
        for mean, weight in self.centroids():
            yield mean, max(0.0, min(weight, before + weight - first, last - before))
            before += weight

    # ---- the module interface

    def memory(self, samples: int | None = None) -> int:
        return _OBJECT_BYTES + NODE_BYTES * len(self.means)

    def digest_items(self) -> Iterator[bytes]:
        """Only what is exact: the centroids depend on when a node was queried, and queries are not replicated."""
        yield b"%d %a %a %a" % (self.compression, float(self.weight), self.minimum, self.maximum)

    def save(self, out: Writer) -> None:
        """Write the counts, then all means, then all weights."""
        self.compress()
        for real in (float(self.compression), self.minimum, self.maximum):
            out.real(real)
        for number in (capacity_of(self.compression), self.nodes, 0, self.compressions):
            out.number(number)
        for real in (float(self.weight), 0.0, *self.means[: self.nodes], *self.weights[: self.nodes]):
            out.real(real)

    @classmethod
    def load(cls, source: Reader, version: int) -> Self:
        """Read a digest and validate all that the kernels rely on."""
        cls.check_version(version)
        compression, minimum, maximum = (source.real() for _ in range(3))
        capacity, merged, unmerged, compressions = (source.number() for _ in range(4))
        weight = source.real() + source.real()
        if not (1 <= compression <= 2**53 and merged <= capacity == capacity_of(int(compression))):
            raise Malformed("the capacity of a t-digest does not match its compression")
        means, weights = ([source.real() for _ in range(merged)] for _ in range(2))
        if (merged, unmerged) == (0, 1):  # Redis Stack 7.4 saves a single observation only as minimum and maximum
            means, weights, unmerged = [minimum], [1.0], 0
        if unmerged or compressions > MAX_COUNT // 2:
            raise Malformed("invalid counts in a t-digest")
        _check_centroids([minimum, *means, maximum], weights, weight)
        digest = cls(int(compression))
        for centroid in sorted(zip(means, weights, strict=True), key=lambda centroid: centroid[0]):
            digest._append(*centroid)
        digest.compressions = compressions
        if digest.nodes > 1:
            digest.merged, digest.merged_weight = digest.nodes, digest.weight
        if means:
            digest.minimum, digest.maximum = min(minimum, digest.minimum), max(maximum, digest.maximum)
        return digest


def _check_centroids(values: list[float], weights: list[float], total: float) -> None:
    if not all(map(isfinite, values)):
        raise Malformed("a t-digest has a value that is not finite")
    if not all(1 <= weight <= 2**63 and weight.is_integer() for weight in weights):
        raise Malformed("a t-digest has an invalid weight")
    if total > 2**63 or not isclose(fsum(weights), total):
        raise Malformed("the weights of a t-digest do not add up to its total")
