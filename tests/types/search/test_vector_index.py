"""Vector indexes against a plain computation of all distances, and the compiled kernels against the plain ones."""

import math
from array import array
from random import Random

import pytest
from pyroaring import BitMap

from shardkv.types.search.schema import Field
from shardkv.types.search.slicing import finished
from shardkv.types.search.vectors import store
from shardkv.types.search.vectors.elements import ELEMENTS, METRICS, element_size, pack
from shardkv.types.search.vectors.graph import Graph
from shardkv.types.search.vectors.index import VectorIndex
from shardkv.types.search.vectors.space import PlainSpace, Space
from shardkv.types.search.vectors.spec import VectorSpec


def new_index(algorithm: str) -> VectorIndex:
    given = {"TYPE": "FLOAT64", "DIM": 4, "DISTANCE_METRIC": "L2", "M": 8, "EF_CONSTRUCTION": 40}
    return VectorIndex(Field(b"v", b"v", "VECTOR", vector=VectorSpec(algorithm, given)), on_json=True)


def point(rng: Random) -> list[float]:
    return [rng.random() for _ in range(4)]


@pytest.mark.parametrize("metric", METRICS)
@pytest.mark.parametrize("element", ELEMENTS)
def test_compiled_and_plain_spaces_build_the_same_graph(element: str, metric: str) -> None:
    rng, low = Random(1), 0 if element == "UINT8" else -9
    blobs = [pack(element, [rng.randint(low, 9) for _ in range(19)]) for _ in range(40)]  # their sums are exact
    blobs.append(pack(element, [0] * 19))
    results = []
    for kind in (PlainSpace, Space):
        space = kind(ELEMENTS.index(element), METRICS.index(metric), 19 * element_size(element), 2)
        graph = Graph(space, 2, 6)
        for blob in blobs:
            space.append(blob)
            graph.link_next()
        slots = array("I", range(len(blobs)))
        results.append([(graph.search(blob, 5), space.scan(blob, slots, 7, math.inf)) for blob in blobs[::4]])
    assert results[0] == results[1]


@pytest.mark.parametrize(("algorithm", "recall"), [("FLAT", 1.0), ("HNSW", 0.97)])
def test_searches_find_the_nearest_while_documents_come_and_go(
    algorithm: str, recall: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "GRAPH_FROM", 50)
    monkeypatch.setattr(store, "_WALK_COST", 1)
    rng, index = Random(2), new_index(algorithm)
    held: dict[int, list[list[float]]] = {}
    sweep = index.sweep(BitMap())
    hits = wanted = 0
    for doc in range(1, 1500):
        vectors = [point(rng) for _ in range(rng.choice((1, 1, 3)))]
        if len(held) > 200:
            index.remove(old := rng.choice(list(held)))
            vectors = rng.choice((vectors, vectors, held.pop(old)))
        held[doc] = vectors
        index.add(doc, [pack("FLOAT64", vector) for vector in vectors])
        if next(sweep, True):
            sweep = index.sweep(BitMap())
        if doc % 20:
            continue
        query, allowed = point(rng), BitMap(range(0, doc, 2))
        blob = pack("FLOAT64", query)
        true = {doc: min(math.dist(query, vector) ** 2 for vector in held[doc]) for doc in held}
        ranked = sorted(true, key=true.__getitem__)
        for search, expected in (
            (index.nearest(blob, 5, None, {}), ranked[:5]),
            (index.nearest(blob, 5, allowed, {}), [doc for doc in ranked if doc in allowed][:5]),
            (index.within(blob, 0.1, {}), [doc for doc in ranked if true[doc] <= 0.1]),
        ):
            found = finished(search)
            assert found.keys() <= held.keys()
            assert len(found) <= len(expected)
            hits += sum(math.isclose(found.get(doc, -1), true[doc]) for doc in expected)
            wanted += len(expected)
    assert hits >= recall * wanted


def test_a_sweep_frees_the_vectors_of_removed_documents() -> None:
    index = new_index("HNSW")
    for doc in range(100):
        index.add(doc, [pack("FLOAT64", [doc] * 4)])
    full = index.memory()
    for doc in range(90):
        index.remove(doc)
    list(index.sweep(BitMap(range(90))))
    assert index.memory() == full // 10
    assert set(finished(index.nearest(bytes(32), 2, None, {}))) == {90, 91}


def test_many_equal_vectors_do_not_hide_the_others() -> None:
    rng, index = Random(3), new_index("HNSW")
    blobs = [pack("FLOAT64", point(rng) if doc % 10 == 9 else [0.5] * 4) for doc in range(2200)]
    for doc, blob in enumerate(blobs):
        index.add(doc, [blob])
    assert all(finished(index.nearest(blobs[doc], 1, None, {})) == {doc: 0} for doc in range(9, 2200, 100))
    assert len(finished(index.within(blobs[0], 0, {}))) == 1980
