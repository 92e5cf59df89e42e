"""Databases take memory only while they have keys, and answer the same in either layout."""

import tracemalloc
from random import Random

import pytest

from shardkv.config import Config
from shardkv.keyspace.slot_tables import UNMAPPED_MOST
from shardkv.state.keys.databases import BUSY_SECONDS
from tests.support.engine_client import EngineClient, FastPathClient


def adapt(kv: EngineClient) -> None:
    kv.engine.keys.databases.note_use(kv.engine.config.maxmemory)
    while kv.engine.keys.databases.adapt_layouts():
        pass


def keep_busy(kv: EngineClient) -> None:
    kv.pipeline(*[["GET", "k"]] * 600)


def let_rest(kv: EngineClient) -> None:
    kv.world.sleep(BUSY_SECONDS)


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
                keep_busy(kv)
                adapt(kv)
                assert kv.db.is_dense
                kv.pipeline(emptied_by)
        let_rest(kv)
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


def test_the_requests_of_a_pipeline_count_for_the_database_that_gets_them() -> None:
    kv = FastPathClient()
    kv.pipeline(["SELECT", 1], ["SELECT", 2], ["SELECT", 1])
    kv.pipeline(*100 * [["GET", "k"]], ["SELECT", 2])
    _, first, second = (each.requests for each in kv.engine.keys.databases.opened)
    assert (first >= 100, second < 5) == (True, True)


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


@pytest.mark.parametrize("maxmemory", ["0", "100mb", "10gb"])
def test_one_key_in_each_of_many_databases_takes_little_memory(maxmemory: str) -> None:
    config = Config()
    config.assign(Config.databases, 1025)
    kv = FastPathClient(config=config)
    kv("CONFIG", "SET", "maxmemory", maxmemory, "maxmemory-policy", "allkeys-lru")
    before = used_memory(kv)
    tracemalloc.start()
    try:
        for index in range(1025):
            kv.pipeline(["SELECT", index], ["SET", "greeting", "hello", "EX", 100])
        adapt(kv)
        _, most = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert most < 8 * 2**20
    assert used_memory(kv) - before < 2**20


@pytest.mark.parametrize(("maxmemory", "most"), [("0", 16), ("1gb", 16), ("100mb", 0)])
def test_a_limited_number_of_databases_are_dense_while_they_are_busy(maxmemory: str, most: int) -> None:
    config = Config()
    config.assign(Config.databases, 21)
    kv = FastPathClient(config=config)
    kv("CONFIG", "SET", "maxmemory", maxmemory)
    others = [kv.engine.keys.databases.open(index) for index in range(1, 21)]
    for database in others:
        kv.pipeline(["SELECT", database.index], ["SET", "k", 1])
        keep_busy(kv)
    adapt(kv)
    assert sum(database.is_dense for database in others) == most
    let_rest(kv)
    adapt(kv)
    assert not any(database.is_dense or database.has_maps for database in others)
    assert kv("GET", "k") == "1"


@pytest.mark.parametrize("kind", [EngineClient, FastPathClient])
def test_a_database_answers_the_same_while_it_gets_and_loses_its_maps(kind: type[EngineClient], seed: int) -> None:
    rng, dense, small = Random(seed), EngineClient(), kind()
    small("SELECT", 5)
    for size in (UNMAPPED_MOST // 4, 3 * UNMAPPED_MOST) * 2:
        requests = [["DEL", key] for key in range(size, 3 * UNMAPPED_MOST)]
        requests += [["SET", key, 1, *rng.choice(([], ["PX", 5]))] for key in range(size)]
        for words in rng.sample(requests, len(requests)):
            assert small.pipeline(words) == dense.pipeline(words)
            assert small.db.live == dense.db.live
        adapt(small)
        small.db.check()
        assert small.db.has_maps == (size > UNMAPPED_MOST)
        assert small("SCAN", 0, "COUNT", 9) == dense("SCAN", 0, "COUNT", 9)
        for kv in (small, dense):
            kv.wait(10)
            kv.engine.keys.expiring.step(kv.now, 1.0)
        assert (small.db.size, small.db.expiring) == (dense.db.size, 0)
