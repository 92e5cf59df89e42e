"""Without msgspec, texts are read and written in the same way."""

from __future__ import annotations

import sys
from random import Random

import pytest

from shardkv.types.json import codec
from tests.types.json import examples


def test_the_standard_library_gives_the_same_texts(rng: Random, monkeypatch: pytest.MonkeyPatch) -> None:
    texts = [examples.damaged(rng, examples.text(rng, 6)) for _ in range(1000)]
    texts += [b'[1e%d,-1.25e%d,"1e+05"]' % (power, power) for power in range(-330, 330)] + [b"NaN"]
    pages = [codec.dumps(examples.value(rng)) for _ in range(100)]
    expected = list(map(codec.rewritten, texts)), list(map(codec.split, pages))
    monkeypatch.setitem(sys.modules, "msgspec", None)
    monkeypatch.setattr(codec, "_library", codec._library.__wrapped__)
    assert (list(map(codec.rewritten, texts)), list(map(codec.split, pages))) == expected
    assert codec.dumps([1e16, 1e-5, 1e-7]) == b"[1e16,0.00001,1e-7]"
