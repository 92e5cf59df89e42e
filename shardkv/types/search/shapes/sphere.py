"""Maps rings on the globe to the plane of longitude and latitude.

Edges are great circles, so long ones are divided. Longitudes run past 180 degrees where a ring crosses that meridian.
"""

from collections.abc import Iterator
from itertools import islice
from math import atan, ceil, copysign, degrees, radians, sin, tan
from typing import Final

from .geometry import Point

#: Degrees of longitude between the points of a divided edge.
_STEP: Final = 0.5


def flattened(ring: list[Point], near: float) -> Iterator[Point]:
    """The points of a closed ring on the plane, beginning within 180 degrees of the longitude ``near``."""
    first = last = (ring[0][0] + 360 * round((near - ring[0][0]) / 360), ring[0][1])
    yield first
    for longitude, latitude in islice(ring, 1, None):
        start, last = last, (longitude + 360 * round((last[0] - longitude) / 360), latitude)
        yield from _between(start, last) if start < last else reversed(_between(last, start))
        yield last
    if first != last:  # the ring runs around a pole
        pole = copysign(90, sum(latitude for _, latitude in ring))
        yield from ((last[0], pole), (first[0], pole), first)


def _between(west: Point, east: Point) -> list[Point]:
    """Points on the great circle between two others."""
    span = east[0] - west[0]
    if not _STEP < span < 180 or max(abs(west[1]), abs(east[1])) >= 90:
        return []
    parts = ceil(span / _STEP)
    first, second = (tan(radians(end[1])) / sin(radians(span)) for end in (west, east))
    return [
        (west[0] + offset, degrees(atan(first * sin(radians(span - offset)) + second * sin(radians(offset)))))
        for offset in (span * part / parts for part in range(1, parts))
    ]
