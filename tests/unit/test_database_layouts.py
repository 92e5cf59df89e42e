"""Databases take memory only while they have keys, and answer the same in either layout."""

from __future__ import annotations

import tracemalloc
from random import Random

import pytest

from tests.properties.test_fast_path import FastPathClient
from tests.support.engine_client import EngineClient


def adapt(kv: EngineClient) -> None:
    while kv.engine.keys.databases.adapt_layouts(kv.engine.config.maxmemory):
        pass


def used_memory(kv: EngineClient) -> int:
    return int(kv("INFO", "memory").split("used_memory:")[1].split()[0])


@pytest.mark.parametrize("emptied_by", [None, ["FLUSHDB"], ["DEL", "k"]])
def test_empty_databases_take_no_memory(emptied_by: list[str] | None) -> None:
    kv = FastPathClient()
    kv.pipeline(["CONFIG", "SET", "maxmemory", "2gb"], ["SET", "k", 1], ["GET", "k"])
    before = used_memory(kv)
    tracemalloc.start()
    try:
        for index in range(1, 6):
            kv.pipeline(["SELECT", index], ["DBSIZE"], ["SCAN", 0], *(["GET", key] for key in range(100)))
            if emptied_by:
                kv.pipeline(["SET", "k", 1, "EX", 100])
                adapt(kv)
                assert kv.db.is_dense
                kv.pipeline(emptied_by)
        adapt(kv)
        allocated, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert allocated < 100_000
    assert used_memory(kv) - before < 10_000


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-random", "volatile-ttl"])
def test_small_databases_fit_under_a_small_limit_and_are_evicted_from(policy: str) -> None:
    kv = FastPathClient()
    kv("CONFIG", "SET", "maxmemory", "4mb", "maxmemory-policy", policy)
    for index in range(16):
        kv.pipeline(["SELECT", index], *(["SET", key, "value", "EX", 100] for key in range(20)))
    adapt(kv)
    assert used_memory(kv) < 4 << 20
    assert kv.engine.statistics.stats.evicted == 0
    assert b"-OOM" not in kv.pipeline(*(["SET", f"large{key}", "x" * 10_000, "EX", 200] for key in range(300)))
    assert kv.engine.statistics.stats.evicted > 0
    assert not kv.db.is_dense
    for database in kv.engine.keys.databases.opened:
        database.check()


def test_a_database_answers_the_same_while_its_layout_changes(seed: int) -> None:
    rng, dense, changing = Random(seed), EngineClient(), FastPathClient()
    changing("SELECT", 5)
    forms = "SET A 1|SET A 1 PX 30|GET A|DEL A B|MSET A 1 B 2|MGET A B|RENAME A B|RPUSH A x|LPOP A|PEXPIRE A 9|TTL A"
    forms += "|DBSIZE|SCAN 0 COUNT 99|HSET A f v|FLUSHDB"
    for _ in range(1500):
        words = [f"key{rng.randrange(6)}" if word in "AB" else word for word in rng.choice(forms.split("|")).split()]
        assert changing.pipeline(words) == dense.pipeline(words)
        if rng.random() < 0.03:
            rng.choice((changing.db.make_sparse, changing.db.make_sparse, changing.db.make_dense))()
            dense.wait(10)
            changing.wait(10)
    changing.db.check()
