"""The compiled compact encodings behave like the plain ones, have Redis's bytes, and take nothing invalid from
outside."""

from random import Random
from struct import pack as as_bytes
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from shardkv.values.pack_kernels import IntSet, Pack, adopt

from shardkv.persist.rdb import intset
from shardkv.values import listpack
from shardkv.values.corruption import Malformed
from shardkv.values.packs import HASH, LIST, SET, TIMED_HASH, WIDTHS, ZSET, PlainIntSet, PlainPack, score_text
from shardkv.values.zsets import parse_scores

#: On both sides of each border between two encodings.
NUMBERS = [sign * (1 << bits) + step for bits in (0, 7, 12, 15, 23, 31, 63) for sign in (1, -1) for step in (-1, 0)]
SIZES = (0, 1, 63, 64, 125, 126, 4095, 4096, 16_377, 16_378)
ELEMENTS = [b"%d" % number for number in NUMBERS] + [b"x" * size for size in SIZES] + [b"01", b"-0", b"-", b"y", b"xy"]
SCORES = st.floats(allow_nan=False) | st.floats(0, 2e9) | st.integers(-(2**54), 2**54).map(float)


@pytest.mark.parametrize("kind", [LIST, HASH, TIMED_HASH])
def test_both_packs_hold_the_same_rows(kind: int, seed: int) -> None:
    rng = Random(seed)
    packs = compiled, plain = Pack(kind), PlainPack(kind)
    for _ in range(400):
        start, end = sorted(rng.randint(0, len(plain)) for _ in range(2))
        added, key = rng.choices(ELEMENTS, k=rng.randrange(6) * WIDTHS[kind]), rng.choice(ELEMENTS)
        calls: list[tuple[Any, ...]] = [("slice", start, end), ("column", WIDTHS[kind] - 1), ("find", key)]
        calls += [("positions", key)] if kind == LIST else [("get", key)]
        calls += [("splice", start, min(end, start + 3), added)]
        calls += [("push", added, 0, 40_000, 30, rng.random() < 0.5)] if kind == LIST else []
        for name, *arguments in calls:
            assert getattr(compiled, name)(*arguments) == getattr(plain, name)(*arguments)
        assert len({(len(one), one.size, bytes(one.copy()), key in one) for one in packs}) == 1
        compiled.check()


@given(st.dictionaries(st.sampled_from(ELEMENTS[:-9]) | st.binary(max_size=2), SCORES, max_size=60), SCORES)
def test_scores_are_read_back_exactly_and_ranked(scores: dict[bytes, float], other: float) -> None:
    entries = sorted(zip(scores.values(), scores, strict=True))
    flat = [word for score, member in entries for word in (member, score_text(score))]
    for held in Pack(ZSET, flat), PlainPack(ZSET, flat):
        assert held.entries(0, len(held)) == entries
        assert held.scores() == {member: score for score, member in entries}
        assert [(held.bisect_left(entry), held.score(entry[1])) for entry in entries] == [
            (rank, score) for rank, (score, _) in enumerate(entries)
        ]
        assert held.bisect_left((other, b"")) == sum(score < other for score in scores.values())
    assert not entries or bytes(adopt(ZSET, listpack.encode(flat), 100, 1000)) == listpack.encode(flat)


@given(st.integers(0, 10**19 - 1), st.integers(1, 18))
def test_a_long_decimal_is_read_as_python_reads_it(digits: int, point: int) -> None:
    text = b"%019d" % digits
    text = text[:point] + b"." + text[point:]
    assert Pack(ZSET, [b"m", text]).score(b"m") == float(text)


def test_both_intsets_hold_the_same_numbers(seed: int) -> None:
    rng = Random(seed)
    numbers = [number for number in NUMBERS if -(2**63) <= number < 2**63]
    for _ in range(30):
        compiled, plain = IntSet(), PlainIntSet()
        for number in rng.choices(numbers, k=12):
            assert compiled.add(number) == plain.add(number)
            row = plain.find(member := rng.choice(ELEMENTS))
            assert compiled.find(member) == row
            if row >= 0:
                assert compiled[row] == plain[row] == member
                compiled.splice(row, row + 1)
                plain.splice(row, row + 1)
            assert (bytes(compiled), list(compiled)) == (bytes(plain), list(plain))
        assert bytes(intset.decode(bytes(plain))) == bytes(PlainIntSet(bytes(plain))) == bytes(plain)


def rows_in(kind: int, blob: bytes) -> list[bytes] | None:
    """The elements of a listpack that is a valid value of this kind, by the Python decoder."""
    try:
        flat = listpack.decode(blob)
        keys = flat[:: WIDTHS[kind]]
        order = list(zip(parse_scores(flat[1::2]), keys, strict=False)) if kind == ZSET else []
    except Malformed:
        return None
    distinct = kind == LIST or len(set(keys)) == len(keys)
    return flat if flat and distinct and not len(flat) % WIDTHS[kind] and order == sorted(order) else None


@pytest.mark.parametrize("kind", [LIST, SET, ZSET, HASH])
def test_a_damaged_listpack_is_adopted_only_if_it_is_valid_and_canonical(kind: int, seed: int) -> None:
    rng, adopted = Random(seed), 0
    for _ in range(4000):
        members = rng.sample([element for element in ELEMENTS if len(element) < 200], rng.randint(1, 4))
        words = [word for rank, member in enumerate(members) for word in (member, b"%a" % (rank + 0.5))]
        blob = bytearray(listpack.encode(words if WIDTHS[kind] == 2 else members))
        for _ in range(rng.randrange(3)):
            at = rng.randrange(4, len(blob))
            blob[at : at + rng.choice((0, 1, 1, 1, 2))] = [rng.choice((rng.randrange(256), blob[at] ^ 1, 0xF0, 0xE0))]
        blob[:4] = as_bytes("<I", len(blob))
        if (held := adopt(kind, bytes(blob), 100, 1000)) is not None:
            adopted += 1
            assert held.slice(0, len(held)) == rows_in(kind, bytes(blob))
            assert listpack.encode(held.slice(0, len(held))) == blob
    assert adopted > 1000


def test_rows_out_of_range_are_refused() -> None:
    held = Pack(HASH, [b"a", b"1"])
    for attempt in (lambda: held[1], lambda: held[-1], lambda: held.slice(1, 0), lambda: held.splice(0, 2)):
        with pytest.raises(IndexError):
            attempt()
    for elements in ([b"b"], [b""] * 70_000):
        with pytest.raises(ValueError, match="listpack"):
            held.splice(0, 0, elements)
    assert held.slice(0, 1) == [b"a", b"1"]
