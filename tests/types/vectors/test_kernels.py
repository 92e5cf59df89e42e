"""The compiled loops of vector sets give the same as the plain functions, to the last bit."""

import sys
from collections.abc import Callable
from importlib.util import find_spec, module_from_spec
from random import Random
from types import ModuleType
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.types.vectors import codes as vector_codes
from shardkv.types.vectors import projection
from shardkv.types.vectors import search as vector_search
from shardkv.types.vectors.codes import Code, Coding, singles
from shardkv.types.vectors.graph import Graph
from shardkv.types.vectors.projection import Projection


def plain(module: ModuleType) -> Any:
    """A second copy of a module, as it is where nothing is compiled."""
    spec = find_spec(module.__name__)
    assert spec is not None
    assert spec.loader is not None
    with patch.dict(sys.modules, {"shardkv.types.vectors.kernels": None}):
        made = module_from_spec(spec)
        spec.loader.exec_module(made)
    return made


CODES, SEARCH, PROJECTION = map(plain, (vector_codes, vector_search, projection))
NUMBER = st.floats(-10, 10, width=32) | st.floats(width=32) | st.integers(-3, 3)
CODING = st.sampled_from(Coding)
SEED = st.integers(0, 2**32)


def test_the_compiled_functions_are_in_use() -> None:
    search = vector_search
    used = (vector_codes.encode, projection.project, search.search, search.choose, search.distances, search.sound)
    assert {function.__module__ for function in used} == {"shardkv.types.vectors.kernels"}
    for module, name in ((CODES, "encode"), (PROJECTION, "project"), (SEARCH, "search")):
        assert getattr(module, name).__module__ == module.__name__


@given(st.lists(NUMBER, min_size=1, max_size=70), CODING)
def test_vectors_are_held_alike(numbers: list[float], coding: Coding) -> None:
    vector = singles(numbers)
    assert repr(vector_codes.encode(vector, coding)) == repr(CODES.encode(vector, coding))


@given(SEED, st.integers(1, 20), st.integers(1, 40))
def test_vectors_are_reduced_alike(seed: int, left: int, dimension: int) -> None:
    random = Random(seed)
    vector = singles(random.gauss(0, 1) for _ in range(dimension))
    weights = Projection.usual(dimension, left).weights
    assert projection.project(weights, vector) == PROJECTION.project(weights, vector)


@given(SEED, CODING, st.integers(1, 70), st.integers(1, 60), st.sampled_from([4, 16]), st.booleans())
def test_searches_find_the_same(
    seed: int, coding: Coding, dimension: int, count: int, degree: int, coarse: bool
) -> None:
    random = Random(seed)

    def some() -> Code:
        numbers = (random.randint(-1, 1) if coarse else random.gauss(0, 1) for _ in range(dimension))
        return Code(*vector_codes.encode(singles(numbers), coding))

    graph = Graph(dimension, coding, degree)
    for _ in range(count):
        graph.add(some(), random.choice([0, 0, 0, 1, 2]), 20)
    points, links, query = graph.points, graph.links, some()
    every = range(count)
    assert vector_search.distances(points, query, every) == SEARCH.distances(points, query, every)
    accepts: list[tuple[Callable[[int], object] | None, int]] = [(None, 0), (lambda place: place % 3, 5), (bool, 900)]
    for accept, effort in accepts:
        for width in (1, 7):
            asked = (points, links, query, graph.entry, 0, width, accept, effort)
            found = vector_search.search(*asked)
            assert found == SEARCH.search(*asked)
            assert vector_search.choose(points, found, 3) == SEARCH.choose(points, found, 3)
    assert vector_search.sound(links)
    assert SEARCH.sound(links)
    if links[0][0]:
        links[0][0].pop()
        assert not vector_search.sound(links)
        assert not SEARCH.sound(links)


def test_a_search_ends_with_what_its_filter_raises() -> None:
    graph = Graph(1, Coding.FLOATS, 4)
    code = Code(*vector_codes.encode(singles([1.0]), Coding.FLOATS))
    graph.add(code, 0, 1)
    nobody: dict[int, bool] = {}
    with pytest.raises(KeyError):
        vector_search.search(graph.points, graph.links, code, 0, 0, 1, nobody.__getitem__, 5)
