"""Points and polygons on a plane, and how two of them relate.

No library does this, because a call into one could not pause for other clients in the middle of a large polygon.
"""

import math
from collections.abc import Iterator, Sequence
from itertools import chain, pairwise
from typing import Final

from ..arguments import Steps
from ..slicing import in_slices, release

type Point = tuple[float, float]
type Edge = tuple[Point, Point]
#: West, south, east, north.
type Box = tuple[float, float, float, float]

OUTSIDE: Final = -1
BOUNDARY: Final = 0
INSIDE: Final = 1
_FANOUT: Final = 8
_EDGES_PER_SLICE: Final = 16
POINTS_PER_SLICE: Final = 256


def box_of(points: Sequence[Point]) -> Box:
    """The bounding box."""
    xs, ys = zip(*points, strict=True)
    return min(xs), min(ys), max(xs), max(ys)


def _union(boxes: Sequence[Box]) -> Box:
    wests, souths, easts, norths = zip(*boxes, strict=True)
    return min(wests), min(souths), max(easts), max(norths)


def turn(start: Point, end: Point, point: Point) -> float:
    """Positive if the point lies left of the line, negative if right of it, 0 if on it."""
    return (end[0] - start[0]) * (point[1] - start[1]) - (end[1] - start[1]) * (point[0] - start[0])


def _opposite(one: float, other: float) -> bool:
    return one < 0 < other or other < 0 < one


def cross(one: Edge, other: Edge) -> bool:
    """Whether two edges cross at a point that is the end of neither."""
    return _opposite(turn(*one, other[0]), turn(*one, other[1])) and _opposite(
        turn(*other, one[0]), turn(*other, one[1])
    )


def _lies_on(edge: Edge, point: Point) -> bool:
    return min(edge) <= point <= max(edge) and turn(*edge, point) == 0


def contacts(one: Edge, other: Edge) -> set[Point]:
    """The ends of either edge that lie on the other: one if they touch, two if they overlap."""
    return {point for edge, ends in ((one, other), (other, one)) for point in ends if _lies_on(edge, point)}


class Shape:
    """A polygon as closed rings with the interior on their left, the outer one first. A point is one ring of one."""

    def __init__(self, rings: list[list[Point]], box: Box) -> None:
        self.rings = rings
        self.is_point = len(rings[0]) == 1
        self.box = box
        self.edges: list[Edge] = []  #: of all rings
        self._tree: list[list[Box]] = [[]]  #: levels of bounding boxes over runs of consecutive edges, the root first

    @classmethod
    def of(cls, rings: list[list[Point]]) -> Steps[Shape]:
        """The shape with these rings."""
        if len(rings[0]) == 1:
            return cls(rings, rings[0][0] * 2)
        outline = (rings[0][at : at + POINTS_PER_SLICE] for at in range(0, len(rings[0]), POINTS_PER_SLICE))
        shape = cls(rings, _union((yield from in_slices(map(box_of, outline), _FANOUT))))
        shape.edges = yield from in_slices(chain.from_iterable(map(pairwise, rings)), POINTS_PER_SLICE)
        shape._tree = [(yield from in_slices(map(box_of, shape.edges), POINTS_PER_SLICE))]
        while len(below := shape._tree[0]) > _FANOUT:
            runs = (below[at : at + _FANOUT] for at in range(0, len(below), _FANOUT))
            shape._tree.insert(0, (yield from in_slices(map(_union, runs), POINTS_PER_SLICE)))
        return shape

    def shifted(self, by: float) -> Steps[Shape]:
        """The shape moved east."""
        if not by:
            return self
        rings = []
        for ring in self.rings:
            rings.append((yield from in_slices(((x + by, y) for x, y in ring), POINTS_PER_SLICE)))
        return (yield from Shape.of(rings))

    def take_apart(self) -> Iterator[None]:
        """Free all but the rings and the box, in slices."""
        return release(self.edges, *self._tree)

    def edges_near(self, box: Box) -> Iterator[int]:
        """The positions of the edges whose bounding boxes meet ``box``."""
        west, south, east, north = box
        waiting = [(0, 0)]
        while waiting:
            depth, start = waiting.pop()
            found = [
                at
                for at, other in enumerate(self._tree[depth][start : start + _FANOUT], start)
                if other[0] <= east and other[2] >= west and other[1] <= north and other[3] >= south
            ]
            if depth + 1 == len(self._tree):
                yield from found
            else:
                waiting += [(depth + 1, at * _FANOUT) for at in reversed(found)]

    def locate(self, point: Point, ignored: range = range(0)) -> Steps[int]:
        """INSIDE, OUTSIDE or BOUNDARY, by the number of edges east of the point."""
        x, y = point
        side = OUTSIDE
        for count, at in enumerate(self.edges_near((x, y, math.inf, y)), 1):
            if not count % _EDGES_PER_SLICE:
                yield
            if at in ignored:
                continue
            start, end = edge = self.edges[at]
            if _lies_on(edge, point):
                return BOUNDARY
            if (start[1] > y) != (end[1] > y) and (turn(start, end, point) > 0) == (end[1] > y):
                side = -side
        return side


def intersects(one: Shape, other: Shape) -> Steps[bool]:
    """Whether two shapes have a point in common."""
    if one.is_point and other.is_point:
        return one.rings == other.rings
    if (yield from other.locate(one.rings[0][0])) != OUTSIDE or (yield from one.locate(other.rings[0][0])) != OUTSIDE:
        return True
    for at in one.edges_near(other.box):
        edge = one.edges[at]
        for count, near in enumerate(other.edges_near(box_of(edge)), 1):
            if cross(edge, other.edges[near]) or contacts(edge, other.edges[near]):
                return True
            if not count % _EDGES_PER_SLICE:
                yield
        yield
    return False


def within(inner: Shape, outer: Shape) -> Steps[bool]:
    """Whether ``inner`` lies in the polygon ``outer``. A polygon may touch the boundary, a point may not."""
    if outer.is_point or _union((inner.box, outer.box)) != outer.box:
        return False
    if inner.is_point:
        return (yield from outer.locate(inner.rings[0][0])) == INSIDE
    for shape, against, forbidden in ((inner, outer, OUTSIDE), (outer, inner, INSIDE)):
        for count, at in enumerate(shape.edges_near(inner.box), 1):
            if (yield from _reaches(shape.edges[at], against, forbidden)):
                return False
            if not count % _EDGES_PER_SLICE:
                yield
    return True


def _reaches(edge: Edge, polygon: Shape, side: int) -> Steps[bool]:
    """Whether a part of an edge lies on a side. Along the boundary but against its direction counts as outside."""
    cuts = set(edge)
    shared = {}
    for count, at in enumerate(polygon.edges_near(box_of(edge)), 1):
        if not count % _EDGES_PER_SLICE:
            yield
        other = polygon.edges[at]
        if cross(edge, other):
            return True
        touching = contacts(edge, other)
        cuts |= touching
        if len(touching) > 1:
            shared[min(touching)] = BOUNDARY if (edge[0] < edge[1]) == (other[0] < other[1]) else OUTSIDE
    for start, end in pairwise(sorted(cuts)):
        middle = (start[0] + end[0]) / 2, (start[1] + end[1]) / 2
        if side == (shared[start] if start in shared else (yield from polygon.locate(middle))):
            return True
        yield
    return False
