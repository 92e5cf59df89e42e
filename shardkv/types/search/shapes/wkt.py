"""Reads and validates POINT and POLYGON in well-known text."""

import re
from itertools import accumulate, groupby, islice, pairwise
from typing import Final

from ..arguments import Steps, shown, to_number
from ..slicing import in_slices
from .geometry import OUTSIDE, POINTS_PER_SLICE, Point, Shape, box_of, contacts, cross, turn
from .sphere import flattened

MAX_POINTS: Final = 50_000
#: Pairs of nearby edges that validation may compare, beyond a few for each edge.
_SPARE_COMPARISONS: Final = 50_000
_COMPARISONS_PER_SLICE: Final = 32
_LARGEST_COORDINATE: Final = 1e150  # products of two stay finite
_TOKEN: Final = re.compile(rb"[(),]|[^\s(),]+")


class BadShape(Exception):
    """The text is not a valid shape."""


def read_shape(text: bytes, spherical: bool) -> Steps[Shape]:
    """The shape that a text describes. Open rings are closed, and rings may run either way."""
    kind = {b"POI": b"POINT", b"POL": b"POLYGON"}.get(text[:3])
    if kind is None:
        raise BadShape("unknown geometry type")
    reader = _Reader(text)
    if not reader.accept(kind):
        raise BadShape(f"Should start with '{kind.decode()}' in '{shown(text)}'")
    reader.expect(b"(")
    rings = [[reader.point()]] if kind == b"POINT" else (yield from reader.rings())
    reader.expect(b")")
    if reader.token:
        raise reader.error("Too many tokens")
    if kind == b"POINT":
        return (yield from Shape.of([list(flattened(rings[0], 0))] if spherical else rings))
    return (yield from _polygon(rings, spherical))


class _Reader:
    def __init__(self, text: bytes) -> None:
        self._text = text
        self._tokens = (found[0] for found in _TOKEN.finditer(text))
        self._points = 0
        self.token = next(self._tokens, b"")

    def error(self, reason: str) -> BadShape:
        """An error at the current token."""
        where = f" at '{shown(self.token)}'" if self.token else ""
        return BadShape(f"{reason}{where} in '{shown(self._text)}'")

    def accept(self, token: bytes) -> bool:
        """Skip the current token if it is this one."""
        found = self.token == token
        if found:
            self.token = next(self._tokens, b"")
        return found

    def expect(self, token: bytes) -> None:
        """Skip a token that must be there."""
        if not self.accept(token):
            raise self.error(f"Expected '{token.decode()}'")

    def _coordinate(self) -> float:
        number = to_number(self.token) if self.token else None
        if number is None or not abs(number) < _LARGEST_COORDINATE:
            raise self.error("bad lexical cast: expected a coordinate")
        self.accept(self.token)
        return number

    def point(self) -> Point:
        """Two coordinates."""
        self._points += 1
        _check_count(self._points)
        return self._coordinate(), self._coordinate()

    def rings(self) -> Steps[list[list[Point]]]:
        """Lists of points in parentheses, at least one."""
        rings: list[list[Point]] = []
        while not rings or self.token != b")":
            self.expect(b"(")
            if self.token == b")":
                raise _invalid("too few points")
            rings.append([self.point()])
            while not self.accept(b")"):
                self.accept(b",")
                rings[-1].append(self.point())
                if self._points % POINTS_PER_SLICE == 0:
                    yield
            yield
            self.accept(b",")
        return rings


def _check_count(points: int) -> None:
    if points > MAX_POINTS:
        raise _invalid(f"more than {MAX_POINTS} points")


def _invalid(what: str) -> BadShape:
    return BadShape(f"invalid geometry: Geometry has {what}")


def _polygon(given: list[list[Point]], spherical: bool) -> Steps[Shape]:
    rings: list[list[Point]] = []
    points, middle = 0, 0.0
    for ring in given:
        ring = [*ring, ring[0]]
        if spherical:
            ring = yield from in_slices(islice(flattened(ring, middle), MAX_POINTS + 1), POINTS_PER_SLICE)
            middle = middle if rings else (min(ring)[0] + max(ring)[0]) / 2
        _check_count(points := points + len(ring))
        ring = yield from in_slices((point for point, _ in groupby(ring)), POINTS_PER_SLICE)
        if len(ring) < 4:
            raise _invalid("too few points")
        turns = yield from in_slices((turn(ring[0], *edge) for edge in pairwise(ring)), POINTS_PER_SLICE)
        clockwise = sum(turns) < 0
        rings.append(ring if clockwise == bool(rings) else ring[::-1])
    shape = yield from Shape.of(rings)
    spans = [range(*ends) for ends in pairwise(accumulate((len(ring) - 1 for ring in rings), initial=0))]
    yield from _check_edges(shape, spans)
    yield from _check_holes(shape, spans)
    return shape


def _check_edges(shape: Shape, spans: list[range]) -> Steps[None]:
    """Edges of one ring meet only their neighbours; different rings may touch at points."""
    for ring in shape.rings:
        for (before, point), after in zip(pairwise(ring), [*ring[2:], ring[1]], strict=True):
            if turn(before, point, after) == 0 and (before < point) == (after < point):
                raise _invalid("spikes")
            yield
    edges = shape.edges
    budget = _SPARE_COMPARISONS + 8 * len(edges)
    for span in spans:
        for at in span:
            for other in shape.edges_near(box_of(edges[at])):
                if (budget := budget - 1) < 0:
                    raise _invalid("too many edges with overlapping bounding boxes")
                if budget % _COMPARISONS_PER_SLICE == 0:
                    yield
                if other <= at or (other in span and other - at in (1, len(span) - 1)):
                    continue
                if cross(edges[at], edges[other]) or len(contacts(edges[at], edges[other])) > (other not in span):
                    raise _invalid("invalid self-intersections")


def _check_holes(shape: Shape, spans: list[range]) -> Steps[None]:
    holes = range(spans[0].stop, spans[-1].stop)
    for ring, span in zip(shape.rings[1:], spans[1:], strict=True):
        faults = {"interior rings defined outside the outer boundary": holes, "nested interior rings": span}
        for fault, ignored in faults.items():
            for point in ring[:2]:
                if (yield from shape.locate(point, ignored)) == OUTSIDE:
                    raise _invalid(fault)
        yield
