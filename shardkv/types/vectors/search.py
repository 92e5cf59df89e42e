"""The hot loops of vector sets: distances and graph search.

As in Redis, the distance is 0 for the same direction and 2 for the opposite one. Ties are ordered by place, so the
compiled and Python versions give the same result.
"""

from array import array
from collections.abc import Callable, Iterable, Sequence
from heapq import heappop, heappush, heappushpop
from itertools import chain
from operator import mul
from typing import TYPE_CHECKING, Final

from ...extensions import is_compiled
from .codes import TOP, Code, Coding, groups, rounded_sum, single, singles

if TYPE_CHECKING:
    type Places = array[int]
    #: Links by place and layer.
    type Links = list[tuple[Places, ...]]

#: A distance and the place that has it.
type Found = tuple[float, int]

_FARTHEST: Final = 2.0


class Points:
    """The vectors of a set by their places, all in one block of memory."""

    __slots__ = ("coding", "data", "dimension", "lengths", "scales", "size")

    def __init__(self, dimension: int, coding: Coding) -> None:
        self.dimension = dimension
        self.coding = coding
        self.size = coding.size(dimension)  #: bytes of one
        self.data = bytearray()
        self.scales = array("f")
        self.lengths = array("f")

    def __len__(self) -> int:
        return len(self.scales)

    def __getitem__(self, place: int) -> Code:
        start = place * self.size
        return Code(bytes(self.data[start : start + self.size]), self.scales[place], self.lengths[place])

    def append(self, code: Code) -> None:
        """Append a vector."""
        self.data += code.data
        self.scales.append(code.scale)
        self.lengths.append(code.length)

    def fill(self, place: int) -> None:
        """Move the last vector to another place, overwriting it."""
        start = len(self.data) - self.size
        self.data[place * self.size : (place + 1) * self.size] = self.data[start:]
        del self.data[start:]
        self.scales[place] = self.scales[-1]
        self.lengths[place] = self.lengths[-1]
        del self.scales[-1], self.lengths[-1]

    def copy(self) -> Points:
        """An independent copy."""
        made = Points(self.dimension, self.coding)
        made.data[:] = self.data
        made.scales = self.scales[:]
        made.lengths = self.lengths[:]
        return made


def _between(one: Code, other: Code, coding: Coding, dimension: int) -> float:
    if coding is Coding.BITS:
        differing = int.from_bytes(one.data, "little") ^ int.from_bytes(other.data, "little")
        return single(single(differing.bit_count() * 2) / dimension)
    if coding is Coding.FLOATS:
        first, second, rest = groups(singles(map(mul, array("f", one.data), array("f", other.data), strict=False)), 8)
        product = single(rounded_sum(chain(first, rest)) + rounded_sum(second))
        distance = single(1.0 - product)
        return distance if distance == distance else _FARTHEST
    if not one.scale or not other.scale:
        return 1.0
    whole = sum(map(mul, memoryview(one.data).cast("b"), memoryview(other.data).cast("b"), strict=False))
    scale = single(single(one.scale / TOP) * single(other.scale / TOP))
    distance = single(1.0 - single(single(whole) * scale))
    return 0.0 if distance < 0 else distance if distance <= _FARTHEST else _FARTHEST


def distances(points: Points, query: Code, places: Iterable[int]) -> list[float]:
    """The distances from a vector to those at the given places."""
    return [_between(query, points[place], points.coding, points.dimension) for place in places]


def choose(points: Points, found: Sequence[Found], most: int) -> list[Found]:
    """Select neighbours in different directions, nearest first. A candidate is skipped if it is closer to an already
    selected one than to the vector being linked.
    """
    chosen: list[Found] = []
    for distance, place in found:
        if len(chosen) == most:
            break
        if all(away >= distance for away in distances(points, points[place], [other for _, other in chosen])):
            chosen.append((distance, place))
    return chosen


def search(
    points: Points,
    links: Links,
    query: Code,
    entry: int,
    layer: int,
    width: int,
    accept: Callable[[int], object] | None = None,
    effort: int = 0,
) -> list[Found]:
    """Search one layer from ``entry`` for the ``width`` nearest vectors, nearest first.

    With ``accept``, only accepted places are returned, and the search stops after ``effort`` steps.
    """
    seen = {entry}
    start = (distances(points, query, (entry,))[0], entry)
    ahead = [start]
    found: list[Found] = []  #: negated: the farthest first
    if accept is None or accept(entry):
        found.append((-start[0], -entry))
    steps = 1
    while ahead and (accept is None or steps < effort):
        nearest = heappop(ahead)
        steps += 1
        if len(found) == width and nearest > (-found[0][0], -found[0][1]):
            break
        others = [place for place in links[nearest[1]][layer] if place not in seen]
        seen.update(others)
        for distance, place in zip(distances(points, query, others), others, strict=True):
            full = len(found) == width
            if full and distance >= -found[0][0]:
                continue
            heappush(ahead, (distance, place))
            if accept is None or accept(place):
                (heappushpop if full else heappush)(found, (-distance, -place))
    return sorted((-distance, -place) for distance, place in found)


def sound(links: Links) -> bool:
    """Whether all links are unique, bidirectional and not self-links."""
    for place, layers in enumerate(links):
        for layer, others in enumerate(layers):
            if len(set(others)) != len(others):
                return False
            for other in others:
                if other == place or layer >= len(links[other]) or place not in links[other][layer]:
                    return False
    return True


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import choose as choose
    from .kernels import distances as distances
    from .kernels import search as search
    from .kernels import sound as sound
