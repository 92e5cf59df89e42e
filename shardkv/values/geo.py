"""Geography on a sphere: distances, shapes, and the points of a sorted set that lie inside a shape.

Distances are in metres, coordinates in degrees. A search covers the geohash cell at the shape's centre and its eight
neighbours. Cell size and order match Redis's, because they determine the order of results.
"""

from collections.abc import Callable
from dataclasses import dataclass
from math import asin, cos, isfinite, nan, pi, sin, sqrt
from typing import TYPE_CHECKING, Final, NamedTuple

from ..extensions import is_compiled
from .geohash import STEPS, Cell, Point, decode, encode

if is_compiled(".kernels", __package__):
    from .kernels import gather_inside, score_ranges
else:
    gather_inside = score_ranges = None  # type: ignore[assignment]  # nothing is compiled

if TYPE_CHECKING:
    from array import array

    from .zsets import Entry, ZSetValue

#: From a point to its distance in metres, or None if it lies outside.
type Gauge = Callable[[Point], float | None]

_EARTH_RADIUS: Final = 6372797.560856
_HALF_EQUATOR: Final = 20037726.37  #: of the Mercator projection
_RADIAN: Final = pi / 180.0
_SLACK: Final = 1 + 1e-9

#: The cell in the middle, then its neighbours as steps to the east and to the north.
_AROUND: Final = ((0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1))
#: Members that are taken from the sorted set at once.
_BATCH: Final = 256


@dataclass(frozen=True, slots=True)
class Circle:
    """Everything within ``radius`` of ``center``."""

    center: Point
    radius: float

    @property
    def reach(self) -> float:
        """How far its farthest point is."""
        return self.radius

    @property
    def half_size(self) -> tuple[float, float]:
        """How far it reaches to the east and to the north."""
        return self.radius, self.radius

    def gauge(self) -> Gauge:
        """A function that returns a point's distance from the center, or None if it is outside."""
        radius = self.radius
        east, north = self.center[0] * _RADIAN, self.center[1] * _RADIAN
        shrink = cos(north)
        # A point that is farther north or south than the radius, roundings included, needs no trigonometry.
        farthest = radius / _EARTH_RADIUS * _SLACK

        def measure(point: Point) -> float | None:
            parallel = point[1] * _RADIAN
            if abs(parallel - north) > farthest:
                return None
            across = sin((point[0] * _RADIAN - east) / 2)
            if across == 0.0:
                away = _EARTH_RADIUS * abs(parallel - north)
            else:
                along = sin((parallel - north) / 2)
                share = along * along + shrink * cos(parallel) * across * across
                away = 2.0 * _EARTH_RADIUS * asin(min(1.0, sqrt(share)))
            return None if away > radius else away

        return measure


@dataclass(frozen=True, slots=True)
class Rectangle:
    """Everything up to half of ``width`` to the east or west, and half of ``height`` to the north or south."""

    center: Point
    width: float
    height: float

    @property
    def reach(self) -> float:
        """How far its corners are."""
        return sqrt((self.width / 2) * (self.width / 2) + (self.height / 2) * (self.height / 2))

    @property
    def half_size(self) -> tuple[float, float]:
        """How far it reaches to the east and to the north."""
        return self.width / 2, self.height / 2

    def gauge(self) -> Gauge:
        """A function that returns a point's distance from the center, or None if it is outside."""
        center, (longitude, latitude) = self.center, self.center
        width, height = self.half_size

        def measure(point: Point) -> float | None:
            if _latitude_distance(point[1], latitude) > height:
                return None
            # The width is measured on the point's own parallel.
            if distance(point, (longitude, point[1])) > width:
                return None
            return distance(center, point)

        return measure


type Shape = Circle | Rectangle


class Found(NamedTuple):
    """A member that lies inside the shape. ``score`` is its geohash, ``distance`` in metres."""

    member: bytes
    score: float
    distance: float
    point: Point


def _latitude_distance(one: float, other: float) -> float:
    return _EARTH_RADIUS * abs(other * _RADIAN - one * _RADIAN)


def distance(one: Point, other: Point) -> float:
    """The length of the great circle between two points, by the haversine formula."""
    across = sin((other[0] * _RADIAN - one[0] * _RADIAN) / 2)
    if across == 0.0:
        return _latitude_distance(one[1], other[1])
    south, north = one[1] * _RADIAN, other[1] * _RADIAN
    along = sin((north - south) / 2)
    share = along * along + cos(south) * cos(north) * across * across
    return 2.0 * _EARTH_RADIUS * asin(min(1.0, sqrt(share)))


