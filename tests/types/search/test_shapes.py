"""GEOSHAPE: validation, relations on the plane, and what the globe adds."""

from random import Random

import pytest

from shardkv.types.search.schema import Field
from shardkv.types.search.shapes.index import ShapeIndex
from shardkv.types.search.shapes.wkt import BadShape, read_shape
from shardkv.types.search.slicing import finished

FRAME = "POLYGON((0 0, 0 9, 9 9, 9 0), (3 3, 3 6, 6 6, 6 3))"
CUP = "POLYGON((0 0, 0 9, 3 9, 3 3, 6 3, 6 9, 9 9, 9 0))"


def index_of(*shapes: str, flat: bool = True) -> ShapeIndex:
    index = ShapeIndex(Field(b"s", b"s", "GEOSHAPE", flat=flat), on_json=False)
    for doc, shape in enumerate(shapes):
        index.add(doc, finished(read_shape(shape.encode(), not flat)))
    return index


def matching(index: ShapeIndex, relation: str, shape: str) -> list[int]:
    return list(finished(index.matching(relation, shape.encode())))


def rectangle(west: int, south: int, east: int, north: int) -> str:
    return f"POLYGON(({west} {south}, {west} {north}, {east} {north}, {east} {south}))"


@pytest.mark.parametrize(
    ("stored", "query", "relations"),
    [
        (FRAME, FRAME, "WITHIN CONTAINS INTERSECTS"),
        (FRAME, rectangle(3, 3, 6, 6), "INTERSECTS"),
        (FRAME, rectangle(4, 4, 5, 5), "DISJOINT"),
        (FRAME, rectangle(2, 2, 7, 7), "INTERSECTS"),
        (FRAME, rectangle(0, 0, 3, 9), "CONTAINS INTERSECTS"),
        (CUP, "POLYGON((1 8, 8 8, 4 1))", "INTERSECTS"),
        (CUP, rectangle(0, 0, 9, 9), "WITHIN INTERSECTS"),
        (CUP, "POINT(3 5)", "INTERSECTS"),
        (CUP, "POINT(1 3)", "CONTAINS INTERSECTS"),
    ],
)
def test_holes_and_concave_edges_count(stored: str, query: str, relations: str) -> None:
    index = index_of(stored)
    holding = [name for name in ("WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT") if matching(index, name, query)]
    assert holding == relations.split()


def test_rectangles_relate_as_their_intervals_do() -> None:
    rng = Random(1)
    corners = [(rng.randrange(20), rng.randrange(20)) for _ in range(120)]
    boxes = [(x, y, x + rng.randint(1, 12), y + rng.randint(1, 12)) for x, y in corners]
    index = index_of(*(rectangle(*box) for box in boxes))
    index.remove(0)
    kept = list(enumerate(boxes))[1:]
    for west, south, east, north in boxes[:20]:
        query = rectangle(west, south, east, north)
        inside = [doc for doc, (w, s, e, n) in kept if west <= w and south <= s and e <= east and n <= north]
        apart = [doc for doc, (w, s, e, n) in kept if e < west or n < south or east < w or north < s]
        assert (matching(index, "WITHIN", query), matching(index, "DISJOINT", query)) == (inside, apart)


def test_edges_on_the_globe_are_great_circles() -> None:
    index = index_of("POINT(0 55)", "POINT(0 42)", "POINT(-179 0)", "POINT(33 88)", flat=False)
    assert matching(index, "WITHIN", rectangle(-50, 40, 50, 50)) == [0]
    assert matching(index, "WITHIN", rectangle(170, -5, -170, 5)) == [2]
    assert matching(index, "WITHIN", "POLYGON((0 80, 90 80, 180 80, -90 80))") == [3]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("LINESTRING(0 0, 1 1)", "unknown geometry type"),
        ("POINT(1 nan)", "expected a coordinate"),
        ("POINT(1 2) x", "Too many tokens"),
        ("POLYGON((0 0, 1 1", "expected a coordinate"),
        ("POLYGON((0 0, 1 1, 0 0))", "too few points"),
        ("POLYGON((0 0, 0 9, 0 5, 5 0))", "spikes"),
        ("POLYGON((0 0, 9 9, 0 9, 9 0))", "self-intersections"),
        ("POLYGON((0 0, 0 1, 1 0), (5 5, 5 6, 6 5))", "outside the outer"),
        (FRAME[:-1] + ", (4 4, 4 5, 5 4))", "nested"),
    ],
)
def test_an_invalid_shape_is_refused_with_the_reason(text: str, reason: str) -> None:
    with pytest.raises(BadShape, match=reason):
        finished(read_shape(text.encode(), spherical=False))
