"""A document gives back the root that it was given, wherever it keeps that, and also after compaction."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from shardkv.extensions import PURE
from shardkv.types.json.document import Document, is_same
from shardkv.types.json.nodes import MOVABLE_MAX, finish
from shardkv.types.json.parsing import parse
from shardkv.values import heap
from tests.support.engine_client import EngineClient

_LEAVES = (
    st.none() | st.integers(-(2**40), 2**40) | st.sampled_from([0, 10, 700, 2500, 9000]).map(lambda size: "é" * size)
)
_VALUES = st.recursive(
    _LEAVES, lambda inner: st.lists(inner) | st.dictionaries(st.text(max_size=5), inner), max_leaves=12
)


@given(st.lists(_VALUES, min_size=1, max_size=4))
def test_a_root_comes_back_with_the_same_types(values: list[object]) -> None:
    before = heap.figures().allocated
    document, other = Document(b"1"), Document(b"2")
    for value in values:
        document.root = root = finish(parse(json.dumps(value).encode()))
        assert other.root == b"2"  # so the root is no longer the one that was used last
        assert repr(document.root) == repr(root)
        assert is_same(document.root, root)
        assert bool(document.room) == (not PURE and document.size <= MOVABLE_MAX)
    del document, other
    assert heap.figures().allocated <= before


@pytest.mark.skipif(PURE, reason="has no pages")
@pytest.mark.parametrize("size", [300, 5000])
def test_compaction_moves_documents(size: int) -> None:
    kv = EngineClient()
    texts = {f"doc{number}": f'{{"n":{number},"text":"{"x" * size}"}}' for number in range(1_500_000 // size)}
    for key, text in texts.items():
        kv("JSON.SET", key, "$", text)
    kept = list(texts)[::10]
    kv("DEL", *texts.keys() - set(kept))
    before = heap.figures().active
    for _ in kv.engine.keys.compaction.walk():
        pass
    assert heap.figures().active < before - 800_000
    assert [kv("JSON.GET", key) for key in kept] == [texts[key] for key in kept]