def _steps_for(reach: float, latitude: float) -> int:
    """The finest geohash precision at which nine cells cover the shape."""
    if reach == 0:
        return STEPS
    step = 1
    while reach < _HALF_EQUATOR:
        reach *= 2
        step += 1
    step -= 2
    # Near the poles cells are narrow.
    if abs(latitude) > 66:
        step -= 1
        if abs(latitude) > 80:
            step -= 1
    return min(max(step, 1), STEPS)


def _bounds(shape: Shape) -> tuple[float, float, float, float]:
    """The degrees between which a shape lies: west, south, east, north."""
    longitude, latitude = shape.center
    width, height = shape.half_size
    tall = height / _EARTH_RADIUS / _RADIAN
    # On either hemisphere the edge that is nearer to the pole spans more degrees.
    parallel = latitude - tall if latitude < 0 else latitude + tall
    wide = width / _EARTH_RADIUS / (cos(parallel * _RADIAN) if isfinite(parallel) else nan) / _RADIAN
    return longitude - wide, latitude - tall, longitude + wide, latitude + tall


def cells_of(shape: Shape) -> list[Cell]:
    """The cells to search, in order."""
    west, south, east, north = _bounds(shape)
    longitude, latitude = shape.center
    step = _steps_for(shape.reach, latitude)
    middle = encode(longitude, latitude, step)
    if step > 1 and (
        middle.neighbour(0, 1).area.latitudes[1] < north
        or middle.neighbour(0, -1).area.latitudes[0] > south
        or middle.neighbour(1, 0).area.longitudes[1] < east
        or middle.neighbour(-1, 0).area.longitudes[0] > west
    ):
        step -= 1
        middle = encode(longitude, latitude, step)
    area = middle.area
    skipped: set[tuple[int, int]] = set()
    if step >= 2:
        if area.latitudes[0] < south:
            skipped |= {(0, -1), (-1, -1), (1, -1)}
        if area.latitudes[1] > north:
            skipped |= {(0, 1), (-1, 1), (1, 1)}
        if area.longitudes[0] < west:
            skipped |= {(-1, 0), (-1, -1), (-1, 1)}
        if area.longitudes[1] > east:
            skipped |= {(1, 0), (1, -1), (1, 1)}
    cells = [middle if place == (0, 0) else middle.neighbour(*place) for place in _AROUND if place not in skipped]
    # With few steps the neighbours on two sides are one and the same.
    return [cell for index, cell in enumerate(cells) if index < 2 or cell != cells[index - 1]]


def search(members: ZSetValue, shape: Shape, limit: int | None = None) -> list[Found]:
    """The members inside a shape in scan order, at most ``limit``."""
    found: list[Found] = []
    measure = shape.gauge()
    for low, high in ranges_of(shape):
        start, end = members.score_span(low, high)
        for at in range(start, end, _BATCH):
            _gather(found, members.entries(at, min(at + _BATCH, end)), shape, measure, limit)
            if len(found) == limit:
                return found
    return found


def inside(circle: Circle, scores: array[float], ids: array[int]) -> list[int]:
    """Those ``ids`` whose geohash in ``scores``, an array of doubles, lies inside a circle."""
    measure = circle.gauge()
    return [each for score, each in zip(scores, ids, strict=True) if measure(decode(score)) is not None]


if not TYPE_CHECKING and is_compiled(".kernels", __package__):
    from .kernels import inside as inside


def ranges_of(shape: Shape) -> list[tuple[float, float]]:
    """The half-open score range of each cell to search."""
    if score_ranges is not None:
        return score_ranges(*shape.center, shape.reach, *shape.half_size)
    return [(float(low), float(high)) for low, high in (cell.scores for cell in cells_of(shape))]


def _gather(found: list[Found], entries: list[Entry], shape: Shape, measure: Gauge, limit: int | None) -> None:
    """Add those entries that lie inside, until there are as many as the limit allows."""
    if gather_inside is not None and gather_inside(found, entries, shape, isinstance(shape, Rectangle), limit, Found):
        return
    for score, member in entries:
        point = decode(score)
        away = measure(point)
        if away is not None:
            found.append(Found(member, score, away, point))
            if len(found) == limit:
                return


__all__ = ["Circle", "Found", "Rectangle", "Shape", "cells_of", "distance", "inside", "ranges_of", "search"]
