"""FT.SUGGET against a search through all strings."""

from random import Random

from shardkv.types.search.slicing import finished
from shardkv.types.search.suggestions import Suggestions
from shardkv.types.search.text.kernels_pure import within_distance


def test_completions_are_the_strings_that_begin_within_one_edit() -> None:
    rng, held = Random(1), Suggestions()
    words = sorted({"".join(rng.choices("abé日", k=rng.randint(1, 6))) for _ in range(900)})
    for word in words:
        held.put(word.encode(), rng.random(), b"")
    held = held.copy()
    for prefix in ["", "x", "axb", *rng.sample(words, 10)]:
        for edits in (0, 1):
            found = finished(held.complete(prefix.upper().encode(), 1000, fuzzy=bool(edits)))
            near = [word for word in words if any(within_distance(word[:end], prefix, edits) for end in range(7))]
            assert sorted(text.decode() for text, _, _ in found) == near
            assert finished(held.complete(prefix.encode(), 3, fuzzy=bool(edits))) == found[:3]
