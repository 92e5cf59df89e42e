"""A large mapping that can be walked while it changes."""

from random import Random
from zlib import crc32

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from shardkv.values.buckets import Buckets, Elements

NUMBERS = st.integers(0, 3000)


def key(number: int) -> bytes:
    """A key with this number."""
    return b"key:%d" % number


@settings(max_examples=20)
@given(start=NUMBERS, changes=st.lists(st.tuples(st.booleans(), NUMBERS), max_size=300))
def test_buckets_hold_what_a_dict_holds(start: int, changes: list[tuple[bool, int]]) -> None:
    model = {key(number): number for number in range(start)}
    buckets = Buckets(model)
    for stores, number in changes:
        name = key(number)
        if stores:
            buckets[name] = model[name] = -number
        else:
            assert buckets.pop(name) == model.pop(name, None)
        assert buckets.get(name) == model.get(name)
        assert (name in buckets) == (name in model)
    buckets.check()
    assert len(buckets) == len(model)
    assert dict(buckets.items()) == model
    assert sorted(buckets) == sorted(buckets.keys()) == sorted(model)
    assert sorted(buckets.values()) == sorted(model.values())


def test_a_key_that_is_not_there_is_an_error_as_with_a_dict() -> None:
    buckets = Buckets({b"a": 1})
    assert buckets[b"a"] == 1
    with pytest.raises(KeyError):
        buckets[b"b"]
    with pytest.raises(KeyError):
        del buckets[b"b"]
    del buckets[b"a"]
    assert len(buckets) == 0
    assert buckets.pop(b"a", 7) == 7
    buckets.check()


@settings(max_examples=20)
@given(
    lasting=st.integers(0, 2000),
    bursts=st.lists(st.tuples(st.booleans(), st.integers(0, 800)), max_size=40),
)
def test_a_walk_meets_what_is_there_throughout(lasting: int, bursts: list[tuple[bool, int]]) -> None:
    """Between two steps hundreds of keys may come or go."""
    buckets = Buckets({key(number): number for number in range(lasting)})
    met: set[bytes] = set()
    cursor, comers = 0, 0
    changes = iter(bursts)
    while True:
        cursor, page = buckets.step(cursor)
        met.update(page)
        if not cursor:
            break
        grows, count = next(changes, (True, 0))
        for _ in range(count):
            if grows:
                buckets[b"comer:%d" % comers] = 0
                comers += 1
            else:
                buckets.pop(b"comer:%d" % Random(comers + count).randrange(comers + 1))
    buckets.check()
    assert {key(number) for number in range(lasting)} <= met


def test_a_walk_of_a_still_mapping_meets_each_key_once() -> None:
    buckets = Buckets({key(number): number for number in range(5000)})
    met: list[bytes] = []
    cursor, steps = 0, 0
    while True:
        cursor, page = buckets.step(cursor)
        met.extend(page)
        steps += 1
        if not cursor:
            break
    assert sorted(met) == sorted(buckets)
    assert steps < 200


@pytest.mark.parametrize("count", [1, 10, 200, 1000])
@pytest.mark.parametrize("crowded", [False, True])
def test_pages_have_the_size_that_is_asked_for_and_each_key_once(count: int, crowded: bool) -> None:
    """Keys that end with their own CRC all have the same one."""
    names = [key(number) + (crc32(key(number)).to_bytes(4, "little") if crowded else b"") for number in range(3000)]
    for held in Buckets(dict.fromkeys(names, True)), Elements(dict.fromkeys(names, True)):
        met: list[bytes] = []
        cursor = 0
        while not met or cursor:
            cursor, page = held.page(cursor, count)
            assert (count if cursor else 0) <= len(page) <= count + 12
            met.extend(page)
        assert sorted(met) == sorted(names)


@given(others=st.lists(st.integers(0, 900), max_size=30), count=st.sampled_from([1, 30, 300]), crowded=st.booleans())
def test_pages_go_on_in_other_buckets_of_any_size_and_hash(others: list[int], count: int, crowded: bool) -> None:
    lasting = {key(number): True for number in range(100)}
    met: set[bytes] = set()
    cursor, sizes = 0, iter(others)
    while True:
        names = [b"other:%d" % number for number in range(next(sizes, 0))]
        held = lasting | {name + crc32(name).to_bytes(4, "little") * crowded: True for name in names}
        cursor, page = Elements(held).page(cursor, count)
        met.update(page)
        if not cursor:
            break
    assert lasting.keys() <= met


def test_any_cursor_can_be_asked_for() -> None:
    buckets = Buckets({key(number): number for number in range(1000)})
    for cursor in (1, 7, 2**32 - 1, 2**50):
        after, page = buckets.step(cursor)
        assert after >= 0
        assert all(name in buckets for name in page)


def test_a_random_key_is_found_though_nearly_all_are_gone() -> None:
    buckets = Buckets({key(number): number for number in range(10_000)})
    for number in range(9_999):
        del buckets[key(number)]
    rng = Random(0)
    assert {buckets.choose(rng) for _ in range(10)} == {key(9_999)}
    buckets.check()


def test_random_keys_come_from_everywhere() -> None:
    buckets = Buckets({key(number): number for number in range(600)})
    rng = Random(0)
    assert len({buckets.choose(rng) for _ in range(10_000)}) == 600
