"""What makes a new engine cheap must not show."""

from __future__ import annotations

from typing import Any

import pytest

import shardkv


@pytest.mark.parametrize("policy", ["allkeys-lru", "allkeys-lfu", "allkeys-random", "volatile-ttl", "volatile-lru"])
def test_a_sparse_database_evicts_keys(policy: str) -> None:
    client: Any = shardkv.client()
    client.config_set("maxmemory", client.info()["used_memory"] + 2_000_000, "maxmemory-policy", policy)
    for number in range(100):
        client.set(number, "x" * 100_000, ex=1000)
    assert 0 < client.dbsize() == len(client.keys()) < 100


@pytest.mark.parametrize(("prefix", "count"), [("", 5), ("", 5000), ("{tag}", 2000)])
def test_a_sparse_database_is_walked_and_flushed(prefix: str, count: int) -> None:
    client: Any = shardkv.client(decode_responses=True)
    keys = {f"{prefix}{number}" for number in range(count)}
    client.mset(dict.fromkeys(keys, 1))
    client.set("gone", 1, ex=1)
    client.clock.advance(2)
    assert client.dbsize() == count
    assert set(client.keys()) == set(client.scan_iter(count=1000)) == keys
    client.flushall()
    assert client.keys() == []
    client.server._host.engine.databases.open(0).check()
