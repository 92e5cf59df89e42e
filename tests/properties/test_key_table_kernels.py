"""The compact key table behaves like the plain one, and embeds what it should."""

import gc
import sys
from collections import Counter
from importlib import import_module
from random import Random
from typing import Any

import pytest

from shardkv.config import Config
from shardkv.keyspace.table import LARGE_SLOT, compact_pure, tally_pure
from shardkv.values import heap
from shardkv.values.hashes import HashValue

compact = import_module("shardkv.keyspace.table.compact")


def plain_table() -> Any:
    return compact_pure.KeyTable(tally_pure.Tally())


def compact_table() -> Any:
    return compact.KeyTable(compact.Tally())


either_table = pytest.mark.parametrize("make", [plain_table, compact_table], ids=["plain", "compact"])
SIZES = (0, 1, 7, 8, 15, 16, 17, 240, 253, 254, 255, 256, 1023, 1024, 1025, 4094, 4095, 4096)
NUMBERS = (0, 1, -1, 500, 2**63 - 1, -(2**63))


def a_call(rng: Random, keys: int, deleting: float) -> tuple[Any, ...]:
    number = rng.randrange(keys)
    key = (b"%d" % number).ljust(SIZES[number % len(SIZES)], b"\0") if number else b""
    if rng.random() < deleting:
        return "pop", key
    values = rng.randbytes(rng.choice(SIZES)), rng.randbytes(3), rng.choice(NUMBERS), 2**63, bytearray(b"bits")
    return rng.choice(
        [
            *[("put", key, rng.choice(values))] * 4,
            ("expire_at", key, rng.choice((None, rng.randrange(1000), rng.choice(NUMBERS)))),
            ("set_stamp", key, rng.choice(NUMBERS)),
            (rng.choice(("get", "view", "expiry", "stamp", "__contains__")), key),
        ]
    )


def contents(table: Any) -> Any:
    table.check()
    entries = {key: (type(value), value, table.expiry(key), table.stamp(key)) for key, value in table.items()}
    return len(table), table.expiring, entries


@pytest.mark.parametrize(("seed", "keys"), [(0, 3), (1, 20), (2, 300), (3, 4000)])
def test_random_calls_give_equal_tables(seed: int, keys: int) -> None:
    rng = Random(seed)
    tables = model, table = plain_table(), compact_table()
    for deleting in (0.02, 0.95, 0.3):
        for _ in range(3 * keys + 300):
            name, *arguments = a_call(rng, keys, deleting)
            found, expected = getattr(table, name)(*arguments), getattr(model, name)(*arguments)
            is_outline = name in ("put", "pop") and type(expected) is bytes
            assert found == (expected[:1024] if is_outline else expected)
        assert contents(table) == contents(model)
        for one in tables:
            one.fill_stamps(7) if deleting < 0.5 else one.clear_stamps()
            for _ in range(10):
                for key in one.due(500):
                    assert one.pop(key) is not None
        assert contents(table) == contents(model)
        assert all(at is None or at >= 500 for at in map(table.expiry, table))
    size = len(table)
    assert [sum(count for count, _ in one.take_apart()) for one in tables] == [size, size]


@pytest.mark.parametrize("seed", range(3))
def test_a_scan_misses_no_key_across_resizes_and_implementations(seed: int) -> None:
    rng = Random(seed)
    tables = plain_table(), compact_table()
    staying = {b"stays:%d" % number for number in range(LARGE_SLOT + 1)}
    for table in tables:
        for key in staying:
            table.put(key, b"")
    found: list[bytes] = []
    cursor = steps = 0
    while cursor := rng.choice(tables).scan(cursor, found):
        steps += 1
        table, adding = rng.choice(tables), rng.random() < 0.5
        for number in range(rng.randrange(4000)):
            table.put(b"%d" % number, b"") if adding else table.pop(b"%d" % number)
    assert steps > 10
    assert staying <= set(found)


@either_table
@pytest.mark.parametrize("count", [5, 100, LARGE_SLOT + 100])
def test_every_eligible_key_can_be_sampled(make: Any, count: int) -> None:
    table, rng = make(), Random(1)
    for number in range(count):
        table.put(b"%d" % number, b"")
        table.expire_at(b"%d" % number, None if number % 50 else 5)
    drawn = Counter(table.sample(rng, 1, False)[0] for _ in range(20 * count))
    assert len(drawn) == count
    assert max(drawn.values()) < 60
    volatile = {key for _ in range(300) for key in table.sample(rng, 2, True)}
    assert volatile == {b"%d" % number for number in range(0, count, 50)}


@either_table
def test_a_few_keys_stay_in_insertion_order(make: Any) -> None:
    table, keys = make(), [b"%d" % number for number in range(12)]
    for key in keys:
        table.put(key, b"")
    table.pop(keys.pop(3))
    assert list(table) == keys


def test_a_hash_is_embedded_only_while_it_is_not_referenced() -> None:
    tally = compact.Tally()
    table, value = compact.KeyTable(tally), HashValue.of([b"a", b"1"], Config())
    table.put(b"k", value)
    table.expire_at(b"k", 5)
    table.embed(b"k")
    assert table.view(b"k") is value
    del value
    table.embed(b"k")
    assert table.view(b"k") is not table.view(b"k")
    table.get(b"k").update([b"b", b"2"], Config())
    assert (table.view(b"k").as_dict(), table.expiry(b"k"), list(tally.checked_out)) == (
        {b"a": b"1", b"b": b"2"},
        5,
        [b"k"] * 3,
    )


def test_no_reference_and_no_block_is_leaked() -> None:
    value = bytearray(b"an object")
    references = sys.getrefcount(value)
    gc.collect()
    allocated, tally = heap.figures().allocated, compact.Tally()
    table = compact.KeyTable(tally)
    for number in range(5000):
        table.put(b"%d" % number, value)
        table.expire_at(b"%d" % number, 5)
        table.put(b"%d" % (number // 2), bytes(number % 50))
        table.pop(b"%d" % (number // 3))
    del table
    assert (heap.figures().allocated, tally.used, tally.table_bytes) == (allocated, 0, 0)
    assert sys.getrefcount(value) == references
