"""The compiled buckets of large collections hold what a dict holds, in the order of the plain ones."""

from random import Random
from typing import Any
from zlib import crc32

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from shardkv.values.compact_buckets import CompactBuckets

from shardkv.config import Config
from shardkv.values.buckets import Buckets
from shardkv.values.zsets import ZSetValue

#: Around the sizes at which an element's header and its block grow.
SIZES = (0, 1, 12, 13, 14, 254, 255, 256, 70_000)
#: Each step adds or removes this many keys, from this one on.
STEPS = st.lists(st.tuples(st.booleans(), st.integers(0, 1500), st.integers(1, 1500)), min_size=1, max_size=6)


def key(number: int) -> bytes:
    return (b"%d" % number).ljust(SIZES[number % 8], b"\0") if number else b""


def a_value(rng: Random) -> Any:
    text = rng.randbytes(rng.choice(SIZES[:-1]) if rng.random() < 0.999 else SIZES[-1])
    return rng.choice((True, -0.0, float("inf"), rng.random(), text, text))


def pages(held: Any) -> list[tuple[int, list[tuple[bytes, Any]]]]:
    found, cursor = [], 0
    while not found or cursor:
        cursor, page = held.page(cursor, 1 + len(found) ** 2 % 200)
        found.append((cursor, list(page.items())))
    return found


@settings(max_examples=15)
@given(start=st.integers(0, 700), steps=STEPS, seed=st.integers(0, 2**32))
def test_both_kinds_of_buckets_equal_a_dict_and_each_other(
    start: int, steps: list[tuple[bool, int, int]], seed: int
) -> None:
    rng = Random(seed)
    model = {key(number): a_value(rng) for number in range(start)}
    compiled, plain = CompactBuckets(model), Buckets(model)
    for adds, first, count in steps:
        for name in map(key, range(first, first + count)):
            assert (compiled.get(name), name in compiled) == (model.get(name), name in model)
            if adds:
                value = a_value(rng)
                assert compiled.put(name, value) == plain.put(name, value) == (name not in model)
                model[name] = value
            else:
                assert compiled.pop(name) == plain.pop(name) == model.pop(name, None)
        ours, theirs = Random(seed), Random(seed)
        for _ in range(min(20, len(model))):
            drawn = compiled.choose(ours)
            assert drawn == plain.choose(theirs)
            del model[drawn], compiled[drawn], plain[drawn]
        compiled.check()
        assert len(compiled) == len(model)
        assert dict(compiled.items()) == model
        assert (list(compiled), list(compiled.values())) == (list(plain), list(plain.values()))
        assert pages(compiled) == pages(plain)
        for cursor in rng.getrandbits(64), rng.getrandbits(32):
            assert compiled.page(cursor, 10) == plain.page(cursor, 10)


def test_a_missing_key_is_an_error_as_with_a_dict() -> None:
    held = CompactBuckets({b"a": b"1"})
    assert held[b"a"] == b"1"
    del held[b"a"]
    for attempt in (lambda: held[b"a"], lambda: held.__delitem__(b"a"), lambda: held.choose(Random(0))):
        with pytest.raises(KeyError):
            attempt()


def test_keys_that_share_a_bucket_are_scattered() -> None:
    names = [name for name in map(key, range(1, 40_000)) if not crc32(name) & 31]
    held, plain = (kind({name: name for name in names}) for kind in (CompactBuckets, Buckets))
    held.check()
    assert [(cursor, sorted(page)) for cursor, page in pages(held)] == [(at, sorted(page)) for at, page in pages(plain)]
    assert held.page(0, 1)[0] >> 32
    assert all(held.pop(name) == name for name in names)


def test_an_iterator_survives_the_loss_of_its_buckets() -> None:
    names = list(map(key, range(2000)))
    held = CompactBuckets(dict.fromkeys(names, True))
    keys = iter(held)
    next(keys)
    for name in names:
        del held[name]
    assert set(keys) < set(names)


@settings(max_examples=8)
@given(steps=STEPS, seed=st.integers(0, 2**32))
def test_a_large_sorted_set_equals_a_sorted_dict(steps: list[tuple[bool, int, int]], seed: int) -> None:
    """Its scores and its order share the members."""
    rng, config = Random(seed), Config()
    model = {key(number): float(number % 7) for number in range(1100)}
    held = ZSetValue.of(dict(model), config)
    for adds, first, count in steps:
        for name in map(key, range(first, first + count)):
            if adds:
                model[name] = float(rng.randrange(50))
                held.add(name, model[name], config)
            else:
                assert held.remove(name) == (model.pop(name, None) is not None)
        for _, name in held.cut(0, min(70, len(held))):
            del model[name]
        held.check()
        assert list(held) == list(held.copy()) == sorted(zip(model.values(), model, strict=True))
    for _ in held.take_apart():
        pass
    assert not held
