"""The index of a GEO field."""

import re
from typing import Any, Final

from pyroaring import BitMap

from shardkv.values.geo import Circle, inside, ranges_of
from shardkv.values.geohash import LATITUDES, LONGITUDES, score_of

from ..arguments import Steps, to_number
from .field_index import Unindexable, strings
from .numbers import NumberIndex

METERS_PER_UNIT: Final = {b"m": 1.0, b"km": 1000.0, b"mi": 1609.34, b"ft": 0.3048}
_AROUND_THE_GLOBE: Final = 4.1e7
_SEPARATOR: Final = re.compile(rb"[, ]")
_EDGE: Final = 1e-9  #: the upper ends of the ranges have no geohash of their own


def _clamp(longitude: float, latitude: float) -> tuple[float, float]:
    return min(longitude, LONGITUDES[1] - _EDGE), min(max(latitude, LATITUDES[0]), LATITUDES[1] - _EDGE)


def _geohash(text: bytes) -> float:
    longitude, latitude = (*map(to_number, _SEPARATOR.split(text, maxsplit=1)), None)[:2]
    if longitude is None or latitude is None:
        raise Unindexable("Invalid geo string")
    if abs(longitude) > LONGITUDES[1] or abs(latitude) > LATITUDES[1]:
        raise Unindexable(f"Invalid geo coordinates: {longitude:f}, {latitude:f}")
    return float(score_of(*_clamp(longitude, latitude)))


class PlaceIndex(NumberIndex):
    """Points as their 52-bit geohashes, as in sorted sets."""

    def prepare(self, values: list[Any]) -> list[float] | None:
        return list(map(_geohash, strings(values, "GEO") if self.on_json else values)) or None

    def around(self, longitude: float, latitude: float, meters: float) -> Steps[BitMap]:
        """The documents with a point in a circle."""
        circle = Circle((longitude, latitude), min(meters, _AROUND_THE_GLOBE))
        found = BitMap()
        for low, high in ranges_of(Circle(_clamp(longitude, latitude), circle.radius)):
            for block, span in self.spans(low, high - 1):
                found.update(inside(circle, block.values[span], block.ids[span]))
                yield
        return found
