"""INFO keysizes."""

import pytest

from tests.support.engine_client import EngineClient


def test_info_keysizes_counts_keys_by_type_and_power_of_two(kv: EngineClient) -> None:
    kv.pipeline(["SET", "e", ""], ["SET", "n", 12345], ["SET", "l", "x" * 5000], ["SETRANGE", "m", 3_000_000, "x"])
    kv.pipeline(["HSET", "h", "a", 1], ["RPUSH", "r", *range(1500)], ["SADD", "s", 1, 2, 3], ["XADD", "x", "*", "a", 1])
    kv.pipeline(["SELECT", 2], ["ZADD", "z", 1, "a"])
    assert kv("INFO", "keysizes").splitlines() == [
        "# Keysizes",
        "db0_distrib_strings_sizes:0=1,4=1,4K=1,2M=1",
        "db0_distrib_lists_items:1K=1",
        "db0_distrib_sets_items:2=1",
        "db0_distrib_hashes_items:1=1",
        "db2_distrib_zsets_items:1=1",
    ]
    kv("FLUSHALL")
    assert kv("INFO", "keysizes").splitlines() == ["# Keysizes"]


def test_info_keysizes_counts_many_keys_in_the_background(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shardkv.state.keys.key_sizes._WAITED_KEYS", 1)
    sizes = kv.engine.keys.sizes
    sizes.in_background = True
    kv("MSET", "a", 1, "b", 1)
    assert kv("INFO", "keysizes").splitlines()[1:] == ["keysizes_age_seconds:-1"]
    sizes.step(lambda: False)
    assert kv("INFO", "keysizes").splitlines()[1:] == ["db0_distrib_strings_sizes:1=2"]
    kv("SET", "c", 1)
    kv.wait(2500)
    assert kv("INFO", "keysizes").splitlines()[1:] == ["db0_distrib_strings_sizes:1=2", "keysizes_age_seconds:3"]


def test_only_a_request_by_name_hurries_the_count(kv: EngineClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("shardkv.state.keys.key_sizes._WAITED_KEYS", 1)
    sizes = kv.engine.keys.sizes
    sizes.in_background = True
    kv("MSET", "a", 1, "b", 1)
    for section, is_hurried in (("all", False), ("keysizes", True), ("all", True)):
        kv("INFO", section)
        assert (sizes.counting, sizes.is_wanted_soon) == (True, is_hurried)
    sizes.step(lambda: False)
    assert not sizes.is_wanted_soon
