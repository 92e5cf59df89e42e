"""The compiled loops of the text index give the results of the plain ones, and the two tokenizers agree."""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from random import Random
from typing import Any

import pytest

from shardkv.types.search.text import loops, plain_kernels
from shardkv.types.search.text.phonetics import metaphone
from shardkv.types.search.text.words import spans, split

_VARIANTS = {b"a": (b"a",), b"bs": (b"bs", b"\x01b"), b"c": (b"c", b"\x02g"), b"the": (), b"": (b"",)}


def _results(kernels: Any, rng: Random) -> Iterator[Any]:
    tails: dict[bytes, bytearray] = {}
    docs = sorted(rng.sample(range(1, rng.choice([50, 1000, 1 << 32])), 30))
    counts, offsets = rng.random() < 0.8, rng.random() < 0.8
    for doc in docs:
        terms: dict[bytes, list[int]] = {}
        at = rng.choice([0, 20_000])
        for bit in rng.sample([1, 64, 128, 1 << 127], 2):
            words = rng.choices(list(_VARIANTS), k=rng.choice([1, 3, 4, 5, 5, 700 * (doc == docs[3])]))
            at = kernels.gather(terms, words, _VARIANTS, at, rng.choice([1, 300]), bit)
        yield terms, at, kernels.post(tails, doc, terms, counts, offsets, 100)
    some = array("I", sorted(rng.sample(docs, 20)))
    pages = {doc >> plain_kernels.PAGE_BITS: array("d", range(256)) for doc in docs[::2]}
    damping, scores = kernels.norms(pages, some, rng.randrange(2), 0.3, 0.07), array("d", [0.0] * len(some))
    parts = [array("Q")] * 3
    for block in tails.values():
        found, target = (array("I"), array("d"), array("I")), bytearray(plain_kernels.HEADER)
        kernels.read(block, rng.choice([b"", *map(plain_kernels.varint, (0, 65, 128, 1 << 127))]), *found)
        kernels.read_positions(block, some, positions := array("Q"))
        parts.append(kernels.merge_positions(parts.pop(rng.randrange(3)), positions))
        values = rng.choice([found[1], None])
        kernels.accumulate(scores, some, found[0], values, rng.choice([damping, None]), 1.7, rng.random() < 0.3)
        yield block, found, kernels.copy_live(block, some, target), target
    heap: list[tuple[float, int]] = []
    kernels.keep_best(heap, 5, some, scores)
    yield parts, scores, heap, kernels.spreads(some, parts)
    yield [kernels.near(some, parts, slop, in_order) for slop in (0, 1, 4) for in_order in (False, True)]
    word, *others = ("".join(rng.choices("abé", k=rng.randrange(6))) for _ in range(30))
    yield kernels.similar_words(sorted([b"a\xc3", *map(str.encode, others)]), word, rng.randrange(4))
    yield [kernels.within_distance(word, other, 2) for other in others]


def test_the_chosen_loops_equal_the_plain_ones() -> None:
    for seed in range(40):
        assert list(_results(loops, Random(seed))) == list(_results(plain_kernels, Random(seed))), seed


def test_splitting_gives_the_words_of_the_spans() -> None:
    rng = Random(1)
    pieces = [*(letter.encode() for letter in "aBÉΣ日_ ,-\\\n\t\0\x7f"), b"\xff"]
    for _ in range(3000):
        text = b"".join(rng.choices(pieces, k=8))
        assert split(text) == [word for _, _, word in spans(text, "english")], text


@pytest.mark.parametrize(
    "pair", ["smith SM0", "schmidt XMT", "knight NT", "laugh LF", "accident AKST", "character KRKT", "edge AJ", "123 "]
)
def test_words_have_their_double_metaphone_codes(pair: str) -> None:
    word, code = pair.encode().split(b" ")
    assert metaphone(word) == code
