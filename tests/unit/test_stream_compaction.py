"""The entries of streams lie in the pages, so compaction moves them."""

import pytest

from shardkv.extensions import PURE
from shardkv.values import heap
from tests.support.engine_client import FastPathClient


@pytest.mark.skipif(PURE, reason="has no pages")
@pytest.mark.parametrize(("streams", "entries"), [(1000, 2), (20, 200)])
def test_compaction_moves_the_nodes_of_short_and_long_streams(streams: int, entries: int) -> None:
    kv, keys = FastPathClient(), [f"stream{number}" for number in range(streams)]
    for entry in range(1, entries + 1):
        kv.pipeline(*(("XADD", key, entry, "field", key.ljust(900)) for key in keys))
    kept = {key: kv("XRANGE", key, "-", "+") for key in keys[::10]}
    kv("DEL", *set(keys) - set(kept))
    before = heap.figures().active
    for _ in kv.engine.keys.compaction.walk():
        pass
    assert heap.figures().active < before - 1_000_000
    for key, held in kept.items():
        kv("XADD", key, entries + 1, "field", "last")
        assert kv("XTRIM", key, "MAXLEN", entries) == 1
        assert kv("XRANGE", key, "-", "+") == [*held[1:], [f"{entries + 1}-0", ["field", "last"]]]
