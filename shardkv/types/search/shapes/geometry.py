"""Points and polygons on a plane, and how two of them relate."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import pairwise
from typing import Final, TypeAlias

from ..arguments import Steps

Point: TypeAlias = tuple[float, float]
Edge: TypeAlias = tuple[Point, Point]
#: West, south, east, north.
Box: TypeAlias = tuple[float, float, float, float]

OUTSIDE: Final = -1
BOUNDARY: Final = 0
INSIDE: Final = 1
_FANOUT: Final = 8
_EDGES_PER_SLICE: Final = 16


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

    def __init__(self, rings: list[list[Point]]) -> None:
        self.rings = rings
        self.is_point = len(rings[0]) == 1
        self.box = box_of(rings[0])

    def shifted(self, by: float) -> Shape:
        """The shape moved east."""
        return Shape([[(x + by, y) for x, y in ring] for ring in self.rings]) if by else self

    @cached_property
    def edges(self) -> list[Edge]:
        """The edges of all rings."""
        return [edge for ring in self.rings for edge in pairwise(ring)]

    @cached_property
    def _tree(self) -> list[list[Box]]:
        """Levels of bounding boxes over runs of consecutive edges, the root first."""
        levels = [[box_of(edge) for edge in self.edges]]
        while len(below := levels[0]) > _FANOUT:
            levels.insert(0, [_union(below[at : at + _FANOUT]) for at in range(0, len(below), _FANOUT)])
        return levels

    def edges_near(self, box: Box) -> list[int]:
        """The positions of the edges whose bounding boxes meet ``box``."""
        west, south, east, north = box
        found = [0]
        for level in self._tree:
            found = [
                at
                for parent in found
                for at, other in enumerate(level[parent * _FANOUT : (parent + 1) * _FANOUT], parent * _FANOUT)
                if other[0] <= east and other[2] >= west and other[1] <= north and other[3] >= south
            ]
        return found

    def locate(self, point: Point, ignored: range = range(0)) -> int:
        """INSIDE, OUTSIDE or BOUNDARY, by the number of edges east of the point."""
        x, y = point
        side = OUTSIDE
        for at in self.edges_near((x, y, math.inf, y)):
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
    if other.locate(one.rings[0][0]) != OUTSIDE or one.locate(other.rings[0][0]) != OUTSIDE:
        return True
    for count, at in enumerate(one.edges_near(other.box), 1):
        edge = one.edges[at]
        near = (other.edges[at] for at in other.edges_near(box_of(edge)))
        if any(cross(edge, theirs) or contacts(edge, theirs) for theirs in near):
            return True
        if not count % _EDGES_PER_SLICE:
            yield
    return False


def within(inner: Shape, outer: Shape) -> Steps[bool]:
    """Whether ``inner`` lies in the polygon ``outer``. A polygon may touch the boundary, a point may not."""
    if outer.is_point or _union((inner.box, outer.box)) != outer.box:
        return False
    if inner.is_point:
        return outer.locate(inner.rings[0][0]) == INSIDE
    for shape, against, forbidden in ((inner, outer, OUTSIDE), (outer, inner, INSIDE)):
        for count, at in enumerate(shape.edges_near(inner.box), 1):
            if forbidden in _sides(shape.edges[at], against):
                return False
            if not count % _EDGES_PER_SLICE:
                yield
    return True


def _sides(edge: Edge, polygon: Shape) -> Iterator[int]:
    """Where the parts of an edge lie. Along the boundary but against its direction counts as outside."""
    cuts = set(edge)
    shared = {}
    for at in polygon.edges_near(box_of(edge)):
        other = polygon.edges[at]
        if cross(edge, other):
            yield from (INSIDE, OUTSIDE)
        touching = contacts(edge, other)
        cuts |= touching
        if len(touching) > 1:
            shared[min(touching)] = BOUNDARY if (edge[0] < edge[1]) == (other[0] < other[1]) else OUTSIDE
    for start, end in pairwise(sorted(cuts)):
        yield shared[start] if start in shared else polygon.locate(((start[0] + end[0]) / 2, (start[1] + end[1]) / 2))
