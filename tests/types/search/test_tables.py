"""Columns behave like dicts, and vocabularies like sorted sets."""

from array import array
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from shardkv.config import Config
from shardkv.types.search.tables import kernels_pure, loops
from shardkv.types.search.tables.column import Column
from shardkv.types.search.text import vocabulary
from shardkv.values.hashes import HashValue


@pytest.mark.parametrize("gather", [loops.gather, kernels_pure.gather], ids=["chosen", "plain"])
@pytest.mark.parametrize("kind", [float, int, bytes])
def test_a_column_equals_a_dict_while_it_fills_and_empties(
    kind: Callable[[int], Any], gather: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(loops, "gather", gather)
    rng, column, model = Random(1), Column[Any](), dict[int, Any]()
    docs = array("I", [*range(800, 2200), (1 << 32) - 1])
    for share in (0.05, 0.5, 1, 0.1, 0.02, 0.9, 0):
        for doc in docs:
            assert column.pop(doc) == model.pop(doc, None)
            if rng.random() < share:
                column.add(doc, model.setdefault(doc, kind(rng.randrange(4))))
        assert column.values(docs) == column.values(list(docs)) == list(map(model.get, docs))
        assert [column[doc] for doc in docs if doc in column] == list(model.values())
        assert len(column) == len(model)


@pytest.mark.parametrize(("kind", "text"), [("PREFIX", b""), ("PREFIX", b"1"), ("FUZZY", b"12")])
def test_a_vocabulary_that_changes_during_a_search_gives_each_lasting_term_once(
    kind: str, text: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vocabulary, "_BLOCK_TERMS", 6)
    rng, terms, model = Random(1), vocabulary.Vocabulary(), set[bytes]()

    def toggled() -> bytes:
        term = b"%d" % rng.randrange(300)
        (terms.remove if term in model else terms.add)(term)
        model.symmetric_difference_update({term})
        return term

    for _ in range(100):
        toggled()
        lasting, found = {term for term in model if kind == "FUZZY" or term.startswith(text)}, []
        for batch in terms.matching(kind, text, 3):
            assert set(batch) <= model
            found += batch
            lasting -= {toggled() for _ in range(4)}
        assert found == sorted(lasting.union(found))


def test_fields_are_read_from_hashes_of_every_form():
    fields = [
        {b"f%d" % n: b"v" * size for n in range(count)} for count in (1, 15, 16, 200) for size in (0, 31, 32, 70_000)
    ]
    fields = [each for each in fields if sum(map(len, each.values())) < 2_000_000]
    values = [HashValue.of([word for pair in each.items() for word in pair], Config()) for each in fields * 2]
    for value in values[len(fields) :]:
        value.enlarge()
    names = [b"f0", b"f15", b"f199", b"f", b""]
    expected = [[each.get(name) for each in fields * 2] for name in names]
    for hash_columns in (loops.hash_columns, kernels_pure.hash_columns):
        assert hash_columns(values, names) == expected
        assert hash_columns([*values, b"text"], names) is None
