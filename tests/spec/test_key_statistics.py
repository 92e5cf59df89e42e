"""HOTKEYS, the LRM eviction policies, and the limits and counters of the slow log."""

import pytest

from shardkv.observation.hot_keys import CAPACITY, Metric
from tests.support.engine_client import EngineClient


def test_hotkeys_counts_each_request_once_until_its_duration_ends() -> None:
    kv = EngineClient(resp3=True)
    kv("HOTKEYS", "START", "METRICS", 2, "CPU", "NET", "COUNT", 2, "DURATION", 1)
    kv.pipeline(*[("SET", "a", 1)] * 20, ("MULTI",), ("SET", "b", 1), ("EXEC",), ("GET", "c"))
    kv.wait(1500)
    kv.pipeline(("SET", "a", 1))
    assert kv.engine.readiness.skips_checks
    (found,) = kv("HOTKEYS", "GET")
    assert found["by-net-bytes"] == ["a", 20 * 32, "b", 32]
    assert (found["by-cpu-time-us"][0], found["tracking-active"], found["collection-duration-ms"]) == ("a", 0, 1000)
    assert "hotkeys-tracking-active:0" in str(kv("INFO"))
    assert kv("SLOWLOG", "LEN") == kv("COMMANDLOG", "LEN", "large-reply") == 0


def test_hotkeys_finds_a_key_that_turns_hot_late() -> None:
    metric = Metric()
    for number in range(10 * CAPACITY):
        metric.add(b"%d" % number, 50 if number < CAPACITY else 1)
        if number > CAPACITY and not number % 100:
            metric.add(b"hot", 1)
    assert metric.top(1)[0][0] == b"hot"


@pytest.mark.parametrize("policy", ["allkeys-lrm", "volatile-lrm"])
def test_under_lrm_only_writes_count_as_use(policy: str) -> None:
    kv = EngineClient()
    kv("CONFIG", "SET", "maxmemory-policy", policy)
    writes = [("SET", "s", 1), ("HSET", "h", "f", 1), ("ARSET", "a", 0, 1), ("XADD", "x", "*", "f", 1)]
    kv.pipeline(*writes)
    kv.wait(16_000)
    kv.pipeline(*[("GET", "s")] * 20, ("MGET", "s", "s"), ("HGET", "h", "f"), ("ARGET", "a", 0), ("TOUCH", "s"))
    kv.pipeline(("XINFO", "STREAM", "x"), ("XREAD", "STREAMS", "x", 0), ("EVAL", "redis.call('get', 's')", 0))
    assert [kv("OBJECT", "IDLETIME", name) for name in "shax"] == [16] * 4
    kv.pipeline(*writes)
    assert [kv("OBJECT", "IDLETIME", name) for name in "shax"] == [0] * 4


def test_lrm_evicts_old_keys_however_often_they_are_read(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "maxmemory-policy", "allkeys-lrm")
    old, new = ([f"{age}:{number}" for number in range(200)] for age in ("old", "new"))
    for names in (old, new):
        kv.pipeline(*(("SET", name, "x" * 10_000) for name in names))
        kv.wait(10_000)
    kv("MGET", *old)
    kv("CONFIG", "SET", "maxmemory", 2**30)
    used = int(kv("INFO", "memory").partition("used_memory:")[2].split()[0])
    kv("CONFIG", "SET", "maxmemory", used - 500_000)
    kv.wait(100)
    kv("SET", "one more", 1)
    assert kv("EXISTS", *old) < 160
    assert kv("EXISTS", *new) > 190


def test_slow_log_entries_are_cut_as_configured(kv: EngineClient) -> None:
    kv("CONFIG", "SET", "slowlog-log-slower-than", 0, "slowlog-entry-max-argc", 3, "slowlog-entry-max-string-len", 5)
    kv("RPUSH", "abcdefg", 1, 2, 3)
    (entry,) = kv("SLOWLOG", "GET", 1)
    assert (entry[3], entry[6]) == (["RPUSH", "abcde... (2 more bytes)", "... (3 more arguments)"], 5)
    assert "failed_calls=0,slowlog_count=1,slowlog_time_ms_sum=" in kv("INFO", "commandstats")
