"""Vectors in numbered slots, their links, and the inner loops over both. ``kernels.pyx`` is the same, compiled.

The compiled loops add in single precision, so their distances can differ from these in the last digits.
"""

import math
from array import array
from collections.abc import Callable, Sequence
from heapq import heappop, heappush, heappushpop, nsmallest
from operator import mul, sub
from typing import TYPE_CHECKING

from ....extensions import is_compiled
from .elements import ELEMENTS, METRICS, unpack

#: A distance and a slot.
type Near = tuple[float, int]


class PlainSpace:
    """Append-only storage. ``element`` and ``metric`` are positions in ELEMENTS and METRICS; ``degree`` is HNSW's M.

    An undefined distance (NaN, or the cosine of a zero vector) is infinite.
    """

    def __init__(self, element: int, metric: int, size: int, degree: int) -> None:
        self._element, self._metric = ELEMENTS[element], METRICS[metric]
        self._degree = degree
        self._blobs: list[bytes] = []
        self._scales = array("d")
        self._links: list[list[array[int]]] = []

    def append(self, blob: bytes) -> None:
        """Store a vector in the next slot."""
        self._blobs.append(blob)
        self._scales.append(_inverse_length(unpack(self._element, blob)))

    def vector(self, slot: int) -> bytes:
        """The blob in a slot."""
        return self._blobs[slot]

    def _measure_from(self, blob: bytes) -> Callable[[int], float]:
        query = unpack(self._element, blob)
        scale = _inverse_length(query)
        rounded = float if self._element == "FLOAT64" else _single

        def measure(slot: int) -> float:
            other = unpack(self._element, self._blobs[slot])
            if self._metric == "L2":
                differences = list(map(sub, query, other, strict=False))
                distance = rounded(sum(map(mul, differences, differences, strict=False)))
            else:
                product = sum(map(mul, query, other, strict=False))
                if self._metric == "COSINE":
                    product *= scale * self._scales[slot]
                distance = rounded(1 - rounded(product))
            return math.inf if math.isnan(distance) else distance

        return measure

    def scan(self, blob: bytes, slots: Sequence[int], most: int, bound: float) -> list[Near]:
        """The ``most`` nearest of these slots that are no farther than ``bound``, nearest first."""
        measured = zip(map(self._measure_from(blob), slots), slots, strict=True)
        return nsmallest(most, (near for near in measured if near[0] <= bound))

    def add_node(self, level: int) -> None:
        """Give the next slot without a node empty lists of links on layers 0 to ``level``."""
        self._links.append([array("I") for _ in range(level + 1)])

    def walk(self, blob: bytes, entry: int, layer: int, width: int) -> list[Near]:
        """The ``width`` nearest slots that a best-first walk on one layer finds, nearest first."""
        measure = self._measure_from(blob)
        ahead, seen = [(measure(entry), entry)], {entry}
        best = [(-ahead[0][0], -entry)]
        while ahead:
            distance, slot = heappop(ahead)
            if distance > -best[0][0]:
                break
            for other in self._links[slot][layer]:
                if other not in seen:
                    seen.add(other)
                    distance = measure(other)
                    if len(best) < width or distance < -best[0][0]:
                        heappush(ahead, (distance, other))
                        (heappush if len(best) < width else heappushpop)(best, (-distance, -other))
        return sorted((-distance, -slot) for distance, slot in best)

    def descend(self, blob: bytes, entry: int, start: int, layer: int) -> int:
        """Where greedy walks on the layers from ``start`` down to the one above ``layer`` end."""
        for above in range(start, layer, -1):
            entry = self.walk(blob, entry, above, 1)[0][1]
        return entry

    def connect(self, slot: int, layer: int, found: list[Near]) -> None:
        """Link a new node with some of its nearest, both ways. A neighbour without room chooses its links anew."""
        room = self._degree if layer else 2 * self._degree
        self._links[slot][layer] = self._diverse(found, self._degree)
        for other in self._links[slot][layer]:
            theirs = self._links[other][layer]
            theirs.append(slot)
            if len(theirs) > room:
                ranked = self.scan(self._blobs[other], theirs, len(theirs), math.inf)
                self._links[other][layer] = self._diverse(ranked, room)

    def _diverse(self, found: list[Near], most: int) -> array[int]:
        """HNSW's heuristic: skip a candidate that is nearer to a chosen one than to the node."""
        chosen = array("I")
        for distance, slot in found:
            measure = self._measure_from(self._blobs[slot])
            if all(measure(other) >= distance for other in chosen):
                chosen.append(slot)
                if len(chosen) == most:
                    break
        return chosen


def _single(number: float) -> float:
    return array("f", (number,))[0]


def _inverse_length(numbers: Sequence[float]) -> float:
    square = sum(map(mul, numbers, numbers, strict=False))
    return 1 / math.sqrt(square) if square else math.inf


Space = PlainSpace
#: Elements that are compared in about half a millisecond.
ELEMENTS_PER_SLICE = 8_000

if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import Space as Space

    ELEMENTS_PER_SLICE = 1_000_000
