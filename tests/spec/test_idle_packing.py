"""Idle collections are packed, and those in use are not."""

from __future__ import annotations

from sys import getsizeof

import pytest

from shardkv.engine.packing import BUSY, IDLE, QUEUED_MAX, IdlePacking, NewCollections
from shardkv.values.zsets import ZSetValue
from tests.support.engine_client import EngineClient

HASH_OBJECTS = pytest.mark.python_only("the lane edits small hashes in their entries, so there is nothing to pack")


def rest(kv: EngineClient, resting: IdlePacking) -> int:
    """Run a full packing pass, one batch per step, and return the number of steps."""
    steps = 1
    while resting.step(kv.now, lambda: True):
        steps += 1
    return steps


def packed(kv: EngineClient, key: str) -> bool:
    """Whether the hash is in its packed form."""
    value = kv.db.get(key.encode())
    assert value is not None
    return type(value._data) is bytes


def fill(kv: EngineClient, key: str) -> None:
    """A hash that is not packed when it is new."""
    kv("HSET", key, *range(40))
    kv("HSET", key, 0, 1)


@HASH_OBJECTS
def test_idle_collections_are_packed_and_keep_their_elements(kv: EngineClient) -> None:
    resting = IdlePacking(kv.engine)
    fill(kv, "hash")
    kv("ZADD", "zset", *range(40))
    kv("RPUSH", "list", *range(40))
    kv("SADD", "set", "a", *range(40))
    asked = [
        ("HGETALL", "hash"),
        ("ZRANGE", "zset", 0, -1, "WITHSCORES"),
        ("LRANGE", "list", 0, -1),
        ("SMEMBERS", "set"),
    ]
    before = [kv(*words) for words in asked]
    rest(kv, resting)
    assert not packed(kv, "hash")
    kv.wait(IDLE * 1000 + 1000)
    rest(kv, resting)
    assert packed(kv, "hash")
    assert [kv(*words) for words in asked] == before


@HASH_OBJECTS
def test_an_unpacked_collection_is_packed_again_when_idle(kv: EngineClient) -> None:
    resting = IdlePacking(kv.engine)
    fill(kv, "hash")
    kv.wait(IDLE * 1000 + 1000)
    rest(kv, resting)
    kv("HGET", "hash", 2)
    assert not packed(kv, "hash")
    rest(kv, resting)
    assert not packed(kv, "hash")
    kv.wait(IDLE * 1000 + 1000)
    rest(kv, resting)
    assert packed(kv, "hash")


def test_a_key_beside_a_busy_one_is_eventually_packed(kv: EngineClient) -> None:
    resting = IdlePacking(kv.engine)
    resting.step(kv.now, lambda: False)
    fill(kv, "{slot}quiet")
    for _ in range(BUSY + 2):
        kv("SET", "{slot}busy", "x")
        rest(kv, resting)
        kv.wait(1000)
    assert packed(kv, "{slot}quiet")


@HASH_OBJECTS
def test_a_walk_over_many_is_done_in_steps(kv: EngineClient) -> None:
    resting = IdlePacking(kv.engine)
    for number in range(200):
        fill(kv, f"hash:{number}")
    for number in range(1500):
        fill(kv, f"{{tag}}hash:{number}")
    kv.wait(IDLE * 1000 + 1000)
    assert rest(kv, resting) > 20
    assert all(packed(kv, key.decode()) for key in kv.db)


def test_packing_scans_nothing_without_writes(kv: EngineClient) -> None:
    resting = IdlePacking(kv.engine)
    fill(kv, "hash")
    kv.wait(IDLE * 1000 + 1000)
    rest(kv, resting)
    looked: list[None] = []

    def spent() -> bool:
        looked.append(None)
        return False

    resting.step(kv.now, spent)
    assert looked == []


@HASH_OBJECTS
def test_a_collection_built_element_by_element_is_packed_soon(kv: EngineClient) -> None:
    new_collections = NewCollections(kv.engine)
    for field in range(5):
        kv("HSET", "hash", field, "x")
        kv("ZADD", "zset", field, field)
    value = kv.db.get(b"zset")
    assert isinstance(value, ZSetValue)
    live = getsizeof(value._packed)
    assert not new_collections.step(lambda: False)  # they may be growing still
    assert not packed(kv, "hash")
    assert not new_collections.step(lambda: False)
    assert packed(kv, "hash")
    assert getsizeof(value._packed) > live
    assert kv("ZRANGE", "zset", 0, -1) == kv("HKEYS", "hash") == ["0", "1", "2", "3", "4"]


def test_a_bulk_load_leaves_only_its_newest_collections_unpacked(kv: EngineClient) -> None:
    new_collections = NewCollections(kv.engine)
    names = [f"zset:{number}" for number in range(3 * QUEUED_MAX)]
    for name in names:
        kv("ZADD", name, 1, "a")
        kv("ZADD", name, 2, "b")
    assert new_collections.overflowing
    new_collections.pack_overflow(lambda: False)
    values = [kv.db.get(name.encode()) for name in names]
    assert [isinstance(value, ZSetValue) and value.rests for value in values] == (
        [True] * 2 * QUEUED_MAX + [False] * QUEUED_MAX
    )


@HASH_OBJECTS
def test_a_packed_hash_that_is_written_to_is_packed_again(kv: EngineClient) -> None:
    new_collections = NewCollections(kv.engine)
    kv("HSET", "hash", "a", 1, "b", 2)
    assert packed(kv, "hash")
    new_collections.step(lambda: False)
    new_collections.step(lambda: False)
    kv("HSET", "hash", "c", 3)
    assert not packed(kv, "hash")
    new_collections.step(lambda: False)
    new_collections.step(lambda: False)
    assert packed(kv, "hash")


def test_a_collection_that_is_gone_before_it_has_grown_is_forgotten(kv: EngineClient) -> None:
    new_collections = NewCollections(kv.engine)
    for number in range(100):
        kv("RPUSH", f"list:{number}", "a")
    new_collections.step(lambda: True)
    kv("FLUSHALL")
    kv("SET", "list:1", "a text now")
    assert new_collections.step(lambda: True)  # no time left for it
    new_collections.step(lambda: False)
    new_collections.step(lambda: False)
    assert kv("GET", "list:1") == "a text now"
    assert not kv.db.to_pack
