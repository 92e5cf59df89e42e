"""The compiled loops of the text index give the results of the plain ones, and the two tokenizers agree."""

import re
from array import array
from collections.abc import Iterator
from random import Random
from typing import Any

import pytest

from shardkv.types.search.text import kernels_pure, loops
from shardkv.types.search.text.phonetics import metaphone
from shardkv.types.search.text.words import laid_out, spans, split

_VARIANTS = {b"a": (b"a",), b"bs": (b"bs", b"\x01b"), b"c": (b"c", b"\x02g"), b"the": (), b"": (b"",)}


def _results(kernels: Any, rng: Random) -> Iterator[Any]:
    tables: list[dict[bytes, bytearray]] = [{}, {}, {}]
    sealed: dict[bytes, list[bytearray]] = {}
    docs = sorted(rng.sample(range(1, rng.choice([50, 1000, 1 << 32])), 30))
    counts, offsets = rng.random() < 0.8, rng.random() < 0.8
    for doc in docs:
        terms: dict[bytes, list[int]] = {}
        at = rng.choice([0, 20_000])
        for bit in rng.sample([1, 2, 4, 64, 128, 1 << 127], 2):
            words = rng.choices(list(_VARIANTS), k=rng.choice([1, 3, 4, 5, 5, 700 * (doc == docs[3])]))
            at = kernels.gather(terms, words, _VARIANTS, at, rng.choice([1, 1, 1, 300]), bit)
        yield terms, at, (posted := kernels.post(tables, doc, terms, counts, offsets, 40))
        for term in posted[3]:
            tails = tables[hash(term) % len(tables)]
            sealed.setdefault(term, []).append(tails[term])
            tails[term] = bytearray(kernels_pure.HEADER)
    some = array("I", sorted(rng.sample(docs, rng.choice([0, 3, 20, 20, 30]))))
    pages = {doc >> kernels_pure.PAGE_BITS: array(rng.choice("Hd"), range(2048)) for doc in docs[::2]}
    damping, scores = kernels.norms(pages, some, rng.randrange(2), 0.3, 0.07), array("d", [0.0] * len(some))
    parts = [array("Q")] * 3
    for term, tail in sorted(pair for tails in tables for pair in tails.items()):
        blocks, target = [*sealed.get(term, []), tail], bytearray(kernels_pure.HEADER)
        fields = rng.choice([b"", b"", b"", *map(kernels_pure.varint, (0, 65, 128, 1 << 127))])
        ids = kernels.read(blocks, fields)
        parts.append(kernels.merge_positions(parts.pop(rng.randrange(3)), kernels.read_positions(blocks, fields, some)))
        values = rng.choice([array("d", range(len(ids))), None])
        kernels.accumulate(scores, some, ids, values, rng.choice([damping, None]), 1.7, rng.random() < 0.3)
        kernels.accumulate_term(scores, some, blocks, fields, rng.choice([damping, None]), 1.3, rng.random() < 0.3)
        yield blocks, ids, scores[:], [kernels.copy_live(block, some, target) for block in blocks], target
    heap: list[tuple[float, int]] = []
    kernels.keep_best(heap, 5, some, scores)
    yield parts, scores, heap, kernels.spreads(some, parts)
    yield [kernels.near(some, parts, slop, in_order) for slop in (0, 1, 4) for in_order in (False, True)]
    word, *others = ("".join(rng.choices("aabbéé日x", k=rng.randrange(6))) for _ in range(30))
    words, most = sorted([b"a\xc3", *map(str.encode, others)]), rng.randrange(4)
    texts = {each: each.decode("utf-8", "surrogateescape") for each in words}
    yield (signatures := array("Q", [kernels.signature(texts[each]) for each in words]))
    similar = [each for each in words[2:] if kernels.within_distance(texts[each], word, most)]
    assert kernels.similar_words(words, signatures, 2, word, most) == similar
    yield [kernels.within_distance(word, other, 2) for other in others]


def test_the_chosen_loops_equal_the_plain_ones() -> None:
    for seed in range(40):
        assert list(_results(loops, Random(seed))) == list(_results(kernels_pure, Random(seed))), seed


def test_splitting_gives_the_words_of_the_spans() -> None:
    rng = Random(1)
    pieces = [*(letter.encode() for letter in "aBÉΣ日_ ,-\\\n\t\0\x7f"), b"\xff"]
    for _ in range(3000):
        text = b"".join(rng.choices(pieces, k=8))
        assert split(text) == [word for _, _, word in spans(text, "english")], text


def test_a_layout_has_the_words_of_the_spans_in_their_places() -> None:
    rng, plain = Random(1), 0
    pieces = [*(letter.encode() for letter in "aaBÉΣ日İ\u212aȺẞ_  ,-\\\n\0\x7f"), b"\xff"]
    for _ in range(3000):
        text = b"".join(rng.choices(pieces, k=6))
        if (layout := laid_out(text, "english")) is not None:
            plain += 1
            words = [(*word.span(), word[0]) for word in re.finditer(rb"[^\0]+", layout)]
            assert words == list(spans(text, "english")), text
    assert plain > 200


@pytest.mark.parametrize(
    "pair", ["smith SM0", "schmidt XMT", "knight NT", "laugh LF", "accident AKST", "character KRKT", "edge AJ", "123 "]
)
def test_words_have_their_double_metaphone_codes(pair: str) -> None:
    word, code = pair.encode().split(b" ")
    assert metaphone(word) == code


def test_a_latin_word_in_chinese_text_ends_before_the_next_character():
    assert split("iphone手机 a\nb".encode(), "chinese") == "iphone 手 机 a b".encode().split()
