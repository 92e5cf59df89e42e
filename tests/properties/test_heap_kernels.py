"""Compaction frees pages, and changes neither the data nor their count."""

import subprocess
import sys
from pathlib import Path
from random import Random

from shardkv.values import heap
from tests.properties.embedding_requests import a_request
from tests.support.accounting import assert_counted
from tests.support.engine_client import EngineClient, FastPathClient

from . import fast_path_comparison as common

MB = 2**20


def thin_out(kv: EngineClient, count: int) -> None:
    """Store keys and elements in every form, and delete nine tenths."""
    for number in range(count):
        text = b"%d" % number + b"v" * (number % 300)
        kv.pipeline(
            (b"SET", b"key:%d" % number, text * (1 if number % 7 else 30)),
            (b"HSETEX", b"{crowded}%d" % number, b"EX", b"900", b"FIELDS", b"1", b"field", b"%d" % number),
            (b"HSET", b"hash", b"%d" % number, text),
            (b"ZADD", b"zset", b"%d" % (number % 50), text),
            (b"SADD", b"set", text),
            (b"RPUSH", b"list:%d" % (number % 10), text * 4),
        )
    kv("HEXPIRE", "hash", 900, "FIELDS", count, *range(count))
    gone = [number for number in range(count) if number % 10]
    texts = [b"%d" % number + b"v" * (number % 300) for number in gone]
    kv("DEL", *(f"{name}{number}" for number in gone for name in ("key:", "{crowded}")))
    kv.pipeline(("HDEL", "hash", *gone), ("ZREM", "zset", *texts), ("SREM", "set", *texts))
    kv("DEL", *(f"list:{number}" for number in range(1, 10)))
    kv.engine.keys.databases.free(lambda: False)


def test_requests_between_the_steps_of_a_pass_find_the_same_data(seed: int) -> None:
    rng, compacted, other = Random(seed), FastPathClient(), EngineClient()
    for kv in (compacted, other):
        thin_out(kv, 1200)
    for _ in compacted.engine.keys.compaction.walk():
        number = b"%d" % rng.randrange(1200)
        edits = [b"ZADD", b"zset", number, number], [b"ZPOPMIN", b"zset"], [b"HDEL", b"hash", number]
        requests = [a_request(rng), rng.choice([*edits, [b"LPOP", b"list:0"], [b"DEL", b"{crowded}" + number]])]
        assert compacted.pipeline(*requests) == other.pipeline(*requests)
    compacted.db.check()
    assert_counted(compacted)
    assert common.state(compacted) == common.state(other)


def test_a_pass_frees_the_pages_that_the_keys_can_do_without() -> None:
    """In a process of its own, where no blocks of other tests hold on to pages."""
    program = f"from {__name__} import compact_alone; compact_alone()"
    subprocess.run([sys.executable, "-c", program], cwd=Path(__file__).parents[2], check=True)


def compact_alone() -> None:
    kv = FastPathClient()
    kv.pipeline(("SET", "gap", "v" * 500), ("DEL", "gap"))
    if heap.figures().allocated == heap.figures().resident:
        return  # the sanitized build has no pages
    thin_out(kv, 6000)
    compaction, thin = kv.engine.keys.compaction, heap.figures()
    assert thin.reclaimable > 4 * MB
    kv("CONFIG", "SET", "activedefrag", "no", "active-defrag-threshold-lower", 0)
    assert not compaction.step(lambda: True)
    kv("CONFIG", "SET", "activedefrag", "yes")
    assert compaction.step(lambda: True)
    assert "active_defrag_running:25" in kv("INFO", "memory")
    while compaction.step(lambda: True):
        pass
    after = heap.figures()
    assert after.allocated == thin.allocated
    assert after.reclaimable < MB // 4
    assert after.resident < thin.resident - 2 * MB
    assert kv.engine.statistics.stats.defrag_hits == after.hits - thin.hits
    assert not compaction.step(lambda: True)
    kv("FLUSHALL")
    kv.engine.keys.databases.free(lambda: False)
    assert heap.figures().resident < 3 * MB
